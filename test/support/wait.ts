// The loop that waits for a condition, in real or in simulated time, and its three forms. Lanes use
// it too, so it imports nothing. It uses the global timers, which a simulation may replace.

/** The time in which a wait passes. A simulated cluster is one. */
interface Time {
  readonly nowMs: number
  sleep(delayMs: number): Promise<void>
}

/** How to wait. */
export interface Patience {
  /** Defaults to real time. */
  readonly time?: Time
  /** Defaults to 90 seconds. */
  readonly limitMs?: number
  /** The pause between two polls. A function gets the duration of the last poll. */
  readonly everyMs?: number | ((pollMs: number) => number)
  /** Makes the error of a timeout from a description of the last poll. */
  readonly failure?: (last: string) => Error
}

const REAL_TIME: Time = {
  get nowMs() {
    return Date.now()
  },
  sleep: (delayMs) => new Promise((resolve) => setTimeout(resolve, delayMs)),
}

/** Returns the first result of `ask` that passes `isDone`, or the last one at the time limit. */
async function poll<T>(
  ask: () => T | Promise<T>,
  isDone: (value: T) => boolean,
  { time = REAL_TIME, limitMs = 90_000, everyMs = 5 }: Patience,
): Promise<[isDone: boolean, value: T]> {
  for (const deadlineMs = time.nowMs + limitMs; ;) {
    const askedMs = time.nowMs
    const value = await ask()
    if (isDone(value)) return [true, value]
    // A busy machine can stall a poll, so in real time the last one begins after the deadline.
    if ((time === REAL_TIME ? askedMs : time.nowMs) > deadlineMs) return [false, value]
    await time.sleep(typeof everyMs === 'number' ? everyMs : everyMs(time.nowMs - askedMs))
  }
}

const timeout = (what: string, last: string, { failure }: Patience): Error =>
  failure?.(last) ?? new Error(`Timed out waiting for ${what}: ${last}`)

/** Polls `ask` until its result passes `isDone`, and returns that result. */
export async function until<T>(
  ask: () => T | Promise<T>,
  isDone: (value: T) => boolean = Boolean,
  patience: Patience = {},
): Promise<T> {
  const [isReached, value] = await poll(ask, isDone, patience)
  if (isReached) return value
  throw timeout(String(isDone === Boolean ? ask : isDone), JSON.stringify(value), patience)
}

/** Polls until `pending` returns an empty list. A timeout names the first items of the list. */
export async function untilNone(
  what: string,
  pending: () => readonly unknown[] | Promise<readonly unknown[]>,
  patience: Patience = {},
): Promise<void> {
  // A costly poll must not take the CPU from the brokers that it waits for.
  const everyMs = (pollMs: number): number => 20 + Math.min(3 * pollMs, 300)
  const [isReached, items] = await poll(pending, (all) => all.length === 0, {
    everyMs,
    ...patience,
  })
  if (!isReached) throw timeout(what, items.slice(0, 8).join(', '), patience)
}

/** Repeats `attempt` until it stops throwing, and returns its result. A timeout rethrows. */
export async function eventually<T>(
  attempt: () => T | Promise<T>,
  patience: Omit<Patience, 'failure'> = {},
): Promise<T> {
  const [, [last]] = await poll(
    () => Promise.allSettled([(async () => attempt())()]),
    ([{ status }]) => status === 'fulfilled',
    { everyMs: 30, ...patience },
  )
  if (last.status === 'rejected') throw last.reason
  return last.value
}
