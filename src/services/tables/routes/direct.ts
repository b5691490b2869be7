// Routes the table requests that a broker's server has read straight from the socket. They get the
// same guard and handlers as all others, but skip Hono, whose routers and middleware cost more than
// a read of a table. A request for which that middleware has work is declined, and goes through it.
import type { Context } from 'hono'
import { admit } from '../../../../edge/auth/guard.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import { failureResponse } from '../../../../edge/problems.ts'
import { hasValidEscapes } from '../../../../edge/query.ts'
import type { Route } from '../../../../edge/route.ts'
import type { DirectHead, DirectRouter } from '../../../ports/web-socket.ts'

/** The routes that neither stream nor change a definition. */
const TARGET =
  /^\/v1\/tables\/([\w.-]+)\/(keys|increment|history|get|batch|query)(?:\/([^?]+))?(\?.*)?$/
const DEFAULT_HEADERS = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }

/** The members of `HonoRequest` that those routes use. */
class DirectRequest {
  readonly method: string
  /** Only a request without a body lacks a Content-Length. */
  readonly raw = { body: null }
  readonly #head: DirectHead
  readonly #match: RegExpExecArray
  readonly #body: Uint8Array<ArrayBuffer>
  readonly #query: URLSearchParams | null

  constructor(head: DirectHead, match: RegExpExecArray, body: Uint8Array<ArrayBuffer>) {
    this.method = head.method
    this.#head = head
    this.#match = match
    this.#body = body
    this.#query = match[4] === undefined ? null : new URLSearchParams(match[4])
  }

  get url(): string {
    return `http://${this.header('host')}${this.#head.target}`
  }

  get path(): string {
    return this.#head.target.replace(/\?.*/, '')
  }

  param(name: 'table' | 'key'): string | undefined {
    const text = this.#match[name === 'table' ? 1 : 3]
    return text?.includes('%') === true ? decodeURIComponent(text) : text
  }

  query(name: string): string | undefined {
    return this.#query?.get(name) ?? undefined
  }

  header(name: string): string | undefined {
    return this.#head.headers.get(name.toLowerCase())
  }

  arrayBuffer(): Promise<ArrayBuffer> {
    return Promise.resolve(this.#body.buffer)
  }
}

/** The members of `Context` that those routes use. */
class DirectContext {
  readonly req: DirectRequest
  readonly env: object
  #values: Map<string, unknown> | null = null

  constructor(req: DirectRequest, env: object) {
    this.req = req
    this.env = env
  }

  get(name: string): unknown {
    return this.#values?.get(name)
  }

  set(name: string, value: unknown): void {
    ;(this.#values ??= new Map()).set(name, value)
  }

  body(text: string, status: number, headers: Record<string, string>): Response {
    return new Response(text, { status, headers: { ...DEFAULT_HEADERS, ...headers } })
  }

  json(value: unknown, status: number, headers: Record<string, string>): Response {
    return this.body(JSON.stringify(value), status, { ...headers, 'content-type': JSON_TYPE })
  }
}

/** Returns the router of these table routes. The caller checks the Host header. */
export function directRouter(deps: GatewayDeps, routes: readonly Route[]): DirectRouter {
  const { guard } = deps
  const serve = (route: Route, request: DirectRequest, peer: object): Promise<Response> => {
    const context = new DirectContext(request, peer) as unknown as Context
    const response =
      guard === undefined
        ? Promise.resolve(route.handle(context))
        : admit(guard, context, route, request.param('table')).then(() => route.handle(context))
    return response.catch((error: unknown) => failureResponse(context, error, deps))
  }
  const named = Map.groupBy(routes, ({ path }) => path.split('/')[4])
  return (head) => {
    const { method, target, headers } = head
    const match = TARGET.exec(target)
    if (match === null || headers.has('origin') || !hasValidEscapes(target)) return null
    const hasKey = match[3] !== undefined
    for (const route of named.get(match[2]) ?? []) {
      if (route.method !== method || route.path.endsWith('{key}') !== hasKey) continue
      return (body, peer) => serve(route, new DirectRequest(head, match, body), peer)
    }
    return null
  }
}
