// Opens a golden cluster with the current code, in this process. The stored metadata names internal
// ports that may be taken now, so the brokers' network translates them to free ones.
import * as fs from 'node:fs'
import * as path from 'node:path'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import { Settings } from '../../../src/config/settings.ts'
import { openDisk } from '../../../src/platform/disk.ts'
import { createNetwork } from '../../../src/platform/network.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Network } from '../../../src/ports/network.ts'
import { type Caller, Client, openBroker } from '../../broker/fixture.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { SETTINGS, unpack } from '../release/golden.ts'
import type { GoldenState } from '../release/state.ts'
import { routed } from './routing.ts'

/** The brokers of a golden cluster. */
export const IDS: readonly number[] = [1, 2, 3]

/** The acknowledged state of a cluster, and the machine that it ran on. */
export interface ClusterState extends GoldenState {
  /** The founders, as `ID@HOST:PORT`. */
  readonly peers: readonly string[]
  readonly bootId: string
}

/** The settings that make a broker a member of the golden cluster. */
export const memberSettings = (id: number, peers: readonly string[]): Record<string, string> => ({
  'node.id': `${id}`,
  'host.label': `host${id}`,
  'cluster.peers': peers.join(),
  'offsets.topic.num.partitions': '3',
})

function translatingNetwork(): Network {
  const network = createNetwork()
  const ports = new Map<number, number>()
  return {
    async listen({ host, port }, accept) {
      const listener = await network.listen({ host, port: 0 }, accept)
      if (port === 0) return listener
      ports.set(port, listener.port)
      const close = (): Promise<void> => (ports.delete(port), listener.close())
      return { host, port, close }
    },
    connect({ host, port }, ...rest) {
      const actual = ports.get(port)
      if (actual !== undefined) return network.connect({ host, port: actual }, ...rest)
      return Promise.reject(new OperatingError('retry', `No broker listens on port ${port}`))
    },
  }
}

/** Three golden data directories with their bucket, unpacked into a folder of their own. */
export class GoldenCluster {
  readonly state: ClusterState
  readonly clock: Clock
  /** The errors that the brokers have logged or failed with. */
  readonly errors: string[] = []
  readonly brokers: Broker[] = []
  readonly #root: string
  readonly #network = translatingNetwork()
  readonly #clients: Client[] = []

  constructor(name: 'stopped' | 'killed') {
    const { root, state, clock } = unpack(new URL(`${name}.tar.gz`, import.meta.url))
    this.#root = root
    this.state = state as ClusterState
    this.clock = clock
  }

  /** Stops the running brokers and starts `ids`. Another `bootId` stands for a reboot. */
  async open(ids: readonly number[], bootId: string = this.state.bootId): Promise<Caller> {
    await this.#stop()
    await Promise.all(ids.map((id) => this.#start(id, bootId)))
    return routed(this.#clients)
  }

  async close(): Promise<void> {
    await this.#stop()
    fs.rmSync(this.#root, { recursive: true, force: true })
  }

  async #start(id: number, bootId: string): Promise<void> {
    const ports = {
      disk: await openDisk(path.join(this.#root, `data${id}`)),
      store: await openObjectStore(`file://${path.join(this.#root, 'bucket')}`, {}),
      network: this.#network,
      clock: this.clock,
      telemetry: new SimTelemetry((level, event) => {
        if (level === 'error') this.errors.push(`broker ${id}: ${event}`)
      }),
    }
    const values = Object.entries({ ...SETTINGS, ...memberSettings(id, this.state.peers) })
    const onFailure = (error: Error): void =>
      void this.errors.push(`broker ${id}: ${error.message}`)
    const broker = await openBroker(ports, new Settings(new Map(values)), { bootId, onFailure })
    this.brokers.push(broker)
    this.#clients.push(await Client.connect(broker.address))
  }

  async #stop(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()))
    await Promise.all(this.brokers.splice(0).map((broker) => broker.close()))
  }
}
