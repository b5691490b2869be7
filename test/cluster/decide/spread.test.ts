// Tests which replicas the controller separates, and when. Brokers 1 and 4 share a rack.
import { expect, test } from 'vitest'
import { HEALING_LEVEL } from '../../../src/cluster/decide/features.ts'
import { STRATALOG_FEATURE } from '../../../src/base/version.ts'
import { rig } from './fixture.ts'

const LATER_MS = 300_000

async function cluster(statics: Record<string, string> = {}, level = HEALING_LEVEL) {
  const r = rig(0, statics)
  for (const [at, rack] of ['a', 'b', 'c', 'a'].entries())
    await r.start(at + 1, { rack, level, feature: STRATALOG_FEATURE })
  await r.reconcile()
  const settleAll = async (): Promise<void> => {
    for (const { index, leader, leaderEpoch: epoch } of r.all())
      await r.controller.settleEpochs(r.identity(leader), [{ ...r.reference(), index, epoch }])
  }
  const returnThird = async (): Promise<void> => {
    await settleAll()
    await r.start(3, { rack: 'c', level, feature: STRATALOG_FEATURE })
    await r.reconcile()
    await r.reconcile([], LATER_MS)
  }
  return { ...r, returnThird, moving: () => r.all().filter((one) => one.previousReplicas !== null) }
}

test.each([
  [{}, HEALING_LEVEL, 8],
  [{ 'replica.spread.moves.max': '2' }, HEALING_LEVEL, 2],
  [{ 'replica.spread.moves.max': '0' }, HEALING_LEVEL, 0],
  [{}, HEALING_LEVEL - 1, 0],
])(
  'A topic from an outage with %j at level %i moves %i partitions at a time',
  async (statics, level, count) => {
    const r = await cluster(statics, level)
    await r.fence(3)
    await r.create('t', { partitions: 30 })
    await r.returnThird()
    await r.reconcile([], 2 * LATER_MS)
    expect(r.moving()).toHaveLength(count)
    for (const { replicas, wantedLeader } of r.moving()) {
      expect(replicas).toEqual(expect.arrayContaining([2, 3]))
      expect(wantedLeader).toBe(-1)
    }
  },
)

test('A topic that grew during an outage is separated', async () => {
  const r = await cluster()
  await r.place([1])
  await r.fence(3)
  await r.controller.setReplicationFactor('t', 3)
  await r.finishMove()
  await r.returnThird()
  expect(r.partition().replicas.toSorted()).toEqual([1, 2, 3])
})

test("The controller's replacement does not release an operator's other replicas", async () => {
  const r = await cluster()
  await r.place([1, 4, 2])
  await r.fence(2)
  await r.reconcile([2])
  await r.finishMove()
  await r.start(2, { rack: 'b', level: HEALING_LEVEL, feature: STRATALOG_FEATURE })
  await r.reconcile()
  await r.reconcile([], LATER_MS)
  expect(r.partition().replicas).toEqual([1, 4, 3])
})

test('A move that an operator cancels does not start again', async () => {
  const r = await cluster()
  await r.fence(3)
  await r.create('t', { partitions: 1 })
  await r.returnThird()
  expect(r.moving()).toHaveLength(1)
  await r.controller.reassign([{ topic: 't', index: 0, replicas: null }], false)
  await r.reconcile([], 2 * LATER_MS)
  expect(r.partition().replicas.toSorted()).toEqual([1, 2, 4])
})
