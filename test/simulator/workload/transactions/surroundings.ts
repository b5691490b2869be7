// The surroundings of the transactional clients. The simulator provides them in virtual time, and
// the lane `cluster-transactions` with sockets and broker processes.
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { KafkaError } from '../../../../src/base/errors.ts'
import type { Prng } from '../../../../src/base/prng.ts'
import type { Clock } from '../../../../src/ports/clock.ts'
import { Api, type TopicRef } from '../../../broker/requests.ts'
import type { History } from '../../../history/history.ts'
import { type SimClient, isRetriable, succeeded } from '../../client.ts'
import type { TopicPlan } from '../../plan.ts'

/** A partition that transactions use. */
export interface Target {
  readonly topic: TopicRef & { readonly plan: Pick<TopicPlan, 'storage' | 'hasTombstones'> }
  readonly index: number
  /** Its name in the history. */
  readonly name: string
  /** The highest offset that DeleteRecords was asked for. */
  readonly trim: { readonly requested: number }
}

/** The parts of a run that the clients need. */
export interface Surroundings {
  readonly prng: Prng
  readonly clock: Clock
  readonly history: History
  /** Offsets are committed for the first one. */
  readonly targets: readonly Target[]
  /** The longest transaction timeout. */
  readonly timeoutMsMax: number
  /** The usual duration of a request. Delays near it cause races. */
  readonly requestMs: number
  /** The most padding in a record. */
  readonly valueBytes: number
  /** Whether a broker's clock may jump, which can end a transaction early. */
  readonly hasClockJumps: boolean
  /** Whether clients must stop after their next success. */
  isEnding(): boolean
  newClient(): SimClient
  /** Waits between two series of operations. */
  think(): Promise<void>
  backOff(failures: number): Promise<void>
  /** Tracks a task under a unique name. Its failure ends the run. */
  spawn(name: string, task: Promise<unknown>): void
  count(event: string): void
  /** Call this before a request. The result tells if the broker has surely had the newest epoch. */
  watchEpoch(broker: number, target: Target): () => boolean
}

/** A partition's leader, or the coordinator of a group or a transactional id. */
export type Destination = Target | { readonly key: string; readonly keyType: 0 | 1 }

/** Waits on the clock of the surroundings. */
export const sleep = ({ clock }: Surroundings, delayMs: number): Promise<void> =>
  new Promise((resolve) => clock.after(delayMs, resolve))

/** Whether `error` is a response with one of `codes`. */
export const hasCode = (error: unknown, ...codes: number[]): boolean =>
  error instanceof KafkaError && codes.includes(error.code)

/** A client that caches leaders and coordinators until a request fails. */
export class Router {
  readonly client: SimClient
  readonly #stage: Surroundings
  readonly #brokers = new Map<Destination, number>()

  constructor(stage: Surroundings) {
    this.#stage = stage
    this.client = stage.newClient()
  }

  /** Makes one attempt. */
  async once<T>(to: Destination, attempt: (broker: number) => Promise<T>): Promise<T> {
    const broker = this.#brokers.get(to) ?? (await this.#find(to))
    this.#brokers.set(to, broker)
    try {
      return await attempt(broker)
    } catch (error) {
      if (isRetriable(error)) this.#brokers.delete(to)
      throw error
    }
  }

  /** Repeats `attempt` after retriable errors, and throws the one that exceeds `failuresMax`. */
  async retry<T>(
    to: Destination,
    attempt: (broker: number) => Promise<T>,
    failuresMax = Infinity,
  ): Promise<T> {
    const stage = this.#stage
    for (let failures = 0, waits = 0; ;) {
      try {
        return await this.once(to, attempt)
      } catch (error) {
        if (hasCode(error, ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.UNSTABLE_OFFSET_COMMIT))
          await sleep(stage, Math.min(500, stage.requestMs * 2 ** waits++))
        else if (isRetriable(error) && failures < failuresMax) await stage.backOff(failures++)
        else throw error
      }
    }
  }

  async #find(to: Destination): Promise<number> {
    const { client } = this
    if ('topic' in to) return (await client.describe(to.topic, to.index)).leaderId
    return succeeded(await client.call(client.anyBroker(), Api.findCoordinator, 3, to)).nodeId
  }
}
