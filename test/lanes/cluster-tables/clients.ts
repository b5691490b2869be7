// The clients of the table. Each broker has a reader and two writers that never leave it, so a
// deposed leader keeps getting requests. A Kafka producer writes too. No client retries.
import { setTimeout as pause } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { must } from '../../../src/base/assert.ts'
import type { Prng } from '../../../src/base/prng.ts'
import { partitionOf } from '../../../src/services/tables/core/record.ts'
import { pick, sample } from '../../simulator/plan.ts'
import { untilNone } from '../../support/wait.ts'
import { type Brokers, kafkaOf } from '../cluster/brokers.ts'
import { now } from '../cluster/load.ts'
import { type History, NONE, type Values, withStaleRead } from './history.ts'
import { type Answer, type Request, send, TABLE } from './requests.ts'

/** The partitions of the table. */
export const PARTITIONS = 3
/** Each unknown outcome can double the checker's search, so a group then gets only reads. */
const UNKNOWN_MAX = 6
const OPERATIONS_MAX = 3000
/** Clients slow down between faults and at a stopped broker, so a slow start costs little CPU. */
const CALM_FACTOR = 10
const PAUSE_MS_MAX = 100
const PROBE_MS = 10

interface Group extends History {
  /** One key of each partition. */
  readonly keys: readonly string[]
  unknowns: number
}

function keyIn(partition: number, prefix: string): string {
  for (let n = 0; ; n++) {
    if (partitionOf(Buffer.from(`${prefix}-${n}`), PARTITIONS) === partition)
      return `${prefix}-${n}`
  }
}

/** The clients of one lane. */
export class Clients {
  /** How often each kind of request has had each outcome. */
  readonly counts: Record<string, number> = {}
  /** Whether the lane is waiting for a healthy cluster. */
  isCalm = false
  readonly #brokers: Brokers
  readonly #prng: Prng
  readonly #consistency: string
  readonly #groups: Group[] = []
  /** A Kafka producer ignores the locks of a batch, so the two never share a key. */
  readonly #active: Partial<Record<'batches' | 'producer', Group>> = {}
  /** The value of each `key@revision`. */
  readonly #values = new Map<string, string>()
  /** The last revision of each key that a client has seen. */
  readonly #seen = new Map<string, number>()
  /** For each partition, when the latest acknowledged write was sent. */
  readonly #sentAt = Array<number>(PARTITIONS).fill(0)
  readonly #loops: Promise<void>[] = []
  #written = 0
  #isStopping = false

  constructor(brokers: Brokers, prng: Prng, consistency: string) {
    this.#brokers = brokers
    this.#prng = prng
    this.#consistency = consistency
  }

  async start(): Promise<void> {
    for (const broker of this.#brokers.ids) {
      for (const isWriter of [false, true, true]) {
        this.#repeat((client) => {
          const group = this.#group(pick(this.#prng, ['batches', 'producer']))
          return isWriter ? this.#write(client, broker, group) : this.#read(client, broker, group)
        })
      }
    }
    const brokers = this.#brokers.ids.map(kafkaOf)
    const options = { requestTimeout: 3000, retry: { retries: 0 } }
    const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, ...options }).producer(
      options,
    )
    this.#repeat(async (client) => {
      const group = this.#group('producer')
      const [key, value] = [pick(this.#prng, group.keys), this.#newValue()]
      if (
        !(await producer.connect().then(
          () => true,
          () => false,
        ))
      )
        return
      await this.#record(client, group, { kind: 'produce', writes: { [key]: value } }, () =>
        producer.send({ topic: TABLE, messages: [{ key, value }] }).then(
          ([ack]) => ({ outcome: 'ok', revisions: { [key]: Number(ack?.baseOffset) } }),
          () => ({ outcome: 'unknown' }),
        ),
      )
    })
    await this.progress()
  }

  /** Waits until every partition has acknowledged a write that was sent after this call. */
  async progress(): Promise<void> {
    const sinceMs = now()
    await untilNone('a write', () =>
      this.#sentAt.flatMap((at, index) => (at < sinceMs ? [index] : [])),
    )
  }

  /** Returns the time from `fault` until a later read and write of the partition have succeeded. */
  async pausesAfter(
    fault: () => Promise<void>,
    partition: number,
    broker: number,
  ): Promise<{ readMs: number; writeMs: number }> {
    const key = keyIn(partition, 'probe')
    const startMs = now()
    await fault()
    const probe = async (request: Request): Promise<number> => {
      while ((await send(broker, request)).outcome !== 'ok') {
        if (now() > startMs + 90_000) throw new Error(`No ${request.kind} succeeds after a kill`)
        await pause(PROBE_MS)
      }
      return Math.round(now() - startMs)
    }
    const [readMs, writeMs] = await Promise.all([
      probe({ kind: 'get', key }),
      probe({ kind: 'put', writes: { [key]: 'probe' } }),
    ])
    return { readMs, writeMs }
  }

  /** Stops the clients, and reads every key through every broker. */
  async finish(): Promise<readonly History[]> {
    await untilNone('a history for a stale read', () =>
      this.#groups.some(withStaleRead) ? [] : [0],
    )
    this.#isStopping = true
    await Promise.all(this.#loops)
    for (const group of this.#groups) {
      for (const key of group.keys) {
        for (const broker of this.#brokers.ids) {
          const isRead = async (): Promise<boolean> =>
            (await this.#request(0, broker, group, { kind: 'get', key })) === 'ok'
          await untilNone('the final read', async () => ((await isRead()) ? [] : [key]))
        }
      }
    }
    return this.#groups
  }

  #repeat(step: (client: number) => Promise<unknown>): void {
    const client = this.#loops.length
    const loop = async (): Promise<void> => {
      while (!this.#isStopping) {
        const isSlow = (await step(client)) === 'down' || this.isCalm
        await pause(this.#prng.below(PAUSE_MS_MAX * (isSlow ? CALM_FACTOR : 1)))
      }
    }
    this.#loops.push(loop())
  }

  #group(use: 'batches' | 'producer'): Group {
    const group = this.#active[use]
    if (group && group.unknowns < UNKNOWN_MAX && group.operations.length < OPERATIONS_MAX)
      return group
    const name = `${use}${this.#groups.length}`
    const keys = this.#sentAt.map((_, partition) => keyIn(partition, name))
    const fresh = { name, keys, operations: [], unknowns: 0 }
    this.#groups.push(fresh)
    return (this.#active[use] = fresh)
  }

  #newValue(): string {
    return `v${this.#written++}`
  }

  /** Some reads go to old groups, whose records have been compacted. */
  #read(client: number, broker: number, active: Group): Promise<unknown> {
    const group = this.#prng.chance(0.2) ? pick(this.#prng, this.#groups) : active
    return this.#request(client, broker, group, { kind: 'get', key: pick(this.#prng, group.keys) })
  }

  #write(client: number, broker: number, group: Group): Promise<unknown> {
    const prng = this.#prng
    const batches = group === this.#active.batches ? (['batch', 'batch'] as const) : []
    const kind = pick(prng, ['get', 'put', 'create', 'swap', 'swap', 'delete', ...batches] as const)
    if (kind === 'get') return this.#read(client, broker, group)
    const writes: Record<string, string> = {}
    const ifRevisions: Record<string, number> = {}
    const keys = sample(prng, group.keys, kind === 'batch' ? 2 + prng.below(2) : 1)
    for (const key of keys) {
      const isCheck = key !== keys[0] && prng.chance(0.25)
      if (!isCheck) writes[key] = kind === 'delete' ? NONE : this.#newValue()
      if (kind === 'create') ifRevisions[key] = -1
      else if (kind === 'swap' || isCheck || (kind !== 'put' && prng.chance(0.4)))
        ifRevisions[key] = this.#seen.get(key) ?? -1
    }
    return this.#request(client, broker, group, { kind, writes, ifRevisions })
  }

  #request(client: number, broker: number, group: Group, request: Request): Promise<string> {
    return this.#record(client, group, request, () => send(broker, request, this.#consistency))
  }

  async #record(
    client: number,
    group: Group,
    { kind, writes = {}, ifRevisions = {} }: Request,
    exchange: () => Promise<Answer>,
  ): Promise<Answer['outcome']> {
    const invokedAt = now()
    const { outcome, reads = {}, revisions = {} } = await exchange()
    const completedAt = now()
    this.counts[`${kind} ${outcome}`] = (this.counts[`${kind} ${outcome}`] ?? 0) + 1
    // The value of a failed write is in no history, so a later read of it is illegal.
    if (outcome === 'down' || outcome === 'unavailable') return outcome
    if (outcome === 'unknown' && kind === 'get') return outcome
    if (outcome === 'unknown') group.unknowns++
    const conditions = this.#valuesAt(ifRevisions)
    // A refusal names the current revision, so it is a read too.
    const found = outcome === 'refused' ? this.#valuesAt(revisions) : reads
    const times = { client, invokedAt, completedAt }
    group.operations.push({ ...times, outcome, reads: found, conditions, writes })
    if (outcome !== 'ok') return outcome
    for (const [key, value] of Object.entries({ ...reads, ...writes })) {
      this.#see(key, value, value === NONE ? -1 : must(revisions[key], 'A value has a revision'))
      if (key in writes) this.#sentAt[group.keys.indexOf(key)] = invokedAt
    }
    return outcome
  }

  /** Omits a revision whose value no client has seen yet. */
  #valuesAt(revisions: Readonly<Record<string, number>>): Values {
    const entries = Object.entries(revisions).flatMap(([key, revision]) => {
      const value = revision < 0 ? NONE : this.#values.get(`${key}@${revision}`)
      return value === undefined ? [] : [[key, value] as const]
    })
    return Object.fromEntries(entries)
  }

  #see(key: string, value: string, revision: number): void {
    const known = this.#values.get(`${key}@${revision}`) ?? value
    if (known !== value) throw new Error(`${key}@${revision} was ${known} and is now ${value}`)
    this.#values.set(`${key}@${revision}`, value)
    this.#seen.set(key, revision)
  }
}
