// `key apply` puts every object of a bucket under the active master key, and closes the bucket to
// plaintext. It keeps no state of its own, so an interrupted run is simply repeated.
//
// Encrypting an object vouches for it. The bucket cannot prove that its plaintext is old, so only
// the operator's flag permits that.
import { Command } from 'commander'
import { isoTime } from '../../../../base/calendar.ts'
import { OperatingError, UsageError, isDamage } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import {
  HELD_BACK_ADVICE,
  HISTORY_LEVEL,
  allowsHistory,
  hasLevel,
} from '../../../../cluster/decide/features.ts'
import { ENCRYPTED_ONLY } from '../../../../encryption/key-list.ts'
import { sleep } from '../../../../flow/backoff.ts'
import { Semaphore } from '../../../../flow/semaphore.ts'
import type { ObjectStore } from '../../../../ports/object-store.ts'
import { classNamed } from '../../../../ports/storage-classes.ts'
import { encodePart, readPart } from '../../../../tier/audit/ledger.ts'
import { KEYS_PROPERTY, brokerKeys, raiseClosure } from '../../../../tier/bucket/claim.ts'
import { CLOSURE_AGE_MS_MAX } from '../../../../tier/encryption/closure.ts'
import { coverageOf } from '../../../../tier/encryption/coverage.ts'
import { encryptedStore } from '../../../../tier/encryption/encrypted-store.ts'
import {
  OFFLINE,
  PLAINTEXT,
  SCANS_MAX,
  isRefusal,
  scanKeyUsage,
  scanHiddenKeys,
} from '../../../../tier/encryption/key-usage.ts'
import { rewriteObject, type RewritePorts } from '../../../../tier/encryption/rewrite.ts'
import { lockedTopicsIn, lockingTopicOf } from '../../../../tier/keeping/locked-topics.ts'
import {
  isEncryptedSegment,
  convertedKey,
  isPlainSegment,
  ledgerPrefix,
  originalKey,
  parseKey,
} from '../../../../tier/keys.ts'
import { listUnordered } from '../../../../tier/bucket/bulk-operations.ts'
import { kindOf } from '../../../../tier/kinds.ts'
import { isSegmentKey } from '../../../../tier/offline.ts'
import { isTrusted, periodsOf } from '../../../../tier/repair/distrust.ts'
import type { Io } from '../../../io.ts'
import { openKeyring } from '../../../master-keys.ts'
import { megabytes, printFields, startProgress } from '../../../output.ts'
import type { Services, TierTools } from '../../../services.ts'
import { newestImage, readArchiveOwner, withStore } from '../../tier/archives.ts'
import type { ArchivePorts, StoreFlags } from '../../tier/archives.ts'

type Ports = RewritePorts & Pick<TierTools, 'clock' | 'crypto'>

/** Options of `applyKey`. */
export interface ApplyOptions {
  readonly trustPlaintext?: true
  onRewritten?(bytes: number): void
}

/** The result of `applyKey`. */
export interface Applied {
  readonly isClosed: boolean
  /** The number of objects that are not under the active key, and the reasons of the first. */
  readonly left: number
  readonly reasons: readonly string[]
  /** The objects of Iceberg tables, which stay plaintext. */
  readonly tableObjects: number
  /** The end of the last lock on plaintext, or 0. The bucket cannot close before it. */
  readonly lockedUntilMs: number
}

interface Pass extends Omit<Applied, 'isClosed'> {
  /** Whether no object was rewritten or may yet change by itself. */
  readonly isSettled: boolean
  readonly sawPlaintext: boolean
}

interface Run {
  readonly wasClosed: boolean
  /** The keys of the rewritten segments, as they are now. */
  readonly rewritten: Set<string>
}

const INSPECT = { kind: 'inspect' } as const
const PASSES_MAX = 4
const REASONS_MAX = 20
/** Objects are rewritten in memory. A larger one runs alone. */
const MEMORY_BYTES = 256 * MiB
/** The time for every process to notice a new state, with a margin for the rates of clocks. */
const NOTICE_MS = CLOSURE_AGE_MS_MAX + 500

/** Rewrites and closes a bucket. One bad object stops no other. Throws the store's errors. */
export async function applyKey(ports: Ports, options: ApplyOptions): Promise<Applied> {
  const { keyring, clock, crypto } = ports
  const store = encryptedStore(ports.store, keyring, { clock })
  await checkBrokers({ store, crypto }, keyring.activeId)
  const wasClosed = (await raiseClosure(store, 'closing')) === 'closed'
  // After this, no put of plaintext succeeds and gateways use the key, so a listing misses nothing.
  await sleep(clock, NOTICE_MS)
  const run = { wasClosed, rewritten: new Set<string>() }
  const settle = async (): Promise<Pass> => {
    for (let count = 1; ; count++) {
      const result = await pass(ports, options, run)
      if (result.isSettled || count === PASSES_MAX) return result
      if (count > 1) await sleep(clock, NOTICE_MS)
    }
  }
  // The next run does not know what a failed one has rewritten.
  const last = await settle().finally(() => forgetChecksums(ports.store, run.rewritten))
  const closes = !wasClosed && !last.sawPlaintext
  if (closes) await raiseClosure(store, 'closed').then(() => sleep(clock, NOTICE_MS))
  return { ...last, isClosed: wasClosed || closes }
}

/** The scrubber would take a new checksum for damage. Its knowledge of real damage stays. */
async function forgetChecksums(store: ObjectStore, rewritten: ReadonlySet<string>): Promise<void> {
  const segments = [...rewritten].map((key) => parseKey(originalKey(key)))
  const names = segments.filter((one) => one?.kind === 'segment')
  for (const [prefix, some] of Map.groupBy(names, ({ identity }) => ledgerPrefix(identity))) {
    const bases = new Set(some.map(({ name }) => name.base))
    for await (const { key } of listUnordered(store, prefix)) {
      const part = await readPart(store, key)
      if (part === null) continue
      const rows = part.rows.filter(
        ({ base, state }) => !bases.has(base) || state === 'damaged' || state === 'changed',
      )
      if (rows.length < part.rows.length) await store.put(key, encodePart({ ...part, rows }))
    }
  }
}

/** Gives a rewritten segment its former class. A failure ends the run, or all would get warm. */
async function moveBack(store: ObjectStore, key: string, former?: string): Promise<void> {
  const storageClass = classNamed(store.traits.kind, former)?.name
  if (storageClass === undefined) return
  await store.keep?.(key, { kind: 'move', storageClass }).catch((error: unknown) => {
    if (!(error instanceof OperatingError)) throw error
    const text = `${key} is rewritten, but no longer in ${storageClass}: ${error.message}`
    throw new OperatingError(error.kind, text, error)
  })
}

/** Throws `refused` unless the brokers can read what this command writes. */
async function checkBrokers(ports: ArchivePorts, activeId: string): Promise<void> {
  const refusal = (why: string): Error =>
    new OperatingError('refused', `Cannot rewrite ${ports.store.traits.url}: ${why}`)
  const { keyId = null, closure } = await readArchiveOwner(ports.store)
  if (keyId !== activeId) {
    const used = keyId === null ? 'do not encrypt it' : `use master key ${keyId}`
    throw refusal(`its brokers ${used}; restart all brokers and gateways with key ${activeId}`)
  }
  const image = await newestImage(ports)
  // A snapshot lacks a broker's own settings. A single broker that is held back records no key.
  if (image === null || !(closure || allowsHistory(image, true))) {
    throw refusal(
      `it has no snapshot of brokers at level ${HISTORY_LEVEL} of stratalog.version; upgrade all ` +
        'gateways and brokers, and wait for tier.snapshot.interval.ms',
    )
  }
  const keys = brokerKeys(image.property(KEYS_PROPERTY))
  const others = image.brokers().filter(({ incarnation }) => keys[incarnation] !== activeId)
  if (others.length === 0) return
  const hint =
    image.isAlone && !hasLevel(image, HISTORY_LEVEL) ? `${HELD_BACK_ADVICE} if it is off, ` : ''
  throw refusal(
    `its snapshot does not show key ${activeId} as active on broker ` +
      `${others.map(({ id }) => id).join(', ')}; upgrade all gateways and brokers, start them ` +
      `with that key, ${hint}and wait for intake.check.interval.ms`,
  )
}

async function pass(ports: Ports, options: ApplyOptions, run: Run): Promise<Pass> {
  const { wasClosed, rewritten } = run
  const memory = new Semaphore({ unitsMax: MEMORY_BYTES, waitersMax: SCANS_MAX })
  const reasons: string[] = []
  const counts = { left: 0, tableObjects: 0, lockedUntilMs: 0 }
  const result = { ...counts, reasons, isSettled: true, sawPlaintext: false }
  const locked = await lockedTopicsIn(ports.store)
  const leave = (key: string, why: string): void => {
    if (result.left++ < REASONS_MAX) reasons.push(`${key}: ${why}`)
  }
  const newKeyOf = (key: string): string => (isPlainSegment(key) ? convertedKey(key) : key)
  async function visit(key: string, size: number, isPlaintext: boolean): Promise<string> {
    if (size === 0) return 'it is empty'
    result.sawPlaintext ||= isPlaintext
    if (coverageOf(key) === 'names') return 'a broker has started with another active key'
    // A drain orders requests by the time of their upload, which a rewrite would change.
    if (kindOf(key) === 'intake') {
      result.isSettled = false
      return 'a broker must drain it'
    }
    // A rewrite would hide the locked version, which is the one that outlasts an attack.
    const kept = locked.has(lockingTopicOf(key) ?? '') && (await ports.store.keep?.(key, INSPECT))
    if (kept && kept.lock && kept.lock.untilMs > ports.clock.wallMs()) {
      if (isPlaintext) result.lockedUntilMs = Math.max(result.lockedUntilMs, kept.lock.untilMs)
      return `it is locked, and cannot be rewritten until ${isoTime(kept.lock.untilMs)}`
    }
    if (isPlaintext && wasClosed && options.trustPlaintext !== true)
      return 'it is plaintext in a closed bucket, so no broker has written it; delete it'
    if (isPlaintext && options.trustPlaintext !== true)
      return 'it is plaintext; add --trust-plaintext if it is from before encryption, or delete it'
    if (await memory.with(size, () => rewriteObject(ports, key, isPlaintext))) {
      if (isSegmentKey(key)) rewritten.add(newKeyOf(key))
      options.onRewritten?.(size)
    }
    result.isSettled = false
    return 'a broker or gateway still writes without the active key; restart it with that key'
  }
  await scanKeyUsage(ports.store, async (keyId, size, key, refusal, storageClass) => {
    // A thawed segment goes offline again after its rewrite.
    if (keyId === OFFLINE && rewritten.has(key)) return
    result.sawPlaintext ||= refusal !== undefined && !isEncryptedSegment(key)
    if (coverageOf(key) === 'plain') result.tableObjects++
    else if (keyId !== ports.keyring.activeId) {
      const why =
        refusal ??
        (await visit(key, size, keyId === PLAINTEXT).catch((error: unknown) => {
          if (isRefusal(error) || isDamage(error)) return error.message
          throw error
        }))
      leave(key, why)
      if (rewritten.has(newKeyOf(key))) await moveBack(ports.store, newKeyOf(key), storageClass)
    }
  })
  const store = encryptedStore(ports.store, ports.keyring)
  const image = locked.size === 0 ? null : await newestImage({ ...ports, store })
  await scanHiddenKeys(ports.store, locked, (keyId, version) => {
    if (keyId === ports.keyring.activeId || !isTrusted(image ? periodsOf(image) : [], version))
      return
    result.sawPlaintext ||= keyId === PLAINTEXT
    leave(version.key, 'a hidden version may be locked; wait until the bucket has expired it')
  })
  return result
}

/** Says what to do about the objects that are not under `key`. */
export function leftText({ left, isClosed, lockedUntilMs }: Applied, key: string): string {
  const text = `${left} objects are not under key ${key}: keep the older keys, and run this again`
  if (isClosed || lockedUntilMs === 0) return `${text} after acting on the warnings`
  return (
    `Locked plaintext keeps the bucket from closing until at least ${isoTime(lockedUntilMs)}. ` +
    `New objects are encrypted, but plaintext still counts, so do not add ${ENCRYPTED_ONLY}. ` +
    `${text} then`
  )
}

/** The `key apply` command. */
export const applyCommand = (io: Io, tier: NonNullable<Services['tier']>): Command =>
  withStore(new Command('apply'))
    .description('rewrite a bucket under the active key, and close it to plaintext for good')
    .option('--trust-plaintext', 'also encrypt the plaintext objects, and so vouch for them')
    .action(async (flags: StoreFlags & ApplyOptions) => {
      const keyring = await openKeyring(flags.keyFile)
      if (keyring === null) throw new UsageError('Name the master keys with --key-file')
      const tools = await tier()
      const store = await tools.openStore(flags.store)
      const progress = startProgress(io, 'rewritten', 'objects')
      let [objects, bytes] = [0, 0]
      const onRewritten = (size: number): void => progress.show(++objects, (bytes += size))
      const applying = applyKey({ ...tools, store, keyring }, { ...flags, onRewritten })
      const applied = await applying.finally(() => {
        progress.clear()
        return store.close()
      })
      const { isClosed, left, reasons, tableObjects } = applied
      const json = flags.json === true
      const [key, rewritten] = [keyring.activeId, json ? bytes : megabytes(bytes)]
      const state = isClosed ? 'closed' : 'closing'
      await printFields(io, { key, state, objects, rewritten, left }, json)
      for (const reason of reasons) await io.err.write(`warning: ${reason}\n`)
      if (tableObjects > 0) {
        const remedy = 'iceberg.enable=false deletes them'
        await io.err.write(`warning: ${tableObjects} Iceberg objects stay plaintext; ${remedy}\n`)
      }
      if (left > 0) throw new OperatingError('refused', leftText(applied, key))
      if (json || keyring.isEncryptedOnly) return
      await io.out.write(`once all stores are closed, add a line ${ENCRYPTED_ONLY} to the keys\n`)
    })
