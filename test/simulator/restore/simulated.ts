// Runs a restore drill on a simulated cluster. Half of the seeds have faults before the disaster,
// and some others a clock that jumps. bad-day.ts restores. Requests call the gateways' routes
// directly.
import { GATEWAY_LIMITS, createGateway, type Gateway } from '../../../edge/gateway.ts'
import { standaloneDeps } from '../../../edge/standalone-gateway.ts'
import { Prng } from '../../../src/base/prng.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import type { SimClock } from '../../sim/clock.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { Violation } from '../../support/violation.ts'
import { SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'
import { BadDay } from './bad-day.ts'
import { simulateCopier } from './copier.ts'
import { drill, type Summary } from './drill.ts'
import { startProducer } from './kafka.ts'
import { drawLayout, withDiskless, type Scale } from './layout.ts'
import { type Http, type KafkaProducer, type Restore, type RestoreFixture } from './fixture.ts'

/** The sizes and times of a simulated drill. */
export const SCALE: Scale = {
  recordBytes: [0, 100, 1000],
  segmentBytes: [4096, 16_384, 1 << 20],
  uploadLagsMs: [1000, 2000, 4000],
  snapshotIntervalsMs: [200, 700, 2000],
  pausesMs: [400, 1000, 1500],
}
const FAULTS = ['kill', 'powerCut', 'pause', 'isolate', 'outage'] as const
const TIMEOUT_MS = 4000
/** The store's time of a moment is late by its rounding, the upload and a quiet interval. */
const CLOCK_MARGIN_MS = 3500
const NO_RESPONSE = { status: 0, text: 'no response' }

/** A simulated cluster as the fixture of a drill. */
export class SimFixture implements RestoreFixture {
  readonly prng: Prng
  readonly patienceMs: number
  cutMarginMs: number | null = null
  clockMarginMs = 0
  readonly #cluster: SimCluster
  readonly #gateways = new WeakMap<Broker, Gateway>()
  readonly #failed = (error: unknown): void => {
    this.#cluster.scheduler.schedule(0, () => {
      throw error
    })
  }

  constructor(cluster: SimCluster, patienceMs = 30_000) {
    this.patienceMs = patienceMs
    this.#cluster = cluster
    this.prng = cluster.prng.fork()
  }

  readonly http: Http = (path, init) => {
    const { running } = this.#cluster
    if (running.length === 0) return Promise.resolve(NO_RESPONSE)
    const { broker, clock } = pick(this.prng, running)
    const { upstream, transactor, queues, tables, schemas: registry } = broker
    const services = { upstream, transactor, queues, tables, registry }
    const gateway =
      this.#gateways.get(broker) ?? createGateway({ ...this.#ports(clock), ...services })
    this.#gateways.set(broker, gateway)
    return this.exchange(gateway.request(path, init))
  }

  wallMs(): number {
    return this.#cluster.clock.wallMs()
  }

  sleep(delayMs: number): Promise<void> {
    return this.#cluster.sleep(delayMs)
  }

  producer(transactionalId: string): Promise<KafkaProducer> {
    return startProducer(this.#cluster, transactionalId)
  }

  withBucket<T>(read: (http: Http) => Promise<T>): Promise<T> {
    const { bucket, clock } = this.#cluster
    const deps = standaloneDeps({
      ...this.#ports(clock),
      store: bucket.connect(),
      mirrors: [],
      brokers: [],
      fetch,
      auth: null,
      cacheBytes: 1 << 20,
      log: () => undefined,
      background: () => undefined,
    })
    const gateway = createGateway(deps)
    return read((path, init) => this.exchange(gateway.request(path, init)))
  }

  async destroyAfter(delayMs: number): Promise<number> {
    const cluster = this.#cluster
    const endMs = cluster.nowMs + delayMs
    const machines = cluster.running
    const wait = async (mostMs: number): Promise<boolean> => {
      await cluster.sleep(Math.max(0, Math.min(this.prng.below(mostMs), endMs - cluster.nowMs)))
      return cluster.nowMs < endMs
    }
    const hasFaults = this.prng.chance(0.5)
    this.cutMarginMs = hasFaults ? null : 1000
    if (!hasFaults && this.prng.chance(0.5)) await this.#jumpClock(endMs)
    while (hasFaults && (await wait(4000))) {
      this.#strike(machines)
      if (!(await wait(3000))) break
      cluster.heal()
      for (const machine of machines) {
        machine.resume()
        if (machine.state === 'down') machine.start().catch(this.#failed)
      }
    }
    await cluster.sleep(Math.max(0, endMs - cluster.nowMs))
    for (const machine of machines) machine.wipe()
    cluster.heal()
    return this.wallMs()
  }

  async restore(atMs: number | undefined): Promise<Restore> {
    const machine = this.#cluster.addMachine()
    const day = new BadDay(this.#cluster, this.prng.fork(), machine)
    const { cutMs, warnings } = await day.restore({ atMs, allowsLaterWrites: true })
    await machine.start()
    return { cutMs, warnings }
  }

  /** Sets the controller's clock wrong for a random part of the time up to `endMs`. */
  async #jumpClock(endMs: number): Promise<void> {
    const [cluster, prng] = [this.#cluster, this.prng]
    const wait = (): Promise<void> => cluster.sleep(prng.below(Math.max(endMs - cluster.nowMs, 1)))
    await wait()
    const controller = cluster.running.find(({ broker }) => broker.member.isController)
    const byMs = pick(prng, [-3_600_000, -60_000, 60_000, 3_600_000])
    controller?.clock.jumpWall(byMs)
    this.clockMarginMs = CLOCK_MARGIN_MS
    if (prng.chance(0.5)) return
    await wait()
    controller?.clock.jumpWall(-byMs)
  }

  #strike(machines: readonly Machine[]): void {
    const { bucket, nowMs, running } = this.#cluster
    const controller = running.find(({ broker }) => broker.member.isController)
    const victim = (this.prng.chance(0.5) ? controller : null) ?? pick(this.prng, machines)
    const fault = pick(this.prng, FAULTS)
    if (fault === 'outage') bucket.faults.window('outage', nowMs, nowMs + this.prng.below(3000))
    else if (fault === 'isolate') this.#cluster.isolate([victim.id])
    else victim[fault]()
  }

  #ports(clock: SimClock) {
    const crypto = simCrypto(this.prng.fork(), TOOLS.crypto)
    return { ...TOOLS, crypto, clock, limits: GATEWAY_LIMITS, failed: this.#failed }
  }

  /** Reads a response, unless the client times out. */
  async exchange(responding: Response | Promise<Response>): ReturnType<Http> {
    const read = async (): ReturnType<Http> => {
      const response = await responding
      return { status: response.status, text: await response.text() }
    }
    const result = await Promise.race([read(), this.sleep(TIMEOUT_MS).then(() => NO_RESPONSE)])
    // Runtimes need different numbers of microtasks for a body. A new event hides that.
    await new Promise<void>((resolve) => this.#cluster.clock.turn(resolve))
    return result
  }
}

/** Runs the drill of a seed. Every third has diskless topics. Throws a Violation. */
export async function simulateRestore(seed: number): Promise<Summary> {
  await simulateCopier(seed, (cluster) => new SimFixture(cluster))
  const prng = new Prng(seed)
  const drawn = drawLayout(prng, SCALE)
  const layout = seed % 3 === 0 ? withDiskless(prng, drawn) : drawn
  // A slow network spreads the markers of a transaction over a longer time.
  const network = { latencyMs: [0.1, pick(prng, [1, 10, 25])] as const }
  const bucket = { emptyPages: pick(prng, [0, 0.3]), shortPages: 0.3 }
  const { brokers, brokerSettings: settings } = layout
  const options = { seed, brokers, settings, network, bucket }
  return SimCluster.run(options, async (cluster) => {
    const summary = await drill(new SimFixture(cluster), layout)
    const [bug] = [...cluster.logged('background work failed'), ...cluster.logged('by a bug')]
    if (bug !== undefined) throw new Violation(`Logged bug: ${JSON.stringify(bug)}`)
    return summary
  })
}
