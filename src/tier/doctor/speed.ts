// Bucket checks for performance. Throughput is measured with a multipart object, like a segment,
// and latency with sequential small requests. The results apply only to this machine and moment.
import { MiB } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Verdict } from './finding.ts'
import { listKeys, withRetry, type ProbeContext } from './context.ts'

const LARGE_MS = 300_000
const CALL_MS = 30_000
/** Size of the large object: two 8 MiB parts and an unaligned tail. */
const SIZE = 16 * MiB + 12_345
const REQUESTS = 20
/** Throughput below this produces a warning, because a 1 GiB segment would take too long. */
const BYTES_PER_SECOND_MIN = 2 * MiB

/** Checks a multipart upload and its download, and measures their throughput. */
export async function checkLarge(context: ProbeContext): Promise<Verdict> {
  const { store, prefix, clock } = context
  const key = `${prefix}large`
  const body = largeBody(context.randomBytes(MiB))
  const source = {
    size: SIZE,
    read: (from: number, to: number) => Promise.resolve(new Uint8Array(body.subarray(from, to))),
  }
  const [, upMs] = await timed(clock, () =>
    withRetry(context, LARGE_MS, (call) => store.put(key, source, call)),
  )
  const head = await withRetry(context, CALL_MS, (call) => store.head(key, call))
  if (head?.size !== SIZE) return { verdict: 'no', text: 'a multipart object is incomplete' }
  const [got, downMs] = await timed(clock, () =>
    withRetry(context, LARGE_MS, (call) => store.get(key, call)),
  )
  if (got?.bytes.length !== SIZE || got.bytes.some((byte, i) => byte !== body[i])) {
    return { verdict: 'no', text: 'a multipart object was read back corrupted' }
  }
  const [up, down] = [SIZE / (upMs / 1000), SIZE / (downMs / 1000)]
  const text = `16 MiB in parts: ${formatRate(up)} up, ${formatRate(down)} down`
  if (Math.min(up, down) >= BYTES_PER_SECOND_MIN) return { verdict: 'ok', text }
  return { verdict: 'warn', text: `${text}; an archive slower than its producers falls behind` }
}

/** Measures the latency of small puts, gets and listings. */
export async function checkLatency(context: ProbeContext): Promise<Verdict> {
  const { store, prefix, clock } = context
  const body = context.randomBytes(1024)
  const summaries: string[] = []
  const requests: Readonly<Record<string, (i: number) => Promise<unknown>>> = {
    put: (i: number) =>
      withRetry(context, CALL_MS, (call) => store.put(`${prefix}small/${i}`, body, call)),
    get: (i: number) =>
      withRetry(context, CALL_MS, (call) => store.get(`${prefix}small/${i}`, call)),
    list: () => listKeys(context, `${prefix}small/`, 50),
  }
  for (const [name, request] of Object.entries(requests)) {
    const times: number[] = []
    for (let i = 0; i < REQUESTS; i++) times.push((await timed(clock, () => request(i)))[1])
    times.sort((a, b) => a - b)
    const quantile = (share: number): string =>
      (times[Math.ceil(share * REQUESTS) - 1] ?? 0).toFixed(0)
    summaries.push(`${name} ${quantile(0.5)}/${quantile(0.95)}`)
  }
  return { verdict: 'ok', text: `p50/p95 in ms: ${summaries.join(', ')}` }
}

/** Builds a body in which each MiB starts with its index, to detect misplaced parts. */
function largeBody(block: Uint8Array): Uint8Array {
  const body = new Uint8Array(SIZE)
  for (let at = 0; at < SIZE; at += MiB) {
    body.set(block.subarray(0, Math.min(MiB, SIZE - at)), at)
    body[at] = at / MiB
  }
  return body
}

async function timed<T>(clock: Clock, task: () => Promise<T>): Promise<readonly [T, number]> {
  const startMs = clock.monotonicMs()
  const result = await task()
  return [result, Math.max(0.01, clock.monotonicMs() - startMs)]
}

const formatRate = (rate: number): string => `${(rate / 1e6).toFixed(0)} MB/s`
