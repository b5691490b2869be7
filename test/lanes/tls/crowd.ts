// Holds many unauthenticated connections to the lane's broker on loopback. It runs in its own
// process, so that it does not delay the measuring client. It reports the number of open
// connections when all have connected, and again for each message from the lane.
import { once } from 'node:events'
import * as net from 'node:net'
import { duplexPair } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import * as tls from 'node:tls'
import { rawFrame } from '../../broker/hostile/client.ts'

/** The behaviour of all connections. */
export interface Crowd {
  readonly count: number
  /** `half` sends only a ClientHello. `whole` completes the handshake. */
  readonly tls?: 'half' | 'whole'
  /** The announced frame length, and the bytes of the frame that follow at once. */
  readonly announced?: number
  readonly sent?: number
  /** Each connection sends one more byte at this interval. */
  readonly byteEveryMs?: number
}

const AT_ONCE = 100
const TICK_MS = 10

async function clientHello(): Promise<Uint8Array> {
  const [socket, peer] = duplexPair()
  tls.connect({ socket })
  const [hello] = (await once(peer, 'data')) as [Uint8Array]
  return hello
}

const crowd = JSON.parse(process.argv[2] ?? '') as Crowd & { port: number; ca: string }
const address = { host: '127.0.0.1', port: crowd.port }
const secureContext = tls.createSecureContext({ ca: crowd.ca })
const first =
  crowd.tls === 'half'
    ? await clientHello()
    : rawFrame(new Uint8Array(crowd.sent ?? 0), crowd.announced)

async function connect(): Promise<net.Socket> {
  const socket =
    crowd.tls === 'whole' ? tls.connect({ ...address, secureContext }) : net.connect(address)
  socket
    .on('error', () => undefined)
    .resume()
    .write(first)
  await once(socket, { half: 'data', whole: 'secureConnect', none: 'connect' }[crowd.tls ?? 'none'])
  return socket
}

const sockets: net.Socket[] = []
const report = (): void => void process.send?.(sockets.filter((each) => !each.destroyed).length)
process.on('disconnect', () => process.exit()).on('message', report)
while (sockets.length < crowd.count) {
  sockets.push(...(await Promise.all(Array.from({ length: AT_ONCE }, connect))))
}
report()
for (let next = 0; crowd.byteEveryMs !== undefined;) {
  await sleep(TICK_MS)
  const due = (crowd.count * TICK_MS) / crowd.byteEveryMs
  for (let i = 0; i < due; i++) sockets[next++ % crowd.count]?.write('x')
}
