// Runs HTTP queues on a simulated cluster: fairness, long polls, receipts and failovers.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { QUEUE_FEATURE } from '../../../src/cluster/decide/features.ts'
import { Api } from '../../broker/requests.ts'
import { build, utf8 } from '../../record/support.ts'
import { GROUP, ShareConsumer } from '../../services/queues/consumer.ts'
import { ORDERS, HttpFixture, post, type Http } from './fixture.ts'

const QUEUE = `${ORDERS}/queues/workers`
const BROKERS = [1, 2, 3].map((id) => `http://b${id}:8080`)

interface Job {
  readonly receipt: string
  readonly partition: number
  readonly deliveries: number
  readonly value: string
}

/** Runs a scenario once the new cluster has enabled share groups. */
const run: typeof HttpFixture.run = (scenario, configs) =>
  HttpFixture.run(async (stage, cluster) => {
    await cluster.until(() =>
      cluster.machines.every(({ broker }) =>
        broker.member.image().state.features.has(QUEUE_FEATURE.name),
      ),
    )
    await scenario(stage, cluster)
  }, configs)

async function receive(http: Http, query = '', signal: AbortSignal | null = null): Promise<Job[]> {
  const response = await http(`${QUEUE}/receive?${query}`, { method: 'POST', signal })
  const json = (await response.json()) as { records: Job[]; detail?: string }
  if (response.status !== 200) throw new Error(`${response.status} ${json.detail}`)
  return json.records
}

async function settle(http: Http, body: object, path = `${QUEUE}/settle`): Promise<string[]> {
  const response = await http(path, { method: 'POST', body: JSON.stringify(body) })
  const { results } = (await response.json()) as { results: { outcome: string }[] }
  return results.map(({ outcome }) => outcome)
}

const receipts = (jobs: readonly Job[]): string[] => jobs.map(({ receipt }) => receipt)
const seen = (jobs: readonly Job[]): string[] =>
  jobs.map((job) => `${job.value}#${job.deliveries}`).sort()

async function fill(http: Http, partition: number, count: number): Promise<void> {
  const records = Array.from({ length: count }, (_, at) => ({ value: `${partition}-${at}` }))
  const init = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(records),
  }
  expect((await http(`${ORDERS}/records?partition=${partition}`, init)).ok).toBe(true)
}

test('a new queue starts with the earlier records, and no partition starves', () =>
  run(async (stage) => {
    const http = stage.builtIn(1)
    for (const partition of [0, 1, 2]) await post(http, partition, `first ${partition}`)
    expect(seen(await receive(http))).toEqual(['first 0#1', 'first 1#1', 'first 2#1'])
    for (const partition of [0, 1, 2]) await fill(http, partition, 200)
    const jobs: Job[] = []
    for (let round = 0; round < 60; round++) jobs.push(...(await receive(http, 'limit=2')))
    expect(new Set(seen(jobs)).size).toBe(120)
    for (const partition of [0, 1, 2]) {
      expect(jobs.filter((job) => job.partition === partition).length).toBeGreaterThan(20)
    }
  }))

test('a Kafka consumer in a queue skips no partition that the workers have not reached', () =>
  run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    for (const partition of [0, 1, 2]) await fill(http, partition, 2)
    const path = `${ORDERS}/queues/${encodeURIComponent(GROUP)}/receive?limit=1`
    await cluster.until(async () => (await http(path, { method: 'POST' })).ok)
    const { id: topicId = '' } =
      cluster.machine(1).broker.member.image().topicByName('orders') ?? {}
    for (const partition of [0, 1, 2]) {
      const consumer = new ShareConsumer(
        cluster.client,
        'm',
        { name: 'orders', topicId },
        partition,
      )
      consumer.broker = partition + 1
      expect(await consumer.poll({ maxWaitMs: 2000 })).toMatch(/^[01]-1#1$/)
    }
  }))

test('a long poll wakes at once, and uses no delivery of the records that it leaves', () =>
  run(async (stage, cluster) => {
    const http = stage.standalone()
    const startMs = cluster.nowMs
    expect(await receive(http, 'waitMs=12000')).toEqual([])
    expect(cluster.nowMs - startMs).toBeGreaterThanOrEqual(12_000)
    for (let round = 0; round < 10; round++) {
      const waiting = receive(http, 'limit=1&waitMs=20000')
      await cluster.sleep(1000)
      const sentMs = cluster.nowMs
      await Promise.all([0, 1, 2].map((at) => post(stage.builtIn(at + 1), at, `v${at}`)))
      const jobs = await waiting
      expect([jobs.length, cluster.nowMs - sentMs < 100]).toEqual([1, true])
      await cluster.sleep(20)
      jobs.push(...(await receive(http)))
      expect(seen(jobs)).toEqual(['v0#1', 'v1#1', 'v2#1'])
      await settle(http, { acknowledge: receipts(jobs) })
    }
  }))

test('a client that disconnects at any moment leaves no lease behind', () =>
  run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    await receive(http)
    let losses = 0
    for (let delayMs = 0; delayMs < 6; delayMs += 0.25) {
      await post(http, 1, 'a')
      await post(http, 2, 'b')
      const leave = new AbortController()
      cluster.clock.after(delayMs, () => leave.abort())
      const { queues } = cluster.machine(1).broker
      const queue = { topic: 'orders', group: 'workers', leaseMs: 0 }
      const got = await queues
        .receive(queue, { recordsMax: 10, bytesMax: 1000, waitMs: 1000 }, leave.signal)
        .catch(() => null)
      await cluster.sleep(20)
      if (got === null) losses++
      expect(seen(await receive(http))).toEqual(got === null ? ['a#1', 'b#1'] : [])
    }
    expect(losses).toBeGreaterThan(1)
    const leave = new AbortController()
    const waiting = receive(stage.standalone(), 'waitMs=20000', leave.signal).catch(() => null)
    await cluster.sleep(1000)
    leave.abort()
    await waiting
    await post(http, 2, 'c')
    expect(seen(await receive(http))).toEqual(['c#1'])
  }))

test('each receipt gets its own outcome, and a late or forged one settles nothing', () =>
  run(async (stage, cluster) => {
    const [one, two] = [stage.builtIn(1), stage.standalone({ brokers: BROKERS.slice(2) })]
    await fill(one, 1, 5)
    const [a, b, c, d, late = ''] = receipts(await receive(one, 'leaseMs=2000'))
    const forged = [late.replace('.4.', '.3.'), '', 'x'.repeat(5000)]
    const body = { acknowledge: [a, ...forged], release: [b], reject: [c] }
    expect(await settle(two, body)).toEqual([
      'done',
      'invalid',
      'invalid',
      'invalid',
      'done',
      'done',
    ])
    expect(await settle(two, { reject: [late] }, `${ORDERS}/queues/others/settle`)).toEqual([
      'invalid',
    ])
    expect(await settle(two, { extend: [d, a] }, `${QUEUE}/settle?leaseMs=9000`)).toEqual([
      'done',
      'expired',
    ])
    await cluster.sleep(3000)
    const again = await receive(one)
    expect(seen(again)).toEqual(['1-1#2', '1-4#2'])
    expect(await settle(two, { acknowledge: [late, b, d] })).toEqual(['expired', 'expired', 'done'])
    expect(await settle(two, { release: receipts(again) })).toEqual(['done', 'done'])
    expect(seen(await receive(one))).toEqual(['1-1#3', '1-4#3'])
  }))

test('a standalone gateway forwards delays, errors and the requests for dead jobs', () =>
  run(async (stage, cluster) => {
    const http = stage.standalone()
    const dead = async (path = '', method = 'GET'): Promise<unknown> =>
      (await http(`${QUEUE}/dead${path}`, { method })).json()
    await fill(http, 1, 2)
    const [a, b] = receipts(await receive(http))
    const body = { release: [{ receipt: a, delayMs: 5000 }], reject: [{ receipt: b, error: 'ü' }] }
    expect(await settle(http, body)).toEqual(['done', 'done'])
    await cluster.sleep(3000)
    expect(await dead()).toMatchObject({
      count: 1,
      jobs: [{ partition: 1, value: '1-1', error: 'ü' }],
    })
    expect(await dead('/retry', 'POST')).toEqual({ count: 1 })
    expect(await dead('/drop', 'POST')).toMatchObject({ status: 409 })
    expect(seen(await receive(http))).toEqual(['1-1#1'])
    expect(seen(await receive(http, 'waitMs=5000'))).toEqual(['1-0#2'])
  }))

test('a bad request gets a problem that names its cause', () =>
  run(async (stage) => {
    const offsets = JSON.stringify([{ topic: 'orders', partition: 0, offset: 0 }])
    await stage.builtIn(1)('/v1/groups/classic/offsets', { method: 'PUT', body: offsets })
    for (const http of [stage.builtIn(2), stage.standalone()]) {
      for (const [path, body, status, detail] of [
        [`${ORDERS}/queues/classic/receive`, '', 409, 'another type'],
        ['/v1/topics/missing/queues/g/receive', '', 404, 'no topic'],
        ['/v1/topics/__consumer_offsets/queues/g/receive', '', 403, 'internal'],
        [`${QUEUE}/receive?limit=1001`, '', 400, "'limit'"],
        [`${QUEUE}/receive?leaseMs=60001`, '', 400, 'group.share.max.record.lock.duration.ms'],
        [`${QUEUE}/receive`, '{"limit": 1}', 400, 'query'],
        [`${QUEUE}/settle`, '{"undo": ["a"]}', 400, 'acknowledge'],
        [`${QUEUE}/settle`, '{"release": ["a"], "reject": ["a"]}', 400, 'only once'],
      ] as const) {
        const response = await http(path, { method: 'POST', body })
        expect(await response.json()).toMatchObject({
          status,
          detail: expect.stringContaining(detail) as string,
        })
      }
    }
  }))

test("the offsets route and the metrics show a queue's progress, which no commit can move", () =>
  run(async (stage, cluster) => {
    const http = stage.standalone()
    await fill(http, 1, 5)
    await settle(http, { acknowledge: receipts(await receive(http)).toSpliced(2, 1) })
    const path = '/v1/groups/workers/offsets'
    const offsets = [{ topic: 'orders', partition: 1, offset: 5 }]
    const transaction = JSON.stringify({ group: 'workers', offsets })
    expect((await http(path, { method: 'PUT', body: JSON.stringify(offsets) })).status).toBe(409)
    expect((await http('/v1/transactions', { method: 'POST', body: transaction })).status).toBe(409)
    await cluster.sleep(120_000)
    expect(await (await http(path)).json()).toMatchObject([
      { partition: 0, offset: 0, end: 0 },
      { partition: 1, offset: 2, end: 5 },
      { partition: 2, offset: 0, end: 0 },
    ])
    const labels = { group: 'workers', topic: 'orders', partition: '1' }
    const reported = cluster.running.map(({ telemetry }) =>
      telemetry.metric('stratalog_group_committed_offset', labels),
    )
    expect(reported.sort()).toEqual([0, 0, 2])
  }))

test('a new partition is served although the others have a backlog', () =>
  run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    for (const partition of [0, 1, 2]) await fill(http, partition, 100)
    for (let round = 0; round < 10; round++) await receive(http, 'limit=1')
    const topics = [{ name: 'orders', count: 4, assignments: null }]
    await cluster.client.call(1, Api.createPartitions, 3, { topics, timeoutMs: 5000 })
    await cluster.until(async () => (await post(http, 3, 'new')).ok)
    const jobs: Job[] = []
    for (let round = 0; round < 30; round++) jobs.push(...(await receive(http, 'limit=1')))
    expect(seen(jobs)).toContain('new#1')
  }))

test('a queue skips aborted records', () =>
  run(async (stage, cluster) => {
    const http = stage.builtIn(2)
    await cluster.client.createTopic('table', { configs: { 'cleanup.policy': 'compact' } })
    for (const value of ['a', 'x', 'b']) {
      // The compacted topic refuses a record without a key.
      const records = {
        orders: [{ partition: 0, value }],
        table: [{ key: value === 'x' ? null : value, value }],
      }
      await http('/v1/transactions', { method: 'POST', body: JSON.stringify({ records }) })
    }
    const dirty = await http(`${ORDERS}/partitions/0/records?isolation=read_uncommitted`)
    expect(await dirty.text()).toContain('"x"')
    expect(seen(await receive(http))).toEqual(['a#1', 'b#1'])
  }))

test('a queue moves past the offsets that compaction has removed from a batch', () =>
  run(
    async (stage, cluster) => {
      const http = stage.builtIn(1)
      const topicId = must(await cluster.machine(1).broker.upstream.topic('orders'), 'A topic').id
      const topic = { name: 'orders', topicId }
      await cluster.client.produce(topic, ['a', 'a', 'b', 'c', 'b'], 1)
      await cluster.sleep(5000)
      await cluster.client.produce(topic, ['d'], 1)
      await cluster.sleep(60_000)
      const jobs = [...(await receive(http, 'limit=1')), ...(await receive(http))]
      expect(seen(jobs)).toEqual(['a#1', 'b#1', 'c#1', 'd#1'])
      await settle(http, { acknowledge: receipts(jobs) })
      const offsets: unknown = await (await http('/v1/groups/workers/offsets')).json()
      expect(offsets).toContainEqual(expect.objectContaining({ partition: 1, offset: 6 }))
    },
    { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1000' },
  ))

test('maxBytes limits the decompressed records, and the rest keep their deliveries', () =>
  run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    const values = Array.from({ length: 10 }, (_, at) => String(at).repeat(10_000))
    const records = values.map((value) => ({ key: null, value: utf8(value), timestampMs: 1 }))
    const batch = build(records, { codec: 'gzip' })
    await cluster.machine(1).broker.upstream.append({ topic: 'orders', partition: 1 }, batch)
    const first = await receive(http, 'maxBytes=35000')
    const second = await receive(http, 'maxBytes=1')
    const rest = await receive(http)
    expect([first.length, second.length, rest.length]).toEqual([3, 1, 6])
    expect(seen([...first, ...second, ...rest])).toEqual(values.map((value) => `${value}#1`))
  }))

test.each(['kill', 'pause'] as const)(
  'workers finish all records through a %s of a leader',
  (fault) =>
    run(async (stage, cluster) => {
      const http = stage.standalone({ brokers: BROKERS })
      for (const partition of [0, 1, 2]) await fill(http, partition, 60)
      const held = await receive(http, 'limit=180')
      const lost = must(
        held.find(({ partition }) => partition === 1),
        'A record',
      )
      await settle(http, { release: receipts(held.filter((job) => job !== lost)) })
      const done = new Set<string>()
      const handled = new Set<string>()
      const work = async (): Promise<void> => {
        for (let idle = 0; idle < 45;) {
          const jobs = await receive(http, 'limit=3&waitMs=1000').catch(() => [])
          idle = jobs.length === 0 ? idle + 1 : 0
          if (jobs.length === 0) continue
          expect(jobs.filter(({ value }) => done.has(value))).toEqual([])
          for (const { value } of jobs) handled.add(value)
          await cluster.sleep(50)
          const outcomes = await settle(http, { acknowledge: receipts(jobs) })
          jobs.forEach(({ value }, at) => outcomes[at] === 'done' && done.add(value))
        }
      }
      cluster.clock.after(300, () => cluster.machine(2)[fault]())
      await Promise.all([work(), work(), work()])
      expect(handled.size).toBe(180)
      expect(await settle(http, { reject: [lost.receipt] })).toEqual(['expired'])
      cluster.machine(2).kill()
      cluster.machine(3).kill()
      await cluster.sleep(15_000)
      await expect(receive(stage.builtIn(1), 'waitMs=500')).rejects.toThrow(/^503 /)
    }),
)

test('HTTP workers and a Kafka share consumer divide the records of one group', () =>
  run(async (stage, cluster) => {
    const http = stage.builtIn(3)
    const path = `${ORDERS}/queues/${GROUP}`
    const take = async (): Promise<Job[]> => {
      const response = await http(`${path}/receive?limit=2`, { method: 'POST' })
      return ((await response.json()) as { records: Job[] }).records
    }
    const topicId = must(await cluster.machine(1).broker.upstream.topic('orders'), 'A topic').id
    const member = new ShareConsumer(cluster.client, 'm', { name: 'orders', topicId })
    await fill(http, 0, 4)
    const [a, b] = receipts(await take())
    expect(await member.poll()).toBe('2-3#1')
    expect(await take()).toEqual([])
    expect(await member.acknowledge([[0, 0, 1]])).toBe(ErrorCode.INVALID_RECORD_STATE)
    await settle(http, { acknowledge: [a], release: [b] }, `${path}/settle`)
    expect(await member.poll()).toBe('1-1#2')
    expect(await member.acknowledge([[1, 3, 1, 2, 1]])).toBe(0)
    expect(seen(await take())).toEqual(['0-2#2'])
  }))
