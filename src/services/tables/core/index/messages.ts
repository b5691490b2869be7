// The messages between the main thread and the host of the indexes. A message is a list of calls or
// of replies. Cloning an array of bytes costs microseconds, so the keys of a get travel in one
// array, and so do its rows.
import type { OperatingErrorKind } from '../../../../base/errors.ts'
import { Reader } from '../../../../base/reader.ts'
import { KiB } from '../../../../base/units.ts'
import { Writer } from '../../../../base/writer.ts'
import type { SqlFolder } from '../../ports/sql.ts'

/** The start of a host's thread. Without `files`, the indexes are in memory. */
export interface HostOptions {
  readonly files: SqlFolder | null
  readonly limits: { readonly connectionsMax?: number }
}

/** A call of an index, or of the engine if `name` is empty. */
export interface Call {
  readonly id: number
  readonly name: string
  readonly method: string
  readonly values: readonly unknown[]
  /** The number of this index's updates that the caller has seen fail. */
  readonly failures: number
}

/** The outcome of a call. Replies come in any order. */
export interface Reply {
  readonly id: number
  readonly value?: unknown
  readonly error?: { readonly kind: OperatingErrorKind; readonly message: string }
}

/** Sends a message, and gives up the buffers in `transfer`. */
export type Post<Item> = (items: Item[], transfer: ArrayBuffer[]) => void

/** Smaller buffers are cloned faster than they are transferred. */
const TRANSFER_BYTES_MIN = 16 * KiB

/** Lists the buffer of `bytes` for transfer, if it is worth it. Nothing else may use it. */
export function offer(bytes: unknown, transfer: ArrayBuffer[]): void {
  if (!(bytes instanceof Uint8Array) || bytes.length < TRANSFER_BYTES_MIN) return
  transfer.push(bytes.buffer as ArrayBuffer)
}

/** Copies arrays into one. */
export function pack(parts: readonly (Uint8Array | null)[]): Uint8Array {
  const writer = new Writer(parts.reduce((sum, part) => sum + 4 + (part?.length ?? 0), 0))
  for (const part of parts) {
    writer.int32(part?.length ?? -1)
    if (part !== null) writer.raw(part)
  }
  return writer.bytes()
}

/** Returns views of the arrays that `pack` has copied. */
export function unpack(bytes: Uint8Array): (Uint8Array | null)[] {
  const parts: (Uint8Array | null)[] = []
  for (const reader = new Reader(bytes); reader.left > 0;) {
    const length = reader.int32()
    parts.push(length < 0 ? null : reader.raw(length))
  }
  return parts
}

/** The reply to a get. `locks` is empty if no key is locked. */
export interface Bodies {
  readonly packed: Uint8Array
  readonly locks: readonly number[]
}
