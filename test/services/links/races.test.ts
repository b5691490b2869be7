// Cutovers at bad times: in the middle of a transaction, of a catch-up or of another cutover.
import { expect, test } from 'vitest'
import { OperatingError } from '../../../src/base/errors.ts'
import type { LinkChange } from '../../../src/cluster/links/decide.ts'
import { roleOf } from '../../../src/cluster/links/state.ts'
import { LINKS_TOPIC } from '../../../src/cluster/topic-name.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import {
  COMPACTED,
  SMALL,
  commit,
  configure,
  offsetOf,
  produce,
  producerOf,
  settingOf,
  transact,
} from './actions.ts'
import { act, addressesOf, brokerOf, caughtUp, committed, end } from './regions.ts'
import { link, regions, sever, topicIn } from './regions.ts'

const reverse = (former: SimCluster, source: SimCluster): Promise<unknown> =>
  act(former, 'reverse', { options: { from: addressesOf(source) } })

/** Fails over to `west`. Only `east` has the second record of `orders`. */
async function part(east: SimCluster, west: SimCluster): Promise<void> {
  await east.client.createTopic('orders')
  await produce(east, 'orders', ['shared'])
  await commit(east, 'billing', 'orders', 0)
  await link(west, east)
  await end(west, 'failover')
  await produce(east, 'orders', ['apart'])
}

test('A reversal keeps the records from before the start time of the first link', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['old'])
    await east.sleep(1000)
    const startMs = Math.floor(east.clock.wallMs())
    await produce(east, 'orders', ['new'])
    await link(west, east, { startMs })
    await end(west, 'promote')
    await reverse(east, west)
    await caughtUp(east)
    await end(east, 'promote')
    expect(await committed(east, 'orders')).toEqual(['0:old', '1:new'])
  }))

test('A reversal does not impose the retention that the former mirror had for itself', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders', { configs: { 'retention.ms': '-1' } })
    await link(west, east)
    await configure(west, 'orders', 'retention.ms', '3600000')
    await end(west, 'promote')
    await reverse(east, west)
    await caughtUp(east)
    expect(settingOf(east, 'orders', 'retention.ms')).toBe('-1')
  }))

test.each(['frozen', 'mirror'])(
  'A failover of a reversed %s topic reuses no offset or id',
  (state) =>
    regions(SMALL, async (east, west) => {
      await part(east, west)
      const offset = await produce(west, 'orders', ['west'])
      const { producerId } = await producerOf(west)
      const reversing = reverse(east, west)
      const { topicId } = topicIn(east, 'orders')
      while (roleOf(brokerOf(east).member.image(), topicId)?.state !== state) await east.sleep(0.1)
      sever(east, west)
      await reversing
      await end(east, 'failover')
      expect(await produce(east, 'orders', ['east'])).toBeGreaterThan(offset)
      expect((await producerOf(east)).producerId).toBeGreaterThan(producerId + 1_000_000)
    }),
)

test('A rewind that reaches the controller late does not overtake the next saving', () =>
  regions(SMALL, async (east, west) => {
    await part(east, west)
    const { controller } = brokerOf(east).member
    const alterLink = controller.alterLink.bind(controller)
    let delayed: LinkChange | undefined
    const delaying: typeof alterLink = async (change) => {
      if (delayed === undefined && change.topics?.some(({ rewinds }) => rewinds?.length)) {
        delayed = change
        throw new OperatingError('retry', 'The request has timed out')
      }
      const outcomes = await alterLink(change)
      if (delayed && change.topics?.some(({ removes }) => removes))
        await alterLink(delayed).catch(() => undefined)
      return outcomes
    }
    Object.assign(controller, { alterLink: delaying })
    await reverse(east, west)
    await caughtUp(east)
    expect(delayed).toBeDefined()
    expect(await committed(east, 'orders.unmirrored-1')).toEqual(['0:apart'])
  }))

test('A reversal reports the records that it has saved after a late compaction', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders', { configs: COMPACTED })
    await link(west, east)
    await end(west, 'failover')
    const { member, partitions } = brokerOf(east)
    let limit = 0
    const { policies } = partitions
    const heldFrom = policies.heldFrom.bind(policies)
    policies.heldFrom = (kind, one) => (kind === 'compactionLimit' ? limit : heldFrom(kind, one))
    for (const value of ['a', 'a', 'b', 'c'])
      await produce(east, 'orders', [value]).then(() => east.sleep(200))
    const alterLink = member.controller.alterLink.bind(member.controller)
    // A compaction that began before the freeze ends after the records were counted.
    const overtaken: typeof alterLink = async (change) => {
      if (change.topics?.some(({ removes }) => removes)) {
        limit = Infinity
        await east.sleep(1000)
      }
      return alterLink(change)
    }
    Object.assign(member.controller, { alterLink: overtaken })
    await reverse(east, west)
    expect((await caughtUp(east)).cutover?.topics).toMatchObject([{ savedRecords: 3 }])
    expect(await committed(east, 'orders.unmirrored-1')).toEqual(['0:a', '1:b', '2:c'])
  }))

test('A late commit at the former source does not make a group skip records on the way back', () =>
  regions(SMALL, async (east, west) => {
    await part(east, west)
    await reverse(east, west)
    await commit(east, 'billing', 'orders', 2)
    await caughtUp(east)
    await end(east, 'promote')
    expect(await offsetOf(east, 'billing', 'orders')).toBe(0)
  }))

test('A commit just before a reversal stops the writes counts no more', () =>
  regions(SMALL, async (east, west) => {
    await part(east, west)
    const { controller } = brokerOf(east).member
    const alterLink = controller.alterLink.bind(controller)
    const overtaken: typeof alterLink = async (change) => {
      if (change.revision === 0)
        await east.sleep(5).then(() => commit(east, 'billing', 'orders', 1))
      return alterLink(change)
    }
    Object.assign(controller, { alterLink: overtaken })
    await reverse(east, west)
    await caughtUp(east)
    await end(east, 'promote')
    expect(await offsetOf(east, 'billing', 'orders')).toBe(0)
  }))

test.each([1, 2])('A transaction that a reversal has cut cannot commit (version %i)', (version) =>
  regions(SMALL, async (east, west) => {
    const ledger = await east.client.createTopic('ledger')
    await part(east, west)
    const app = await producerOf(east, 'app', version)
    await app.send(topicIn(east, 'orders'), 'half')
    await reverse(east, west)
    await caughtUp(east)
    await end(east, 'promote')
    await app.send(ledger, 'half').catch(() => undefined)
    expect(await app.end(true)).not.toBe(0)
  }),
)

test('A promotion ends although a producer keeps trying transactions at the source', () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders')
    const app = await producerOf(east, 'app', 1)
    await link(west, east)
    await act(west, 'promote')
    await west.until(async () => {
      await app.add(orders, [0])
      await app.end(false)
      await east.sleep(50)
      return (await act(west, 'status')).state === 'promoted'
    })
    expect(await produce(west, 'orders', ['west'])).toBeLessThan(10_000)
  }))

test('A promotion that could not copy the ACLs does not fence the source', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east, { acls: true })
    await expect(act(west, 'promote')).rejects.toThrow('Cannot read the ACLs')
    expect(await produce(east, 'orders', ['east'])).toBe(0)
  }))

test.each(['86400000', '1000'])(
  'A reversal saves a compacted transaction that the failover aborted (markers stay %s ms)',
  (keptMs) =>
    regions(SMALL, async (east, west) => {
      const configs = { ...COMPACTED, 'delete.retention.ms': keptMs }
      const ledger = await east.client.createTopic('ledger', { configs })
      const app = await producerOf(east)
      await app.send(ledger, 'open')
      await link(west, east)
      await end(west, 'failover')
      expect(await app.end(true)).toBe(0)
      east.machine(1).kill()
      await east.startAll()
      for (const value of 'abcdef')
        await east.sleep(1000).then(() => produce(east, 'ledger', [value]))
      await reverse(east, west)
      await caughtUp(east)
      expect(await committed(east, 'ledger.unmirrored-1')).toContain('0:open')
    }),
)

test('A reversal that must copy a topic anew saves the records that the link never had', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['old'])
    await east.sleep(1000)
    await link(west, east, { startMs: Math.floor(east.clock.wallMs()) })
    await end(west, 'failover')
    const growth = { name: 'orders', count: 2, assignments: null }
    await brokerOf(east).member.controller.createPartitions([growth], false)
    await reverse(east, west)
    expect((await caughtUp(east)).cutover).toMatchObject({ topics: [{ savedRecords: 1 }] })
    expect(await committed(east, 'orders.unmirrored-1')).toEqual(['0:old'])
  }))

test('The source compacts nothing beyond the cut during a short outage of the link', () =>
  regions(SMALL, async (east, west) => {
    const ledger = await east.client.createTopic('ledger', { configs: COMPACTED })
    const app = await producerOf(east)
    await link(west, east)
    sever(east, west)
    for (const value of 'abcd') {
      await transact(app, [ledger], value)
      await east.sleep(8000)
    }
    expect(await committed(east, 'ledger')).toHaveLength(4)
  }))

test('A failover ends although a leader loses its power in the middle', () =>
  regions(SMALL, async (east) => {
    const north = await east.region('north', { brokers: 3 })
    await east.client.createTopic('orders', { partitions: 3 })
    await link(north, east)
    const steward = await north.client.leaderOf(topicIn(north, LINKS_TOPIC))
    const { member } = north.machine(steward).broker
    const { topicId } = topicIn(north, 'orders')
    const ending = end(north, 'failover')
    while (roleOf(member.image(), topicId)?.state !== 'frozen') await north.sleep(0.1)
    north.machine((steward % 3) + 1).powerCut()
    expect(await ending).toMatchObject({ state: 'failed-over' })
  }))

test('A reversal goes on if the new source has compacted the record before its gap', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('ledger', { configs: COMPACTED })
    await produce(east, 'ledger', ['a'])
    await link(west, east)
    await end(west, 'failover')
    for (const value of 'abc') await west.sleep(1000).then(() => produce(west, 'ledger', [value]))
    await west.until(async () => !(await committed(west, 'ledger')).includes('0:a'))
    await reverse(east, west)
    expect(await caughtUp(east)).toMatchObject({ topics: [{ problem: null, lagRecords: 0 }] })
  }))
