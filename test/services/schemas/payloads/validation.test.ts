// Validation of payloads on three brokers: for Kafka's producers, HTTP, tables and the intake.
import { expect, test } from 'vitest'
import { uuidBytes } from '../../../../src/base/bytes.ts'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { Api } from '../../../broker/requests.ts'
import { ORDERS, HttpFixture } from '../../../edge/cluster/fixture.ts'
import { jsonOf } from '../../../edge/support.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { put, TABLE } from '../../tables/broker/support.ts'
import { VALIDATED, batchOf, framed, order, register, send, textOf } from './support.ts'

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text)

/** Produces to a partition's leader, without a retry. */
async function produce({ client, running }: SimCluster, batch: Uint8Array, partition = 1) {
  const topicId = running[0]?.broker.member.image().topicByName('orders')?.id ?? ''
  const topic = { name: 'orders', topicId }
  return client.produceTo(await client.leaderOf(topic, partition), topic, batch, { partition })
}

async function configure(
  { client }: SimCluster,
  resourceName: string,
  settings: Record<string, string>,
) {
  const configs = Object.entries(settings).map(([name, value]) => ({
    name,
    value,
    configOperation: 0,
  }))
  const body = { resources: [{ resourceType: 2, resourceName, configs }] }
  const { responses } = await client.call(client.anyBroker(), Api.incrementalAlterConfigs, 1, body)
  return responses[0]?.errorMessage ?? null
}

test('a Kafka producer gets INVALID_RECORD with the index, and nothing is appended', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    const nulls = { name: 'gaps', type: { type: 'array', items: 'null' } }
    const id = await register(http, 'orders-value', order(nulls))
    const foreign = await register(http, 'salaries-value', order({ name: 'secret', type: 'int' }))
    const good = framed(id, 2, 0)
    const faults = [
      [framed(id, 2), 'field "gaps" is cut off'],
      [framed(id, 2, 0x80, 0xb4, 0x89, 0x13, 0), 'field "gaps" has too many items'],
      [framed(99, 2, 0), 'it names the schema 99, which is not registered'],
      [
        framed(foreign, 2),
        `it names the schema ${foreign}, which is not a version of the subject orders-value`,
      ],
      [utf8('{"id":1,"gaps":[]}'), 'it has no schema id'],
      [new Uint8Array(0), 'it has no schema id'],
    ] as const
    for (const [index, [bad, reason]] of faults.entries()) {
      const batch = batchOf([good, good, bad, good], { codec: index % 2 ? 'zstd' : 'none' })
      expect(await produce(cluster, batch)).toMatchObject({
        errorCode: ErrorCode.INVALID_RECORD,
        errorMessage: expect.stringContaining(
          `The value of record 2 fails validation: ${reason}`,
        ) as string,
        recordErrors: [{ batchIndex: 2 }],
      })
    }
    const corrupt = batchOf([good]).with(-1, 7)
    expect(await produce(cluster, corrupt)).toMatchObject({ errorCode: ErrorCode.CORRUPT_MESSAGE })
    expect(await produce(cluster, Uint8Array.of(1))).toMatchObject({
      errorCode: ErrorCode.INVALID_RECORD,
    })
    const { guid } = JSON.parse(await textOf(http('/subjects/orders-value/versions/1'))) as {
      guid: string
    }
    const headers = [
      { key: utf8('__value_schema_id'), value: Uint8Array.of(1, ...uuidBytes(guid)) },
    ]
    const batch = batchOf([
      good,
      { key: utf8('tombstone') },
      { value: Uint8Array.of(2, 0), headers },
    ])
    expect(await produce(cluster, batch)).toMatchObject({ errorCode: 0, baseOffset: 0 })
    const cut = batchOf([{ value: Uint8Array.of(2), headers }])
    expect(await produce(cluster, cut)).toMatchObject({ errorCode: ErrorCode.INVALID_RECORD })
    expect(cluster.machine(2).telemetry.metric('stratalog_schema_refusals_total')).toBeGreaterThan(
      6,
    )
  }, VALIDATED))

test('the rules follow the settings and the subjects', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(3)
    const codeOf = async (...items: Parameters<typeof batchOf>[0]): Promise<number> =>
      (await produce(cluster, batchOf(items))).errorCode
    const set = async (settings: Record<string, string>): Promise<void> => {
      expect(await configure(cluster, 'orders', settings)).toBeNull()
      await cluster.sleep(200)
    }
    expect(await codeOf(utf8('anything'))).toBe(0)
    await set(VALIDATED)
    const id = await register(http, 'shop.Order', order())
    expect(await codeOf(framed(id, 2))).toBe(ErrorCode.INVALID_RECORD)
    // A new subject counts at once, and a deleted one within seconds.
    await register(http, 'orders-value', order())
    expect(await codeOf(framed(id, 2))).toBe(0)
    await http('/subjects/orders-value', { method: 'DELETE' })
    await cluster.sleep(5001)
    expect(await codeOf(framed(id, 2))).toBe(ErrorCode.INVALID_RECORD)
    const strategy = 'confluent.value.subject.name.strategy'
    await set({ [strategy]: 'io.confluent.kafka.serializers.subject.RecordNameStrategy' })
    expect(await codeOf(framed(id, 2))).toBe(0)
    await set({ 'confluent.key.schema.validation': 'TRUE' })
    expect(await codeOf({ key: utf8('k'), value: framed(id, 2) })).toBe(ErrorCode.INVALID_RECORD)
    expect(await configure(cluster, 'orders', { [strategy]: 'Mine' })).toContain('must be one of')
    expect(await configure(cluster, '_schemas', VALIDATED)).toContain('cannot validate')
  }))

test('the setting counts in any spelling', () =>
  HttpFixture.run(
    async (stage, cluster) => {
      const code = ErrorCode.INVALID_RECORD
      expect(await produce(cluster, batchOf([utf8('text')]))).toMatchObject({ errorCode: code })
      const intake = send(stage.standalone(), `${ORDERS}/records?mode=intake`, { value: 'text' })
      expect((await intake)['detail']).toContain('cannot wait in the intake')
    },
    { 'confluent.value.schema.validation': ' True' },
  ))

test('a GUID stays valid when its schema returns under another id', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    const { id, guid } = await send(http, '/subjects/orders-value/versions', {
      schema: JSON.stringify(order()),
    })
    const value = Uint8Array.of(1, ...uuidBytes(guid as string))
    const headers = [{ key: utf8('__value_schema_id'), value }]
    const batch = batchOf([{ value: Uint8Array.of(2), headers }])
    expect(await produce(cluster, batch)).toMatchObject({ errorCode: 0 })
    for (const query of ['', '?permanent=true'])
      await http(`/subjects/orders-value${query}`, { method: 'DELETE' })
    await cluster.sleep(5001)
    expect(await produce(cluster, batch)).toMatchObject({ errorCode: ErrorCode.INVALID_RECORD })
    expect(await register(http, 'orders-value', order())).not.toBe(id)
    expect(await produce(cluster, batch)).toMatchObject({ errorCode: 0 })
  }, VALIDATED))

test('brokers forget the ids of a registry whose topic was deleted', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(2)
    const id = await register(http, 'orders-value', 'int')
    expect(await produce(cluster, batchOf([framed(id, 2)]))).toMatchObject({ errorCode: 0 })
    await configure(cluster, '_schemas', { 'schema.registry.enable': 'false' })
    const { controller } = cluster.machine(1).broker.member
    await controller.deleteTopics([{ name: '_schemas', topicId: null }])
    // An older controller records no skip, and an import ignores it.
    await controller.setProperty('schemas.spent-ids', '10', null)
    await cluster.sleep(200)
    expect(await register(http, 'orders-value', 'string')).toBe(id)
    expect(await produce(cluster, batchOf([framed(id, 2)]))).toMatchObject({
      errorCode: ErrorCode.INVALID_RECORD,
    })
    expect(await produce(cluster, batchOf([framed(id, 2, 97)]))).toMatchObject({ errorCode: 0 })
  }, VALIDATED))

test('known schemas outlast the registry, and unknown ones wait for it', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    const first = await register(http, 'orders-value', order())
    const second = await register(
      http,
      'orders-value',
      order({ name: 'n', type: 'int', default: 0 }),
    )
    const topicId = cluster.machine(1).broker.member.image().topicByName('_schemas')?.id ?? ''
    const leader = await cluster.client.leaderOf({ name: '_schemas', topicId }, 0)
    // Partition N is led by broker N + 1.
    const partition = leader % 3
    expect(await produce(cluster, batchOf([framed(first, 2)]), partition)).toMatchObject({
      errorCode: 0,
    })
    await cluster.sleep(6000)
    cluster.isolate([leader])
    const startMs = cluster.nowMs
    const topic = {
      name: 'orders',
      topicId: cluster.machine(1).broker.member.image().topicByName('orders')?.id ?? '',
    }
    const sendTo = (batch: Uint8Array) =>
      cluster.client.produceTo(partition + 1, topic, batch, { partition })
    expect(await sendTo(batchOf([framed(first, 4)]))).toMatchObject({ errorCode: 0 })
    expect(cluster.nowMs - startMs).toBeLessThan(500)
    expect(await cluster.client.produce(topic, batchOf([framed(second, 6, 0)]), partition)).toBe(2)
  }, VALIDATED))

test('an HTTP request gets 422 with the field, and none of its records is appended', () =>
  HttpFixture.run(async (stage) => {
    const id = await register(stage.builtIn(1), 'orders-value', order())
    for (const http of [
      stage.builtIn(2),
      stage.standalone(),
      stage.standalone({ isolated: true }),
    ]) {
      const records = [
        { partition: 0, value: { id: 1 } },
        { partition: 1, value: { id: 1.5 } },
      ]
      expect(await send(http, `${ORDERS}/records`, records)).toMatchObject({
        ...{ status: 422, type: 'urn:stratalog:problem:schema-violation' },
        ...{ part: 'value', record: 1, field: 'id' },
      })
      const headers = { 'content-type': 'application/vnd.stratalog.batch' }
      const init = { headers, body: batchOf([framed(id, 2), framed(id)]) as BodyInit }
      const raw = await send(http, `${ORDERS}/records?partition=2`, '', init)
      expect(raw).toMatchObject({ status: 422, record: 1, field: 'id' })
      const transaction = { records: { orders: [{ value: { base64: 'AAAAAGM=' } }] } }
      expect(await send(http, '/v1/transactions', transaction)).toMatchObject({
        status: 422,
        outcome: 'aborted',
      })
    }
    expect(await textOf(stage.builtIn(1)('/v1/archive/orders'))).toBe('')
  }, VALIDATED))

test('a table validates plain JSON against its latest schema', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    await register(http, 'users-value', { required: ['name'] }, 'JSON')
    const configs = {
      ...VALIDATED,
      'schema.plain.json': 'true',
      'cleanup.policy': 'compact',
      'table.enable': 'true',
    }
    await cluster.client.createTopic('users', { configs })
    const put = (body: unknown) =>
      send(stage.standalone(), '/v1/tables/users/keys/ada', body, { method: 'PUT' })
    expect(await put({ name: 'Ada' })).toMatchObject({ revision: 0 })
    expect(await put({ age: 36 })).toMatchObject({ status: 422, field: 'name' })
    const changes = [{ op: 'increment', key: 'visits', by: 1 }]
    expect(await send(http, '/v1/tables/users/batch', { changes })).toMatchObject({
      status: 400,
      kafkaError: 'INVALID_RECORD',
    })
    expect(await textOf(http('/v1/tables/users/keys/ada'))).toBe('{"name":"Ada"}')
  }))

test('a broker that learns of a table through a write validates that write', () =>
  HttpFixture.run(async (stage, cluster) => {
    const overview = await stage.builtIn(1)('/v1/admin/cluster')
    const { controller } = await jsonOf<{ controller: number }>(overview)
    const behind = (controller % 3) + 1
    await register(stage.builtIn(controller), 'users-value', { required: ['name'] }, 'JSON')
    const configs = { ...VALIDATED, ...TABLE, 'schema.plain.json': 'true' }
    await cluster.sleep(5000)
    cluster.isolate([behind])
    const [leader, call] = [stage.builtIn(controller), { method: 'PUT' }]
    expect(await send(leader, '/v1/topics/users', { settings: configs }, call)).toMatchObject({
      name: 'users',
    })
    const { tables, member } = cluster.machine(behind).broker
    expect(member.image().topicByName('users')).toBeUndefined()
    const writing = tables.write({ table: 'users' }, [put('ada', '{"age":36}')])
    await cluster.sleep(50)
    cluster.heal()
    await expect(writing).rejects.toMatchObject({ code: ErrorCode.INVALID_RECORD })
  }))

test('the intake takes no unchecked records, and its older ones are validated', () =>
  HttpFixture.run(
    async (stage, cluster) => {
      const table = {
        'cleanup.policy': 'compact',
        'table.enable': 'true',
        'table.conflicts': 'last-write-wins',
      }
      await cluster.client.createTopic('users', { configs: table })
      await cluster.sleep(70_000)
      const stale = stage.standalone({ store: stage.store(), brokers: [] })
      const requests = [
        [`${ORDERS}/records`, { value: 'text' }, {}],
        ['/v1/tables/users/keys/ada', 1, { method: 'PUT' }],
      ] as const
      await stale(`${ORDERS}/partitions/0`)
      for (const topic of ['orders', 'users']) await configure(cluster, topic, VALIDATED)
      await cluster.sleep(200)
      const receipts = []
      for (const [path, body, init] of requests) receipts.push(await send(stale, path, body, init))
      expect(receipts).toMatchObject([{ status: 202 }, { status: 202 }])
      await cluster.sleep(70_000)
      const fresh = stage.standalone({ store: stage.store(), brokers: [] })
      for (const { receipt } of receipts) {
        expect(await textOf(fresh(`/v1/receipts/${receipt as string}`))).toMatch(
          /rejected.*fails validation/,
        )
      }
      for (const [path, body, init] of requests) {
        expect(await send(fresh, path, body, init)).toMatchObject({ status: 503 })
      }
    },
    { 'remote.storage.enable': 'true' },
  ))
