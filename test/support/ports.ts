// Chooses ports for servers that must know theirs before they start. The kernel hands out the ports
// from 32768 on to every connection and to every listener on port 0, so one of those may be gone a
// moment after it was free. These ports lie below.
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'

/** `fetch` refuses some lower ports, the last of which is 10080. */
const [FIRST, END] = [10_100, 20_000]
/** A port that this process has chosen may not be bound yet, so the search only moves on. */
let next = randomInt(FIRST, END)

const isFree = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer().on('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })

/** Returns a port of loopback that is free now. */
export async function freePort(): Promise<number> {
  for (let tries = FIRST; tries < END; tries++) {
    const port = next
    // A random step keeps two processes from walking the same ports together.
    next = FIRST + ((next - FIRST + randomInt(1, 50)) % (END - FIRST))
    if (await isFree(port)) return port
  }
  throw new Error('No port is free')
}

/** Returns `count` distinct free ports. */
export const freePorts = (count: number): Promise<number[]> =>
  Promise.all(Array.from({ length: count }, freePort))

/**
 * Returns a first port for `secure init`, which derives four ports from each broker's first. It has
 * room for four brokers, above the ports of `freePort`.
 */
export async function freeBasePort(): Promise<number> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const base = randomInt(20_000, 32_000)
    const servers = [0, 100, 200, 300].flatMap((offset) =>
      [0, 1, 2, 3].map((index) => createServer().listen(base + offset + index, '127.0.0.1')),
    )
    const results = await Promise.allSettled(servers.map((server) => once(server, 'listening')))
    await Promise.all(servers.map((server) => once(server.close(), 'close')))
    if (results.every(({ status }) => status === 'fulfilled')) return base
  }
  throw new Error('There are no free ports')
}

/** Whether a port of loopback accepts a connection. */
export const listens = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(false))
  })
