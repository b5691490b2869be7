// Chooses ports for servers that must know theirs before they start. The kernel hands out the ports
// from 32768 on to every connection and to every listener on port 0, so one of those may be gone a
// moment after it was free. These ports lie below.
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { connect, createServer } from 'node:net'

/**
 * Reserves a free port of loopback until this process ends, and tells whether it could. The
 * reservation is the UDP port of the same number, so it holds while a server restarts.
 */
export async function reserve(port: number): Promise<boolean> {
  const socket = createSocket('udp4')
  const isOurs = await new Promise<boolean>((resolve) => {
    socket.on('error', () => resolve(false)).bind(port, '127.0.0.1', () => resolve(true))
  })
  if (isOurs && (await isFree(port))) {
    socket.unref()
    return true
  }
  socket.close()
  return false
}

const isFree = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer().on('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })

async function choose(first: number, end: number, offsets: readonly number[]): Promise<number> {
  for (let attempt = 0; attempt < 1000; attempt++) {
    const base = randomInt(first, end)
    const results = await Promise.all(offsets.map((offset) => reserve(base + offset)))
    if (!results.includes(false)) return base
  }
  throw new Error('No port is free')
}

/** Reserves a port. `fetch` refuses some lower ports, the last of which is 10080. */
export const freePort = (): Promise<number> => choose(10_100, 20_000, [0])

/** Reserves `count` ports. */
export const freePorts = (count: number): Promise<number[]> =>
  Promise.all(Array.from({ length: count }, freePort))

/**
 * Reserves the ports that `secure init` derives for four brokers, and returns the first. They lie
 * above the ports of `freePort`.
 */
export function freeBasePort(): Promise<number> {
  const offsets = [0, 100, 200, 300].flatMap((kind) => [0, 1, 2, 3].map((index) => kind + index))
  return choose(20_000, 32_000, offsets)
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
