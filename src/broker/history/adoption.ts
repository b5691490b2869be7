// `tier adopt` lets a cluster go on with a bucket that another history has written since the two
// parted. Each affected partition takes the bucket's later records, and continues after a gap.
//
// That keeps the records of both sides only if the log has none of its own at the bucket's offsets.
// Two histories use the same epochs, so each leader compares the last batch that both have.
//
//   compare ▶ commit rollbacks of tables, new epochs and forks ▶ replace the marks
//           ▶ the leaders open as after a loss
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, isDamage } from '../../base/errors.ts'
import { partitionKey } from '../../base/partition-key.ts'
import { MiB, offset } from '../../base/units.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import { storesAhead, type Adopted } from '../../cluster/decide/history.ts'
import { mayHavePlaceholders } from '../../cluster/decide/storage-mode.ts'
import { OK, errorOutcome, type Outcome } from '../../cluster/decision.ts'
import { adoptedHolds } from '../../cluster/holds.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import { isRevoked, revokedSubjects } from '../../cluster/security/revoked.ts'
import { TRANSACTIONS_TOPIC, hasUserRecords, isRegistryTopic } from '../../cluster/topic-name.ts'
import { decodeSnapshot } from '../../cluster/snapshot.ts'
import { MAIN_STORE } from '../../config/broker-values.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import * as header from '../../record/header.ts'
import { realHeader } from '../../record/placeholder.ts'
import type { Replica } from '../../replication/replica.ts'
import { readLocalManifest } from '../../tier/bucket/local-manifest.ts'
import { newestSnapshot } from '../../tier/bucket/snapshot.ts'
import { openArchive } from '../../tier/compacted/download.ts'
import { goneKey, headKey, topicPrefix } from '../../tier/keys.ts'
import { epochAt } from '../../tier/manifest/departure.ts'
import { archiveBase, archiveEnd, type Manifest } from '../../tier/manifest/manifest.ts'
import type { PartitionTier } from '../../tier/partition-tier.ts'
import { PageCache } from '../../tier/read/page-cache.ts'
import { topicSettingsOf } from '../partitions/topic-rules.ts'
import type { ArchiveView } from '../policies/storage.ts'
import type { Shared } from '../assembly/declaration.ts'
import { COMPARE_WITH_BUCKET, type Comparison } from './adoption-method.ts'
import { formerSettings } from './former-defaults.ts'
import { noteAhead } from './history.ts'

const COMPARE_MS = 300_000
const PARTITIONS_MAX = 16
const DELETED = 'was deleted by the other cluster: copy its records, and delete the topic'
const UNKNOWN_SCHEMAS =
  'the other cluster has schemas, whose ids this one would give to others: restore the bucket'
const TORN =
  "the other cluster's last transactions may be incomplete, because each partition continues " +
  'from its own end in the bucket; a restore keeps them whole'

const archivedTopics = ({ member, settings }: Shared): TopicImage[] =>
  [...member.image().allTopics()].filter(({ configs }) => settings.topic(configs).isArchiving)

/** Returns what an adoption does. If an outcome has an error, or in a dry run, nothing changes. */
export async function adopt(
  broker: Shared,
  isDryRun: boolean,
  controller: ControllerApi,
): Promise<Outcome[]> {
  const { member, tiering, log } = broker
  // The claim may be in its backoff, and so not know yet. A store that does not respond is skipped.
  await Promise.allSettled(Array.from(tiering?.histories.values() ?? [], (one) => one.check()))
  await log.fresh.catchUp()
  const ahead = storesAhead(member.image())
  const { items, outcomes, replaced, other } = await plan(broker, ahead)
  const holds = adoptedHolds(member.image(), other)
  outcomes.push(...holds.outcomes)
  const tables = (await tiering?.planTables(ahead, replaced)) ?? []
  for (const { message } of tables) if (message !== null) outcomes.push({ ...OK, message })
  if (isDryRun || outcomes.some(({ code }) => code !== ErrorCode.NONE)) return outcomes
  for (const change of holds.changes) await controller.alterHold(change)
  for (const table of tables) await table.commit()
  if (items.length + ahead.length > 0) await controller.adoptArchives(items)
  for (const name of ahead)
    await (tiering?.histories.get(name)?.adopt() ?? noteAhead(member, name, false))
  return outcomes
}

async function plan(
  broker: Shared,
  ahead: readonly string[],
): Promise<{ items: Adopted[]; outcomes: Outcome[]; replaced: Comparison[]; other: ClusterImage }> {
  const { member, ports, tiering } = broker
  const image = member.image()
  const limits = { timeoutMs: COMPARE_MS }
  const responses = await Promise.all(
    image
      .liveBrokers()
      .map(({ id }) => member.peers.tryCall(COMPARE_WITH_BUCKET, id, { ahead }, limits)),
  )
  const found = new Map(
    responses
      .flatMap((one) => one?.partitions ?? [])
      .map((one) => [partitionKey(one.topicId, one.index), one]),
  )
  const first = tiering?.tier.stores.find(({ name }) => ahead.includes(name))
  const snapshot = first && (await newestSnapshot(first.store, ports.crypto, () => undefined))
  const other = snapshot ? decodeSnapshot(snapshot.metadata) : image
  const items: Adopted[] = []
  const outcomes: Outcome[] = ahead.map((name) => ({
    ...OK,
    message: tiering?.histories.has(name)
      ? `the store ${name} belongs to this cluster again, and refuses the other one`
      : `the store ${name} is no longer configured, and is forgotten`,
  }))
  for (const { id: topicId, name, partitions } of archivedTopics(broker)) {
    for (const index of partitions.keys()) {
      const one = found.get(partitionKey(topicId, index))
      const { isConflict, text } = one ?? {
        isConflict: true,
        text: 'has no leader that can read the bucket',
      }
      if (text === '') continue
      const isDeleted = isConflict && one !== undefined && other.topicById(topicId) === undefined
      const message = `${name}-${index} ${isDeleted ? DELETED : text}`
      outcomes.push(
        isConflict ? errorOutcome(ErrorCode.POLICY_VIOLATION, message) : { ...OK, message },
      )
      // An Iceberg table or a client may know epochs that the archive lacks.
      const epoch = Math.max(one?.epoch ?? 0, other.partition(topicId, index)?.leaderEpoch ?? 0)
      items.push({ topicId, index, epoch })
    }
  }
  if (other !== image) outcomes.push(...differences(broker, other))
  const replaced = [...found.values()].filter((one) => one.replacedFrom >= 0)
  return { items, outcomes, replaced, other }
}

/** Names the revocations and records in the bucket that no leader here compares. */
function* differences(
  { member, settings, tiering }: Shared,
  other: ClusterImage,
): Generator<Outcome> {
  const image = member.image()
  const former = formerSettings(other) ?? settings
  for (const subject of revokedSubjects(other.security)) {
    if (!isRevoked(image.security, subject))
      yield { ...OK, message: `the other cluster has revoked ${subject}, which has access here` }
  }
  for (const theirs of other.allTopics()) {
    const { id, name, partitions } = theirs
    const own = image.topicById(id)
    if (name === TRANSACTIONS_TOPIC) yield { ...OK, message: TORN }
    if (!hasUserRecords(name)) continue
    const first = (text: string): Outcome =>
      errorOutcome(ErrorCode.POLICY_VIOLATION, `the other cluster's topic ${name} ${text} first`)
    if (own === undefined) {
      if (isRegistryTopic(theirs)) yield errorOutcome(ErrorCode.POLICY_VIOLATION, UNKNOWN_SCHEMAS)
      const message =
        `the other cluster's topic ${name} is given up. Unless you have deleted it here, its ` +
        `objects stay in ${topicPrefix(id)}`
      yield { ...OK, message }
      continue
    }
    const [there, here] = [
      topicSettingsOf(other, former, theirs),
      topicSettingsOf(image, settings, own),
    ]
    if (!there.isArchiving) continue
    const longer = longerRetention(there, here)
    const [primary = MAIN_STORE] = there.stores
    const isConfigured = tiering?.tier.stores.some((one) => one.name === primary) === true
    if (mayHavePlaceholders(other, theirs) && !mayHavePlaceholders(image, own))
      yield first('has diskless records: set storage.mode=bucket')
    else if (!here.isArchiving) yield first('is tiered: set remote.storage.enable=true')
    else if (partitions.size > own.partitions.size)
      yield first(`has ${partitions.size} partitions: add the missing ones`)
    else if (longer !== null) yield first(`keeps more records: set ${longer}`)
    else if (!isConfigured)
      yield { ...OK, message: `${name} goes on without the records in the store ${primary}` }
    else if (there.stores.length > 0 && primary !== (here.stores[0] ?? MAIN_STORE))
      yield first(`has moved: set tier.stores=${there.stores.join()}, and restart the brokers`)
    if (there.lockMode && there.lockMode !== here.lockMode)
      yield { ...OK, message: `only the other cluster gives ${name} ${there.lockMode} locks` }
  }
}

/** The setting without which this cluster would delete records that the other one keeps. */
function longerRetention(theirs: TopicSettings, own: TopicSettings): string | null {
  const isMore = (a: number, b: number): boolean => b >= 0 && (a < 0 || a > b)
  if (own.isCompacting && !theirs.isCompacting) return 'cleanup.policy=delete'
  if (!own.isDeleting) return null
  if (!theirs.isDeleting) return 'cleanup.policy=compact'
  if (isMore(theirs.retentionMs, own.retentionMs)) return `retention.ms=${theirs.retentionMs}`
  if (isMore(theirs.retentionBytes, own.retentionBytes))
    return `retention.bytes=${theirs.retentionBytes}`
  return null
}

/** Compares the partitions that this broker leads. It omits those whose store does not respond. */
export async function compareAll(broker: Shared, ahead: readonly string[]): Promise<Comparison[]> {
  const { partitions } = broker
  const all = archivedTopics(broker).flatMap(({ id: topicId, partitions: own }) =>
    Array.from(own.keys(), (index) => ({ topicId, index })),
  )
  const results: Comparison[] = []
  await forEachConcurrent(all, PARTITIONS_MAX, async (identity) => {
    const topic = partitions.byId(identity.topicId)
    const leader = topic && (await partitions.lead(topic, identity.index))
    const replica = topic?.replicas[identity.index]
    if (!leader?.tier || !replica) return
    // After an interrupted adoption, the leader waits for the mark.
    const isForked = replica.core.log.lastEpoch < (replica.placement.forkEpoch ?? -1)
    if (isForked) results.push({ ...identity, ...UNAFFECTED })
    if (isForked || !leader.isOpen) return
    try {
      results.push({ ...identity, ...(await compare(broker, replica, leader.tier, ahead)) })
    } catch (error) {
      if (isDamage(error))
        results.push({ ...identity, ...conflict(`cannot be compared: ${error.message}`) })
      else if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
    }
  })
  return results
}

type Finding = Omit<Comparison, 'topicId' | 'index'>

const UNAFFECTED: Finding = { epoch: 0, isConflict: false, text: '', replacedFrom: -1, stable: -1 }

const conflict = (text: string): Finding => ({ ...UNAFFECTED, isConflict: true, text })

async function compare(
  broker: Shared,
  replica: Replica,
  tier: PartitionTier,
  ahead: readonly string[],
): Promise<Finding> {
  const { ports, partitions } = broker
  const { log } = replica
  await tier.findHead()
  const head = await tier.archive.refresh()
  const primary = tier.primaryStore
  // A leader that has never archived looks only in its first store.
  for (const { name, store } of head.sequence === 0 ? (broker.tiering?.tier.stores ?? []) : []) {
    if (ahead.includes(name) && (await store.head(headKey(head))) !== null)
      return conflict(
        `is in the store ${name}: list that first in tier.stores, and restart the brokers`,
      )
  }
  if (!ahead.includes(primary.name) && !tier.isForeign) {
    const secondary = log.settings.stores.find((name) => ahead.includes(name))
    if (secondary === undefined) return UNAFFECTED
    return conflict(
      `has another history in its secondary store ${secondary}: give that an empty bucket`,
    )
  }
  let store = primary.storeOf(head.topicId)
  if ((await store.head(goneKey(head.topicId))) !== null) return conflict(DELETED)
  let manifest = head
  if (log.settings.mayHavePlaceholders === true)
    ({ manifest, store } = await (await partitions.policies.storage.load()).withTail(head, store))
  const [end, logEnd] = [archiveEnd(manifest), log.nextOffset]
  const known = await readLocalManifest(ports, head)
  const knownEnd = known === null ? 0 : archiveEnd(known)
  const isProven = end <= knownEnd || isShared(replica, manifest, known)
  const isSame = isProven || (await agree(broker, replica, { manifest, store }))
  if (isSame === false) {
    return conflict(
      `has other records than the bucket below offset ${Math.min(end, logEnd)}, or the bucket ` +
        'no longer has them: copy the ones that you need, and delete the records below that ' +
        'offset or the topic',
    )
  }
  const gains = end > logEnd ? `takes offsets ${logEnd} to ${end - 1} from the bucket, and ` : ''
  const loses =
    manifest.logStart > log.logStart
      ? `; the other cluster has deleted the offsets below ${manifest.logStart}`
      : ''
  const from = Math.max(knownEnd, manifest.logStart)
  const stable = Math.max(known?.entries.at(-1)?.stable ?? knownEnd, manifest.logStart)
  return {
    ...UNAFFECTED,
    ...(isSame === null && end > logEnd && from < logEnd && { replacedFrom: from, stable }),
    epoch: manifest.writerEpoch,
    text: `${gains}continues after a gap${loses}`,
  }
}

/**
 * Whether the log ends in an epoch that it had archived before the histories parted. One process
 * has then written those records for both, also if compaction or retention has removed them since.
 */
function isShared({ log }: Replica, manifest: Manifest, known: Manifest | null): boolean {
  const last = log.nextOffset - 1
  const epoch = epochAt(log.state.lineage.entries(), last)
  if (known === null || epoch === null || !known.lineage.some((one) => one.epoch === epoch))
    return false
  return archiveEnd(manifest) > last && (epochAt(manifest.lineage, last) ?? epoch) === epoch
}

/** Whether the last batch that both have is the same. Null if the log has no such batch. */
async function agree(
  { ports: { crypto } }: Shared,
  { log, reader }: Replica,
  { manifest, store }: ArchiveView,
): Promise<boolean | null> {
  const isReplaced = archiveEnd(manifest) > log.nextOffset
  const limits = { end: log.nextOffset, maxBytes: 1, atLeastOne: true }
  let at = Math.min(archiveEnd(manifest), log.nextOffset) - 1
  while (at >= Math.max(log.logStart, log.localStart)) {
    const read = await reader.read(offset(at), limits)
    const stored = new Uint8Array(concatBytes(read.parts))
    read.release()
    if (stored.length === 0) return false
    const own = realHeader(stored, 0)
    // This disk's coordinator has aborted the transactions that were open in the backup.
    if (isReplaced && header.isControl(own, 0)) {
      at = header.baseOffset(own, 0) - 1
      continue
    }
    if (at < archiveBase(manifest)) return false
    const archive = openArchive({ store, crypto, pages: new PageCache(crypto, MiB) }, manifest)
    const { value: [theirs] = [] } = await archive
      .batches({ end: offset(at + 1) }, offset(at))
      .next()
    const headOf = (batch: Uint8Array): Uint8Array => batch.subarray(0, header.HEADER_BYTES)
    return theirs !== undefined && equalBytes(headOf(theirs), headOf(own))
  }
  return null
}
