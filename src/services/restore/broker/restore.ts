// Rebuilds a data directory from a bucket as a new life of the cluster. It first fences the
// old life. It then restores topics, settings and group offsets. Archived records stay in
// the bucket, and only compacted logs return to the disk. The result is a single broker.
//
// Transactions, groups and queues return to a consistent cut (plan.ts). Records that were
// acknowledged but not archived are lost, and their offsets are never reused. Each partition
// resumes after an offset gap. Groups that had caught up move past the gap.
//
//   read snapshot ▶ plan ▶ take over bucket ▶ tails ▶ partitions ▶ metadata ▶ offsets ▶ mark clean
//
// After an attack, rescue/ first repairs the bucket from its locked objects.
//
// After an interruption it takes the plan from its journal (journal.ts), skips the tails
// and partitions that are done, and writes metadata and offsets anew.
import { must } from '../../../base/assert.ts'
import { OperatingError } from '../../../base/errors.ts'
import { partitionKey } from '../../../base/partition-key.ts'
import { leaderEpoch } from '../../../base/units.ts'
import { LIFE_FILE } from '../../../broker/data-directory.ts'
import { restoredSettings } from '../../../broker/history/former-defaults.ts'
import { HISTORY_LEVEL, hasLevel } from '../../../cluster/decide/features.ts'
import { NO_CONFIGS, PROPERTY_OWNER } from '../../../cluster/image.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../../cluster/image.ts'
import { restoredState } from '../../../cluster/member/member-state.ts'
import { MetadataNode } from '../../../cluster/metadata-node.ts'
import { RAFT_DIRECTORY } from '../../../cluster/raft/stored-log.ts'
import { encodeEntry, type MetadataRecord } from '../../../cluster/records.ts'
import { notedUsers, type NotedUsers } from '../../../cluster/security/user-notes.ts'
import { decodeSnapshot } from '../../../cluster/snapshot.ts'
import {
  HTTP_TRANSACTIONS_TOPIC,
  OFFSETS_TOPIC,
  RESTORES_PROPERTY,
  TRANSACTIONS_TOPIC,
  QUEUE_STATE_TOPIC,
  hasUserRecords,
} from '../../../cluster/topic-name.ts'
import type { Settings } from '../../../config/settings.ts'
import type { Keyring } from '../../../encryption/keyring.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { lazy } from '../../../flow/lazy.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { Disk } from '../../../ports/disk.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { Telemetry } from '../../../ports/telemetry.ts'
import type { RecordTools } from '../../../record/section.ts'
import { groupLogs, movedOffset, withoutMembers, writeLogs } from '../../groups/broker/restore.ts'
import { restoreTables } from '../../iceberg/broker/restore.ts'
import {
  restoredStates,
  withRestoredIds,
  type RestoredTopics,
} from '../../queues/broker/restore.ts'
import { schemaAdvice } from '../../schemas/broker/restore.ts'
import { checkOwner, newLifeId, readOwner, takeOver } from '../../../tier/bucket/claim.ts'
import type { BucketOwner } from '../../../tier/bucket/claim.ts'
import {
  beginEmpty,
  beginPartition,
  checkCopied,
  previewPartition,
  restorePartition,
  type PartitionOutcome,
  type RestoredPartition,
  type RestorePartitionPorts,
} from '../core/partition.ts'
import { newestSnapshot, type ClusterSnapshot } from '../../../tier/bucket/snapshot.ts'
import type { PastName } from '../../../tier/compacted/past.ts'
import { findPast } from '../core/return.ts'
import { isLoss } from '../../diskless/core/expand.ts'
import type { Tails } from '../../diskless/core/tails.ts'
import type { ArchiveIdentity } from '../../../tier/keys.ts'
import type { Manifest } from '../../../tier/manifest/manifest.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import type { ArchiveOwner } from '../../../tier/upload/partition-archive.ts'
import type { DiskEncryption } from '../../../broker/security/disk-encryption.ts'
import { saveLife } from '../../../broker/tier/bucket-claims.ts'
import { RestoreJournal } from './journal.ts'
import { checkArchives, checkHeads, checkLacking, setUnpublishedAside } from './lacking.ts'
import { isKept, restoredMetadata, writeMetadata } from './metadata.ts'
import { restoreObjects } from './objects.ts'
import { decide, planOf, readArchives, remainingTails } from './plan.ts'
import type { Decisions, RestoreOptions, RestorePlan } from './plan.ts'
import {
  behindOf,
  expiredTopics,
  isBeforeAll,
  leftOutOf,
  outdatedTopics,
  shorterKeeping,
  unknownTopics,
  warningsOf,
  type LeftOut,
  type Outcome,
} from './report.ts'
import { checkLocked, explain } from './rescue/guard.ts'

/** The ports that a restore needs. */
export interface RestorePorts {
  readonly disk: Disk
  /** Present if there is a master key. */
  readonly diskEncryption?: DiskEncryption | undefined
  readonly clock: Clock
  readonly crypto: Crypto
  readonly compression: RecordTools['compression']
  readonly telemetry: Telemetry
  readonly store: ObjectStore
}

/** The directory that a restore builds, and how. */
export interface RestoreTarget extends RestoreOptions {
  readonly dataDir: string
  readonly nodeId: number
  readonly keyring?: Keyring | null
}

/** Makes a restore the start of a cluster. See founding.ts. */
export interface Founding {
  /** The number of brokers, this one included. */
  readonly founders: number
  /** Throws unless the restore may end this life. */
  permit(owner: BucketOwner): Promise<void>
}

/** Summary of a completed restore. */
export interface Restored {
  readonly clusterId: string
  /** Creation time of the snapshot, in Unix milliseconds. */
  readonly snapshotMs: number
  /** The time of the cut, in Unix milliseconds. Null if the restore used none. */
  readonly cutMs: number | null
  /** The archived records that were set aside. */
  readonly leftOut: readonly LeftOut[]
  /** Topics that lack records from before the cut, and the newest earlier time when none does. */
  readonly behindTopics: readonly string[]
  readonly completeMs: number | null
  readonly topics: number
  readonly partitions: number
  /** Archived records that can be read again. */
  readonly records: number
  /** Number of restored offset and group records. */
  readonly groupRecords: number
  /** Topics that had no archive and were recreated empty. */
  readonly emptyTopics: readonly string[]
  /** Present if groups return to a time at which their output was archived, and not to the cut. */
  readonly rewindsGroups?: true
  /** SCRAM users that the initial credentials do not bring back. Absent if there are none. */
  readonly usersToCreate?: readonly string[]
  /** Present if the cluster had HTTP transactions, whose keys a restore forgets. */
  readonly forgetsKeys?: true
}

const rescueCode = lazy(() => import('./rescue/rescue.ts'))

const RESTORE_CONCURRENCY = 8
const PAGES_BYTES = 1 << 24
/** The old life may have had elections that only another store has seen. */
const EPOCHS_SKIPPED = 1000

const SHARE_ADVICE =
  'Queues resume at a time whose output is archived, and get later records again. A share group ' +
  'that first read a partition after that starts at its share.auto.offset.reset, and skips the ' +
  'backlog if that is latest: reset its offsets before you start its consumers. That is the ' +
  'default of Kafka consumers, but not of HTTP workers'

/** The work of a restore that has decided. */
interface Work {
  readonly snapshot: Omit<ClusterSnapshot, 'groups'>
  readonly decisions: Decisions
}

/** An entry of the journal. The plan has `work`, and the last entry `restored`. */
interface Entry {
  /** The store and the options. */
  readonly request: string
  /** The life that the restore starts. */
  readonly life: string
  readonly generation: number
  readonly warnings: readonly string[]
  /** The entries of the directory before the restore has written its content. */
  readonly names: readonly string[]
  readonly work?: Work
  readonly restored?: Restored
}

/** The ports, with the settings and the number of the brokers to come. */
type Preparing = RestorePorts & { readonly settings: Settings; readonly founders: number }

type Warn = (message: string) => void

/**
 * Restores into `given.disk`, which must be empty or hold an earlier attempt at this restore. Calls
 * `tell` for each damaged object, each setting that it removes, and each way in which the result is
 * not one whole moment.
 */
export async function restoreCluster(
  given: RestorePorts,
  settings: Settings,
  tell: Warn,
  options: RestoreOptions = {},
  founding?: Founding,
): Promise<Restored> {
  const { disk, store, crypto } = given
  const warnings = new Set<string>()
  const warn: Warn = (message) => {
    if (!warnings.has(message)) tell(message)
    warnings.add(message)
  }
  const isFounder = founding !== undefined
  const preparing = { ...given, settings, founders: founding?.founders ?? 1 }
  const isRepeated = await RestoreJournal.isIn(disk, isFounder)
  const { attack, isDryRun = false } = options
  const explained = <T>(step: Promise<T>): Promise<T> =>
    attack ? step : step.catch((error: unknown) => explain(store, error))
  // A restore that has taken the bucket over must keep what it has written since.
  if (attack !== undefined && !(await disk.list('')).includes(LIFE_FILE)) {
    const rescue = await (await rescueCode()).planRescue({ ...given, warn }, attack, isDryRun)
    const planned = await preview({ ...preparing, store: rescue.store }, options, warn)
    if (isDryRun) return planned
    await rescue.commit()
  }
  if (isDryRun) return explained(preview(preparing, options, warn))
  const owner = await explained(ownerOf(store))
  const { clusterId } = owner
  const identity = { nodeId: settings.broker.nodeId, clusterId, newClusterId: () => clusterId }
  const open = (): Promise<RestoreJournal<Entry>> =>
    RestoreJournal.open(disk, { ...identity, encryption: given.diskEncryption }, isFounder)
  const { atText, atMs, isLatest = false } = options
  const request = JSON.stringify([
    store.traits.url,
    atText ?? atMs,
    attack?.trustedBeforeMs ?? isLatest,
  ])
  let journal = isRepeated ? await open() : null
  let entry: Entry | null = null
  try {
    entry = (await journal?.last()) ?? null
    let tails: Tails | undefined
    if (entry !== null && hasTakenOver(entry, owner, request)) {
      for (const message of entry.warnings) warn(message)
      if (entry.restored !== undefined) return entry.restored
    } else {
      await founding?.permit(owner)
      const { work, ...prepared } = await explained(prepare(preparing, owner, options, warn))
      tails = prepared.tails
      journal ??= await open()
      // The interrupted attempt's request for the takeover may still arrive.
      const next = { life: entry?.life ?? newLifeId(crypto), generation: owner.generation + 1 }
      // A blank directory may have the empty log of a broker that has waited for its peers.
      const names = (await disk.list('')).filter((name) => name !== `${RAFT_DIRECTORY}/`)
      entry = { ...next, request, warnings: [...warnings], names, work }
      await journal.savePlan(entry)
    }
    const { work, ...rest } = entry
    const restoring = { ...rest, ...must(work, 'A plan has work'), tails, warn, founding }
    const opened = must(journal, 'A plan is in a journal')
    const written = await writeDirectory(given, settings, opened, restoring)
    const restored = await report(given, restoring, written, warn)
    await opened.finish({ ...rest, warnings: [...warnings], restored })
    return restored
  } finally {
    await journal?.close(entry?.restored !== undefined)
  }
}

async function preview(given: Preparing, options: RestoreOptions, warn: Warn): Promise<Restored> {
  const { work, found } = await prepare(given, await ownerOf(given.store), options, warn)
  return report(given, work, { found, groupRecords: work.decisions.groups.length }, warn)
}

/** Whether the bucket has the life of an earlier attempt. Throws if that was another restore. */
function hasTakenOver(entry: Entry, owner: BucketOwner, request: string): boolean {
  const isOwn = owner.life === entry.life
  if (isOwn ? entry.request === request : entry.work && owner.generation < entry.generation)
    return isOwn
  const content = isOwn
    ? 'a restore with other options; repeat those, or give a new one'
    : 'a restore that no longer owns this bucket; give a new one'
  throw new OperatingError(
    'refused',
    `Cannot restore: the data directory is not empty, but has ${content}`,
  )
}

/** Decides, and changes nothing. A missing key or a damaged object must not fence the old life. */
async function prepare(
  given: Preparing,
  owner: BucketOwner,
  options: RestoreOptions,
  warn: Warn,
): Promise<{ work: Work; tails: Tails; found: Map<string, PartitionOutcome> }> {
  const { crypto, clock } = given
  const { groups, ...snapshot } = await readSnapshot(given, owner, warn)
  const image = decodeSnapshot(snapshot.metadata)
  const { generation } = owner
  const sources = { ...given, image, groups, generation, nowMs: clock.wallMs(), warn }
  const { manifests, tails } = await readArchives(sources)
  let unnamed: ArchiveIdentity[] = []
  if (options.attack === undefined) {
    await checkLocked(given.store, { image, madeMs: snapshot.madeMs, manifests }, warn)
    unnamed = await checkHeads({ ...given, image, manifests }, options, warn)
  }
  const pasts: Record<string, PastName> = {}
  const decisions = { ...(await decide(sources, manifests, options)), pasts, unnamed }
  if (options.attack === undefined)
    await checkArchives(given.store, image, decisions, options, warn)
  const plan = planOf(image, decisions)
  const previewing = {
    ...plan,
    store: tails.view,
    isCompacted: compactedIn(image, given.settings),
    crypto,
    pages: new PageCache(crypto, PAGES_BYTES),
  }
  const found = new Map<string, PartitionOutcome>()
  await forEachConcurrent(manifests, RESTORE_CONCURRENCY, async ([key, manifest]) => {
    const preview = async (): Promise<PartitionOutcome> =>
      (await advised(manifest, previewPartition(previewing, manifest))).outcome
    const outcome = await preview()
    const truncation = outcome.isPastCut ? plan.truncationOf(manifest) : null
    const past = truncation && (await findPast(previewing, { ...plan, manifest, truncation }))
    if (past !== null) pasts[key] = past
    found.set(key, past === null ? outcome : await preview())
  })
  if (isBeforeAll({ image, plan, found })) {
    throw new OperatingError(
      'refused',
      'Cannot restore: that time is before the archive, so the cluster would keep no record',
    )
  }
  // A restore cannot be undone, so the operator learns its faults first.
  await checkLacking(given.store, image, options, warn)
  for (const message of warningsOf({ image, plan, found })) warn(message)
  const isAllowed = options.allowsLaterWrites === true || options.isDryRun === true
  if (
    options.atMs !== undefined &&
    !isAllowed &&
    [...found.values()].some((one) => one.isPastCut)
  ) {
    throw new OperatingError(
      'refused',
      'Cannot restore: some compacted topics no longer have their values of that time; choose a ' +
        'later one, or give --allow-later-writes and then reset the processors that use them',
    )
  }
  await forEachConcurrent(manifests, RESTORE_CONCURRENCY, ([key, manifest]) =>
    advised(manifest, checkCopied(previewing, manifest, must(found.get(key), 'An outcome'))),
  )
  for (const message of unknownTopics({ image, plan, found }, snapshot.madeMs)) warn(message)
  for (const message of outdatedTopics(image, manifests.values())) warn(message)
  for (const message of expiredTopics(image, manifests, sources)) warn(message)
  for (const message of shorterKeeping({ image, plan, found }, sources)) warn(message)
  restoredMetadata(image, found, { ...given, warn })
  return { work: { snapshot, decisions }, tails, found }
}

/** An older release's snapshot lacks the brokers' default policy, but an archive may show it. */
function compactedIn(image: ClusterImage, own: Settings): (manifest: Manifest) => boolean {
  const settings = restoredSettings(image, own)
  return ({ topicId, compacted }) => {
    const configs = image.topicById(topicId)?.configs ?? NO_CONFIGS
    if (settings.topic(configs).isCompacting) return true
    return compacted !== undefined && !configs.has('cleanup.policy')
  }
}

/** A damaged segment may have an intact version or copy, so only the operator gives it up. */
const advised = <T>(
  { topicName, partition }: Pick<Manifest, 'topicName' | 'partition'>,
  step: Promise<T>,
): Promise<T> =>
  step.catch((error: unknown) => {
    if (!isLoss(error)) throw error
    const advice =
      'restore the object, or give up its damaged records with ' +
      `"stratalog tier skip ${topicName} --partition ${partition} --store URL --dry-run"`
    throw new OperatingError(
      'corrupt',
      `${error.message}; ${advice}; then repeat the restore`,
      error,
    )
  })

/** The result of a restore or of its preview. */
interface Written {
  readonly found: ReadonlyMap<string, PartitionOutcome>
  readonly groupRecords: number
}

async function report(
  given: RestorePorts,
  { snapshot, decisions }: Work,
  { found, groupRecords }: Written,
  warn: Warn,
): Promise<Restored> {
  const image = decodeSnapshot(snapshot.metadata)
  const plan = planOf(image, decisions)
  const { options } = decisions
  const outcome = { image, plan, found }
  for (const message of warningsOf(outcome)) warn(message)
  const hasRecords = (id: string, index: number) =>
    Boolean(found.get(partitionKey(id, index))?.records)
  for (const message of await schemaAdvice(given, image, { ...options, hasRecords })) warn(message)
  if (image.topicByName(QUEUE_STATE_TOPIC) !== undefined) warn(SHARE_ADVICE)
  const users = notedUsers(image.security)
  const isSecured = snapshot.policy !== undefined || image.security.acls.size > 0
  for (const message of userAdvice(users, isSecured)) warn(message)
  const kept = keptTopics(image, found)
  return {
    clusterId: snapshot.clusterId,
    snapshotMs: snapshot.madeMs,
    cutMs: plan.cut?.atMs ?? null,
    leftOut: leftOutOf(outcome),
    behindTopics: behindOf(outcome),
    completeMs: plan.completeMs,
    topics: image.topicNames().length,
    partitions: kept.reduce((sum, { partitions }) => sum + partitions.size, 0),
    records: [...found.values()].reduce((sum, { records }) => sum + records, 0),
    groupRecords,
    emptyTopics: emptyTopics(image, found)
      .map(({ name }) => name)
      .sort(),
    ...(image.topicByName(TRANSACTIONS_TOPIC) === undefined && { rewindsGroups: true }),
    ...(users.others.length > 0 && { usersToCreate: users.others }),
    ...(image.topicByName(HTTP_TRANSACTIONS_TOPIC) !== undefined && { forgetsKeys: true }),
  }
}

/** A restore that is under way. It has `tails` unless it continues an earlier attempt. */
interface Restoring extends Work, Pick<Entry, 'life' | 'generation' | 'names'> {
  readonly founding: Founding | undefined
  readonly tails: Tails | undefined
  readonly warn: Warn
}

/** Takes the bucket over, and writes the data directory. */
async function writeDirectory(
  given: RestorePorts,
  settings: Settings,
  journal: RestoreJournal<Entry>,
  { snapshot, decisions, life, generation: planned, names, tails, warn, founding }: Restoring,
): Promise<Written> {
  const { disk, notes } = journal
  const { store, crypto } = given
  const image = decodeSnapshot(snapshot.metadata)
  const plan = planOf(image, decisions)
  await setUnpublishedAside(given, image, planned, decisions.unnamed)
  const { generation } = await takeOver(store, crypto, life, founding && planned)
  const { founders = 1 } = founding ?? {}
  const { nodeId } = settings.broker
  const ports = { ...given, disk }
  await removeOthers(disk, '', (name) => name === 'topics/' || names.includes(name))
  await saveLife(given.disk, { life, generation })
  const isCompacted = compactedIn(image, settings)
  let found = new Map<string, RestoredPartition>()
  let rollbacks: MetadataRecord[] = []
  const endOf = (id: string, index: number) => found.get(partitionKey(id, index))
  await restoreObjects({
    store,
    async tails() {
      tails ??= await remainingTails({ ...given, image, warn }, decisions, generation)
      await tails.archive(generation)
      await tails.markSaved()
    },
    async archives() {
      const writing = { ...ports, ...plan, generation, isCompacted, notes }
      found = await restorePartitions(writing, image, plan)
    },
    async tables() {
      rollbacks = await restoreTables({ ...ports, generation }, image, endOf, warn)
    },
    endOf: (id, index) => endOf(id, index)?.recordsEnd ?? 0,
  })
  const kept = new Set(keptTopics(image, found).map(({ id }) => `${id}/`))
  await removeOthers(disk, 'topics/', (name) => kept.has(name))
  const node = await MetadataNode.open({
    ...ports,
    nodeId,
    onApplied: () => undefined,
    onFailure: () => undefined,
  })
  try {
    await writeMetadata(node, restoredMetadata(image, found, { settings, founders, crypto, warn }))
    if (founders > 1) await journal.saveMember(restoredState(settings.broker.internal, generation))
    // Survivors of an earlier restore have a count. Brokers below this level cannot state one.
    else if (generation > 1 && hasLevel(image, HISTORY_LEVEL))
      await journal.saveRestores(generation)
    // The snapshot may predate the registry's topic, which then has no gap to show the loss.
    const restores = { name: RESTORES_PROPERTY, value: String(generation) }
    await node.propose(
      encodeEntry([{ kind: 'config', owner: 'broker', ownerId: PROPERTY_OWNER, ...restores }]),
    )
    for (const record of rollbacks) await node.propose(encodeEntry([record]))
    const restored = node.image()
    if (hasLevel(restored, HISTORY_LEVEL)) await journal.recordLevel()
    const idOf = (oldId: string): string | undefined =>
      restored.topicByName(image.topicById(oldId)?.name ?? '')?.id
    const starts = await startEmptyTopics(ports, { image, plan, found }, restored)
    const topics: RestoredTopics = {
      idOf,
      rangeOf: (id, index) =>
        found.get(partitionKey(id, index)) ?? {
          archivedEnd: 0,
          nextOffset: starts.get(partitionKey(id, index)) ?? 0,
        },
    }
    const groups = plan.groups
      .map((entry) => withRestoredIds(movedOffset(entry, restored, topics), topics))
      .map((entry) => (plan.cut === null ? entry : withoutMembers(entry, ports.clock.wallMs())))
    const groupRecords = await writeLogs(ports, settings, restored, {
      [OFFSETS_TOPIC]: (count) => groupLogs(groups, settings, count),
      [QUEUE_STATE_TOPIC]: (count) => restoredStates(plan.groups, topics, count),
    })
    return { found, groupRecords }
  } finally {
    await node.close()
  }
}

/** Removes the files that an interrupted attempt has left in a folder. */
async function removeOthers(
  disk: Disk,
  folder: string,
  stays: (name: string) => boolean,
): Promise<void> {
  const path = (name: string): string => (folder + name).replace(/\/$/, '')
  const others = (await disk.list(path(''))).filter((name) => !stays(name))
  for (const name of others) await disk.remove(path(name))
  if (others.length > 0) await disk.syncDirectory(path(''))
}

/** Gives the topics without an archive their gaps. Returns their next offsets by new id. */
async function startEmptyTopics(
  ports: RestorePorts,
  { image, plan, found }: Outcome,
  restored: ClusterImage,
): Promise<Map<string, number>> {
  const starts = new Map<string, number>()
  const empty = emptyTopics(image, found).flatMap((old) => {
    const { id, partitions } = must(restored.topicByName(old.name), 'Every topic is restored')
    return Array.from(partitions.values(), (partition) => ({ old, topicId: id, partition }))
  })
  await forEachConcurrent(empty, RESTORE_CONCURRENCY, async ({ old, topicId, partition }) => {
    const { index } = partition
    const reached = plan.knownEnd({ topicId: old.id, partition: index })
    const gaps = { epoch: leaderEpoch(partition.leaderEpoch), reached }
    starts.set(partitionKey(topicId, index), await beginEmpty(ports, { topicId, index }, gaps))
  })
  return starts
}

const keptTopics = (image: ClusterImage, found: ReadonlyMap<string, unknown>): TopicImage[] =>
  [...image.allTopics()].filter((topic) => isKept(topic, found))

const emptyTopics = (image: ClusterImage, found: ReadonlyMap<string, unknown>): TopicImage[] =>
  [...image.allTopics()].filter((topic) => hasUserRecords(topic.name) && !isKept(topic, found))

/** Tells the operator which logins return and which do not. */
function* userAdvice(users: NotedUsers, isSecured: boolean): Generator<string> {
  const { initial, others, hasUnknownLines } = users
  if (initial.length + others.length === 0) {
    if (!isSecured) return
    yield (
      'The snapshot lists no SCRAM users. Create again any that the cluster had. Passwords in ' +
      'sasl.initial.credentials.file apply again, even if they were changed: review that file'
    )
  } else if (hasUnknownLines) {
    yield (
      'An earlier version applied initial credentials that the snapshot cannot identify. They ' +
      'apply again, even if they were changed: review sasl.initial.credentials.file'
    )
  }
  if (initial.length > 0) {
    yield `sasl.initial.credentials.file brings back these unchanged users: ${initial.join(', ')}`
  }
  if (others.length > 0) {
    yield (
      `A bucket holds no SCRAM users. Create these again: ${others.join(', ')}. If one is ` +
      "the only super user, append the output of 'stratalog secure credential USER " +
      "--password-file FILE' to sasl.initial.credentials.file"
    )
  }
  yield 'ACLs, roles and quotas are restored. Delegation tokens are not'
}

async function ownerOf(store: ObjectStore): Promise<BucketOwner> {
  const owner = await readOwner(store)
  if (owner !== null) return owner
  throw new OperatingError(
    'absent',
    `Cannot restore from ${store.traits.url}: it has no cluster.json, so it is not an archive; ` +
      'check bucket and prefix',
  )
}

async function readSnapshot(
  { store, crypto }: RestorePorts,
  owner: BucketOwner,
  warn: Warn,
): Promise<ClusterSnapshot> {
  const { url } = store.traits
  const snapshot = await newestSnapshot(store, crypto, (key, error) => {
    warn(`Snapshot ${key} is damaged and skipped: ${error.message}`)
  })
  if (snapshot === null) {
    throw new OperatingError(
      'absent',
      `Cannot restore from ${url}: it has no snapshot of a cluster`,
    )
  }
  checkOwner(url, owner, { clusterId: snapshot.clusterId, life: null, generation: 0 })
  return snapshot
}

/** Restores every archived partition. The result is keyed by `keyOf`. */
async function restorePartitions(
  ports: RestorePartitionPorts,
  image: ClusterImage,
  plan: RestorePlan,
): Promise<Map<string, RestoredPartition>> {
  const wanted: { topic: TopicImage; partition: PartitionImage }[] = []
  for (const topic of image.allTopics()) {
    for (const partition of topic.partitions.values()) wanted.push({ topic, partition })
  }
  const found = new Map<string, RestoredPartition>()
  const writerOf = ({ topic, partition }: (typeof wanted)[number]): ArchiveOwner => ({
    topicId: topic.id,
    topicName: topic.name,
    partition: partition.index,
    // A moment tells its records from a gap by the epoch, so the gap needs a later one.
    epoch: leaderEpoch(
      Math.max(
        partition.leaderEpoch,
        plan.newestOf({ topicId: topic.id, partition: partition.index })?.epoch ?? 0,
      ) + EPOCHS_SKIPPED,
    ),
  })
  await forEachConcurrent(wanted, RESTORE_CONCURRENCY, async (entry) => {
    const writer = writerOf(entry)
    const restored = await advised(writer, restorePartition(ports, writer))
    if (restored !== null) found.set(partitionKey(entry.topic.id, entry.partition.index), restored)
  })
  // A topic that keeps its id also needs its unarchived partitions initialised.
  const kept = new Set(keptTopics(image, found).map(({ id }) => id))
  const missing = wanted.filter(
    ({ topic, partition }) =>
      kept.has(topic.id) && !found.has(partitionKey(topic.id, partition.index)),
  )
  await forEachConcurrent(missing, RESTORE_CONCURRENCY, async (entry) => {
    found.set(
      partitionKey(entry.topic.id, entry.partition.index),
      await beginPartition(ports, writerOf(entry)),
    )
  })
  return found
}
