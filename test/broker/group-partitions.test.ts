// Group offsets must survive adding partitions to `__consumer_offsets` and changing the setting for
// its initial partition count.
import { afterEach, expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { until } from '../support/wait.ts'
import type { Client } from './fixture.ts'
import { BrokerFixture } from './fixture.ts'
import { Api, createTopic } from './requests.ts'

let lab: BrokerFixture
afterEach(() => lab.close())

const GROUPS = Array.from({ length: 20 }, (_, i) => `group ${String(i)}`)
const NOBODY = { generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null }
const OFFSETS_TOPIC = '__consumer_offsets'

async function commitAll(client: Client, topic: string, from: number): Promise<void> {
  await client.call(Api.findCoordinator, 4, { keyType: 0, coordinatorKeys: GROUPS })
  for (const [i, groupId] of GROUPS.entries()) {
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, committedOffset: from + i }] }]
    await until(
      () => client.call(Api.offsetCommit, 8, { groupId, ...NOBODY, topics }),
      (answer) => answer.topics[0]?.partitions[0]?.errorCode === 0,
    )
  }
}

async function committed(client: Client, topic: string): Promise<(number | undefined)[]> {
  const topics = [{ name: topic, partitionIndexes: [0] }]
  const groups = GROUPS.map((groupId) => ({ groupId, topics }))
  const answer = await until(
    () => client.call(Api.offsetFetch, 8, { groups, requireStable: true }),
    (one) => one.groups.every(({ errorCode }) => errorCode === ErrorCode.NONE),
  )
  return answer.groups.map((group) => group.topics[0]?.partitions[0]?.committedOffset)
}

const expected = (from: number): number[] => GROUPS.map((_, i) => from + i)

test('stay when the topic gets more partitions, and when the setting changes', async () => {
  lab = await BrokerFixture.disk({ 'offsets.topic.num.partitions': '2' })
  let client = await lab.client()
  const { name } = await createTopic(client)
  await commitAll(client, name, 100)
  const grown = await client.call(Api.createPartitions, 3, {
    topics: [{ name: OFFSETS_TOPIC, count: 7, assignments: null }],
    timeoutMs: 5000,
  })
  expect(grown.results[0]?.errorCode).toBe(0)
  expect(await committed(client, name)).toEqual(expected(100))
  await commitAll(client, name, 200)
  client = await lab.restart({ 'offsets.topic.num.partitions': '3' })
  expect(await committed(client, name)).toEqual(expected(200))
  await commitAll(client, name, 300)
  client = await lab.restart({ 'offsets.topic.num.partitions': '90' })
  expect(await committed(client, name)).toEqual(expected(300))
  const { groups } = await client.call(Api.listGroups, 4, {})
  expect(groups.map(({ groupId }) => groupId).sort()).toEqual([...GROUPS].sort())
})
