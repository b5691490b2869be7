// Handles the requests of queue workers. The gateway checks the rights and charges the quotas. A
// broker holds the leases, so a standalone gateway forwards the request and keeps nothing.
import type { Context } from 'hono'
import { callerOf, changeBy, checkAllowed } from '../../../../edge/auth/guard.ts'
import { readBody } from '../../../../edge/body.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { JsonReader } from '../../../../edge/json/json-reader.ts'
import { jsonText } from '../../../../edge/json/json-text.ts'
import { recordJson } from '../../../../edge/json/records-out.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import { ProblemError, badRequest } from '../../../../edge/problems.ts'
import { enumParameter, integerParameter, type IntegerRange } from '../../../../edge/query.ts'
import { checkTopicName } from '../../../../edge/topic-cache.ts'
import type { BrokerRequest } from '../../../../edge/upstream/brokers.ts'
import {
  invalidResponse,
  jsonOf,
  passedOn,
  type BrokerResponse,
} from '../../../../edge/upstream/responses.ts'
import { OperatingError } from '../../../base/errors.ts'
import { MiB } from '../../../base/units.ts'
import { DELAY_MS_MAX, ERROR_LENGTH_MAX, QUEUE_ACTIONS, isBrokerGroup } from '../ports/queues.ts'
import type { DeadJobs, QueueCall, Received, Settlement } from '../ports/queues.ts'

/** Maximum number of records in a response, and of receipts in a request. */
const RECORDS_MAX = 1000
const RECORDS_DEFAULT = 10
const DEAD_JOBS_DEFAULT = 100
const GROUP_LENGTH_MAX = 1024
const HEADERS = { 'content-type': JSON_TYPE, 'cache-control': 'no-store' }
const encoder = new TextEncoder()

/** The ranges of the query parameters. A long poll ends well before a forwarded write times out. */
export const RANGES: Readonly<
  Record<'limit' | 'maxBytes' | 'waitMs' | 'leaseMs' | 'from', IntegerRange>
> = {
  limit: { min: 1, max: RECORDS_MAX },
  maxBytes: { min: 1, max: 8 * MiB },
  waitMs: { min: 0, max: 20_000 },
  leaseMs: { min: 1000, max: 0x7fffffff },
  from: { min: 0, max: Number.MAX_SAFE_INTEGER },
}

/** The values of the parameter `suspects`. */
export const SUSPECTS = ['run', 'park'] as const

const parameter = (context: Context, name: keyof typeof RANGES): number | null =>
  integerParameter(context, name, RANGES[name])

/** Handles `POST …/receive`. */
export async function handleReceive(deps: GatewayDeps, context: Context): Promise<Response> {
  const queue = queueOf(context)
  const recordsMax = parameter(context, 'limit') ?? RECORDS_DEFAULT
  const bytesMax = parameter(context, 'maxBytes') ?? MiB
  const waitMs = parameter(context, 'waitMs') ?? 0
  const suspects = enumParameter(context, 'suspects', SUSPECTS, 'run')
  await refuseBody(deps, context)
  const { signal } = context.req.raw
  let body: Uint8Array
  if (deps.queues === undefined) {
    const limits = `limit=${recordsMax}&maxBytes=${bytesMax}&suspects=${suspects}`
    const path = `${pathOf(queue, 'receive')}&${limits}`
    ;({ body } = await forward(deps, { path, waitMs, call: { signal } }))
  } else {
    const limits = { recordsMax, bytesMax, waitMs, parksSuspects: suspects === 'park' }
    body = encode(await deps.queues.receive(queue, limits, signal))
  }
  try {
    await callerOf(context)?.respond(body.length)
  } catch (error) {
    // The client has lost its rights while it waited.
    const { records } = JSON.parse(new TextDecoder().decode(body)) as Received
    const undone = records.map(({ receipt }): Settlement => ({ receipt, action: 'undo' }))
    if (undone.length > 0) await settle(deps, queue, undone).catch(() => null)
    throw error
  }
  // The cast is safe because the body is never backed by a SharedArrayBuffer.
  return context.body(body as Uint8Array<ArrayBuffer>, 200, HEADERS)
}

/** Handles `POST …/settle`. */
export async function handleSettle(deps: GatewayDeps, context: Context): Promise<Response> {
  checkAllowed(context, 'read', context.req.param('topic') ?? '')
  const queue = queueOf(context)
  const body = await readBody(context, { compression: deps.compression, bodyBytesMax: MiB })
  const settlements = parseSettlements(body, callerOf(context)?.principal.isGateway === true)
  return context.json({ results: await settle(deps, queue, settlements) }, 200, HEADERS)
}

/** Handles `GET …/dead`. */
export async function handleDeadJobs(deps: GatewayDeps, context: Context): Promise<Response> {
  const queue = queueOf(context)
  const limit = parameter(context, 'limit') ?? DEAD_JOBS_DEFAULT
  const from = parameter(context, 'from') ?? 0
  const path = `${pathOf(queue, 'dead')}&limit=${limit}&from=${from}`
  const body =
    deps.queues === undefined
      ? (await forward(deps, { method: 'GET', path, call: {} })).body
      : encodeDead(await deps.queues.deadJobs(queue, { from, limit }))
  await callerOf(context)?.respond(body.length)
  return context.body(body as Uint8Array<ArrayBuffer>, 200, HEADERS)
}

/** Handles `POST …/dead/retry` and `POST …/dead/drop`. */
export async function handleDeadChange(
  deps: GatewayDeps,
  context: Context,
  verb: 'retry' | 'drop',
): Promise<Response> {
  const queue = queueOf(context)
  const { queues } = deps
  const call = changeBy(context)
  const { by, headers } = call
  const request = { path: pathOf(queue, `dead/${verb}`), isIdempotent: false, headers, call }
  const count =
    queues === undefined
      ? jsonOf(await forward(deps, request))['count']
      : await (verb === 'retry' ? queues.retryDead(queue, by) : queues.dropDead(queue, by))
  if (count !== null) return context.json({ count }, 200, HEADERS)
  throw new ProblemError({
    status: 409,
    type: 'jobs-retrying',
    title: 'Jobs are being retried',
    detail: 'Jobs that were sent back would be lost too: wait until the workers have settled them.',
  })
}

/** Options in a body would otherwise be ignored. Some clients always send an empty object. */
async function refuseBody({ compression }: GatewayDeps, context: Context): Promise<void> {
  if (context.req.header('content-length') === '0') return
  const body = await readBody(context, { compression, bodyBytesMax: MiB })
  if (!/\w/.test(new TextDecoder().decode(body))) return
  throw badRequest('A receive takes its options in the query, such as ?limit=1&waitMs=20000.')
}

function queueOf(context: Context): QueueCall {
  const { topic = '', group = '' } = context.req.param()
  checkTopicName(topic)
  if (group.trim() === '' || group.length > GROUP_LENGTH_MAX) {
    throw badRequest(`A group name must have 1 to ${GROUP_LENGTH_MAX} characters.`)
  }
  if (isBrokerGroup(group)) throw badRequest('Only the brokers work in this group.')
  checkAllowed(context, 'consume', group)
  return { topic, group, leaseMs: parameter(context, 'leaseMs') ?? 0 }
}

function encode({ records, leaseMs }: Received): Uint8Array {
  const items = records.map((record) => {
    const { receipt, partition, deliveries } = record
    const lease = `"receipt":"${receipt}","deliveries":${deliveries},"partition":${partition},`
    return recordJson(record, record.isSuspect ? `${lease}"suspect":true,` : lease)
  })
  return encoder.encode(`{"records":[${items.join(',')}],"leaseMs":${leaseMs}}`)
}

function encodeDead({ jobs, ...page }: DeadJobs): Uint8Array {
  const items = jobs.map((job) => {
    const { partition, deliveries, reason, error, failedMs: failedAt, hasRecord } = job
    const fate = JSON.stringify({ partition, deliveries, reason, error, failedAt, hasRecord })
    return recordJson(job, `${fate.slice(1, -1)},`)
  })
  return encoder.encode(`${JSON.stringify(page).slice(0, -1)},"jobs":[${items.join(',')}]}`)
}

/** Parses a receipt, or an object with one. */
function parseSettlement(reader: JsonReader, action: Settlement['action']): Settlement {
  if (reader.kind() !== 'object') return { action, receipt: reader.string() }
  const from = reader.position()
  const found: { receipt?: string; delayMs?: number; error?: string } = {}
  reader.object((member, at) => {
    if (member === 'receipt') found.receipt = reader.string()
    else if (member === 'error' && (action === 'release' || action === 'reject')) {
      found.error = reader.string().slice(0, ERROR_LENGTH_MAX).toWellFormed()
    } else if (member === 'delayMs' && action === 'release') {
      const delayMs = (found.delayMs = reader.number())
      if (Number.isInteger(delayMs) && delayMs >= 0 && delayMs <= DELAY_MS_MAX) return
      throw reader.problem(`delayMs must be an integer from 0 to ${DELAY_MS_MAX}`, at)
    } else
      throw reader.problem(
        'Expected receipt, the delayMs of a release, or the error of a release or reject',
        at,
      )
  })
  const { receipt } = found
  if (receipt === undefined) throw reader.problem('Expected a receipt', from)
  return { ...found, action, receipt }
}

/** Only a gateway may undo, because a worker could then evade the delivery limit. */
function parseSettlements(body: Uint8Array, mayUndo: boolean): Settlement[] {
  const reader = new JsonReader(jsonText(body))
  const actions = mayUndo ? [...QUEUE_ACTIONS, 'undo' as const] : QUEUE_ACTIONS
  const settlements = new Map<string, Settlement>()
  reader.object((member, at) => {
    const action = actions.find((name) => name === member)
    if (action === undefined) throw reader.problem(`Expected ${QUEUE_ACTIONS.join(', ')}`, at)
    reader.array(() => {
      const from = reader.position()
      const settlement = parseSettlement(reader, action)
      const { receipt } = settlement
      if (settlements.has(receipt)) throw reader.problem('A receipt can appear only once', from)
      if (settlements.size === RECORDS_MAX) {
        throw reader.problem(`A request can hold at most ${RECORDS_MAX} receipts`, from)
      }
      settlements.set(receipt, settlement)
    })
  })
  reader.finish()
  return [...settlements.values()]
}

async function settle(
  deps: GatewayDeps,
  queue: QueueCall,
  settlements: readonly Settlement[],
): Promise<unknown> {
  if (deps.queues !== undefined) {
    const outcomes = await deps.queues.settle(queue, settlements)
    return settlements.map(({ receipt }, index) => ({ receipt, outcome: outcomes[index] }))
  }
  const lists: Record<string, unknown[]> = {}
  for (const { action, ...entry } of settlements) {
    // An older broker takes only receipts.
    ;(lists[action] ??= []).push(Object.keys(entry).length === 1 ? entry.receipt : entry)
  }
  const request = { path: pathOf(queue, 'settle'), type: JSON_TYPE, body: JSON.stringify(lists) }
  return jsonOf(await forward(deps, { ...request, call: {} }))['results']
}

const pathOf = ({ topic, group, leaseMs }: QueueCall, verb: string): string =>
  `/v1/topics/${topic}/queues/${encodeURIComponent(group)}/${verb}?` +
  (leaseMs > 0 ? `leaseMs=${leaseMs}` : '')

/** Most requests are safe to repeat: a lost lease expires, and a receipt settles only once. */
async function forward(
  { forwarder }: GatewayDeps,
  request: Omit<BrokerRequest, 'method'> & { readonly method?: 'GET' },
): Promise<BrokerResponse> {
  if (forwarder === undefined) {
    throw new OperatingError('retry', 'A queue needs a broker: start the gateway with --brokers')
  }
  try {
    const response = await forwarder.send({ method: 'POST', isIdempotent: true, ...request })
    if (response.headers.get('content-type')?.startsWith(JSON_TYPE) === true) return response
    throw invalidResponse(request.isIdempotent === false)
  } catch (error) {
    if (!(error instanceof OperatingError)) throw passedOn(error, 'queues')
    if (error.kind === 'fenced' && request.isIdempotent === false) throw error
    throw new OperatingError('retry', `A queue needs a broker. ${error.message}`, error)
  }
}
