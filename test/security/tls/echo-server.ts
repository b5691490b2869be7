// Serves TLS and HTTPS for runtimes.test.ts until its input ends. The arguments are settings. It
// prints its ports, then its log events. A `?` is answered with the client's subject, and other
// bytes echo.
import { loadSettings } from '../../../src/config/load.ts'
import { tlsPlan } from '../../../src/config/security/tls.ts'
import { Settings } from '../../../src/config/settings.ts'
import { must } from '../../../src/base/assert.ts'
import { createClock } from '../../../src/platform/clock.ts'
import type { Fetch } from '../../../src/platform/http/server.ts'
import { serve } from '../../../src/platform/http/server.ts'
import { openBrokerTls } from '../../../src/platform/tls/networks.ts'
import type { Accept, Listener } from '../../../src/ports/network.ts'
import type { Telemetry } from '../../../src/ports/telemetry.ts'
import type { SocketHandler } from '../../../src/ports/web-socket.ts'
import { subjectOf } from '../../../src/security/tls/subject.ts'

const ignore = (): void => undefined
const print = (...values: unknown[]): void =>
  void process.stdout.write(`${JSON.stringify(values)}\n`)
const nameOf = (certificate: Uint8Array | undefined): Uint8Array<ArrayBuffer> =>
  new TextEncoder().encode(certificate === undefined ? 'anonymous' : subjectOf(certificate))

const telemetry: Telemetry = {
  counter: () => ({ value: 0 }),
  histogram: () => ({ observe: ignore }),
  gauge: ignore,
  log: print,
}
const { read } = new Settings(loadSettings({ flags: process.argv.slice(2) }).values)
const tls = await openBrokerTls(must(tlsPlan(read), 'The arguments enable TLS'), {
  telemetry,
  clock: createClock(),
  reporter: { rejected: print },
  hasClusterKey: false,
  advertised: [],
})

const echo: Accept = (connection) => ({
  onBytes: (view) => {
    if (view.length === 1 && view[0] === 0x3f) {
      connection.write([nameOf(connection.peerCertificate)])
      return connection.end()
    }
    connection.write([new Uint8Array(view.subarray(0, 7)), new Uint8Array(view.subarray(7))])
    if (connection.queuedBytes > 0) connection.pause()
  },
  onDrain: () => connection.resume(),
  onClose: ignore,
})

const fetch: Fetch = async (request, peer) => {
  const name = nameOf(peer.peerCertificate)
  const handler: SocketHandler = {
    opened: (socket) => socket.send(name, ignore),
    received: ignore,
    closed: ignore,
  }
  if (request.url.endsWith('/stream'))
    return peer.startStream?.(new Headers(), handler) ?? Response.error()
  if (request.method === 'POST') return new Response(`${request.url} ${await request.text()}`)
  return peer.upgrade?.(handler) ?? new Response(name)
}

const address = { host: '127.0.0.1', port: 0 }
const limits = { headersMs: 1000, idleMs: 3000, graceMs: 200, handshakesMax: 4 }
const listeners = new Map<string, Listener>()
listeners.set('http', await serve({ fetch }, { ...address, tls: tls.http, limits }))
for (const [name, transport] of tls.ports.tlsListeners)
  listeners.set(name, await transport({ rejected: print }).listen(address, echo))
print(Object.fromEntries([...listeners].map(([name, { port }]) => [name, port])))
await new Promise((resolve) => process.stdin.on('end', resolve).resume())
tls.close()
for (const listener of listeners.values()) await listener.close()
