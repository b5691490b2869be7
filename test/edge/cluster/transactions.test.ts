// Runs HTTP transactions on a simulated cluster: retries, races between workers, and failovers.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { TRANSACTION_FEATURE } from '../../../src/cluster/decide/features.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { ORDERS, HttpFixture, post, valuesOf, type Http } from './fixture.ts'

const BROKERS = [1, 2, 3].map((id) => `http://b${id}:8080`)
const RECEIPTS = '__http_transactions'

/** Runs a scenario once the new cluster has enabled transactions. */
const run: typeof HttpFixture.run = (scenario) =>
  HttpFixture.run(async (stage, cluster) => {
    await cluster.until(() =>
      cluster.machines.every(({ broker }) =>
        broker.member.image().state.features.has(TRANSACTION_FEATURE.name),
      ),
    )
    await scenario(stage, cluster)
  })

interface Result {
  readonly status: number
  readonly outcome: string
  readonly duplicate?: boolean
  readonly partitions?: readonly object[]
  readonly offsets?: readonly { readonly offset: number | null }[]
}

async function transact(http: Http, body: object, key?: string): Promise<Result> {
  const headers = key === undefined ? {} : { 'idempotency-key': key }
  const response = await http('/v1/transactions', {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  })
  return { ...((await response.json()) as Result), status: response.status }
}

/** Writes `value` to all partitions of `orders`. */
const everywhere = (value: string): object => ({
  records: { orders: [0, 1, 2].map((partition) => ({ partition, value })) },
})

/** Also moves the group from the offset `at` to the next. */
const step = (value: string, at: number): object => ({
  ...everywhere(value),
  group: 'workers',
  offsets: [{ topic: 'orders', partition: 0, offset: at + 1, expected: at === 0 ? null : at }],
})

const contents = (http: Http, query = ''): Promise<string[][]> =>
  Promise.all(
    [0, 1, 2].map(async (at) =>
      valuesOf(await (await http(`${ORDERS}/partitions/${at}/records?${query}`)).text()),
    ),
  )
const thrice = (values: readonly string[]): string[][] => [0, 1, 2].map(() => [...values])

async function groupOffset(http: Http): Promise<number | undefined> {
  const offsets = (await (await http('/v1/groups/workers/offsets')).json()) as { offset: number }[]
  return offsets[0]?.offset
}

/** The leaders of a topic's partitions on all running brokers. */
const leadersOf = (cluster: SimCluster, name: string) =>
  cluster.running.flatMap(({ id, broker }) =>
    (broker.partitions.byName(name)?.leaders ?? []).flatMap((leader) =>
      leader ? [{ id, leader }] : [],
    ),
  )

/** Waits until a partition of the topic holds an open transaction, and returns its leader. */
async function openIn(cluster: SimCluster, name: string, isAcknowledged = false): Promise<number> {
  for (let waits = 0; waits < 200_000; waits++) {
    const found = leadersOf(cluster, name).find(({ leader: { offsets, log } }) =>
      log.state.producers
        .describe()
        .some(
          ({ transactionStart: at }) => at >= 0 && (!isAcknowledged || at < offsets.highWatermark),
        ),
    )
    if (found !== undefined) return found.id
    await cluster.sleep(0.1)
  }
  throw new Error('No transaction began')
}

describe('POST /v1/transactions', () => {
  test('commits records and offsets once, through any gateway and across a power cut', () =>
    run(async (stage, cluster) => {
      const gateways = [stage.builtIn(2), stage.standalone(), stage.standalone({ isolated: true })]
      const http = stage.builtIn(1)
      const first = await transact(http, step('a', 0), 'k')
      expect(first).toEqual({
        status: 200,
        outcome: 'committed',
        duplicate: false,
        partitions: [0, 1, 2].map((partition) => ({
          topic: 'orders',
          partition,
          baseOffset: 0,
          endOffset: 1,
        })),
      })
      expect(await contents(http)).toEqual(thrice(['a']))
      expect(await groupOffset(http)).toBe(1)
      for (const gateway of gateways) {
        expect(await transact(gateway, step('a', 0), 'k')).toEqual({ ...first, duplicate: true })
        expect(await transact(gateway, step('b', 1), 'k')).toMatchObject({
          status: 422,
          outcome: 'aborted',
        })
        expect(await transact(gateway, step('b', 0))).toMatchObject({
          status: 409,
          outcome: 'aborted',
          offsets: [{ topic: 'orders', partition: 0, offset: 1 }],
        })
      }
      for (const machine of cluster.machines) machine.powerCut()
      await cluster.startAll()
      expect(await transact(http, step('a', 0), 'k')).toEqual({ ...first, duplicate: true })
      const twins = await Promise.all(gateways.map((one) => transact(one, everywhere('c'), 'twin')))
      expect(twins.map(({ duplicate }) => duplicate).sort()).toEqual([false, true, true])
      expect(await contents(http, 'isolation=read_uncommitted')).toEqual(thrice(['a', 'c']))
    }))

  test('commits nothing if one partition refuses its records, and leaves the key unused', () =>
    run(async (stage, cluster) => {
      const http = stage.standalone()
      await cluster.client.createTopic('table', { configs: { 'cleanup.policy': 'compact' } })
      const body = (key: string | null): object => ({
        ...step('a', 0),
        records: { orders: [{ partition: 0, value: 'a' }], table: [{ key, value: 'a' }] },
      })
      expect(await transact(http, body(null), 'k')).toMatchObject({
        status: 400,
        outcome: 'aborted',
      })
      await post(http, 0, 'plain')
      expect(await contents(http)).toEqual([['plain'], [], []])
      expect(await groupOffset(http)).toBeUndefined()
      expect(await transact(http, body('key'), 'k')).toMatchObject({
        status: 200,
        duplicate: false,
      })
    }))

  test('refuses bad requests before anything begins', () =>
    run(async (stage, cluster) => {
      const offset = { topic: 'orders', partition: 0, offset: 1 }
      const many = Array.from({ length: 257 }, (_, partition) => ({ ...offset, partition }))
      const cases: [object, number][] = [
        [{}, 400],
        [[], 400],
        [{ records: [{ value: 'a' }] }, 400],
        [{ ...everywhere('a'), mode: 'intake' }, 400],
        [{ offsets: [offset] }, 400],
        [{ group: 'g', offsets: [offset, offset] }, 400],
        [{ group: 'g', offsets: [{ ...offset, expected: -1 }] }, 400],
        [{ group: 'g', offsets: many }, 400],
        [{ records: { missing: [{ value: 'a' }] } }, 404],
        [{ records: { orders: [{ partition: 3 }] } }, 404],
        [{ records: { [RECEIPTS]: [{ value: 'a' }] } }, 403],
        [{ records: { orders: [{ value: 'a'.repeat(2 << 20) }] } }, 413],
      ]
      for (const [body, status] of cases) {
        expect(await transact(stage.standalone(), body)).toMatchObject({
          status,
          outcome: 'aborted',
        })
      }
      const partly = { records: { orders: [{ value: 'a' }], missing: [{ value: 'a' }] } }
      expect(await transact(stage.standalone(), partly)).toMatchObject({ topic: 'missing' })
      const misspelled = { group: 'g', offsets: [{ ...offset, expect: 0 }] }
      expect(JSON.stringify(await transact(stage.standalone(), misspelled))).toContain("'expected'")
      expect(cluster.machine(1).broker.member.image().topicByName(RECEIPTS)).toBeUndefined()
      const unknown = { ...everywhere('a'), group: 'g', offsets: [{ ...offset, partition: 3 }] }
      expect(await transact(stage.builtIn(1), unknown)).toMatchObject({ status: 404 })
      expect(await contents(stage.builtIn(1), 'isolation=read_uncommitted')).toEqual(thrice([]))
    }))

  test('never uses the intake, and tells brokers of an earlier release from a missing topic', () =>
    run(async (stage, cluster) => {
      const older = stage.standalone({
        fetch: (url, init) => stage.fetch(url.replace('/transactions', '/none'), init),
      })
      expect(await transact(older, everywhere('a'))).toMatchObject({
        status: 501,
        outcome: 'aborted',
      })
      const http = stage.standalone({ store: stage.store() })
      for (const machine of cluster.machines) machine.kill()
      expect(await transact(http, everywhere('a'))).toMatchObject({
        status: 503,
        outcome: 'aborted',
      })
      expect((await stage.store().list({ prefix: 'intake/', limit: 1 })).objects).toEqual([])
    }))

  test('uses a fixed set of producers for any number of keys', () =>
    run(async (stage, cluster) => {
      const http = stage.builtIn(1)
      for (let n = 0; n < 40; n++)
        expect((await transact(http, everywhere(`${n}`))).status).toBe(200)
      const [orders] = leadersOf(cluster, 'orders')
      expect(orders?.leader.log.state.producers.size).toBeLessThanOrEqual(8)
    }))

  test.each([
    ['records are written', 'orders', false],
    ['the receipt is written', RECEIPTS, false],
    ['the receipt is acknowledged', RECEIPTS, true],
  ])('applies a request once if a broker dies when %s', (_, topic, isAcknowledged) =>
    run(async (stage, cluster) => {
      const http = stage.standalone({ brokers: BROKERS })
      await transact(http, step('a', 0))
      await cluster.sleep(1_000)
      const sent = transact(http, step('b', 1), 'k')
      cluster.machine(await openIn(cluster, topic, isAcknowledged)).kill()
      const killedMs = cluster.nowMs
      expect(await sent).toMatchObject({ status: 200 })
      await cluster.until(async () => (await contents(http)).every(({ length }) => length > 1))
      // The successor ends the dead broker's transaction long before its timeout.
      expect(cluster.nowMs - killedMs).toBeLessThan(6_000)
      expect(await contents(http)).toEqual(thrice(['a', 'b']))
      expect(await groupOffset(http)).toBe(2)
    }),
  )

  test('keeps serving other partitions while requests go to one without a leader', () =>
    run(async (stage, cluster) => {
      const http = stage.builtIn(1)
      await cluster.client.createTopic('lone', { replicas: [[3]] })
      await transact(http, everywhere('a'))
      cluster.machine(3).kill()
      await cluster.sleep(3_000)
      const doomed = { records: { lone: [{ value: 'x' }], orders: [{ partition: 0, value: 'x' }] } }
      for (let round = 0; round < 3; round++) {
        const results = await Promise.all(
          Array.from({ length: 8 }, () => transact(http, doomed, `${round}`)),
        )
        for (const result of results)
          expect(result).toMatchObject({ status: 503, outcome: 'aborted' })
      }
      expect(await transact(http, everywhere('b'), '0')).toMatchObject({ status: 200 })
      expect(await contents(http)).toEqual(thrice(['a', 'b']))
      await cluster.startAll()
      await cluster.until(async () => (await transact(http, doomed, 'again')).status === 200)
    }))

  test('lets racing workers process each input once, through kills, pauses and isolation', () =>
    run(async (stage, cluster) => {
      const won = new Map<number, string>()
      let isOver = false
      const work = async (name: string): Promise<void> => {
        const http = stage.standalone({ brokers: BROKERS, isolated: name === 'c' })
        for (let at = 0; !isOver;) {
          await cluster.sleep(600)
          const value = `${name}${at}`
          let result = await transact(http, step(value, at), value)
          while (result.status >= 500) {
            await cluster.sleep(200)
            result = await transact(http, step(value, at), value)
          }
          if (result.status === 200) {
            expect(won.has(at)).toBe(false)
            won.set(at++, value)
          } else at = must(result.offsets?.[0]?.offset, 'A conflict has the current offset')
        }
      }
      const workers = Promise.all(['a', 'b', 'c'].map(work))
      for (let round = 0; round < 6; round++) {
        const { size } = won
        await Promise.race([workers, cluster.until(() => won.size > size + 2)])
        const machine = cluster.machine(
          await openIn(cluster, round < 3 ? RECEIPTS : 'orders', true),
        )
        if (round % 3 === 0) machine.kill()
        else if (round % 3 === 1) machine.pause()
        else cluster.isolate([machine.id])
        await cluster.sleep(4_000)
        if (round % 3 === 1) machine.resume()
        cluster.heal()
        await cluster.startAll()
      }
      isOver = true
      await workers
      await cluster.sleep(15_000)
      const http = stage.builtIn(1)
      const expected = Array.from({ length: won.size }, (_, at) => must(won.get(at), 'A winner'))
      expect(await contents(http)).toEqual(thrice(expected))
      expect(await groupOffset(http)).toBe(won.size)
    }))
})
