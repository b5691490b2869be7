// The gateway inside a broker. It joins the broker's own routes, its services and its stores into
// one HTTP app. src/main.ts serves that app, and the simulator calls it directly.
import type { Broker, BrokerPorts } from './broker/broker.ts'
import { createHttpApp, type HttpApp, type HttpDeps } from './broker/http/app.ts'
import { startStreamSweeps } from './broker/http/stream-sweeps.ts'
import { ROUTING } from './cluster/gateway-routing.ts'
import { haltingClock } from './flow/halting.ts'
import type { Telemetry } from './ports/telemetry.ts'
import type { DirectRouter } from './ports/web-socket.ts'
import type { Endpoints } from './services/endpoints/ports/endpoints.ts'
import type { NamedStore } from './tier/tier-store.ts'
import { openParquet } from '../edge/archive/parquet.ts'
import { isOwnHost } from '../edge/auth/origin.ts'
import { Archive } from '../edge/bucket/archive.ts'
import { GATEWAY_LIMITS, createGateway } from '../edge/gateway.ts'
import type { BrokerGuard } from '../edge/policy/broker-guard.ts'
import { sweepStreams } from '../edge/streams/routes.ts'

/** An HTTP app. `direct` serves some requests without its middleware. */
export type ServedApp = HttpApp & { readonly direct?: DirectRouter }

/** The dependencies of the HTTP app that exist before the broker does. */
export type EarlyHttpDeps = Omit<HttpDeps, 'health'> & Pick<Telemetry, 'log'>

/** Creates the HTTP app of a started broker, with its gateway. */
export function servingApp(
  broker: Broker,
  parts: {
    readonly ports: Pick<BrokerPorts, 'clock' | 'crypto' | 'compression'>
    readonly stores: readonly NamedStore[]
    readonly deps: EarlyHttpDeps
    readonly endpoints?: Endpoints | undefined
    readonly guard: BrokerGuard | undefined
  },
  cleanups: (() => unknown)[],
): ServedApp {
  const { stores, deps, guard } = parts
  const { supervisor } = broker
  const ports = { ...parts.ports, clock: haltingClock(parts.ports.clock, supervisor) }
  const { failed, log } = deps
  const limits = GATEWAY_LIMITS
  const [main, ...mirrors] = stores
  const archive = main && new Archive({ ...ports, store: main.store, mirrors, cache: null })
  const { upstream, parts: ofServices } = broker
  const gatewayDeps = { ...ports, upstream, limits, failed, log, ...(archive && { archive }) }
  const services = {
    ...ofServices,
    registry: ofServices.schemas,
    admin: broker.adminRoutes,
    readDecoded: ofServices.payloads.read,
    readMarked: ofServices.payloads.readMarked,
    openParquet,
    endpoints: parts.endpoints,
  }
  const gateway = createGateway({ ...gatewayDeps, ...services, ...guard?.gateway })
  const sweeper = startStreamSweeps({
    clock: ports.clock,
    background: (name, work) => supervisor.watch(name, work),
    isController: () => broker.member.isController,
    sweep: () => sweepStreams(gatewayDeps),
  })
  cleanups.push(() => sweeper.close())
  broker.traffic.record()
  const app = createHttpApp({
    ...deps,
    ...(guard && { refusal: guard.refusal }),
    page: (context) => gateway.fetch(context.req.raw, context.env),
    about: () => ({ ...deps.about(), clusterId: broker.clusterId }),
    health: () => broker.health,
    isHalted: () => supervisor.bug !== null,
    cluster: broker.member,
    stores: broker.stores,
    probes: broker.probes,
  })
  // The gateway handles all other routes.
  app.notFound((context) => gateway.fetch(context.req.raw, context.env))
  const unlessHalted = (response: Response): Response => {
    if (supervisor.bug === null) return response
    throw supervisor.bug
  }
  // A direct request skips the middleware of `app`, which must have nothing to do for it.
  const direct: DirectRouter = (head) => {
    const { headers } = head
    const isForeign = deps.before !== undefined && !isOwnHost(headers.get('host'), [])
    if (headers.has(ROUTING.route)) return null
    const handler = (isForeign ? null : gateway.direct(head)) ?? gateway.deliveries(head)
    return handler && ((body, peer) => handler(body, peer).then(unlessHalted))
  }
  return Object.assign(app, { direct })
}
