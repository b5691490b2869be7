// The requests about entries. Keys and values travel in base64, so no URL or header can alter them.
// Every write has a condition, so it cannot replace a version that the person has not seen.
import { toBase64 } from '../../../src/base/base64.ts'
import type { Entry, Page, Value } from '../../../src/services/tables/ports/tables.ts'
import { request, url, type RequestOptions } from '../app/api.ts'
import { parsePage } from './entries.ts'

/** The Date header has whole seconds, so a smaller difference of clocks is noise. */
const SKEW_MS_MIN = 3000
let skewMs = 0

/** The server's time, by which keys expire. */
export const serverNowMs = (): number => Date.now() + skewMs

/** Reads a page from a route below the table. */
export async function readPage(
  table: string,
  route: string,
  options: RequestOptions,
): Promise<Page> {
  const response = await request(url`/v1/tables/${table}/` + route, { ...options, isRead: true })
  const measuredMs = Date.parse(response.headers.get('date') ?? '') - Date.now()
  skewMs = Math.abs(measuredMs) > SKEW_MS_MIN ? measuredMs : 0
  return parsePage(await response.text())
}

/** Returns the current version of a key, or null. */
export async function readKey(
  table: string,
  key: Uint8Array,
  signal?: AbortSignal,
): Promise<Entry | null> {
  const json = { keys: [{ base64: toBase64(key) }] }
  const [entry] = (await readPage(table, 'get', { method: 'POST', json, signal })).entries
  return entry?.values.length ? entry : null
}

/** A put, or a delete if it has no value. It replaces all siblings of `seen`. */
export interface Write {
  readonly key: Uint8Array
  /** The version that the person has seen. Null requires that the key does not exist. */
  readonly seen: Entry | null
  readonly value?: Value
  readonly ttlMs?: number | undefined
}

/** Returns false, and changes nothing, if the key is no longer as it was seen. */
export async function writeKey(table: string, write: Write): Promise<boolean> {
  const { key, seen, value, ttlMs } = write
  const change = {
    op: value ? 'put' : 'delete',
    key: { base64: toBase64(key) },
    ifRevision: seen?.revision ?? 'absent',
    ...(value && { base64: toBase64(value.bytes), contentType: value.contentType, ttlMs }),
  }
  const options = { method: 'POST', json: { changes: [change] }, allow: [412] } as const
  return (await request(url`/v1/tables/${table}/batch`, options)).ok
}
