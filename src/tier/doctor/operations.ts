// Bucket checks for basic operations: whole and range reads, listings and clock skew. Also checks
// two optional features: cleanup of incomplete uploads, and signed URLs.
import { OperatingError } from '../../base/errors.ts'
import { sleep } from '../../flow/backoff.ts'
import type { Verdict } from './finding.ts'
import { listKeys, withRetry, type ProbeContext } from './context.ts'

const CALL_MS = 30_000
const SIZE = 10_000
/** Names whose byte order differs from directory order and locale order. */
const NAMES = ['a-b', 'a.b', 'a/b', 'a0', 'a_b', 'b/00000000000000000042-7-q.seg', 'b0']
/** Clock skew above this produces a warning. */
const CLOCK_SKEW_MS_MAX = 60_000
/** Maximum wait for a listing to reflect a change. */
const STALE_MS = 10_000
const SIGNED_MS = 60_000

const RANGES: readonly (readonly [string, number, number])[] = [
  ['inside', 100, 200],
  ['at the start', 0, 1],
  ['cut at the end', SIZE - 10, SIZE + 500],
  ['past the end', SIZE, SIZE + 1],
  ['far past the end', 5 * SIZE, 6 * SIZE],
]

/** Checks that whole and range reads return the bytes that were written. */
export async function checkRead(context: ProbeContext): Promise<Verdict> {
  const { store, prefix } = context
  const key = `${prefix}read`
  const body = context.randomBytes(SIZE)
  const put = await withRetry(context, CALL_MS, (call) => store.put(key, body, call))
  if (put.outcome !== 'ok') return no('a put without a condition is refused')
  const got = await withRetry(context, CALL_MS, (call) => store.get(key, call))
  if (got === null) return no('an object is missing after the store acknowledged its put')
  if (!same(got.bytes, body)) return no('a read returned different bytes than were written')
  const head = await withRetry(context, CALL_MS, (call) => store.head(key, call))
  if (head?.size !== SIZE) return no('a head request reports the wrong object size')
  for (const [name, from, to] of RANGES) {
    const range = { from, to }
    const part = await withRetry(context, CALL_MS, (call) => store.get(key, { range, ...call }))
    if (part === null || !same(part.bytes, body.subarray(from, to))) {
      return no(`a range ${name} comes back wrong; the store, or a proxy, does not support ranges`)
    }
  }
  const absent = await withRetry(context, CALL_MS, (call) => store.get(`${prefix}never-was`, call))
  if (absent !== null) return no('a read of a nonexistent key returned an object')
  const checksums = put.checked ? 'the store compares checksums' : 'it compares no checksums'
  return ok(`whole and range reads are correct; ${checksums}`)
}

/** Measures the skew between the store's clock and the local clock. */
export async function checkClock(context: ProbeContext): Promise<Verdict> {
  const { store, prefix, clock } = context
  const key = `${prefix}stamp`
  await withRetry(context, CALL_MS, (call) => store.put(key, new Uint8Array(1), call))
  const now = clock.wallMs()
  const head = await withRetry(context, CALL_MS, (call) => store.head(key, call))
  const stamp = head?.modifiedMs ?? -1
  if (stamp < 0) return warn('the store does not report modification times')
  const skewMs = stamp - now
  const direction = skewMs < 0 ? 'behind' : 'ahead of'
  const text = `its clock is ${formatDuration(Math.abs(skewMs))} ${direction} ours`
  if (Math.abs(skewMs) <= CLOCK_SKEW_MS_MAX) return ok(text)
  return warn(`${text}; synchronize the clocks: skew breaks signatures and shortens grace periods`)
}

/** Checks that listings are complete, sorted, and reflect puts and deletes promptly. */
export async function checkList(context: ProbeContext): Promise<Verdict> {
  const { store, prefix, clock } = context
  const listPrefix = `${prefix}list/`
  const keys = NAMES.map((name) => listPrefix + name)
  for (const key of keys) {
    await withRetry(context, CALL_MS, (call) => store.put(key, new Uint8Array(7), call))
  }
  const waitForListing = async (wanted: readonly string[]): Promise<number> => {
    const startMs = clock.monotonicMs()
    for (;;) {
      const seen = await listKeys(context, listPrefix, 1_000)
      const waitedMs = clock.monotonicMs() - startMs
      if (same(seen.toSorted(), wanted))
        return seen.length > 0 && !same(seen, wanted) ? -1 : waitedMs
      if (waitedMs > STALE_MS) return Infinity
      await sleep(clock, 200)
    }
  }
  const [first = '', ...rest] = keys
  const putMs = await waitForListing(keys)
  if (putMs < 0) return no('listings are not in byte order, which brokers need')
  if (putMs === Infinity)
    return no('a new object is not listed within 10 s; restores would miss it')
  const paged = await listKeys(context, listPrefix, 3)
  if (!same(paged, keys)) return no('a listing of several pages loses or repeats keys')
  const deletedMs = (await tryDelete(context, first)) ? await waitForListing(rest) : 0
  if (deletedMs === Infinity) return warn('a deleted object is still listed after 10 s')
  const lagMs = Math.max(putMs, deletedMs)
  if (lagMs > 2_000) {
    return warn(
      `listings are ${formatDuration(lagMs)} late; a restore may miss the newest snapshot`,
    )
  }
  return ok('in byte order, page by page; puts and deletions show at once')
}

/** Deletes a key. Returns false if the store refuses, which the delete check reports. */
async function tryDelete(context: ProbeContext, key: string): Promise<boolean> {
  try {
    await withRetry(context, CALL_MS, (call) => context.store.delete([key], call))
    return true
  } catch (error) {
    if (error instanceof OperatingError && error.kind === 'refused') return false
    throw error
  }
}

/** Checks that incomplete uploads can be listed for cleanup. */
export async function checkUploads(context: ProbeContext): Promise<Verdict> {
  const { store, prefix } = context
  const drop = store.dropUploads?.bind(store)
  if (drop === undefined) return ok('the store discards incomplete uploads itself')
  try {
    await withRetry(context, CALL_MS, (call) => drop(prefix, 0, call))
  } catch (error) {
    if (!(error instanceof OperatingError) || context.stopped.aborted) throw error
    return warn(`${error.message}; until then, uploads interrupted by a crash are billed`)
  }
  return ok('incomplete uploads can be listed and aborted')
}

/** Checks that a signed URL can be created and read. */
export async function checkUrl(context: ProbeContext): Promise<Verdict> {
  const { store, prefix, readUrl } = context
  const sign = store.sign?.bind(store)
  if (sign === undefined) return ok('optional; this store or these credentials cannot sign')
  const key = `${prefix}signed`
  const body = context.randomBytes(100)
  await withRetry(context, CALL_MS, (call) => store.put(key, body, call))
  try {
    const url = await sign(key, SIGNED_MS)
    if (readUrl === undefined) return ok('URLs are signed; reading them was not tested')
    const { status, bytes } = await readUrl(url)
    if (status === 200 && same(bytes, body)) return ok('a signed URL reads without credentials')
    return warn(`a signed URL is answered with ${status}; check the bucket policy`)
  } catch (error) {
    if (!(error instanceof OperatingError) || context.stopped.aborted) throw error
    return warn(error.message)
  }
}

const same = <T>(a: ArrayLike<T>, b: ArrayLike<T>): boolean => {
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

function formatDuration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${Math.round(ms / 3_600_000)} h`
}

const ok = (text: string): Verdict => ({ verdict: 'ok', text })
const warn = (text: string): Verdict => ({ verdict: 'warn', text })
const no = (text: string): Verdict => ({ verdict: 'no', text })
