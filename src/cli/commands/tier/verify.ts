// `tier verify` checks everything in a bucket on which a restore, a reader or a receipt relies.
// `CHECKS` has the check of each kind of object.
import { Command } from 'commander'
import { BarredError, FormatError, OperatingError } from '../../../base/errors.ts'
import { gatewayFactsOf, restoresOf } from '../../../cluster/gateway-routing.ts'
import { icebergMark } from '../../../cluster/iceberg-rules.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { rewindsOf } from '../../../cluster/rewinds.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import { icebergHeadKey } from '../../../services/iceberg/core/head.ts'
import { readTables } from '../../../services/iceberg/core/reader.ts'
import { findLostHeads } from '../../../services/restore/broker/lost-heads.ts'
import { decodeDescriptor } from '../../../services/restore/core/descriptors.ts'
import { auditHead } from '../../../tier/audit/audit-head.ts'
import {
  auditPartition,
  type AuditFinding,
  type OnSegment,
} from '../../../tier/audit/audit-partition.ts'
import { auditTails } from '../../../services/diskless/core/audit.ts'
import { formatFindings, isHarmful, offlineFinding } from '../../../tier/audit/report.ts'
import { listAll } from '../../../tier/bucket/bulk-operations.ts'
import { decodeMark } from '../../../tier/bucket/history-mark.ts'
import { decodeClusterSnapshot } from '../../../tier/bucket/snapshot.ts'
import { asideKey, listAsides, viewOf } from '../../../tier/rewind/aside.ts'
import { decodeMoment } from '../../../services/restore/core/moments.ts'
import { INTAKE_PREFIX, RECEIPTS_PREFIX } from '../../../tier/intake/intake-keys.ts'
import { decodeIntake } from '../../../tier/intake/intake-object.ts'
import { decodeReceipts } from '../../../tier/intake/receipt.ts'
import {
  HISTORY_KEY,
  META_PREFIX,
  MOMENTS_PREFIX,
  lackingKey,
  LOCKED_PREFIX,
} from '../../../tier/keys.ts'
import { stepsOf, type ByKind } from '../../../tier/kinds.ts'
import type { Manifest } from '../../../tier/manifest/manifest.ts'
import { isSegmentKey, offlineText, withOffline, type OfflineRange } from '../../../tier/offline.ts'
import { isTrusted, periodsOf } from '../../../tier/repair/distrust.ts'
import { listLacking } from '../../../tier/secondary/lacking.ts'
import type { Io } from '../../io.ts'
import { megabytes, printStatus, startProgress } from '../../output.ts'
import type { Services } from '../../services.ts'
import {
  archives,
  newestImage,
  ownersOf,
  readArchiveOwner,
  withReadProgress,
  withStore,
  withTier,
  type ArchivePorts,
  type StoreFlags,
} from './archives.ts'

/** The extent of a verification. */
export interface VerifyOptions {
  /** Leaves out other topics, and the objects that belong to none. */
  readonly topic?: string | undefined
  readonly names?: true
  readonly scan?: true
}

/** The result of a verification. It grows while that runs. */
export interface Verified {
  segments: number
  /** The size of the segments. */
  bytes: number
  packs: number
  /** Records in segments and packs. */
  records: number
  /** The segments that were not read, because they are offline, and a sentence for each range. */
  offline: number
  readonly offlineRanges: string[]
  /** An offline object of another kind is one. */
  readonly findings: AuditFinding[]
  /** The losses that an unfinished upload could explain. */
  readonly warnings: string[]
  /** The names of the archived topics, by id. */
  readonly archived: Map<string, string>
}

type VerifyPorts = ArchivePorts & { readonly clock: Clock }

interface Audit extends VerifyPorts {
  readonly options: VerifyOptions
  readonly depth: 'names' | 'bytes'
  readonly image: ClusterImage | null
  readonly result: Verified
}

type Check = (audit: Audit) => Promise<void>

const READS_MAX = 8

const CHECKS: ByKind<Check | null> = {
  // Every command reads it first.
  owner: null,
  history: decoding(HISTORY_KEY, decodeMark),
  snapshot: decoding(META_PREFIX, decodeClusterSnapshot),
  moment: decoding(MOMENTS_PREFIX, decodeMoment),
  descriptor: decoding(LOCKED_PREFIX, decodeDescriptor, 'by topic'),
  head: checkArchives,
  page: checkArchives,
  segment: checkArchives,
  order: checkTails,
  pack: checkTails,
  asideManifest: checkAsides,
  asideSegment: checkAsides,
  iceberg: checkTables,
  intake: decoding(INTAKE_PREFIX, decodeIntake, 'by topic'),
  receipt: decoding(RECEIPTS_PREFIX, (_, bytes) => decodeReceipts(bytes), 'by topic'),
  copied: checkCopy,
  // A restore verifies the one that it needs, and can do without it.
  pastManifest: null,
  pastSegment: null,
  // Readers do without a damaged one, and the leader rebuilds it.
  times: null,
  // Damage is one reason for a rejection.
  rejected: null,
  // No object has the names or checksums of these files.
  icebergAside: null,
  // Readers only prefetch by a hint, and the others are empty, temporary or a cache.
  hint: null,
  kept: null,
  presence: null,
  gone: null,
  ledger: null,
  probe: null,
}

/** The result before the first check. */
export const nothingVerified = (): Verified => {
  return {
    segments: 0,
    bytes: 0,
    packs: 0,
    records: 0,
    offline: 0,
    offlineRanges: [],
    findings: [],
    warnings: [],
    archived: new Map(),
  }
}

/** Verifies a bucket. Throws if it is no archive, and the errors of the store. */
export async function verifyBucket(
  ports: VerifyPorts,
  options: VerifyOptions,
  result: Verified = nothingVerified(),
): Promise<Verified> {
  await readArchiveOwner(ports.store)
  const depth = options.names === true ? 'names' : 'bytes'
  const audit = { ...ports, options, depth, image: await newestImage(ports), result } as const
  if (audit.image === null) {
    const text = 'the bucket has no intact snapshot, so it cannot be restored'
    result.findings.push({ fault: 'missing', key: META_PREFIX, text })
  }
  for (const check of stepsOf(CHECKS)) await check(audit)
  return result
}

const isWanted = ({ options: { topic } }: Audit, name: string): boolean =>
  topic === undefined || topic === name

/** The check of objects that have their own checksum, and that no other object names. */
function decoding(
  root: string,
  decode: (crypto: Crypto, bytes: Uint8Array) => unknown,
  layout?: 'by topic',
): Check {
  return async ({ store, crypto, image, depth, options: { topic }, result }) => {
    if (depth === 'names' || (topic !== undefined && layout === undefined)) return
    const prefix = topic === undefined ? root : `${root}${image?.topicByName(topic)?.id ?? ''}/`
    const keys: string[] = []
    const flush = (): Promise<void> =>
      forEachConcurrent(keys.splice(0), READS_MAX, async (key) => {
        try {
          const found = await store.get(key)
          if (found !== null) decode(crypto, found.bytes)
        } catch (error) {
          if (!(error instanceof FormatError)) result.findings.push(offlineFinding(key, error))
          else result.findings.push({ fault: 'mismatched', key, text: error.message })
        }
      })
    const periods = image === null ? [] : periodsOf(image)
    for await (const one of listAll(store, prefix))
      if (isTrusted(periods, one) && keys.push(one.key) === 1000) await flush()
    await flush()
  }
}

async function checkArchives(audit: Audit): Promise<void> {
  const { image, result } = audit
  for await (const head of archives(audit, { scan: audit.options.scan === true })) {
    if ('fault' in head) result.findings.push(head)
    if ('fault' in head || !isWanted(audit, head.topicName)) continue
    result.archived.set(head.topicId, head.topicName)
    for await (const finding of checkArchive(audit, head)) result.findings.push(finding)
  }
  if (image === null) return
  const search = { ...audit, image, topic: audit.options.topic, nowMs: audit.clock.wallMs() }
  const warn = (text: string): void => void result.warnings.push(text)
  for (const { topic, ...finding } of await findLostHeads(search, warn)) {
    result.archived.set(topic.id, topic.name)
    result.findings.push(finding)
  }
}

/** Yields the findings of one archive, and counts its segments. */
async function* checkArchive(audit: Audit, head: Manifest): AsyncGenerator<AuditFinding> {
  const { depth, result } = audit
  let isOffline = false
  let range = null as OfflineRange | null
  const segment: OnSegment = (entry) => {
    if (isOffline) range = withOffline(range, entry)
    else {
      result.segments++
      result.bytes += entry.objectBytes
      result.records += entry.recordCount
    }
    isOffline = false
  }
  for await (const finding of auditPartition(audit, head, { depth, segment })) {
    isOffline = finding.fault === 'offline' && isSegmentKey(finding.key)
    if (!isOffline) yield finding
  }
  result.offline += range?.segments ?? 0
  if (range !== null) result.offlineRanges.push(offlineText(head, range))
}

async function checkCopy(audit: Audit): Promise<void> {
  for (const one of await listLacking(audit.store, audit.image)) {
    const name = `${one.topicName}-${one.partition}`
    const text = `this copy lacks segments of ${name}; thaw them in its source, and copy it again`
    if (isWanted(audit, one.topicName))
      audit.result.findings.push({ fault: 'missing', key: lackingKey(one), text })
  }
}

const hasOtherStores = (image: ClusterImage): boolean =>
  (gatewayFactsOf(image)?.stores.length ?? 1) > 1

async function checkTails(audit: Audit): Promise<void> {
  const { image, depth, result } = audit
  if (image === null) return
  const mayHaveMoved = hasOtherStores(image)
  const { findings, packs, records } = await auditTails(audit, {
    depth,
    restores: restoresOf(image),
    ownerOf({ topicId, partition }) {
      const name = image.topicById(topicId)?.name
      if (name === undefined || !isWanted(audit, name)) return null
      const rewinds = rewindsOf(image, topicId, partition)
      return { name: `${name}-${partition}`, rewinds, mayHaveMoved }
    },
  })
  for (const finding of findings) result.findings.push(finding)
  result.packs = packs
  result.records += records
}

async function checkAsides(audit: Audit): Promise<void> {
  const { store, crypto, result } = audit
  if ((await readArchiveOwner(store)).generation === 0) return
  for (const topicId of result.archived.keys()) {
    for (const aside of await listAsides(store, topicId)) {
      const ports = { crypto, store: viewOf(store, aside) }
      const head = await auditHead(ports, aside)
      if (head === null) continue
      const own = { ...audit, ...ports, result: nothingVerified() }
      for await (const finding of 'fault' in head ? [head] : checkArchive(own, head))
        if (finding.fault !== 'orphaned')
          result.findings.push({ ...finding, key: asideKey(aside, finding.key) })
      result.offline += own.result.offline
    }
  }
}

/** A commit and its sweep may overtake the check, so only a fault that repeats counts. */
async function checkTables(audit: Audit): Promise<void> {
  const { image, result } = audit
  for (const { id, name } of image?.allTopics() ?? []) {
    if (image?.property(icebergMark(id)) === undefined || !isWanted(audit, name)) continue
    if ((await tableFaults(audit, id)).length === 0) continue
    for (const finding of await tableFaults(audit, id)) result.findings.push(finding)
  }
}

async function tableFaults(
  { store, crypto, depth }: Audit,
  topicId: string,
): Promise<AuditFinding[]> {
  const faults: AuditFinding[] = []
  const tables = await readTables(store, topicId).catch((error: unknown) => {
    if (!(error instanceof OperatingError) || error.kind !== 'corrupt') throw error
    faults.push({ fault: 'mismatched', key: icebergHeadKey(topicId), text: error.message })
    return null
  })
  const files = Object.values(tables ?? {}).flatMap((table) => table.files)
  // Each file is read whole.
  await forEachConcurrent(files, 2, async ({ key, bytes, origin }) => {
    const found = await (depth === 'bytes' ? store.get(key) : store.head(key)).catch(
      (error: unknown) => offlineFinding(key, error),
    )
    if (found === null) faults.push({ fault: 'missing', key, text: 'an Iceberg table names it' })
    else if ('fault' in found) faults.push(found)
    else if ('bytes' in found ? crypto.crc32c(found.bytes) !== origin.crc32c : found.size !== bytes)
      faults.push({ fault: 'mismatched', key, text: 'it differs from its Iceberg manifest' })
  })
  return faults
}

/** The `tier verify` command. */
export function verifyCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return withStore(new Command('verify'))
    .description('verify the archive; fails if any data is missing or corrupt')
    .argument('[topic]')
    .option('--names', 'check only existence and sizes, without reading records')
    .option('--scan', 'find partitions by listing all keys instead of reading the snapshot')
    .action(async (topic: string | undefined, flags: StoreFlags & VerifyOptions) => {
      const result = nothingVerified()
      await withTier(services, flags, async (tools) => {
        const progress = startProgress(io, 'verified')
        let read = 0
        const store = withReadProgress(tools.store, (count) => {
          read += count
          progress.show(result.records, read)
        })
        await verifyBucket({ ...tools, store }, { ...flags, topic }, result)
        progress.clear()
        for (const text of result.warnings) await io.err.write(`warning: ${text}\n`)
        const isEmpty = result.archived.size + result.findings.length === 0
        // This throws for a mistyped name, which has no findings either.
        if (topic !== undefined && isEmpty) await ownersOf(tools, topic)
      })
      await print(io, flags, result)
      const bad = result.findings.filter(isHarmful).length
      if (bad > 0) {
        const places = bad === 1 ? 'one place' : `${bad} places`
        throw new OperatingError('corrupt', `${flags.store} is damaged in ${places}`)
      }
      if (result.findings.some(({ fault }) => fault === 'offline'))
        throw new BarredError('offline', `${flags.store} has offline objects that must be online`)
    })
}

async function print(io: Io, flags: StoreFlags, { archived, ...result }: Verified): Promise<void> {
  if (flags.json === true) return io.out.write(`${JSON.stringify(result, null, 2)}\n`)
  const { segments, packs, bytes, records, offline, offlineRanges, findings } = result
  for (const line of [...formatFindings(findings, (id) => archived.get(id)), ...offlineRanges])
    await io.out.write(`${line}\n`)
  const objects = `${segments} segments${packs > 0 ? `, ${packs} packs` : ''}`
  const unread = offline > 0 ? `, ${offline} offline segments not read` : ''
  const summary = `${objects}, ${records} records, ${megabytes(bytes)}`
  await printStatus(
    io,
    false,
    `verified ${summary}: ${findings.filter(isHarmful).length} findings${unread}`,
  )
}
