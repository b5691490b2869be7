// Two ways to the same answer. The second is taken when the first one has nothing, and as well when
// that is late; the first good answer counts, and the other way is given up.
import type { Clock } from '../../src/ports/clock.ts'
import type { Call } from '../../src/ports/upstream.ts'

/** Two ways to an answer. */
export interface Ways<T> {
  /** Null says that it is for the second to answer. */
  first(call: Call): Promise<T | null>
  second(call: Call): Promise<T>
  /** How long the first may take before the second is asked as well, in ms. */
  readonly patienceMs: number
  /** Told when the second has answered while the first had not. */
  wasLate(): void
  /** Takes what comes when there is an answer already. */
  drop(late: T | null): void
}

/**
 * The first good answer; null when the first way has none and the second was not asked. Throws what
 * the first throws, or the second when the first has nothing.
 */
export function eitherOf<T>(
  clock: Pick<Clock, 'after'>,
  call: Call,
  ways: Ways<T>,
): Promise<T | null> {
  const { promise, resolve, reject } = Promise.withResolvers<T | null>()
  const enough = new AbortController()
  const { signal } = call
  const both = signal === undefined ? enough.signal : AbortSignal.any([signal, enough.signal])
  const asked: Call = { ...call, signal: both }
  let isOver = false
  /** What the second has failed with, while the first is still asked. */
  let failure: unknown = null
  let isSecondAsked = false
  let isFirstOver = false
  const end = (settle: () => void): void => {
    if (isOver) return
    isOver = true
    cancel()
    settle()
    enough.abort()
  }
  const cancel = clock.after(ways.patienceMs, () => {
    isSecondAsked = true
    ways.second(asked).then(
      (answer) => {
        if (isOver) ways.drop(answer)
        else if (!isFirstOver) ways.wasLate()
        end(() => resolve(answer))
      },
      (error: unknown) => {
        failure = error
        if (isFirstOver) end(() => reject(error))
      },
    )
  })
  ways.first(asked).then(
    (answer) => {
      isFirstOver = true
      if (isOver) ways.drop(answer)
      else if (answer !== null || !isSecondAsked) end(() => resolve(answer))
      else if (failure !== null) end(() => reject(failure))
    },
    (error: unknown) => end(() => reject(error)),
  )
  return promise
}
