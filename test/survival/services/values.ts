// The rows of schemas and of Iceberg tables.
import { deepStrictEqual, ok, strictEqual } from 'node:assert'
import type { Topic } from '../../../src/client/client.ts'
import { rowsOfTable } from '../../services/iceberg/support.ts'
import type { Service } from '../table.ts'
import { TIERED, patiently, type User } from '../user.ts'

const SUBJECT = 'invoices-value'

const schemaOf = (names: readonly string[], type = 'long'): object => {
  const fields = names.map((name) => ({ name, type, default: type === 'long' ? 0 : '' }))
  return { schema: JSON.stringify({ type: 'record', name: 'Invoice', fields }) }
}

const register = async (user: User, subject: string, names: readonly string[]): Promise<number> =>
  (await user.call<{ id: number }>(`POST /subjects/${subject}/versions`, schemaOf(names))).id

const decoded = async (user: User): Promise<unknown[]> =>
  (await user.records('invoices', { decode: true })).map((record) => record.json())

async function evolve(user: User): Promise<void> {
  const known = await user.call<{ id: number }[]>('GET /schemas?deleted=true')
  const before = await decoded(user)
  const name = `field${known.length}`
  const schema = await register(user, SUBJECT, ['cents', name])
  ok(!known.some(({ id }) => id === schema), 'An id is not reused')
  const value = { cents: 1200, [name]: 7 }
  await user.log.produce('invoices', [{ value }], { schema, partition: 0 })
  deepStrictEqual(await decoded(user), [...before, value])
}

/** The registry, and a topic whose records need it. */
export const schemas = (): Service => ({
  keeps: 'Versions, ids, deletions, compatibility levels, and the decoding of records',
  topics: ['invoices'],
  async fill(user) {
    await user.log.createTopic('invoices', { partitions: 1, settings: TIERED })
    await user.call(`PUT /config/${SUBJECT}`, { compatibility: 'FULL' })
    await register(user, 'retired', ['old'])
    await user.call('DELETE /subjects/retired')
    await evolve(user)
    await evolve(user)
  },
  read: async (user) => ({
    versions: (await user.call<unknown[]>('GET /schemas?deleted=true')).length,
    first: await user.call(`GET /subjects/${SUBJECT}/versions/1`),
    second: await user.call(`GET /subjects/${SUBJECT}/versions/2`),
    subjects: await user.call('GET /subjects'),
    compatibility: await user.call(`GET /config/${SUBJECT}`),
    records: await decoded(user),
  }),
  async work(user) {
    await evolve(user)
    const refused = await user.send(
      `POST /subjects/${SUBJECT}/versions`,
      schemaOf(['cents'], 'string'),
    )
    strictEqual(refused.status, 409)
  },
})

/** Waits until the topic's table, if it has one, has the records of the log. */
function rowsOf(user: User): Promise<{ hasTable: boolean; rows: string[] }> {
  return patiently(async () => {
    const { id, settings } = await user.call<Topic>('GET /v1/topics/sales')
    const rows = (await user.records('sales')).map((one) => `${one.offset} ${one.text()}`).sort()
    if (!('iceberg.enable' in settings)) return { hasTable: false, rows }
    await user.call('GET /iceberg/v1/namespaces/topics/tables/sales')
    const found = (await rowsOfTable(user.access.bucket, id)).map(
      (row) => `${String(row['kafka_offset'])} ${String(row['value'])}`,
    )
    deepStrictEqual(found.sort(), rows)
    return { hasTable: true, rows }
  })
}

async function sell(user: User): Promise<void> {
  const table = '--config iceberg.enable=true --config iceberg.commit.interval.ms=1000'
  await user.ok(`topic alter sales ${table}`)
  await user.log.produce('sales', [{ value: 'tea' }, { value: 'jam' }], { partition: 0 })
  await patiently(async () => ok((await rowsOf(user)).hasTable))
}

/** A topic with an Iceberg table, as an engine reads it from the bucket. */
export const iceberg = (): Service => ({
  keeps: 'Each record as one row',
  topics: ['sales'],
  async fill(user) {
    await user.log.createTopic('sales', { partitions: 1, settings: TIERED })
    await sell(user)
  },
  read: rowsOf,
  work: sell,
})
