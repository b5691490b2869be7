// Converts a table's keys, values and entries to and from the gateway's JSON. Bytes are stored as
// they are, and any other value as JSON.
import { checkConditions } from '../conditions.ts'
import { bytesOf, toJson } from '../records.ts'

/** A key of 1 to 4,096 bytes. A key that is read is a string unless it is not UTF-8. */
export type Key = string | Uint8Array

/** One version of a key. */
export interface Entry<T> {
  readonly key: Key
  readonly revision: number
  /** The time of the write and of the expiry, in ms since 1970. */
  readonly timestamp: number
  readonly expires?: number
  /** The first of `values`. A stored value that is not JSON is a string or a Uint8Array. */
  readonly value: T
  /** One value, none after a deletion, or the siblings of concurrent puts. */
  readonly values: readonly T[]
  /** In a table with siblings, a write with this context replaces `values`. */
  readonly context?: string
}

/** A version that may be a deletion. */
export type Version<T> =
  | (Entry<T> & { readonly deleted?: undefined })
  | (Omit<Entry<T>, 'value'> & { readonly deleted: true; readonly value: undefined })

/** Options of a write. */
export interface WriteOptions {
  /** Overrides the table's time to live. 0 keeps the key for ever. */
  readonly ttlMs?: number | undefined
  /** The context of an earlier read, in a table with siblings. */
  readonly context?: string | undefined
  /** Replaces the media type, which is `application/json` or `application/octet-stream`. */
  readonly contentType?: string | undefined
}

/** One part of a batch. */
export type Change<T> = WriteOptions & {
  readonly key: Key
  /** Omit it for no condition. `undefined` throws a TypeError. */
  readonly ifRevision?: number | 'absent' | 'present' | undefined
} & (
    | { readonly op?: 'put'; readonly value: T }
    | { readonly op: 'delete' | 'check' }
    | { readonly op: 'increment'; readonly by?: number | string }
  )

/** The outcome of one change. */
export interface Result {
  /** The key's revision, or null if it does not exist. */
  readonly revision: number | null
  /** The sum of an increment. */
  readonly value?: number
  readonly failed?: true
}

interface ValueJson {
  readonly value?: unknown
  readonly text?: string
  readonly base64?: string
}

/** An entry in the gateway's JSON. */
export interface EntryJson extends ValueJson {
  readonly key: string | { readonly base64: string }
  readonly siblings?: readonly ValueJson[]
  readonly deleted?: true
}

/** Encodes a change. Throws a TypeError for a condition that is `undefined`. */
export function changeJson(change: Change<unknown>): object {
  const { key, value, ...rest } = change as Change<unknown> & { readonly value?: unknown }
  checkConditions(rest)
  const isBytes = value instanceof ArrayBuffer || ArrayBuffer.isView(value)
  const stored = isBytes ? (toJson(value) as object) : { value }
  return { ...rest, key: toJson(key), ...stored }
}

const valueOf = ({ value, text, base64 }: ValueJson): unknown =>
  base64 === undefined ? (text ?? value) : bytesOf({ base64 })

/** Decodes an entry. */
export function entryOf<E>(json: EntryJson): E {
  const { key, siblings, text: _text, base64: _base64, ...rest } = json
  const values = (siblings ?? (json.deleted ? [] : [json])).map(valueOf)
  return {
    key: typeof key === 'string' ? key : bytesOf(key),
    ...rest,
    value: values[0],
    values,
  } as E
}
