// Tests that paced encoding and list reuse produce the same bytes as plain encoding.
import { expect, test } from 'vitest'
import { Writer } from '../../src/base/writer.ts'
import { encodePaced, hasLongList } from '../../src/wire/codec.ts'
import { createTopicsResponse } from '../../src/wire/messages/19-create-topics.ts'
import { metadataResponse } from '../../src/wire/messages/03-metadata.ts'
import { encodeBytes } from './support.ts'

const configs = Array.from({ length: 30 }, (_, i) => ({ name: `setting-${i}`, value: `${i}` }))
const created = (count: number) => ({
  topics: Array.from({ length: count }, (_, i) => ({
    name: `t-${i}`,
    topicId: '00000000-0000-4000-8000-0000000000aa',
    configs: i % 7 === 0 ? configs.map((one) => ({ ...one })) : configs,
  })),
})
const known = (count: number) => ({
  brokers: [{ nodeId: 1, host: 'h', port: 1 }],
  clusterId: 'c',
  topics: Array.from({ length: count }, (_, i) => ({ name: `t-${i}`, partitions: [] })),
})

test.each([
  ['CreateTopics', createTopicsResponse, created],
  ['Metadata', metadataResponse, known],
] as const)('encodePaced() writes %s as encode() does, with pauses', async (_, schema, make) => {
  for (const count of [0, 1, 500, 501, 2600]) {
    const value = make(count)
    expect(hasLongList(value)).toBe(count > 500)
    for (let version = schema.min; version <= schema.max; version++) {
      const writer = new Writer()
      let pauses = 0
      const pause = (): Promise<void> => {
        pauses++
        return Promise.resolve()
      }
      await encodePaced<unknown>(schema, version, value, { writer, pause })
      expect(Buffer.compare(writer.bytes(), encodeBytes<unknown>(schema, version, value))).toBe(0)
      expect(pauses).toBe(Math.max(0, Math.ceil(count / 500) - 1))
    }
  }
})

test('a repeated list is encoded identically, also after other lists', () => {
  const own = created(3).topics.map((topic) => ({
    ...topic,
    configs: configs.map((one) => ({ ...one })),
  }))
  const shared = created(3).topics.map((topic) => ({ ...topic, configs }))
  const [a, b] = [own, shared].map((topics) => encodeBytes(createTopicsResponse, 7, { topics }))
  expect(a).toEqual(b)
})
