// The clients of a restore drill. They keep nothing from one life of the cluster to the next,
// like applications that were lost with it. Only the notes for the checks span all lives.
import { asError } from '../../../src/base/errors.ts'
import { Violation } from '../../support/violation.ts'
import { pick, sample } from '../plan.ts'
import { readPage, readPosition } from './contents.ts'
import { PARTITIONS, STAGES, latestKeyOf } from './layout.ts'
import type { Layout, Stage, Topic } from './layout.ts'
import { Unavailable, call } from './fixture.ts'
import type { KafkaProducer, NewRecord, DrillFixture, Transaction } from './fixture.ts'

/** A transaction that the cluster has acknowledged, and one of the records that it wrote. */
export interface Commit {
  readonly topic: string
  readonly key: string
  readonly startedMs: number
  readonly acknowledgedMs: number
}

/** The value of a key `transfer-N`. */
export interface Transfer {
  readonly from: string
  readonly to: string
  readonly amount: number
}

/** The keys whose balances add up to zero. */
export const ACCOUNTS = ['ada', 'bob', 'cy', 'dee', 'eve', 'flo']

interface Appended {
  readonly topic?: string
  readonly partition: number
  readonly baseOffset: number
}

type Step = () => Promise<void>

const QUEUE = 'topics/jobs/queues/workers'

/** The clients of one life. */
export class Pipeline {
  readonly commits: Commit[] = []
  /** The acknowledged records of the sources and of the queue's worker. */
  readonly appended: Omit<Commit, 'startedMs'>[] = []
  /** The highest offset by `TOPIC/PARTITION` and revision by `TABLE/KEY`, in all lives so far. */
  readonly highest: Map<string, number>
  readonly #earlier: ReadonlyMap<string, number>
  readonly #site: DrillFixture
  readonly #layout: Layout
  readonly #sources: Promise<void>[] = []
  readonly #workers: Promise<void>[] = []
  #state: 'running' | 'draining' | 'stopped' = 'running'
  #failure: Error | null = null
  #nextNumber: number

  /** `spared` is the number of ids that it leaves to a previous pipeline that still runs. */
  constructor(site: DrillFixture, layout: Layout, previous?: Pipeline, spared = 0) {
    this.#site = site
    this.#layout = layout
    this.#earlier = previous?.highest ?? new Map()
    this.highest = new Map(this.#earlier)
    this.#nextNumber = previous === undefined ? 0 : previous.#nextNumber + spared
  }

  start(): void {
    const sources = [
      ...PARTITIONS.map((partition) => this.#source('orders', [partition])),
      ...(['jobs', 'events', 'scratch'] as const).map((topic) => this.#source(topic, PARTITIONS)),
      () => this.#transfer(),
      () => this.#transfer(),
      () => this.#put('accounts', `note-${this.#site.prng.below(4)}`),
      () => this.#put('locks', 'lock'),
    ]
    for (const step of sources) this.#sources.push(this.#repeat(step, ['running']))
    for (const partition of PARTITIONS) {
      this.#workers.push(this.#stage('billing', partition), this.#stage('shipping', partition))
    }
    this.#workers.push(this.#repeat(() => this.#work()))
  }

  /** Throws Unavailable until a record has passed both stages. */
  checkFlow(): Promise<void> {
    if (this.commits.some(({ topic }) => topic === 'shipments')) return Promise.resolve()
    return Promise.reject(this.#failure ?? new Unavailable('Nothing has been shipped'))
  }

  /** Ends the input. The stages and the queue's worker go on. */
  async drain(): Promise<void> {
    this.#state = 'draining'
    await Promise.all(this.#sources)
  }

  /** Ends all clients. Throws the first violation that one of them has seen. */
  async stop(): Promise<void> {
    this.#state = 'stopped'
    await Promise.all([...this.#sources, ...this.#workers])
    if (this.#failure !== null) throw this.#failure
  }

  async #repeat(step: Step, states = ['running', 'draining']): Promise<void> {
    const site = this.#site
    while (states.includes(this.#state) && this.#failure === null) {
      try {
        await step()
      } catch (error) {
        if (error instanceof Unavailable) await site.sleep(200)
        else this.#failure ??= asError(error)
      }
      await site.sleep(site.prng.below(this.#layout.pauseMs))
    }
  }

  /** Appends new ids. It retries each under its key, so the ids of a partition rise. */
  #source(topic: Topic, partitions: readonly number[]): Step {
    let unsent: NewRecord | null = null
    return async () => {
      const partition = pick(this.#site.prng, partitions)
      unsent ??= this.#record(topic, `${partition}-${this.#nextNumber++}`, partition)
      await this.#append(topic, unsent, { 'idempotency-key': unsent.key })
      this.appended.push({ topic, key: unsent.key, acknowledgedMs: this.#site.wallMs() })
      unsent = null
    }
  }

  async #append(topic: Topic, record: NewRecord, headers = {}): Promise<void> {
    const { http } = this.#site
    if (!this.#layout.plain.includes(topic)) {
      return this.#transact({ records: { [topic]: [record] } }, headers)
    }
    const request = `POST topics/${topic}/records`
    const { baseOffset } = await call<Appended>(http, request, record, headers)
    this.#acknowledged(`${topic}/${record.partition}`, baseOffset)
  }

  async #transact(body: object, headers = {}): Promise<void> {
    const { http } = this.#site
    const result = await call<{ partitions: Appended[] }>(http, 'POST transactions', body, headers)
    for (const { topic, partition, baseOffset } of result.partitions) {
      this.#acknowledged(`${topic}/${partition}`, baseOffset)
    }
  }

  /** Processes one partition exactly once, over HTTP or Kafka's protocol. */
  async #stage(group: Stage, partition: number): Promise<void> {
    const site = this.#site
    const { input: topic, output } = STAGES[group]
    const usesKafka = site.prng.chance(0.5)
    let session: { producer: KafkaProducer | null; offset: number | null } | null = null
    const close = async (): Promise<void> => {
      await session?.producer?.close()
      session = null
    }
    const step = async (): Promise<void> => {
      if (session === null) {
        const producer = usesKafka ? await site.producer(`${group}-${partition}`) : null
        session = { producer, offset: null }
        session.offset = await readPosition(site.http, group, partition)
      }
      const { producer, offset: expected } = session
      const page = await readPage(site.http, topic, partition, expected ?? 0, 8)
      if (page.records.length === 0 && page.nextOffset === (expected ?? 0)) return
      const ids = page.records.map(({ key }) => key)
      const position = { topic, partition, offset: page.nextOffset }
      if (producer !== null && site.prng.chance(0.2)) {
        const aborted = ids.map((id) => `${id}-aborted`)
        return producer.run({ records: this.#outputs(group, aborted), group, position }, 'abort')
      }
      const records = this.#outputs(group, ids)
      const startedMs = site.wallMs()
      if (producer !== null) await producer.run({ records, group, position }, 'commit')
      else await this.#transact({ records, group, offsets: [{ ...position, expected }] })
      session.offset = page.nextOffset
      for (const key of ids) this.#committed(output, key, startedMs)
    }
    await this.#repeat(() =>
      step().catch(async (error: unknown) => {
        await close()
        throw error
      }),
    )
    await close()
  }

  #outputs(group: Stage, ids: readonly string[]): Transaction['records'] {
    if (ids.length === 0) return {}
    const copies = (topic: Topic): NewRecord[] =>
      ids.map((id) => this.#record(topic, id, pick(this.#site.prng, PARTITIONS)))
    if (group === 'shipping') return { shipments: copies('shipments') }
    const latest = ids.map((id) => {
      const key = latestKeyOf(id)
      return { ...this.#record('ledger', id, Number(key.at(-1))), key }
    })
    // The ledger's own keys are small, so that a compaction frees most of its bytes.
    const entries = copies('ledger').map((record) => ({ ...record, value: record.key }))
    return { invoices: copies('invoices'), ledger: [...entries, ...latest] }
  }

  /** Writes the result of each job, and then acknowledges the jobs. */
  async #work(): Promise<void> {
    const { http, prng } = this.#site
    interface Jobs {
      records: { key: string; receipt: string }[]
    }
    const { records } = await call<Jobs>(http, `POST ${QUEUE}/receive?limit=8&leaseMs=5000`)
    if (records.length === 0) return
    for (const { key } of records) {
      await this.#append('results', this.#record('results', key, pick(prng, PARTITIONS)))
      this.appended.push({ topic: 'results', key, acknowledgedMs: this.#site.wallMs() })
    }
    await call(http, `POST ${QUEUE}/settle`, { acknowledge: records.map(({ receipt }) => receipt) })
  }

  /** Announces a transfer with a plain put. One batch then books it and deletes that key. */
  async #transfer(): Promise<void> {
    const site = this.#site
    const number = this.#nextNumber++
    const [from = '', to = ''] = sample(site.prng, ACCOUNTS, 2)
    const value: Transfer = { from, to, amount: site.prng.between(1, 1000) }
    await this.#put('accounts', `pending-${number}`)
    const changes = [
      { op: 'increment', key: from, by: -value.amount },
      { op: 'increment', key: to, by: value.amount },
      { op: 'delete', key: `pending-${number}` },
      { op: 'put', key: `transfer-${number}`, value },
    ]
    const startedMs = site.wallMs()
    interface Written {
      results: { revision: number }[]
    }
    const { results } = await call<Written>(site.http, 'POST tables/accounts/batch', { changes })
    for (const [at, { key }] of changes.entries()) {
      this.#acknowledged(`accounts/${key}`, results[at]?.revision ?? -1)
    }
    this.#committed('accounts', `transfer-${number}`, startedMs)
  }

  async #put(table: string, key: string): Promise<void> {
    const request = `PUT tables/${table}/keys/${key}`
    const value = 'x'.repeat(this.#site.prng.below(400))
    const { revision } = await call<{ revision: number }>(this.#site.http, request, value)
    this.#acknowledged(`${table}/${key}`, revision)
  }

  #record(topic: Topic, key: string, partition: number): NewRecord {
    return { partition, key, value: key.padEnd(this.#layout.recordBytes[topic] ?? 0) }
  }

  #committed(topic: string, key: string, startedMs: number): void {
    this.commits.push({ topic, key, startedMs, acknowledgedMs: this.#site.wallMs() })
  }

  #acknowledged(name: string, offset: number): void {
    const earlier = this.#earlier.get(name) ?? -1
    if (!(offset > earlier)) {
      throw new Violation(`Repeated revision: ${name} got ${offset}, and ${earlier} before`)
    }
    this.highest.set(name, Math.max(offset, this.highest.get(name) ?? -1))
  }
}
