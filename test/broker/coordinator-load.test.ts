// Tests that a coordinator is ready once FindCoordinator names it. KafkaJS does not retry
// COORDINATOR_LOAD_IN_PROGRESS when it joins a group or fetches offsets.
import { expect, onTestFinished, test } from 'vitest'
import { until } from '../support/wait.ts'
import { BrokerFixture, type Client } from './fixture.ts'
import { Api } from './requests.ts'

const groupId = 'billing'
/** The broker waits no longer for a load, which a busy machine can exceed. */
const WAIT_MS = 4_900

/** Finds the coordinator, and returns the error code of the first request to it. */
async function firstErrorCode(client: Client, version: number): Promise<number | undefined> {
  const keys = version >= 4 ? { coordinatorKeys: [groupId] } : { key: groupId }
  const isFound = async (): Promise<boolean> => {
    const startMs = Date.now()
    const response = await client.call(Api.findCoordinator, version, { keyType: 0, ...keys })
    return (response.coordinators[0] ?? response).errorCode === 0 && Date.now() - startMs < WAIT_MS
  }
  await until(isFound, Boolean)
  const { groups } = await client.call(Api.offsetFetch, 8, { groups: [{ groupId, topics: null }] })
  return groups[0]?.errorCode
}

test.each([2, 4])('FindCoordinator v%i waits for the groups to load', async (version) => {
  const lab = await BrokerFixture.disk({ 'offsets.topic.num.partitions': '2000' })
  onTestFinished(() => lab.close())
  expect(await firstErrorCode(await lab.client(), version)).toBe(0)
  expect(await firstErrorCode(await lab.restart(), version)).toBe(0)
})
