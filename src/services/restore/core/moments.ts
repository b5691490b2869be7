// Moments in the bucket. Each is an object with the position of every partition, and the offsets of
// groups and the states of queues at that time. cut.ts explains their use.
//
//   Inside the envelope of object-envelope.ts: time i64 ms · generation
//   · topics { id 16 · name · positions { epoch · start · stable · end · flags u8 }… }…
//   · group records, as in a snapshot
//
// Other numbers are unsigned varints. Strings and lists start with their length.
import { hex } from '../../../base/bytes.ts'
import { FormatError, isOffline } from '../../../base/errors.ts'
import type { Reader } from '../../../base/reader.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { deleteKeys, listUnordered } from '../../../tier/bucket/bulk-operations.ts'
import { readGroups, writeGroups, type GroupState } from '../../../tier/bucket/snapshot.ts'
import { MOMENTS_PREFIX } from '../../../tier/keys.ts'
import {
  decodeEnvelope,
  encodeEnvelope,
  type EnvelopeFormat,
} from '../../../tier/object-envelope.ts'
import { checkedTimes, type Position, type Positions } from './cut.ts'

/** The content of a moment. */
export interface Moment extends Positions {
  /** The cluster's restore count. */
  readonly generation: number
  readonly groups: readonly GroupState[]
}

/** A moment's object. Sequences rise even if clocks do not. */
export interface ListedMoment {
  readonly key: string
  readonly sequence: number
  readonly atMs: number
  /** Set if `atMs` is the store's time, because the controller's clock was wrong. */
  readonly isRetimed?: true
}

/** A store and the means to check its objects. */
export interface MomentPorts {
  readonly store: ObjectStore
  readonly crypto: Crypto
}

const FORMAT: EnvelopeFormat = { name: 'a moment', magic: 0x53544d4d, version: 1 } // "STMM"
const FLAG_TRANSACTIONAL = 1
const FLAG_COPIED = 2
const FLAG_ARCHIVE = 4
const KEY = /^moments\/(\d{20})-(\d{1,16})-[0-9a-f]{16}$/
const utf8 = new TextEncoder()

/** Encodes a moment as an object. */
export const encodeMoment = (crypto: Crypto, moment: Moment): Uint8Array =>
  encodeEnvelope(crypto, FORMAT, 4096, (to) => {
    to.int64(moment.atMs)
    to.uvarint(moment.generation)
    to.uvarint(moment.topics.length)
    for (const { id, name, positions } of moment.topics) {
      const text = utf8.encode(name)
      to.uuid(id)
      to.uvarint(text.length)
      to.raw(text)
      to.uvarint(positions.length)
      for (const { epoch, start, stable, end, ...is } of positions) {
        for (const value of [epoch, start, stable, end]) to.uvarlong(value)
        const copy = (is.isCopied ? FLAG_COPIED : 0) | (is.hasArchive ? FLAG_ARCHIVE : 0)
        to.uint8((is.isTransactional ? FLAG_TRANSACTIONAL : 0) | copy)
      }
    }
    writeGroups(to, moment.groups)
  })

/** Throws FormatError if the moment is damaged, and `refused` if a newer version wrote it. */
export function decodeMoment(crypto: Crypto, bytes: Uint8Array): Moment {
  const from = decodeEnvelope(crypto, FORMAT, bytes)
  const atMs = from.int64()
  const generation = from.uvarint()
  const topics = readList(from, () => ({
    id: from.uuid(),
    name: from.text(from.uvarint()),
    positions: readList(from, readPosition),
  }))
  const groups = readGroups(from)
  if (from.left > 0) throw new FormatError('A moment has bytes left over')
  return { atMs, generation, topics, groups }
}

function readPosition(from: Reader): Position {
  const epoch = from.uvarlong()
  const start = from.uvarlong()
  const stable = from.uvarlong()
  const end = from.uvarlong()
  const flags = from.uint8()
  if (stable > end) throw new FormatError('A moment has offsets out of order')
  const isTransactional = (flags & FLAG_TRANSACTIONAL) !== 0
  const isCopied = (flags & FLAG_COPIED) !== 0
  const position = { epoch, start, stable, end, isTransactional, isCopied }
  return (flags & FLAG_ARCHIVE) === 0 ? position : { ...position, hasArchive: true }
}

function readList<T>(from: Reader, read: (from: Reader) => T): T[] {
  const length = from.uvarint()
  if (length > from.left) throw new FormatError('A moment has an impossible count')
  return Array.from({ length }, () => read(from))
}

/** Lists all moments by sequence, the newest last. */
export async function listMoments(store: ObjectStore): Promise<ListedMoment[]> {
  const listed: (ListedMoment & { readonly storedMs: number })[] = []
  for await (const { key, modifiedMs: storedMs } of listUnordered(store, MOMENTS_PREFIX)) {
    const [, sequence, atMs = 0] = KEY.exec(key)?.map(Number) ?? []
    if (sequence !== undefined) listed.push({ key, sequence, atMs, storedMs })
  }
  listed.sort((a, b) => a.sequence - b.sequence || (a.key < b.key ? -1 : 1))
  const timesMs = checkedTimes(listed)
  return listed.map(({ key, sequence, atMs: claimedMs }, at) => {
    const atMs = timesMs[at] ?? claimedMs
    return { key, sequence, atMs, ...(atMs !== claimedMs && { isRetimed: true }) }
  })
}

/** Uploads a moment as the successor of `last`. */
export async function putMoment(
  { store, crypto }: MomentPorts,
  moment: Moment,
  last: ListedMoment | undefined,
): Promise<ListedMoment> {
  const { atMs } = moment
  const sequence = (last?.sequence ?? 0) + 1
  const name = `${String(sequence).padStart(20, '0')}-${atMs}-${hex(crypto.randomBytes(8))}`
  const key = MOMENTS_PREFIX + name
  await store.put(key, encodeMoment(crypto, moment), { condition: { kind: 'absent' } })
  return { key, sequence, atMs }
}

/** Reads a moment. Returns null if it is gone or damaged, and calls `onCorrupt` for the latter. */
export async function readMoment(
  { store, crypto }: MomentPorts,
  key: string,
  onCorrupt?: (error: FormatError) => void,
): Promise<Moment | null> {
  const found = await store.get(key)
  try {
    return found && decodeMoment(crypto, found.bytes)
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    onCorrupt?.(error)
    return null
  }
}

/** Reads the newest moment. Returns null unless it is readable, and of the life `generation`. */
export async function newestMoment(ports: MomentPorts, generation: number): Promise<Moment | null> {
  const newest = (await listMoments(ports.store)).at(-1)
  if (newest === undefined) return null
  const moment = await readMoment(ports, newest.key).catch((error: unknown) => {
    if (!isOffline(error)) throw error
    return null
  })
  return moment?.generation === generation ? moment : null
}

/** Gives another store the moments of `from`, in place of its older and its `isVoid` ones. */
export async function copyMoments(
  from: ObjectStore,
  to: ObjectStore,
  isVoid?: (key: string) => Promise<boolean>,
): Promise<void> {
  const listed = await listMoments(from)
  const spare = new Map((await listMoments(to)).map((moment) => [moment.key, moment.sequence]))
  for (const { key } of listed) {
    const found = spare.delete(key) ? null : await from.get(key)
    if (found !== null) await to.put(key, found.bytes)
  }
  const newest = listed.at(-1)?.sequence ?? 0
  for (const [key, sequence] of spare)
    if (sequence >= newest && (await isVoid?.(key)) !== true) spare.delete(key)
  await deleteKeys(to, [...spare.keys()])
}
