// A lifecycle rule freezes objects of a real broker's archive. Commands and gateways must go on
// past them and name the remedy, and the remedy must work.
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { GATEWAY_LIMITS, createGateway } from '../../edge/gateway.ts'
import { standaloneDeps } from '../../edge/standalone-gateway.ts'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { BarredError } from '../../src/base/errors.ts'
import type { Broker } from '../../src/broker/broker.ts'
import { services } from '../../src/cli/wiring.ts'
import { Settings } from '../../src/config/settings.ts'
import { createClock } from '../../src/platform/clock.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { firstObjects } from '../../src/tier/bucket/bulk-operations.ts'
import { MOMENTS_PREFIX } from '../../src/tier/keys.ts'
import { commandStore } from '../../src/tier/store/layers.ts'
import { Client, batchOf, openBroker } from '../broker/fixture.ts'
import { createTopic, fetch as fetchFrom, listOffset, produce } from '../broker/requests.ts'
import { SimKeeping, THAW_MS } from '../sim/keeping.ts'
import { runCli, type Outcome } from '../support/cli.ts'
import { keptOpen } from '../support/stores.ts'
import { until } from '../support/wait.ts'

const START_MS = Date.UTC(2020, 0, 1)
const DAY_MS = 86_400_000
const [EARLIEST_LOCAL, LATEST_TIERED] = [-4, -5]
const REMEDY =
  /offsets 1-1 of orders-0 is offline; run 'stratalog (tier thaw orders .*?) --store URL'/

const raw = openMemoryStore()
const keepings = new Map<string, SimKeeping>()
let nowMs = Date.now()
const stateOf = (key: string) => keepings.get(key)?.stateAt(nowMs)
const source: ObjectStore = {
  ...keptOpen(raw),
  traits: { ...raw.traits, kind: 's3' },
  get: (key, options) =>
    (stateOf(key)?.access ?? 'online') === 'online'
      ? raw.get(key, options)
      : Promise.reject(new BarredError('offline', 'InvalidObjectState')),
  list: async (options) => {
    const { objects, next } = await raw.list(options)
    return { next, objects: objects.map((one) => ({ ...one, ...stateOf(one.key) })) }
  },
  keep: async (key, action) => {
    if ((await raw.head(key)) === null) return null
    keepings.get(key)?.apply(action, nowMs, 0)
    return stateOf(key) ?? { storageClass: '', access: 'online', lock: null }
  },
}
let target = openMemoryStore()
let broker: Broker
let client: Client
let topic: Awaited<ReturnType<typeof createTopic>>
let segments: string[]

const keysOf = async (store: ObjectStore) =>
  (await firstObjects(store, '', 1000)).map(({ key }) => key)

function freeze(...keys: (string | undefined)[]): void {
  for (const key of keys) {
    keepings.set(must(key, 'A key'), new SimKeeping('s3'))
    keepings.get(must(key, 'A key'))?.setClass('DEEP_ARCHIVE')
  }
}

/** Runs a command on the bucket. Its waits pass in the store's time. */
async function tier(line: string, store = 's3://source'): Promise<Outcome> {
  const tools = await must(services.tier, 'The tools')()
  const clock = createClock()
  const after: typeof clock.after = (ms, then) => ((nowMs += ms), clock.after(0, then))
  const openStore = (url: string) =>
    Promise.resolve(
      commandStore(url === 's3://source' ? source : keptOpen(target), clock, Math.random),
    )
  const wallMs = (): number => nowMs
  const own = { ...tools, openStore, clock: Object.assign(createClock(), { after, wallMs }) }
  return runCli([...line.split(' '), '--store', store], {
    services: { ...services, tier: () => Promise.resolve(own) },
  })
}

beforeAll(async () => {
  const settings = new Map([
    ['listeners', 'PLAINTEXT://127.0.0.1:0'],
    ...['tier.check', 'tier.snapshot', 'log.retention.check'].map(
      (name) => [`${name}.interval.ms`, '100'] as const,
    ),
  ])
  broker = await openBroker({ store: source }, new Settings(settings))
  client = await Client.connect(broker.address)
  const configs = {
    'remote.storage.enable': 'true',
    'retention.ms': '-1',
    'local.retention.ms': '1',
    'tier.upload.max.lag.ms': '1000',
  }
  topic = await createTopic(client, { name: 'orders', configs })
  for (let day = 0; day < 3; day++) {
    await produce(client, topic, batchOf([`day ${day}`], { timestampMs: START_MS + day * DAY_MS }))
    await until(async () => (await listOffset(client, topic, LATEST_TIERED)).offset === day)
  }
  // The newest segment stays on the disk.
  await until(async () => (await listOffset(client, topic, EARLIEST_LOCAL)).offset === 2)
  segments = (await keysOf(raw)).filter((key) => key.endsWith('.seg'))
}, 60_000)

beforeEach(() => keepings.clear())

afterAll(async () => {
  await client.close()
  await broker.close()
})

test('consumers wait and learn the command, which thaws all that lies ahead', async () => {
  freeze(...segments)
  expect((await fetchFrom(client, topic, 1)).errorCode).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
  const at = ['--bootstrap', `${broker.address.host}:${broker.address.port}`]
  expect((await runCli(['topic', 'describe', 'orders', ...at])).out).toMatch(REMEDY)
  const stop = new AbortController()
  const options = { stopped: stop.signal, onErr: () => stop.abort() }
  const { err } = await runCli(['consume', 'orders', '--from', '1', ...at], options)
  const command = must(REMEDY.exec(err)?.[1], 'A remedy')
  expect((await tier(command)).err).toMatch(/Thawing 2 objects .* costs about \$0\.00, .*--yes/)
  const counts = async (flags: string) =>
    JSON.parse((await tier(`${command} --json ${flags}`)).out) as unknown
  expect(await counts('--dry-run')).toMatchObject({ offline: 2, thawing: 0 })
  expect(await counts('--yes')).toMatchObject({ offline: 0, thawing: 2 })
  expect(await counts('--wait')).toMatchObject({ readable: 2, thawing: 0, dollars: 0 })
  expect(segments.map((key) => stateOf(key)?.access)).toEqual(['offline', 'online', 'online'])
})

test('a consumer that starts at a time learns the command too', async () => {
  freeze(...segments)
  const at = ['--bootstrap', `${broker.address.host}:${broker.address.port}`]
  const stop = new AbortController()
  const options = { stopped: stop.signal, onErr: () => stop.abort() }
  const { err } = await runCli(['consume', 'orders', '--from', '2020-01-02', ...at], options)
  expect(err).toMatch(/^waiting for a thaw.*tier thaw orders/)
}, 60_000)

test('a thaw does not count a missing segment as readable', async () => {
  const key = must(segments[0], 'A segment')
  const { bytes } = must(await raw.get(key), 'Its object')
  await raw.delete([key])
  const { out, err } = await tier('tier thaw orders --from 0 --json')
  await raw.put(key, bytes)
  expect(JSON.parse(out)).toMatchObject({ readable: 2 })
  expect(err).toContain('1 objects are not in the bucket')
})

test('a reset to a time names the thaw, also if the topic has stopped uploading', async () => {
  const at = ['--bootstrap', `${broker.address.host}:${broker.address.port}`]
  const alter = (value: boolean) =>
    runCli(['topic', 'alter', 'orders', '--config', `remote.storage.enable=${value}`, ...at])
  expect(await alter(false)).toMatchObject({ code: 0 })
  onTestFinished(async () => void (await alter(true)))
  freeze(...segments)
  const reset = ['group', 'reset', 'readers', '--topic', 'orders', '--to', '2020-01-01', ...at]
  expect((await runCli(reset)).err).toMatch(/offline.*tier thaw orders/)
}, 120_000)

test('a query through the brokers names the thaw', async () => {
  freeze(...segments)
  const at = ['--bootstrap', `${broker.address.host}:${broker.address.port}`]
  const { err } = await runCli(['query', 'select count(*) from orders', ...at], { services })
  expect(err).toMatch(/offline.*tier thaw orders/)
}, 120_000)

test('a later thaw extends an earlier one, and a look at the progress does not', async () => {
  freeze(segments[0], segments[1])
  const daysLeft = (): number =>
    Math.round(((stateOf(segments[0] ?? '')?.thawedUntilMs ?? 0) - nowMs) / DAY_MS)
  const first = 'tier thaw orders --to 1'
  await tier(`${first} --days 2 --yes`)
  expect((await tier(`${first} --days 30`)).out).toMatch(/a running thaw keeps its days/)
  nowMs += THAW_MS
  expect(await tier(first)).toMatchObject({
    code: 0,
    out: expect.stringMatching(/until: +20/) as string,
  })
  expect(daysLeft()).toBe(2)
  // The first segment must outlast the thaw of the second.
  await tier('tier thaw orders --yes')
  expect(daysLeft()).toBe(7)
  expect((await tier(`${first} --days 30`)).err).toMatch(/Thawing 1 objects .*--yes/)
  for (const days of [30, 3]) {
    await tier(`${first} --days ${days} --yes`)
    expect(daysLeft()).toBe(30)
  }
})

test('a gateway names the range in reads, searches and exports, and counts it', async () => {
  freeze(segments[1])
  const tools = await must(services.tier, 'The tools')()
  const ignore = (): undefined => undefined
  const quiet = { log: ignore, background: ignore, failed: ignore, auth: null, brokers: [], fetch }
  const app = createGateway(
    standaloneDeps({
      ...tools,
      ...quiet,
      store: source,
      cacheBytes: 4 << 20,
      limits: GATEWAY_LIMITS,
    }),
  )
  const textOf = async (path: string) => (await app.request(`/v1/${path}`)).text()
  for (const path of [
    'topics/orders/partitions/0/records?offset=1',
    'topics/orders/search?text=day',
    'archive/orders?from=2020-01-02',
  ])
    expect(await textOf(path)).toMatch(REMEDY)
  for (const at of [0, 2])
    expect(await textOf(`topics/orders/partitions/0/records?offset=${at}`)).toContain(`day ${at}`)
  const step: unknown = JSON.parse(await textOf('bucket/topics/orders/partitions/0/verification'))
  expect(step).toMatchObject({ segments: 3, offline: 1, findings: [] })
})

test('tier verify and tier skip count offline segments, and give none up', async () => {
  freeze(segments[1])
  const verified = await tier('tier verify')
  expect([verified.code, verified.out]).toEqual([0, expect.stringMatching(REMEDY)])
  const listed = await tier('tier skip orders --partition 0 --dry-run --json')
  expect(listed).toMatchObject({
    code: 0,
    out: '[]\n',
    err: expect.stringMatching(REMEDY) as string,
  })
  expect((await tier('tier skip orders --partition 0 --offsets 1')).err).toMatch(/not lost.*thaw/)
})

test('a copy that lacks offline segments does not pass as whole', async () => {
  target = openMemoryStore()
  freeze(segments[1])
  const copied = await tier('tier mirror --to s3://target')
  expect([copied.code, copied.err]).toEqual([1, expect.stringMatching(REMEDY)])
  expect(await keysOf(target)).toEqual(expect.arrayContaining([segments[0], segments[2]]))
  expect(await keysOf(target)).not.toContain('copied/all')
  expect(await tier('tier verify', 's3://target')).toMatchObject({ code: 1 })
  keepings.clear()
  expect(await tier('tier mirror --to s3://target')).toMatchObject({ code: 0 })
  expect(await tier('tier verify', 's3://target')).toMatchObject({ code: 0 })
})

test('a frozen moment hides no archive', async () => {
  // No moment of the broker is newer.
  const last = `${MOMENTS_PREFIX}${'9999'.padStart(20, '0')}-1-${'0'.repeat(16)}`
  await raw.put(last, new Uint8Array(1))
  onTestFinished(() => raw.delete([last]))
  freeze(last)
  expect((await tier('tier verify')).out).toMatch(/verified 3 segments/)
  expect(await tier('tier recover')).toMatchObject({ code: 0 })
  target = openMemoryStore()
  expect(await tier('tier mirror --to s3://target')).toMatchObject({ code: 1 })
  expect(await keysOf(target)).toEqual(expect.arrayContaining(segments))
})

test('a frozen head has its own message, and a thaw brings it back for good', async () => {
  const head = must(
    (await keysOf(raw)).find((key) => key.endsWith('/head')),
    'A head',
  )
  freeze(head, segments[0])
  for (const line of ['tier verify', 'tier ls', 'tier recover']) {
    const { code, out, err } = await tier(line)
    expect([code, out + err], line).toEqual([1, expect.stringContaining('only segments may be')])
    expect(out + err).not.toMatch(/damaged|missing/)
  }
  await tier('tier thaw --yes --wait')
  expect([head, ...segments].map((key) => stateOf(key)?.storageClass).slice(0, 2)).toEqual([
    'STANDARD',
    'DEEP_ARCHIVE',
  ])
})

test('tier recover waits for a thaw that needs no head', async () => {
  await raw.delete((await keysOf(raw)).filter((key) => key.endsWith('/head')))
  freeze(segments[1])
  const refused = await tier('tier recover --skip-lost')
  expect([refused.code, refused.err]).toEqual([
    1,
    expect.stringContaining('tier thaw orders --store'),
  ])
  await tier('tier thaw orders --yes')
  nowMs += THAW_MS
  const recovered = JSON.parse((await tier('tier recover --json')).out) as unknown
  expect(recovered).toMatchObject([{ 'segments found': 3, lost: [] }])
})

test("a ranged thaw does not read another topic's head", async () => {
  const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
  const before = await keysOf(raw)
  await produce(client, await createTopic(client, { name: 'other', configs }), batchOf(['x']))
  await until(async () => (await tier('tier ls')).out.includes('other'))
  freeze(...(await keysOf(raw)).filter((key) => key.endsWith('/head') && !before.includes(key)))
  expect((await tier('tier ls')).code).toBe(1)
  expect((await tier('tier thaw orders --from 2020-01-02 --dry-run')).code).toBe(0)
})
