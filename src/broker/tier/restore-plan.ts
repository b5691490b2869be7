// Chooses the moment to which a restore returns, before it changes anything. The plan tells each
// partition where to end, and gives the groups' offsets and the queues' states that fit those ends.
// tier/cut/cut.ts has the rules. Archives only grow meanwhile, so the choice stays valid.
import { ERA_PROPERTY } from '../../cluster/decide/storage-mode.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { rewindsOf } from '../../cluster/links/state.ts'
import {
  RESTORES_PROPERTY,
  TRANSACTIONS_TOPIC,
  isDeadJobsTopic,
  isRegistryTopic,
} from '../../cluster/topic-name.ts'
import type { KeyValue } from '../../coordinator/batches.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { voidFrom } from '../../log/truncation/rewind.ts'
import { decodeRecord, encodeRecord } from '../../services/groups/core/records.ts'
import { fromArchived, toArchived } from '../../services/queues/core/state/archive.ts'
import { coordinatorKey, encodeState } from '../../services/queues/core/state/records.ts'
import { listUnordered } from '../../tier/bucket/bulk-operations.ts'
import { GAP_OFFSETS_MIN } from '../../tier/bucket/offset-gap.ts'
import { isCut, lacking, type ExtentOf, type Position, type TimeBound } from '../../tier/cut/cut.ts'
import { listMoments, readMoment } from '../../tier/cut/moments.ts'
import type { ListedMoment, Moment, MomentPorts } from '../../tier/cut/moments.ts'
import type { Cutting } from '../../tier/cut/shorten.ts'
import { Tails } from '../../tier/diskless/tails.ts'
import { INTAKE_PREFIX, parseIntakeKey } from '../../tier/intake/intake-keys.ts'
import { headKey, type ArchiveIdentity } from '../../tier/keys.ts'
import { readHead } from '../../tier/manifest/head.ts'
import { archiveBase, archiveEnd, type Manifest } from '../../tier/manifest/manifest.ts'
import { keyOf } from '../moments/context.ts'
import { SUCCESSOR_PROPERTY } from './membership.ts'

/** The operator's choices. */
export interface RestoreOptions {
  /** Returns to this time, in Unix milliseconds, instead of the newest cut. */
  readonly atMs?: number | undefined
  /** Keeps all archived records, although that can tear transactions. */
  readonly isLatest?: boolean | undefined
  /** Reports the result, and changes nothing. */
  readonly isDryRun?: boolean | undefined
}

/** The decisions of one restore. */
export interface RestorePlan {
  readonly options: RestoreOptions
  /** The heads by `keyOf`, as they were before the restore but with their tails. */
  readonly manifests: ReadonlyMap<string, Manifest>
  readonly tails: Tails
  readonly extentOf: ExtentOf
  /** The newest moment of all, and the one to return to. Null if there is none. */
  readonly newest: Moment | null
  readonly cut: Moment | null
  /** The moments on both sides of the chosen time. */
  readonly before: Moment | null
  readonly after: Moment | null
  /** The topics for which the intake holds records from after the chosen time. */
  readonly lateTopics: readonly string[]
  /** The newest moment up to the cut whose archived topics are all complete. */
  readonly completeMs: number | null
  /** The records of groups and queues to restore, like those of a snapshot. */
  readonly groups: readonly KeyValue[]
  /** The groups that have offsets in the snapshot, but had none there at the cut. */
  readonly newGroups: readonly string[]
  cuttingOf(identity: ArchiveIdentity): Cutting | null
  /** The first offset of a manifest that a rewind has taken back, or Infinity. */
  voidFrom(manifest: Manifest): number
  /** The position of a partition at the newest moment. */
  newestOf(identity: ArchiveIdentity): Position | undefined
  /** An offset that the partition has not passed by more than a gap covers. */
  knownEnd(identity: ArchiveIdentity): number
}

/** The inputs of a plan. */
export interface PlanSources extends MomentPorts {
  readonly image: ClusterImage
  /** The group records of the newest snapshot. */
  readonly groups: readonly KeyValue[]
  /** The restore count before this restore. */
  readonly generation: number
  warn(message: string): void
}

const HEAD_READS_MAX = 16

/** Reads the heads and as many moments as the plan needs. Throws if a head is damaged. */
export async function planRestore(
  sources: PlanSources,
  options: RestoreOptions,
): Promise<RestorePlan> {
  const { image } = sources
  const { atMs = Infinity, isLatest = false } = options
  const { manifests, tails } = await readArchives(sources)
  const voidIn = ({ topicId, partition, writerEpoch }: Manifest): number =>
    voidFrom(rewindsOf(image, topicId, partition), writerEpoch)
  const extentOf: ExtentOf = (topicId, index) => {
    // A partition that is newer than the snapshot has no manifest here, and so counts as empty.
    if (image.topicById(topicId) === undefined) return null
    const manifest = manifests.get(keyOf(topicId, index))
    return {
      end: manifest === undefined ? 0 : Math.min(archiveEnd(manifest), voidIn(manifest)),
      lineage: manifest?.lineage ?? [],
    }
  }
  const listed = await listMoments(sources.store)
  const split = listed.findLastIndex((one) => one.atMs <= atMs) + 1
  const newest = await firstOf(read(sources, listed.toReversed()))
  const after = await firstOf(read(sources, listed.slice(split)))
  const earlier = read(sources, isLatest ? [] : listed.slice(0, split).reverse())
  const before = await firstOf(earlier)
  let cut = before
  while (cut !== null && !isCut(cut, extentOf)) cut = await firstOf(earlier)
  const { states, completeMs } = await queueStates(sources, cut, earlier, extentOf)
  // Without transactions the snapshot's offsets are as good, and may be newer.
  const rewinds = atMs < Infinity || image.topicByName(TRANSACTIONS_TOPIC) !== undefined
  const { records, newGroups } = groupRecords(sources, rewinds ? cut : null, manifests)
  const at = {
    cut: finder(cut),
    before: finder(before),
    after: finder(after),
    newest: finder(newest),
  }
  const timeOf = (identity: ArchiveIdentity): TimeBound => ({
    atMs,
    before: { atMs: before?.atMs ?? -Infinity, end: at.before(identity)?.end ?? 0 },
    afterEnd: after === null ? Infinity : (at.after(identity)?.end ?? 0),
  })
  // An empty topic has a new id in each life, and those lives may have recorded no moment.
  const byName = new Map(newest?.topics.map(({ name, positions }) => [name, positions]))
  const unrecorded = Math.max(sources.generation - (newest?.generation ?? 0), 0)
  return {
    options,
    manifests,
    tails,
    extentOf,
    newest,
    cut,
    before,
    after,
    lateTopics: atMs < Infinity ? await lateTopics(sources, atMs) : [],
    completeMs,
    groups: [...records, ...states],
    newGroups,
    voidFrom: voidIn,
    newestOf: at.newest,
    cuttingOf(identity) {
      // A later schema harms no record, and its id must stay taken.
      if (isRegistryTopic(image.topicById(identity.topicId))) return null
      const position = at.cut(identity)
      return {
        cutEnd: cut === null ? Infinity : (position?.end ?? 0),
        time: atMs < Infinity ? timeOf(identity) : null,
        stable: position?.isTransactional === true ? position.stable : Infinity,
        isTransactional: [position, at.newest(identity)].some((one) => one?.isTransactional),
      }
    },
    knownEnd({ topicId, partition }) {
      const end = byName.get(image.topicById(topicId)?.name ?? '')?.[partition]?.end ?? 0
      return manifests.has(keyOf(topicId, partition)) ? end : end + unrecorded * 2 * GAP_OFFSETS_MIN
    },
  }
}

async function readArchives(
  sources: PlanSources,
): Promise<Pick<RestorePlan, 'manifests' | 'tails'>> {
  const { image } = sources
  let manifests = await readManifests(sources)
  const tails = new Tails({
    ...sources,
    restores: Number(image.property(RESTORES_PROPERTY) ?? 0),
    describe({ topicId, partition }) {
      const topic = image.topicById(topicId)
      if (topic?.partitions.has(partition) !== true) return null
      const manifest = manifests.get(keyOf(topicId, partition))
      return { topicName: topic.name, rewinds: rewindsOf(image, topicId, partition), manifest }
    },
  })
  if (image.property(ERA_PROPERTY) === undefined) return { manifests, tails }
  await tails.read()
  // A running cluster may have archived records meanwhile, and deleted their order objects.
  manifests = await readManifests(sources)
  for (const one of await tails.preview()) manifests.set(keyOf(one.topicId, one.partition), one)
  return { manifests, tails }
}

async function readManifests({
  image,
  store,
  crypto,
}: PlanSources): Promise<Map<string, Manifest>> {
  const manifests = new Map<string, Manifest>()
  const all = [...image.allTopics()].flatMap(({ id: topicId, partitions }) =>
    Array.from(partitions.keys(), (partition) => ({ topicId, partition })),
  )
  await forEachConcurrent(all, HEAD_READS_MAX, async (identity) => {
    const key = headKey(identity)
    const found = await store.get(key)
    if (found === null) return
    const manifest = readHead(crypto, key, identity, found.bytes)
    manifests.set(keyOf(identity.topicId, identity.partition), manifest)
  })
  return manifests
}

async function lateTopics({ image, store }: PlanSources, atMs: number): Promise<string[]> {
  const names = new Set<string>()
  for await (const { key } of listUnordered(store, INTAKE_PREFIX)) {
    const { topicId = '', madeMs = 0 } = parseIntakeKey(key) ?? {}
    const topic = image.topicById(image.property(SUCCESSOR_PROPERTY + topicId) ?? topicId)
    if (topic !== undefined && madeMs > atMs) names.add(topic.name)
  }
  return [...names]
}

/** Yields the intact moments of `listed`, each read on demand. */
async function* read(
  sources: PlanSources,
  listed: readonly ListedMoment[],
): AsyncGenerator<Moment, null> {
  for (const { key } of listed) {
    const moment = await readMoment(sources, key, (error) => {
      sources.warn(`Moment ${key} is damaged and skipped: ${error.message}`)
    })
    if (moment !== null) yield moment
  }
  return null
}

const firstOf = async (moments: AsyncGenerator<Moment, null>): Promise<Moment | null> =>
  (await moments.next()).value ?? null

function finder(moment: Moment | null): (identity: ArchiveIdentity) => Position | undefined {
  const topics = new Map(moment?.topics.map(({ id, positions }) => [id, positions]))
  return ({ topicId, partition }) => topics.get(topicId)?.[partition]
}

/**
 * The snapshot's records of groups, with the offsets of `cut` if there is one. A group that came to
 * a partition after the cut starts at its first record, because `auto.offset.reset` could skip.
 */
function groupRecords(
  { image, groups }: PlanSources,
  cut: Moment | null,
  manifests: ReadonlyMap<string, Manifest>,
): { records: KeyValue[]; newGroups: string[] } {
  const own = groups.filter((record) => fromArchived(record) === null)
  if (cut === null) return { records: own, newGroups: [] }
  const records: KeyValue[] = []
  const known = new Set<string>()
  for (const stored of cut.groups) {
    const record = decodeRecord(stored.key, stored.value)
    if (record?.kind !== 'offset') continue
    // A topic of the same name may have replaced that of the offset.
    const topicId = record.committed?.topicId ?? null
    if (topicId !== null && image.topicById(topicId) === undefined) continue
    records.push(stored)
    known.add(stored.key.join())
  }
  const newGroups = new Set<string>()
  for (const stored of own) {
    const record = decodeRecord(stored.key, stored.value)
    if (record?.kind !== 'offset') records.push(stored)
    if (record?.kind !== 'offset' || known.has(stored.key.join())) continue
    const { committed, topic, partition } = record
    const manifest = manifests.get(keyOf(image.topicByName(topic)?.id ?? '', partition))
    if (committed === null || manifest === undefined) continue
    const first = Math.max(manifest.logStart, archiveBase(manifest))
    const start = { ...committed, offset: first, leaderEpoch: -1, metadata: '' }
    records.push(encodeRecord({ ...record, committed: start }))
    newGroups.add(record.groupId)
  }
  return { records, newGroups: [...newGroups].sort() }
}

/**
 * Returns each queue to the newest moment at which all other topics were archived. A job's output
 * may be in any of them, and a repeated job does less harm than a skipped one. If no moment is that
 * complete, the oldest one counts.
 */
async function queueStates(
  { groups }: PlanSources,
  cut: Moment | null,
  earlier: AsyncGenerator<Moment, null>,
  extentOf: ExtentOf,
): Promise<{ states: KeyValue[]; completeMs: number | null }> {
  const newest = groups.flatMap((record) => fromArchived(record) ?? [])
  const states = new Map(newest.map((record) => [coordinatorKey(record.key), record]))
  let waiting = newest
  let completeMs = null
  for (let moment = cut; moment !== null; moment = await firstOf(earlier)) {
    const records = moment.groups.flatMap((record) => fromArchived(record) ?? [])
    const then = new Map(records.map(({ key, state }) => [coordinatorKey(key), state]))
    for (const { key, state } of waiting) {
      if (!state) continue
      const old = then.get(coordinatorKey(key)) ?? { ...state, startOffset: -1, stateBatches: [] }
      states.set(coordinatorKey(key), { key, state: { ...old, stateEpoch: state.stateEpoch } })
    }
    const short = lacking(moment, extentOf)
    // A job that was sent back and dies again is written to its own topic.
    waiting = waiting.filter(({ key }) =>
      short.some(({ id, name }) => id !== key.topicId || isDeadJobsTopic(name)),
    )
    if (short.length > 0) continue
    completeMs = moment.atMs
    break
  }
  return { states: Array.from(states.values(), (one) => toArchived(encodeState(one))), completeMs }
}
