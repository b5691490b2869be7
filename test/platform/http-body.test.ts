// Tests how Node reads large request bodies. The reader frees socket chunks and does not zero its
// buffer, so it must return exactly the bytes that were sent, or nothing.
import { createHash, randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { serve } from '../../src/platform/http/server.ts'
import type { Fetch } from '../../src/platform/http/server.ts'

const digestOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** Connects to a server that records each body's digest, or `interrupted`, after `delayMs`. */
async function open(delayMs: number): Promise<{ socket: Socket; outcomes: string[] }> {
  const outcomes: string[] = []
  const fetch: Fetch = async (request, { readLargeBody }) => {
    await sleep(delayMs)
    const body = readLargeBody?.(Number(request.headers.get('content-length')))
    outcomes.push((await body?.then(digestOf, () => 'interrupted')) ?? 'unsupported')
    return new Response('done')
  }
  const server = await serve({ fetch }, { host: '127.0.0.1', port: 0, limits: { graceMs: 200 } })
  onTestFinished(() => server.close())
  const socket = connect(server.port, '127.0.0.1').resume()
  onTestFinished(() => void socket.destroy())
  return { socket, outcomes }
}

const headOf = (length: number): string =>
  `POST / HTTP/1.1\r\nHost: x\r\nContent-Length: ${String(length)}\r\n\r\n`

test.for([0, 50])('pipelined bodies arrive intact if the route waits %i ms', async (delayMs) => {
  const { socket, outcomes } = await open(delayMs)
  const bodies = [3_000_001, 256 * 1024, 1_000_003].map((length) => randomBytes(length))
  socket.write(Buffer.concat(bodies.flatMap((body) => [Buffer.from(headOf(body.length)), body])))
  await expect.poll(() => outcomes, { timeout: 10_000 }).toEqual(bodies.map(digestOf))
})

test.for([0, 200])(
  'an interrupted upload is rejected if the route waits %i ms',
  async (delayMs) => {
    const { socket, outcomes } = await open(delayMs)
    socket.end(`${headOf(1_000_000)}the start`)
    await expect.poll(() => outcomes, { timeout: 10_000 }).toEqual(['interrupted'])
  },
)
