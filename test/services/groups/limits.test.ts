// Tests that the group coordinator measures its size limits as Kafka does.
import { describe, expect, test } from 'vitest'
import { ErrorCode as E } from '../../../src/base/error-codes.ts'
import { commitOffsets } from '../../../src/services/groups/core/offset-service.ts'
import { protocols } from './classic/fixture.ts'
import { Broker } from './fakes.ts'

const nobody = { memberId: '', instanceId: null }

async function commit(broker: Broker, groupId: string, metadata: string): Promise<number> {
  const item = { topic: 't', partition: 0, topicId: null, offset: 1, leaderEpoch: -1, metadata }
  const answer = Promise.resolve(
    commitOffsets(broker.coordinator, {
      groupId,
      member: nobody,
      generation: -1,
      retentionMs: -1,
      items: [item],
      unknownGroupCode: E.ILLEGAL_GENERATION,
    }),
  )
  await broker.clock.settle()
  return (await answer)[0] ?? -1
}

describe('offset.metadata.max.bytes counts UTF-16 units', () => {
  test.each([
    [4096, 'a'.repeat(4096), E.NONE],
    [4096, 'a'.repeat(4097), E.OFFSET_METADATA_TOO_LARGE],
    [4096, '語'.repeat(4096), E.NONE],
    [4096, '語'.repeat(4097), E.OFFSET_METADATA_TOO_LARGE],
    [4096, '😀'.repeat(2048), E.NONE],
    [4096, '😀'.repeat(2049), E.OFFSET_METADATA_TOO_LARGE],
    [0, '', E.NONE],
    [0, 'a', E.OFFSET_METADATA_TOO_LARGE],
    // A record's string field caps the size, regardless of the setting.
    [1_000_000, 'a'.repeat(32_767), E.NONE],
    [1_000_000, 'a'.repeat(32_768), E.OFFSET_METADATA_TOO_LARGE],
    [1_000_000, '語'.repeat(10_923), E.OFFSET_METADATA_TOO_LARGE],
  ])('%i', async (metadataLengthMax, metadata, code) => {
    const broker = await new Broker({ metadataLengthMax }).lead()
    expect(await commit(broker, 'g', metadata)).toBe(code)
    const again = await new Broker({}, { log: broker.log }).lead()
    expect(again.state()).toEqual(broker.state())
  })
})

describe('names are as long as a record can hold', () => {
  test.each([
    ['a group', 'g'.repeat(32_767), E.NONE],
    ['a group that is too long', 'g'.repeat(32_768), E.INVALID_GROUP_ID],
    ['a group that is too long in UTF-8', 'é'.repeat(16_384), E.INVALID_GROUP_ID],
  ])('%s', async (_, groupId, code) => {
    const broker = await new Broker().lead()
    expect(await commit(broker, groupId, '')).toBe(code)
    const join = Promise.resolve(
      broker.coordinator.join(groupId, {
        ...nobody,
        clientId: 'c',
        clientHost: '/h',
        protocolType: 'consumer',
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 10_000,
        protocols: protocols('range'),
        memberIdRequired: false,
        canSkipAssignment: true,
      }),
    )
    await broker.clock.pass(0)
    expect((await join).code).toBe(code)
  })
})

describe('max.message.bytes of the offsets topic bounds the record of a group', () => {
  /** Bytes of the record's batch, and the code that the leader got. */
  async function sync(bytesMax: number, assignment: number): Promise<readonly [number, number]> {
    const broker = await new Broker({ partitions: 1 }).lead()
    broker.log.bytesMax = bytesMax
    const who = { memberId: '', instanceId: 'i' }
    const joined = Promise.resolve(
      broker.coordinator.join('g', {
        ...who,
        clientId: 'c',
        clientHost: '/h',
        protocolType: 'connect',
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 10_000,
        protocols: protocols('p'),
        memberIdRequired: false,
        canSkipAssignment: true,
      }),
    )
    await broker.clock.pass(0)
    const { memberId, generation } = await joined
    const synced = Promise.resolve(
      broker.coordinator.sync('g', {
        memberId,
        instanceId: 'i',
        generation,
        protocolType: null,
        protocol: null,
        assignments: new Map([[memberId, new Uint8Array(assignment)]]),
      }),
    )
    await broker.clock.settle()
    return [broker.log.batches.get(0)?.at(-1)?.bytes.length ?? 0, (await synced).code]
  }

  test.each([300, 70_000, 1_200_000])('to the byte, with %i bytes assigned', async (assignment) => {
    const [bytes, code] = await sync(100_000_000, assignment)
    expect(code).toBe(E.NONE)
    expect(bytes).toBeGreaterThan(assignment)
    expect(await sync(bytes, assignment)).toEqual([bytes, E.NONE])
    expect(await sync(bytes - 1, assignment)).toEqual([0, E.UNKNOWN_SERVER_ERROR])
  })
})
