// Runs the outage cases on any store. A broker archives to the store and stops. Gateways then start
// cold, with the store and the stopped broker's address.
import { afterAll, beforeAll, describe, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { startBroker } from '../../../src/main.ts'
import { startStoreServer, type StoreServer, type StoreServerName } from '../../stores/server.ts'
import { Fleet, type Start } from './gateways.ts'
import { EAGER, OUTAGE, fillArchive } from './outage.ts'
import { GatewayClient, type Setup } from './gateway-client.ts'

/** Registers the outage cases on one store, for each gateway launcher in `starts`. */
export function describeOutage(
  storeName: StoreServerName,
  starts: Readonly<Record<string, Start>>,
): void {
  describe(`an archive on ${storeName}`, () => {
    const fleet = new Fleet()
    let store: StoreServer
    const setups = new Map<string, Setup>()

    beforeAll(async () => {
      store = await startStoreServer(storeName)
      const { url, environment } = store
      const broker = await startBroker({ memory: true, store: url, environment, settings: EAGER })
      const address = `http://${broker.http.host}:${String(broker.http.port)}`
      await fillArchive(new GatewayClient(address), store).finally(() => broker.close())
      const starting = Object.entries(starts).map(async ([name, start]) => {
        const options = { store: url, environment, brokers: [address], auth: null }
        const open = new GatewayClient(await fleet.add(start, options))
        setups.set(name, { open, locked: open })
      })
      await Promise.all(starting)
    }, 90_000)

    afterAll(async () => {
      await fleet.stop()
      await store.stop()
    })

    describe.concurrent.each(Object.keys(starts))('read by %s', (name) => {
      test.each(Object.entries(OUTAGE))('%s', (_sentence, holds) =>
        holds(must(setups.get(name), 'A gateway')),
      )
    })
  })
}
