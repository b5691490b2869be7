// `tier mirror` copies a bucket to another without a broker. Repeated runs are incremental. The
// target belongs to the same cluster, so it can be verified, restored from, or given to the brokers
// as their store. `COPIES` has the step of each kind of object.
import { Command } from 'commander'
import { hex } from '../../../base/bytes.ts'
import { OperatingError, UsageError, isOffline } from '../../../base/errors.ts'
import { floorIn, mayHavePlaceholders } from '../../../cluster/decide/storage-mode.ts'
import { restoresOf } from '../../../cluster/gateway-routing.ts'
import { icebergMark } from '../../../cluster/iceberg-rules.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { MissingKeyError } from '../../../encryption/keyring.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { backUpTables } from '../../../services/iceberg/core/backup.ts'
import { auditHead } from '../../../tier/audit/audit-head.ts'
import type { AuditFinding } from '../../../tier/audit/audit-partition.ts'
import { hasObjects, listUnordered } from '../../../tier/bucket/bulk-operations.ts'
import { claimBucket, raiseClosure, readOwner } from '../../../tier/bucket/claim.ts'
import { readMark } from '../../../tier/bucket/history-mark.ts'
import { copySnapshot } from '../../../tier/bucket/snapshot.ts'
import { listAsides, viewOf } from '../../../tier/rewind/aside.ts'
import { findLostHeads } from '../../../services/restore/broker/lost-heads.ts'
import { copyMoments, readMoment } from '../../../services/restore/core/moments.ts'
import { copyTails } from '../../../services/diskless/core/copy-tails.ts'
import { encryptedStore } from '../../../tier/encryption/encrypted-store.ts'
import { RECEIPTS_PREFIX, REJECTED_PREFIX } from '../../../tier/intake/intake-keys.ts'
import {
  CLUSTER_KEY,
  COPIED_ALL_KEY,
  GONE_PREFIX,
  HISTORY_KEY,
  PROBE_PREFIX,
  goneKey,
  headKey,
  icebergPrefix,
  lackingKey,
  parseKey,
  topicPrefix,
} from '../../../tier/keys.ts'
import { listLacking } from '../../../tier/secondary/lacking.ts'
import { copyIndex } from '../../../tier/times/copy.ts'
import { stepsOf, type ByKind } from '../../../tier/kinds.ts'
import { archiveEnd, type Manifest } from '../../../tier/manifest/manifest.ts'
import {
  copyArchive,
  type CopyArchivePorts,
  type CopiedArchive,
} from '../../../tier/secondary/copy-archive.ts'
import { copyIntake, copyPrefix } from '../../../tier/secondary/copy-objects.ts'
import type { Io } from '../../io.ts'
import { megabytes, printFields, startProgress } from '../../output.ts'
import type { Services } from '../../services.ts'
import {
  KEY_FILE_OPTION,
  archives,
  errorOf,
  newestImage,
  readArchiveOwner,
  withReadProgress,
  withTier,
  type StoreFlags,
} from './archives.ts'

/** The extent of a copy. */
export interface CopyOptions {
  /** Leaves out other topics, and the objects that topics share, except the snapshot. */
  readonly topic?: string | undefined
  readonly scan?: true
}

/** The result of a copy. It grows while that runs. */
export interface Copied {
  partitions: number
  segments: number
  /** The size of the segments. */
  bytes: number
  /** One sentence for each part that the target lacks. */
  readonly faults: string[]
}

interface Copy extends CopyArchivePorts {
  readonly options: CopyOptions
  /** The source's restore count. */
  readonly generation: number
  /** The source's snapshot from before all steps. */
  readonly image: ClusterImage | null
  /** Whether the cluster has gone on in the target, whose metadata is then the newer one. */
  readonly hasMoved: boolean
  /** The ids of the copied topics. */
  readonly archived: Set<string>
  /** Deletions of earlier copies, which wait until the archives have replaced them. */
  readonly deletions: (() => Promise<void>)[]
  /** The marks of the partitions whose offline objects the target lacks. */
  readonly lacking: Set<string>
  readonly result: Copied
}

type Step = (copy: Copy) => Promise<unknown>

/** In the order of the steps. Records move down this list, so a running source hides none. */
const COPIES: ByKind<Step | null> = {
  owner: copyOwner,
  intake: async (copy) => copy.deletions.push(await copyIntake(copy, pathOf(copy), copy.hasMoved)),
  receipt: (copy) => copyPrefix(copy, RECEIPTS_PREFIX + pathOf(copy)),
  rejected: (copy) => copyPrefix(copy, REJECTED_PREFIX + pathOf(copy)),
  order: copyDiskless,
  pack: copyDiskless,
  head: copyArchives,
  page: copyArchives,
  segment: copyArchives,
  times: copyArchives,
  asideManifest: copyAsides,
  asideSegment: copyAsides,
  // They hold deleted values, and no broker would expire them in a backup.
  pastManifest: null,
  pastSegment: null,
  iceberg: copyTables,
  icebergAside: copyTables,
  gone: ofAllTopics(copyDeletions),
  snapshot: unlessMoved(({ from, to, crypto }) => copySnapshot(from, to, crypto)),
  moment: ofAllTopics(unlessMoved(replaceMoments)),
  // The copy is ahead of the same disks as its source.
  history: ofAllTopics(unlessMoved(copyMark)),
  copied: ofAllTopics(markCopied),
  // A broker writes these for the store that it uses.
  hint: null,
  kept: null,
  descriptor: null,
  presence: null,
  ledger: null,
  probe: null,
}

/** The result before the first step. */
export const nothingCopied = (): Copied => ({ partitions: 0, segments: 0, bytes: 0, faults: [] })

/** Copies a bucket. Damage costs only the damaged parts. Throws the errors of the stores. */
export async function copyBucket(
  ports: CopyArchivePorts,
  options: CopyOptions,
  result: Copied = nothingCopied(),
): Promise<Copied> {
  const { from: store, crypto } = ports
  const { generation } = await readArchiveOwner(store)
  const image = await newestImage({ store, crypto })
  const facts = { options, generation, image, hasMoved: await hasMoved(ports, image) }
  if (facts.hasMoved)
    ports.warn?.(`${ports.to.traits.url} is ahead of ${store.traits.url}, and keeps its metadata`)
  const copy: Copy = {
    ...ports,
    ...facts,
    archived: new Set(),
    deletions: [],
    lacking: new Set(),
    result,
  }
  for (const one of await listLacking(store, image)) {
    if ((options.topic ?? one.topicName) !== one.topicName) continue
    copy.lacking.add(lackingKey(one))
    result.faults.push(
      `${store.traits.url} is a copy that lacks offline segments of ${one.topicName}-` +
        `${one.partition}; thaw them in its source, and complete it first`,
    )
  }
  for (const step of stepsOf(COPIES)) await step(copy)
  // A partition whose head or pages are offline has no mark yet.
  for (const key of copy.lacking) await ports.to.put(key, new Uint8Array(0))
  if (copy.lacking.size === 0) for (const deletion of copy.deletions) await deletion()
  return result
}

/** A copy neither decrypts converted segments nor vouches for plaintext in a closed bucket. */
async function copyOwner({ from, to, crypto }: Copy): Promise<void> {
  const owner = await readArchiveOwner(from)
  const closes = owner.closure === 'closed'
  if (!closes && to.traits.encryption && (await readOwner(to))?.closure === 'closed') {
    throw new OperatingError(
      'refused',
      `Cannot copy to ${to.traits.url}: the target is closed to plaintext, and the source is ` +
        'not; close the source, or copy to an empty bucket',
    )
  }
  await claimBucket(to, crypto, owner, { closes })
  if (owner.closure !== undefined) await raiseClosure(to, 'closing')
}

/**
 * The marker names the master keys of the run. Once one of them has left the list, a run reads the
 * header of each segment and pack that it would otherwise skip. Throws if one needs that key.
 */
async function markCopied({ to, lacking }: Copy): Promise<void> {
  if (lacking.size > 0) return
  const { keyIds = [] } = to.traits.encryption ?? {}
  const marker = keyIds.length > 0 ? await to.get(COPIED_ALL_KEY) : null
  const earlier = marker ? new TextDecoder().decode(marker.bytes).split(',') : []
  if (earlier.some((id) => !keyIds.includes(id))) {
    for await (const { key } of listUnordered(to, '')) {
      await to.dataKey?.(key).catch((error: unknown) => {
        // Damaged, cold and vanished objects say nothing about keys.
        if (!(error instanceof OperatingError) || error.kind === 'retry') throw error
        if (error instanceof MissingKeyError)
          throw new OperatingError(
            'refused',
            `The copy in ${to.traits.url}: ${error.message}`,
            error,
          )
      })
    }
  }
  await to.put(COPIED_ALL_KEY, new TextEncoder().encode(keyIds.join()))
}

function ofAllTopics(step: Step): Step {
  return (copy) => (copy.options.topic === undefined ? step(copy) : Promise.resolve())
}

function unlessMoved(step: Step): Step {
  return (copy) => (copy.hasMoved ? Promise.resolve() : step(copy))
}

/** The source's marker of a deleted topic may have come and gone since the last copy. */
async function copyDeletions(copy: Copy): Promise<void> {
  const { from, to, crypto, image } = copy
  await copyPrefix(copy, GONE_PREFIX)
  const before = copy.hasMoved ? null : await newestImage({ store: to, crypto })
  if (image === null || before === null || restoresOf(before) !== restoresOf(image)) return
  for (const { id } of before.allTopics()) {
    if (image.topicById(id) !== undefined || (await hasObjects(from, topicPrefix(id)))) continue
    if (await hasObjects(to, topicPrefix(id))) await to.put(goneKey(id), new Uint8Array(0))
  }
}

/** An earlier life may have counted further in the target, and would then decide on the cut. */
function replaceMoments({ from, to, crypto, generation }: Copy): Promise<void> {
  const isEarlier = async (key: string): Promise<boolean> =>
    ((await readMoment({ store: to, crypto }, key))?.generation ?? Infinity) < generation
  return copyMoments(from, to, isEarlier)
}

async function copyMark({ from, to }: Copy): Promise<void> {
  const mark = await from.get(HISTORY_KEY)
  if (mark !== null) await to.put(HISTORY_KEY, mark.bytes)
}

/** Whether the target's mark is later in the chain than the source's, or else its snapshot. */
async function hasMoved(
  { from, to, crypto }: CopyArchivePorts,
  image: ClusterImage | null,
): Promise<boolean> {
  // The source may be in use, and a broker's secondary store may share its chain.
  const [target, source] = [await readMark(to, crypto), await readMark(from, crypto)]
  if (source !== null) return target?.chain === source.chain && target.sequence > source.sequence
  // The default store has no mark.
  const theirs = await newestImage({ store: to, crypto })
  if (image === null || theirs?.clusterId !== image.clusterId) return false
  if (restoresOf(theirs) !== restoresOf(image)) return false
  return theirs.version > image.version
}

/** The start of the wanted keys, for a kind whose keys continue with a topic id. */
const pathOf = ({ image, options: { topic } }: Copy): string =>
  topic === undefined ? '' : `${image?.topicByName(topic)?.id ?? ''}/`

/** The topics that a restore may have shortened. */
const restoredTopics = ({ generation, archived }: Copy): Iterable<string> =>
  generation > 0 ? archived : []

async function copyDiskless(copy: Copy): Promise<void> {
  const { image, generation: restores, result } = copy
  const { topic } = copy.options
  if (topic !== undefined) {
    if (image !== null && mayHavePlaceholders(image, image.topicByName(topic)))
      copy.warn?.(`${topic} may have later records in packs. To copy those, name no topic`)
    return
  }
  const isCurrent = image !== null && restoresOf(image) === restores
  const floor = isCurrent ? floorIn(image) : 0
  const deletion = await copyTails(copy, (text) => result.faults.push(text), { restores, floor })
  // An older source lacks an order object because it never had it.
  if (!copy.hasMoved) copy.deletions.push(deletion)
}

async function copyArchives(copy: Copy): Promise<void> {
  const { from: store, crypto, image, options, result } = copy
  const { topic, scan = false } = options
  const warn = (text: string): void => copy.warn?.(text)
  const lost = image === null ? [] : await findLostHeads({ store, crypto, image, topic }, warn)
  for (const { text } of lost) result.faults.push(`In ${store.traits.url}, ${text}`)
  if (lost.length > 0) copy.deletions.length = 0
  for await (const head of archives({ store, crypto }, { scan })) {
    if (!('fault' in head) && topic !== undefined && head.topicName !== topic) continue
    if (!('fault' in head)) copy.archived.add(head.topicId)
    const mayBeOlder =
      !('fault' in head) && (copy.hasMoved || lost.some(({ key }) => key === headKey(head)))
    const isWhole = await copyPartition(copy, head, mayBeOlder)
    if (isWhole) result.partitions++
    else copy.deletions.length = 0
    if (isWhole && !('fault' in head)) await copyIndex(copy, head)
  }
  if (topic !== undefined && copy.archived.size === 0)
    throw new OperatingError('absent', `Topic ${topic} is not archived in ${store.traits.url}`)
}

async function copyAsides(copy: Copy): Promise<void> {
  for (const topicId of restoredTopics(copy)) {
    for (const aside of await listAsides(copy.from, topicId)) {
      const [from, to] = [viewOf(copy.from, aside), viewOf(copy.to, aside)]
      const head = await auditHead({ store: from, crypto: copy.crypto }, aside)
      const views = { ...copy, from, to }
      if (head !== null && !(await hasMore(views, head))) await copyPartition(views, head)
    }
  }
}

/** Whether the target has set aside the same records of its earlier life, and later ones. */
async function hasMore(copy: Copy, head: Manifest | AuditFinding): Promise<boolean> {
  if ('fault' in head) return false
  const own = await headInTarget(copy, head)
  return own !== null && own.logStart <= head.logStart && archiveEnd(own) > archiveEnd(head)
}

/** A table can have rows that the log lacks, and can be newer than the snapshot. */
async function copyTables(copy: Copy): Promise<void> {
  const { image, options, archived, result } = copy
  const others = options.topic === undefined ? [...(image?.allTopics() ?? [])] : []
  for (const id of new Set([...archived, ...others.map((topic) => topic.id)])) {
    const isOff = image?.topicById(id) !== undefined && !image.property(icebergMark(id))
    await backUpTables(copy, id, isOff).catch((error: unknown) => {
      if (!isFaultOfPart(error)) throw error
      result.faults.push(error.message)
    })
    await copyPrefix(copy, `${icebergPrefix(id)}aside/`)
  }
}

const isFaultOfPart = (error: unknown): error is OperatingError =>
  isOffline(error) ||
  (error instanceof OperatingError && /^(corrupt|absent|fenced)$/.test(error.kind))

/** Returns whether the target has the whole archive. */
async function copyPartition(
  copy: Copy,
  head: Manifest | AuditFinding,
  mayBeOlder = false,
): Promise<boolean> {
  const { result } = copy
  const { segments, bytes } = result
  try {
    if ('fault' in head) throw errorOf(head)
    const own = mayBeOlder ? await headInTarget(copy, head) : null
    if (own?.generation === head.generation && archiveEnd(own) > archiveEnd(head))
      throw new OperatingError('fenced', goneOnText(head))
    const onProgress = (soFar: CopiedArchive): void => {
      result.segments = segments + soFar.segments
      result.bytes = bytes + soFar.bytes
    }
    // The records that a restore has set aside share the mark of their partition.
    const isLacking = copy.lacking.has(lackingKey(head))
    await copyArchive(copy, head, onProgress, isLacking)
    return !isLacking
  } catch (error) {
    if (!isFaultOfPart(error)) throw error
    const identity = 'fault' in head ? parseKey(head.key)?.identity : head
    if (isOffline(error) && identity !== undefined) copy.lacking.add(lackingKey(identity))
    const own = copy.hasMoved && !('fault' in head) ? await headInTarget(copy, head) : null
    result.faults.push(own?.isCopy === false ? goneOnText(own) : error.message)
    return false
  }
}

const goneOnText = ({ topicName, partition }: Manifest): string =>
  `${topicName}-${partition} has gone on in the target, and stays as it is`

async function headInTarget({ to, crypto }: Copy, identity: Manifest): Promise<Manifest | null> {
  const head = await auditHead({ store: to, crypto }, identity)
  return head === null || 'fault' in head ? null : head
}

/** Throws if both stores are one bucket. URLs prove nothing, so it looks for a write to `to`. */
async function checkDistinct(from: ObjectStore, to: ObjectStore, nonce: string): Promise<void> {
  if (!(await hasObjects(to, CLUSTER_KEY))) return
  const key = PROBE_PREFIX + nonce
  await to.put(key, new Uint8Array(0))
  // A target that forbids deletions can still take a copy.
  const isSame = await hasObjects(from, key).finally(() => to.delete([key]).catch(ignoreRefusal))
  if (isSame) throw new UsageError('--store and --to are the same bucket and prefix')
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error
}

interface MirrorFlags extends StoreFlags, CopyOptions {
  readonly to: string
}

/** The `tier mirror` command. */
export function mirrorCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return new Command('mirror')
    .description('copy an archive to another bucket and verify it; reruns are incremental')
    .argument('[topic]')
    .requiredOption('--store <url>', 'source bucket: file:///dir, s3://…, gs://… or az://…')
    .option(...KEY_FILE_OPTION)
    .requiredOption('--to <url>', 'target bucket or prefix; empty or holding an earlier copy')
    .option('--scan', 'find partitions by listing all keys instead of reading the snapshot')
    .option('--json', 'print JSON')
    .action(async (topic: string | undefined, flags: MirrorFlags) => {
      const result = nothingCopied()
      await withTier(services, flags, async ({ crypto, clock, openStore, keyring, store }) => {
        const progress = startProgress(io, 'copied', 'segments')
        let read = 0
        const from = withReadProgress(store, (count) => {
          read += count
          progress.show(result.segments, read)
        })
        const target = await openStore(flags.to)
        const to = encryptedStore(target, keyring, { clock })
        try {
          await checkDistinct(store, target, hex(crypto.randomBytes(16)))
          const warn = (text: string): void => void io.err.write(`warning: ${text}\n`)
          await copyBucket({ crypto, clock, from, to, warn }, { ...flags, topic }, result)
        } finally {
          progress.clear()
          await to.close()
        }
      })
      const { partitions, segments, bytes, faults } = result
      const json = flags.json === true
      await printFields(io, { partitions, segments, copied: json ? bytes : megabytes(bytes) }, json)
      for (const fault of faults) await io.err.write(`warning: ${fault}\n`)
      if (faults.length > 0)
        throw new OperatingError('corrupt', `${flags.to} lacks these parts, and has all others`)
    })
}
