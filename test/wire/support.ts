// Wire helpers that only tests need: the list of all APIs, and codec calls on plain byte arrays.
import { Reader } from '../../src/base/reader.ts'
import { Writer } from '../../src/base/writer.ts'
import { decode, encode } from '../../src/wire/codec.ts'
import { allMessages } from '../../src/wire/messages/all.ts'
import type { Api } from '../../src/wire/registry.ts'
import { apiOf } from '../../src/wire/registry.ts'
import type { Input, Schema } from '../../src/wire/schema.ts'

/** The API key of Produce. */
export const PRODUCE_KEY = 0
/** The API key of Fetch. */
export const FETCH_KEY = 1

/** Every registered API, in key order. */
export const apis: readonly Api[] = allMessages.flatMap(([, { key }]) => apiOf(key ?? -1) ?? [])

/** Decodes the message at the start of `bytes`. */
export const decodeBytes = <T>(schema: Schema<T>, version: number, bytes: Uint8Array): T =>
  decode(schema, version, new Reader(bytes))

/** Encodes a message into a new array. */
export function encodeBytes<T>(schema: Schema<T>, version: number, value: Input<T>): Uint8Array {
  const writer = new Writer()
  encode(schema, version, value, writer)
  return writer.copy()
}
