// Restores a simulated machine from a bucket.
import type { RestoreOptions } from '../../src/services/restore/broker/plan.ts'
import { restoreCluster } from '../../src/services/restore/broker/restore.ts'
import { Settings } from '../../src/config/settings.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { simCrypto } from '../sim/crypto.ts'
import { SimTelemetry } from '../sim/telemetry.ts'
import type { SimCluster } from './cluster.ts'
import { TOOLS } from './records.ts'

/** Wipes a machine and restores it without starting it. Returns the warnings, one a line. */
export async function restoreMachine(
  cluster: SimCluster,
  machine = cluster.machine(1),
  store: ObjectStore = cluster.bucket.connect(),
  options: RestoreOptions = {},
): Promise<string> {
  machine.wipe()
  const warnings: string[] = []
  const crypto = simCrypto(cluster.prng.fork(), TOOLS.crypto)
  const telemetry = new SimTelemetry(() => undefined)
  const ports = { ...TOOLS, crypto, disk: machine.disk, telemetry, clock: cluster.clock, store }
  const settings = new Settings(new Map(Object.entries(machine.settings)))
  await restoreCluster(ports, settings, (warning) => void warnings.push(warning), options)
  return warnings.join('\n')
}
