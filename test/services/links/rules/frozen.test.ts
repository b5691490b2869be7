// A drill can always be finished, whichever cluster is lost at whichever step.
import { expect, test } from 'vitest'
import { linksOf } from '../../../../src/cluster/links/state.ts'
import { SMALL, produce } from '../actions.ts'
import { act, addressesOf, committed, end, link, regions, reverse } from '../regions.ts'
import { sever } from '../regions.ts'
import { imageOf } from './support.ts'

test('A former source that fails over while it is frozen can be protected again', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['a'])
    await link(west, east)
    await end(west, 'failover')
    const reversing = act(east, 'reverse', { options: { from: addressesOf(west) } })
    while (!linksOf(imageOf(east)).has('dr')) await east.sleep(0.1)
    sever(east, west)
    await reversing
    await end(east, 'failover')
    east.heal()
    await produce(east, 'orders', ['b'])
    await reverse(west, east)
    expect(await committed(west, 'orders')).toEqual(await committed(east, 'orders'))
  }))
