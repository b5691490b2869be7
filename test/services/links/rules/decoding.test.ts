// A record is decoded with the schema that its writer used, or not at all.
import { expect, test } from 'vitest'
import { buildBatch } from '../../../../src/record/builder.ts'
import { isControl } from '../../../../src/record/header.ts'
import { readBatch } from '../../../../src/record/reader.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { TOOLS } from '../../../simulator/records.ts'
import { batchOf, framed } from '../../schemas/payloads/support.ts'
import { apiOf, avro } from '../../schemas/registry/support.ts'
import { SMALL, configure, produce } from '../actions.ts'
import { accept, brokerOf, caughtUp, end, link, regions, request, reverse } from '../regions.ts'
import { create, merged, offer } from '../shared/fixture.ts'
import { backUp } from './support.ts'

const text = (bytes: Uint8Array | null): string => new TextDecoder().decode(bytes ?? undefined)

/** Registers a schema with one field, and returns its id. */
async function register(cluster: SimCluster, name: string): Promise<number> {
  const api = apiOf(brokerOf(cluster).schemas)
  const { id } = await api(`POST /subjects/${name}/versions`, avro([{ name, type: 'long' }]))
  return id
}

const write = async (cluster: SimCluster, topic: string, field: string): Promise<number> =>
  produce(cluster, topic, batchOf([framed(await register(cluster, field), 2)]))

/** The decoded values, without those that are refused. */
async function decoded(cluster: SimCluster, topic: string): Promise<string[]> {
  const { log, payloads } = brokerOf(cluster)
  const at = { topic, partition: 0 }
  const { start, end: last } = await cluster.client.retry(() => log.bounds(at))
  const found: string[] = []
  for (let from = start; from < last;) {
    const { parts, nextOffset } = await payloads.read(
      at,
      { from, bytesMax: 1 << 20, waitMs: 0 },
      {},
    )
    for (const part of parts.filter((batch) => !isControl(batch, 0)))
      for (const { value, headers } of readBatch(part, 0, { ...TOOLS, decompressedMax: 1 << 20 }))
        if (!headers.some(({ key }) => text(key) === 'stratalog-decode-error'))
          found.push(text(value))
    from = nextOffset
  }
  return found
}

test('An emptied former source does not decode its old records with its new registry', () =>
  regions(SMALL, async (east, west) => {
    const empty = backUp(east)
    await east.client.createTopic('sales')
    await write(east, 'sales', 'cents')
    await link(west, east)
    await empty()
    await end(west, 'failover')
    await reverse(east, west)
    await register(east, 'quantity')
    expect(await decoded(east, 'sales')).not.toContain('{"quantity":1}')
  }))

test("The records of an accepted source are not decoded with the former source's schemas", () =>
  regions(SMALL, async (east, west) => {
    const empty = backUp(east)
    await east.client.createTopic('sales')
    await write(east, 'sales', 'quantity')
    await link(west, east, { schemas: true })
    await empty()
    await accept(west)
    await east.client.createTopic('prices')
    await write(east, 'prices', 'cents')
    await caughtUp(west)
    expect(await decoded(west, 'prices')).not.toContain('{"quantity":1}')
  }))

test("A shared table does not decode another cluster's rows, also from a third one", () =>
  regions(SMALL, async (east, west) => {
    const north = await west.region('north')
    await create(east, 'last-write-wins', { partitions: 1 })
    const value = framed(await register(east, 'cents'), 2)
    const row = { key: Uint8Array.of(107), value, timestampMs: Math.floor(east.clock.wallMs()) }
    await produce(east, 'table', buildBatch([row], {}, TOOLS))
    for (const cluster of [west, north]) await register(cluster, 'quantity')
    await Promise.all([offer(west, east), offer(east, west)])
    await merged(west)
    await Promise.all([offer(north, west, 'far'), offer(west, north, 'far')])
    await merged(north)
    await request(west, { action: 'delete', name: 'dr' })
    const vouch = (ids: string): Promise<unknown> =>
      configure(north, '_schemas', 'schema.registry.synced.clusters', ids)
    await vouch(brokerOf(west).member.image().clusterId)
    expect([await decoded(west, 'table'), await decoded(north, 'table')]).toEqual([[], []])
    await vouch('*')
    expect(await decoded(north, 'table')).toEqual(['{"quantity":1}'])
  }))
