// A table has rows of another history after a backup, a snapshot of a disk or a loss. Its writer
// then does the rollback of a restore, which sets those rows aside, and reads on from there.
//
// The writer notices a later leader epoch at the table's offsets (records.ts). That fails after
// `tier adopt`, because both histories have used the same epochs. A table then keeps only the rows
// that the archive proves: the adoption has compared that with the log.
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { Comparison } from '../../../broker/history/adoption-method.ts'
import { updateProperty } from '../../../broker/tier/membership.ts'
import type { TablePlan } from '../../../broker/tier/tiering.ts'
import { icebergMark, icebergRollback } from '../../../cluster/iceberg-rules.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { headKey } from '../../../tier/keys.ts'
import { epochAt } from '../../../tier/manifest/departure.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import { archiveEnd } from '../../../tier/manifest/manifest.ts'
import type { TierStore } from '../../../tier/tier-context.ts'
import { epochsOf, nextOffsetsOf, type Metadata } from '../core/format/metadata.ts'
import { icebergHeadKey, readCommitted } from '../core/head.ts'
import { REQUESTS_MAX } from '../core/reader.ts'
import type { Rollback } from '../core/rollback.ts'
import { unlessCorrupt } from '../core/writer.ts'

const TOPICS_MAX = 4
const SET_ASIDE = 'sets aside the rows that the archive lacks, and reads those offsets again'

/** The offsets from which a table's rows may be those of another history. */
export type Departure = Pick<Rollback, 'ends' | 'stables'>

/** Adds a departure to the rollback that precedes the tables' next row. Throws `retry`. */
export function requestRollback(
  { member, ports }: Shared,
  topicId: string,
  departure: Departure,
): Promise<void> {
  // It names the folder of the rows.
  const generation = Math.floor(ports.clock.wallMs())
  return updateProperty(member, icebergRollback(topicId), (value) => {
    const pending = JSON.parse(value ?? 'null') as Rollback | null
    const lowest = (name: keyof Departure): number[] =>
      departure[name].map((end, at) => Math.min(end, pending ? (pending[name][at] ?? 0) : end))
    return JSON.stringify({ generation, ends: lowest('ends'), stables: lowest('stables') })
  })
}

/**
 * Plans a rollback for each table in the stores that are ahead, even if it is off here, and for the
 * tables of the partitions in which the bucket's records replace others.
 */
export async function planTables(
  broker: Shared,
  ahead: readonly string[],
  replaced: readonly Comparison[],
): Promise<TablePlan[]> {
  const plans: TablePlan[] = []
  const image = broker.member.image()
  for (const [topicId, found] of Map.groupBy(replaced, (one) => one.topicId)) {
    const [topic, store] = [image.topicById(topicId), image.property(icebergMark(topicId))]
    if (topic === undefined || store === undefined || ahead.includes(store)) continue
    const all = (name: 'replacedFrom' | 'stable'): number[] =>
      Array.from(
        topic.partitions.keys(),
        (at) => found.find(({ index }) => index === at)?.[name] ?? Number.MAX_SAFE_INTEGER,
      )
    const departure = { ends: all('replacedFrom'), stables: all('stable') }
    const message = `the Iceberg table of ${topic.name} ${SET_ASIDE}`
    plans.push({ message, commit: () => requestRollback(broker, topicId, departure) })
  }
  for (const bucket of broker.tiering?.tier.stores ?? []) {
    const topics = ahead.includes(bucket.name) ? broker.member.image().allTopics() : []
    await forEachConcurrent(topics, TOPICS_MAX, async (topic) => {
      const proven = await provenRows(broker, bucket, topic)
      if (proven === null) return
      const message = proven.isWhole ? null : `the Iceberg table of ${topic.name} ${SET_ASIDE}`
      plans.push({ message, commit: () => requestRollback(broker, topic.id, proven) })
    })
  }
  return plans
}

/** Compares a table with its archives. Returns null if this cluster could continue none here. */
async function provenRows(
  { member, ports }: Shared,
  bucket: TierStore,
  { id: topicId, partitions }: TopicImage,
): Promise<(Departure & { readonly isWhole: boolean }) | null> {
  if ((member.image().property(icebergMark(topicId)) ?? bucket.name) !== bucket.name) return null
  const store = bucket.storeOf(topicId)
  if ((await store.head(icebergHeadKey(topicId))) === null) return null
  const found = await readCommitted(store, topicId, ['topics']).catch(unlessCorrupt)
  // A damaged table proves nothing.
  if (found === null) return { ends: [], stables: [], isWhole: false }
  const metadata = JSON.parse(found.texts[0] ?? '') as Metadata
  const places = metadata.snapshots.map((snapshot) => {
    const then = { ...metadata, snapshots: [snapshot] }
    return { nextOffsets: nextOffsetsOf(then), epochs: epochsOf(then) }
  })
  const [ends, stables]: [number[], number[]] = [[], []]
  await forEachConcurrent(partitions.keys(), REQUESTS_MAX, async (partition) => {
    const key = headKey({ topicId, partition })
    const object = await store.get(key)
    const head = object && readHead(ports.crypto, key, { topicId, partition }, object.bytes)
    let end = 0
    // Two logs with one epoch at an offset agree up to it. Only one history archives an epoch.
    for (const { nextOffsets, epochs } of places) {
      const next = Math.min(nextOffsets[partition] ?? 0, head ? archiveEnd(head) : 0)
      const isProven = epochAt(head?.lineage ?? [], next - 1) === epochs[partition]
      end = isProven ? next : Math.min(end, next)
    }
    ends[partition] = end
    stables[partition] = Math.min(end, head?.entries.at(-1)?.stable ?? end)
  })
  const isWhole = nextOffsetsOf(metadata).every((next, at) => next <= (ends[at] ?? 0))
  return { ends, stables, isWhole }
}
