// Parses Java properties, the format of Kafka's server.properties, as java.util.Properties.load
// does. A name ends at the first `=`, `:` or whitespace. A trailing backslash continues the line.
// `#` and `!` start comments, and `\uXXXX` is a Unicode escape.

const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' }

const unescaped = (text: string): string =>
  text.replace(
    /\\(?:u([0-9a-fA-F]{4})|([^]))/g,
    (_, code: string | undefined, character: string) =>
      code === undefined
        ? (ESCAPES[character] ?? character)
        : String.fromCharCode(parseInt(code, 16)),
  )

/** Whether the line ends in an unescaped backslash. */
const isContinued = (line: string): boolean => (/\\+$/.exec(line)?.[0].length ?? 0) % 2 === 1

/** Captures the name, the first unescaped separator and the value. */
const ENTRY = /^((?:\\[^]|[^\\=: \t\f])*)([ \t\f]*[=:]?[ \t\f]*)([^]*)$/

/** Yields the entries in file order. Names may repeat. */
export function* readProperties(
  text: string,
): Generator<{ readonly name: string; readonly value: string }> {
  const lines = text.split(/\r\n|\r|\n/)
  for (let at = 0; at < lines.length; at++) {
    let logicalLine = (lines[at] as string).replace(/^[ \t\f]+/, '')
    if (logicalLine === '' || logicalLine.startsWith('#') || logicalLine.startsWith('!')) continue
    while (isContinued(logicalLine)) {
      at++
      logicalLine = logicalLine.slice(0, -1) + (lines[at] ?? '').replace(/^[ \t\f]+/, '')
    }
    const [, name = '', , value = ''] = ENTRY.exec(logicalLine) ?? []
    // Kafka trims trailing whitespace from values.
    yield { name: unescaped(name), value: unescaped(value).trimEnd() }
  }
}
