// One broker: a list of services under one supervisor. assembly/core.ts opens the metadata and the
// log, and assembly/wiring.ts adds the rest. All I/O goes through ports, which main.ts supplies.
// A bug halts the broker, which cuts off the network, the disk and the bucket at once.
import { watchAssertions } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'
import type { ClusterMember } from '../cluster/member/cluster-member.ts'
import type { Supervisor } from '../flow/supervisor.ts'
import type { LogStore } from '../log/store/log-store.ts'
import type { Address } from '../ports/network.ts'
import type { Upstream } from '../ports/upstream.ts'
import { openCore } from './assembly/core.ts'
import type { Assembly } from './assembly/declaration.ts'
import { Services } from './assembly/services.ts'
import { createSupervisor, supervisedPorts } from './assembly/supervision.ts'
import { wire, type Parts, type Wired } from './assembly/wiring.ts'
import type { HealthProbes } from './health/probes.ts'
import type { BrokerOptions, BrokerPorts } from './options.ts'
import type { Partitions } from './partitions/partitions.ts'
import type { Security } from './security/security.ts'
import { registerBrokerGauges } from './telemetry/state-gauges.ts'
import { withTopicNames } from './telemetry/topic-name-logger.ts'

export type { BrokerOptions, BrokerPorts }

/** The state reported by the health and readiness endpoints. */
export interface BrokerHealth {
  readonly failure: string | null
  readonly notReady: string | null
  readonly diskFull: boolean
}

/** A running broker. */
export class Broker {
  /** Watches all background tasks, and halts the broker on a bug. */
  readonly supervisor: Supervisor
  /** The bound address of the Kafka listener. */
  readonly address: Address
  readonly clusterId: string
  readonly member: ClusterMember
  readonly store: LogStore
  readonly partitions: Partitions
  /** The parts of all services. A gateway in the same process takes its ports from them. */
  readonly parts: Parts
  readonly log: Wired['log']
  readonly transactions: Parts['transactions']
  readonly queueStates: Parts['queueStates']
  readonly queueLeader: Parts['queueLeader']
  readonly security: Security
  readonly probes: HealthProbes
  /** The main store and the mirrors. */
  readonly stores: readonly { readonly name: string; readonly claimed: boolean }[]
  /** The upstream for a gateway in the same process. */
  readonly upstream: Upstream
  readonly transactor: Parts['transactor']
  readonly queues: Parts['queues']
  readonly tables: Parts['tables']
  readonly schemas: Parts['schemas']
  readonly payloads: Parts['payloads']
  /** Returns the Admin of one request. `security.guard.access` gives a principal's rights. */
  readonly admin: Wired['admin']
  readonly adminRoutes: Wired['adminRoutes']
  readonly traffic: Wired['traffic']
  readonly #services: Services

  private constructor(wired: Wired) {
    const { parts } = wired
    this.parts = parts
    this.supervisor = wired.supervisor
    this.address = wired.address
    this.clusterId = wired.directory.clusterId
    this.member = wired.member
    this.store = wired.partitions.store
    this.partitions = wired.partitions
    this.log = wired.log
    this.transactions = parts.transactions
    this.queueStates = parts.queueStates
    this.queueLeader = parts.queueLeader
    this.security = wired.security
    this.probes = wired.probes
    this.stores = wired.tiering?.tier.stores ?? []
    this.upstream = wired.upstream
    this.transactor = parts.transactor
    this.queues = parts.queues
    this.tables = parts.tables
    this.schemas = parts.schemas
    this.payloads = parts.payloads
    this.admin = wired.admin
    this.traffic = wired.traffic
    this.adminRoutes = wired.adminRoutes
    this.#services = wired.services
  }

  /** Starts a broker and resolves once it serves clients. Cleans up and throws on failure. */
  static async open(
    given: BrokerPorts,
    options: BrokerOptions,
    extend?: (assembly: Assembly<Parts>) => void,
  ): Promise<Broker> {
    let member: ClusterMember | undefined
    const telemetry = withTopicNames(given.telemetry, (id) => member?.image().topicById(id)?.name)
    const supervisor = createSupervisor(telemetry)
    const ports = supervisedPorts({ ...given, telemetry }, supervisor)
    const services = new Services(ports.clock, supervisor, (error) => options.onFailure(error))
    const watch = ports.watchAssertions ?? watchAssertions
    services.add({ close: watch((error) => supervisor.halt(error)) })
    const isReady = (): boolean => notReady(services, member) === null
    registerBrokerGauges(telemetry, options.settings.broker.nodeId, isReady)
    const interrupt = (): void => member?.interrupt()
    options.signal?.addEventListener('abort', interrupt)
    supervisor.onHalt((bug) => {
      interrupt()
      services.fail(bug)
    })
    try {
      const onMember = (opening: ClusterMember): void => void (member = opening)
      const core = await openCore({ ports, options, supervisor, services, onMember })
      const wired = await wire(core, extend)
      if (supervisor.bug !== null) throw supervisor.bug
      return new Broker(wired)
    } catch (error) {
      const cause = supervisor.bug ?? error
      await services.close(new OperatingError('closed', 'The broker did not start', error))
      throw cause
    } finally {
      options.signal?.removeEventListener('abort', interrupt)
    }
  }

  /** The advertised address of the internal listener. */
  get internalAddress(): Address {
    return this.member.address
  }

  get health(): BrokerHealth {
    return {
      failure: this.#services.failure?.message ?? null,
      notReady: notReady(this.#services, this.member),
      diskFull: this.store.full,
    }
  }

  /** Drains, flushes and closes. Idempotent. A failed broker is not marked as cleanly stopped. */
  close(): Promise<void> {
    return this.#services.close()
  }
}

function notReady({ state, failure }: Services, member: ClusterMember | undefined): string | null {
  if (state !== 'running') return state
  if (failure !== null) return 'stopping'
  return member?.isFenced === true ? 'fenced' : null
}
