// Atomic batches across partitions. BATCH_SEEDS=50 runs more seeds and faults.
import { describe, expect, test } from 'vitest'
import { must } from '../../../../src/base/assert.ts'
import { concatBytes } from '../../../../src/base/bytes.ts'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../src/base/errors.ts'
import { committedBatches } from '../../../../src/record/committed.ts'
import { decide } from '../../../../src/services/tables/core/decide.ts'
import { ABSENT, type Change, type Entry } from '../../../../src/services/tables/ports/tables.ts'
import { Api, fetchBody } from '../../../broker/requests.ts'
import { succeeded } from '../../../simulator/client.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { decodeBatches } from '../../../simulator/records.ts'
import { bytes, put, text, valueOf, withTable, type SimTable } from './support.ts'

const SEEDS = Array.from({ length: Number(process.env['BATCH_SEEDS'] ?? 1) }, (_, i) => i + 1)
const ALL_FAULTS = ['kill', 'isolate', 'powerCut', 'pause', 'kill'] as const
const FAULTS = SEEDS.length > 1 ? ALL_FAULTS : ALL_FAULTS.slice(0, 2)
const check = (key: string, ifRevision: number): Change => {
  return { kind: 'check', key: bytes(key), ifRevision }
}
const increment = (key: string): Change => ({ kind: 'increment', key: bytes(key), by: '1' })
const revisionOf = (entry: Entry | null | undefined): number => entry?.revision ?? ABSENT

/** Returns a key of each partition. */
const spread = (t: SimTable, prefix: string): [string, string, string] =>
  [0, 1, 2].map((partition) => {
    for (let n = 0; ; n++) if (t.partitionOf(prefix + n) === partition) return prefix + n
  }) as [string, string, string]

/** Returns the records of a partition that a read_committed consumer gets. */
async function consume({ cluster: { client }, topic }: SimTable, partition: number) {
  const leader = await client.leaderOf(topic, partition)
  const records = []
  const end = await client.offsetFrom(leader, topic, 'latest', partition)
  for (let at = 0; at < end;) {
    const body = fetchBody(topic, at, { partition, isolationLevel: 1, maxWaitMs: 500 })
    const { responses } = await client.call(leader, Api.fetch, 16, body)
    const data = succeeded(responses[0]?.partitions[0])
    const parts = committedBatches([data.records ?? bytes('')], data.abortedTransactions ?? [])
    const page = decodeBatches(concatBytes(parts), at)
    records.push(...page.records)
    at = page.next
  }
  return records
}

const isLocked = (t: SimTable, partition: number): boolean =>
  t.cluster.running.some(({ id }) => {
    const leader = t.replica(id, partition)?.replica.leader
    return leader?.isOpen === true && leader.offsets.lastStable < leader.offsets.highWatermark
  })

test('a batch that is not atomic needs no transaction, and tells if a part is written', () =>
  withTable({ replicas: [[1], [2], [3]] }, async (t, cluster) => {
    const write = (...changes: Change[]) => t.at(1).write({ ...t.call, isAtomic: false }, changes)
    const [a, b, c] = spread(t, 'k')
    await t.put(c, 'old')
    const { results } = await write(put(c, 'c'), put(a, 'a'), put(b, 'b'))
    expect(results.map(({ revision }) => revision)).toEqual([1, 0, 0])
    expect(
      cluster.machine(1).broker.member.image().topicByName('__transaction_state'),
    ).toBeUndefined()
    for (const other of [increment(b), check(b, 0), put(b, 'x', { ifRevision: 0 })]) {
      await expect(write(put(a, 'x'), other)).rejects.toThrow('only puts and deletes')
    }
    expect([await t.get(a), await t.get(b), await t.get(c)]).toEqual(['a', 'b', 'c'])

    await cluster.machine(3).stop()
    await expect(write(put(c, 'x'))).rejects.not.toMatchObject({ kind: 'fenced' })
    await expect(write(put(a, 'part'), put(c, 'x'))).rejects.toMatchObject({ kind: 'fenced' })
    expect(await t.get(a)).toBe('part')
  }))

describe('a batch across partitions', () => {
  test.each([1, 3])('applies all changes or none, on %i brokers', (brokers) =>
    withTable({ partitions: 3, cluster: { brokers } }, async (t) => {
      const [a, b, c] = spread(t, 'k')
      const first = await t.write([put(c, 'c'), increment(b), put(a, 'a'), check('none', ABSENT)])
      expect(first.results.map(({ value }) => value)).toEqual([null, '1', null, null])
      const revisions = [c, b, a].map(async (key) => revisionOf(await t.entry(key)))
      const current = [...(await Promise.all(revisions)), ABSENT]
      expect(first.results.map(({ revision }) => revision)).toEqual(current)
      for (const last of [put(c, 'x', { ifRevision: ABSENT }), check(c, ABSENT)]) {
        const { isApplied, results } = await t.write([last, increment(b), put(a, 'x')])
        expect(isApplied).toBe(false)
        expect(results).toEqual(
          [0, 1, 2].map((at) => ({ revision: current[at], isFailed: at === 0, value: null })),
        )
      }
      await expect(t.write([put(a, 'x'), increment(c)])).rejects.toThrow('no 64-bit integer')
      await expect(t.write([put(a, 'x'), put(c, 'x'.repeat(2e6))])).rejects.toMatchObject({
        code: 10,
      })
      expect(await Promise.all([a, b, c].map((key) => t.get(key)))).toEqual(['a', '1', 'c'])
    }),
  )

  test('neither deadlocks nor loses an update among other batches and single writes', () =>
    withTable({ partitions: 3 }, async (t) => {
      const keys = spread(t, 'k')
      const write = (_: unknown, n: number) => {
        const order = n % 2 === 0 ? keys : keys.toReversed()
        if (n % 5 > 0) return [t.write(order.map(increment), 1 + (n % 3))]
        return order.map((key) => t.write([increment(key)]))
      }
      await Promise.all(Array.from({ length: 15 }, write).flat())
      expect(await Promise.all(keys.map((key) => t.get(key)))).toEqual(['15', '15', '15'])
    }))

  test('lets exactly one of two writers win that check each other', () =>
    withTable({ partitions: 3 }, async (t) => {
      for (let round = 0; round < 5; round++) {
        const [a, b] = spread(t, `r${round}-`)
        const both = await Promise.all([
          t.write([put(a, 'off'), check(b, ABSENT)], 1),
          t.write([put(b, 'off'), check(a, ABSENT)], 2),
        ])
        expect(both.filter(({ isApplied }) => isApplied)).toHaveLength(1)
      }
    }))

  test('never finds two keys absent that are never absent together', () =>
    withTable({ partitions: 3 }, async (t, c) => {
      const [a, b] = spread(t, 'k')
      await t.put(b, 'token')
      // The token moves after the check of `a` and before that of `b`.
      const slow = must(t.replica(await t.leader(1), 1), 'A replica').writeQueue
      const submit = slow.submit.bind(slow)
      slow.submit = async (proposal, attempt) => {
        slow.submit = submit
        await c.sleep(50)
        await t.put(a, 'token')
        await t.write([{ kind: 'delete', key: bytes(b) }])
        return submit(proposal, attempt)
      }
      expect((await t.write([check(a, ABSENT), check(b, ABSENT)])).isApplied).toBe(false)
    }))

  test('keeps the refusal of its transaction from the writes beside it', () =>
    withTable({ partitions: 3, cluster: { brokers: 1 } }, async (t, c) => {
      const [a, b] = spread(t, 'k')
      await t.write([put(a, 'old'), put(b, 'old')])
      const { transactions } = c.machine(1).broker.partitions.policies
      const verifier = must(transactions, 'Transactions have started')
      const refusal = verifier.refusal.bind(verifier)
      verifier.refusal = () => {
        verifier.refusal = refusal
        return { code: ErrorCode.INVALID_PRODUCER_EPOCH, message: null }
      }
      // A failed condition has no rows, and arrives in the turn of the lock.
      const { writeQueue } = must(t.replica(1), 'A replica')
      const submit = writeQueue.submit.bind(writeQueue)
      let create: Promise<unknown> = Promise.resolve()
      writeQueue.submit = (proposal, attempt) => {
        const changes = [put(a, 'x', { ifRevision: ABSENT })]
        const decided = { keys: [bytes(a)], isBlind: false, bytes: 0 }
        create = submit({ ...decided, decide: (state) => decide(changes, state) }, attempt)
        writeQueue.submit = submit
        return submit(proposal, attempt)
      }
      const writing = t.write([put(a, 'new'), put(b, 'new')])
      await c.until(() => verifier.refusal === refusal)
      expect(await create).toMatchObject({ isApplied: false })
      expect((await writing).isApplied).toBe(true)
    }))

  test("keeps its locks through a failover, and loses them soon after its runner's death", () =>
    withTable(
      {
        replicas: [
          [1, 2, 3],
          [2, 3, 1],
          [3, 1, 2],
        ],
      },
      async (t, c) => {
        const [a, b] = spread(t, 'k')
        await t.write([put(a, 'old'), put(b, 'old')], 3)
        const { writeQueue } = must(t.replica(2, 1), 'A replica')
        const submit = writeQueue.submit.bind(writeQueue)
        writeQueue.submit = () => new Promise(() => undefined)
        void t.write([put(a, 'new'), put(b, 'new')], 3).catch(() => undefined)
        await c.until(() => isLocked(t, 0))
        writeQueue.submit = submit
        await c.machine(1).stop()
        let isRead = false
        const reading = t.get(a, { via: 2 }).finally(() => (isRead = true))
        await c.machine(1).start()
        await c.sleep(500)
        expect([isRead, isLocked(t, 0)]).toEqual([false, true])
        const killedMs = c.nowMs
        c.machine(3).kill()
        expect(await reading).toBe('old')
        expect(c.nowMs - killedMs).toBeLessThan(2000)
      },
    ))
})

/** The clients of a bank. Each call goes through a random broker. */
class Bank {
  readonly accounts: string[]
  /** Whether each batch was applied, by the key that only it writes. Unknown outcomes are null. */
  readonly outcomes = new Map<string, boolean | null>()
  audits = 0
  readonly #t: SimTable
  readonly #c: SimCluster

  constructor(t: SimTable) {
    this.#t = t
    this.#c = t.cluster
    this.accounts = [...spread(t, 'left'), ...spread(t, 'right')]
  }

  /** Moves money on the condition that both accounts are unchanged. */
  async transfer(): Promise<void> {
    const from = this.#c.prng.below(6)
    const pair = [from, (from + 1 + this.#c.prng.below(5)) % 6].map((at) => this.accounts[at] ?? '')
    const entries = await this.#get(pair)
    const changes = pair.map((key, at) => {
      const balance = Number(valueOf(entries[at])) + (at === 0 ? -7 : 7)
      return put(key, String(balance), { ifRevision: revisionOf(entries[at]) })
    })
    await this.#write(changes)
  }

  /** Either doctor may leave while the other is on call. */
  async leave(doctor: 0 | 1): Promise<void> {
    const doctors = spread(this.#t, 'doctor')
    const [self, other] = [doctors[doctor], doctors[doctor === 0 ? 1 : 0]]
    const [mine, theirs] = await this.#get([self, other])
    if (valueOf(mine) === 'off') {
      const isSame = await this.#holds([self, other], [mine, theirs])
      if (isSame) expect(valueOf(theirs)).not.toBe('off')
      await this.#write([put(self, 'on')])
    } else if (valueOf(theirs) !== 'off') {
      await this.#write([put(self, 'off'), check(other, revisionOf(theirs))])
    }
  }

  count(): Promise<void> {
    return this.#write(spread(this.#t, 'count').map(increment))
  }

  /** A later get of one counter must not be behind an earlier get of another. */
  async compare(): Promise<void> {
    const keys = spread(this.#t, 'count')
    let seen = 0
    for (const key of [...keys, ...keys.toReversed()]) {
      const count = Number(valueOf((await this.#get([key]))[0]))
      expect(count).toBeGreaterThanOrEqual(seen)
      seen = count
    }
  }

  async audit(): Promise<void> {
    const entries = await this.#get(this.accounts)
    if (!(await this.#holds(this.accounts, entries))) return
    expect(entries.reduce((sum, entry) => sum + Number(valueOf(entry)), 0)).toBe(0)
    this.audits++
  }

  async #holds(keys: string[], entries: readonly (Entry | null | undefined)[]): Promise<boolean> {
    const checks = keys.map((key, at) => check(key, revisionOf(entries[at])))
    return (await this.#via((id) => this.#t.write(checks, id))).isApplied
  }

  #get(keys: string[]): Promise<readonly (Entry | null)[]> {
    const lookups = keys.map((key) => ({ key: bytes(key) }))
    return this.#via((id) => this.#t.at(id).get(this.#t.call, lookups))
  }

  async #write(changes: Change[]): Promise<void> {
    const id = `batch${this.outcomes.size}`
    this.outcomes.set(id, null)
    try {
      const { isApplied } = await this.#via((via) => this.#t.write([...changes, put(id, id)], via))
      this.outcomes.set(id, isApplied)
    } catch (error) {
      if (!(error instanceof OperatingError) || error.kind !== 'fenced')
        this.outcomes.set(id, false)
      throw error
    }
  }

  /** The calls of a killed broker never end. */
  async #via<T>(call: (id: number) => Promise<T>): Promise<T> {
    const { running, prng } = this.#c
    const machine = must(running[prng.below(running.length)], 'A broker runs')
    const { broker } = machine
    let isOver = false
    const calling = call(machine.id).finally(() => (isOver = true))
    const death = async (): Promise<T> => {
      const isAlive = (): boolean => ['running', 'paused'].includes(machine.state)
      while (!isOver && isAlive() && machine.broker === broker) await this.#c.sleep(100)
      throw new OperatingError('fenced', 'The broker has died')
    }
    return Promise.race([calling, death()])
  }
}

const COMPACTED = { 'segment.ms': '2000', 'min.cleanable.dirty.ratio': '0.01' }

test.each(SEEDS)(
  'a bank keeps its invariants under faults, with seed %i',
  { timeout: 120_000 },
  (seed) => {
    const cluster = { seed, settings: { 'log.cleaner.backoff.ms': '1000' } }
    return withTable({ partitions: 3, configs: COMPACTED, cluster }, async (t, c) => {
      const bank = new Bank(t)
      const state = { isOver: false }
      const repeat = async (step: () => Promise<void>): Promise<void> => {
        while (!state.isOver) {
          await step().catch((error: unknown) => {
            if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
          })
          await c.sleep(c.prng.below(300))
        }
      }
      const faults = async (): Promise<void> => {
        for (const fault of FAULTS) {
          await c.sleep(1000)
          // Strike while a batch is under way.
          for (let ms = 0; ms < 1000 && ![0, 1, 2].some((p) => isLocked(t, p)); ms++)
            await c.sleep(1)
          await c.sleep(c.prng.below(5))
          const machine = c.machine(1 + c.prng.below(3))
          if (fault === 'isolate') c.isolate([machine.id])
          else machine[fault]()
          await c.sleep(500 + c.prng.below(3000))
          c.heal()
          machine.resume()
          await c.startAll()
        }
        state.isOver = true
      }
      const steps = [
        ...[0, 1].map(() => () => bank.transfer()),
        ...([0, 1] as const).map((doctor) => () => bank.leave(doctor)),
        () => bank.count(),
        () => bank.compare(),
        () => bank.audit(),
      ]
      await Promise.all([faults(), ...steps.map(repeat)])
      await c.sleep(15_000)
      for (const key of spread(t, 'roll')) await t.put(key, 'roll')
      await c.sleep(5000)
      await bank.audit()

      const paging = { limit: 1000, cursor: null, isDescending: false }
      const { entries } = await t.at().scan(t.call, { from: null, to: null }, paging)
      const stored = new Map(entries.map((entry) => [text(entry.key), valueOf(entry)]))
      const wrong = [...bank.outcomes].filter(([id, was]) => was !== null && was !== stored.has(id))
      expect(wrong).toEqual([])
      const applied = [...bank.outcomes.values()].filter(Boolean).length
      expect(applied).toBeGreaterThan(20)
      expect(bank.audits).toBeGreaterThan(2)
      const records = (await Promise.all([0, 1, 2].map((p) => consume(t, p)))).flat()
      expect(new Map(records.map(({ key, value }) => [key, value]))).toEqual(stored)
      expect(records.length, 'the log is compacted').toBeLessThan(stored.size + applied / 2)
    })
  },
)
