// Consumer operations that take several requests: reading an offset range and committing.
import { expect } from 'vitest'
import { until } from '../support/wait.ts'
import { type Client, recordsIn } from './fixture.ts'
import { Api, fetch, type TopicRef } from './requests.ts'

/** Fetches from `from` until it reaches `end`. The result may include records past `end`. */
export async function fetchUntil(
  client: Client,
  topic: TopicRef,
  from: number,
  end: number,
): Promise<[number, string | null][]> {
  const all: [number, string | null][] = []
  for (let next = from; next < end;) {
    const { records, errorCode } = await fetch(client, topic, next, { maxBytes: 300_000 })
    expect(errorCode).toBe(0)
    const fetched = recordsIn(records).filter(([offset]) => offset >= next)
    expect(fetched.length).toBeGreaterThan(0)
    all.push(...fetched)
    next = (fetched.at(-1)?.[0] ?? next) + 1
  }
  return all
}

/** Commits an offset for a group without members. Retries until the coordinator is ready. */
export async function commit(
  client: Client,
  groupId: string,
  { name }: TopicRef,
  committedOffset: number,
): Promise<void> {
  await client.call(Api.findCoordinator, 4, { keyType: 0, coordinatorKeys: [groupId] })
  const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset }] }]
  const noMember = { generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null }
  await until(
    () => client.call(Api.offsetCommit, 8, { groupId, ...noMember, topics }),
    (answer) => answer.topics[0]?.partitions[0]?.errorCode === 0,
  )
}
