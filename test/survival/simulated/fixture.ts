// Simulated clusters of three brokers, each with a standalone gateway, as the user reaches them.
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { brokerGuard } from '../../../edge/policy/broker-guard.ts'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import { must } from '../../../src/base/assert.ts'
import type { HttpApp } from '../../../src/broker/http/app.ts'
import { restoreCluster } from '../../../src/services/restore/broker/restore.ts'
import type { Services } from '../../../src/cli/services.ts'
import { Settings } from '../../../src/config/settings.ts'
import { servingApp } from '../../../src/http-app.ts'
import { HttpFixture, type Http } from '../../edge/cluster/fixture.ts'
import { endpointsOf } from '../../services/endpoints/hooks.ts'
import { peeking } from '../../services/iceberg/support.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { formatLine, type SimCluster } from '../../simulator/cluster.ts'
import { KAFKA_PORT } from '../../simulator/kafka-connection.ts'
import type { Machine } from '../../simulator/machine.ts'
import { Hook, URL as HOOK_URL } from '../../simulator/push/support.ts'
import { TOOLS } from '../../simulator/records.ts'
import { AUTH, GATEWAY_KEY } from '../services/all.ts'
import { ENDPOINTS } from '../services/endpoints.ts'
import type { Access, Receiver } from '../user.ts'

// A mutant's bundle allows `await` at the top level only at the start of a line.
let endpoints: Awaited<ReturnType<typeof endpointsOf>>['endpoints']
await endpointsOf(ENDPOINTS).then((loaded) => (endpoints = loaded.endpoints))

/** One cluster. A restore's `--data-dir` is the id of a machine. */
export class Region {
  readonly cluster: SimCluster
  readonly stage: HttpFixture
  /** The buckets by their URLs. */
  readonly buckets = new Map<string, SimBucket>()
  gateway: Http = () => Promise.reject(new Error('ECONNREFUSED'))
  #bucket: SimBucket
  readonly #url: string
  readonly #receiver: Receiver

  constructor(cluster: SimCluster, name: string, receiver: Receiver) {
    this.#receiver = receiver
    this.cluster = cluster
    this.stage = new HttpFixture(cluster, (machine) => this.#appOf(machine))
    this.#bucket = cluster.bucket
    this.#url = `http://${name}`
    this.buckets.set('s3://bucket', cluster.bucket)
    this.startGateway(cluster.bucket)
  }

  /** Starts a gateway that knows the present machines. */
  startGateway(bucket: SimBucket): void {
    const brokers = this.cluster.machines.map(({ host }) => `http://${host}:8080`)
    const crypto = simCrypto(this.cluster.prng.fork(), TOOLS.crypto)
    this.#bucket = bucket
    this.gateway = this.stage.standalone({
      store: bucket.connect(),
      brokers,
      crypto,
      authorization: `Bearer ${GATEWAY_KEY}`,
      allowsAnonymous: true,
      endpoints,
    })
  }

  get access(): Access {
    return {
      gateway: { url: this.#url },
      bootstrap: this.cluster.machines.map(({ host }) => ({ host, port: KAFKA_PORT })),
      services: this.#services(),
      bucket: peeking(this.#bucket),
      receiver: this.#receiver,
      logged: (message) => this.cluster.logged(message).map(formatLine),
    }
  }

  /** The app that a real broker serves. */
  #appOf({ broker, bucket, clock, id }: Machine): HttpApp {
    const ports = { ...TOOLS, clock, crypto: simCrypto(this.cluster.prng.fork(), TOOLS.crypto) }
    const security = must(broker.security.http, 'The broker is secured')
    const auth = parseAuthSettings('auth', AUTH)
    const guard = brokerGuard(security, auth, { ...ports, fetch, log: () => undefined })
    const deps = {
      about: () => ({ version: '1', nodeId: id, clusterId: null }),
      metrics: () => '',
      failed: (error: unknown) => void this.stage.failures.push(error),
      log: () => undefined,
    }
    const stores = [{ name: 'main', store: must(bucket, 'A bucket').connect() }]
    return servingApp(broker, { ports, stores, deps, guard }, [])
  }

  #services(): Services {
    const { cluster, buckets } = this
    const crypto = simCrypto(cluster.prng.fork(), TOOLS.crypto)
    const tools = { ...TOOLS, crypto, clock: cluster.clock }
    const telemetry = new SimTelemetry(() => undefined)
    return {
      recordTools: () => Promise.resolve(tools),
      tier: () =>
        Promise.resolve({
          ...tools,
          openStore: (url) => Promise.resolve(must(buckets.get(url), 'A bucket').connect()),
          restore(store, target, warn) {
            const { disk, settings }: Machine = cluster.machine(target.nodeId)
            const values = new Settings(new Map(Object.entries(settings)))
            return restoreCluster({ ...tools, disk, telemetry, store }, values, warn, target)
          },
        }),
    }
  }
}

/** The cluster `east`, and the regions that an event adds. */
export class SimFixture {
  readonly east: Region
  readonly regions = new Map<string, Region>()

  constructor(cluster: SimCluster) {
    const hook = new Hook(cluster)
    hook.refuseBad(400)
    this.east = new Region(cluster, 'east', { url: HOOK_URL, accepted: hook.accepted })
    this.regions.set('east', this.east)
  }

  async addRegion(name: string): Promise<Region> {
    const region = new Region(await this.east.cluster.region(name), name, this.east.access.receiver)
    this.regions.set(name, region)
    return region
  }

  /** The user's `fetch`. A region's name is the host of its gateway. */
  readonly fetch: Fetch = (url, init) => {
    const { hostname, pathname, search } = new URL(url)
    return must(this.regions.get(hostname), 'A region').gateway(pathname + search, init)
  }
}
