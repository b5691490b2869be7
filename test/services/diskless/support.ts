// A simulated cluster with one broker in each of three zones, and a diskless topic.
import { OperatingError } from '../../../src/base/errors.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { PACKS_PREFIX } from '../../../src/tier/keys.ts'
import { Api, type TopicRef } from '../../broker/requests.ts'
import { succeeded, type SimClient, type TopicOptions } from '../../simulator/client.ts'
import { SimCluster, type SimClusterOptions } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { wrapped } from '../../support/stores.ts'

/** The zone of a broker. */
export const zoneOf = (id: number): string => `zone-${'abc'.charAt((id - 1) % 3)}`

/** The settings that archive a topic within seconds. */
export const PROMPT = { 'tier.upload.max.lag.ms': '1000' }

/** The cluster of one test. */
export interface Fixture {
  readonly cluster: SimCluster
  readonly client: SimClient
  /** Broker 1 leads its first partition, unless the test gives other replicas. */
  readonly topic: TopicRef
  /** Runs before each upload of a pack. */
  beforePut: (key: string) => Promise<void> | void
  /** The key of each attempt to upload a pack. */
  readonly puts: string[]
  /** The packs that brokers have fetched. */
  readonly gets: { readonly broker: number; readonly key: string }[]
}

type Hooks = Pick<Fixture, 'beforePut' | 'puts' | 'gets'>

/** The deviations of one test. */
export interface FixtureOptions extends Omit<SimClusterOptions, 'settings'>, TopicOptions {
  readonly settings?: Readonly<Record<string, string>>
  readonly prepare?: (machine: Machine, cluster: SimCluster) => void
}

/** Runs `scenario` in virtual time. */
export function withFixture(options: FixtureOptions, scenario: (site: Fixture) => Promise<void>) {
  const settings = (id: number) => ({
    'store.url': 's3://bucket',
    'broker.rack': zoneOf(id),
    'diskless.collect.interval.ms': '5000',
    'log.retention.check.interval.ms': '1000',
    ...options.settings,
  })
  return SimCluster.run({ ...options, settings, start: false }, async (cluster) => {
    const hooks: Hooks = { beforePut: () => undefined, puts: [], gets: [] }
    for (const machine of cluster.machines) {
      machine.wrapStore = (store) => observed(store, machine.id, hooks)
      options.prepare?.(machine, cluster)
    }
    await cluster.startAll()
    const { client } = cluster
    client.requestTimeoutMs = 40_000
    const configs = { 'storage.mode': 'bucket', ...options.configs }
    const topic = await client.createTopic('clicks', { replicas: [[1, 2, 3]], ...options, configs })
    await cluster.sleep(4000)
    await scenario(Object.assign(hooks, { cluster, client, topic }))
  })
}

/** The nonce of a probe is the id of its broker. */
const hasBatches = (key: string): boolean =>
  key.startsWith(PACKS_PREFIX) && !key.includes('-000000')

const observed = (store: ObjectStore, broker: number, hooks: Hooks): ObjectStore => ({
  ...wrapped(store),
  async put(key, ...rest) {
    if (hasBatches(key)) {
      hooks.puts.push(key)
      await hooks.beforePut(key)
    }
    return store.put(key, ...rest)
  },
  get(key, options) {
    if (hasBatches(key)) hooks.gets.push({ broker, key })
    return store.get(key, options)
  },
})

/** Delays the next upload and its repetitions, and then fails them if `fails`. */
export function disturbNext(site: Fixture, delayMs: number, fails = false): void {
  const earlier = site.beforePut
  const started = new Set(site.puts)
  let disturbed: string | undefined
  site.beforePut = async (key) => {
    if (started.has(key)) return earlier(key)
    if (key !== (disturbed ??= key)) return
    await site.cluster.sleep(delayMs)
    if (fails) throw new OperatingError('refused', 'access denied')
  }
}

/** The keys of all packs with batches. */
export const packsOf = ({ cluster }: Fixture): string[] =>
  cluster.bucket.keys(PACKS_PREFIX).filter(hasBatches)

/** The health of the cluster, as its last broker sees it. */
export const verdictOf = ({ cluster }: Fixture) =>
  cluster.machine(cluster.machines.length).broker.probes.verdict()

/** The values of a partition. */
export const valuesOf = async ({ client, topic }: Fixture, partition = 0): Promise<string[]> =>
  (await client.readAll(topic, partition)).map(({ value }) => value)

/** A batch of one idempotent producer. Its value is its sequence by default. */
export const sequenced = ({ cluster }: Fixture, baseSequence: number, value = `${baseSequence}`) =>
  encodeBatch([{ key: 'k', value }], cluster.clock.wallMs(), {
    producerId: 7,
    producerEpoch: 0,
    baseSequence,
  })

/** A client that names the zone of broker `id`. */
export function clientNear({ cluster }: Fixture, id: number): SimClient {
  const client = cluster.newClient(`near-${id}`)
  client.clientId = `shop,ws_az=${zoneOf(id)}`
  return client
}

/** Changes a setting of the topic. Null deletes it. */
export async function configure(
  { cluster, client, topic }: Fixture,
  name: string,
  value: string | null,
) {
  const configs = [{ name, value, configOperation: value === null ? 1 : 0 }]
  const resources = [{ resourceType: 2, resourceName: topic.name, configs }]
  const { responses } = await client.call(
    Math.min(3, cluster.machines.length),
    Api.incrementalAlterConfigs,
    1,
    { resources },
  )
  succeeded(responses[0])
}

/** Stops and starts all brokers, which empties their caches. */
export async function restart({ cluster }: Fixture): Promise<void> {
  await Promise.all(cluster.running.map((machine) => machine.stop()))
  await cluster.startAll()
  await cluster.sleep(4000)
}
