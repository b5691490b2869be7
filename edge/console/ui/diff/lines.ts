// Compares two texts line by line, with the greedy algorithm of Myers ("An O(ND) Difference
// Algorithm and Its Variations", 1986). The search is bounded. Beyond the bound the result is still
// a correct script, but no longer the shortest one.

/** The most edits of a search. Its memory is quadratic in this number. */
const EDITS_MAX = 1000
/** The most lines that a search compares. */
const STEPS_MAX = 5_000_000
/** Longer lines are compared in pieces, so that truncating a line never hides a change. */
const PIECE = /[^\n]{1,400}\n?|\n/gu
/** Unchanged lines that stay around a change. */
const CONTEXT_LINES = 3

/** A line with its numbers, from 1, in the texts that have it. `text` includes its line feed. */
export interface DiffLine {
  readonly kind: 'same' | 'removed' | 'added'
  readonly text: string
  readonly before: number | null
  readonly after: number | null
}

/** A line, or the number of unchanged lines that are left out. */
export type DiffRow = DiffLine | { readonly kind: 'gap'; readonly count: number }

type Kind = DiffLine['kind']

const piecesOf = (text: string): string[] => (text === '' ? [] : (`${text}\n`.match(PIECE) ?? []))
const repeated = (kind: Kind, count: number): Kind[] => new Array<Kind>(count).fill(kind)

/** Returns every line of both texts. Within a change, removals precede additions. */
export function diffLines(before: string, after: string): DiffLine[] {
  const [a, b] = [piecesOf(before), piecesOf(after)]
  const shorter = Math.min(a.length, b.length)
  let [head, tail] = [0, 0]
  while (head < shorter && a[head] === b[head]) head++
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++
  const [left, right] = [a.slice(head, a.length - tail), b.slice(head, b.length - tail)]
  const middle =
    shortestScript(left, right) ??
    repeated('removed', left.length).concat(repeated('added', right.length))
  let [x, y, numberA, numberB] = [0, 0, 1, 1]
  return repeated('same', head)
    .concat(middle, repeated('same', tail))
    .map((kind) => {
      const [hasA, hasB] = [kind !== 'added', kind !== 'removed']
      const text = (hasA ? a[x] : b[y]) ?? ''
      const line = { kind, text, before: hasA ? numberA : null, after: hasB ? numberB : null }
      if (hasA && a[x++]?.endsWith('\n')) numberA++
      if (hasB && b[y++]?.endsWith('\n')) numberB++
      return line
    })
}

/** Returns null if the search exceeds its bounds. */
function shortestScript(a: readonly string[], b: readonly string[]): Kind[] | null {
  // `fronts[edits][added]` is the furthest position in `a` with so many edits and additions.
  const fronts: number[][] = []
  const reach = (edits: number, added: number): number => fronts[edits]?.[added] ?? -1
  const isAddition = (edits: number, added: number): boolean =>
    reach(edits - 1, added - 1) > reach(edits - 1, added)
  const startOf = (edits: number, added: number): number =>
    isAddition(edits, added) ? reach(edits - 1, added - 1) : reach(edits - 1, added) + 1
  let steps = 0
  for (let edits = 0; edits <= EDITS_MAX && steps < STEPS_MAX; edits++) {
    const front: number[] = []
    fronts.push(front)
    for (let added = 0; added <= edits; added++) {
      const shift = 2 * added - edits
      let x = startOf(edits, added)
      for (; x < a.length && a[x] === b[x + shift]; x++) steps++
      front.push(x)
      if (x !== a.length || x + shift !== b.length) continue
      const runs: Kind[][] = []
      for (; edits >= 0; edits--) {
        runs.push(repeated('same', reach(edits, added) - startOf(edits, added)))
        const isAdded = isAddition(edits, added)
        if (edits > 0) runs.push([isAdded ? 'added' : 'removed'])
        if (isAdded) added--
      }
      return runs.reverse().flat()
    }
  }
  return null
}

/** Replaces the unchanged lines that are far from any change with gaps. */
export function folded(lines: readonly DiffLine[]): DiffRow[] {
  const rows: DiffRow[] = []
  let from = 0
  for (let at = 0; at <= lines.length; at++) {
    const line = lines[at]
    if (line?.kind === 'same') continue
    const head = from === 0 ? 0 : CONTEXT_LINES
    const tail = line === undefined ? 0 : CONTEXT_LINES
    const count = at - from - head - tail
    if (count < 2) rows.push(...lines.slice(from, at))
    else {
      const gap = { kind: 'gap', count } as const
      rows.push(...lines.slice(from, from + head), gap, ...lines.slice(at - tail, at))
    }
    if (line !== undefined) rows.push(line)
    from = at + 1
  }
  return rows
}
