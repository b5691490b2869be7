// The gateway client for browsers, Workers and servers. It depends only on `fetch`.
//
//   const log = connect({ url: 'https://log.example.com', token })
//   await log.produce('orders', [{ key: 'ada', value: { total: 12 } }])
//   for await (const record of log.consume('orders', { from: 'start' })) record.json<Order>()
//
// `produce` retries idempotently. `consume` reconnects and resumes at the next record.
// `Producer` batches and pipelines single records, and `Queue` shares records among workers. A
// bundler drops either if it is not used.
import { consume } from './consume.ts'
import type { ConsumeOptions, Isolation } from './consume.ts'
import { IntakeOrder } from './intake-order.ts'
import { producedOf, receiptOf } from './receipts.ts'
import type { Produced, ProducedJson, Receipt } from './receipts.ts'
import { overRegions, type RegionOptions } from './regions.ts'
import { overBrokers, type BrokerOptions } from './table/leaders.ts'
import { Table, type TableOptions } from './table/table.ts'
import { transact, type Committed, type GroupOffset, type Transaction } from './transact.ts'
import { Transport, pathOf, query } from './transport.ts'
import type { ConnectOptions } from './transport.ts'
import { LogRecord, bodyOf } from './records.ts'
import type { NewRecord, RecordJson } from './records.ts'

export { StratalogError, UnknownOutcomeError } from './error.ts'
export { Queue } from './queue/queue.ts'
export type { Lease, QueueOptions, ReceiveOptions } from './queue/queue.ts'
export type { DeadJobs, Fate, Outcome, QueueRecord, ReleaseOptions } from './queue/record.ts'
export { Release } from './queue/work.ts'
export type { Handler, WorkOptions } from './queue/work.ts'
export { Producer } from './producer/producer.ts'
export type { ProducerOptions, Sent } from './producer/producer.ts'
export type { Partitioner } from './producer/partitioner.ts'
export type { Produced, Range, Receipt } from './receipts.ts'
export type { Change, Entry, Key, Result, Version, WriteOptions } from './table/entry.ts'
export type { BrokerOptions } from './table/leaders.ts'
export type * from './table/table.ts'
export type { Committed, GroupOffset, NewOffset, Transaction } from './transact.ts'
export type { ConnectOptions } from './transport.ts'
export { verify } from './verify.ts'
export type { PushedRecord, RawRequest } from './verify.ts'
export type { RegionOptions }
export type { ConsumeOptions, Gap, Isolation } from './consume.ts'
export type { Data, LogRecord, NewRecord } from './records.ts'

/** How to send records. */
export interface ProduceOptions {
  /** Key of records that have none. */
  readonly key?: string
  /** Partition of records that specify none. */
  readonly partition?: number
  /** Encodes the values' JSON with a schema of the registry: an id, or the subject's latest. */
  readonly schema?: number | 'latest'
  /** The values' Protobuf message. The default is the schema's first. */
  readonly message?: string
  /** Like `schema` and `message`, for keys. */
  readonly keySchema?: number | 'latest'
  readonly keyMessage?: string
  /** Deduplicates a resend, even from another process. Random by default. */
  readonly idempotencyKey?: string
  /** Stops the retries. The records may or may not have been appended. */
  readonly signal?: AbortSignal
}

/** Options of `Log.read`. */
export interface ReadOptions {
  /** The first offset. Defaults to the log start. */
  readonly offset?: number
  /** Maximum number of records. */
  readonly limit?: number
  /** How long to wait for the first record when there is none. */
  readonly waitMs?: number
  /** `read_uncommitted` includes the records of open and aborted transactions. */
  readonly isolation?: Isolation
  /** Returns JSON for keys and values that name a schema of the registry. */
  readonly decode?: boolean
  readonly signal?: AbortSignal
}

/** Records of one partition, with the partition's offset range `[start, end)`. */
export interface Page {
  readonly records: readonly LogRecord[]
  /** The offset for the next read. */
  readonly nextOffset: number
  readonly start: number
  readonly end: number
  /** Set if `end` is only the end of the archive. The brokers may have newer records. */
  readonly isArchiveEnd?: true
}

/** A topic. Settings are those that differ from the defaults, by Kafka's names. */
export interface Topic {
  readonly id: string
  readonly name: string
  readonly partitions: number
  /** The replication factor. A single broker omits it. */
  readonly replicas?: number
  readonly settings: Readonly<Record<string, string>>
}

/** Options of a new topic. Omitted values use the broker's defaults. */
export type NewTopic = Partial<Pick<Topic, 'partitions' | 'replicas' | 'settings'>>

/** A client of one gateway. Failed requests throw StratalogError. */
export class Log {
  readonly #transport: Transport
  readonly #order: IntakeOrder | null

  /** See `connect`. */
  constructor(options: ConnectOptions) {
    this.#transport = new Transport(options)
    this.#order = options.ordered === false ? null : new IntakeOrder(this.#transport, options.fetch)
  }

  /**
   * Appends records, or one raw value, exactly once despite retries. The records of one partition
   * must fit in one batch, 1 MiB by default. Specify the partition if the topic may grow, because a
   * retry could otherwise go to another partition. Awaited calls for a topic keep their order.
   */
  async produce(
    topic: string,
    records: readonly NewRecord[] | Uint8Array,
    options: ProduceOptions = {},
  ): Promise<Produced> {
    const { key, partition, signal, idempotencyKey = randomKey() } = options
    const { schema, message, keySchema, keyMessage } = options
    const parameters = { key, partition, schema, message, keySchema, keyMessage }
    const isValue = records instanceof Uint8Array
    const type = isValue ? {} : { 'content-type': 'application/json' }
    const headers = { ...type, 'idempotency-key': idempotencyKey }
    // Copy the bytes, so that retries are unaffected if the caller changes them.
    const body = isValue ? new Uint8Array(records) : bodyOf(records)
    const route = await this.#order?.next(`${topic}/`, signal)
    const path = `${pathOf(topic)}/records${query({ ...parameters, ...route })}`
    const request = { method: 'POST', headers, body, signal }
    const json = await this.#transport.json<ProducedJson>(path, request)
    if ('receipt' in json) this.#order?.add(`${topic}/`, json.receipt)
    return producedOf(this.#transport, json)
  }

  /**
   * Appends records to any partitions and commits a group's offsets, all or nothing, and at most
   * once despite retries. The `problem.outcome` of a StratalogError is `aborted` or `unknown`.
   * It first waits for this client's writes to its topics that are still in the intake.
   */
  transact(
    transaction: Transaction,
    options: Pick<ProduceOptions, 'idempotencyKey' | 'signal'> = {},
  ): Promise<Committed> {
    const { idempotencyKey = randomKey(), signal } = options
    return transact(this.#transport, this.#order, transaction, idempotencyKey, signal)
  }

  /** The offsets that a group has committed in a topic. */
  offsets(group: string, topic: string): Promise<readonly GroupOffset[]> {
    return this.#transport.json(
      `/v1/groups/${encodeURIComponent(group)}/offsets${query({ topic })}`,
    )
  }

  /** Looks up the outcome of records in the intake. */
  receipt(receipt: string, signal?: AbortSignal): Promise<Receipt> {
    return receiptOf(this.#transport, receipt, signal)
  }

  /** Yields each record once, in partition order, until the signal aborts. */
  consume(topic: string, options: ConsumeOptions = {}): AsyncGenerator<LogRecord, void, undefined> {
    return consume(this.#transport, pathOf(topic), options)
  }

  /** Reads one page of records from a partition. */
  async read(topic: string, partition: number, options: ReadOptions = {}): Promise<Page> {
    const { signal, ...parameters } = options
    const path = `${pathOf(topic)}/partitions/${partition}/records${query(parameters)}`
    const page = await this.#transport.json<PageJson>(path, { signal })
    return { ...page, records: page.records.map((record) => new LogRecord(partition, record)) }
  }

  /** Returns the client of a table, without sending a request. */
  table<T = unknown>(name: string, options: TableOptions = {}): Table<T> {
    return new Table(this.#transport, name, options, this.#order)
  }

  /** All topics, by name. */
  topics(): Promise<readonly Topic[]> {
    return this.#transport.json('/v1/topics')
  }

  /** Creates a topic if it does not exist. Throws if it exists with other settings. */
  createTopic(name: string, topic: NewTopic = {}): Promise<Topic> {
    const headers = { 'content-type': 'application/json' }
    return this.#transport.json(pathOf(name), {
      method: 'PUT',
      headers,
      body: JSON.stringify(topic),
    })
  }
}

type PageJson = Omit<Page, 'records'> & { readonly records: readonly RecordJson[] }

/** Creates a client without sending a request. Throws TypeError for an invalid URL. */
export const connect = (options: ConnectOptions): Log => new Log(options)

// Pages without TLS have no randomUUID.
const randomKey = (): string => crypto.getRandomValues(new Uint32Array(4)).join('-')

/** The reads that a mirror can serve. Their results may lack the newest writes. */
export interface Reader {
  readonly read: Log['read']
  consume(topic: string, options?: Omit<ConsumeOptions, 'group'>): ReturnType<Log['consume']>
  table<T = unknown>(
    name: string,
    options?: Omit<TableOptions, 'consistency'>,
  ): Pick<Table<T>, 'get' | 'getMany' | 'scan' | 'query' | 'count'>
}

/** Returns a client that reads from `url`, and from `fallbackUrl` while that fails. */
export function connectReader(regions: RegionOptions): Reader {
  const log = new Log(overRegions(regions))
  return {
    read: (...call) => log.read(...call),
    // Each consumer remembers the ids of its topic for itself.
    consume: (...call) => new Log(overRegions(regions)).consume(...call),
    table: (name, options) => log.table(name, { ...options, consistency: 'any' }),
  }
}

/** Returns a client of several brokers that finds the leaders of tables. */
export const connectBrokers = (brokers: BrokerOptions): Log => new Log(overBrokers(brokers))
