// Fills a bucket through a broker's HTTP routes, for tests of what a gateway then says about it.
// Browser tests use it too, so it imports no server code.
import { expect, vi } from 'vitest'
import type { ArchivePage, IntakeReport } from '../../../edge/inventory/types.ts'

export const WAIT = { timeout: 60_000, interval: 100 }
export const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

/** Sends a request as a user with all rights. */
export type Send = (...request: [string, unknown?, Record<string, string>?]) => Promise<Response>

async function jsonOf<T>(response: Response, status = 200): Promise<T> {
  const text = await response.text()
  expect(response.status, text).toBe(status)
  return JSON.parse(text) as T
}

/** Returns every page of a list of archives. `path` has a query. */
export async function pagesOf(send: Send, path: string): Promise<ArchivePage[]> {
  const pages = [await jsonOf<ArchivePage>(await send(`GET ${path}`))]
  for (let next; typeof (next = pages.at(-1)?.next) === 'string';) {
    pages.push(await jsonOf<ArchivePage>(await send(`GET ${path}&cursor=${next}`)))
  }
  return pages
}

/** Creates a topic, and produces `values` to each of its partitions. */
export async function fill(
  send: Send,
  topic: string,
  shape: { partitions: number; settings: Record<string, string> },
  values: readonly string[],
): Promise<void> {
  await jsonOf(await send(`PUT /v1/topics/${topic}`, shape), 201)
  for (const value of values) {
    const records = Array.from({ length: shape.partitions }, (_, partition) => ({
      partition,
      value,
    }))
    await jsonOf(await send(`POST /v1/topics/${topic}/records`, records))
  }
}

/** Waits until a store has this many records of a topic. */
export const untilStored = (send: Send, topic: string, records: number, store = 'main') =>
  vi.waitFor(async () => {
    const pages = await pagesOf(send, `/v1/bucket/topics/${topic}?store=${store}`)
    const partitions = pages.flatMap((page) => page.partitions)
    expect(partitions.reduce((sum, one) => sum + one.records, 0)).toBe(records)
  }, WAIT)

/** Makes the broker reject an intake object. `send` goes to a gateway with a store and brokers. */
export async function reject(send: Send, topic: string): Promise<void> {
  const as = (epoch: string) => ({
    'producer-id': 'p',
    'producer-epoch': epoch,
    'producer-seq': '0',
  })
  const produce = `POST /v1/topics/${topic}/records?partition=0`
  await jsonOf(await send(produce, { value: 'new' }, as('2')))
  await jsonOf(await send(`${produce}&mode=intake`, { value: 'old' }, as('1')), 202)
  await vi.waitFor(async () => {
    const report = await jsonOf<IntakeReport>(await send(`GET /v1/bucket/intake?topic=${topic}`))
    expect(report).toMatchObject({ waiting: [], rejections: [{ requests: 1 }] })
  }, WAIT)
}
