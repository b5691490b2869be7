// Helpers that call in-process gateways on a shared upstream.
import type { Hono } from 'hono'
import { createGateway, GATEWAY_LIMITS, type GatewayDeps } from '../../../edge/gateway.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { Cancel, Clock } from '../../../src/ports/clock.ts'
import type { Upstream } from '../../../src/ports/upstream.ts'

export const ports = {
  clock: createClock(),
  crypto: createCrypto(),
  compression: createCompression(),
}

/** The platform clock, with a wall time that tests can advance. */
export class AdjustableClock implements Clock {
  lateMs = 0
  wallMs = (): number => ports.clock.wallMs() + this.lateMs
  monotonicMs = (): number => ports.clock.monotonicMs()
  after = (delayMs: number, run: () => void): Cancel => ports.clock.after(delayMs, run)
  turn = (run: () => void): void => ports.clock.turn(run)
}

/** Creates a gateway on `upstream` that shares no state with other gateways. */
export function gatewayOver(upstream: Upstream, more: Partial<GatewayDeps> = {}): Hono {
  return createGateway(depsOver(upstream, more))
}

/** Builds the dependencies of a test gateway. */
export const depsOver = (upstream: Upstream, more: Partial<GatewayDeps> = {}): GatewayDeps => ({
  ...ports,
  upstream,
  limits: { ...GATEWAY_LIMITS, waitMsMax: 2000 },
  failed: (error) => console.error(error),
  origins: ['*'],
  ...more,
})

/** One client of one gateway. */
export class Client {
  readonly #app: Hono
  readonly #path: string

  constructor(app: Hono, path: string) {
    this.#app = app
    this.#path = `/v1/stream/${path}`
  }

  async send(
    method: string,
    headers: Readonly<Record<string, string>> = {},
    body: string | Uint8Array<ArrayBuffer> | null = null,
  ): Promise<Response> {
    return this.#app.request(this.#path, { method, headers, body })
  }

  create(type = 'text/plain', more: Readonly<Record<string, string>> = {}): Promise<Response> {
    return this.send('PUT', { 'content-type': type, ...more })
  }

  append(
    body: string,
    more: Readonly<Record<string, string>> = {},
    type = 'text/plain',
  ): Promise<Response> {
    return this.send('POST', { 'content-type': type, ...more }, body)
  }

  get(query = ''): Promise<Response> {
    return Promise.resolve(this.#app.request(this.#path + query))
  }

  /** Reads the whole stream and returns its text and end offset. */
  async all(): Promise<{ readonly text: string; readonly offset: string }> {
    let text = ''
    let offset = '-1'
    for (;;) {
      const response = await this.get(`?offset=${offset}`)
      if (response.status !== 200) throw new Error(`GET gave ${String(response.status)}`)
      text += await response.text()
      offset = response.headers.get('stream-next-offset') ?? ''
      if (response.headers.get('stream-up-to-date') === 'true') return { text, offset }
    }
  }
}
