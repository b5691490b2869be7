// Packs hold records, but not their offsets. An order object therefore has the batches that one
// broker's diskless partitions have lately committed, as their logs store them. Only a restore uses
// it (tails.ts). Its key has the era of the oldest pack to which it points.
//
//   order/<restores>/<era>-<time>-<nonce>
//   Inside the envelope of object-envelope.ts:
//   pieces { topic id 16 · partition · epoch · log start · end · length · batches }…
//
// The numbers are unsigned varints.
import { hex } from '../../../base/bytes.ts'
import { FormatError } from '../../../base/errors.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { batchLength } from '../../../record/header.ts'
import { isPlaceholder, pointerOf, type PackId } from '../../../record/placeholder.ts'
import { listAll, listUnordered } from '../../../tier/bucket/bulk-operations.ts'
import { ORDER_PREFIX, type ArchiveIdentity } from '../../../tier/keys.ts'
import {
  decodeEnvelope,
  encodeEnvelope,
  type EnvelopeFormat,
} from '../../../tier/object-envelope.ts'
import { positionsIn } from './expand.ts'

/** Consecutive batches of one partition. A piece without any tells of a new log start. */
export interface Piece extends ArchiveIdentity {
  /** The epoch of the leader that wrote it. */
  readonly epoch: number
  readonly logStart: number
  /** Exclusive end offset. */
  readonly end: number
  readonly stored: Uint8Array
}

/** The fields of an order object's key. */
export interface OrderName {
  readonly restores: number
  readonly era: number
  /** Unix milliseconds. */
  readonly atMs: number
}

type ListedOrder = OrderName & { readonly key: string }

/** A store and the means to check its objects. */
export interface OrderPorts {
  readonly store: ObjectStore
  readonly crypto: Crypto
}

const FORMAT: EnvelopeFormat = { name: 'an order object', magic: 0x53544f52, version: 1 } // "STOR"
const KEY = /^order\/(\d+)\/(\d+)-(\d+)-[0-9a-f]{16}/

const padded = (value: number, digits: number): string => String(value).padStart(digits, '0')

const orderPrefix = (restores: number): string => `${ORDER_PREFIX}${padded(restores, 5)}/`

/** A marker under this key says that a life's ordered batches are archived or set aside. */
export const savedKey = (restores: number): string => `${orderPrefix(restores)}saved`

/** Writes that marker. It has one byte, because an empty object would count as plaintext. */
export async function putSaved(store: ObjectStore, restores: number): Promise<void> {
  await store.put(savedKey(restores), new Uint8Array(1))
}

/** Returns a view of each batch. Throws `corrupt` like `positionsIn`. */
export const batchesIn = (stored: Uint8Array): Uint8Array[] =>
  Array.from(positionsIn(stored), (at) => stored.subarray(at, at + batchLength(stored, at)))

/** Yields the pack of each placeholder. */
export function* packsIn(pieces: readonly Piece[]): Generator<PackId> {
  for (const { stored } of pieces)
    for (const at of positionsIn(stored)) if (isPlaceholder(stored, at)) yield pointerOf(stored, at)
}

/** Builds an order object in the current `era`. */
export function encodeOrder(
  crypto: Crypto,
  { restores, era, atMs }: OrderName,
  pieces: readonly Piece[],
): { readonly key: string; readonly bytes: Uint8Array } {
  let oldest = era
  for (const pack of packsIn(pieces)) oldest = Math.min(oldest, pack.era)
  const name = `${padded(oldest, 10)}-${padded(atMs, 14)}-${hex(crypto.randomBytes(8))}`
  const bytes = encodeEnvelope(crypto, FORMAT, 4096, (to) => {
    for (const { topicId, partition, epoch, logStart, end, stored } of pieces) {
      to.uuid(topicId)
      for (const value of [partition, epoch, logStart, end, stored.length]) to.uvarlong(value)
      to.raw(stored)
    }
  })
  return { key: orderPrefix(restores) + name, bytes }
}

/** Returns views of an object's pieces. A damaged one has none, and calls `onDamage`. */
export function decodeOrder(
  crypto: Crypto,
  bytes: Uint8Array,
  onDamage: (reason: string) => void,
): Piece[] {
  try {
    const pieces: Piece[] = []
    for (const from = decodeEnvelope(crypto, FORMAT, bytes); from.left > 0;) {
      pieces.push({
        topicId: from.uuid(),
        partition: from.uvarlong(),
        epoch: from.uvarlong(),
        logStart: from.uvarlong(),
        end: from.uvarlong(),
        stored: from.raw(from.uvarlong()),
      })
    }
    return pieces
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    onDamage(error.message)
    return []
  }
}

/** Like `decodeOrder`. An object that is gone has no pieces. */
export async function readOrder(
  { store, crypto }: OrderPorts,
  key: string,
  onDamage: (reason: string) => void,
): Promise<Piece[]> {
  const found = await store.get(key)
  return found === null ? [] : decodeOrder(crypto, found.bytes, onDamage)
}

function* parsed(key: string): Generator<ListedOrder> {
  const [, restores, era = 0, atMs = 0] = KEY.exec(key)?.map(Number) ?? []
  if (restores !== undefined) yield { key, restores, era, atMs }
}

/** Yields the order objects by life and era. */
export async function* listOrders(
  store: ObjectStore,
  ofLife?: number,
): AsyncGenerator<ListedOrder> {
  const prefix = ofLife === undefined ? ORDER_PREFIX : orderPrefix(ofLife)
  for await (const { key } of listAll(store, prefix)) yield* parsed(key)
}

/** Returns the order objects by life and era, in whichever order the store lists them. */
export async function allOrders(store: ObjectStore): Promise<ListedOrder[]> {
  const keys: string[] = []
  for await (const { key } of listUnordered(store, ORDER_PREFIX)) keys.push(key)
  return keys.sort().flatMap((key) => [...parsed(key)])
}
