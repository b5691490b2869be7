// Finds free ports for `secure init`, which derives four ports from each broker's first.
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'

/** Returns a first port with room for four brokers, between `freePort`'s and the ephemeral. */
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
