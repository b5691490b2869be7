// Promotions, failovers and reversals, each in a chosen situation. The drill tries random ones.
import { expect, test } from 'vitest'
import {
  COMPACTED,
  SMALL,
  commit,
  configure,
  offsetOf,
  produce,
  producerOf,
  transact,
} from './actions.ts'
import {
  act,
  addressesOf,
  caughtUp,
  committed,
  end,
  link,
  regions,
  request,
  sever,
  topicIn,
  untilStatus,
} from './regions.ts'

const AFTER_GAP = 2_000_000_000

test('A promotion waits for an open transaction, fences the source, and can be reversed', () =>
  regions({}, async (east, west) => {
    const orders = await east.client.createTopic('orders')
    const app = await producerOf(east)
    await link(west, east)
    await app.send(orders, 'open')
    expect(await act(west, 'promote', { dryRun: true })).toMatchObject({ state: 'active' })
    await act(west, 'promote')
    await untilStatus(west, ({ notes }) => notes.join().includes('open transactions of orders'))
    await expect(produce(east, 'orders', ['late'])).rejects.toThrow('link dr has moved this topic')
    await commit(east, 'billing', 'orders', 1)
    expect(await app.end(true)).toBe(0)
    expect((await end(west, 'promote')).cutover).toMatchObject({
      topics: [{ ends: [2], savedTo: null }],
      warnings: [],
    })
    expect(await produce(west, 'orders', ['west'])).toBe(2)
    expect(await offsetOf(west, 'billing', 'orders')).toBe(1)
    expect((await producerOf(west)).producerId).toBeGreaterThan(2 ** 31)
    expect(await act(east, 'status')).toMatchObject({ state: 'handed-over' })

    await act(west, 'reverse', { here: addressesOf(west) })
    await caughtUp(east)
    await end(east, 'promote')
    await transact(app, [orders], 'home')
    expect(await committed(east, 'orders')).toEqual(['0:open', '2:west', '3:home'])
  }))

test('A promotion warns of records that expired here while the source kept them', () =>
  regions(
    { brokers: 1, settings: { 'log.retention.check.interval.ms': '500' } },
    async (east, west) => {
      await east.client.createTopic('orders', { configs: { 'retention.ms': '10000' } })
      await produce(east, 'orders', ['old'])
      await link(west, east)
      await act(west, 'pause')
      await configure(east, 'orders', 'retention.ms', '-1')
      await west.sleep(20_000)
      const { cutover } = await act(west, 'promote', { dryRun: true })
      expect(cutover?.warnings.join()).toContain('the source still has: orders')
    },
  ))

test('A promotion that is called off gives the source its writes back', () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders')
    await (await producerOf(east)).send(orders, 'open')
    await link(west, east)
    await act(west, 'promote')
    await untilStatus(west, ({ notes }) => notes.length > 0)
    await act(west, 'resume')
    await caughtUp(west)
    expect(await produce(east, 'orders', ['again'])).toBe(1)
  }))

test('A failover takes back half a transaction, and the reversal saves all of it', () =>
  regions({}, async (east, west) => {
    const invoices = await east.client.createTopic('invoices', { replicas: [[1, 3]] })
    const ledger = await east.client.createTopic('ledger', {
      replicas: [[2, 3]],
      configs: COMPACTED,
    })
    const app = await producerOf(east)
    await transact(app, [invoices, ledger], 'whole')
    await commit(east, 'billing', 'invoices', 2)
    await link(west, east)
    for (const { host } of west.machines) east.network.cut('b2', host)
    await transact(app, [invoices, ledger], 'torn')
    await commit(east, 'billing', 'invoices', 4)
    await west.sleep(3000)
    expect(await committed(west, 'invoices')).toEqual(['0:whole', '2:torn'])
    sever(east, west)
    await produce(east, 'invoices', ['unseen'])

    const topics = [
      { name: 'invoices', ends: [3], savedRecords: 1, savedTo: 'invoices.cut-1' },
      { name: 'ledger', ends: [2], savedTo: null },
    ]
    expect(await act(west, 'failover', { dryRun: true })).toMatchObject({
      state: 'active',
      cutover: { topics },
    })
    expect((await end(west, 'failover')).cutover).toMatchObject({ topics, warnings: [] })
    expect(await committed(west, 'invoices.cut-1')).toEqual(['0:torn'])
    expect(await offsetOf(west, 'billing', 'invoices')).toBe(2)
    await transact(await producerOf(west), [topicIn(west, 'invoices')], 'west')

    east.heal()
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await expect(produce(east, 'invoices', ['late'])).rejects.toThrow('link dr')
    await caughtUp(east)
    for (const cluster of [east, west]) {
      expect(await committed(cluster, 'invoices')).toEqual(['0:whole', `${AFTER_GAP}:west`])
      expect(await committed(cluster, 'ledger')).toEqual(['0:whole'])
    }
    expect(await committed(east, 'invoices.unmirrored-1')).toEqual(['0:torn', '1:unseen'])
    expect(await committed(east, 'ledger.unmirrored-1')).toEqual(['0:torn'])
    expect(await offsetOf(east, 'billing', 'invoices')).toBe(2)
  }))

test.each([1, 2])('A producer of the target may have a mirrored id (version %i)', (version) =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders')
    const [theirs, ours] = [
      await producerOf(east, 'a', version),
      await producerOf(west, 'b', version),
    ]
    expect(ours.producerId).toBe(theirs.producerId)
    for (const value of ['a', 'b']) await transact(theirs, [orders], value)
    await link(west, east)
    await end(west, 'promote')
    await transact(ours, [topicIn(west, 'orders')], 'a')
    await west.sleep(1000)
    west.machine(1).kill()
    await west.startAll()
    await transact(ours, [topicIn(west, 'orders')], 'b')
    expect(await committed(west, 'orders')).toEqual(['0:a', '2:b', '4:a', '6:b'])
  }),
)

test('The mirrors of a deleted link can be adopted or made writable', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    expect(await act(west, 'delete')).toMatchObject({ state: 'deleted' })
    await produce(east, 'orders', ['a'])
    await link(west, east)
    await act(west, 'delete')
    await expect(produce(west, 'orders', ['b'])).rejects.toThrow('link dr')
    await end(west, 'failover')
    await produce(west, 'orders', ['b'])
    expect(await committed(west, 'orders')).toEqual(['0:a', `${AFTER_GAP}:b`])
    expect(await request(west, { action: 'delete', name: 'dr' })).toEqual([])
  }))

test('A reversal in the wrong direction cuts nothing', () =>
  regions(SMALL, async (east, west) => {
    const reverse = () => act(east, 'reverse', { options: { from: addressesOf(west) } })
    await east.client.createTopic('orders')
    await link(west, east)
    await expect(reverse()).rejects.toThrow('has not taken over')
    await end(west, 'failover')
    await reverse()
    await caughtUp(east)
    await end(east, 'failover')
    const offset = await produce(east, 'orders', ['newest'])
    await expect(reverse()).rejects.toThrow('has taken over no topic')
    expect(await committed(east, 'orders')).toEqual([`${offset}:newest`])
  }))

test.each(['before', 'after'])('A link that was deleted %s its failover can be reversed', (when) =>
  regions({}, async (east, west) => {
    await east.client.createTopic('orders')
    await west.client.createTopic('local')
    await produce(east, 'orders', ['both'])
    await link(west, east)
    await expect(act(west, 'reverse')).rejects.toThrow('fail over first')
    if (when === 'before') await act(west, 'delete')
    await end(west, 'failover')
    await expect(link(west, east)).rejects.toThrow('reverse it')
    if (when === 'after') await request(west, { action: 'delete', name: 'dr' })
    await produce(east, 'orders', ['stray'])
    await produce(west, 'orders', ['west'])
    const options = { from: addressesOf(west) }
    await expect(act(east, 'reverse', { name: 'typo', options })).rejects.toThrow('no topic')
    await act(east, 'reverse', { options })
    expect((await caughtUp(east)).topics).toMatchObject([{ name: 'orders', state: 'mirror' }])
    expect(await committed(east, 'orders')).toEqual(['0:both', `${AFTER_GAP}:west`])
    expect(await committed(east, 'orders.unmirrored-1')).toEqual(['0:stray'])
  }),
)
