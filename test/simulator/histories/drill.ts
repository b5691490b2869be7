// Forks a simulated cluster as operators do: they test a backup beside the original, start from an
// old copy, go back to the original disks, lose a disk, or restore. Every history must serve its
// own records (INV-110), and no deletion may take the last copy of any history's record (INV-111).
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { kindOf } from '../../../src/tier/kinds.ts'
import { entryKey } from '../../../src/tier/manifest/entry.ts'
import { decodeHead } from '../../../src/tier/manifest/head.ts'
import { Api, type TopicRef } from '../../broker/requests.ts'
import { succeeded } from '../client.ts'
import { SimCluster } from '../cluster.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'
import { restoreMachine } from '../restored.ts'
import { Line, valuesIn, type Family } from './line.ts'
import { Services } from './services.ts'

/** The time after which the bucket has the order of a record. */
const ORDERED_MS = 12_000
const DAY_MS = 86_400_000
const DISKLESS = { 'storage.mode': 'bucket' }
const TIERED = { 'remote.storage.enable': 'true' }
const CONFLICT = /^(\w+)-0 has other records than the bucket below offset (\d+)/

type Counts = Record<string, number>

interface Drill {
  readonly counts: Counts
  /** Every line so far. */
  readonly lines: Line[]
  /** The line that operators go on with. */
  line: Line
}

const count = ({ counts }: Drill, event: string): void =>
  void (counts[event] = (counts[event] ?? 0) + 1)

/** Runs one seed, and throws at a violation. Returns how often each event has happened. */
export function simulateHistories(seed: number): Promise<Counts> {
  const hasServices = seed % 7 >= 5
  const settings = {
    'store.url': 's3://bucket',
    'diskless.collect.interval.ms': String([1000, 3000][seed % 2]),
    'tier.snapshot.interval.ms': String([1000, 4000, 60_000][seed % 3]),
    'tier.delete.grace.ms': '2000',
    'log.retention.check.interval.ms': '1000',
    ...(hasServices && { 'intake.check.interval.ms': '1000' }),
  }
  const options = { seed, brokers: seed % 5 < 3 ? 1 : 3, settings, limitMs: 3_600_000 }
  return SimCluster.run(options, async (cluster) => {
    const line = new Line(cluster, { topics: [], kept: new Set(), count: 0 })
    const drill: Drill = { counts: {}, lines: [line], line }
    watchDeletions(drill)
    await createTopics(line)
    const services = hasServices ? await Services.start(line) : null
    if (services) line.family.services = services
    await line.writeAll()
    for (let round = 0; round < 2; round++) {
      const { prng, machines } = drill.line.cluster
      await drill.line.write(prng.between(0, 8000))
      const losses = machines.length > 1 ? [loseDisk, rollBackDisk] : [restore]
      await pick(prng, [testBackup, startFromBackup, startFromBackup, ...losses])(drill)
      await drill.line.writeAll()
      await services?.check(drill.line)
      await drill.line.check()
      if (services) count(drill, 'tables and intake')
    }
    return drill.counts
  })
}

async function createTopics({ cluster, family }: Line): Promise<void> {
  const compacted = { ...TIERED, 'cleanup.policy': 'compact' }
  for (const [name, mode] of Object.entries({
    packed: DISKLESS,
    single: DISKLESS,
    tiered: TIERED,
    compacted,
  })) {
    const configs = {
      ...mode,
      'retention.ms': '-1',
      'tier.upload.max.lag.ms': pick(cluster.prng, ['1000', '6000', '20000', '600000']),
      ...(mode !== compacted && cluster.prng.chance(0.5) && { 'local.retention.ms': '1000' }),
    }
    const replicas = name === 'single' ? { replicas: [[cluster.machines.length]] } : {}
    family.topics.push(await cluster.client.createTopic(name, { configs, ...replicas }))
  }
}

/** Looks at the bytes of the objects, so it shares nothing with the collector's proofs. */
function watchDeletions(drill: Drill): void {
  const { cluster, family } = drill.line
  const isSegment = (key: string): boolean => /segment/i.test(kindOf(key) ?? '')
  // The disk of its uploader still has the records of a segment that no head has listed.
  const listed = new Set<string>()
  cluster.bucket.state.watcher = ({ key, before, after }) => {
    const head =
      after !== null && kindOf(key) === 'head' ? decodeHead(TOOLS.crypto, after.bytes) : null
    if (head !== null) for (const entry of head.entries) listed.add(entryKey(head, entry))
    if (after !== null || before === null || !(listed.has(key) || kindOf(key) === 'pack')) return
    count(drill, `deleted ${kindOf(key)}`)
    const others = [...cluster.bucket.state.objects].filter(([name]) => isSegment(name))
    const archived = new Set(others.flatMap(([, { bytes }]) => valuesIn(bytes)))
    const lost = valuesIn(before.bytes).find(
      (value) => family.kept.has(value) && !archived.has(value),
    )
    if (lost === undefined) return
    cluster.scheduler.schedule(0, () => {
      throw new Error(`INV-111: ${key} is deleted, and was the bucket's only copy of ${lost}`)
    })
  }
}

/** Takes a snapshot of the running disks, or stops the cluster for a copy. */
async function backUp(drill: Drill): Promise<{ copy: Line; isCold: boolean }> {
  const { line } = drill
  const isCold = line.cluster.prng.chance(0.4)
  if (isCold) await line.stop()
  else await line.cluster.sleep(pick(line.cluster.prng, [0, 25_000]))
  const copy = line.fork()
  drill.lines.push(copy)
  count(drill, isCold ? 'cold copy' : 'snapshot')
  return { copy, isCold }
}

const start = (drill: Drill, line: Line): Promise<void> =>
  line.start(drill.lines.filter((one) => one !== line))

/** The copy runs beside the original, which must not notice. It may try another bucket first. */
async function testBackup(drill: Drill): Promise<void> {
  const { line } = drill
  const { prng, logs } = line.cluster
  const { copy } = await backUp(drill)
  const bucket = must(line.cluster.machine(1).bucket, 'A bucket')
  const isRehearsed = prng.chance(0.4)
  if (isRehearsed) await line.mirrorTo(copy.cluster.bucket, bucket)
  await start(drill, line)
  await line.cluster.until(() =>
    line.cluster.running.every(({ broker }) => broker.stores[0]?.claimed),
  )
  if (isRehearsed) {
    for (const machine of copy.cluster.machines) machine.bucket = copy.cluster.bucket
    await start(drill, copy)
    await copy.write(pick(prng, [5000, 50_000]))
    await copy.stop()
    for (const machine of copy.cluster.machines) machine.bucket = bucket
    count(drill, 'copy of the bucket')
  }
  await line.write(pick(prng, [0, 0, 500, 5000]))
  const seen = logs.length
  await start(drill, copy)
  await Promise.all(
    [line, copy].map((one) => (prng.chance(0.5) ? one.write(15_000) : one.cluster.sleep(15_000))),
  )
  if (!isRehearsed) await copy.check()
  copy.kill()
  if (logs.slice(seen).some(({ fields }) => String(fields['reason']).includes('is ahead')))
    throw new Error('INV-112: a copy has taken the bucket from its running original')
  count(drill, 'backup tested')
}

/** The original ends, and the copy starts. Operators then keep one of the two. */
async function startFromBackup(drill: Drill): Promise<void> {
  const { line } = drill
  const { prng } = line.cluster
  const { copy, isCold } = await backUp(drill)
  const goesOn = !isCold || prng.chance(0.7)
  if (goesOn) await start(drill, line)
  if (goesOn && isCold) await line.writeAll()
  if (goesOn) await line.write(pick(prng, [0, 300, 1500, 6000, 20_000]))
  if (prng.chance(0.3)) await line.stop()
  line.kill()
  const endMs = line.cluster.nowMs
  await start(drill, copy)
  // A clock that is a month ahead must not end the time for which packs are kept.
  if (prng.chance(0.3)) for (const { clock } of copy.cluster.running) clock.jumpWall(30 * DAY_MS)
  const isIdle = !prng.chance(0.7)
  if (isIdle) await copy.cluster.sleep(20_000)
  const taken = !isIdle && (await copy.write(20_000))
  if (isCold && goesOn && taken)
    throw new Error('INV-110: a backup has reused the offsets of the bucket')
  await copy.check()
  if (prng.chance(0.5)) {
    drill.line = copy
    return adopt(drill, line, endMs)
  }
  copy.kill()
  const copyEndMs = line.cluster.nowMs
  await start(drill, line)
  await line.cluster.sleep(8000)
  await line.check()
  count(drill, 'way back')
  await adopt(drill, copy, copyEndMs)
}

/**
 * Follows the advice of `tier adopt`. The line then also has what `other` had put in the bucket.
 */
async function adopt(drill: Drill, other: Line, endMs: number): Promise<void> {
  const { line } = drill
  const resolved = new Set<string>()
  for (;;) {
    const outcomes = await line.adopt()
    const conflicts = outcomes.filter(({ code }) => code !== ErrorCode.NONE)
    if (conflicts.length === 0 && outcomes.length > 0) count(drill, 'adoption')
    if (conflicts.length === 0) break
    for (const { message } of conflicts) {
      const [, name = '', below] = CONFLICT.exec(message ?? '') ?? []
      if (below === undefined) continue
      count(drill, 'conflict')
      resolved.add(name)
      await giveUp(
        drill,
        must(
          line.family.topics.find((one) => one.name === name),
          'A topic',
        ),
        Number(below),
      )
    }
    await line.cluster.sleep(1000)
  }
  await line.writeAll()
  const isOrdered = ({ topic, atMs }: Line['acked'][number]): boolean =>
    topic.name === 'packed' && !resolved.has(topic.name) && atMs < endMs - ORDERED_MS
  // A leader orders no record that it has taken just before it found another history's there.
  const isTaken = ({ topic, offset }: Line['acked'][number]): boolean =>
    line.acked.some((own) => own.topic === topic && own.offset === offset)
  await line.check(other.acked.filter((one) => isOrdered(one) && !isTaken(one)))
}

async function giveUp({ line, lines }: Drill, topic: TopicRef, offset: number): Promise<void> {
  const { client } = line.cluster
  const { topics, kept }: Family = line.family
  const isWhole = topic.name === 'compacted'
  for (const one of lines.flatMap(({ acked }) => acked))
    if (one.topic === topic && (isWhole || one.offset < offset)) kept.delete(one.value)
  line.acked = line.acked.filter(({ value }) => kept.has(value))
  if (isWhole) topics.splice(topics.indexOf(topic), 1)
  const deleted = [{ name: topic.name, partitions: [{ partitionIndex: 0, offset }] }]
  await client.retry(async () => {
    const leader = await client.leaderOf(topic)
    const timeoutMs = 5000
    if (isWhole)
      await client.call(leader, Api.deleteTopics, 5, { topicNames: [topic.name], timeoutMs })
    else
      succeeded(
        (await client.call(leader, Api.deleteRecords, 2, { timeoutMs, topics: deleted })).topics[0]
          ?.partitions[0],
      )
  })
}

/**
 * The only replica of a partition is lost. Its records come back as far as the bucket has their
 * order.
 */
async function loseDisk(drill: Drill): Promise<void> {
  const { line } = drill
  const topic = singleOf(line)
  await line.write(15_000)
  line.cluster.machine(await line.cluster.client.leaderOf(topic)).wipe()
  forgetUnordered(line, topic, ORDERED_MS)
  await start(drill, line)
  await acceptLoss(line, topic)
  await line.write(10_000)
  count(drill, 'lost disk')
}

const singleOf = ({ family }: Line): TopicRef =>
  must(
    family.topics.find(({ name }) => name === 'single'),
    'A topic has one replica',
  )

/** The operator accepts the loss of the records of the last `ageMs`. */
function forgetUnordered(line: Line, topic: TopicRef, ageMs: number): void {
  const { cluster, family } = line
  for (const one of line.acked)
    if (one.topic === topic && one.atMs >= cluster.nowMs - ageMs) family.kept.delete(one.value)
  line.acked = line.acked.filter(({ value }) => family.kept.has(value))
}

function acceptLoss(line: Line, topic: TopicRef): Promise<void> {
  const { cluster } = line
  return cluster.until(async () => {
    await cluster.sleep(2000)
    if ((await line.send(topic)) === ErrorCode.NONE) return true
    const { member } = cluster.machine(1).broker
    const epoch = member.image().partition(topic.topicId, 0)?.leaderEpoch ?? 0
    await member.controller
      .acceptLoss([{ topic: topic.name, index: 0, epoch }])
      .catch(() => undefined)
    return false
  })
}

/** One broker returns from a snapshot that was taken just before its crash. */
async function rollBackDisk(drill: Drill): Promise<void> {
  const { line } = drill
  const { cluster } = line
  const topic = singleOf(line)
  const machine = cluster.machine(await cluster.client.leaderOf(topic))
  const [disk, known] = [machine.disk.copy(), line.acked.length]
  await line.send(topic)
  const isClean = cluster.prng.chance(0.3)
  if (isClean) await machine.stop()
  else machine.kill()
  // Their packs must stay, unless the cluster notices the old disk and the operator accepts the
  // loss.
  const later = line.acked.splice(known)
  machine.disk = disk
  const seen = cluster.logs.length
  await start(drill, line)
  await cluster.sleep(5000)
  const isNoticed =
    (await line.send(topic)) !== ErrorCode.NONE ||
    cluster.logs.slice(seen).some(({ event }) => event.includes('may be lost'))
  if (isClean && !isNoticed)
    throw new Error('INV-110: a snapshot from before a clean stop has passed for the disk')
  if (isNoticed) for (const { value } of later) line.family.kept.delete(value)
  if (isNoticed) forgetUnordered(line, topic, 2 * ORDERED_MS)
  await acceptLoss(line, topic)
  await line.write(25_000)
  count(drill, 'old disk')
}

/** A restore leaves out the newest records. The old disk must still find their packs. */
async function restore(drill: Drill): Promise<void> {
  const { line } = drill
  await line.write(15_000)
  line.kill()
  const copy = line.fork()
  const { cluster, family } = copy
  await restoreMachine(
    cluster,
    cluster.machine(1),
    must(cluster.machine(1).bucket, 'A bucket').connect(),
  )
  copy.acked = line.acked.filter(
    ({ topic, atMs }) => topic.name === 'packed' && atMs < cluster.nowMs - 4 * ORDERED_MS,
  )
  drill.lines.push((drill.line = copy))
  await start(drill, copy)
  // A topic without an archive has a new id.
  const image = cluster.machine(1).broker.member.image()
  family.topics = family.topics.filter(({ topicId }) => image.topicById(topicId))
  await copy.write(15_000)
  await start(drill, line)
  await line.check()
  line.kill()
  count(drill, 'restore')
}
