// Keeps a lagging metadata image from causing final errors. A client may create a topic through one
// broker and use it through another at once. It may also bring an offset from the new leader to one
// that does not know yet that it was replaced. Clients do not retry a 404 or a 416, so the broker
// catches up with the metadata log before it sends either.
import { ErrorCode } from '../../base/error-codes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { Clock } from '../../ports/clock.ts'
import { hasCode } from './partition-lookup.ts'

/** Time limit of one catch-up. It covers the election of a controller. */
const CATCH_UP_MS = 3_500

/** Catches up on demand, with at most one request to the controller in flight. */
export class FreshImage {
  readonly #source: Pick<ClusterMember, 'image' | 'catchUp'>
  readonly #clock: Clock
  #running: Promise<unknown> = Promise.resolve()
  /** Shared by the callers that arrived after the running request began. */
  #next: Promise<void> | null = null

  constructor(source: Pick<ClusterMember, 'image' | 'catchUp'>, clock: Clock) {
    this.#source = source
    this.#clock = clock
  }

  /** Resolves once the image has all earlier changes. Throws `retry` without a controller. */
  async catchUp(): Promise<void> {
    if (this.#source.image().isAlone) return
    if (this.#next === null) {
      this.#next = this.#running.then(() => this.#request())
      this.#running = this.#next.catch(() => undefined)
    }
    return this.#next
  }

  /** Runs `attempt`, and once more if its error may stem from an outdated image. */
  async confirm<T>(attempt: () => Promise<T>): Promise<T> {
    const { version } = this.#source.image()
    try {
      return await attempt()
    } catch (error) {
      const { UNKNOWN_TOPIC_OR_PARTITION, OFFSET_OUT_OF_RANGE } = ErrorCode
      if (!hasCode(error, UNKNOWN_TOPIC_OR_PARTITION, OFFSET_OUT_OF_RANGE)) throw error
      await this.catchUp()
      if (this.#source.image().version === version) throw error
      return attempt()
    }
  }

  async #request(): Promise<void> {
    this.#next = null
    try {
      await this.#source.catchUp(this.#clock.monotonicMs() + CATCH_UP_MS)
    } catch (error) {
      const text = 'This broker cannot reach the controller: try another broker, or again later'
      throw new OperatingError('retry', text, error)
    }
  }
}
