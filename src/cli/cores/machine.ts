// Loads the settings that the brokers of `start --cores N` share, and checks N against the cores
// that the data directory holds. A plain `start` is the case N = 1.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { OperatingError } from '../../base/errors.ts'
import { twinOf } from '../../flow/twin-file.ts'
import type { StartBrokerOptions } from '../../broker/start-options.ts'
import { resolveSettings } from '../../broker/start-options.ts'
import type { BrokerSettings } from '../../config/broker-values.ts'
import { coreId, CORES_MAX } from './plan.ts'

/** Whether a broker has run in this directory. */
export const hasData = (dataDir: string): boolean =>
  ['meta.json', twinOf('meta.json')].some((name) => existsSync(join(dataDir, name)))

/** Loads the settings. Throws `refused` if `cores` would leave a core's partitions offline. */
export async function loadMachine(
  options: StartBrokerOptions,
  cores: number,
): Promise<BrokerSettings> {
  const machine = (await resolveSettings(options, readFileSync)).settings.broker
  for (let core = CORES_MAX - 1; core >= cores; core--) {
    const directory = join(machine.dataDir, `core-${core}`)
    if (!hasData(directory)) continue
    const broker = coreId(machine.nodeId, core)
    throw new OperatingError(
      'refused',
      `The data directory holds ${core + 1} brokers: start with --cores ${core + 1}. To use ` +
        `fewer, run "stratalog cluster drain ${broker} --wait", stop, delete ${directory}, ` +
        `start, and run "stratalog cluster remove ${broker}"`,
    )
  }
  return machine
}
