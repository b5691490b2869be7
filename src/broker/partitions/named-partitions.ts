// The partitions of a request, grouped by topic. Kafka removes duplicates for most APIs, so that
// each partition is handled once and gets one result.

/** A topic in a request, with its per-partition entries. */
export interface NamedPartitions<Entry> {
  readonly name: string
  readonly partitions: readonly Entry[]
}

/** Merges duplicate topics and partitions. The last entry for a partition wins. */
export const distinctPartitions = <Entry>(
  topics: readonly NamedPartitions<Entry>[],
  indexOf: (entry: Entry) => number,
): readonly NamedPartitions<Entry>[] => {
  const byTopic = new Map<string, Map<number, Entry>>()
  for (const { name, partitions } of topics) {
    const entries = byTopic.get(name) ?? new Map<number, Entry>()
    byTopic.set(name, entries)
    for (const entry of partitions) entries.set(indexOf(entry), entry)
  }
  return [...byTopic].map(([name, entries]) => ({ name, partitions: [...entries.values()] }))
}

/** Converts the entry of each partition. */
export const mapPartitions = <From, To>(
  topics: readonly NamedPartitions<From>[],
  convert: (entry: From, topic: string) => To,
): NamedPartitions<To>[] =>
  topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((one) => convert(one, name)),
  }))
