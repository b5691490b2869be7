// Restores a simulated machine from a bucket.
import type { RestoreOptions } from '../../src/services/restore/broker/plan.ts'
import { restoreCluster, type Restored } from '../../src/services/restore/broker/restore.ts'
import { Settings } from '../../src/config/settings.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { simCrypto } from '../sim/crypto.ts'
import { SimTelemetry } from '../sim/telemetry.ts'
import type { SimCluster } from './cluster.ts'
import type { Machine } from './machine.ts'
import { TOOLS } from './records.ts'

/** Restores a bucket to the empty disk of a machine, and does not start it. */
export async function restoreTo(
  cluster: SimCluster,
  { disk, settings }: Machine,
  store: ObjectStore = cluster.bucket.connect(),
  options: RestoreOptions = {},
): Promise<Restored & { readonly warnings: string[] }> {
  const warnings: string[] = []
  const crypto = simCrypto(cluster.prng.fork(), TOOLS.crypto)
  const telemetry = new SimTelemetry()
  const ports = { ...TOOLS, crypto, disk, telemetry, clock: cluster.clock, store }
  const values = new Settings(new Map(Object.entries(settings)))
  const restored = await restoreCluster(ports, values, (text) => void warnings.push(text), options)
  return { ...restored, warnings }
}

/** Wipes a machine and restores it without starting it. Returns the warnings, one a line. */
export async function restoreMachine(
  cluster: SimCluster,
  machine = cluster.machine(1),
  store?: ObjectStore,
  options?: RestoreOptions,
): Promise<string> {
  machine.wipe()
  return (await restoreTo(cluster, machine, store, options)).warnings.join('\n')
}
