// The retry logic that the simulated Kafka clients share. Like real clients, they know nothing
// about faults. They cache the leader, ignore metadata with an older epoch, and refresh after an
// error.
import { OperatingError, asError } from '../../../src/base/errors.ts'
import { Violation } from '../../support/violation.ts'
import { SimClient, isRetriable } from '../client.ts'
import { pick } from '../plan.ts'
import type { Partition, Run } from '../run.ts'

/** Returns a client that bootstraps from any broker, and may still use a replaced process. */
export function blindClient({ cluster, prng, plan }: Run): SimClient {
  const hostOf = (broker: number): string => {
    const twin = cluster.replaced.find(({ id, state }) => id === broker && state === 'running')
    return (twin !== undefined && prng.chance(0.5) ? twin : cluster.machine(broker)).host
  }
  const bootstrap = (): number[] => [pick(prng, cluster.machines).id]
  const client = new SimClient(cluster.network.host('apps'), cluster.clock, bootstrap, hostOf)
  client.requestTimeoutMs = pick(prng, [1, 2, 4]) * plan.sessionMs
  if (plan.diskless && plan.racks > 0 && prng.chance(0.7))
    client.clientId = `app-${prng.uint32()},stratalog_az=rack-${prng.below(plan.racks)}`
  return client
}

/** A client's way to the leader of one partition. */
export class Route {
  readonly client: SimClient
  epoch = -1
  readonly #run: Run
  readonly #partition: Partition
  #leader = -1

  constructor(run: Run, partition: Partition) {
    this.client = blindClient(run)
    this.#run = run
    this.#partition = partition
  }

  async leader(): Promise<number> {
    if (this.#leader >= 0) return this.#leader
    const { topic, index } = this.#partition
    const { leaderId, leaderEpoch } = await this.client.describe(topic, index)
    if (leaderEpoch < this.epoch) throw new OperatingError('retry', 'The metadata is stale')
    this.epoch = leaderEpoch
    this.#leader = leaderId
    return leaderId
  }

  /** Asks for metadata without an error, as clients do on a timer. */
  refresh(): Promise<number> {
    this.#leader = -1
    return this.leader()
  }

  /** Repeats `step` until it succeeds in the last phase, or the topic is deleted. */
  async repeat(name: string, step: () => Promise<void>): Promise<void> {
    const run = this.#run
    for (let failures = 0; !this.#isDeleted();) {
      const isLast = run.phase === 'ending'
      try {
        await step()
        if (isLast) break
        failures = 0
        await run.think()
      } catch (error) {
        if (this.#isDeleted()) break
        if (error instanceof Violation) throw error
        const { message } = asError(error)
        if (!isRetriable(error))
          throw new Violation(`INV-80: ${name} got ${message}`, { cause: error })
        if (isLast) run.note('late retry', { name, message })
        this.#leader = -1
        await run.backOff(failures++)
      }
    }
    this.client.disconnect()
  }

  #isDeleted(): boolean {
    return this.#partition.topic.isDeleted
  }
}
