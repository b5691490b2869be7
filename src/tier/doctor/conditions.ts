// Bucket checks for conditional writes, which are the archive's only fencing mechanism. Two leaders
// that are unaware of each other must not both create an object or both replace a manifest.
import { OperatingError } from '../../base/errors.ts'
import type { PutCondition, PutResult } from '../../ports/object-store.ts'
import type { Verdict } from './finding.ts'
import { listObjects, withRetry, withTimeout, type ProbeContext } from './context.ts'

const CALL_MS = 30_000
const RACERS = 10

const ABSENT = { kind: 'absent' } as const

/** Checks that exactly one of many concurrent create-if-absent puts succeeds. */
export async function checkCreates(context: ProbeContext): Promise<Verdict> {
  const key = `${context.prefix}created`
  const { winners, note } = await race(context, key, ABSENT)
  if (winners.length !== 1) return raceFailure('may only create', winners.length)
  if (!(await isWrittenBy(context, key, winners[0] ?? -1))) {
    return { verdict: 'no', text: 'the stored object is not from the winning create' }
  }
  const again = await withRetry(context, CALL_MS, (call) =>
    context.store.put(key, bodyOf(99), { condition: ABSENT, ...call }),
  )
  if (again.outcome === 'ok') return raceFailure('may only create', 2)
  return { verdict: 'ok', text: `of ${RACERS} puts that may only create one succeeded${note}` }
}

/** Checks that exactly one of many concurrent swaps succeeds and that a stale token fails. */
export async function checkSwaps(context: ProbeContext): Promise<Verdict> {
  const { store, prefix } = context
  const key = `${prefix}swapped`
  const first = await withRetry(context, CALL_MS, (call) => store.put(key, bodyOf(50), call))
  if (first.outcome !== 'ok') return { verdict: 'no', text: 'a put without a condition is refused' }
  const condition = { kind: 'match', token: first.token } as const
  const { winners, note } = await race(context, key, condition)
  if (winners.length !== 1) return raceFailure('have to match a token', winners.length)
  if (!(await isWrittenBy(context, key, winners[0] ?? -1))) {
    return { verdict: 'no', text: 'the stored object is not from the winning swap' }
  }
  const stale = await withRetry(context, CALL_MS, (call) =>
    store.put(key, bodyOf(99), { condition, ...call }),
  )
  if (stale.outcome === 'ok') return raceFailure('have to match a token', 2)
  const found = await withRetry(context, CALL_MS, (call) => store.head(key, call))
  const second = await withRetry(context, CALL_MS, (call) =>
    store.put(key, bodyOf(98), {
      condition: { kind: 'match', token: found?.token ?? '' },
      ...call,
    }),
  )
  if (second.outcome !== 'ok') {
    return { verdict: 'no', text: 'a put that matches the token of a head is refused' }
  }
  return { verdict: 'ok', text: `of ${RACERS} puts with the same token one succeeded${note}` }
}

/** Checks that put, head, get and list agree on a token. Reports whether it is content-derived. */
export async function checkTokens(context: ProbeContext): Promise<Verdict> {
  const { store, prefix } = context
  const key = `${prefix}token`
  const put = (): Promise<PutResult> =>
    withRetry(context, CALL_MS, (call) => store.put(key, bodyOf(1), call))
  const [first, second] = [await put(), await put()]
  const head = await withRetry(context, CALL_MS, (call) => store.head(key, call))
  const got = await withRetry(context, CALL_MS, (call) => store.get(key, call))
  const [listed] = await listObjects(context, key, 1)
  const tokens = [second.outcome === 'ok' ? second.token : '', head?.token, got?.token]
  const forms = new Set([...tokens, listed?.token ?? tokens[0]])
  if (forms.size !== 1) {
    const text = `put, head, get and list return different tokens: ${[...forms].join(', ')}`
    return { verdict: 'no', text }
  }
  const same = first.outcome === 'ok' && first.token === tokens[0]
  const nature = same ? 'derived from the content' : 'new with every put'
  return { verdict: 'ok', text: `tokens are ${nature}: ${String(tokens[0])}` }
}

/** Races puts under one condition. Returns the winners and a note on retriable failures. */
async function race(
  context: ProbeContext,
  key: string,
  condition: PutCondition,
): Promise<{ readonly winners: readonly number[]; readonly note: string }> {
  let busy = 0
  const winners: number[] = []
  const racers = Array.from({ length: RACERS }, async (_, racer) => {
    try {
      const put = await withTimeout(context, CALL_MS, (call) =>
        context.store.put(key, bodyOf(racer), { condition, ...call }),
      )
      if (put.outcome === 'ok') winners.push(racer)
    } catch (error) {
      if (!(error instanceof OperatingError && error.kind === 'retry')) throw error
      busy++
    }
  })
  for (const settled of await Promise.allSettled(racers)) {
    if (settled.status === 'rejected') throw settled.reason
  }
  return { winners, note: busy === 0 ? '' : `; ${busy} of the others got a retriable error` }
}

async function isWrittenBy(context: ProbeContext, key: string, racer: number): Promise<boolean> {
  const got = await withRetry(context, CALL_MS, (call) => context.store.get(key, call))
  return got?.bytes[0] === racer
}

const raceFailure = (what: string, winners: number): Verdict => ({
  verdict: 'no',
  text:
    `${winners} of ${RACERS} puts that ${what} succeeded: the store does not enforce ` +
    'conditions, and two brokers could overwrite each other; use another store or version',
})

const bodyOf = (racer: number): Uint8Array => new Uint8Array(64).fill(racer)
