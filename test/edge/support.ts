// A test gateway over in-memory brokers, with request functions.
import type { Hono } from 'hono'
import { GATEWAY_LIMITS, createGateway } from '../../edge/gateway.ts'
import type { GatewayDeps, GatewayLimits } from '../../edge/gateway.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { SimUpstream } from '../sim/upstream.ts'

/** A key or value in a JSON response. */
export type Bytes = string | null | { readonly base64: string }

/** A record in a JSON response. */
export interface RecordJson {
  readonly offset: number
  readonly timestamp: number
  readonly key: Bytes
  readonly value: Bytes
  readonly headers: readonly (readonly [Bytes, Bytes])[]
}

/** The members of all response types. Each test reads only those that apply. */
export interface ResponseJson {
  readonly id: string
  readonly name: string
  readonly settings: Readonly<Record<string, string>>
  readonly records: readonly RecordJson[]
  readonly partitions: readonly ResponseJson[]
  readonly baseOffset: number
  readonly endOffset: number
  readonly nextOffset: number
  readonly start: number
  readonly end: number
  readonly offset: number
  readonly count: number
  readonly duplicate: boolean
  readonly type: string
  readonly detail: string
  readonly differing: string
  readonly position: number
  readonly appended: number
}

export interface TestGateway {
  readonly app: Hono
  /** For another gateway on the same brokers. */
  readonly deps: GatewayDeps
  readonly upstream: SimUpstream
  /** Unexpected exceptions from routes. */
  readonly failures: unknown[]
  post(path: string, body: BodyInit, headers?: Record<string, string>): Promise<Response>
  get(path: string, headers?: Record<string, string>): Promise<Response>
}

/** A gateway with a topic `t` of `partitions`. */
export async function openGateway(
  partitions = 1,
  limits: Partial<GatewayLimits> = {},
): Promise<TestGateway> {
  const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  const upstream = new SimUpstream(ports)
  await upstream.createTopic({ name: 't', partitions, settings: {} })
  const failures: unknown[] = []
  const deps: GatewayDeps = {
    ...ports,
    upstream,
    limits: { ...GATEWAY_LIMITS, ...limits },
    failed: (error) => failures.push(error),
  }
  const app = createGateway(deps)
  return {
    app,
    deps,
    upstream,
    failures,
    post: async (path, body, headers = {}) => app.request(path, { method: 'POST', body, headers }),
    get: async (path, headers = {}) => app.request(path, { headers }),
  }
}

export const RECORDS = '/v1/topics/t/records'
export const PARTITION = '/v1/topics/t/partitions/0'
export const JSON_BODY = { 'content-type': 'application/json' }
export const LINES_BODY = { 'content-type': 'application/x-ndjson' }

/** Asserts the response's status and returns its JSON body. */
export async function jsonOf<T = ResponseJson>(response: Response, status = 200): Promise<T> {
  const text = await response.text()
  if (response.status !== status) throw new Error(`${response.status} instead: ${text}`)
  return JSON.parse(text) as T
}

/** Collects the items of an iterable that ends. */
export async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}
