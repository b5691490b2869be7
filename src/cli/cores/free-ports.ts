// Replaces port 0 for the brokers of `start --cores N`. A restarted core must come back at the same
// addresses, so the supervisor chooses the ports. Internal ports must also survive a restart of all
// cores, which find each other by them, so they are kept in the data directory.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { must } from '../../base/assert.ts'
import type { BrokerSettings } from '../../config/broker-values.ts'
import { diskError } from '../../platform/disk-error.ts'
import { createNetwork } from '../../platform/network.ts'
import type { Accept } from '../../ports/network.ts'
import type { FreePort } from './plan.ts'

/** Holds one internal port per line, in the order of the cores. */
const FILE = 'core-ports'

const ignore = (): void => undefined
const refuse: Accept = (connection) => {
  connection.destroy()
  return { onBytes: ignore, onDrain: ignore, onClose: ignore }
}

/** Returns `count` different ports that are free now. */
export async function freePorts(count: number): Promise<number[]> {
  const network = createNetwork()
  const listeners = await Promise.all(
    Array.from({ length: count }, () => network.listen({ host: '127.0.0.1', port: 0 }, refuse)),
  )
  await Promise.all(listeners.map((listener) => listener.close()))
  return listeners.map(({ port }) => port)
}

/** Chooses a port for each core and each listener that has port 0. Throws OperatingError. */
export async function choosePorts(machine: BrokerSettings, cores: number): Promise<FreePort> {
  const unset = [
    ...machine.listeners,
    { listener: 'http', ...machine.httpListen },
    { listener: 'internal', ...machine.internal.listen },
  ].filter(({ port }) => port === 0)
  const free = await freePorts(unset.length * cores)
  const ports = new Map(unset.map(({ listener }) => [listener, free.splice(0, cores)]))
  const internal = ports.get('internal')
  if (internal !== undefined) ports.set('internal', remember(machine.dataDir, internal))
  // A lone core 0 would move away from a taken port, and the other cores would join its owner.
  const { host, port } = machine.internal.listen
  const first = { host, port: ports.get('internal')?.[0] ?? port }
  await (await createNetwork().listen(first, refuse)).close()
  return (core, listener) => must(ports.get(listener)?.[core], 'Each port 0 was replaced')
}

/** Returns the stored ports, and stores those of `offered` that belong to new cores. */
function remember(dataDir: string, offered: readonly number[]): number[] {
  const path = join(dataDir, FILE)
  try {
    mkdirSync(dataDir, { recursive: true })
    const text = readFileSync(path, { encoding: 'utf8', flag: 'a+' })
    const stored = text.match(/\d+/g)?.map(Number) ?? []
    const added = offered.filter((_, core) => core >= stored.length)
    writeFileSync(path, added.map((port) => `${port}\n`).join(''), { flag: 'a', flush: true })
    return [...stored, ...added]
  } catch (error) {
    throw diskError(`write ${path}`, error)
  }
}
