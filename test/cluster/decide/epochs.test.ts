// Tests how the controller opens and settles epochs, and the quorums that it gives them.
import { describe, expect, it } from 'vitest'
import { Reader } from '../../../src/base/reader.ts'
import { PROPOSAL_BYTES_MAX } from '../../../src/cluster/controller.ts'
import { FAILOVER_PARTITIONS_MAX, failoverEntries } from '../../../src/cluster/decide/epochs.ts'
import { holdersOf } from '../../../src/cluster/image.ts'
import { decodeEntry, encodeEntry } from '../../../src/cluster/records.ts'
import { imageRecords } from '../../../src/cluster/snapshot.ts'
import { topicSetting } from '../../../src/config/topic-settings.ts'
import { fold, uuid, withBroker } from '../support.ts'
import { rig } from './fixture.ts'

describe('failover', () => {
  it('fences a broker and spreads its partitions in one commit', async () => {
    const r = rig(3)
    await r.create('t', { partitions: 30 })
    const before = r.image().version
    await r.fence(1)
    expect(r.image().version).toBe(before + 1)
    expect([1, 2, 3].map((id) => r.all().filter(({ leader }) => leader === id).length)).toEqual([
      0, 15, 15,
    ])
  })

  it('takes one record from level 3 on, with the same result as one for each partition', async () => {
    const run = async (level: number) => {
      const r = rig(3)
      r.log.current = fold(r.image(), [[{ kind: 'feature', name: 'stratalog.version', level }]])
      await r.create('t', { partitions: 30 })
      await r.create('sole', { partitions: 3, replicas: 1 })
      await r.place([1, 2, 3], { 'replication.mode': 'strong' }, 'strong')
      await r.fence(1)
      const kinds = decodeEntry(r.log.entries.at(-1) ?? new Uint8Array()).map(({ kind }) => kind)
      const fenced = r.all()
      await r.unfence(1)
      await r.register(2, { feature: 'stratalog.version', level })
      return { kinds, partitions: [fenced, r.all()] }
    }
    const [older, newer] = [await run(2), await run(3)]
    expect(older.kinds).toEqual(['fence', ...Array<string>(12).fill('openEpoch')])
    expect(newer.kinds).toEqual(['fence', 'failover', 'openEpoch'])
    expect(newer.partitions).toEqual(older.partitions)
  })

  it('splits a record that would outgrow a proposal', () => {
    const image = fold(rig(1).image(), [[{ kind: 'feature', name: 'stratalog.version', level: 3 }]])
    const epochs = Array.from({ length: FAILOVER_PARTITIONS_MAX + 1 }, (_, at) => ({
      ...({ kind: 'openEpoch', copyset: null, quorum: null, acceptsLoss: false } as const),
      ...{
        topicId: uuid(at),
        index: 99_999,
        leader: 2 ** 30,
        leaderEpoch: 1,
        leaderBrokerEpoch: 1,
      },
    }))
    const sizes = failoverEntries(image, [], epochs).map((entry) => encodeEntry(entry).length)
    expect(sizes).toHaveLength(2)
    expect(sizes[0]).toBeLessThan(PROPOSAL_BYTES_MAX)
  })

  it('is completed by the next controller if only the fence was committed', async () => {
    const r = rig(3)
    await r.place([1, 2, 3])
    await r.reconcile()
    r.log.current = fold(r.image(), [[{ kind: 'fence', ...r.identity(1), fenced: true }]])
    await r.reconcile()
    expect(r.partition()).toMatchObject({ leader: 2, leaderEpoch: 1, unsettled: null })
  })

  it('moves the partitions of a restarted broker to other members, if there are any', async () => {
    const r = rig(3)
    await r.place([1, 2, 3])
    await r.place([1], {}, 'single')
    await r.start(1)
    expect(r.partition()).toMatchObject({ leader: 2, leaderEpoch: 1 })
    expect(r.partition('single')).toMatchObject({
      leader: 1,
      leaderEpoch: 1,
      leaderBrokerEpoch: r.identity(1).epoch,
    })
  })

  it('shrinks a strong copyset at once, but not below a majority', async () => {
    const r = rig(3)
    await r.place([1, 2, 3], { 'replication.mode': 'strong' })
    await r.fence(3)
    const shrunk = { leader: 1, leaderEpoch: 1, copyset: [1, 2], quorum: { write: 2, seal: 1 } }
    expect(r.partition()).toMatchObject({ ...shrunk, unsettled: { copyset: [1, 2, 3] } })
    await r.change([1, 2, 3])
    await r.fence(2)
    expect(r.partition()).toMatchObject(shrunk)
    await r.unfence(3)
    await r.change([1, 2, 3])
    expect(r.partition().copyset).toEqual([1, 3])
  })

  it.each([{}, { 'replication.mode': 'strong', 'min.insync.replicas': '3' }])(
    'keeps the epoch when a follower fails with %j',
    async (configs) => {
      const r = rig(3)
      await r.place([1, 2, 3], configs)
      await r.fence(3)
      expect(r.partition()).toMatchObject({ leaderEpoch: 0, copyset: [1, 2, 3] })
    },
  )
})

describe('a change of the copyset', () => {
  it('has nothing to seal in a new partition, even after a failover', async () => {
    const r = rig(3)
    await r.create('t')
    await r.fence(r.partition().leader)
    expect(r.partition().unsettled).toEqual({ copyset: [], quorum: { write: 0, seal: 0 } })
  })

  it('keeps the last settled members through further epochs, and prefers them as leader', async () => {
    const r = rig(5)
    await r.place([1, 2, 3])
    await r.controller.reassign([{ topic: 't', index: 0, replicas: [1, 4, 3] }], true)
    await r.change([1, 4, 3])
    const old = r.reference()
    await r.fence(1)
    await r.controller.settleEpochs(r.identity(3), [old])
    await r.controller.settleEpochs(r.identity(4), [r.reference()])
    await r.controller.settleEpochs({ id: 3, epoch: 1 }, [r.reference()])
    expect(r.partition()).toMatchObject({ leader: 3, unsettled: { copyset: [1, 2, 3] } })
    expect(holdersOf(r.partition())).toEqual([1, 4, 3, 2])
    await r.settle()
    expect(holdersOf(r.partition())).toEqual([1, 4, 3])
  })

  it('returns to the old members if all new ones fail before it is settled', async () => {
    const r = rig(2)
    await r.place([1])
    await r.controller.reassign([{ topic: 't', index: 0, replicas: [2] }], true)
    await r.change([2], 2)
    await r.fence(2)
    expect(r.partition()).toMatchObject({ leader: 1, copyset: [1], unsettled: null })
  })

  it('is ignored if it is invalid or repeated', async () => {
    const r = rig(4)
    await r.place([1, 2, 3])
    await r.fence(3)
    for (const copyset of [[], [1], [1, 1, 2], [1, 2, 4], [2, 3]]) await r.change(copyset)
    await r.change([1, 2, 3], 3)
    expect(r.partition().leaderEpoch).toBe(0)
    const item = { ...r.reference(), copyset: [3, 2, 1], leader: 2 }
    await r.controller.changeEpochs(r.identity(1), [item, item])
    expect(r.partition()).toMatchObject({ leader: 2, leaderEpoch: 1, unsettled: null })
  })
})

describe('quorum settings', () => {
  it.each([
    [{}, 3, 3],
    [{ 'replication.mode': 'strong' }, 5, 1],
    [{ 'replication.mode': 'available', 'write.quorum': '1' }, 1, 1],
    [{ 'write.quorum': '2', 'read.quorum': '2' }, 2, 4],
    [{ 'write.quorum': '2', 'min.insync.replicas': '4' }, 4, 2],
    [{ 'min.insync.replicas': '9' }, 5, 1],
  ])('%j gives five replicas W=%i and R=%i', async (configs, write, seal) => {
    const r = rig(5)
    await r.place([1, 2, 3, 4, 5], configs)
    expect(r.partition().quorum).toEqual({ write, seal })
  })

  it.each([
    [{ 'write.quorum': '1' }, 'replication.mode=available'],
    [{ 'write.quorum': '0' }, 'use 1 to 3'],
    [{ 'write.quorum': '4' }, 'use 1 to 3'],
    [{ 'write.quorum': '2', 'replication.mode': 'strong' }, 'set one of them'],
    [{ 'read.quorum': '4' }, 'use 1, or 2 to 3'],
    [{ 'read.quorum': '2', 'write.quorum': '3' }, 'write quorum of 3'],
  ])('%j is refused at creation and later', async (configs, advice) => {
    const r = rig(3)
    await expect(r.place([1, 2, 3], configs)).rejects.toThrow(advice)
    await r.place([1, 2, 3])
    expect((await r.configure(configs))?.message).toContain(advice)
  })

  it('open an epoch when W or the durability changes', async () => {
    const r = rig(3)
    await r.place([1, 2, 3])
    await r.configure({ 'retention.ms': '5' })
    expect(r.partition().leaderEpoch).toBe(0)
    await r.configure({ 'ack.after': 'memory' })
    expect(r.partition()).toMatchObject({ leaderEpoch: 1, unsettled: null })
    await r.configure({ 'ack.after': 'memory', 'write.quorum': '3' })
    expect(r.partition()).toMatchObject({ leaderEpoch: 2, unsettled: { quorum: { seal: 2 } } })
  })

  it('open an epoch when an inherited default changes', async () => {
    const r = rig(3)
    await r.place([1, 2, 3])
    await r.place([1], {}, 'single')
    const replace = [
      { name: topicSetting('ack.after')?.synonyms?.[0]?.name ?? '', value: 'write' },
      { name: 'min.insync.replicas', value: '3' },
    ]
    await r.controller.alterConfigs(
      ['', '1'].map((resourceName) => ({ resourceType: 4, resourceName, replace })),
      false,
    )
    expect(r.partition().leaderEpoch).toBe(2)
    r.settings.setDynamic({ own: new Map(), shared: r.image().brokerConfigs('') })
    await r.reconcile()
    expect(r.partition().quorum.write).toBe(3)
    expect(r.partition('single').leaderEpoch).toBe(0)
  })
})

describe('an unclean election', () => {
  it.each(['true', 'false'])('follows unclean.leader.election.enable=%s', async (value) => {
    const r = rig(3)
    await r.place([1, 2, 3], { 'unclean.leader.election.enable': value })
    for (const id of [1, 2]) {
      await r.reconcile()
      expect(r.partition().acceptsLoss).toBe(false)
      await r.fence(id)
    }
    await r.reconcile()
    await r.reconcile()
    expect(r.partition()).toMatchObject(
      value === 'true'
        ? { leaderEpoch: 3, acceptsLoss: true, copyset: [3] }
        : { leaderEpoch: 2, acceptsLoss: false, copyset: [1, 2, 3] },
    )
  })

  it('by an operator covers one epoch', async () => {
    const r = rig(3)
    await r.place([1, 2, 3])
    const stuck = [{ topic: 't', index: 0, epoch: 0 }]
    await r.controller.acceptLoss(stuck)
    expect(r.partition()).toMatchObject({ acceptsLoss: true, copyset: [1, 2, 3] })
    await r.fence(1)
    expect(await r.controller.acceptLoss(stuck)).toMatchObject([{ code: 74 }])
    expect(r.partition().acceptsLoss).toBe(false)
  })
})

it('a lone broker writes only the tags and versions of the first release', async () => {
  const r = rig(1)
  await r.create('t')
  await r.configure({ 'ack.after': 'write', 'replication.mode': 'strong' })
  expect(await r.controller.setProperty('p', null, 'a')).toBe('a')
  expect(await r.controller.setProperty('p', null, 'b')).toBe('a')
  await r.fence(1)
  r.log.current = withBroker(r.image(), 1, 2)
  await r.reconcile()
  for (const entry of [...r.log.entries, encodeEntry([...imageRecords(r.image())])]) {
    for (const reader = new Reader(entry); reader.left > 0;) {
      const [tag, version] = reader.raw(reader.uvarint())
      expect(tag).toBeLessThanOrEqual(12)
      expect(version).toBe(0)
    }
  }
})
