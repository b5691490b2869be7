// Derives the settings of each broker of `start --cores N` from those of the machine. Core 0 is the
// broker that `start` alone would run, with the same directory, ports and node id, so existing data
// stays where it is. Every further core joins its cluster. A core's settings do not depend on N.
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { UsageError } from '../../base/errors.ts'
import type { BrokerSettings, NamedAddress } from '../../config/broker-values.ts'
import { addressText, type Address } from '../../ports/network.ts'

/** The largest value of `--cores`. */
export const CORES_MAX = 64

/** Core k has the machine's node id plus k times this number. */
const ID_STEP = 1000

/** The node id of a core. */
export const coreId = (machineId: number, core: number): number => machineId + core * ID_STEP

/** One broker of the machine. */
export interface CorePlan {
  readonly nodeId: number
  readonly dataDir: string
  /** The settings that override the machine's. */
  readonly settings: Readonly<Record<string, string>>
}

/** Returns the port to use in place of port 0. `listener` is `http`, `internal` or a Kafka name. */
export type FreePort = (core: number, listener: string) => number

/** Plans the brokers. Throws UsageError if the settings cannot be shared among them. */
export function planCores(machine: BrokerSettings, count: number, free: FreePort): CorePlan[] {
  checkShareable(machine)
  const { listeners, httpListen, httpAdvertised, internal } = machine
  const step = portStep([...listeners, httpListen, internal.listen].map(({ port }) => port))
  const addressOf = (core: number, listener: string, { host, port }: Address): string => {
    const shifted = port === 0 ? free(core, listener) : port + core * step
    if (shifted <= 65_535) return addressText({ host, port: shifted })
    throw new UsageError(`--cores ${count} needs ports above ${port}: choose a lower port`)
  }
  const listOf = (core: number, list: readonly NamedAddress[]): string =>
    list.map((entry) => `${entry.listener}://${addressOf(core, entry.listener, entry)}`).join()
  const advertised = machine.advertisedListeners.map((entry) => {
    const bound = listeners.find(({ listener }) => listener === entry.listener)
    return { ...entry, port: entry.port || (bound?.port ?? 0) }
  })
  const dialed = {
    host: internal.advertised.host || '127.0.0.1',
    port: internal.advertised.port || internal.listen.port,
  }
  const store = pathToFileURL(resolve(machine.dataDir, 'store')).href
  return Array.from({ length: count }, (_, core) => {
    const nodeId = coreId(machine.nodeId, core)
    const dataDir = core === 0 ? machine.dataDir : join(machine.dataDir, `core-${core}`)
    const settings = {
      'node.id': String(nodeId),
      'data.dir': dataDir,
      listeners: listOf(core, listeners),
      'advertised.listeners': listOf(core, advertised),
      'http.listen': addressOf(core, 'http', httpListen),
      ...(httpAdvertised && { 'http.advertised': addressOf(core, 'http', httpAdvertised) }),
      'internal.listen': addressOf(core, 'internal', internal.listen),
      ...(internal.advertised.host !== '' && {
        'internal.advertised': addressOf(core, 'internal', dialed),
      }),
      ...(machine.storeUrl === null && { 'store.url': store }),
      ...(core > 0 && { 'cluster.peers': '', 'cluster.join': addressOf(0, 'internal', dialed) }),
    }
    return { nodeId, dataDir, settings }
  })
}

function checkShareable({ nodeId, storeUrl, mirrors }: BrokerSettings): void {
  if (nodeId >= ID_STEP) {
    throw new UsageError(
      `With --cores, core k has the node id plus k × ${ID_STEP}: use a --node-id below ${ID_STEP}`,
    )
  }
  if ([storeUrl, ...mirrors.map(({ url }) => url)].some((url) => url?.startsWith('memory:'))) {
    throw new UsageError('The processes of --cores cannot share a memory: store: use file://')
  }
}

/** Returns the smallest distance between cores at which no two listeners get the same port. */
function portStep(ports: readonly number[]): number {
  const fixed = ports.filter((port) => port !== 0)
  const gaps = fixed.flatMap((a) => fixed.map((b) => a - b)).filter((gap) => gap > 0)
  let step = 1
  while (gaps.some((gap) => gap % step === 0 && gap / step < CORES_MAX)) step++
  return step
}
