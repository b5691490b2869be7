// The part of `tier restore` that makes Iceberg tables agree with the restored logs. It runs after
// the restore has taken over the bucket. A writer of the old life then either fails its check of
// the bucket's owner, or loses the race for the table's head.
//
// A table that the restore cannot change gets a property in the metadata. Its next writer does the
// rollback before it adds a row.
import { OperatingError } from '../../../base/errors.ts'
import { icebergMark, icebergMove, icebergRollback } from '../../../cluster/iceberg-rules.ts'
import { PROPERTY_OWNER, type ClusterImage, type TopicImage } from '../../../cluster/image.ts'
import type { MetadataRecord } from '../../../cluster/records.ts'
import { MAIN_STORE } from '../../../config/broker-values.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { RACE_ATTEMPTS_MAX } from '../../../flow/retry-policies.ts'
import type { RecordTools } from '../../../record/section.ts'
import { hasObjects } from '../../../tier/bucket/bulk-operations.ts'
import { headKey } from '../../../tier/keys.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import { icebergHeadKey } from '../core/head.ts'
import { rewrite } from '../core/parquet/rewrite.ts'
import { asidePrefix, rollBack, type Rollback, type RollbackDeps } from '../core/rollback.ts'
import { TableWriter, type WriterDeps } from '../core/writer.ts'

/** Dependencies of `restoreTables`. */
export interface TableRestorePorts extends Pick<WriterDeps, 'store' | 'clock' | 'crypto'> {
  readonly compression: RecordTools['compression']
  /** The cluster's restore count, including this restore. */
  readonly generation: number
}

/** The end of a restored partition, before its offset gap. */
export interface RestoredEnd {
  readonly archivedEnd: number
  /** The start of the oldest transaction that is open there, or else `archivedEnd`. */
  readonly stableEnd: number
}

type EndOf = (topicId: string, partition: number) => RestoredEnd | undefined

/** Each topic holds one data file in memory. */
const TOPICS_MAX = 4

/**
 * Rolls back the tables of all topics that keep their id. `endOf` returns undefined for the
 * partitions of the others. The manifests may or may not have their new ends and gaps yet. Returns
 * records that the restored metadata needs. It is safe to repeat.
 */
export async function restoreTables(
  ports: TableRestorePorts,
  image: ClusterImage,
  endOf: EndOf,
  warn: (message: string) => void,
): Promise<MetadataRecord[]> {
  const records: MetadataRecord[] = []
  await forEachConcurrent(image.allTopics(), TOPICS_MAX, async (topic) => {
    const { id } = topic
    if (![...topic.partitions.keys()].some((index) => endOf(id, index) !== undefined)) return
    // The table may be newer than the snapshot.
    const isMarked = image.property(icebergMark(id)) !== undefined
    if (!isMarked && (await ports.store.head(icebergHeadKey(id))) === null) return
    const rollback = await rollbackOf(ports, image, topic, endOf)
    const outcome = await attempt(ports, topic, rollback)
    const table = `The Iceberg table of ${topic.name}`
    const aside = asidePrefix(id, ports.generation)
    const set = (name: string, value: string | null): void => {
      if ((image.property(name) ?? null) !== value)
        records.push({ kind: 'config', owner: 'broker', ownerId: PROPERTY_OWNER, name, value })
    }
    // The stores may have other names now. This one is the main store.
    set(icebergMove(id), null)
    if (isMarked && (await ports.store.head(icebergHeadKey(id))) !== null)
      set(icebergMark(id), MAIN_STORE)
    if (typeof outcome === 'string') {
      warn(`${table} may have rows that the log lacks until a broker can update it: ${outcome}`)
      set(icebergRollback(id), JSON.stringify(rollback))
    } else if (outcome > 0 || (await hasObjects(ports.store, aside))) {
      // An interrupted attempt may have moved the rows.
      warn(
        `${table} had ${outcome || 'some'} rows that the restored log lacks. They stay as ` +
          `Parquet files under ${aside} until you delete them`,
      )
    }
  })
  return records
}

async function rollbackOf(
  { store, crypto, generation }: TableRestorePorts,
  image: ClusterImage,
  { id: topicId, partitions }: TopicImage,
  endOf: EndOf,
): Promise<Rollback> {
  const earlier = JSON.parse(image.property(icebergRollback(topicId)) ?? 'null') as Rollback | null
  const [ends, stables]: [number[], number[]] = [[], []]
  await forEachConcurrent(partitions.keys(), TOPICS_MAX, async (partition) => {
    const { archivedEnd: end = 0, stableEnd: stable = 0 } = endOf(topicId, partition) ?? {}
    const key = headKey({ topicId, partition })
    const found = await store.get(key)
    const manifest = found && readHead(crypto, key, { topicId, partition }, found.bytes)
    // An unfinished restore may have appended a gap, whose offsets the table still has.
    const last = manifest?.entries.findLast(({ recordCount }) => recordCount > 0)
    const lastEnd = last?.end ?? manifest?.pages.at(-1)?.end ?? manifest?.logStart ?? 0
    const lowest = Math.min(end, lastEnd, earlier?.ends[partition] ?? end)
    ends[partition] = lowest
    stables[partition] = Math.min(
      lowest,
      stable,
      last?.stable ?? end,
      earlier?.stables[partition] ?? end,
    )
  })
  return { generation, ends, stables }
}

/** Returns the number of rows that were set aside, or the reason why the table is unchanged. */
async function attempt(
  ports: TableRestorePorts,
  { id: topicId, configs }: TopicImage,
  rollback: Rollback,
): Promise<number | string> {
  if (typeof ports.store.traits.encryption?.activeKeyId === 'string') {
    return 'the store is encrypted'
  }
  const deps: WriterDeps & RollbackDeps = {
    ...ports,
    topicId,
    isCompacted: /compact/i.test(configs.get('cleanup.policy') ?? ''),
    // A late rollback does not harm a newer life, whose writer adds the rows again.
    confirm: () => Promise.resolve(),
    rewrite: (job, views) => rewrite(job, views, ports),
  }
  for (let attempts = 1; ; attempts++) {
    try {
      const writer = await TableWriter.find(deps)
      return writer === null ? 'it is not in this store' : await rollBack(writer, deps, rollback)
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      if (error.kind === 'corrupt') return error.message
      if (error.kind !== 'fenced' || attempts === RACE_ATTEMPTS_MAX) throw error
    }
  }
}
