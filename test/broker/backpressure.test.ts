// Producers that outpace the disk must get backpressure, never errors. The tests vary batch size,
// producer count and partition count, over Kafka and the gateway upstream. They use a slow disk and
// a small write cache.
import { afterEach, describe, expect, test } from 'vitest'
import { KiB, MiB } from '../../src/base/units.ts'
import type { Broker } from '../../src/broker/broker.ts'
import { Settings } from '../../src/config/settings.ts'
import { createMemoryDisk } from '../../src/platform/memory-disk.ts'
import type { Disk, DiskFile } from '../../src/ports/disk.ts'
import { batchOf, Client, openBroker } from './fixture.ts'
import { Api, createTopic, type TopicRef } from './requests.ts'

const CACHE_BYTES = 16 * MiB

/** Creates an in-memory disk with slow segment writes. */
function slowDisk(writeMs: number): Disk {
  const disk = createMemoryDisk(2048 * MiB)
  const slow = (file: DiskFile): DiskFile =>
    new Proxy(file, {
      get: (target, name) => {
        const value: unknown = Reflect.get(target, name, target)
        if (typeof value !== 'function') return value
        if (name !== 'writeBehind') return value.bind(target) as unknown
        return async (at: number, bytes: Uint8Array) => {
          await new Promise((resolve) => setTimeout(resolve, writeMs))
          await target.writeBehind(at, bytes)
        }
      },
    })
  return new Proxy(disk, {
    get: (target, name) => {
      const value: unknown = Reflect.get(target, name, target)
      if (typeof value !== 'function') return value
      if (name !== 'open') return value.bind(target) as unknown
      return async (path: string, options: Parameters<Disk['open']>[1]) => {
        const file = await target.open(path, options)
        return path.endsWith('.seg') ? slow(file) : file
      }
    },
  })
}

interface Load {
  readonly producers: number
  readonly requests: number
  readonly batchBytes: number
  /** Number of partitions per request. */
  readonly partitions: number
}

const LOADS: Readonly<Record<string, Load>> = {
  'many producers of batches near the limit': {
    producers: 24,
    requests: 4,
    batchBytes: 950_000,
    partitions: 1,
  },
  'batches that are larger than the cache': {
    producers: 3,
    requests: 2,
    batchBytes: 20 * MiB,
    partitions: 1,
  },
  'requests whose batches are larger than the cache together': {
    producers: 4,
    requests: 2,
    batchBytes: 1_000_000,
    partitions: 24,
  },
  'many producers of small batches to many partitions': {
    producers: 40,
    requests: 20,
    batchBytes: 30 * KiB,
    partitions: 8,
  },
}

describe('a slow disk causes no produce errors', () => {
  let broker: Broker
  const clients: Client[] = []
  afterEach(async () => {
    await Promise.all(clients.splice(0).map((client) => client.close()))
    await broker.close()
  })

  const open = async (load: Load): Promise<TopicRef> => {
    const settings = new Map([
      ['listeners', 'PLAINTEXT://127.0.0.1:0'],
      ['cache.bytes', String(CACHE_BYTES)],
      ['journal.file.bytes', String(16 * MiB)],
      ['disk.reserve.bytes', '0'],
    ])
    broker = await openBroker({ disk: slowDisk(5) }, new Settings(settings))
    const client = await Client.connect(broker.address)
    clients.push(client)
    const configs = { 'max.message.bytes': String(64 * MiB), 'ack.after': 'write' }
    return createTopic(client, { partitions: load.partitions, configs })
  }

  /** Returns the write cache's peak memory use while `work` runs. */
  const peakOf = async (work: Promise<unknown>): Promise<number> => {
    let peak = 0
    const look = setInterval(() => {
      peak = Math.max(peak, broker.store?.arena.usedBytes ?? 0)
    }, 1)
    await work.finally(() => clearInterval(look))
    return peak
  }

  test.each(Object.entries(LOADS))(
    'over the Kafka protocol: %s',
    async (_, load) => {
      const topic = await open(load)
      const records = batchOf(['x'.repeat(load.batchBytes)])
      const partitionData = Array.from({ length: load.partitions }, (__, index) => ({
        index,
        records,
      }))
      const body = { transactionalId: null, acks: -1, timeoutMs: 60_000 }
      const produceAll = async (): Promise<number[]> => {
        const client = await Client.connect(broker.address)
        clients.push(client)
        const answers = Array.from({ length: load.requests }, () =>
          client.call(Api.produce, 9, { ...body, topicData: [{ ...topic, partitionData }] }),
        )
        const codes: number[] = []
        for (const answer of await Promise.all(answers)) {
          const partitions = answer.responses.flatMap((one) => one.partitionResponses)
          codes.push(...partitions.map(({ errorCode }) => errorCode))
        }
        return codes
      }
      const work = Promise.all(Array.from({ length: load.producers }, produceAll))
      const peak = await peakOf(work)
      const codes = (await work).flat()
      expect(codes).toHaveLength(load.producers * load.requests * load.partitions)
      expect(codes.filter((code) => code !== 0)).toEqual([])
      // The cache may exceed its limit by one request, rounded up to whole chunks.
      const requestBytes = load.partitions * Math.ceil((load.batchBytes + KiB) / MiB + 1) * MiB
      expect(peak).toBeLessThanOrEqual(CACHE_BYTES + requestBytes)
    },
    60_000,
  )

  test.each(Object.entries(LOADS))(
    'through the upstream: %s',
    async (_, load) => {
      const { name } = await open(load)
      const places = Array.from({ length: load.partitions }, (__, partition) => partition)
      const appendAll = async (): Promise<void> => {
        const batch = batchOf(['x'.repeat(load.batchBytes)])
        for (let i = 0; i < load.requests; i++) {
          for (const partition of places) {
            await broker.upstream.append({ topic: name, partition }, batch)
          }
        }
      }
      const work = Promise.all(Array.from({ length: load.producers }, appendAll))
      const peak = await peakOf(work)
      expect(peak).toBeLessThanOrEqual(CACHE_BYTES + Math.ceil(load.batchBytes / MiB + 1) * MiB)
    },
    60_000,
  )
})
