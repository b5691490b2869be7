// Sends the table requests of a standalone gateway to a broker. The gateway has checked the rights.
// A read may go to several brokers. A write goes to another only if the first has certainly not
// applied it, and it travels as a POST, which no HTTP client or proxy repeats.
import type { Context } from 'hono'
import { callerOf } from '../../../../edge/auth/guard.ts'
import { callOf } from '../../../../edge/deadline.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import type { TopicCache } from '../../../../edge/topic-cache.ts'
import { isWrite, type BrokerRequest } from '../../../../edge/upstream/brokers.ts'
import { toResponse } from '../../../../edge/upstream/relay.ts'
import {
  invalidResponse,
  jsonOf,
  passedOn,
  responseOfError,
} from '../../../../edge/upstream/responses.ts'
import type { BrokerResponse } from '../../../../edge/upstream/responses.ts'
import { toBase64 } from '../../../base/base64.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { Place } from '../../../ports/upstream.ts'
import { partitionOf } from '../core/record.ts'
import { ABSENT, PRESENT, type Change, type Written } from '../ports/tables.ts'
import type { TableCall } from '../ports/tables.ts'
import { tableOf } from './parameters.ts'

/** The query parameters of reads. Others may hold credentials. */
const PARAMETERS =
  /^(consistency|minRevision|revision|encoding|prefix|from|to|limit|cursor|descending)$/
/** A broker marks each response of a table, so a proxy's page cannot pass for a value. */
export const TABLE_HEADER = 'stratalog-table'
/** Carries `TableCall.sentMs`. */
export const SENT_HEADER = 'stratalog-sent'
const CONDITIONS: Readonly<Record<number, string>> = { [ABSENT]: 'absent', [PRESENT]: 'present' }

/** The services of the table routes. */
export interface TableDeps {
  readonly deps: GatewayDeps
  readonly topics: TopicCache
}

/** Creates the error of a gateway that knows no broker. */
export const noBroker = (): OperatingError =>
  new OperatingError('retry', 'A table needs a broker: start the gateway with --brokers')

/** Sends a request. A broker's own rejection with one of `statuses` is returned, not thrown. */
export async function send(
  { forwarder }: GatewayDeps,
  request: BrokerRequest,
  statuses: readonly number[] = [],
): Promise<BrokerResponse> {
  if (forwarder === undefined) throw noBroker()
  let response: BrokerResponse | null
  try {
    response = await forwarder.send(request)
  } catch (error) {
    response = error instanceof KafkaError ? responseOfError(error) : null
    const isResult = response?.headers.has(TABLE_HEADER) && statuses.includes(response.status)
    if (response === null || isResult !== true) throw passedOn(error, 'tables')
  }
  if (response.headers.has(TABLE_HEADER)) return response
  throw invalidResponse(isWrite(request))
}

/** Names the key's partition, so that the request goes to its leader. This is only a hint. */
async function placeOf(
  { topics }: TableDeps,
  topic: string,
  key: Uint8Array | undefined,
): Promise<{ readonly place?: Place }> {
  if (key === undefined) return {}
  const found = await topics.find(topic).catch((error: unknown) => {
    if (error instanceof KafkaError) return null
    throw error
  })
  return found ? { place: { topic, partition: partitionOf(key, found.info.partitions) } } : {}
}

/** Forwards a read, and returns the broker's response. */
export async function forwardRead(
  services: TableDeps,
  context: Context,
  { key, body }: { readonly key?: Uint8Array | undefined; readonly body?: Uint8Array },
): Promise<Response> {
  const table = tableOf(context)
  const { pathname, searchParams } = new URL(context.req.url)
  const query = new URLSearchParams([...searchParams].filter(([name]) => PARAMETERS.test(name)))
  const headers: Record<string, string> = {}
  for (const name of ['if-match', 'if-none-match']) {
    const value = context.req.header(name)
    if (value !== undefined) headers[name] = value
  }
  const request: BrokerRequest = {
    ...(body === undefined ? { method: 'GET' } : { method: 'POST', type: JSON_TYPE, body }),
    ...(await placeOf(services, table, key)),
    path: `${pathname.slice(pathname.indexOf('/v1/tables/'))}?${query}`,
    headers,
    read: query.get('consistency') === 'any' ? 'any' : 'leader',
    call: callOf(context, services.deps.clock),
  }
  const response = await send(services.deps, request, [404, 412])
  await callerOf(context)?.respond(response.body.length)
  if (response.status === 304) return toResponse({ ...response, stream: null })
  const passed = toResponse(response)
  if (context.req.method === 'HEAD') passed.headers.set('content-length', `${response.body.length}`)
  return passed
}

/** Forwards a write as a batch. Throws like `Tables.write`, or the broker's problem. */
export async function forwardWrite(
  services: TableDeps,
  { table, requestId, sentMs, isAtomic = true }: TableCall,
  changes: readonly Change[],
): Promise<Written> {
  const items = changes.map(({ kind, key, value, ifRevision, ...rest }) => ({
    op: kind,
    key: { base64: toBase64(key) },
    ...(value && { base64: toBase64(value.bytes), contentType: value.contentType }),
    ifRevision: CONDITIONS[ifRevision ?? 0] ?? ifRevision,
    ...rest,
  }))
  const request: BrokerRequest = {
    method: 'POST',
    path: `/v1/tables/${table}/batch?intake=false&atomic=${isAtomic}`,
    type: JSON_TYPE,
    body: JSON.stringify({ changes: items }),
    headers: {
      ...(requestId !== undefined && { 'idempotency-key': requestId }),
      ...(sentMs !== undefined && { [SENT_HEADER]: String(sentMs) }),
    },
    ...(await placeOf(services, table, changes[0]?.key)),
    call: {},
  }
  return writtenOf(await send(services.deps, request, [412]), changes.length)
}

function writtenOf(response: BrokerResponse, count: number): Written {
  const { results } = jsonOf(response)
  if (!Array.isArray(results) || results.length !== count) throw invalidResponse(true)
  // `JSON.parse` rounds the sums of increments.
  const sums = new TextDecoder().decode(response.body).matchAll(/"value":(-?\d+)/g)
  return {
    isApplied: response.status === 200,
    results: (results as { revision: number | null; failed?: true }[]).map((result) => ({
      revision: result.revision ?? ABSENT,
      isFailed: result.failed === true,
      value: 'value' in result ? (sums.next().value?.[1] ?? null) : null,
    })),
  }
}
