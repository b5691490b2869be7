// Tests the handlers for reassignments, elections and feature levels on several brokers.
import { describe, expect, it } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { electLeadersApi } from '../../../src/broker/handlers/43-elect-leaders.ts'
import * as alter from '../../../src/broker/handlers/45-alter-partition-reassignments.ts'
import * as listing from '../../../src/broker/handlers/46-list-partition-reassignments.ts'
import { updateFeaturesApi } from '../../../src/broker/handlers/57-update-features.ts'
import { ListenerView } from '../../../src/broker/metadata/topic-view.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { rig } from '../../cluster/decide/fixture.ts'
import { Api } from '../requests.ts'
import { ADVERTISED, ask, handlerOf } from './support.ts'

const setUp = async () => {
  const r = rig(5)
  await r.place([1, 2, 3])
  return {
    r,
    view: () => new ListenerView(r.image(), 1, ADVERTISED).partition(r.partition()),
    move: async (replicas: number[] | null, allowReplicationFactorChange = true) => {
      const api = {
        ...Api.alterPartitionReassignments,
        handler: handlerOf(alter.alterPartitionReassignmentsApi, r),
      }
      const topics = [{ name: 't', partitions: [{ partitionIndex: 0, replicas }] }]
      return (await ask(api, 1, { topics, allowReplicationFactorChange })).responses[0]
        ?.partitions[0]?.errorCode
    },
    list: async () => {
      const api = {
        ...Api.listPartitionReassignments,
        handler: handlerOf(listing.listPartitionReassignmentsApi, r),
      }
      return (await ask(api, 0, { topics: null })).topics[0]?.partitions[0]
    },
    elect: async (electionType: number, timeoutMs = 0) => {
      const api = {
        ...Api.electLeaders,
        handler: handlerOf(electLeadersApi, { ...r, clock: createClock() }),
      }
      const topicPartitions = [{ topic: 't', partitions: [0] }]
      return (await ask(api, 2, { electionType, timeoutMs, topicPartitions }))
        .replicaElectionResults[0]?.partitionResult[0]?.errorCode
    },
  }
}

describe('a reassignment', () => {
  it('shows adding and removing replicas until it is settled', async () => {
    const { r, move, list, view } = await setUp()
    expect(await move([4, 2, 3])).toBe(0)
    const ongoing = { replicas: [4, 2, 3, 1], addingReplicas: [4], removingReplicas: [1] }
    expect(await list()).toMatchObject(ongoing)
    expect(view()).toMatchObject({ leader: 1, replicas: [4, 2, 3, 1], inSync: [2, 3, 1] })
    await r.change([4, 2, 3], 2)
    expect(await list()).toMatchObject(ongoing)
    await r.settle()
    expect(await list()).toBeUndefined()
    await r.fence(3)
    expect(view()).toMatchObject({ replicas: [4, 2, 3], inSync: [4, 2], offline: [3] })
  })

  it('is cancelled back to the replicas and leader before the first move', async () => {
    const { r, move } = await setUp()
    const before = r.partition()
    await move([4, 2, 3])
    await move([5, 2])
    expect(await move(null)).toBe(0)
    expect(r.partition()).toEqual(before)
    expect(await move(null)).toBe(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)
    expect(await move([1, 2], false)).toBe(ErrorCode.INVALID_REPLICATION_FACTOR)
  })
})

describe('ElectLeaders', () => {
  it('responds once the preferred replica leads, or when the timeout has passed', async () => {
    const { r, elect } = await setUp()
    await r.fence(1)
    expect(await elect(0)).toBe(ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE)
    await r.unfence(1)
    const patient = elect(0, 30_000)
    expect(await elect(0, 30)).toBe(ErrorCode.REQUEST_TIMED_OUT)
    await r.finishMove()
    expect(await patient).toBe(0)
    expect(r.partition()).toMatchObject({ leader: 1, wantedLeader: -1 })
  })

  it('is unclean only for a partition without a quorum', async () => {
    const { r, elect } = await setUp()
    await r.fence(1)
    expect(await elect(1)).toBe(ErrorCode.ELECTION_NOT_NEEDED)
    await r.fence(2)
    expect(await elect(1)).toBe(0)
    expect(r.partition()).toMatchObject({ leader: 3, acceptsLoss: true })
  })
})

it('UpdateFeatures raises a level that every broker supports, and never lowers it', async () => {
  const r = rig(0, { 'auto.feature.upgrade.enable': 'false' })
  await r.start(1, { level: 3 })
  await r.start(2, { level: 2 })
  await r.reconcile()
  const api = { ...Api.updateFeatures, handler: handlerOf(updateFeaturesApi, r) }
  const update = (maxVersionLevel: number, validateOnly = false) =>
    ask(api, 1, { featureUpdates: [{ feature: 'f', maxVersionLevel }], validateOnly })
  expect((await update(3)).errorMessage).toContain('broker 2 supports f 1 to 2')
  expect((await update(2, true)).errorCode).toBe(0)
  expect(r.image().state.features.size).toBe(0)
  expect((await update(2)).results).toMatchObject([{ feature: 'f', errorCode: 0 }])
  expect((await update(1)).errorMessage).toContain('cannot be downgraded')
})
