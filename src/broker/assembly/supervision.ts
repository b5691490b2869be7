// Puts a broker under its one supervisor. The supervisor logs the tasks that fail, and halts the
// broker on a bug. All of the broker's components get the ports that this file returns.
import { KafkaError } from '../../base/errors.ts'
import { haltingClock, haltingDisk, haltingListener } from '../../flow/halting.ts'
import { haltingNetwork, haltingStore } from '../../flow/halting.ts'
import { Supervisor } from '../../flow/supervisor.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { TlsTransport } from '../../ports/tls.ts'
import type { BrokerPorts } from '../options.ts'

/** Creates the supervisor of a broker. */
export function createSupervisor(telemetry: Telemetry, clock: Clock): Supervisor {
  const supervisor = new Supervisor((name, error) => {
    const level = error instanceof KafkaError ? 'warn' : 'error'
    telemetry.log(level, 'background work failed', { name, error: String(error) })
  }, clock)
  supervisor.onHalt((bug) => {
    telemetry.log('error', 'broker halted by a bug', { error: bug.stack ?? String(bug) })
  })
  return supervisor
}

/** Returns ports that stop working when `supervisor` halts. */
export function supervisedPorts(ports: BrokerPorts, supervisor: Supervisor): BrokerPorts {
  const { internalNetwork, tlsListeners = [], openStores } = ports
  const transports = Array.from(tlsListeners, ([name, open]): [string, TlsTransport] => [
    name,
    (...hooks) => haltingListener(open(...hooks), supervisor),
  ])
  return {
    ...ports,
    clock: haltingClock(ports.clock, supervisor),
    disk: haltingDisk(ports.disk, supervisor),
    network: haltingNetwork(ports.network, supervisor),
    ...(internalNetwork && { internalNetwork: haltingNetwork(internalNetwork, supervisor) }),
    tlsListeners: new Map(transports),
    openStores:
      openStores &&
      (async () =>
        (await openStores()).map((named) => ({
          ...named,
          store: haltingStore(named.store, supervisor),
        }))),
  }
}
