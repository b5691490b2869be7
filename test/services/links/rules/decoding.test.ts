// A record is decoded with the schema that its writer used, or not at all.
import { expect, test } from 'vitest'
import { isControl } from '../../../../src/record/header.ts'
import { readBatch } from '../../../../src/record/reader.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { TOOLS } from '../../../simulator/records.ts'
import { batchOf, framed } from '../../schemas/payloads/support.ts'
import { apiOf, avro } from '../../schemas/registry/support.ts'
import { SMALL, produce } from '../actions.ts'
import { accept, brokerOf, caughtUp, end, link, regions, reverse } from '../regions.ts'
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
