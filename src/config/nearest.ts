// Suggests a correction for a mistyped name. The metric is the optimal string alignment distance,
// which counts insertions, deletions, substitutions and swaps of adjacent characters.

const distance = (a: string, b: string): number => {
  let olderRow: number[] = []
  let previousRow = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    for (let j = 1; j <= b.length; j++) {
      const cost = a[i - 1] === b[j - 1] ? 0 : 1
      let best = Math.min(
        (previousRow[j] ?? 0) + 1,
        (row[j - 1] ?? 0) + 1,
        (previousRow[j - 1] ?? 0) + cost,
      )
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]) {
        best = Math.min(best, (olderRow[j - 2] ?? 0) + 1)
      }
      row.push(best)
    }
    olderRow = previousRow
    previousRow = row
  }
  return previousRow[b.length] ?? 0
}

/** Returns the closest of `names`, or null if all need more than max(3, length / 3) edits. */
export const nearest = (name: string, names: readonly string[]): string | null => {
  let best: string | null = null
  let bestEdits = Math.floor(Math.max(3, name.length / 3)) + 1
  for (const candidate of names) {
    if (Math.abs(candidate.length - name.length) >= bestEdits) continue
    const edits = distance(name.toLowerCase(), candidate.toLowerCase())
    if (edits < bestEdits) [best, bestEdits] = [candidate, edits]
  }
  return best
}
