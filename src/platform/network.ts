// Implements the Network port with the best transport for the runtime. Node and Bun use node:net.
// Deno uses its native sockets, because its node:net starves connections. Listening on 'localhost'
// binds both loopback addresses, because clients often try ::1 first [W15].
import { OperatingError } from '../base/errors.ts'
import type { Accept, Address, ClientTls, Listener, Network } from '../ports/network.ts'
import { RUNTIME } from './process/runtime.ts'
import { denoConnect, denoListen } from './sockets/deno-socket.ts'
import { nodeConnect, nodeListen } from './sockets/node-socket.ts'

type Listen = (address: Address, accept: Accept) => Promise<Listener>

/** The number of attempts to find a port that is free on both loopback addresses. */
const LOCALHOST_TRIES = 10

/** Creates the Network for the current runtime. With `tls`, its `connect` uses TLS. */
export const createNetwork = (tls?: ClientTls): Network => {
  const listen: Listen = RUNTIME === 'deno' ? denoListen : nodeListen
  const connect: Network['connect'] = RUNTIME === 'deno' ? denoConnect : nodeConnect
  return {
    listen: onBothLoopbacks(listen),
    connect: tls === undefined ? connect : lazyTlsConnect(tls),
  }
}

/** Makes `listen` bind both loopback addresses for `localhost`. */
export const onBothLoopbacks =
  (listen: Listen): Listen =>
  (address, accept) =>
    address.host === 'localhost'
      ? listenLocalhost(listen, address, accept)
      : listen(address, accept)

const lazyTlsConnect = (tls: ClientTls): Network['connect'] => {
  let connect: Network['connect'] | undefined
  return async (address, open, signal) => {
    connect ??= (await import('./tls/client.ts')).tlsConnector(tls)
    return connect(address, open, signal)
  }
}

const listenLocalhost = async (
  listen: Listen,
  address: Address,
  accept: Accept,
): Promise<Listener> => {
  for (let tries = 1; ; tries++) {
    const ipv4 = await listen({ host: '127.0.0.1', port: address.port }, accept)
    try {
      const ipv6 = await listen({ host: '::1', port: ipv4.port }, accept)
      return combineListeners(ipv4, ipv6)
    } catch (error) {
      // A host without IPv6 is served on IPv4 alone.
      if (error instanceof OperatingError && error.kind === 'absent')
        return combineListeners(ipv4, null)
      await ipv4.close()
      if (address.port !== 0 || tries === LOCALHOST_TRIES) throw error
    }
  }
}

const combineListeners = (ipv4: Listener, ipv6: Listener | null): Listener => ({
  host: 'localhost',
  port: ipv4.port,
  close: async () => {
    await Promise.all([ipv4.close(), ipv6?.close()])
  },
})
