// Wires the services above a broker's core, and registers the broker. The order of the `add` calls
// is the order of the start. To add a service, put it into a `with` chain after all that it uses.
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { PRODUCER_ID_FLOOR } from '../../cluster/links/state.ts'
import { weaknessesOf } from '../../cluster/security/policies.ts'
import { brokerPolicy } from '../../config/security/authorization.ts'
import type { AdminRoutes } from '../../ports/admin/routes.ts'
import type { Address } from '../../ports/network.ts'
import type { Requester, Upstream } from '../../ports/upstream.ts'
import type { Rights } from '../../security/acl/guard.ts'
import { NO_AUDIT } from '../../security/audit/audit-event.ts'
import {
  endpointService,
  isIntakeEvent,
  type EndpointParts,
} from '../../services/endpoints/declaration.ts'
import { groupService, type GroupParts } from '../../services/groups/declaration.ts'
import { holdService } from '../../services/holds/declaration.ts'
import { icebergService } from '../../services/iceberg/declaration.ts'
import { linkService, type LinkParts } from '../../services/links/declaration.ts'
import { pushService } from '../../services/push/declaration.ts'
import { queueService, type QueueParts } from '../../services/queues/declaration.ts'
import { restoreService, recorderCode } from '../../services/restore/declaration.ts'
import { contextRefusal } from '../../services/schemas/broker/payloads/context-guard.ts'
import { schemaService, type SchemaParts } from '../../services/schemas/declaration.ts'
import { guardedController, serveTableProbes } from '../../services/tables/broker/guard.ts'
import { tableService, type BrokerTables } from '../../services/tables/declaration.ts'
import {
  transactionService,
  type TransactionParts,
} from '../../services/transactions/declaration.ts'
import type { Notices, OverdueReport } from '../../wire/cluster-admin.ts'
import { adminFor, upstreamAdmin, type Admin } from '../admin/admin.ts'
import { servedApis } from '../apis.ts'
import { AutoBalancer } from '../balance/auto-balancer.ts'
import { Balancer } from '../balance/balancer.ts'
import { ClientMetrics } from '../client-metrics/client-metrics.ts'
import { ClusterLog } from '../cluster-log/cluster-log.ts'
import { kafkaListener } from '../components.ts'
import { disklessService } from '../../services/diskless/declaration.ts'
import type { ApiDeps } from '../handlers/shared/api.ts'
import { noticesOf } from '../health/local-report.ts'
import { HealthProbes } from '../health/probes.ts'
import { httpAdmin } from '../http-admin/entrance.ts'
import { Dispatch } from '../kafka/dispatch.ts'
import { watchAddresses } from '../metadata/address-conflicts.ts'
import { watchFailovers } from '../metadata/failovers.ts'
import { isolationOf } from '../metadata/isolation.ts'
import { ProducerIds } from '../metadata/producer-ids.ts'
import { TopicCreator } from '../metadata/topic-creator.ts'
import { leaderLookup } from '../partitions/leader-lookup.ts'
import { Maintenance } from '../partitions/maintenance.ts'
import { Scrubber } from '../scrub/scrubber.ts'
import { joinPolicy } from '../security/authorization.ts'
import { createSecurity, type Security } from '../security/security.ts'
import { serveDiagnostics } from '../telemetry/diagnostics.ts'
import { registerStateGauges } from '../telemetry/state-gauges.ts'
import { TrafficHistory } from '../telemetry/traffic-history.ts'
import { serveAdoption } from '../history/adoption-service.ts'
import type { SnapshotCompanion } from '../tier/tiering.ts'
import { BrokerUpstream } from '../upstream/broker-upstream.ts'
import type { Core } from './core.ts'
import { Assembly, type Shared } from './declaration.ts'

/** The parts of the services. */
export interface Parts
  extends SchemaParts, GroupParts, QueueParts, TransactionParts, LinkParts, EndpointParts {
  readonly tables: BrokerTables
}

/** The parts of a running broker. */
export interface Wired extends Shared {
  /** The bound address of the Kafka listener. */
  readonly address: Address
  readonly security: Security
  /** A gateway in the same process takes its ports from them. */
  readonly parts: Parts
  readonly upstream: Upstream
  readonly probes: HealthProbes
  /** Returns the Admin of one request. `security.guard.access` gives a principal's rights. */
  readonly admin: (access: Rights) => Admin
  readonly adminRoutes: AdminRoutes
  readonly traffic: TrafficHistory
}

/** Resolves once the broker serves clients. `extend` may add further services. */
export async function wire(
  core: Core,
  extend?: (assembly: Assembly<Parts>) => void,
): Promise<Wired> {
  const { ports, options, settings, services, supervisor } = core
  const { member, partitions, policies, tiering, audit, fileChecks } = core
  const moments = tiering && (await recorderCode())
  const { clock, crypto, compression, telemetry } = ports
  const { peers } = member
  serveTableProbes(core)
  const guarded = (api: ControllerApi): ControllerApi =>
    guardedController(core, api, (change) => contextRefusal({ ...core, log, schemas }, change))
  const controller = guarded(member.controller)
  const controllerFor = (by: Requester): ControllerApi => guarded(member.controllerFor(by))
  const image = (): ClusterImage => member.image()
  const background = (name: string, work: Promise<unknown>): void => supervisor.watch(name, work)

  const security = createSecurity(ports, {
    settings,
    member,
    audit: audit?.log ?? NO_AUDIT,
    background,
  })
  const { authentication, guard, quotas } = security
  const mayBeBehind = (): boolean => tiering?.mayBeBehind ?? false
  const log = new ClusterLog({ member, partitions, settings, clock, telemetry, mayBeBehind })
  const creator = new TopicCreator({
    controller,
    settings: () => settings.broker,
    brokerCount: () => image().state.brokers.size,
    background,
  })
  const producerIds = new ProducerIds(
    () => controller.allocateProducerIds(member.identity),
    () => Number(image().property(PRODUCER_ID_FLOOR) ?? 0),
  )
  const shared: Shared = {
    ...core,
    log,
    creator,
    producerIds,
    upstream: { read: (...call) => upstream.read(...call) },
    isGuarded: guard.isEnabled,
    authorizer: guard.authorizer,
  }
  const tools = { crypto, compression }
  services.add(new Maintenance(partitions, { clock, telemetry, tools, settings, background }))
  services.add({
    onMetadata(delta) {
      // The replicas of a topic that was made anew already count in the same series.
      for (const { name } of delta.removedTopics)
        if (delta.image.topicByName(name) === undefined) telemetry.forget?.('topic', name)
    },
  })

  // The tier's last snapshot reads these services, so they stop after it.
  const archived = new Assembly(shared)
    .with(disklessService)
    .with(schemaService)
    .with(groupService)
    .with(queueService)
    .with(transactionService)
    .with(restoreService)
    .with(endpointService)
  if (tiering !== null && moments !== null) {
    const drain: BrokerTables['drain'] = (id, batch, append) =>
      (isIntakeEvent(batch) ? archived.parts.events : tables).drain(id, batch, append)
    const isMerged = (view: Uint8Array): boolean => isIntakeEvent(view) || tables.isMerged(view)
    const companion: SnapshotCompanion = (buckets) =>
      new moments.Recorder({ ...shared, ...archived.parts, ...buckets, background })
    const merger = { drain, isMerged, isRecalled: isIntakeEvent }
    const sources = { ...archived.parts, companion, log, merger, compression }
    services.add(tiering.service(partitions, { ...sources, security: security.http }))
  }
  const assembly = archived
    .with(tableService)
    .with(linkService)
    .with(icebergService)
    .with(holdService)
    .with(pushService)
  extend?.(assembly)

  const { parts } = assembly
  const { schemas, groups, queueStates, transactions, tables, iceberg, links, holds } = parts
  const seriesMax = settings.broker.metricsSeriesMax
  registerStateGauges(telemetry, { partitions, groups, queueStates, seriesMax })
  const upstream = new BrokerUpstream({
    queueStates,
    log,
    peers,
    clock,
    admin: (api) => upstreamAdmin({ controller: api, settings, image, telemetry }),
    controllerFor: (by) => (by ? controllerFor(by) : controller),
    creator,
    groups,
    image,
    settings: () => settings.broker,
    inherited: () => settings.inheritedByTopics(),
  })
  const scrubber = new Scrubber({
    settings,
    telemetry,
    partitions,
    peers,
    supervisor,
    fileChecks,
    compareIndexes: tables.compareIndexes,
  })
  const overdue = (): OverdueReport | null => transactions.overdue()
  const stuck = (): OverdueReport | null => tables.stuck()
  const policy = brokerPolicy(settings.read)
  const notices = (): Notices | null =>
    noticesOf(
      tiering?.faults() ?? [],
      parts.slowProducers(),
      weaknessesOf(image(), peers.selfId, policy),
      tiering?.archiveFaults(partitions) ?? [],
    )
  const probes = new HealthProbes(
    { member, partitions, clock, settings, overdue, stuck, notices },
    tiering?.tier.stores ?? [],
  )
  const balancer = new Balancer({ member, partitions, settings, clock, disk: ports.disk })
  const failovers = watchFailovers(clock, member)
  const deps: ApiDeps = {
    ...parts,
    clock,
    selfId: settings.broker.nodeId,
    settings,
    controller,
    controllerFor,
    partitions,
    guard,
    audit: security.audit,
    telemetry,
    logLevels: ports.logLevels,
    crypto,
    clientMetrics: new ClientMetrics({ clock, compression, telemetry, settings, image }),
    authentication,
    producerIds,
    creator,
    balancer,
    adopt: serveAdoption(shared),
    scrubber,
    failovers,
    isolation: () => isolationOf({ member, partitions, failovers }),
    routes: () => policies.storage.loaded()?.routes ?? null,
    gates: core.gates,
    background,
    leaders: leaderLookup(partitions),
    directory: options.dataDirectory,
    image,
    probes,
    overdue,
    stuck,
    notices,
    firstClaims: () => tiering?.firstClaims(),
    describeQuorum: () => member.describeQuorum(),
    diagnose: serveDiagnostics({
      clock,
      inspectMachine: ports.inspectMachine,
      settings,
      peers,
      image,
      unarchivableTopics: () => tiering?.failingTopics(partitions) ?? [],
    }),
    volume: async () => ({ totalBytes: -1, usableBytes: await ports.disk.freeBytes() }),
    archivingError: (topic) => tiering?.errorOf(topic, partitions) ?? iceberg.errorOf(topic),
    tierWarning: (topic) => tiering?.warnings?.of(topic) ?? null,
    offlineStatus: (topic) => tiering?.offlineOf(topic, partitions) ?? null,
    icebergStatus: (topic) => iceberg.statusOf(topic),
  }
  const dispatch = new Dispatch(servedApis(deps, assembly.apis), clock, telemetry)
  const listener = kafkaListener(ports, options, { partitions, quotas, guard, dispatch })

  services.add(listener)
  services.add(log)
  services.add(upstream)
  services.add(assembly)
  services.add({
    start: () => authentication.start(options.initialCredentials ?? []),
    close: () => authentication.close(),
  })
  if (audit !== null) services.add(audit.shipping(controller, log))
  services.add({ start: () => probes.start(telemetry) })
  // A scrub reads other brokers and starts repairs, which would compete with the handover.
  services.add({ start: () => scrubber.start(), leave: () => scrubber.close() })
  services.add(
    new AutoBalancer({ member, settings, clock, telemetry, supervisor, balancer, probes }),
  )
  const traffic = services.add(new TrafficHistory(ports))
  const administered = {
    ...shared,
    upstream,
    security,
    queueStates,
    links,
    holds,
    pushes: parts.pushes,
    traffic,
    api: deps,
  }
  const adminRoutes = services.add(httpAdmin(administered))
  // A registered broker that served no load reports would pass for an older release.
  balancer.start()

  const { address, endpoints } = await listener.open(
    security.listeners,
    settings.broker,
    options.hostName,
  )
  await joinPolicy(core)
  await member.register({
    endpoints,
    rack: settings.broker.rack,
    host: settings.broker.hostLabel ?? options.hostName,
    http: options.http ?? null,
    predecessors: partitions.incarnations,
  })
  // The founders of a cluster know each other's settings only now.
  await joinPolicy(core)
  watchAddresses(member, settings, telemetry)
  await services.start()
  listener.serve()
  const admin = (access: Rights): Admin => adminFor(deps, access)
  return { ...shared, address, security, parts, upstream, probes, admin, adminRoutes, traffic }
}
