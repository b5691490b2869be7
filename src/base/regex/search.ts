// Searches a text for an ECMAScript pattern, as JSON Schema's `pattern` does, without backtracking.
// The time is linear in the text, except that a lookaround starts a search of its own at each
// position. The caller is told the work done, and can end a search by throwing.
// Java's anchors and named classes also work. Backreferences are refused.
import { automatonOf, type State } from './regex.ts'

const JAVA_ANCHORS = new Map([
  ['\\A', '^'],
  ['\\z', '$'],
  ['\\Z', '(?=\\n?$)'],
])
/** The members of the classes that ECMAScript lacks. */
const JAVA_CLASSES = new Map([
  ['h', '\\t\\p{Zs}'],
  ['Alnum', 'a-zA-Z0-9'],
  ['Blank', ' \\t'],
  ['Cntrl', '\\x00-\\x1f\\x7f'],
  ['Digit', '0-9'],
  ['Graph', '!-~'],
  ['Print', ' -~'],
  ['Punct', '!-\\/:-@\\[-`{-~'],
  ['Space', ' \\t-\\r'],
  ['XDigit', 'a-fA-F0-9'],
])

/** Returns a pattern with Java's escapes in ECMAScript's spelling. */
function fromJava(source: string): string {
  let isInClass = false
  return source.replaceAll(/\\([pP])\{(\w+)\}|\\.|[[\]]/gs, (text, ...groups) => {
    const [kind, name = ''] = groups as (string | undefined)[]
    if (text.length === 1) isInClass = text === '['
    if (name.startsWith('Is')) {
      const rest = name.slice(2)
      const isScript = rest.length > 2 && !/^(Alphabetic|Letter|(Low|Upp)ercase)$/.test(rest)
      return `\\${kind ?? ''}{${isScript ? 'sc=' : ''}${rest}}`
    }
    const members = JAVA_CLASSES.get(kind === undefined ? text.slice(1) : name)
    if (isInClass) return kind === 'P' ? text : (members ?? text)
    if (members === undefined) return JAVA_ANCHORS.get(text) ?? text
    return `[${kind === 'P' ? '^' : ''}${members}]`
  })
}

interface Node {
  readonly condition: State['condition']
  readonly next: Node[]
  /** The automaton of a lookaround. */
  inner: Node | null
  /** Caches the condition for ASCII characters: 0 unknown, 1 no, 2 yes. */
  readonly ascii: Uint8Array | null
  /** The number of the last step that visited this node. */
  visited: number
}

function nodesOf(start: State, keep: (states: number) => void): Node {
  const nodes = new Map<State, Node>()
  const caches = new Map<RegExp, Uint8Array>()
  const nodeOf = (state: State): Node => {
    const { condition } = state
    if (condition instanceof RegExp && !caches.has(condition)) {
      caches.set(condition, new Uint8Array(128))
    }
    const ascii = caches.get(condition as RegExp) ?? null
    const node = nodes.get(state) ?? { condition, next: [], inner: null, ascii, visited: 0 }
    nodes.set(state, node)
    return node
  }
  const first = nodeOf(start)
  for (const [{ condition, next }, node] of nodes) {
    node.next.push(...next.map(nodeOf))
    const isLook = typeof condition === 'object' && condition !== null && 'start' in condition
    if (isLook) node.inner = nodeOf(condition.start)
  }
  keep(nodes.size)
  return first
}

function consumes({ condition, ascii }: Node, code: number): boolean {
  const known = ascii?.[code] ?? 0
  if (known !== 0) return known === 2
  const matches = (condition as RegExp).test(String.fromCodePoint(code))
  if (ascii !== null && code < 128) ascii[code] = matches ? 2 : 1
  return matches
}

const isWord = (text: string, at: number): boolean => /\w/.test(text.charAt(at))

/** Returns the code point that ends before `at`. */
function codeBefore(text: string, at: number): number {
  const pair = text.codePointAt(at - 2) ?? 0
  return pair > 0xffff ? pair : text.charCodeAt(at - 1)
}

/**
 * Returns a function that tests whether a text contains a match. It calls `spend` with the number
 * of states that it has visited. Throws FormatError with the reason if the pattern is unsupported.
 * `keep` is told the number of states that the function holds in memory.
 */
export function compileSearch(
  source: string,
  spend: (steps: number) => void,
  keep: (states: number) => void = () => undefined,
): (text: string) => boolean {
  const first = nodesOf(automatonOf(fromJava(source), { condition: null, next: [] }, true), keep)
  const isAnchored = first.next.every(({ condition }) => condition === '^')
  let steps = 0
  const passes = ({ condition, inner }: Node, text: string, at: number): boolean => {
    if (condition === null) return true
    if (condition === '^' || condition === '$') return at === (condition === '^' ? 0 : text.length)
    if (inner === null || typeof condition === 'string' || condition instanceof RegExp) {
      return (isWord(text, at - 1) !== isWord(text, at)) === (condition === '\\b')
    }
    return run(inner, text, at, condition.isBehind, false) !== condition.isNegated
  }
  const run = (start: Node, text: string, from: number, isBack: boolean, restarts: boolean) => {
    let stack = [start]
    let reached: Node[] = []
    for (let at = from; ;) {
      const step = ++steps
      const isEnd = at === (isBack ? 0 : text.length)
      const code = isEnd ? -1 : isBack ? codeBefore(text, at) : (text.codePointAt(at) as number)
      let count = 0
      for (let node = stack.pop(); node !== undefined; node = stack.pop(), count++) {
        if (node.visited === step) continue
        node.visited = step
        if (node.next.length === 0) return (spend(count), true)
        if (node.ascii === null) {
          if (passes(node, text, at)) for (const next of node.next) stack.push(next)
        } else if (!isEnd && consumes(node, code)) reached.push(node.next[0] as Node)
      }
      spend(count)
      if (restarts) reached.push(start)
      if (isEnd || reached.length === 0) return false
      at += (code > 0xffff ? 2 : 1) * (isBack ? -1 : 1)
      const empty = stack
      stack = reached
      reached = empty
    }
  }
  return (text) => run(first, text, 0, false, !isAnchored)
}
