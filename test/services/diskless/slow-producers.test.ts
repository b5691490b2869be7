// The broker names a producer that its requests in flight hold back, and no other.
import { expect, test } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import {
  RequestWindow,
  type Load,
} from '../../../src/services/diskless/broker/clients/request-window.ts'
import { judgeData } from '../../../src/cli/doctor/data-checks.ts'
import { Api } from '../../broker/requests.ts'
import { verdictOf, withFixture } from './support.ts'

/** A client library with its application. The defaults are those of Java. */
interface Model {
  /** Records a second. Infinity makes them as soon as the buffer has room. */
  readonly rate: number
  readonly inFlight?: number
  readonly batchRecords?: number
  readonly bufferRecords?: number
  readonly lingerMs?: number
  readonly uploadMs?: number
  /** Whether the records of a batch get the time of its sending. */
  readonly stampsLate?: boolean
  /** The application stops after this time. */
  readonly forMs?: number
}

/** Runs a producer of 100-byte records against a broker that starts an upload every 250 ms. */
function isNamed(model: Model, seed: number): boolean {
  const { rate, inFlight = 5, batchRecords = 160, bufferRecords = 320_000 } = model
  const { lingerMs = 5, uploadMs = 80, stampsLate = false, forMs = Infinity } = model
  const prng = new Prng(seed)
  const window = new RequestWindow(0)
  const sent: { dueMs: number; load: Load }[] = []
  const made: number[] = []
  let [taken, packMs, packDueMs] = [0, -250, 0]
  for (let nowMs = 0; nowMs < 60_000; nowMs++) {
    const wanted = nowMs < forMs ? Math.floor(rate / 1000 + prng.float()) : 0
    const buffered = made.length - taken + sent.reduce((sum, { load }) => sum + load.records, 0)
    for (let left = Math.min(wanted, bufferRecords - buffered); left > 0; left--) made.push(nowMs)
    const records = Math.min(made.length - taken, batchRecords)
    const [firstMs = nowMs, lastMs = nowMs] = stampsLate
      ? []
      : [made[taken], made[taken + records - 1]]
    const isDue = records === batchRecords || nowMs - (made[taken] ?? nowMs) >= lingerMs
    if (records > 0 && isDue && sent.length < inFlight) {
      if (packMs < nowMs) {
        packMs = Math.max(packMs + 250, nowMs)
        packDueMs = Math.max(packDueMs, packMs + uploadMs * (0.5 + prng.float()))
      }
      const bytes = 61 + 100 * records
      sent.push({ dueMs: packDueMs, load: { bytes, batchBytes: bytes, records, firstMs, lastMs } })
      taken += records
      window.begin(nowMs)
    }
    for (; sent[0] !== undefined && sent[0].dueMs <= nowMs; sent.shift())
      if (window.end(nowMs, sent[0].load) !== null) return true
  }
  return false
}

const TUNED = { batchRecords: 10_000, lingerMs: 100, bufferRecords: 100_000 }
const SEEDS = [1, 2, 3, 4, 5]

test.each(
  Object.entries<Model>({
    'a backlog': { rate: 10_000 },
    'a third more records than fit': { rate: 4200 },
    'a backlog from slow uploads': { rate: 1000, uploadMs: 1500 },
    'a full buffer': { rate: Infinity, bufferRecords: 2000 },
    'a loop that awaits each record': { rate: Infinity, bufferRecords: 1, lingerMs: 0 },
    'a loop that awaits 100 records': { rate: Infinity, bufferRecords: 100, batchRecords: 100 },
  }),
)('RequestWindow names a producer with %s', (_, model) => {
  expect(SEEDS.filter((seed) => !isNamed(model, seed))).toEqual([])
})

test.each(
  Object.entries<Model[]>({
    'is quiet': [0.5, 3, 10, 20, 40, 100, 500, 2000].map((rate) => ({ rate })),
    'is quiet on a slow store': [1, 5, 20, 200].map((rate) => ({ rate, uploadMs: 1500 })),
    'gathers during one request': [2, 8, 100, 500].map((rate) => ({ rate, inFlight: 1 })),
    'gathers in the application': [{ rate: 200, inFlight: 1, stampsLate: true }],
    'has no limit in flight': [{ rate: 10_000, inFlight: 1e6 }],
    'is tuned': [1000, 30_000, Infinity].map((rate) => ({ rate, ...TUNED })),
    'has one burst': [{ rate: 10_000, forMs: 4000 }],
  }),
)('RequestWindow spares a producer that %s', (_, models) => {
  expect(models.filter((model) => SEEDS.some((seed) => isNamed(model, seed)))).toEqual([])
})

test('the log, the verdict and the doctor name a held producer with settings for its library', () =>
  withFixture({ brokers: 1, replicas: 1 }, async (site) => {
    const { cluster, topic } = site
    const plain = await site.client.createTopic('plain', { replicas: 1 })
    const untilMs = cluster.nowMs + 45_000
    const loop = async (clientId: string, software = '', to = topic, pauseMs = 0) => {
      const client = Object.assign(cluster.newClient('apps'), { clientId })
      const named = { clientSoftwareName: software, clientSoftwareVersion: '4.1.0' }
      if (software !== '') await client.call(1, Api.apiVersions, 3, named)
      while (cluster.nowMs < untilMs)
        await client.produceTo(1, to, ['a']).then(() => cluster.sleep(pauseMs))
    }
    await Promise.all([
      loop('shop\u001b[2J', 'apache-kafka-java'),
      loop('kafkajs'),
      loop('quiet', '', topic, 1000),
      loop('ordinary', '', plain, 100),
    ])
    expect(cluster.logged('hold a producer back')).toHaveLength(2)
    const verdict = await verdictOf(site)
    expect(verdict.isHealthy).toBe(true)
    const lines = judgeData(verdict, [])
      .filter(({ check }) => check === 'producers')
      .map(({ verdict: level, text, advice }) => `${level} ${text} ${advice}`)
    expect(lines.sort()).toEqual([
      expect.stringMatching(/^warn .*"kafkajs" .* 1 request\(s\) in flight, 4 a second.*send\(\)/),
      expect.stringMatching(/^warn .*"shop\?\[2J" \(apache-kafka-java 4.1.0, .*batch.size=1000000/),
    ])
    await cluster.sleep(130_000)
    expect((await verdictOf(site)).problems).toEqual([])
  }))

test('a broker reports ten producers at most, and logs a hundred', () =>
  withFixture({ brokers: 1, replicas: 1 }, async (site) => {
    const { cluster, topic } = site
    site.beforePut = () => cluster.sleep(900)
    const untilMs = cluster.nowMs + 25_000
    const loop = async (_: unknown, id: number) => {
      const client = Object.assign(cluster.newClient('apps'), { clientId: `shop-${id}` })
      while (cluster.nowMs < untilMs) await client.produceTo(1, topic, ['a'])
    }
    await Promise.all(Array.from({ length: 110 }, loop))
    expect(cluster.logged('hold a producer back')).toHaveLength(100)
    expect((await verdictOf(site)).problems).toHaveLength(10)
  }))
