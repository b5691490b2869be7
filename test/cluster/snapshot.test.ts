// Tests metadata snapshots with round trips, golden bytes and malformed input.
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { FormatError } from '../../src/base/errors.ts'
import * as brokers from '../../src/cluster/decide/brokers.ts'
import { alterConfigs } from '../../src/cluster/decide/configs.ts'
import { createPartitions, createTopics, deleteTopics } from '../../src/cluster/decide/topics.ts'
import { applyEntry } from '../../src/cluster/image-apply.ts'
import { imageDelta } from '../../src/cluster/image-delta.ts'
import { ClusterImage } from '../../src/cluster/image.ts'
import type { MetadataRecord } from '../../src/cluster/records.ts'
import { decodeEntry, encodeEntry } from '../../src/cluster/records.ts'
import { decodeSnapshot, encodeSnapshot, imageRecords } from '../../src/cluster/snapshot.ts'
import { cluster, fold, testPolicy, uuid } from './support.ts'

type Entry = readonly MetadataRecord[]

const NAMES = ['a', 'b', 'a.b', 'a_b', 'c']

/** Generates metadata logs from real controller decisions. */
const history = fc
  .array(fc.record({ act: fc.nat(8), topic: fc.constantFrom(...NAMES), n: fc.nat(5) }), {
    maxLength: 40,
    size: 'max',
  })
  .map((acts): readonly Entry[] => {
    const policy = testPolicy()
    const log: Entry[] = [[{ kind: 'cluster', clusterId: 'test', format: 1 }]]
    let image = fold(ClusterImage.empty(), log)
    const add = (entries: readonly Entry[]): void => {
      log.push(...entries)
      image = fold(image, entries)
    }
    for (const [at, { act, topic, n }] of acts.entries()) {
      const id = 1 + (n % 3)
      const broker = { id, epoch: image.broker(id)?.epoch ?? 0 }
      const isKnown = image.broker(id) !== undefined
      const about = { id, clusterId: 'test', incarnation: uuid(at), endpoints: [], rack: null }
      const spec = { name: topic, partitions: n + 1, replicas: act, assignments: [], configs: [] }
      const change = { resourceType: 2, resourceName: topic }
      const value = { name: 'retention.ms', value: String(n) }
      if (act === 0) add(brokers.registerBroker(image, policy, { ...about, host: `h${n}` }).entries)
      else if (act <= 2) add(createTopics(image, policy, [spec], false).entries)
      else if (act === 3) add(deleteTopics(image, [{ name: topic, topicId: null }]).entries)
      else if (act === 4) {
        const wish = { name: topic, count: n + 2, assignments: null }
        add(createPartitions(image, policy, [wish], false).entries)
      } else if (act === 5) {
        add(alterConfigs(image, policy, [{ ...change, replace: [value] }], false).entries)
      } else if (act === 6 && isKnown) add(brokers.setFenced(image, policy, broker, n > 3).entries)
      else if (act === 7 && isKnown) {
        const details = { internal: { host: topic, port: n }, http: null, features: [] }
        add(brokers.updateBroker(image, broker, details).entries)
        add([[{ kind: 'drain', id, draining: n > 3 }]])
      } else if (act === 8 && isKnown) add(brokers.allocateProducerIds(image, broker).entries)
    }
    return log
  })

const replay = (from: ClusterImage, log: readonly Entry[]): ClusterImage => {
  let image = from
  for (const records of log) {
    const position = { index: image.version + 1, term: 1 }
    image = applyEntry(image, decodeEntry(encodeEntry(records)), position)
  }
  return image
}

const content = (image: ClusterImage): unknown => ({
  position: image.state.position,
  records: [...imageRecords(image)],
  names: image.topicNames(),
  lookalikes: [...image.state.lookalikes.keys()].sort(),
})

describe('metadata snapshots', () => {
  it('round-trip', async () => {
    await fc.assert(
      fc.property(history, (log) => {
        const image = replay(ClusterImage.empty(), log)
        const bytes = encodeSnapshot(image)
        expect(content(decodeSnapshot(bytes))).toEqual(content(image))
        expect(encodeSnapshot(decodeSnapshot(bytes))).toEqual(bytes)
      }),
    )
  })

  it('plus the rest of the log equal a full replay', async () => {
    await fc.assert(
      fc.property(history, fc.nat(), (log, where) => {
        const cut = where % (log.length + 1)
        const snapshot = encodeSnapshot(replay(ClusterImage.empty(), log.slice(0, cut)))
        const image = replay(decodeSnapshot(snapshot), log.slice(cut))
        expect(content(image)).toEqual(content(replay(ClusterImage.empty(), log)))
      }),
    )
  })

  it('are refused with FormatError when cut, extended or not snapshots at all', () => {
    const bytes = encodeSnapshot(cluster(2))
    for (let end = 0; end < bytes.length; end++) {
      expect(() => decodeSnapshot(bytes.subarray(0, end))).toThrow(FormatError)
    }
    expect(() => decodeSnapshot(Uint8Array.of(...bytes, 0))).toThrow('left over')
    expect(() => decodeSnapshot(Uint8Array.of(1, ...bytes.subarray(1)))).toThrow(FormatError)
    const lying = Uint8Array.from(bytes)
    lying.set([255, 255, 255, 255], 21)
    expect(() => decodeSnapshot(lying)).toThrow('truncated')
  })

  it('keep their bytes from release to release', () => {
    const image = fold(ClusterImage.empty(), [[{ kind: 'cluster', clusterId: 'c', format: 1 }]])
    expect(Buffer.from(encodeSnapshot(image)).toString('hex')).toBe(
      '53544d44' + '01' + '0000000000000001' + '0000000000000001' + '00000001' + '050100016301',
    )
  })
})

describe('imageDelta()', () => {
  it('lists exactly the changes, whether they came from entries or from a snapshot', async () => {
    await fc.assert(
      fc.property(history, fc.nat(), (log, where) => {
        const cut = where % (log.length + 1)
        const before = replay(ClusterImage.empty(), log.slice(0, cut))
        const after = replay(before, log.slice(cut))
        const partitions = new Set<unknown>()
        after.forEachPartition((partition, { id: topicId }) => {
          const { index } = partition
          if (!isDeepStrictEqual(partition, before.partition(topicId, index)))
            partitions.add({ topicId, index })
        })
        const removed = [...before.allTopics()].filter(
          ({ id }) => after.topicById(id) === undefined,
        )
        const configured = [...after.allTopics()].filter(
          ({ id, configs }) =>
            !isDeepStrictEqual(configs, before.topicById(id)?.configs ?? new Map()),
        )
        const changed = [1, 2, 3].filter(
          (id) => !isDeepStrictEqual(before.broker(id), after.broker(id)),
        )
        for (const image of [after, decodeSnapshot(encodeSnapshot(after))]) {
          const delta = imageDelta(before, image)
          expect(new Set(delta.partitions)).toEqual(partitions)
          expect(new Set(delta.removedTopics)).toEqual(new Set(removed))
          expect(new Set(delta.topicConfigs)).toEqual(new Set(configured.map(({ id }) => id)))
          expect(delta.brokers.toSorted()).toEqual(changed)
        }
      }),
    )
  })
})
