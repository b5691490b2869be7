// The handlers of the Iceberg REST catalog. They read a table's metadata from the bucket, so they
// work while no broker does. Engines then read the files with their own credentials.
import type { Context } from 'hono'
import { checkAllowed, may } from '../../../../edge/auth/guard.ts'
import { storeFor } from '../../../../edge/bucket/head-cache.ts'
import { search } from '../../../../edge/bucket/stores.ts'
import { callOf } from '../../../../edge/deadline.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import type { TopicInfo } from '../../../ports/upstream.ts'
import { TABLES, readCommitted } from '../core/head.ts'

type Handler = (context: Context, deps: GatewayDeps) => Response | Promise<Response>

const NAMESPACES = '/v1/{prefix}/namespaces'
const ENDPOINTS = ['', '/{namespace}', '/{namespace}/tables', '/{namespace}/tables/{table}']
const OWN_NAMESPACES = `The namespaces are ${TABLES.join(' and ')}.`
const UNCACHED = { 'cache-control': 'no-store' }

/** Clients recognise a missing table or namespace by the name of Java's exception. */
const missing = (context: Context, what: 'Namespace' | 'Table', message: string): Response =>
  context.json({ error: { message, type: `NoSuch${what}Exception`, code: 404 } }, 404, UNCACHED)

const hasTable = ({ settings }: TopicInfo): boolean =>
  settings['iceberg.enable']?.trim().toLowerCase() === 'true'

const namespaceOf = (context: Context): (typeof TABLES)[number] | undefined =>
  TABLES.find((name) => name === context.req.param('namespace'))

const noNamespace = (context: Context): Response => missing(context, 'Namespace', OWN_NAMESPACES)

/** Lists the endpoints, so that clients do not try to write. */
export const config: Handler = (context) => {
  const endpoints = ENDPOINTS.map((path) => `GET ${NAMESPACES}${path}`)
  return context.json({ defaults: {}, overrides: {}, endpoints })
}

/** Lists the namespaces. None has children. */
export const namespaces: Handler = (context) =>
  context.json({ namespaces: context.req.query('parent') ? [] : TABLES.map((name) => [name]) })

/** Describes a namespace. */
export const namespace: Handler = (context) => {
  const name = namespaceOf(context)
  return name ? context.json({ namespace: [name], properties: {} }) : noNamespace(context)
}

/** Lists the tables that the caller may read. Some engines load every listed table. */
export const tables: Handler = async (context, { upstream, clock }) => {
  const own = namespaceOf(context)
  if (own === undefined) return noNamespace(context)
  const identifiers = (await upstream.topics(callOf(context, clock)))
    .filter((topic) => hasTable(topic) && may(context, 'read', topic.name))
    .map(({ name }) => ({ namespace: [own], name }))
  return context.json({ identifiers }, 200, UNCACHED)
}

/** Returns the current metadata of a table. */
export const table: Handler = async (context, { upstream, archive, clock }) => {
  const name = namespaceOf(context)
  // Spark first takes `topics.clicks.snapshots` for a table, and goes on only after this error.
  if (name === undefined) return missing(context, 'Table', OWN_NAMESPACES)
  const topicName = context.req.param('topic') ?? ''
  checkAllowed(context, 'read', topicName)
  const call = callOf(context, clock)
  const topic = await upstream.topic(topicName, call)
  if (topic === null || !hasTable(topic)) {
    return missing(context, 'Table', 'There is no such topic with iceberg.enable=true.')
  }
  if (archive === undefined) return missing(context, 'Table', 'This gateway has no store.')
  const [found] = await search(clock, archive.bucket.replicas, {
    async ask(replica) {
      const own = await readCommitted(storeFor(archive.bucket, replica, call), topic.id, [name])
      return own?.head.isCopy ? null : own
    },
  })
  const text = found?.texts[0]
  if (found === undefined || text === undefined) {
    return missing(context, 'Table', "The table is not in this gateway's stores yet: retry.")
  }
  const { key } = found.head.tables[name]
  const { location } = JSON.parse(text) as { location: string }
  const url = JSON.stringify(location + key.substring(key.lastIndexOf('/metadata/')))
  const body = `{"metadata-location":${url},"metadata":${text},"config":{}}`
  return context.body(body, 200, { ...UNCACHED, 'content-type': JSON_TYPE })
}
