// Writes the metadata of a snapshot as that of a single broker in the cluster's new life.
import { partitionKey } from '../../../base/partition-key.ts'
import { lostDefaults } from '../../../broker/history/former-defaults.ts'
import {
  SECURITY_FEATURE,
  HISTORY_LEVEL,
  hasLevel,
  QUEUE_FEATURE,
  TRANSACTION_FEATURE,
} from '../../../cluster/decide/features.ts'
import { FOUNDERS, REGROWTH, regrowthOf } from '../../../cluster/decide/history.ts'
import { isKeptTopic } from '../../../cluster/decide/keeping.ts'
import { isHeld } from '../../../cluster/holds.ts'
import { icebergMark } from '../../../cluster/iceberg-rules.ts'
import { valueRecord } from '../../../cluster/json-values.ts'
import { inheritedRetryId } from '../../../cluster/links/retries.ts'
import { Owner, isCopy, linksOf, roleOf } from '../../../cluster/links/state.ts'
import { continued, originsOf } from '../../../cluster/links/writers.ts'
import { pushRemovalRecords, pushesOf } from '../../../cluster/pushes.ts'
import { POLICY_PROPERTY } from '../../../cluster/security/policies.ts'
import { revokedSubjects } from '../../../cluster/security/revoked.ts'
import { DISTRUST_PROPERTY } from '../../../tier/repair/distrust.ts'
import { NO_ROLE } from '../../links/core/plan.ts'
import { afterRestore } from '../../links/core/status.ts'
import { icebergPrefix } from '../../../tier/keys.ts'
import { SUCCESSOR_PROPERTY } from '../../../cluster/successors.ts'
import { isFirstEpochProperty } from '../../../cluster/decide/first-epochs.ts'
import { RETRY_OFFSET } from '../../../cluster/decide/internal-topics.ts'
import { restoredModeRecords } from '../../../cluster/decide/storage-mode.ts'
import { uncheckedMark } from '../../../cluster/decide/tables.ts'
import { PROPERTY_OWNER } from '../../../cluster/image.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import type { MetadataNode } from '../../../cluster/metadata-node.ts'
import { encodeEntry, settledOn, type MetadataRecord } from '../../../cluster/records.ts'
import { isSecurityRecord } from '../../../cluster/security/security-records.ts'
import { isUserNote } from '../../../cluster/security/user-notes.ts'
import { imageRecords } from '../../../cluster/snapshot.ts'
import {
  QUEUE_STATE_TOPIC,
  isRegistryTopic,
  LEDGER_TOPIC,
  TRANSACTIONS_TOPIC,
  isHiddenTopic,
  SPENT_IDS_PROPERTY,
} from '../../../cluster/topic-name.ts'
import { MAIN_STORE } from '../../../config/broker-values.ts'
import { listItems } from '../../../config/setting.ts'
import type { Settings } from '../../../config/settings.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { PartitionOutcome } from '../core/partition.ts'

/** Skips producer ids that may have been allocated after the snapshot. */
const PRODUCER_IDS_SKIPPED = 1_000_000
/** Mirrors have the producer ids of their sources, which skip 2^32 at each failover. */
const MIRRORED_IDS_SKIPPED = 2 ** 42
const RECORDS_PER_PROPOSAL = 500
const KEPT_PROPERTIES: readonly string[] = [POLICY_PROPERTY, DISTRUST_PROPERTY, SPENT_IDS_PROPERTY]
/** A cluster cannot meet a value above its number of brokers for these settings. */
const REPLICA_COUNTS: ReadonlySet<string> = new Set([
  'min.insync.replicas',
  'write.quorum',
  'read.quorum',
  'default.replication.factor',
])

/** Whether a topic keeps its id. The registry needs its gap, or it would issue lost ids again. */
export const isKept = (topic: TopicImage, found: ReadonlyMap<string, unknown>): boolean =>
  isRegistryTopic(topic) ||
  [...topic.partitions.keys()].some((index) => found.has(partitionKey(topic.id, index)))

/** The archived partitions by `keyOf`. Those of a preview have no epoch. */
type Found = ReadonlyMap<string, PartitionOutcome & { readonly epoch?: number }>

/** The restoring broker. Topics regain up to `founders` replicas. */
interface Target {
  readonly settings: Settings
  readonly founders: number
  readonly crypto: Crypto
  readonly warn: (message: string) => void
}

/** Commits the result of `restoredMetadata`. */
export async function writeMetadata(node: MetadataNode, records: MetadataRecord[]): Promise<void> {
  for (let at = 0; at < records.length; at += RECORDS_PER_PROPOSAL)
    await node.propose(encodeEntry(records.slice(at, at + RECORDS_PER_PROPOSAL)))
}

/** Returns the metadata with this node as leader, and warns of each change. */
export function restoredMetadata(
  image: ClusterImage,
  found: Found,
  target: Target,
): MetadataRecord[] {
  const { settings, founders, crypto, warn } = target
  const { nodeId } = settings.broker
  // Empty topics get new ids, so that a broker of the old life cannot archive under theirs.
  const ids = new Map<string, string>()
  for (const topic of image.allTopics()) {
    if (isKept(topic, found)) continue
    ids.set(topic.id, crypto.uuid())
    if (topic.name === LEDGER_TOPIC)
      warn('The record of applied files is lost: apply them again before you edit them')
    if (image.property(icebergMark(topic.id)) !== undefined) {
      warn(
        `The Iceberg table of ${topic.name} starts empty, like its topic. The former one stays ` +
          `under ${icebergPrefix(topic.id)} until you delete it`,
      )
    }
  }
  const records = [...restoredModeRecords(image, ids), ...defaultRecords(image, target)]
  for (const record of imageRecords(image)) {
    const fitted = record.kind === 'config' ? fittedSetting(record, image, founders, warn) : record
    const next = fitted && restoredRecord(fitted, ids, found, nodeId)
    if (next !== null) records.push(next)
  }
  if (founders > 1) for (const one of regrowthRecords(image, ids, founders, warn)) records.push(one)
  for (const [old, value] of ids) {
    if (isHiddenTopic(image.topicById(old)?.name ?? '')) continue
    const name = SUCCESSOR_PROPERTY + old
    records.push({ kind: 'config', owner: 'broker', ownerId: PROPERTY_OWNER, name, value })
    // A retry must find its original, which the intake may still bring.
    const retryId = inheritedRetryId(roleOf(image, old)) ?? old
    records.push(valueRecord(Owner.role + value, 'role', { ...NO_ROLE, retryId }))
  }
  for (const { id, name, partitions } of image.allTopics()) {
    const role = roleOf(image, id)
    if (ids.has(id) || role === undefined) continue
    const ends = Array.from(
      { length: partitions.size },
      (_, at) => found.get(partitionKey(id, at))?.archivedEnd ?? 0,
    )
    const eras = continued(originsOf(image, name).eras, ends, image.clusterId)
    const kept = {
      originalId: role.originalId,
      retryId: inheritedRetryId(role),
      writers: { generation: 0, eras },
    }
    records.push(valueRecord(Owner.role + id, 'role', { ...NO_ROLE, ...kept }))
  }
  const pushes = pushesOf(image)
  for (const topic of image.allTopics())
    if (ids.has(topic.id)) records.push(...pushRemovalRecords(image, topic, pushes))
  for (const link of linksOf(image).values()) {
    const kept = afterRestore(link)
    if (kept !== null) records.push(valueRecord(Owner.links, link.name, kept))
  }
  const hasMirrors = [...image.allTopics()].some(({ id }) => isCopy(roleOf(image, id)))
  const skipped = hasMirrors ? MIRRORED_IDS_SKIPPED : PRODUCER_IDS_SKIPPED
  const next = image.state.nextProducerId + skipped
  records.push({ kind: 'producerIds', brokerId: -1, brokerEpoch: -1, next })
  if (records.some(isSecurityRecord)) records.unshift(SECURITY_FEATURE)
  if (image.topicByName(TRANSACTIONS_TOPIC) !== undefined) records.unshift(TRANSACTION_FEATURE)
  if (image.topicByName(QUEUE_STATE_TOPIC) !== undefined) records.unshift(QUEUE_FEATURE)
  // A cluster may be set to raise no level by itself. These come last, so they prevail.
  for (const record of founders > 1 ? imageRecords(image) : [])
    if (record.kind === 'feature') records.push(record)
  // An older broker would ignore revocations, holds and locks, and take writes too early.
  const hadLevel = hasLevel(image, HISTORY_LEVEL)
  const isKeeping = [...image.allTopics()].some(
    (topic) => isHeld(image, topic) || isKeptTopic(topic.configs),
  )
  if (founders > 1 || isKeeping || (hadLevel && revokedSubjects(image.security).length > 0)) {
    records.push({ kind: 'feature', name: SECURITY_FEATURE.name, level: HISTORY_LEVEL })
    if (!hadLevel)
      warn(`Raised ${SECURITY_FEATURE.name} to ${HISTORY_LEVEL}: older brokers cannot join`)
  }
  return records
}

/** A broker that starts without these defaults would delete records, or stop archiving them. */
function* defaultRecords(
  image: ClusterImage,
  { settings, warn }: Target,
): Generator<MetadataRecord> {
  const lost = [...lostDefaults(image, settings)].sort(([a], [b]) => (a < b ? -1 : 1))
  if (lost.length === 0) return
  const list = lost.map((pair) => pair.join('=')).join(', ')
  warn(`These defaults of the old brokers become dynamic, and outrank files and flags: ${list}`)
  for (const [name, value] of lost)
    yield { kind: 'config', owner: 'broker', ownerId: '', name, value }
}

function* regrowthRecords(
  image: ClusterImage,
  ids: ReadonlyMap<string, string>,
  founders: number,
  warn: (message: string) => void,
): Generator<MetadataRecord> {
  yield valueRecord(REGROWTH, FOUNDERS, founders)
  for (const { id, name, partitions } of image.allTopics()) {
    // The snapshot may be from a cluster that had not grown back yet.
    let had = Number(regrowthOf(image).get(id) ?? 1)
    for (const { replicas } of partitions.values()) had = Math.max(had, replicas.length)
    if (had > founders) warn(`${name} gets ${founders} of its ${had} replicas; add the others`)
    if (had > 1) yield valueRecord(REGROWTH, ids.get(id) ?? id, Math.min(had, founders))
  }
}

type SettingRecord = MetadataRecord & { readonly kind: 'config' }

/** Adapts a setting that the founders with one store cannot meet, and says so. Null drops it. */
function fittedSetting(
  record: SettingRecord,
  image: ClusterImage,
  founders: number,
  warn: (message: string) => void,
): SettingRecord | null {
  const { name, value, ownerId } = record
  const owner = image.topicById(ownerId)?.name ?? 'the brokers'
  const setting = `${name}=${String(value)}`
  if (REPLICA_COUNTS.has(name) && Number(value) > founders && !image.isAlone) {
    const brokers = founders === 1 ? 'one broker' : `${founders} brokers`
    const remedy = 'set it again after adding replicas'
    warn(`Removed ${setting} from ${owner}: ${brokers} cannot meet it; ${remedy}`)
    return null
  }
  if (name === 'tier.ack.stores' && Number(value) > 1) {
    const remedy = 'set it again after adding secondary stores'
    warn(`Removed ${setting} from ${owner}: one store cannot meet it; ${remedy}`)
    return null
  }
  const stores = name === 'tier.stores' ? listItems(value ?? '') : []
  if (stores.length === 0 || stores.includes(MAIN_STORE)) return record
  const fitted = [MAIN_STORE, ...stores].join()
  warn(`Changed ${setting} of ${owner} to ${fitted}: the restored store is named ${MAIN_STORE}`)
  return { ...record, value: fitted }
}

/** Adapts a metadata record to the new life. Returns null to drop it. */
function restoredRecord(
  record: MetadataRecord,
  ids: ReadonlyMap<string, string>,
  found: Found,
  nodeId: number,
): MetadataRecord | null {
  const idOf = (topicId: string): string => ids.get(topicId) ?? topicId
  switch (record.kind) {
    case 'broker':
    case 'brokerDetails':
    case 'drain':
    case 'feature':
    case 'fence':
    case 'producerIds':
      return null
    case 'secret':
      return isUserNote(record.name) ? null : record
    case 'topic':
      return { ...record, topicId: idOf(record.topicId) }
    case 'config':
      if (record.ownerId === REGROWTH) return null
      // The bucket has no credentials of links, so a restored mirror is an ordinary topic.
      if (Object.values(Owner).some((owner) => record.ownerId.startsWith(owner))) return null
      if (record.ownerId === PROPERTY_OWNER && record.name.startsWith(SUCCESSOR_PROPERTY)) {
        return { ...record, value: idOf(record.value ?? '') }
      }
      if (record.ownerId === PROPERTY_OWNER && KEPT_PROPERTIES.includes(record.name)) return record
      // The mark is a version of the metadata, and those start again.
      if (record.ownerId === PROPERTY_OWNER && record.name.startsWith(uncheckedMark('')))
        return { ...record, name: uncheckedMark(idOf(record.name.slice(-36))), value: '0' }
      // Other properties, such as the bucket's life, belong to the old cluster.
      if (record.ownerId === PROPERTY_OWNER && !isFirstEpochProperty(record.name)) {
        // A topic that keeps its id keeps its Iceberg table.
        const hasArchive = found.has(partitionKey(record.name.slice(-36), 0))
        return hasArchive && record.name.startsWith(icebergMark('')) ? record : null
      }
      if (record.name === RETRY_OFFSET) {
        // The offsets of the gap would count as jobs that were sent back.
        const { archivedEnd = 0 } = found.get(partitionKey(record.ownerId, 0)) ?? {}
        const value = String(Math.min(Number(record.value), archivedEnd))
        return { ...record, ownerId: idOf(record.ownerId), value }
      }
      return record.owner === 'topic' ? { ...record, ownerId: idOf(record.ownerId) } : record
    case 'partition':
      return {
        ...record,
        topicId: idOf(record.topicId),
        leader: nodeId,
        leaderEpoch:
          found.get(partitionKey(record.topicId, record.index))?.epoch ?? record.leaderEpoch + 1,
        leaderBrokerEpoch: -1,
        ...settledOn([nodeId], { write: 1, seal: 1 }),
      }
    default:
      return record
  }
}
