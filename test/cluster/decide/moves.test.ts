// Tests the decisions that move replicas and leaders, and the feature levels.
import { describe, expect, it } from 'vitest'
import { OFFSETS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { imbalance } from '../support.ts'
import { rig } from './fixture.ts'

describe('the replication factor', () => {
  it('defaults to the number of brokers up to three, unless it is set', async () => {
    for (const brokers of [1, 2, 3, 5])
      expect((await rig(brokers).create('t')).replicas).toBe(Math.min(3, brokers))
    expect((await rig(3, { 'default.replication.factor': '1' }).create('t')).replicas).toBe(1)
    await expect(rig(2).create('t', { replicas: 3 })).rejects.toThrow('Add brokers')
  })

  it.each([3, 4])('uses a fenced broker of %i only if it must', async (brokers) => {
    const r = rig(brokers)
    await r.fence(1)
    await r.create('t', { partitions: 12 })
    for (const { replicas, leader } of r.all()) {
      expect(new Set(replicas).size).toBe(3)
      expect(replicas.includes(1)).toBe(brokers === 3)
      expect(leader).toBeGreaterThan(1)
    }
  })

  it('grows through learners and spreads the preferred leaders', async () => {
    const r = rig(1)
    await r.create('t', { partitions: 9 })
    await expect(r.controller.setReplicationFactor('t', 3)).rejects.toThrow('add brokers')
    for (const id of [2, 3]) await r.start(id)
    expect(await r.controller.setReplicationFactor('t', 3)).toHaveLength(9)
    expect(r.partition()).toMatchObject({ leaderEpoch: 0, copyset: [1], previousReplicas: [1] })
    expect(
      imbalance(
        r.all().map(({ replicas }) => replicas[0] ?? -1),
        3,
      ),
    ).toBe(0)
    await r.finishMove()
    expect(r.partition()).toMatchObject({ quorum: { write: 2 }, previousReplicas: null })
  })

  it('drops fenced replicas first and must fit the quorums', async () => {
    const r = rig(3)
    await r.place([1, 2, 3], { 'write.quorum': '2' })
    await r.fence(1)
    await expect(r.controller.setReplicationFactor('t', 1)).rejects.toThrow('write.quorum=2')
    await r.controller.setReplicationFactor('t', 2)
    expect(r.partition().replicas).toEqual([2, 3])
  })
})

describe('Controller.reconcile()', () => {
  it('replaces an absent replica once there is a spare, in the rack that is missing', async () => {
    const r = rig(0)
    for (const id of [1, 2, 3]) await r.start(id, { rack: `r${id}` })
    await r.place([1, 2, 3])
    await r.place([3], {}, 'single')
    await r.fence(3)
    await r.reconcile([3])
    await r.start(4, { rack: 'r1' })
    await r.start(5, { rack: 'r3' })
    await r.reconcile()
    expect(r.partition().replicas).toEqual([1, 2, 3])
    await r.reconcile([3])
    expect(r.partition()).toMatchObject({ replicas: [1, 2, 5], copyset: [1, 2, 3] })
    expect(r.partition('single').replicas).toEqual([3])
  })

  it.each(['true', 'false'])(
    'returns leadership after the interval if that is %s',
    async (value) => {
      const r = rig(3, {
        'auto.leader.rebalance.enable': value,
        'leader.imbalance.check.interval.seconds': '10',
      })
      await r.place([1, 2, 3])
      await r.reconcile([], 0)
      await r.start(1)
      for (const nowMs of [5000, 14_000]) await r.reconcile([], nowMs)
      expect(r.partition()).toMatchObject({ leader: 2, wantedLeader: -1 })
      await r.reconcile([], 15_000)
      expect(r.partition().wantedLeader).toBe(value === 'true' ? 1 : -1)
      await r.fence(1)
      await r.reconcile([], 16_000)
      expect(r.partition().wantedLeader).toBe(-1)
    },
  )

  it('grows the offsets topic with the cluster', async () => {
    const r = rig(1)
    await r.create(OFFSETS_TOPIC)
    await r.create('t')
    for (const id of [2, 3, 4]) {
      await r.start(id)
      await r.reconcile()
      expect(r.partition(OFFSETS_TOPIC).replicas).toHaveLength(Math.min(3, id))
    }
    expect(r.partition().replicas).toEqual([1])
    await expect(r.controller.setReplicationFactor(OFFSETS_TOPIC, 2)).rejects.toThrow(
      'lower offsets',
    )
    const more = { name: OFFSETS_TOPIC, count: 9, assignments: null }
    expect(await r.controller.createPartitions([more], false)).toMatchObject([{ code: 37 }])
  })

  it('finalizes the level that all brokers support, and then refuses older ones', async () => {
    const r = rig(0)
    await r.start(1, { level: 3 })
    await r.register(2, { level: 1 })
    await r.reconcile()
    expect(r.image().state.features.get('f')).toBe(1)
    await r.start(2, { level: 2 })
    await r.reconcile()
    expect(r.image().state.features.get('f')).toBe(2)
    await expect(r.register(3, { level: 1 })).rejects.toThrow('upgrade this broker')
  })
})

describe('decommissioning', () => {
  it('moves leadership at once and replicas when there is a spare', async () => {
    const r = rig(3)
    await r.place([1, 2, 3])
    await r.controller.drainBroker(1, true)
    await r.reconcile()
    expect(r.partition()).toMatchObject({ replicas: [1, 2, 3], wantedLeader: 2 })
    for (const id of [1, 4]) await r.start(id)
    await r.reconcile()
    expect(r.partition().replicas).toEqual([4, 2, 3])
    await expect(r.controller.removeBroker(1)).rejects.toThrow('holds 1 replica')
    await r.finishMove()
    await expect(r.controller.removeBroker(1)).rejects.toThrow('stop it first')
    await r.fence(1)
    await r.controller.removeBroker(1)
    await expect(r.controller.removeBroker(1)).rejects.toThrow('the brokers are 2, 3, 4')
  })

  it('refuses to drain the last broker', async () => {
    await expect(rig(1).controller.drainBroker(1, true)).rejects.toThrow('no other broker')
  })

  it('continues a partition whose only replica is lost, if the operator accepts that', async () => {
    const r = rig(3)
    await r.place([1])
    await r.fence(1)
    const stuck = [{ topic: 't', index: 0, epoch: 1 }]
    expect(await r.controller.acceptLoss(stuck)).toMatchObject([{ code: 83 }])
    await expect(r.controller.replaceBroker({ from: 2, to: 1 })).rejects.toThrow('is live')
    await r.controller.replaceBroker({ from: 1, to: 3 })
    await r.reconcile([1])
    expect(r.partition().leader).toBe(-1)
    await r.controller.acceptLoss(stuck)
    expect(r.partition()).toMatchObject({ leader: 3, copyset: [3], acceptsLoss: true })
  })
})

describe('Controller.rebalance()', () => {
  it('moves only the share of the new brokers, within their racks', async () => {
    const r = rig(0)
    for (const id of [1, 2, 3]) await r.start(id, { rack: `r${id % 3}` })
    for (const name of ['a', 'b']) await r.create(name, { partitions: 60 })
    expect(await r.controller.rebalance(false)).toEqual([])
    for (const id of [4, 5, 6]) await r.start(id, { rack: `r${id % 3}` })
    const planned = await r.controller.rebalance(true)
    expect(await r.controller.rebalance(false)).toEqual(planned)
    expect(planned.flatMap(({ from, to }) => to.filter((id) => !from.includes(id)))).toHaveLength(
      180,
    )
    const all = r.all().map(({ replicas }) => replicas)
    expect(imbalance(all.flat(), 6)).toBe(0)
    expect(
      imbalance(
        all.map(([leader]) => leader ?? -1),
        6,
      ),
    ).toBeLessThan(0.1)
    for (const replicas of all) expect(new Set(replicas.map((id) => id % 3)).size).toBe(3)
  })
})
