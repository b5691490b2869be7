// A link deletes a mirror only on evidence that this topic was deleted in the same history.
import { expect, test } from 'vitest'
import { linksOf } from '../../../../src/cluster/links/state.ts'
import { SMALL, configure, produce, producerOf, remove, transact } from '../actions.ts'
import { accept, act, addressesOf, caughtUp, committed, end, link, regions } from '../regions.ts'
import { stopped, treatAs } from '../regions.ts'
import { backUp, imageOf } from './support.ts'

const NAMES = ['invoices', 'ledger', 'orders']

test('A new source that comes back empty during a reversal deletes nothing in the former source', () =>
  regions(SMALL, async (east, west) => {
    const empty = backUp(west)
    for (const name of NAMES) await produce(east, (await east.client.createTopic(name)).name, ['a'])
    await link(west, east, { deletions: true })
    await end(west, 'failover')
    const reversing = act(east, 'reverse', { options: { from: addressesOf(west) } })
    while (!linksOf(imageOf(east)).has('dr')) await east.sleep(0.1)
    await empty()
    await reversing
    await east.sleep(60_000)
    expect(imageOf(east).topicNames()).toEqual(expect.arrayContaining(NAMES))
  }))

test('A new topic in Kafka does not turn vanished mirrors into deleted ones', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('invoices')
    await east.sleep(5000)
    const setBack = backUp(east)
    await link(west, east, { deletions: true })
    await treatAs(west, 'kafka')
    for (const name of ['ledger', 'orders'])
      await produce(east, (await east.client.createTopic(name)).name, ['only copy'])
    await caughtUp(west)
    await setBack()
    await west.sleep(60_000)
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'vanished' })
    await east.client.createTopic('newcomer')
    await west.sleep(60_000)
    expect(imageOf(west).topicNames()).toEqual(expect.arrayContaining(NAMES))
  }))

test.for(['deletes', 'shortens'])(
  'A diverged mirror stays when the accepted source %s its topic',
  (how) =>
    regions(
      { brokers: 1, settings: { 'log.retention.check.interval.ms': '1000' } },
      async (east, west) => {
        await east.client.createTopic('orders', { configs: { 'retention.ms': '-1' } })
        await produce(east, 'orders', ['a'])
        await east.sleep(5000)
        const setBack = backUp(east)
        await link(west, east, { deletions: true })
        await produce(east, 'orders', ['only copy'])
        await caughtUp(west)
        await setBack()
        await accept(west)
        expect(await stopped(west, 'orders')).toMatchObject({ kind: 'diverged' })
        if (how === 'deletes') await remove(east, 'orders')
        if (how === 'shortens') await configure(east, 'orders', 'retention.ms', '1000')
        await west.sleep(60_000)
        expect(imageOf(west).topicNames()).toContain('orders')
        expect(await committed(west, 'orders')).toContain('1:only copy')
      },
    ),
)

test('A failover keeps the transactions of a mirror that the accepted source has lost', () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders')
    await produce(east, 'orders', ['a'])
    await east.sleep(5000)
    const setBack = backUp(east)
    await link(west, east)
    await transact(await producerOf(east), [orders], 'paid')
    await caughtUp(west)
    await setBack()
    await accept(west)
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'diverged' })
    await caughtUp(west)
    await end(west, 'failover')
    expect(await committed(west, 'orders')).toEqual(['0:a', '1:paid'])
  }))

test('A backup of Kafka deletes no mirror once another mirror has shown it up', () =>
  regions(SMALL, async (east, west) => {
    for (const name of ['invoices', 'ledger']) await east.client.createTopic(name)
    await east.sleep(5000)
    const setBack = backUp(east)
    await link(west, east, { deletions: true })
    await treatAs(west, 'kafka')
    await east.client.createTopic('orders')
    for (const name of NAMES) await produce(east, name, ['only copy'])
    await caughtUp(west)
    await setBack()
    await west.sleep(60_000)
    expect(imageOf(west).topicNames()).toContain('orders')
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'vanished' })
  }))
