// Tells the operator what a restore leaves out, and which topics it cannot return whole. All
// functions are pure, so a dry run says the same as the restore.
import { partitionKey } from '../../../base/partition-key.ts'
import { formerSettings, restoredSettings } from '../../../broker/history/former-defaults.ts'
import { QUEUE_TOPIC } from '../../../cluster/decide/internal-topics.ts'
import { isDiskless } from '../../../cluster/decide/storage-mode.ts'
import { gatewayFactsOf, restoresOf } from '../../../cluster/gateway-routing.ts'
import { isHeld } from '../../../cluster/holds.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import { isCopy, roleOf, linksOf } from '../../../cluster/links/state.ts'
import { PUSH_GROUPS, firstOf, pushesOf } from '../../../cluster/pushes.ts'
import { TRANSACTIONS_TOPIC, hasUserRecords, isDeadJobsTopic } from '../../../cluster/topic-name.ts'
import { MAIN_STORE } from '../../../config/broker-values.ts'
import type { Settings } from '../../../config/settings.ts'
import { archiveSize, type Manifest } from '../../../tier/manifest/manifest.ts'
import { expiredGroups, withoutMembers } from '../../groups/broker/restore.ts'
import { decodeRecord } from '../../groups/core/records.ts'
import { repeatsOf } from '../../push/broker/repeats.ts'
import { fromArchived } from '../../queues/core/state/archive.ts'
import { presentId } from '../../../cluster/successors.ts'
import { coordinatorKey } from '../../queues/core/state/records.ts'
import type { PartitionOutcome } from '../core/partition.ts'
import { holds, lacking, type TopicPositions } from '../core/cut.ts'
import { staysAsLast, type RestorePlan } from './plan.ts'

/** The archived records of one partition that lie beyond the cut. */
export interface LeftOut {
  readonly topic: string
  readonly partition: number
  /** The first offset that the restored partition lacks. */
  readonly from: number
  /** Markers count as records. */
  readonly records: number
}

/** A plan and the partitions that it gives, by `keyOf`. */
export interface Outcome {
  readonly image: ClusterImage
  readonly plan: RestorePlan
  readonly found: ReadonlyMap<string, PartitionOutcome>
}

const TIERED = 'remote.storage.enable'

const userTopics = (image: ClusterImage): TopicImage[] =>
  [...image.allTopics()].filter(({ name }) => hasUserRecords(name))

/** Lists the partitions that end before their archives did. */
export const leftOutOf = ({ image, found }: Outcome): LeftOut[] =>
  userTopics(image)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap(({ id, name, partitions }) =>
      Array.from({ length: partitions.size }, (_, partition) => {
        const { archivedEnd = 0, leftOut = 0 } = found.get(partitionKey(id, partition)) ?? {}
        return { topic: name, partition, from: archivedEnd, records: leftOut }
      }),
    )
    .filter(({ records }) => records > 0)

/** The topics that lack records from before the cut, or else from before the newest moment. */
export function behindOf({ plan }: Outcome): string[] {
  const moment = plan.cut ?? (plan.options.atMs === undefined ? plan.newest : null)
  return (moment === null ? [] : lacking(moment, plan.extentOf)).map(({ name }) => name).sort()
}

/** Yields one warning for each way in which the result is not one whole moment. */
export function* warningsOf(outcome: Outcome): Generator<string> {
  const labelOf = (name: string): string => {
    const queue = outcome.image.topicByName(name)?.configs.get(QUEUE_TOPIC) ?? 'a queue'
    return isDeadJobsTopic(name) ? `${name} (dead jobs of ${queue})` : name
  }
  for (const [names, text] of findings(outcome)) {
    if (names.length > 0) yield `${text}: ${[...new Set(names)].sort().map(labelOf).join(', ')}`
  }
}

/** Yields a warning if a moment has topics or partitions that the earlier snapshot lacks. */
export function* unknownTopics(
  { image, plan: { newest } }: Outcome,
  snapshotMs: number,
): Generator<string> {
  const names = (newest !== null && newest.atMs > snapshotMs ? newest.topics : [])
    .filter(({ id, positions }) => {
      const topic = image.topicById(presentId(image, id))
      return positions.length > (topic?.partitions.size ?? 0)
    })
    .map(({ name }) => name)
  if (names.length === 0) return
  const text =
    'These topics or their last partitions are newer than the snapshot, and do not return'
  yield `${text}: ${names.sort().join(', ')}`
}

/** Yields a warning if a copy of an archive has not caught up with the last restore. */
export function* outdatedTopics(
  image: ClusterImage,
  manifests: Iterable<Manifest>,
): Generator<string> {
  const names = [...manifests]
    .filter(({ sequence, generation }) => sequence > 0 && generation < restoresOf(image))
    .map(({ topicName }) => topicName)
  if (names.length === 0) return
  const text =
    'The archives of these topics are from before the last restore. They bring back the records ' +
    'that it left out, and lack all later ones'
  yield `${text}: ${[...new Set(names)].sort().join(', ')}`
}

/** Yields a warning if retention deletes restored records as soon as the broker runs. */
export function* expiredTopics(
  image: ClusterImage,
  manifests: Iterable<readonly [string, Manifest]>,
  { settings, nowMs }: { readonly settings: Settings; readonly nowMs: number },
): Generator<string> {
  const defaults = restoredSettings(image, settings)
  const names = new Set<string>()
  for (const [, manifest] of manifests) {
    const { topicId, pages, entries } = manifest
    const topic = image.topicById(topicId)
    if (topic === undefined || !hasUserRecords(topic.name) || isHeld(image, topic)) continue
    const { isDeleting, retentionMs, retentionBytes } = defaults.topic(topic.configs)
    const times = [
      ...pages.map((one) => one.minTimestamp),
      ...entries.map((one) => one.maxTimestamp),
    ]
    const oldestMs = times.find((ms) => ms >= 0) ?? Infinity
    const isOld = retentionMs >= 0 && nowMs - oldestMs > retentionMs
    const oldestBytes = pages.length > 0 ? 0 : (entries[0]?.dataLength ?? Infinity)
    const excess = archiveSize(manifest).dataBytes - retentionBytes
    if (isDeleting && (isOld || (retentionBytes >= 0 && excess >= oldestBytes)))
      names.add(topic.name)
  }
  if (names.size === 0) return
  const text =
    'These topics have records past their retention, which the broker deletes within minutes ' +
    'of its start unless you raise it. A gateway with --store reads them ' +
    'without a restore'
  yield `${text}: ${[...names].sort().join(', ')}`
}

/** Yields warnings if the broker keeps offsets or moments less long than the old ones did. */
export function* shorterKeeping(
  { image, plan }: Outcome,
  { settings, nowMs }: { readonly settings: Settings; readonly nowMs: number },
): Generator<string> {
  const longer = Object.entries(gatewayFactsOf(image)?.periods ?? {})
    .filter(([name, value]) => value > settings.read.number(name))
    .map((pair) => pair.join('='))
  if (longer.length > 0)
    yield `Give the brokers these former settings, or they delete more: ${longer.join(', ')}`
  const groups = plan.groups.map((one) => (plan.cut === null ? one : withoutMembers(one, nowMs)))
  const names = expiredGroups(groups, settings, nowMs)
  if (names.length === 0) return
  const text =
    'The offsets of these groups have expired. The broker deletes them within minutes of its ' +
    'start, unless it has a higher offsets.retention.minutes'
  yield `${text}: ${names.sort().join(', ')}`
}

/** The topics without an archive here, if another store of the cluster may have one. */
function unarchivedTopics({ image, found }: Outcome): string[] {
  const { stores, inherited = {} } = gatewayFactsOf(image) ?? {}
  const mayBeElsewhere = ({ configs }: TopicImage): boolean =>
    (stores ? stores.length > 1 : configs.has('tier.stores')) &&
    (configs.has(TIERED) || TIERED in inherited || isDiskless(configs))
  return userTopics(image)
    .filter(
      ({ id, partitions }) => ![...partitions.keys()].some((at) => found.has(partitionKey(id, at))),
    )
    .flatMap((topic) => (mayBeElsewhere(topic) ? topic.name : []))
}

/** The diskless topics whose writes could go on in another store while this one was down. */
function writtenElsewhere(image: ClusterImage): string[] {
  const { store: own = MAIN_STORE } = gatewayFactsOf(image) ?? {}
  const former = formerSettings(image)
  return userTopics(image).flatMap(({ name, configs }) => {
    const { stores = [], ackStores = 1 } = former?.topic(configs) ?? {}
    return isDiskless(configs) && stores.includes(own) && ackStores < stores.length ? name : []
  })
}

function* findings(outcome: Outcome): Generator<readonly [readonly string[], string]> {
  const { image, plan, found } = outcome
  const { cut, options } = plan
  const isTimed = options.atMs !== undefined
  const topicsWith = (
    test: (one: PartitionOutcome | undefined, isTransactional: boolean) => boolean,
  ): string[] =>
    userTopics(image)
      .filter(({ id: topicId, partitions }) =>
        [...partitions.keys()].some((partition) => {
          const one = found.get(partitionKey(topicId, partition))
          const seen =
            one?.isTransactional ?? plan.truncationOf({ topicId, partition })?.isTransactional
          return test(one, seen === true)
        }),
      )
      .map(({ name }) => name)
  const archived = new Set(topicsWith((one) => (one?.archivedEnd ?? 0) > 0))
  yield [
    topicsWith((one) => one?.isPastCut === true),
    'Compaction has passed the cut and removed its values, which min.compaction.lag.ms or a ' +
      "table's history would have kept. These topics keep later writes, and perhaps part of a " +
      'later transaction',
  ]
  yield [
    topicsWith((one) => one?.isOffline === true),
    'The last segment of a partition is offline, so these topics forget their producers, and ' +
      'append a repeated batch again',
  ]
  yield [
    unarchivedTopics(outcome),
    'This store has no archive of these topics, so they come back empty under new ids. If ' +
      'another store has one, first run "stratalog tier mirror TOPIC --store URL --to URL"',
  ]
  yield [
    writtenElsewhere(image),
    'If this store was down, another has later records of these diskless topics, which the ' +
      'brokers only set aside. Compare the stores with --dry-run, and restore from the newest',
  ]
  yield [
    plan.lateTopics,
    'Later records wait in the intake. Unless you delete them from intake/ in the bucket, the ' +
      'broker appends them to these topics',
  ]
  yield [
    topicsWith((_, isTransactional) => isTransactional).filter((name) => wasMirror(outcome, name)),
    'These topics were mirrors, which copy each partition at its own pace. Their transactions ' +
      "from within the link's lag may be torn",
  ]
  yield [
    userTopics(image).flatMap(({ id, name }) =>
      roleOf(image, id)?.state === 'fenced' ? name : [],
    ),
    'A promotion has moved these topics to another cluster. They take writes again here, so ' +
      'keep producers away until you have reversed the link',
  ]
  yield [
    [...linksOf(image).values()].flatMap((link) => (link.isRestored ? [] : link.name)),
    'The bucket has no credentials of these links, so they neither copy nor can be reversed. ' +
      'Records that only the other cluster has stay there',
  ]
  yield [
    pushRepeats(outcome),
    'The bucket has no secrets of these pushes, so each waits for "stratalog push alter NAME ' +
      '--to URL --secret-file FILE", with its query and its headers. Stop the former cluster ' +
      'first. Their count of losses omits what this restore loses. They may repeat so many records',
  ]
  yield [
    lackedRanges(outcome, (topic, isCopied) => isCopied && isDiskless(topic.configs)),
    'These offsets of diskless topics were acknowledged, but the bucket lacks their order or packs',
  ]
  yield [
    lackedRanges(outcome, ({ name }, isCopied) => !isCopied && archived.has(name)),
    'These offsets do not return, because their topics were no longer tiered to this store',
  ]
  yield [
    untimedRanges(outcome),
    'These offsets are set aside, but may be from before that time. Their timestamps do not tell',
  ]
  if (cut === null) {
    const hasTransactions = image.topicByName(TRANSACTIONS_TOPIC) !== undefined
    const text = `${withoutCut(plan)}. Transactions may be torn, and groups ahead of their output`
    // Without a moment, nothing tells whether an empty topic had transactions.
    const isAffected = (one: PartitionOutcome | undefined, isTransactional: boolean): boolean =>
      isTimed || isTransactional || (hasTransactions && (one?.records ?? 0) === 0)
    yield [topicsWith(isAffected), `${text}. These topics are affected`]
    return
  }
  // A topic that an earlier restore has returned empty has another id.
  const exists = (id: string): boolean => image.topicById(presentId(image, id)) !== undefined
  const unarchived = cut.topics.filter(
    ({ id, positions }) =>
      exists(id) &&
      positions.some(
        (one) => !one.isCopied && one.end > one.start && (isTimed || one.isTransactional),
      ),
  )
  yield [
    unarchived.map(({ name }) => name),
    'These topics were not tiered to this store, so the cut lacks their records and their part ' +
      'of any transaction',
  ]
  const gone = cut.topics.filter(
    ({ id, positions }) => !exists(id) && positions.some((one) => isTimed || one.isTransactional),
  )
  yield [gone.map(({ name }) => name), 'These topics existed at the cut, but were deleted since']
  yield [
    trimmedTopics(outcome),
    'These topics have since lost records that they had at the cut, to retention or DeleteRecords',
  ]
  yield [
    plan.newGroups,
    'These groups first committed in a partition after the cut. They start at its first record, ' +
      'so reset those that must not read old records',
  ]
  if (!isTimed) return
  yield [
    shortTopics(outcome),
    'These topics may lack records from before that time, which were not archived or which an ' +
      'earlier restore has left out',
  ]
}

/** Names each push with the number of restored records that it will send. */
function pushRepeats({ image, plan, found }: Outcome): string[] {
  const stored = plan.groups.flatMap((record) => fromArchived(record) ?? [])
  const states = new Map(stored.map(({ key, state }) => [coordinatorKey(key), state]))
  return pushesOf(image).map((push) => {
    const { id: topicId = '', partitions } = image.topicByName(push.topic) ?? {}
    const group = PUSH_GROUPS + push.name
    const returned = Array.from(partitions?.keys() ?? [], (partition) => {
      const { logStart = 0, archivedEnd: end = 0 } =
        found.get(partitionKey(topicId, partition)) ?? {}
      const state = states.get(coordinatorKey({ groupId: group, topicId, partition }))
      const start = state && state.startOffset >= 0 ? state.startOffset : null
      const offset = Math.max(logStart, start ?? firstOf(push, { topicId, partition }))
      return { group, offset, batches: state?.stateBatches, end }
    })
    return `${push.name} (${repeatsOf(returned).get(push.name) ?? 0})`
  })
}

/** Only a moment shows the acknowledged offsets that the bucket has lost, or never got. */
function lackedRanges(
  { image, plan }: Outcome,
  counts: (topic: TopicImage, isCopied: boolean) => boolean,
): string[] {
  const moment = plan.options.atMs === undefined ? plan.newest : plan.before
  return (moment?.topics ?? []).flatMap(({ id, name, positions }) => {
    const topic = image.topicById(id)
    if (topic === undefined) return []
    return positions.flatMap(({ start, end, isCopied }, index) => {
      const from = Math.max(plan.extentOf(id, index)?.end ?? 0, start)
      return from < end && counts(topic, isCopied) ? `${name}-${index} ${from} to ${end - 1}` : []
    })
  })
}

const untimedRanges = ({ image, found }: Outcome): string[] =>
  userTopics(image).flatMap(({ id, name, partitions }) =>
    [...partitions.keys()].flatMap((index) => {
      const { archivedEnd: from = 0, untimedEnd: to = 0 } = found.get(partitionKey(id, index)) ?? {}
      return from < to ? `${name}-${index} ${from} to ${to - 1}` : []
    }),
  )

function wasMirror({ image, plan }: Outcome, name: string): boolean {
  const role = roleOf(image, image.topicByName(name)?.id ?? '')
  return isCopy(role) || (role?.parting?.atMs ?? 0) > (plan.cut?.atMs ?? Infinity)
}

/** The topics whose archives may end before the chosen time. */
function shortTopics({ plan: { before, after, extentOf }, found }: Outcome): string[] {
  // An archive with a record from after the time has all earlier ones, unless a gap is between.
  const unproven = (after?.topics ?? []).filter(({ id, positions }) =>
    positions.some((position, index) => {
      const extent = position.isCopied ? extentOf(id, index) : null
      const { leftOut = 0, archivedEnd = 0 } = found.get(partitionKey(id, index)) ?? {}
      const isProven = leftOut > 0 && archivedEnd < position.end
      return extent !== null && !holds(extent, position) && !isProven
    }),
  )
  return [...(before ? lacking(before, extentOf) : []), ...unproven].map(({ name }) => name)
}

/** Whether the time precedes all moments and records, as one with a mistyped year does. */
export const isBeforeAll = (outcome: Outcome): boolean =>
  outcome.plan.before === null &&
  leftOutOf(outcome).length > 0 &&
  userTopics(outcome.image).every(
    (topic) =>
      staysAsLast(topic) ||
      [...topic.partitions.keys()].every(
        (at) => !outcome.found.get(partitionKey(topic.id, at))?.records,
      ),
  )

function withoutCut({ options, newest }: RestorePlan): string {
  if (options.isLatest === true) return 'With --latest, each partition keeps its whole archive'
  const reason =
    newest === null
      ? 'The bucket has no moments, as if an older release wrote it'
      : 'The bucket has no moment whose transactions are all archived'
  if (options.atMs === undefined) return `${reason}, so each partition keeps its whole archive`
  return `${reason}${newest ? ' before that time' : ''}, so timestamps decide`
}

/** The topics that no longer have the records which a group, a queue or a time needs. */
function trimmedTopics({ image, plan, found }: Outcome): string[] {
  const startOf = (id: string, index: number): number =>
    found.get(partitionKey(id, index))?.logStart ?? 0
  const topics = plan.cut?.topics ?? []
  const hasLost = ({ id, positions }: TopicPositions): boolean =>
    positions.some(({ start, end }, index) => start < Math.min(startOf(id, index), end))
  const names = topics
    .filter((one) => plan.options.atMs !== undefined && hasLost(one))
    .map(({ name }) => name)
  for (const name of plan.trimmedInputs ?? []) names.push(name)
  // Kafka Streams deletes the records of a repartition topic as soon as it has committed them.
  const byName = new Map(topics.map((topic) => [topic.name, topic]))
  for (const { key, value } of image.topicByName(TRANSACTIONS_TOPIC) ? plan.groups : []) {
    const record = decodeRecord(key, value)
    if (record?.kind !== 'offset' || record.committed === null) continue
    const { id = '', positions = [] } = byName.get(record.topic) ?? {}
    const { start = Infinity, end = 0 } = positions[record.partition] ?? {}
    const next = Math.max(record.committed.offset, start)
    if (next < Math.min(startOf(id, record.partition), end)) names.push(record.topic)
  }
  // A job that was sent back is deleted when it is done, which can precede its output's upload.
  const byId = new Map(topics.map((topic) => [topic.id, topic]))
  for (const { key, state } of plan.groups.flatMap((record) => fromArchived(record) ?? [])) {
    const { name = '', positions = [] } = byId.get(key.topicId) ?? {}
    const { start = Infinity, end = 0 } = positions[key.partition] ?? {}
    const next = Math.max(state?.startOffset ?? Infinity, isDeadJobsTopic(name) ? 0 : start)
    if (next < Math.min(startOf(key.topicId, key.partition), end)) names.push(name)
  }
  return names
}
