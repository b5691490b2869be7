// One history of a cluster: its machines, and the records that it has acknowledged. A fork copies
// the disks to other machines, which share the bucket and cannot reach the first ones.
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { copyBucket, type Copied } from '../../../src/cli/commands/tier/mirror.ts'
import type { Outcome } from '../../../src/cluster/decision.ts'
import { ClusterAction } from '../../../src/wire/cluster-admin.ts'
import { Api } from '../../broker/authorization/secured.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { isRetriable, succeeded } from '../client.ts'
import type { SimCluster } from '../cluster.ts'
import { TOOLS } from '../records.ts'

/** An acknowledged record in partition 0 of a topic. */
export interface Acked {
  readonly topic: TopicRef
  readonly offset: number
  readonly value: string
  readonly atMs: number
}

/** The state that all lines share. */
export interface Family {
  topics: TopicRef[]
  /** The values that any line has acknowledged, and nobody has deleted. */
  readonly kept: Set<string>
  count: number
  /** Further traffic, and its observer. */
  services?: { write(line: Line): Promise<void>; watch(line: Line): void }
}

/** Finds the values of a family in records. Checksums and ids can look like a bare value. */
export const valuesIn = (bytes: Uint8Array): string[] =>
  [
    ...Buffer.from(bytes)
      .toString('latin1')
      .matchAll(/(.)(<\d+>)\0/gs),
  ]
    .filter(([, length = '', value = '']) => length.charCodeAt(0) === 2 * value.length)
    .map(([, , value = '']) => value)

/** One history. */
export class Line {
  readonly cluster: SimCluster
  readonly family: Family
  acked: Acked[]

  constructor(cluster: SimCluster, family: Family, acked: readonly Acked[] = []) {
    this.cluster = cluster
    this.family = family
    this.acked = [...acked]
    cluster.client.requestTimeoutMs = 20_000
  }

  /** Copies all disks at one instant. The copy is not started. */
  fork(): Line {
    const { cluster, family } = this
    const other = cluster.neighbour(`copy${family.count++}`)
    for (const machine of other.machines) {
      machine.disk = cluster.machine(machine.id).disk.copy()
      machine.bucket = cluster.machine(machine.id).bucket
    }
    const copy = new Line(other, family, this.acked)
    family.services?.watch(copy)
    return copy
  }

  /** Starts the brokers, cut off from those of `others`. */
  async start(others: readonly Line[] = []): Promise<void> {
    const { network, machines } = this.cluster
    for (const other of others.flatMap(({ cluster }) => cluster.machines))
      for (const { host } of machines) network.cut(host, other.host)
    await this.cluster.startAll()
  }

  async stop(): Promise<void> {
    await Promise.all(this.cluster.running.map((machine) => machine.stop()))
  }

  kill(): void {
    for (const machine of this.cluster.machines) machine.kill()
  }

  /** Sends one record once. Returns its error code, or -1 if the broker did not respond. */
  async send(topic: TopicRef): Promise<number> {
    const { cluster, family } = this
    const value = `<${family.count++}>`
    try {
      const { leaderId } = await cluster.client.describe(topic)
      const { errorCode, baseOffset: offset } = await cluster.client.produceTo(leaderId, topic, [
        value,
      ])
      if (errorCode !== ErrorCode.NONE) return errorCode
      this.acked.push({ topic, offset, value, atMs: cluster.nowMs })
      family.kept.add(value)
      return errorCode
    } catch (error) {
      if (!isRetriable(error)) throw error
      return -1
    }
  }

  /** Writes to all topics for a while. Returns the number of acknowledged records. */
  async write(forMs: number): Promise<number> {
    const { cluster, family } = this
    const [untilMs, before] = [cluster.nowMs + forMs, this.acked.length]
    const keepWriting = async (send: () => Promise<unknown>): Promise<void> => {
      while (cluster.nowMs < untilMs) {
        await send()
        await cluster.sleep(cluster.prng.between(50, 1200))
      }
    }
    const { topics, services } = family
    const writers = topics.map((topic) => keepWriting(() => this.send(topic)))
    if (services) writers.push(keepWriting(() => services.write(this)))
    await Promise.all(writers)
    return this.acked.length - before
  }

  /** Waits until every topic has taken a record. */
  async writeAll(): Promise<void> {
    for (const topic of this.family.topics)
      await this.cluster.until(async () => (await this.send(topic)) === ErrorCode.NONE, 90_000)
  }

  /** Throws unless the cluster serves each of `wanted` at its offset. */
  async check(wanted: readonly Acked[] = this.acked): Promise<void> {
    for (const topic of this.family.topics) {
      const records = await this.cluster.client.readAll(topic)
      const served = new Map(records.map(({ offset, value }) => [offset, value]))
      for (const { offset, value } of wanted.filter((one) => one.topic === topic)) {
        if (served.get(offset) === value) continue
        throw new Error(
          `INV-110: ${topic.name} has ${served.get(offset)} for ${value} at ${offset}`,
        )
      }
    }
  }

  /** Runs `tier mirror` from the cluster's first bucket. */
  mirrorTo(target: SimBucket, source: SimBucket = this.cluster.bucket): Promise<Copied> {
    const { prng, clock } = this.cluster
    const crypto = simCrypto(prng.fork(), TOOLS.crypto)
    return copyBucket({ crypto, clock, from: source.connect(), to: target.connect() }, {})
  }

  /** Runs `tier adopt`. */
  async adopt(isDryRun = false): Promise<readonly Outcome[]> {
    const { client } = this.cluster
    const action = isDryRun ? ClusterAction.PLAN_ADOPTION : ClusterAction.ADOPT
    const call = async () =>
      succeeded(await client.call(client.anyBroker(), Api.alterCluster, 0, { action }))
    return (await client.retry(call)).outcomes
  }
}
