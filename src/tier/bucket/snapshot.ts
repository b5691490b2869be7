// Cluster snapshots hold topics, their settings and committed group offsets. They are uploaded
// periodically so that the bucket alone can rebuild the cluster. A restore uses the newest intact
// snapshot, and a few older ones are kept. This file treats the contents as opaque bytes.
//
//   Inside the envelope of object-envelope.ts: creation time i64 ms · cluster id · metadata
//   · group records { key · value }… · in format 2, the gateways' policy
//
// Strings and byte arrays start with a uvarint length. A value stores length + 1, or 0 for null.
import { hex } from '../../base/bytes.ts'
import { FormatError } from '../../base/errors.ts'
import type { Reader } from '../../base/reader.ts'
import type { Writer } from '../../base/writer.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { listUnordered } from './bulk-operations.ts'
import { META_PREFIX } from '../keys.ts'
import {
  encodeEnvelope,
  decodeEnvelope,
  envelopeVersion,
  type EnvelopeFormat,
} from '../object-envelope.ts'

/** A record of the topic that holds the groups' offsets. */
export interface GroupState {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

/** The content of a snapshot. */
export interface ClusterSnapshot {
  /** Wall time in ms. */
  readonly madeMs: number
  readonly clusterId: string
  /** The encoded metadata image. */
  readonly metadata: Uint8Array
  readonly groups: readonly GroupState[]
  /** The access rules of a secured cluster. Gateways that cannot enforce them refuse the format. */
  readonly policy?: Uint8Array
}

const FORMAT: EnvelopeFormat = { name: 'a snapshot', magic: 0x53544d53, version: 2 } // "STMS"
/** Number of snapshots to retain. */
const SNAPSHOTS_MAX = 5

/** Writes a list of group records. */
export function writeGroups(to: Writer, groups: readonly GroupState[]): void {
  to.uvarint(groups.length)
  for (const { key, value } of groups) {
    to.uvarint(key.length)
    to.raw(key)
    to.uvarint(value === null ? 0 : value.length + 1)
    if (value !== null) to.raw(value)
  }
}

/** Reads a list of group records into new memory. Throws FormatError if it is damaged. */
export function readGroups(from: Reader): GroupState[] {
  const count = from.uvarint()
  if (count * 2 > from.left) throw new FormatError('A snapshot has an impossible count')
  return Array.from({ length: count }, (): GroupState => {
    const key = new Uint8Array(from.raw(from.uvarint()))
    const length = from.uvarint()
    return { key, value: length === 0 ? null : new Uint8Array(from.raw(length - 1)) }
  })
}

/** Encodes a snapshot as an object. */
export function encodeClusterSnapshot(crypto: Crypto, snapshot: ClusterSnapshot): Uint8Array {
  const { policy } = snapshot
  return encodeEnvelope(crypto, { ...FORMAT, version: policy ? 2 : 1 }, 4096, (to) => {
    const bytes = (value: Uint8Array): void => {
      to.uvarint(value.length)
      to.raw(value)
    }
    to.int64(snapshot.madeMs)
    bytes(new TextEncoder().encode(snapshot.clusterId))
    bytes(snapshot.metadata)
    writeGroups(to, snapshot.groups)
    if (policy) bytes(policy)
  })
}

/**
 * Reads a snapshot. Throws FormatError when it is damaged, `refused` when a newer version wrote it.
 */
export function decodeClusterSnapshot(crypto: Crypto, bytes: Uint8Array): ClusterSnapshot {
  const from = decodeEnvelope(crypto, FORMAT, bytes)
  const readCopy = (length: number): Uint8Array => new Uint8Array(from.raw(length))
  const madeMs = from.int64()
  const clusterId = from.text(from.uvarint())
  const metadata = readCopy(from.uvarint())
  const groups = readGroups(from)
  const policy = envelopeVersion(bytes) < 2 ? null : readCopy(from.uvarint())
  if (from.left > 0) throw new FormatError('A snapshot has bytes left over')
  return { madeMs, clusterId, metadata, groups, ...(policy && { policy }) }
}

const KEY = /^meta\/(\d{20})-[0-9a-f]{16}\.snap$/

/** Keys of all snapshots, the newest last. */
export async function listSnapshots(store: ObjectStore): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of listUnordered(store, META_PREFIX)) {
    if (KEY.test(key)) keys.push(key)
  }
  return keys.sort()
}

/** Uploads a snapshot with the next sequence number and deletes the oldest. Returns its key. */
export async function putSnapshot(
  store: ObjectStore,
  crypto: Crypto,
  snapshot: ClusterSnapshot,
): Promise<string> {
  const before = await listSnapshots(store)
  const last = Number(KEY.exec(before.at(-1) ?? '')?.[1] ?? 0)
  const sequence = String(last + 1).padStart(20, '0')
  const key = `${META_PREFIX}${sequence}-${hex(crypto.randomBytes(8))}.snap`
  const bytes = encodeClusterSnapshot(crypto, snapshot)
  await store.put(key, bytes, { condition: { kind: 'absent' } })
  const old = before.filter((_, i) => i + SNAPSHOTS_MAX <= before.length)
  if (old.length > 0) await store.delete(old)
  return key
}

/** Returns the newest intact snapshot, or null. Calls `onCorrupt` for each one it skips. */
export async function newestSnapshot(
  store: ObjectStore,
  crypto: Crypto,
  onCorrupt: (key: string, error: FormatError) => void,
): Promise<ClusterSnapshot | null> {
  for (const key of (await listSnapshots(store)).reverse()) {
    const found = await store.get(key)
    if (found === null) continue
    try {
      return decodeClusterSnapshot(crypto, found.bytes)
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      onCorrupt(key, error)
    }
  }
  return null
}

/** Copies the newest intact snapshot to another store, unless that store is up to date. */
export async function copySnapshot(
  from: ObjectStore,
  to: ObjectStore,
  crypto: Crypto,
): Promise<void> {
  const found = await newestSnapshot(from, crypto, () => undefined)
  if (found === null) return
  const existing = await newestSnapshot(to, crypto, () => undefined)
  // The source decides which is the newest. Its clock may have gone back.
  if (existing?.madeMs !== found.madeMs) await putSnapshot(to, crypto, found)
}
