// Checks that data written by the released version opens with every record, offset and setting, and
// accepts new writes. make.ts generates the files.
import { afterEach, describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { restoreCluster } from '../../../src/services/restore/broker/restore.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { openDisk } from '../../../src/platform/disk.ts'
import { createMemoryDisk } from '../../../src/platform/memory-disk.ts'
import { createTelemetry } from '../../../src/platform/telemetry.ts'
import { batchOf } from '../../broker/fixture.ts'
import { Api, produce } from '../../broker/requests.ts'
import { until } from '../../support/wait.ts'
import { GOLDEN, Golden } from './golden.ts'
import { defaultsOf, groupsOf, membersOf, offsetsOf } from './state.ts'
import { partitionState, refOf, topicStates } from './state.ts'
import type { GroupOffsets } from './state.ts'

let golden: Golden
afterEach(() => golden.close())

describe.each(GOLDEN)('a directory of the released version that was %s', (name) => {
  test('has every record, offset and setting', async () => {
    golden = new Golden(name)
    const client = await golden.open()
    const { state } = golden
    expect(await defaultsOf(client)).toEqual(state.defaults)
    expect(await topicStates(client)).toEqual(state.topics)
    expect(await groupsOf(client, Object.keys(state.groups))).toEqual(state.groups)
    expect(await membersOf(client, Object.keys(state.members))).toEqual(state.members)
  })

  test('accepts new writes and continues sequences, offsets and commits', async () => {
    golden = new Golden(name)
    let client = await golden.open()
    const { producer } = golden.state
    const plain = refOf(golden.state, 'plain')
    const timestampMs = golden.clock.wallMs()
    const own = { producerId: producer.id, producerEpoch: 0, timestampMs }
    const send = async (baseSequence: number) =>
      produce(client, plain, batchOf(['twice'], { ...own, key: 'k', baseSequence }))
    expect((await send(producer.sequence)).baseOffset).toBe(producer.offset)
    expect((await send(producer.sequence + 1)).baseOffset).toBe(producer.offset + 1)
    for (const [topic, { partitions }] of Object.entries(golden.state.topics)) {
      for (const [partition, { end }] of partitions.entries()) {
        const ref = refOf(golden.state, topic)
        const { errorCode, baseOffset } = await produce(
          client,
          ref,
          batchOf(['on'], { timestampMs }),
          { partition },
        )
        const at = topic === 'plain' && partition === 0 ? end + 1 : end
        expect([topic, errorCode, baseOffset]).toEqual([topic, 0, at])
      }
    }
    const noMember = { generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null }
    const committed = { partitionIndex: 0, committedOffset: 8, committedMetadata: 'on' }
    const topics = [{ name: 'plain', partitions: [committed] }]
    for (const groupId of Object.keys(golden.state.groups)) {
      const response = await until(
        () => client.call(Api.offsetCommit, 8, { groupId, ...noMember, topics }),
        (attempt) => attempt.topics[0]?.partitions[0]?.errorCode !== 14,
      )
      expect(response.topics[0]?.partitions[0]?.errorCode).toBe(0)
    }

    client = await golden.open()
    for (const [topic, before] of Object.entries(golden.state.topics)) {
      for (const [index, { start, end, batches }] of before.partitions.entries()) {
        const now = await partitionState(client, refOf(golden.state, topic), index)
        const more = topic === 'plain' && index === 0 ? 2 : 1
        expect([now.start, now.end]).toEqual([start, end + more])
        expect(now.batches.slice(0, -more)).toEqual(batches)
      }
    }
    const expected = Object.fromEntries(
      Object.entries(golden.state.groups).map(([group, offsets]) => [
        group,
        { ...offsets, 'plain/0': '8 on' },
      ]),
    )
    expect(await groupsOf(client, Object.keys(expected))).toEqual(expected)
  })

  test('keeps its groups wherever a process is killed on its first start', async () => {
    golden = new Golden(name)
    const { groups, members } = golden.state
    const copies: string[] = []
    let isServed = false
    const served = golden
      .open({ bucket: false })
      .then((client) => offsetsOf(client, 'billing'))
      .finally(() => (isServed = true))
    while (!isServed) {
      copies.push(golden.killedCopy(`copy-${String(copies.length)}`))
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
    await served
    expect(copies.length).toBeGreaterThan(3)
    // The last copies were taken during group migration.
    for (const copy of copies.slice(-6)) {
      const client = await golden.open({ disk: await openDisk(copy), bucket: false })
      expect(await groupsOf(client, Object.keys(groups))).toEqual(groups)
      expect(await membersOf(client, Object.keys(members))).toEqual(members)
    }
  })

  test('restores settings, archived records and groups from its bucket', async () => {
    golden = new Golden(name)
    const disk = createMemoryDisk(1 << 28)
    const ports = {
      disk,
      store: await golden.bucket(),
      clock: golden.clock,
      crypto: createCrypto(),
      compression: createCompression(),
      telemetry: createTelemetry({ level: 'error', processMetrics: false }),
    }
    const warnings: string[] = []
    await restoreCluster(ports, golden.settings(), (warning) => warnings.push(warning))
    expect(warnings).toEqual([])
    const client = await golden.open({ disk })
    const { topics, groups, members, defaults } = golden.state
    expect(await defaultsOf(client)).toEqual(defaults)
    const restored = await topicStates(client)
    for (const [topic, { configs, partitions }] of Object.entries(topics)) {
      expect([topic, restored[topic]?.configs]).toEqual([topic, configs])
      expect(restored[topic]?.partitions.length).toBe(partitions.length)
    }
    for (const [index, { batches }] of must(topics['tiered'], 'tiered').partitions.entries()) {
      const back = must(restored['tiered']?.partitions[index], 'restored').batches
      expect(back.length).toBeGreaterThan(1)
      // The active segment was not archived. An empty batch covers its offsets.
      expect(batches.slice(0, back.length - 1)).toEqual(back.slice(0, -1))
    }
    // Offsets in restored topics survive. Topics that were not archived start after a gap.
    // Release 0.4.0 records moments, so the gap follows a known end, and groups return to the cut.
    const hasCut = name === 'killed-0.4.0'
    const afterGap = (text: string): unknown =>
      hasCut ? expect.stringMatching(/^2000000000 /) : text.replace(/^\d+/, '1000000000')
    const kept = (all: GroupOffsets): object =>
      Object.fromEntries(
        Object.entries(all).map(([group, offsets]) => [
          group,
          Object.fromEntries(
            Object.entries(offsets).map(([place, text]) => [
              place,
              place.startsWith('tiered/') ? text : afterGap(text),
            ]),
          ),
        ]),
      )
    expect(await groupsOf(client, Object.keys(groups))).toEqual(kept(groups))
    // The members joined after the last commits, and so after the cut.
    const emptied = Object.fromEntries(Object.keys(members).map((group) => [group, []]))
    expect(await membersOf(client, Object.keys(members))).toEqual(hasCut ? emptied : members)
  })
})
