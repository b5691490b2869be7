// The state that the features of one run share: the cluster, its gateways, the topics and the
// counts. The HTTP client reaches a standalone gateway with a store, or the one in any broker.
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import { must } from '../../../src/base/assert.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import type { Prng } from '../../../src/base/prng.ts'
import { StratalogError } from '../../../src/client/client.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { HttpFixture } from '../../edge/cluster/fixture.ts'
import type { Row } from '../../services/iceberg/support.ts'
import type { SimCluster } from '../cluster.ts'
import { PackChecker } from '../diskless/packs.ts'
import { pick } from '../plan.ts'
import { readLogs, type Stored } from '../restore/contents.ts'
import type { Loss } from '../restore/drill.ts'
import { PARTITIONS } from '../restore/layout.ts'
import { SimFixture } from '../restore/simulated.ts'
import { Unavailable, call, persist, type Http, type Restore } from '../restore/fixture.ts'
import { Book } from './book.ts'
import type { Manner, Plan } from './plan.ts'

/** A restore. Tiered topics were drained and archived up to `archivedMs`. */
export type Disaster = Loss & Restore & { readonly archivedMs: number }

/** The clients and the checks of one part of the product. Each throws at a violation. */
export interface Feature {
  /** The operations that its clients repeat. */
  readonly steps?: readonly (() => Promise<unknown>)[]
  /** Starts the clients that run by themselves. */
  start?(): void
  /** Runs when the steps and faults have ended. It ends the other clients. */
  check(): Promise<void>
  /** Runs when all disks are lost. It ends the other clients. */
  lost?(): Promise<void>
  restored?(disaster: Disaster): Promise<void> | void
}

/** A topic that one feature writes, and that the others may read or change. */
export interface Topic {
  readonly name: string
  readonly isTiered: boolean
  /** Checks the rows of its Iceberg table. */
  rowProblems?(rows: readonly Row[]): Iterable<string>
}

/** The URL of the standalone gateway. */
export const GATEWAY = 'http://gateway'
/** The URL of any broker. */
export const BROKER = 'http://broker'

/** Whether an outage explains an error. */
export const isOutage = (error: unknown): boolean =>
  [KafkaError, OperatingError, Unavailable].some((kind) => error instanceof kind) ||
  (error instanceof StratalogError && [0, 404, 429, 502, 503, 504].includes(error.status))

/** One run. */
export class Fixture {
  readonly cluster: SimCluster
  readonly plan: Plan
  readonly prng: Prng
  readonly site: SimFixture
  readonly stage: HttpFixture
  /** The wall time at which the new cluster was ready. */
  readonly foundedMs: number
  readonly topics: Topic[] = []
  /** Null unless the plan has diskless topics. */
  readonly packs: PackChecker | null
  /** How often each fault, manner and checked event has happened. */
  readonly counts: Record<string, number> = {}
  /** Whether clients and connections misbehave now. */
  isRough = false
  readonly #gateway: ReturnType<HttpFixture['standalone']>

  constructor(cluster: SimCluster, plan: Plan) {
    this.cluster = cluster
    this.plan = plan
    this.packs = plan.isDiskless === true ? new PackChecker(this) : null
    this.prng = cluster.prng.fork()
    this.site = new SimFixture(cluster)
    this.foundedMs = this.site.wallMs()
    this.stage = new HttpFixture(cluster)
    // The last address is that of a restored broker.
    const brokers = Array.from({ length: plan.brokers + 1 }, (_, at) => `http://b${at + 1}:8080`)
    const fetch = this.#unreliable(this.stage.fetch)
    this.#gateway = this.stage.standalone({ store: this.stage.store(), brokers, fetch })
  }

  /** The replication factor of a new topic. */
  get replicas(): number {
    return Math.min(3, this.cluster.running.length)
  }

  /** The `fetch` of clients. */
  readonly fetch: Fetch = async (url, init) => {
    if (url.startsWith(GATEWAY)) return this.#gateway(url.slice(GATEWAY.length), init)
    const { running, machines } = this.cluster
    const { host } = pick(this.prng, running.length > 0 ? running : machines)
    return this.#unreliable(this.stage.fetch)(url.replace(BROKER, `http://${host}:8080`), init)
  }

  /** Returns a client of GATEWAY or BROKER that times out. */
  http(base: string): Http {
    return async (path, init) => {
      const end = new AbortController()
      const responding = this.fetch(base + path, { ...init, signal: end.signal })
      const result = await this.site.exchange(responding.catch(() => Response.error()))
      if (result.status === 0) end.abort()
      if (typeof init.body === 'string' || init.method === 'DELETE') {
        const [sent, got] = [init.body, result.text].map(
          (text) => typeof text === 'string' && text.slice(0, 160),
        )
        this.note('http write', { path, sent, status: result.status, got })
      }
      return result
    }
  }

  count(name: string, by = 1): void {
    this.counts[name] = (this.counts[name] ?? 0) + by
  }

  /** Counts an event and writes it to the log. */
  note(event: string, fields: Record<string, unknown> = {}): void {
    this.count(event)
    this.cluster.log({ atMs: this.cluster.nowMs, host: 'sim', level: 'info', event, fields })
  }

  /** Decides whether a client misbehaves now. */
  does(manner: Manner, chance: number): boolean {
    const isSo = this.isRough && this.plan.manners.includes(manner) && this.prng.chance(chance)
    if (isSo) this.note(manner)
    return isSo
  }

  /** Ends the run with `error`. No broker can catch it. */
  readonly fail = (error: unknown): void => {
    this.cluster.scheduler.schedule(0, () => {
      throw error
    })
  }

  readonly failUnlessOutage = (error: unknown): void => {
    if (!isOutage(error)) this.fail(error)
  }

  book(name: string): Book {
    return new Book(name, () => this.site.wallMs())
  }

  /** Creates `topics/NAME` or `tables/NAME`, and returns whether it is tiered. */
  async create(path: string, own: Record<string, string>, more: object = {}): Promise<boolean> {
    const { prng, plan, site, replicas } = this
    const isTiered = plan.features.includes('tiering') && prng.chance(0.85)
    const isPlain = path.startsWith('topics') && own['cleanup.policy'] === undefined
    const settings = {
      ...(isTiered && {
        'remote.storage.enable': 'true',
        'tier.upload.max.lag.ms': pick(prng, ['1000', '2000', '4000']),
        ...(path.startsWith('topics') && prng.chance(0.5) && { 'local.retention.ms': '1000' }),
        ...(plan.isDiskless === true && isPlain && { 'storage.mode': 'bucket' }),
      }),
      ...own,
    }
    const body = { partitions: PARTITIONS.length, replicas, settings, ...more }
    this.note('create', { path, ...body })
    await persist(site, () => call(site.http, `PUT ${path}`, body))
    const name = path.split('/')[1] ?? ''
    await this.cluster.until(() =>
      this.cluster.running.every(({ broker }) => broker.member.image().topicByName(name)),
    )
    return isTiered
  }

  /** The topic's current id. A restore gives an empty topic a new one. */
  ref(name: string): TopicRef {
    const [machine] = this.cluster.running
    if (machine === undefined) throw new Unavailable('No broker runs')
    const topic = machine.broker.member.image().topicByName(name)
    if (topic === undefined) throw new Unavailable(`Broker ${machine.id} does not know ${name}`)
    return { name, topicId: topic.id }
  }

  /** Reads the committed records of a topic. */
  async read(name: string, http = this.http(BROKER)): Promise<readonly Stored[]> {
    const logs = await persist(this.site, () => readLogs(http, [name]))
    return must(logs.get(name), 'The topic was read')
  }

  /** A connection that loses a response, or that breaks and delivers its request later. */
  #unreliable(send: Fetch): Fetch {
    return async (url, init) => {
      const isWrite = (init.method ?? 'GET') !== 'GET'
      if (isWrite && this.does('stalls request', 0.05)) {
        const deliver = (): void => void send(url, { ...init, signal: null }).catch(() => null)
        this.cluster.clock.after(this.prng.below(pick(this.prng, [500, 6000])), deliver)
      } else {
        const response = await send(url, init)
        if (!isWrite || !this.does('loses response', 0.05)) return response
      }
      throw new Error('ECONNRESET')
    }
  }
}

/** The time before which a topic's promises outlast a disaster. */
export const safeMsOf = (isTiered: boolean, { archivedMs, cutMs, atMs }: Disaster): number =>
  isTiered ? Math.min(archivedMs, cutMs ?? 0, atMs ?? Infinity) : -Infinity
