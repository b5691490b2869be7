// Indents JSON without parsing its values, so that numbers keep all their digits, and strings and
// repeated members stay as they were written.

/** Deeper levels are not indented further, which bounds the size of the result. */
const DEPTH_MAX = 16
const BREAKS = Array.from({ length: DEPTH_MAX + 1 }, (_, depth) => `\n${'  '.repeat(depth)}`)

/** Returns null if the text is not JSON. */
export function indentJson(text: string): string | null {
  try {
    JSON.parse(text)
  } catch {
    return null
  }
  const parts: string[] = []
  let [depth, isFirst] = [0, false]
  const newLine = (): number => parts.push(BREAKS[Math.min(depth, DEPTH_MAX)] ?? '')
  for (let at = 0; at < text.length; at++) {
    const [from, character] = [at, text.charAt(at)]
    if (character <= ' ') continue
    const isClosing = character === '}' || character === ']'
    if (isClosing) depth--
    // An empty object or array stays on its line.
    if (isClosing !== isFirst) newLine()
    if (character === '"') for (at++; text[at] !== '"'; at++) if (text[at] === '\\') at++
    parts.push(character === ':' ? ': ' : text.slice(from, at + 1))
    isFirst = character === '{' || character === '['
    if (isFirst) depth++
    if (character === ',') newLine()
  }
  return parts.join('')
}
