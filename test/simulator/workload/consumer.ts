// A consumer of one partition. It follows the leader's redirect to a replica in its rack, sometimes
// seeks back, and asks for the high watermark.
import { ErrorCode } from '../../../src/base/error-codes.ts'
import type { SeenRecord } from '../../history/history.ts'
import { Violation } from '../../support/violation.ts'
import { succeeded } from '../client.ts'
import { pick } from '../plan.ts'
import { expiredEnd } from '../run.ts'
import type { Partition, Run } from '../run.ts'
import { Route } from './route.ts'

/** Removes the padding of fetched records. */
export const unpadded = (records: readonly SeenRecord[]): SeenRecord[] =>
  records.map(({ offset, value }) => ({ offset, value: value.trimEnd() }))

/** Consumes one partition. */
export class Consumer {
  readonly #run: Run
  readonly #partition: Partition
  readonly #name: string
  readonly #route: Route
  #position = 0
  #readReplica = -1

  constructor(run: Run, partition: Partition, name: string) {
    this.#run = run
    this.#partition = partition
    this.#name = name
    this.#route = new Route(run, partition)
  }

  start(): void {
    const step = async (): Promise<void> => {
      if (this.#run.prng.chance(0.4)) await this.#readWatermark()
      await this.#poll()
    }
    this.#run.spawn(this.#name, this.#route.repeat(this.#name, step))
  }

  async #readWatermark(): Promise<void> {
    const run = this.#run
    const { topic, index, name } = this.#partition
    const leader = await this.#route.leader()
    const isCurrent = run.watchEpoch(leader, topic.topicId, index)
    const read = run.history.invoke(this.#name, name, { kind: 'watermark' })
    const offset = await this.#route.client.offsetFrom(leader, topic, 'latest', index)
    if (isCurrent() || (topic.plan.hasQuorumReads && topic.plan.replicas > 1)) read.ok({ offset })
  }

  async #poll(): Promise<void> {
    const run = this.#run
    const { prng, plan } = run
    const { topic, index, name } = this.#partition
    const leader = await this.#route.leader()
    const broker = this.#readReplica >= 0 && prng.chance(0.9) ? this.#readReplica : leader
    const isSeek = prng.chance(0.1)
    const from = isSeek ? Math.floor(prng.float() * this.#position) : this.#position
    const poll = run.history.invoke(this.#name, name, { kind: 'poll', from })
    this.#readReplica = -1
    const page = await this.#route.client.fetchFrom(broker, topic, from, {
      partition: index,
      currentLeaderEpoch: this.#route.epoch,
      maxWaitMs: pick(prng, [0, 500, 1000]),
      partitionMaxBytes: isSeek ? 1000 : 1 << 20,
      rackId: plan.racks > 0 ? 'rack-1' : '',
    })
    // Kafka's consumer returns to the leader if a follower reports this error.
    if (page.errorCode === ErrorCode.OFFSET_OUT_OF_RANGE)
      return broker === leader ? this.#reset(leader, from) : undefined
    if (page.preferredReadReplica >= 0) {
      this.#readReplica = page.preferredReadReplica
      return broker === leader ? this.#poll() : undefined
    }
    const { records, next, highWatermark, lastStableOffset } = succeeded(page)
    if (
      lastStableOffset > highWatermark ||
      // A leader reports -1 until its epoch is open.
      (highWatermark >= 0 && (records.at(-1)?.offset ?? -1) >= highWatermark)
    ) {
      throw new Violation(`INV-31: ${this.#name} read beyond the high watermark ${highWatermark}`)
    }
    poll.ok({ records: unpadded(records) })
    if (records.length > 0) run.count(broker === leader ? 'leader read' : 'follower read')
    this.#readReplica = broker === leader ? -1 : broker
    if (!isSeek) this.#position = next
  }

  async #reset(leader: number, from: number): Promise<void> {
    const { topic, index, trim } = this.#partition
    const deletedEnd = Math.max(
      trim.requested,
      expiredEnd(this.#partition, this.#run.cluster.nowMs),
    )
    if (from >= deletedEnd && topic.plan.mode !== 'available') {
      throw new Violation(
        `INV-30: offset ${from} of ${this.#name} is out of range on broker ${leader}`,
      )
    }
    if (from < this.#position) return
    this.#position = await this.#route.client.offsetFrom(leader, topic, 'earliest', index)
  }
}
