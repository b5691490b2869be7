// One broker: a list of services under one supervisor. assembly/core.ts opens the metadata and the
// log, and assembly/wiring.ts adds the rest. All I/O goes through ports, which main.ts supplies.
// A bug halts the broker, which blocks the network, the disk and the bucket at once.
import { watchAssertions } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'
import type { MarkedStore } from '../cluster/decide/history.ts'
import type { ClusterMember } from '../cluster/member/cluster-member.ts'
import type { LogStore } from '../log/store/log-store.ts'
import type { Address } from '../ports/network.ts'
import { openCore } from './assembly/core.ts'
import type { Assembly } from './assembly/declaration.ts'
import { Services } from './assembly/services.ts'
import { createSupervisor, supervisedPorts } from './assembly/supervision.ts'
import { wire, type Parts, type Wired } from './assembly/wiring.ts'
import type { BrokerOptions, BrokerPorts } from './options.ts'
import { registerBrokerGauges } from './telemetry/state-gauges.ts'
import { withTopicNames } from './telemetry/topic-name-logger.ts'

export type { BrokerOptions, BrokerPorts }

/** The state reported by the health and readiness endpoints. */
export interface BrokerHealth {
  readonly failure: string | null
  readonly notReady: string | null
  readonly diskFull: boolean
}

/** A running broker, with the parts of its services. */
export interface Broker extends Wired, Parts {
  readonly clusterId: string
  readonly store: LogStore
  /** The main store and the secondary stores. */
  readonly stores: readonly (MarkedStore & { readonly claimed: boolean })[]
  /** The advertised address of the internal listener. */
  readonly internalAddress: Address
  readonly health: BrokerHealth
  /** Drains, flushes and closes. Idempotent. A failed broker is not marked as cleanly stopped. */
  close(): Promise<void>
}

/** Opens brokers. */
export const Broker = {
  /** Starts a broker and resolves once it serves clients. Cleans up and throws on failure. */
  async open(
    given: BrokerPorts,
    options: BrokerOptions,
    extend?: (assembly: Assembly<Parts>) => void,
  ): Promise<Broker> {
    let member: ClusterMember | undefined
    const telemetry = withTopicNames(given.telemetry, (id) => member?.image().topicById(id)?.name)
    const supervisor = createSupervisor(telemetry, given.clock)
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
      return running(wired)
    } catch (error) {
      const cause = supervisor.bug ?? error
      await services.close(new OperatingError('closed', 'The broker did not start', error))
      throw cause
    } finally {
      options.signal?.removeEventListener('abort', interrupt)
    }
  },
}

function running(wired: Wired): Broker {
  const { member, services, tiering, directory } = wired
  const { store } = wired.partitions
  return {
    ...wired,
    ...wired.parts,
    clusterId: directory.clusterId,
    store,
    stores: tiering?.tier.stores ?? [],
    get internalAddress() {
      return member.address
    },
    get health() {
      const failure = services.failure?.message ?? null
      return { failure, notReady: notReady(services, member), diskFull: store.full }
    },
    close: () => services.close(),
  }
}

function notReady({ state, failure }: Services, member: ClusterMember | undefined): string | null {
  if (state !== 'running') return state
  if (failure !== null) return 'stopping'
  return member?.isFenced === true ? 'fenced' : null
}
