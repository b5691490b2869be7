// Shortens lists of partitions, of which a member or a transaction may have thousands.

/** Returns `0–3, 7` for the ascending numbers 0, 1, 2, 3 and 7. */
export function rangesOf(numbers: readonly number[]): string {
  return numbers
    .map((number, at) => {
      const [follows, leads] = [numbers[at - 1] === number - 1, numbers[at + 1] === number + 1]
      if (follows) return leads ? '' : `–${number}`
      return at === 0 ? `${number}` : `, ${number}`
    })
    .join('')
}

/** Shortens entries such as `orders:0,1,2`. */
export const assignmentText = (entries: readonly string[]): string =>
  entries
    .map((entry) => {
      const colon = entry.lastIndexOf(':')
      return `${entry.slice(0, colon)}: ${rangesOf(
        entry
          .slice(colon + 1)
          .split(',')
          .map(Number),
      )}`
    })
    .join('; ')

/** Writes sorted partitions like an assignment. */
export const placesText = (
  places: readonly { readonly topic: string; readonly partition: number }[],
): string =>
  Array.from(
    Map.groupBy(places, ({ topic }) => topic),
    ([topic, some]) => `${topic}: ${rangesOf(some.map(({ partition }) => partition))}`,
  ).join('; ')
