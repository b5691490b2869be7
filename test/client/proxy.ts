// A fault-injecting, streaming HTTP proxy. Each request takes the next fault from a list, or passes
// unchanged if the list is empty.
import { createServer, request as send } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'

/**
 * `refuse` disconnects before forwarding, `lose` after the gateway responds, and `half` in the
 * middle of the response. `busy` returns 503. A number disconnects after that many response bytes.
 */
export type Fault = 'pass' | 'refuse' | 'lose' | 'busy' | 'half' | number

export interface Proxy extends AsyncDisposable {
  readonly url: string
  /** Queues of faults to inject, keyed by path suffix without the query. */
  readonly faults: Map<string, Fault[]>
  /** Received requests, as `METHOD path`. */
  readonly seen: string[]
  /** Destroys all open connections. */
  cut(): void
}

/** Starts a proxy for the local HTTP port `to`. */
export async function openProxy(to: number): Promise<Proxy> {
  const faults = new Map<string, Fault[]>()
  const seen: string[] = []
  const server = createServer((incoming, answer) => {
    const path = (incoming.url ?? '').split('?', 1)[0] ?? ''
    seen.push(`${incoming.method} ${incoming.url}`)
    const fault = faults.get(path.slice(path.lastIndexOf('/') + 1))?.shift() ?? 'pass'
    if (fault === 'refuse') incoming.socket.destroy()
    else if (fault === 'busy') answer.writeHead(503).end('not now')
    else forward(to, incoming, answer, fault)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    faults,
    seen,
    cut: () => server.closeAllConnections(),
    [Symbol.asyncDispose]: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}

function forward(
  port: number,
  incoming: IncomingMessage,
  answer: ServerResponse,
  fault: Fault,
): void {
  const { method, url, headers } = incoming
  const onward = send({ host: '127.0.0.1', port, method, path: url, headers }, (back) => {
    const length = Number(back.headers['content-length'] ?? 0)
    let left = Infinity
    if (typeof fault === 'number') left = fault
    else if (fault === 'half') left = Math.floor(length / 2)
    if (fault !== 'lose') answer.writeHead(back.statusCode ?? 500, back.headers).flushHeaders()
    back.on('data', (bytes: Uint8Array) => {
      if (fault === 'lose') return
      if (bytes.length < left) answer.write(bytes)
      // Flush the partial response before destroying the socket.
      else answer.write(bytes.subarray(0, left), () => incoming.socket.destroy())
      left = Math.max(left - bytes.length, 0)
    })
    back.on('end', () => (fault === 'lose' ? incoming.socket.destroy() : answer.end()))
    back.on('error', () => incoming.socket.destroy())
  })
  onward.on('error', () => incoming.socket.destroy())
  answer.on('close', () => onward.destroy())
  incoming.pipe(onward)
}
