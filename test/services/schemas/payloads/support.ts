// The schemas and requests that the tests of validation and of JSON conversions share.
import { expect } from 'vitest'
import { createCompression } from '../../../../src/platform/compression.ts'
import { createCrypto } from '../../../../src/platform/crypto.ts'
import { buildBatch, type BatchOptions, type NewRecord } from '../../../../src/record/builder.ts'
import type { Http } from '../../../edge/cluster/fixture.ts'

const tools = { crypto: createCrypto(), compression: createCompression() }

/** The setting that validates values. */
export const VALIDATED = { 'confluent.value.schema.validation': 'true' }

/** An Avro schema of orders, with further fields. */
export const order = (...fields: object[]): object => ({
  type: 'record',
  name: 'shop.Order',
  fields: [{ name: 'id', type: 'long' }, ...fields],
})

/** Sends JSON, and returns the status and the parsed body. */
export async function send(http: Http, path: string, body: unknown, init: RequestInit = {}) {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  const headers = { 'content-type': 'application/json', ...(init.headers as object) }
  const response = await http(path, { method: 'POST', body: text, ...init, headers })
  const json = JSON.parse((await response.text()) || '{}') as Record<string, unknown>
  return { ...json, status: response.status } as Record<string, unknown>
}

/** Registers a schema and returns its id. */
export async function register(
  http: Http,
  subject: string,
  schema: unknown,
  schemaType = 'AVRO',
): Promise<number> {
  const text = schemaType === 'PROTOBUF' ? schema : JSON.stringify(schema)
  const result = await send(http, `/subjects/${subject}/versions`, { schemaType, schema: text })
  expect(result).toMatchObject({ status: 200 })
  return result['id'] as number
}

/** Returns a payload with the prefix of a small schema id. */
export const framed = (id: number, ...payload: number[]): Uint8Array =>
  Uint8Array.of(0, 0, 0, 0, id, ...payload)

/** Builds a batch of values or records. */
export const batchOf = (
  items: readonly (Uint8Array | Partial<NewRecord>)[],
  options: BatchOptions = {},
): Uint8Array =>
  buildBatch(
    items.map((item) => ({
      timestampMs: 1,
      key: null,
      value: null,
      ...(item instanceof Uint8Array ? { value: item } : item),
    })),
    options,
    tools,
  )

/** Returns the text of a response. */
export const textOf = async (response: Promise<Response>): Promise<string> =>
  (await response).text()
