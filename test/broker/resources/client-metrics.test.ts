// Subscriptions and pushes of client metrics (KIP-714). The java lane pushes with Kafka's client.
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { FormatError } from '../../../src/base/errors.ts'
import { Writer } from '../../../src/base/writer.ts'
import { readDataPoints } from '../../../src/broker/client-metrics/otlp.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { secured } from '../authorization/secured.ts'
import { BrokerFixture, type Caller } from '../fixture.ts'
import { Api } from '../requests.ts'
import { alter, SUBSCRIPTION, via } from './support.ts'

const GAUGE = 'stratalog_client_metric'

function field(number: number, ...parts: (Uint8Array | string)[]): Uint8Array {
  const payload = Buffer.concat(parts.map((part) => Buffer.from(part)))
  const writer = new Writer()
  writer.uvarint(number * 8 + 2)
  writer.uvarint(payload.length)
  writer.raw(payload)
  return writer.copy()
}

const double = (value: number) =>
  Buffer.from([0x21, ...new Uint8Array(Float64Array.of(value).buffer)])

const gauge = (name: string, value: number, attributes: Record<string, string> = {}) => {
  const pairs = Object.entries(attributes).map(([key, text]) =>
    field(7, field(1, key), field(2, field(1, text))),
  )
  return field(2, field(1, name), field(5, field(1, double(value), ...pairs)))
}

const message = (...metrics: Uint8Array[]) => field(1, field(2, ...metrics))

async function subscribe(client: Caller, id?: string) {
  const body = id === undefined ? {} : { clientInstanceId: id }
  const subscription = await client.call(Api.getTelemetrySubscriptions, 0, body)
  const push = async (metrics: Uint8Array, changes = {}): Promise<number> =>
    (await client.call(Api.pushTelemetry, 0, { ...subscription, metrics, ...changes })).errorCode
  return { ...subscription, push }
}

test('a client gets the union of the subscriptions that match it, from any broker [A12]', () =>
  SimCluster.run({}, async (c) => {
    await c.sleep(3000)
    const admin = via(c.client)
    const client = via(c.newClient('10.0.0.7'), 2)
    const none = await subscribe(client)
    expect(none).toMatchObject({ errorCode: 0, requestedMetrics: [], pushIntervalMs: 300_000 })
    expect(none.clientInstanceId).not.toMatch(/^[0-]+$/)
    await client.call(Api.apiVersions, 3, {
      clientSoftwareName: 'go',
      clientSoftwareVersion: '1.2',
    })
    for (const [name, match, interval] of [
      ['a.', '', '9000'],
      ['b.', 'client_software_name=go,client_software_version=1\\..*', '2000'],
      ['c.', 'client_source_address=10\\.0\\.0\\.[1-6]', '100'],
      ['d.', 'client_software_name=go,client_id=other', '100'],
    ] as const) {
      await alter(admin, [SUBSCRIPTION, name], { metrics: name, match, 'interval.ms': interval })
    }
    await c.sleep(500)
    expect(await none.push(message())).toBe(ErrorCode.UNKNOWN_SUBSCRIPTION_ID)
    const found = await subscribe(client, none.clientInstanceId)
    expect(found).toMatchObject({ requestedMetrics: ['a.', 'b.'], pushIntervalMs: 2000 })

    const { telemetry } = c.machine(2)
    expect(await found.push(message(gauge('a.x', 3), gauge('a.y', NaN), gauge('c.x', 40)))).toBe(0)
    expect(telemetry.metric(GAUGE)).toBe(3)
    expect(await found.push(message())).toBe(ErrorCode.THROTTLING_QUOTA_EXCEEDED)
    await c.sleep(2000)
    expect(await found.push(gzipSync(message(gauge('a.x', 5))), { compressionType: 1 })).toBe(0)
    expect(telemetry.metric(GAUGE, { metric: 'a.x' })).toBe(5)
    expect(await found.push(message(gauge('a.x', 6)), { terminating: true })).toBe(0)
    expect(await found.push(message())).toBe(ErrorCode.INVALID_REQUEST)
    await c.sleep(61_000)
    expect(telemetry.metric(GAUGE)).toBe(0)
  }))

test(
  'pushes are bounded, and a user cannot replace those of another',
  secured(
    async ({ cluster, admin, login }) => {
      await alter(via(admin), [SUBSCRIPTION, 'all'], { metrics: '*' })
      const alice = await subscribe(via(await login('alice')))
      const bob = await subscribe(via(await login('bob')), alice.clientInstanceId)
      const bomb = gzipSync(new Uint8Array(100_000))
      expect([
        await alice.push(new Uint8Array(1001)),
        await alice.push(bomb, { compressionType: 1 }),
        await alice.push(Uint8Array.of(10, 99)),
        await alice.push(message(), { compressionType: 9 }),
      ]).toEqual([118, 87, 87, 76])
      const two = message(gauge('x', 1), gauge('y', 1))
      expect([await alice.push(two), await bob.push(two)]).toEqual([0, 0])
      const { telemetry } = cluster.machine(1)
      expect(telemetry.metric(GAUGE, { principal: 'User:alice' })).toBe(2)
      expect(telemetry.metric(GAUGE, { principal: 'User:bob' })).toBe(1)
      expect(telemetry.metric('stratalog_client_metrics_dropped_total')).toBe(1)
      await cluster.sleep(901_000)
      const later = await subscribe(via(await login('bob')))
      await later.push(two)
      expect(telemetry.metric(GAUGE)).toBe(2)
    },
    { 'telemetry.max.bytes': '1000', 'metrics.series.max': '3' },
  ),
)

test('attributes become labels at /metrics, unless they are invalid or reserved', async () => {
  const lab = await BrokerFixture.memory()
  try {
    const client = await lab.client()
    await alter(client, [SUBSCRIPTION, 'all'], { metrics: '*' })
    const attributes = { 'node.id': '"\n', le: 'x', __a: 'x', 'a b': 'x', principal: 'x' }
    await (await subscribe(client)).push(message(gauge('m', 1.5, attributes)))
    const { host, port } = lab.broker.http
    const text = await (await fetch(`http://${host}:${port}/metrics`)).text()
    const line = text.split('\n').find((one) => one.startsWith(GAUGE + '{')) ?? ''
    expect(line).toMatch(/\{client_id="[^"]*",client_instance_id="[\w-]{22}",metric=/)
    expect(line).toContain('metric="m",node_id="\\"\\n",principal="User:ANONYMOUS"} 1.5')
  } finally {
    await lab.close()
  }
})

test('readDataPoints() throws only FormatError for damaged bytes', () => {
  const bytes = message(gauge('a', 1, { k: 'v' }))
  for (let at = 0; at < bytes.length; at++) {
    for (const byte of [0, 7, 0x7f, 0xff]) {
      try {
        readDataPoints(bytes.with(at, byte))
      } catch (error) {
        if (!(error instanceof FormatError)) throw error
      }
    }
  }
  expect(() => readDataPoints(Buffer.alloc(400_000, Uint8Array.of(10, 0)))).toThrow('too many')
})
