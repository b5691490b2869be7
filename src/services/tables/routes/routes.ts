// The table routes and their OpenAPI description. The first request loads handlers.ts.
import type { Context } from 'hono'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { EVENTS_TYPE, JSON_TYPE } from '../../../../edge/media-types.ts'
import { badRequest } from '../../../../edge/problems.ts'
import {
  query,
  type Parameter,
  type ResponseSpec,
  type Route,
  type Schema,
} from '../../../../edge/route.ts'
import { INTAKE_ACCEPTED } from '../../../../edge/schemas.ts'
import type { Tail } from '../../../../edge/tail/tail.ts'
import type { TopicCache } from '../../../../edge/topic-cache.ts'
import { lazy } from '../../../flow/lazy.ts'
import type * as Handlers from './handlers.ts'
import { TABLE_SCHEMAS, type TableSchema } from './schemas.ts'

type Described = Omit<Route, 'handle'>
type Name = Exclude<keyof typeof Handlers, 'tableError'>

const TABLE = '/v1/tables/{table}'
const KEY = `${TABLE}/keys/{key}`
/** A client may send these parameters with every request. */
const HARMLESS = /^(consistency|intake|mode)$/
const UNSIGNED = { type: 'integer', minimum: 0 }

const header = (name: string, description: string): Parameter => {
  return { name, in: 'header', description }
}
const json = (name: TableSchema): Record<string, Schema> => ({ [JSON_TYPE]: TABLE_SCHEMAS[name] })
const ok = (description: string, name: TableSchema): ResponseSpec => {
  return { description, content: json(name) }
}

const ENCODING = query('encoding', "The form of the URL's keys. Defaults to utf8", {
  enum: ['utf8', 'base64url'],
})
const CONSISTENCY = query('consistency', "'any' lets a replica answer that may lag", {
  enum: ['linearizable', 'any'],
})
const RANGE = [
  query('prefix', 'Only keys that start with it'),
  query('from', 'The lowest key'),
  query('to', 'Only keys below it'),
  ENCODING,
  CONSISTENCY,
]
const PAGING = [
  query('limit', 'Maximum entries of the page. Defaults to 100', { ...UNSIGNED, maximum: 1000 }),
  query('cursor', 'The cursor of the previous page'),
  query('descending', 'Reverses the order', { type: 'boolean' }),
]
const READ = [
  ENCODING,
  CONSISTENCY,
  query('minRevision', 'The replica must have reached this revision of the key', UNSIGNED),
  query('revision', 'Reads the version that was current at this revision', UNSIGNED),
  header('If-None-Match', 'Responds with 304 if the key has this revision'),
]
const WRITE = [
  ENCODING,
  header('If-Match', 'The revision that the key must have, or * if it must exist'),
  header('If-None-Match', '* if the key must not exist'),
]
const TTL = query('ttlMs', "Overrides the table's time to live. 0 is unlimited", UNSIGNED)
const CONTEXT = header('Stratalog-Context', 'The context of an earlier read, with siblings')
const ENTRY_HEADERS = {
  ETag: 'The revision',
  'Stratalog-Expires': 'Unix time of the expiry in ms, if there is one',
  'Stratalog-Context': 'The causal context, in a table with siblings',
}
const WRITE_FAILURES = {
  412: { description: 'A condition failed, and nothing changed. The problem has the revisions' },
  503: { description: 'Nothing changed. The request is safe to repeat' },
  504: { description: 'The outcome is unknown' },
}
const WRITTEN = {
  200: { ...ok('The write is durable', 'result'), headers: { ETag: 'The new revision' } },
  ...WRITE_FAILURES,
}
const ONCE = [
  header('Idempotency-Key', 'Unique request ID. It makes a single put or delete safe to repeat'),
  query('mode', "'intake' stores the write in the bucket at once", { enum: ['append', 'intake'] }),
  query(
    'after',
    'The receipt of an earlier write. This one follows it in the intake, or gets a 503',
  ),
  query('intake', "'false' fails the request instead of using the intake", { type: 'boolean' }),
]
const ATOMIC = query('atomic', "'false' is faster, but a failure may leave a part", {
  type: 'boolean',
})
const STORED = {
  ...WRITTEN,
  202: {
    description: 'The write waits in the bucket for a broker. Ordered tables never do this',
    content: { [JSON_TYPE]: INTAKE_ACCEPTED },
  },
  409: { description: 'The key has too many siblings. Merge them' },
}
const PAGE = { 200: ok('A page. Only a null cursor marks the end', 'page') }

const ROUTES: Readonly<Record<Name, Described>> = {
  list: {
    method: 'GET',
    path: '/v1/tables',
    needs: 'login',
    summary: 'List tables, sorted by name',
    responses: { 200: ok('The tables that you may see', 'tables') },
  },
  describe: {
    method: 'GET',
    path: TABLE,
    needs: 'describe',
    summary: 'Get a table, its number of keys and the progress of its indexes',
    responses: { 200: ok('The table', 'state') },
  },
  define: {
    method: 'PUT',
    path: TABLE,
    // The handler checks the right to create or to alter.
    needs: 'login',
    summary: 'Create a table, change its settings, or turn a compacted topic into a table',
    parameters: [
      header('If-Match', '* changes a table, but does not create one'),
      header('If-None-Match', '* creates a table, but does not change one'),
    ],
    body: json('newTable'),
    responses: {
      200: ok('The table existed. Omitted members have kept their values', 'table'),
      201: ok('The table was created', 'table'),
      409: { description: 'The topic has other partitions or replicas, or is not compacted' },
      412: { description: 'The topic exists despite If-None-Match, or ifIndexes differs' },
    },
  },
  drop: {
    method: 'DELETE',
    path: TABLE,
    needs: 'delete',
    summary: 'Delete a table and all its keys',
    parameters: [query('id', 'Respond with 404 unless it has this id')],
    responses: { 204: { description: 'The table was deleted' } },
  },
  scan: {
    method: 'GET',
    path: `${TABLE}/keys`,
    needs: 'read',
    summary: 'List entries in the byte order of their keys',
    parameters: [...RANGE, ...PAGING],
    responses: PAGE,
  },
  get: {
    method: 'GET',
    path: KEY,
    needs: 'read',
    summary: 'Get the value of a key. HEAD returns only its headers',
    parameters: READ,
    responses: {
      200: { description: 'The value', content: { '*/*': {} }, headers: ENTRY_HEADERS },
      300: { ...ok('The key has siblings', 'entry'), headers: ENTRY_HEADERS },
      304: { description: 'The key still has the revision in If-None-Match' },
      404: { description: 'The key or the table does not exist' },
    },
  },
  put: {
    method: 'PUT',
    path: KEY,
    needs: 'write',
    summary: 'Store the body and its Content-Type as the value of a key',
    parameters: [...WRITE, TTL, CONTEXT, ...ONCE],
    body: { '*/*': {} },
    responses: STORED,
  },
  remove: {
    method: 'DELETE',
    path: KEY,
    needs: 'write',
    summary: 'Delete a key',
    parameters: [...WRITE, CONTEXT, ...ONCE],
    responses: STORED,
  },
  increment: {
    method: 'POST',
    path: `${TABLE}/increment/{key}`,
    needs: 'write',
    summary: 'Add to a 64-bit integer. A missing key counts as 0',
    parameters: [query('by', 'The step. Defaults to 1', { type: 'integer' }), ...WRITE, TTL],
    responses: WRITTEN,
  },
  history: {
    method: 'GET',
    path: `${TABLE}/history/{key}`,
    needs: 'read',
    summary: 'List the kept versions of a key',
    parameters: [ENCODING, CONSISTENCY, ...PAGING],
    responses: PAGE,
  },
  getMany: {
    method: 'POST',
    path: `${TABLE}/get`,
    needs: 'read',
    summary: 'Get up to 1000 keys',
    parameters: [CONSISTENCY],
    body: json('lookups'),
    responses: { 200: ok('An entry or null for each key', 'found') },
  },
  batch: {
    method: 'POST',
    path: `${TABLE}/batch`,
    needs: 'write',
    summary: 'Change up to 1000 keys, all or nothing',
    parameters: [...ONCE, ATOMIC],
    body: json('changes'),
    responses: { ...STORED, 200: ok('All changes are durable', 'results') },
  },
  query: {
    method: 'POST',
    path: `${TABLE}/query`,
    needs: 'read',
    summary: 'Find entries by secondary indexes',
    parameters: [CONSISTENCY],
    body: json('query'),
    responses: PAGE,
  },
  count: {
    method: 'POST',
    path: `${TABLE}/count`,
    needs: 'read',
    summary: 'Count all keys, or those that match a condition',
    parameters: [CONSISTENCY],
    body: json('where'),
    responses: { 200: ok('The number of keys', 'count') },
  },
  watch: {
    method: 'GET',
    path: `${TABLE}/watch`,
    needs: 'read',
    summary: 'Stream the current entries and then each change as server-sent events',
    parameters: [
      ...RANGE,
      header('Last-Event-ID', 'Resume after the event with this ID'),
      query('cursor', 'Alternative to the Last-Event-ID header'),
      header('Upgrade', "Set to 'websocket' to open a WebSocket"),
    ],
    responses: {
      101: { description: 'A WebSocket that sends each event as a JSON message {id, event, data}' },
      200: {
        description:
          'Each event holds {entries, current, cursor}. current is true once all values from ' +
          "the start have been sent. A 'problem' event reports why the stream ends.",
        content: { [EVENTS_TYPE]: { type: 'string' } },
      },
    },
  },
}

/** Throws a 400 problem for a parameter that would be ignored, such as a misspelled condition. */
function checkParameters({ req }: Context, { parameters = [] }: Described): void {
  const at = req.url.indexOf('?')
  if (at < 0) return
  const names = [...new URLSearchParams(req.url.slice(at)).keys()]
  const known = parameters.filter((each) => each.in === 'query').map(({ name }) => name)
  const other = names.find((name) => !known.includes(name) && !HARMLESS.test(name))
  if (other === undefined) return
  throw badRequest(`Unknown parameter '${other}'. This route takes: ${known.join(', ') || 'none'}.`)
}

const code = lazy(() => import('./handlers.ts'))

/** Returns the table routes. Watches count as streams of `tail`. */
export function tableRoutes(deps: GatewayDeps, topics: TopicCache, tail: Tail): Route[] {
  const services = { deps, topics, tail }
  let handlers: typeof Handlers | undefined
  return Object.entries(ROUTES).map(([name, route]) => ({
    ...route,
    handle: async (context: Context): Promise<Response> => {
      handlers ??= await code()
      try {
        if (route.method !== 'GET') checkParameters(context, route)
        return await handlers[name as Name](services, context)
      } catch (error) {
        throw handlers.tableError(error, route.needs === 'write')
      }
    },
  }))
}
