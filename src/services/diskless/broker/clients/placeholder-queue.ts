// Sends one client's placeholders for one partition to the leader, in rounds. A round that meets a
// change of leader is repeated before the next one starts. Without sequence numbers, a client that
// repeated it would put it behind its successors.
import { sleep } from '../../../../flow/backoff.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { Placed } from '../../../../broker/policies/storage.ts'
import { isRefusal } from '../refusals.ts'

const PAUSE_MS = 25
/** A hand-over ends within a second. After these repeats the client gets the error. */
const REPEATS_MAX = 60

interface Item {
  readonly send: () => Promise<Placed>
  readonly outcome: PromiseWithResolvers<Placed>
}

const isFinal = (result: PromiseSettledResult<unknown>): boolean =>
  result.status === 'fulfilled' || !isRefusal(result.reason, 'notLed')

/** The writer's buffer bounds its length. */
export class PlaceholderQueue {
  readonly #clock: Clock
  /** The round that still takes placeholders. */
  #open: Item[] | null = null
  /** Resolves once all rounds and holds so far have ended. It never rejects. */
  #tail: Promise<unknown> = Promise.resolve()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Keeps later placeholders back until `turn` settles. */
  holdUntil(turn: Promise<unknown>): void {
    this.#open = null
    this.#tail = Promise.allSettled([this.#tail, turn]).then(() => undefined)
  }

  /** Calls `send` in its turn, and again while no broker leads. `send` must not throw. */
  add(send: () => Promise<Placed>): Promise<Placed> {
    const outcome = Promise.withResolvers<Placed>()
    if (this.#open === null) {
      const round: Item[] = (this.#open = [])
      this.#tail = this.#tail.then(() => this.#run(round))
    }
    this.#open.push({ send, outcome })
    return outcome.promise
  }

  async #run(round: Item[]): Promise<void> {
    if (this.#open === round) this.#open = null
    for (let repeats = 0; ; repeats++) {
      const results = await Promise.allSettled(round.map(({ send }) => send()))
      // Only the end of a round can be repeated in order.
      const ended = repeats < REPEATS_MAX ? results.findLastIndex(isFinal) + 1 : round.length
      for (const [i, { outcome }] of round.splice(0, ended).entries()) {
        const result = results[i]
        if (result?.status === 'fulfilled') outcome.resolve(result.value)
        else outcome.reject(result?.reason)
      }
      if (round.length === 0) return
      await sleep(this.#clock, PAUSE_MS)
    }
  }
}
