// Checks that no client pays for another's trouble. A seed draws hints, latencies and a series
// of troubles, one at a time, so that each delay and each error has one possible cause.
import { must } from '../../../src/base/assert.ts'
import { isBucketless } from '../../../src/cluster/decide/bucketless.ts'
import { Api, type TopicRef } from '../../broker/requests.ts'
import {
  PROMPT,
  packsOf,
  withFixture,
  zoneOf,
  type Fixture,
} from '../../services/diskless/support.ts'
import { Violation } from '../../support/violation.ts'
import { succeeded, type SimClient } from '../client.ts'
import type { Machine } from '../machine.ts'
import { pick, sample } from '../plan.ts'

const ROUNDS = 3
/** An upload, its wait for the interval, and a change of leader. */
const USUAL_MS = 1_200
const REPEAT_MS = 2_000
/** A silent store takes 15 seconds to fail a probe. */
const HAND_OVER_MS = 40_000
const SETTINGS = { 'leader.imbalance.check.interval.seconds': '5' }

interface Write {
  readonly sentMs: number
  readonly tookMs: number
  /** -1 after an error. */
  readonly offset: number
}

/** A producer without sequences or retries. It refreshes its metadata while it sends. */
class Stream {
  readonly writes: Promise<Write>[] = []
  readonly topic: TopicRef
  isRunning = true
  readonly #site: Fixture
  readonly #client: SimClient

  constructor(site: Fixture, topic: TopicRef, name: string) {
    const { cluster } = site
    this.#site = site
    this.topic = topic
    this.#client = cluster.newClient(name)
    this.#client.requestTimeoutMs = 40_000
    const zone = pick(cluster.prng, ['', ...cluster.machines.map(({ id }) => zoneOf(id))])
    this.#client.clientId = zone === '' ? name : `${name},stratalog_az=${zone}`
  }

  async run(): Promise<void> {
    const { cluster } = this.#site
    const refresher = cluster.newClient('metadata')
    refresher.clientId = this.#client.clientId
    for (let broker = -1; this.isRunning;) {
      await cluster.sleep(cluster.prng.between(20, 200))
      if (broker < 0 || cluster.prng.chance(0.3)) {
        const known = await refresher.describe(this.topic).catch(() => null)
        broker = known?.leaderId ?? broker
      }
      const sentMs = cluster.nowMs
      const sending = this.#client.produceTo(broker, this.topic, ['a'], { timeoutMs: 30_000 })
      const offset = sending.then(({ baseOffset }) => baseOffset).catch(() => -1)
      this.writes.push(
        offset.then((at) => ({ sentMs, tookMs: cluster.nowMs - sentMs, offset: at })),
      )
    }
  }

  /** Demands that the writes from `sinceMs` until now succeed within `limitMs`. */
  async demand(sinceMs: number, limitMs: number, during: string): Promise<void> {
    const writes = (await Promise.all(this.writes)).filter(({ sentMs }) => sentMs >= sinceMs)
    const bad = writes.find(({ offset, tookMs }) => offset < 0 || tookMs > limitMs)
    if (writes.length > 0 && bad === undefined) return
    throw new Violation(`INV-92: ${this.#client.clientId} got ${JSON.stringify(bad)} ${during}`)
  }

  async checkOrder(): Promise<void> {
    const offsets = (await Promise.all(this.writes)).flatMap(({ offset }) =>
      offset < 0 ? [] : offset,
    )
    const at = offsets.findIndex((offset, i) => offset <= (offsets[i - 1] ?? -1))
    if (at < 0) return
    const pair = offsets.slice(at - 1, at + 1).join(' and then ')
    throw new Violation(`INV-91: ${this.#client.clientId} got the offsets ${pair}`)
  }
}

interface BystanderFixture extends Fixture {
  /** One for each topic. */
  readonly streams: readonly Stream[]
}

const controllerOf = ({ cluster }: Fixture): Machine =>
  must(
    cluster.running.find(({ broker }) => broker.member.isController),
    'A controller',
  )

const imageOf = (site: Fixture) => controllerOf(site).broker.member.image()

const partitionsOf = (world: BystanderFixture) =>
  world.streams.map(({ topic }) => must(imageOf(world).partition(topic.topicId, 0), 'A partition'))

const epochsOf = (world: BystanderFixture): string =>
  partitionsOf(world)
    .map(({ leaderEpoch }) => leaderEpoch)
    .join()

async function demandAll(world: BystanderFixture, forMs: number, during: string, sinceMs?: number) {
  const fromMs = sinceMs ?? world.cluster.nowMs
  await world.cluster.sleep(forMs)
  await Promise.all(world.streams.map((stream) => stream.demand(fromMs, USUAL_MS, during)))
}

function demand(isTrue: boolean, text: string): void {
  if (!isTrue) throw new Violation(`INV-92: ${text}`)
}

async function within({ cluster }: Fixture, limitMs: number, text: string, holds: () => boolean) {
  await cluster.until(holds, limitMs).catch(() => demand(false, text))
}

/** Waits until each preferred replica leads, and the last upload of the trouble has ended. */
async function settle(world: BystanderFixture): Promise<void> {
  const isHome = (): boolean => partitionsOf(world).every((one) => one.leader === one.replicas[0])
  await within(world, 300_000, 'a broker does not get its partitions back', isHome)
  await world.cluster.sleep(20_000)
}

const anyLeaderOf = (world: BystanderFixture): Machine =>
  world.cluster.machine(pick(world.cluster.prng, partitionsOf(world)).leader)

async function loseStore(
  world: BystanderFixture,
  victim: Machine,
  restarts: boolean,
): Promise<void> {
  const { cluster } = world
  victim.storeLoss = pick(cluster.prng, ['refusal', 'silence'])
  if (restarts) await victim.stop().then(() => victim.start())
  // An idle broker finds out with its first upload.
  void world.client.produceTo(victim.id, world.topic, ['b']).catch(() => null)
  const isAvoided = (): boolean =>
    isBucketless(victim.broker.member.image(), victim.id) &&
    cluster.running.some(({ id, broker }) => id !== victim.id && broker.member.isController) &&
    partitionsOf(world).every(({ leader }) => leader !== victim.id)
  await within(world, HAND_OVER_MS, `broker ${victim.id} leads without its bucket`, isAvoided)
  await cluster.sleep(4000)
  const [epochs, packs] = [epochsOf(world), packsOf(world)]
  await demandAll(world, 5000, `while broker ${victim.id} lacks its bucket`)
  const isCollected = (): boolean => !packs.some((key) => cluster.bucket.peek(key) !== null)
  await within(world, 90_000, 'a broker without its bucket holds packs back', isCollected)
  // A store that returns only briefly must not get the partitions back.
  const loss = victim.storeLoss
  victim.storeLoss = null
  await cluster.sleep(cluster.prng.between(8_000, 20_000))
  demand(isAvoided(), 'a broker is trusted as soon as its store returns')
  victim.storeLoss = loss
  await cluster.sleep(10_000)
  demand(epochsOf(world) === epochs, 'leaders follow a store that comes and goes')
  victim.storeLoss = null
  await settle(world)
}

const TROUBLES = {
  async moves(world) {
    const { cluster, client, streams } = world
    const sinceMs = cluster.nowMs
    for (let moves = 0; moves < 6; moves++) {
      const { name } = pick(cluster.prng, streams).topic
      const replicas = sample(cluster.prng, [1, 2, 3], 3)
      const topics = [{ name, partitions: [{ partitionIndex: 0, replicas }] }]
      succeeded(await client.call(1, Api.alterPartitionReassignments, 0, { topics }))
      await cluster.sleep(500)
      await client.call(1, Api.electLeaders, 2, { topicPartitions: null, timeoutMs: 5000 })
      await cluster.sleep(cluster.prng.between(1000, 2000))
    }
    await demandAll(world, 1000, 'while leaders move', sinceMs)
  },

  async hungUpload(world) {
    const { cluster, streams } = world
    const sinceMs = cluster.nowMs
    cluster.bucket.faults.failNth('put', 1, pick(cluster.prng, ['hang', 'mute']), '.pack')
    await cluster.sleep(4000)
    for (const stream of streams)
      await stream.demand(sinceMs, REPEAT_MS + USUAL_MS, 'after one hung upload')
  },

  lostByController: (world) => loseStore(world, controllerOf(world), false),
  lostByLeader: (world) => loseStore(world, anyLeaderOf(world), false),
  // A restart makes the other brokers doubt that it shares their bucket.
  lostInRestart: (world) => loseStore(world, anyLeaderOf(world), true),

  async outage(world) {
    const { cluster } = world
    const epochs = epochsOf(world)
    cluster.bucket.faults.window(pick(cluster.prng, ['outage', 'silence']), cluster.nowMs)
    await cluster.sleep(cluster.prng.between(8_000, 35_000))
    cluster.bucket.faults.clear()
    await cluster.sleep(20_000)
    demand(epochsOf(world) === epochs, 'leaders move although no broker has the bucket')
  },
} satisfies Record<string, (world: BystanderFixture) => Promise<void>>

/** The name of a trouble. */
export type Trouble = keyof typeof TROUBLES

/** Runs one seed, with troubles of its own choice by default. Throws a Violation. */
export function simulateBystanders(seed: number, chosen?: readonly Trouble[]): Promise<void> {
  const bucket = { requestMs: [10, 20 + (seed % 5) * 40] } as const
  const options = { seed, bucket, settings: SETTINGS, configs: PROMPT, limitMs: 3_600_000 }
  return withFixture(options, async (site) => {
    const { cluster, client } = site
    const configs = { 'storage.mode': 'bucket', ...PROMPT }
    const streams: Stream[] = []
    for (const name of ['first', 'second']) {
      const replicas = [sample(cluster.prng, [1, 2, 3], 3)]
      streams.push(new Stream(site, await client.createTopic(name, { replicas, configs }), name))
    }
    const world = { ...site, streams }
    const running = streams.map((stream) => stream.run())
    const names = Object.keys(TROUBLES) as Trouble[]
    try {
      await demandAll(world, 3000, 'at the start')
      for (const name of chosen ??
        Array.from({ length: ROUNDS }, () => pick(cluster.prng, names))) {
        await TROUBLES[name](world)
        await demandAll(world, 3000, `after the trouble ${name}`)
      }
    } finally {
      for (const stream of streams) stream.isRunning = false
    }
    await Promise.all(running)
    for (const stream of streams) await stream.checkOrder()
  })
}
