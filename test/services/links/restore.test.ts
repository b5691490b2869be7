// A former source that has lost its disk is restored, and then takes its topics back.
import { expect, test } from 'vitest'
import { produce, remove } from './actions.ts'
import { committed, end, link, regions, reverse, stopped } from './regions.ts'

const settings = { 'store.url': 's3://bucket', 'tier.snapshot.interval.ms': '2000' }

test.for(['kept', 'deleted'])('A reversal knows a restored topic whose heir is %s', (heir) =>
  regions({ brokers: 1, settings }, async (east, west) => {
    for (const name of ['orders', 'other']) await east.client.createTopic(name)
    await produce(east, 'orders', ['first'])
    await link(west, east)
    await east.sleep(15_000)
    const machine = east.machine(1)
    machine.wipe()
    await end(west, 'failover')
    await produce(west, 'orders', ['second'])
    if (heir === 'deleted') await remove(west, 'orders')
    machine.settings['cluster.restore'] = '1'
    machine.checksBucket = true
    await machine.start()
    await produce(east, 'orders', ['stray'])
    await reverse(east, west)
    expect(await committed(east, 'orders.unmirrored-1')).toEqual(['0:stray'])
    if (heir === 'deleted') await stopped(east, 'orders')
    else {
      await end(east, 'promote')
      await reverse(west, east)
      for (const region of [east, west])
        expect(await committed(region, 'orders')).toEqual(['0:first', '2000000000:second'])
    }
  }),
)
