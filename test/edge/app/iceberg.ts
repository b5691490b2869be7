// Cases for the Iceberg catalog. They hold with a broker and without one.
import { expect, vi } from 'vitest'
import { jsonOf } from '../support.ts'
import { authHeaders } from './auth.ts'
import { JSONS, type Cases, type GatewayClient } from './gateway-client.ts'

const NAMESPACES = '/iceberg/v1/namespaces'
const TABLE = `${NAMESPACES}/topics/tables/visits`
const ONE_ROW = { metadata: { snapshots: [{ summary: { 'total-records': '1' } }] } }

/** Creates a topic with a table of one row. */
export async function fillTable(broker: GatewayClient): Promise<void> {
  const settings = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
  const topic = JSON.stringify({ partitions: 1, settings })
  await jsonOf(await broker.send('PUT', '/v1/topics/visits', {}, topic), 201)
  await jsonOf(await broker.post('/v1/topics/visits/records', '{"value":"v"}', JSONS))
  const hasRow = async (): Promise<void> =>
    expect(await broker.getJson(TABLE)).toMatchObject(ONE_ROW)
  await vi.waitFor(hasRow, { timeout: 80_000, interval: 250 })
}

/** Cases that need only the bucket. */
export const CATALOG: Cases = {
  'the Iceberg catalog lists and loads tables': async ({ open, locked }) => {
    expect(await open.getJson(NAMESPACES)).toEqual({ namespaces: [['topics'], ['dead_letters']] })
    expect(await locked.getJson(`${NAMESPACES}/dead_letters/tables`)).toEqual({
      identifiers: [{ namespace: ['dead_letters'], name: 'visits' }],
    })
    expect(await locked.getJson(TABLE)).toMatchObject({
      ...ONE_ROW,
      'metadata-location': expect.stringMatching(/^s3:.+\/topics\/metadata\/.+\.json$/) as string,
    })
    expect(await jsonOf(await open.get(`${NAMESPACES}/topics/tables/history`), 404)).toMatchObject({
      error: { type: 'NoSuchTableException' },
    })
  },
  // Spark first takes `topics.visits.snapshots` for a table, and needs this error to go on.
  'the Iceberg catalog has no tables in other namespaces, whoever asks': async ({ locked }) => {
    const response = await locked
      .with(authHeaders('reader'))
      .get(`${NAMESPACES}/topics%1Fvisits/tables/snapshots`)
    expect(await jsonOf(response, 404)).toMatchObject({ error: { type: 'NoSuchTableException' } })
  },
  "the Iceberg catalog refuses in Iceberg's form": async ({ open, locked }) => {
    const errorOf = (code: number, text: string): object => ({
      error: { code, message: expect.stringContaining(text) as string },
    })
    expect(await jsonOf(await locked.with({}).get(TABLE), 401)).toMatchObject(errorOf(401, 'key'))
    const drop = await open.send('DELETE', TABLE, {})
    expect(await jsonOf(drop, 405)).toMatchObject(errorOf(405, 'read-only'))
  },
  'the Iceberg catalog hides the tables of topics that a key may not read': async ({ locked }) => {
    const reader = locked.with(authHeaders('reader'))
    for (const namespace of ['topics', 'dead_letters']) {
      const tables = `${NAMESPACES}/${namespace}/tables`
      expect(await reader.getJson(tables)).toEqual({ identifiers: [] })
      await jsonOf(await reader.get(`${tables}/visits`), 403)
      await jsonOf(await locked.with({}).get(`${tables}/visits`), 401)
    }
  },
}
