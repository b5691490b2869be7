// Stories of `cluster.restore`, and of blank brokers beside a full bucket. They check INV-103: a
// bucket changes its owner once for each number, and never while its cluster runs. A restored topic
// takes no write before it has its replicas, and no cluster is healthy on another's bucket.
import { deepStrictEqual as same, match, ok, rejects } from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { chainProperty } from '../../../src/cluster/decide/history.ts'
import { PROPERTY_OWNER, type TopicImage } from '../../../src/cluster/image.ts'
import { readOwner } from '../../../src/tier/bucket/claim.ts'
import { CLUSTER_KEY } from '../../../src/tier/keys.ts'
import { SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'

const SETTINGS = { 'store.url': 's3://bucket', 'tier.snapshot.interval.ms': '2000' }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const TOPICS = {
  orders: TIERED,
  strict: { ...TIERED, 'min.insync.replicas': '3', 'write.quorum': '3' },
  diskless: { 'storage.mode': 'bucket' },
  local: {},
}

function topicOf(cluster: SimCluster, name: string): TopicImage & { topicId: string } {
  const topic = must(cluster.running[0]?.broker.member.image().topicByName(name), 'It exists')
  return { ...topic, topicId: topic.id }
}

const valuesOf = async (cluster: SimCluster, name: string): Promise<unknown[]> =>
  (await cluster.client.readAll(topicOf(cluster, name))).map(({ value }) => value)

const generationOf = async ({ bucket }: SimCluster): Promise<number | undefined> =>
  (await readOwner(bucket.connect()))?.generation

const healthy = (cluster: SimCluster): Promise<void> =>
  cluster.until(async () => (await cluster.running[0]?.broker.probes.isHealthy()) === true)

function setSwitch(machines: readonly Machine[], number: number): void {
  for (const machine of machines) {
    machine.settings['cluster.restore'] = String(number)
    machine.checksBucket = true
  }
}

/** Empties all disks, and sets `cluster.restore`. */
export function loseDisks({ machines }: SimCluster, number: number): void {
  for (const machine of machines) machine.wipe()
  setSwitch(machines, number)
}

/** Requires the old records, and that a write survives the disk that the restore has filled. */
async function checkRestored(cluster: SimCluster): Promise<void> {
  for (const name of Object.keys(TOPICS)) {
    await cluster.client.produce(topicOf(cluster, name), ['new'])
    same(topicOf(cluster, name).partitions.get(0)?.copyset.length, 3, 'INV-103: too few copies')
  }
  same(topicOf(cluster, 'strict').configs.get('write.quorum'), '3')
  await healthy(cluster)
  const generation = await generationOf(cluster)
  cluster.machine(1).wipe()
  await cluster.startAll()
  await healthy(cluster)
  for (const name of Object.keys(TOPICS))
    same(await valuesOf(cluster, name), name === 'local' ? ['new'] : ['old', 'new'])
  same(await generationOf(cluster), generation, 'INV-103: a replaced broker has restored')
}

/** Each begins with a running cluster whose records are archived. */
export const STORIES: Readonly<Record<string, (cluster: SimCluster) => Promise<void>>> = {
  async 'Blank brokers found nothing until they get the number'(cluster) {
    loseDisks(cluster, 0)
    await rejects(cluster.startAll(), /belongs to cluster .*cluster\.restore=1/)
    setSwitch([cluster.machine(1)], 1)
    await cluster.startAll()
    await checkRestored(cluster)
  },

  async 'A cluster that holds its levels gets them back'(cluster) {
    const member = () => cluster.machine(1).broker.member
    const steps = [{ name: 'auto.feature.upgrade.enable', operation: 0, value: 'false' }]
    await member().controller.alterConfigs([{ resourceType: 4, resourceName: '', steps }], false)
    await cluster.sleep(25_000)
    const levels = () => [...member().image().state.features.values()].sort()
    const before = levels()
    loseDisks(cluster, 1)
    await cluster.startAll()
    same(levels(), before)
  },

  async 'Brokers with a mirror do not restore'(cluster) {
    loseDisks(cluster, 1)
    cluster.machine(1).settings['store.mirrors'] = 'cold=s3://cold'
    await rejects(cluster.startAll(), /remove store.mirrors/)
    same(await generationOf(cluster), 0)
  },

  async 'A number restores only once'(cluster) {
    loseDisks(cluster, 1)
    await cluster.startAll()
    await cluster.sleep(cluster.prng.below(5000))
    loseDisks(cluster, 1)
    await rejects(cluster.startAll(), /cluster\.restore=2/)
    setSwitch(cluster.machines, 2)
    await cluster.startAll()
    await checkRestored(cluster)
  },

  async 'A surviving disk prevents the restore, also while its broker is down'(cluster) {
    setSwitch(cluster.machines, 1)
    for (const machine of cluster.machines) machine.kill()
    cluster.machine(1).wipe()
    const starting = cluster.machine(1).start()
    await cluster.sleep(25_000)
    same(await generationOf(cluster), 0)
    await Promise.all([starting, cluster.startAll()])
    same(await valuesOf(cluster, 'local'), ['old'])
  },

  async 'A running cluster keeps its bucket'(cluster) {
    const other = cluster.neighbour('other')
    for (const machine of other.machines) machine.bucket = cluster.bucket
    setSwitch(other.machines, 1)
    await rejects(other.startAll(), /still runs/)
    same(await generationOf(cluster), 0)
    await healthy(cluster)
    for (const machine of cluster.machines) machine.kill()
    await other.startAll()
    await cluster.startAll()
    await checkForeign(cluster, /restored from it elsewhere/)
  },

  async 'A cluster that archives keeps its bucket, although its controller is cut off'(cluster) {
    const busy = await cluster.client.createTopic('busy', { partitions: 3, configs: TIERED })
    for (const one of cluster.machines)
      if (one.broker.member.isController) one.storeLoss = 'refusal'
    const other = cluster.neighbour('other')
    for (const machine of other.machines) machine.bucket = cluster.bucket
    setSwitch(other.machines, 1)
    const outcome = other.startAll().then(() => 'restored', String)
    for (let second = 0; second < 20; second++) {
      await cluster.client.produce(busy, ['more'], second % 3)
      await cluster.sleep(1000)
    }
    match(await outcome, /still runs/)
  },

  async 'A bucket whose owner is damaged or missing gets no new cluster'(cluster) {
    loseDisks(cluster, 0)
    const store = cluster.bucket.connect()
    await store.put(CLUSTER_KEY, Uint8Array.of(123))
    await rejects(cluster.startAll(), /not JSON.*may hold a cluster/)
    await store.delete([CLUSTER_KEY])
    await rejects(cluster.startAll(), /has snapshots, but no cluster.json/)
  },

  async 'Only a store that was never claimed is unhealthy in an outage'(cluster) {
    const cold = cluster.neighbour('cold').bucket
    for (const machine of cluster.machines) {
      machine.kill()
      machine.storeLoss = 'refusal'
      machine.mirrors = { cold }
      machine.settings['store.mirrors'] = 'cold=s3://cold'
    }
    await cluster.startAll()
    same(await storeFaults(cluster), ['cold'])
    for (const machine of cluster.machines) machine.storeLoss = null
    await healthy(cluster)
  },

  async 'Only a store that was never claimed is unhealthy after an upgrade'(cluster) {
    const { member } = cluster.machine(1).broker
    for (const machine of cluster.machines) machine.storeLoss = 'refusal'
    await cluster.sleep(2000)
    for (const [name, value] of member.image().brokerConfigs(PROPERTY_OWNER))
      if (name.startsWith(chainProperty(''))) await member.controller.setProperty(name, value, null)
    for (const machine of cluster.machines) machine.kill()
    await cluster.startAll()
    same(await storeFaults(cluster), [])
  },

  async 'A start that has founded nothing leaves the disk blank'(cluster) {
    loseDisks(cluster, 0)
    const first = cluster.machine(1)
    first.storeLoss = 'refusal'
    const starting = first.start()
    await cluster.sleep(15_000)
    first.kill()
    await starting
    ok((await first.disk.list('')).includes('raft/'))
    first.storeLoss = null
    setSwitch(cluster.machines, 1)
    await cluster.startAll()
    await checkRestored(cluster)
  },

  async 'A survivor does not blame a broker that was restored alone'(cluster) {
    loseDisks(cluster, 1)
    await cluster.startAll()
    await healthy(cluster)
    const alone = cluster.machine(1)
    for (const id of [1, 2]) cluster.machine(id).wipe()
    cluster.machine(3).storeLoss = 'refusal'
    setSwitch([alone], 2)
    delete alone.settings['cluster.peers']
    await alone.start()
    await cluster.machine(2).start()
    await cluster.sleep(40_000)
    const isBlamed = (id: number) => cluster.logged(`disk of broker ${id} is from`).length > 0
    same([1, 2, 3].filter(isBlamed), [3])
  },

  async 'A restore goes on after power cuts'(cluster) {
    const { prng } = cluster
    loseDisks(cluster, 1)
    const starts = [cluster.startAll()]
    await cluster.until(async () => (await cluster.machine(1).disk.list('')).length > 0)
    for (let cut = 0; cut < 8; cut++) {
      await cluster.sleep(prng.below(4 << cut))
      cluster.machine(cut < 4 ? 1 : 1 + prng.below(3)).powerCut()
      starts.push(cluster.startAll())
      await cluster.until(async () => (await generationOf(cluster)) === 1)
    }
    await Promise.all(starts)
    await checkRestored(cluster)
  },

  async 'No broker serves before all founders are back'(cluster) {
    loseDisks(cluster, 1)
    const starting = cluster.startAll()
    await cluster.until(() => cluster.logged('restoring the cluster').length > 0)
    cluster.machine(3).kill()
    await cluster.sleep(25_000)
    same([await generationOf(cluster), cluster.running.length], [1, 0])
    await Promise.all([starting, cluster.startAll()])
    await checkRestored(cluster)
  },

  async 'Brokers of the old cluster stay out'(cluster) {
    const founders = [...cluster.machines]
    const [stopped, running] = [await cluster.join(), await cluster.join()]
    await healthy(cluster)
    stopped.kill()
    for (const machine of founders) machine.wipe()
    setSwitch(founders, 1)
    await Promise.all(founders.map((machine) => machine.start()))
    const starting = stopped.start().catch(() => undefined)
    await cluster.sleep(40_000)
    const { replicas } = await cluster.machine(1).broker.member.describeQuorum()
    same(replicas.length, 3)
    ok(cluster.logged("from before the cluster's restore").length > 0)
    for (const machine of [stopped, running]) machine.wipe()
    await starting
    await cluster.startAll()
    await checkRestored(cluster)
  },

  async 'An unreachable bucket stops no new cluster, but a foreign one makes it unhealthy'(
    cluster,
  ) {
    loseDisks(cluster, 0)
    const loss = cluster.prng.chance(0.5) ? 'silence' : 'refusal'
    for (const machine of cluster.machines) machine.storeLoss = loss
    await cluster.startAll()
    await cluster.client.produce(await cluster.client.createTopic('fresh'), ['new'])
    await cluster.until(async () => !(await cluster.machine(1).broker.probes.whyNotSynced()))
    same(await storeFaults(cluster), ['main'], 'INV-103: healthy on an unknown bucket')
    for (const machine of cluster.machines) machine.storeLoss = null
    await cluster.sleep(45_000)
    await checkForeign(cluster, /belongs to cluster .*cluster\.restore=1/)
  },
}

/** The names of the stores that fail the verdict. */
async function storeFaults(cluster: SimCluster): Promise<unknown[]> {
  const { problems } = await cluster.machine(1).broker.probes.verdict()
  return [...new Set(problems.flatMap(({ text }) => /use the store (\w+)/.exec(text)?.[1] ?? []))]
}

async function checkForeign(cluster: SimCluster, advice: RegExp): Promise<void> {
  await cluster.sleep(2000)
  for (const { broker } of cluster.machines) {
    const { isHealthy, problems } = await broker.probes.verdict()
    ok(!isHealthy, "INV-103: healthy on another's bucket")
    match(problems.find(({ kind }) => kind === 'no-bucket')?.advice ?? '', advice)
    match((await broker.probes.whyNotSynced()) ?? '', /belongs to another cluster/)
  }
}

/** A diskless topic would report each outage, and move the controller. */
const WITHOUT_DISKLESS = /^(A cluster that archives|Only a store)/

/** Runs a story. */
export const simulateSwitch = (name: string, seed: number): Promise<void> =>
  SimCluster.run({ seed, settings: SETTINGS }, async (cluster) => {
    await healthy(cluster)
    for (const [topic, configs] of Object.entries(TOPICS))
      if (topic !== 'diskless' || !WITHOUT_DISKLESS.test(name))
        await cluster.client.produce(await cluster.client.createTopic(topic, { configs }), ['old'])
    await cluster.sleep(15_000)
    await must(STORIES[name], 'The story exists')(cluster)
  })
