// One HTTP request to a table, and its outcome. The lane takes the gateway at its word: a write has
// not happened after 503, and may have after 504. A status that no fault explains fails the lane.
import { addressOf } from '../cluster/network.ts'
import { NONE, type Operation, type Values } from './history.ts'

/** The name of the table. */
export const TABLE = 'registers'
const TIMEOUT_MS = 6000

/** A read of `key`, or a write. The revision -1 means that a key is absent. */
export interface Request {
  readonly kind: 'get' | 'put' | 'create' | 'swap' | 'delete' | 'batch' | 'produce'
  readonly key?: string
  readonly writes?: Values
  readonly ifRevisions?: Readonly<Record<string, number>>
}

/** The outcome of a request. It has had no effect if its broker is `down` or `unavailable`. */
export interface Answer {
  readonly outcome: Operation['outcome'] | 'down' | 'unavailable'
  readonly reads?: Values
  /** The revisions that were read or written, or the one that made a condition fail. */
  readonly revisions?: Readonly<Record<string, number>>
}

const keysOf = ({ key, writes, ifRevisions }: Request): string[] =>
  key === undefined ? Object.keys({ ...writes, ...ifRevisions }) : [key]

function encode(request: Request, consistency: string): [path: string, init: RequestInit] {
  const { kind, writes = {}, ifRevisions = {} } = request
  const [key = ''] = keysOf(request)
  if (kind === 'get') return [`keys/${key}?consistency=${consistency}`, {}]
  if (kind === 'batch') {
    const changes = keysOf(request).map((key) => ({
      op: key in writes ? 'put' : 'check',
      key,
      text: writes[key],
      ifRevision: ifRevisions[key] === -1 ? 'absent' : ifRevisions[key],
    }))
    const headers = { 'content-type': 'application/json' }
    return ['batch', { method: 'POST', headers, body: JSON.stringify({ changes }) }]
  }
  const revision = ifRevisions[key]
  const condition = revision === -1 ? { 'if-none-match': '*' } : { 'if-match': `"${revision}"` }
  const headers = revision === undefined ? {} : condition
  const method = kind === 'delete' ? 'DELETE' : 'PUT'
  return [`keys/${key}`, { method, headers, body: writes[key] || null }]
}

function decode(request: Request, { status, headers }: Response, text: string): Answer {
  const keys = keysOf(request)
  const [key = ''] = keys
  if (status === 503) return { outcome: 'unavailable' }
  if (status === 504 || (status === 500 && text.includes('halted'))) return { outcome: 'unknown' }
  const isExpected = status === 200 || status === 412 || text.includes('unknown-key')
  if (!isExpected) throw new Error(`A ${request.kind} got ${text}`)
  const outcome = status === 412 ? 'refused' : 'ok'
  if (request.kind === 'batch') {
    if (outcome === 'refused') return { outcome }
    const { results } = JSON.parse(text) as { results: { revision: number }[] }
    const revisions = keys.map((key, at) => [key, results[at]?.revision ?? -1] as const)
    return { outcome, revisions: Object.fromEntries(revisions) }
  }
  const revisions = { [key]: Number(headers.get('etag')?.slice(1, -1) ?? -1) }
  const reads = request.kind === 'get' ? { [key]: status === 404 ? NONE : text } : {}
  return { outcome, reads, revisions }
}

/** Sends a request once. */
export async function send(
  broker: number,
  request: Request,
  consistency = 'linearizable',
): Promise<Answer> {
  const [path, init] = encode(request, consistency)
  const url = `http://${addressOf(broker)}:8080/v1/tables/${TABLE}/${path}`
  let exchange: [Response, string]
  try {
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(TIMEOUT_MS) })
    exchange = [response, await response.text()]
  } catch (error) {
    const { syscall } = ((error as Error).cause ?? {}) as { syscall?: string }
    return { outcome: syscall === 'connect' ? 'down' : 'unknown' }
  }
  return decode(request, ...exchange)
}
