// A `read_committed` consumer. It reads from the leader or from any follower, and sometimes seeks
// into the past. It also reads groups' offsets.
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { OperatingError } from '../../../../src/base/errors.ts'
import { Api } from '../../../broker/requests.ts'
import { Violation } from '../../../support/violation.ts'
import { isRetriable, succeeded } from '../../client.ts'
import { pick } from '../../plan.ts'
import { unpadded } from '../consumer.ts'
import { type Page, fetchCommitted } from './committed.ts'
import type { Group } from './session.ts'
import { Router, type Surroundings, type Target, hasCode } from './surroundings.ts'

const POLLS_MAX = 6

/** Reads one partition. */
export class CommittedReader {
  readonly #stage: Surroundings
  readonly #target: Target
  readonly #name: string
  readonly #router: Router
  #position = 0
  /** Without a seek the history has no position, so the checker sees what a poll has left out. */
  #hasSought = true

  constructor(
    stage: Surroundings,
    target: Target,
    name: string,
    router: Router = new Router(stage),
  ) {
    this.#stage = stage
    this.#target = target
    this.#name = name
    this.#router = router
  }

  get position(): number {
    return this.#position
  }

  seek(position: number): void {
    this.#position = position
    this.#hasSought = true
  }

  /** Follows the partition and the offsets of `groups` until the run ends. */
  async follow(groups: readonly Group[]): Promise<void> {
    const stage = this.#stage
    const { prng } = stage
    const past = new CommittedReader(stage, this.#target, `${this.#name} in the past`, this.#router)
    while (!stage.isEnding()) {
      for (let left = prng.between(1, POLLS_MAX); left > 0; left--) {
        await this.poll({ maxWaitMs: pick(prng, [0, 100, 500]), isFromAny: prng.chance(0.4) })
        if (groups.length > 0) await this.#peek(pick(prng, groups))
      }
      past.seek(Math.floor(prng.float() * this.#position))
      for (let left = prng.below(4); left > 0; left--)
        await past.poll({ maxBytes: pick(prng, [1, 1000, 20_000]), isFromAny: prng.chance(0.4) })
      await stage.think()
    }
    this.#router.client.disconnect()
  }

  /** Polls once, with retries. */
  poll(options: PollOptions = {}): Promise<Page> {
    return this.#router.retry(this.#target, async (leader) => {
      const { client } = this.#router
      const { topic, index } = this.#target
      if (options.isFromAny !== true) return this.#fetch(leader, leader, options)
      const { replicaNodes } = await client.describe(topic, index)
      return this.#fetch(pick(this.#stage.prng, replicaNodes), leader, options).catch(
        (error: unknown) => {
          if (!isRetriable(error)) throw error
          return this.#fetch(leader, leader, options)
        },
      )
    })
  }

  /** Returns a group's offset, once no transaction is about to change it. */
  stableOffset(group: Group): Promise<number> {
    return this.#router.retry(group, (broker) => this.#fetchOffset(broker, group))
  }

  async #peek(group: Group): Promise<void> {
    try {
      await this.#router.once(group, (broker) => this.#fetchOffset(broker, group))
    } catch (error) {
      if (!isRetriable(error) && !hasCode(error, ErrorCode.UNSTABLE_OFFSET_COMMIT)) throw error
    }
  }

  async #fetchOffset(broker: number, { key }: Group): Promise<number> {
    const { topic, index, name } = this.#target
    const read = this.#stage.history.invoke(this.#name, name, { kind: 'stable-offset', group: key })
    const body = {
      groupId: key,
      topics: [{ name: topic.name, partitionIndexes: [index] }],
      requireStable: true,
    }
    const { topics } = succeeded(await this.#router.client.call(broker, Api.offsetFetch, 7, body))
    const { committedOffset: offset, metadata } = succeeded(topics[0]?.partitions[0])
    read.ok({ offset, ...(offset >= 0 && { writer: metadata ?? '' }) })
    return offset
  }

  async #fetch(broker: number, leader: number, options: PollOptions): Promise<Page> {
    const stage = this.#stage
    const target = this.#target
    const { transaction, maxWaitMs = 0, maxBytes: partitionMaxBytes = 1 << 20 } = options
    const from = this.#position
    const isCurrent = stage.watchEpoch(broker, target)
    const poll = stage.history.invoke(this.#name, target.name, {
      kind: 'poll',
      ...(this.#hasSought && { from }),
      ...(transaction !== undefined && { transaction }),
    })
    const request = { broker, from, maxWaitMs, partitionMaxBytes }
    const page = await fetchCommitted(this.#router.client, target, request).catch(
      (error: unknown) => {
        if (!hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)) throw error
        return this.#reset(leader, broker === leader && isCurrent())
      },
    )
    const { records, stableEnd } = page
    if (stableEnd > page.highWatermark || (records.at(-1)?.offset ?? -1) >= stableEnd)
      throw new Violation(`INV-31: ${this.#name} read beyond the last stable offset ${stableEnd}`)
    poll.ok({ records: unpadded(records), stableEnd })
    if (records.length > 0 && broker !== leader) stage.count('committed read from a follower')
    this.#position = page.next
    this.#hasSought = false
    return page
  }

  /** Moves past deleted records. A follower or a deposed leader may lack others too. */
  async #reset(leader: number, isCertain: boolean): Promise<never> {
    const { topic, index, name, trim } = this.#target
    const from = this.#position
    if (from < trim.requested)
      this.seek(
        Math.max(from, await this.#router.client.offsetFrom(leader, topic, 'earliest', index)),
      )
    else if (isCertain) throw new Violation(`INV-30: offset ${from} of ${name} is out of range`)
    throw new OperatingError('retry', 'The offset is out of range')
  }
}

interface PollOptions {
  /** The transaction that processes the records. */
  readonly transaction?: string
  readonly maxWaitMs?: number
  readonly maxBytes?: number
  /** Whether to try a random replica first. */
  readonly isFromAny?: boolean
}
