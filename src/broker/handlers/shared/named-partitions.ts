// Requests may name a topic or a partition more than once. Kafka gathers most of them by topic and
// partition first, so that each partition is handled and answered once; so do the handlers here.

/** A topic of a request with what is asked of its partitions. */
export interface NamedPartitions<Wish> {
  readonly name: string
  readonly partitions: readonly Wish[]
}

/** Each topic once, and each partition of it once: of several wishes for one the last counts. */
export const distinctPartitions = <Wish>(
  topics: readonly NamedPartitions<Wish>[],
  indexOf: (wish: Wish) => number,
): readonly NamedPartitions<Wish>[] => {
  const known = new Map<string, Map<number, Wish>>()
  for (const { name, partitions } of topics) {
    const wishes = known.get(name) ?? new Map<number, Wish>()
    known.set(name, wishes)
    for (const wish of partitions) wishes.set(indexOf(wish), wish)
  }
  return [...known].map(([name, wishes]) => ({ name, partitions: [...wishes.values()] }))
}
