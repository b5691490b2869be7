// The HTTP gateway: one Hono app that accepts and serves records. The same app runs inside a
// broker, standalone on Node, Deno and Bun, and in a Cloudflare Worker. It holds no durable state,
// so any instance can serve any request. All I/O goes through ports, which the entry points supply.
import type { Hono } from 'hono'
import { cors } from 'hono/cors'
import { HonoBase } from 'hono/hono-base'
import { TrieRouter } from 'hono/router/trie-router'
import type { DirectRouter } from '../src/ports/web-socket.ts'
import { eventRoutes } from '../src/services/endpoints/routes/receive.ts'
import {
  deliveryRoute,
  otlpRoutes,
  directDeliveries,
} from '../src/services/endpoints/routes/routes.ts'
import { groupRoutes } from '../src/services/groups/routes/routes.ts'
import { forCatalog, icebergRoutes } from '../src/services/iceberg/routes/routes.ts'
import { queueRoutes } from '../src/services/queues/routes/routes.ts'
import { forRegistry, schemaRoutes } from '../src/services/schemas/routes/routes.ts'
import { directRouter } from '../src/services/tables/routes/direct.ts'
import { tableRoutes } from '../src/services/tables/routes/routes.ts'
import { transactionRoutes } from '../src/services/transactions/routes/routes.ts'
import { adminRoutes } from './admin/routes.ts'
import { keepPrivate } from './auth/guard.ts'
import { checkOrigin, onlyOwnHosts, ownOrigins } from './auth/origin.ts'
import type { GatewayDeps } from './deps.ts'
import { inventoryRoutes } from './inventory/routes.ts'
import { failureResponse, problemResponse } from './problems.ts'
import { withCheckedIntake } from './produce/encoding.ts'
import { ProduceHandler } from './produce/produce.ts'
import { checkEscapes } from './query.ts'
import { withDecoding } from './read/decoding.ts'
import { ReadHandler } from './read/read.ts'
import { UNCONFIRMED, markUnconfirmed } from './read/unconfirmed.ts'
import { mount, type Route } from './route.ts'
import { accessRoutes } from './routes/access.ts'
import { archiveRoutes } from './routes/archive.ts'
import { mountOpenapi } from './routes/openapi.ts'
import { mountPages } from './routes/pages.ts'
import { produceRoutes } from './routes/produce.ts'
import { readRoutes } from './routes/read.ts'
import { receiptRoutes } from './routes/receipts.ts'
import { sessionRoute } from './routes/session.ts'
import { tailRoutes } from './routes/tail.ts'
import { topicRoutes } from './routes/topics.ts'
import { searchRoutes } from './search/routes.ts'
import { signOnRoutes } from './sign-on/routes.ts'
import { STREAM_OPERATIONS } from './streams/description.ts'
import { streamRoutes } from './streams/routes.ts'
import { isSocketUpgrade } from './tail/socket.ts'
import { Tail } from './tail/tail.ts'
import { TopicCache } from './topic-cache.ts'

export { GATEWAY_LIMITS } from './deps.ts'
export type { GatewayDeps, GatewayLimits } from './deps.ts'

/** Response headers exposed to cross-origin pages. */
const EXPOSED_HEADERS = [
  'etag',
  'location',
  'retry-after',
  'stratalog-next-offset',
  'stratalog-start-offset',
  'stratalog-end-offset',
  'stratalog-archive-end',
  'stratalog-ranges',
  'stratalog-search-ends',
  'stratalog-cut',
  UNCONFIRMED,
  'stratalog-unconfirmed-brokers',
  'stratalog-context',
  'stratalog-expires',
]

const PROBES = [
  ['/healthz', 'ok'],
  ['/readyz', 'ready'],
] as const

/** The app, and shorter ways to some routes. Only `direct` needs a check of the Host header. */
export type Gateway = Hono & Readonly<Record<'direct' | 'deliveries', DirectRouter>>

/** The registry and the catalog have clients that expect other members in an error. */
const adapted: typeof forRegistry = (context, problem) =>
  forCatalog(context, forRegistry(context, problem))

/** Creates the app. Serve it directly or mount it in another Hono app. */
export function createGateway(deps: GatewayDeps): Gateway {
  // Hono's default router refuses these routes and falls back to this one, so it is not bundled.
  const app: Hono = Object.assign(new HonoBase<object>(), { router: new TrieRouter<never>() })
  app.onError((error, context) => failureResponse(context, error, deps, adapted))
  app.notFound((context) =>
    problemResponse(
      context,
      adapted(context, {
        status: 404,
        type: 'not-found',
        title: 'Not found',
        detail: 'No route matches this method and path.',
      }),
    ),
  )
  // A gateway stays useful without brokers, so its probes depend on nothing.
  for (const [path, status] of deps.servesProbes === true ? PROBES : []) {
    app.get(path, (context) => context.json({ status }, 200, { 'cache-control': 'no-store' }))
  }
  const topics = new TopicCache(deps.upstream, deps.clock)
  // No page can sign a webhook, so this route precedes the checks of hosts and origins.
  const delivery = deliveryRoute(deps, topics)
  mount(app, [delivery], null)
  const originsOf = (): readonly string[] => deps.origins ?? deps.guard?.origins ?? []
  if (deps.isLocal === true) app.use(onlyOwnHosts(originsOf()))
  app.use(async (context, next) => {
    const origins = originsOf()
    checkEscapes(context.req.url)
    const [origin, host] = [context.req.header('origin'), context.req.header('host')]
    if (deps.guard === undefined) checkOrigin(origin, host, origins)
    // CORS does not cover WebSockets, so the gateway must check their origin itself.
    else if (isSocketUpgrade(context)) checkOrigin(origin, host, [...origins, ...ownOrigins(host)])
    if (origins.length === 0) return next()
    return cors({ origin: corsOrigin(origins), exposeHeaders: EXPOSED_HEADERS })(context, next)
  })
  const tail = new Tail(deps, topics)
  const { relay } = deps
  // If a relayed request finds no broker, read only the archive instead of retrying the brokers.
  const fallbackDeps = relay?.archived ? { ...deps, upstream: relay.archived } : deps
  const tailsOf = (source: GatewayDeps): Route[] => {
    const shared = source === deps ? tail : new Tail(source, topics)
    return tailRoutes(relay, () => (deps.isolated === true ? new Tail(source, topics) : shared))
  }
  const tables = tableRoutes(withCheckedIntake(deps, topics), topics, tail)
  const produce = new ProduceHandler(deps, topics)
  const routes = [
    ...topicRoutes(deps, topics),
    ...produceRoutes(produce),
    ...withDecoding(deps, (source) => readRoutes(new ReadHandler(source, topics))),
    ...withDecoding(fallbackDeps, (source) => archiveRoutes(source, topics)),
    ...searchRoutes(fallbackDeps, topics),
    // One line for each service. Their declarations would bring the broker into a Worker's bundle.
    ...groupRoutes(deps),
    ...transactionRoutes(deps, topics),
    ...queueRoutes(deps),
    ...tables,
    ...schemaRoutes(deps),
    ...icebergRoutes(deps),
    ...otlpRoutes(deps, topics, produce),
    ...inventoryRoutes(deps),
    sessionRoute(deps),
    ...accessRoutes(deps),
    ...receiptRoutes(deps),
    ...adminRoutes(deps),
    ...withDecoding(fallbackDeps, tailsOf),
  ]
  const { guard = null } = deps
  if (guard !== null) app.use(keepPrivate)
  markUnconfirmed(app, deps)
  mount(app, [...routes, ...eventRoutes(deps), ...(deps.internalRoutes ?? [])], guard)
  app.route('/', streamRoutes(deps))
  const signOn = signOnRoutes(deps)
  for (const route of signOn) app.on(route.method, route.path, (context) => route.handle(context))
  const operations = [...routes, delivery, ...signOn, ...STREAM_OPERATIONS]
  mountOpenapi(app, operations)
  mountPages(app, operations, deps)
  const deliveries = directDeliveries(deps, delivery)
  return Object.assign(app, { direct: directRouter(deps, tables), deliveries })
}

/** Hono's CORS middleware accepts the wildcard only as a string, not in a list. */
const corsOrigin = (origins: readonly string[]): string | string[] =>
  origins.includes('*') ? '*' : [...origins]
