// The released broker fills a tiered topic and is upgraded. Under load, two brokers then join and
// the topics get three replicas. No client may see an error, and the new brokers must copy only
// what the bucket lacks. Finally the first broker is killed, and the others must serve every
// record.
import { randomBytes } from 'node:crypto'
import { appendFileSync, readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { crc32 } from 'node:zlib'
import { partitionHealth } from '../../../src/cluster/health/partition-health.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers, internalOf } from '../cluster/brokers.ts'
import { Load, now } from '../cluster/load.ts'

const { values } = parseArgs({ options: { mebibytes: { type: 'string', default: '256' } } })
const MiB = 2 ** 20
const RECORD_BYTES = 64 * 1024
const SEGMENT_BYTES = 24 * MiB
const PARTITIONS = 2
const totalBytes = Number(values.mebibytes) * MiB
const brokers = new Brokers(3)
const bucket = join(brokers.directory, 'bucket')

/** The sizes of the segments in a bucket or on a disk, by topic id, partition and base offset. */
function segmentsIn(directory: string): Map<string, number> {
  const sizes = new Map<string, number>()
  for (const path of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const match = /([^/]+)\/(\d+)\/(?:seg\/)?(\d{20})[^/]*\.seg$/.exec(path)
    if (match === null) continue
    const size = statSync(join(directory, path), { throwIfNoEntry: false })?.size ?? 0
    sizes.set(match.slice(1).join('/').replaceAll('-', ''), size)
  }
  return sizes
}

const segmentBytesIn = (directory: string): number =>
  [...segmentsIn(directory).values()].reduce((sum, size) => sum + size, 0)

/** Writes the bulk records and returns their checksum. */
async function fill(): Promise<number> {
  const file = join(brokers.directory, 'bulk')
  let checksum = 0
  for (let partition = 0; partition < PARTITIONS; partition++) {
    for (let bytes = 0; bytes < totalBytes / PARTITIONS; bytes += RECORD_BYTES) {
      const value = randomBytes(RECORD_BYTES)
      checksum += crc32(value)
      appendFileSync(file, value)
    }
    const source = ['--file', file, '--record-bytes', `${RECORD_BYTES}`]
    await brokers.cli([
      'produce',
      'tiered',
      '--key',
      'bulk',
      '--partition',
      `${partition}`,
      ...source,
    ])
    rmSync(file)
  }
  await untilNone('the uploads', () => {
    const missing = totalBytes - segmentBytesIn(bucket)
    return missing > PARTITIONS * SEGMENT_BYTES ? [`${missing} bytes`] : []
  })
  return checksum
}

await brokers.run(async () => {
  brokers.launch(1, brokers.unpackRelease(), [])
  await brokers.ready([1])
  const tiering = ['remote.storage.enable=true', `segment.bytes=${SEGMENT_BYTES}`]
  const partitions = [
    ...(await brokers.createTopic('tiered', { partitions: PARTITIONS, replicas: 1 }, tiering)),
    ...(await brokers.createTopic('local', { partitions: 1, replicas: 1 })),
  ]
  const checksum = await fill()
  await brokers.stop([1], 'SIGTERM')
  brokers.start([1], [])
  await brokers.ready([1])
  const load = new Load(brokers, { partitions, rate: 200, settings: {} })
  await load.start()
  // The stop may have left uploaded objects that no manifest lists. They are uploaded again.
  await untilNone('the manifests', async () => {
    const health = partitionHealth(await brokers.survey())
    return health
      .map(({ report }) => report?.unarchivedBytes ?? 0)
      .filter((bytes) => bytes > SEGMENT_BYTES)
  })

  const startMs = now()
  const archived = segmentsIn(bucket)
  const archivedOn = (id: number): string[] =>
    [...segmentsIn(brokers.diskOf(id)).keys()].filter((name) => archived.has(name))
  if (archivedOn(1).length === 0) throw new Error('Broker 1 has no archived segment to skip')
  const archivedBytes = segmentBytesIn(bucket)
  brokers.start([2, 3], ['--join', internalOf(1)])
  await brokers.ready()
  for (const topic of ['tiered', 'local'])
    await brokers.cli(['topic', 'alter', topic, '--replicas', '3'])
  await untilNone('three replicas of every partition', async () => {
    const small: string[] = []
    const { image } = await brokers.healthy()
    image.forEachPartition(({ copyset }, { name }) => copyset.length < 3 && small.push(name))
    return small
  })
  const growthMs = Math.round(now() - startMs)
  await load.progress()
  const failed = load.operations.find(({ outcome }) => outcome !== 'ok')
  if (failed !== undefined) {
    const { client, kind, partition, invokedAt, completedAt, error } = failed
    const ms = Math.round(completedAt - invokedAt)
    throw new Error(
      `${client} saw an error in a ${kind} of ${partition}, after ${ms} ms:\n${error}`,
    )
  }

  await brokers.stop([1], 'SIGKILL')
  await load.progress()
  const operations = await load.finish()
  if (load.bulkChecksum !== checksum) throw new Error('The records of the release have changed')
  // A clean stop moves all records from the journal to the segments.
  await brokers.stop([2, 3], 'SIGTERM')
  const copiedBytes = [2, 3].map((id) => segmentBytesIn(brokers.diskOf(id)))
  const needless = [2, 3].flatMap(archivedOn)
  if (needless.length > 0) throw new Error(`Archived segments were copied: ${needless.join(', ')}`)
  return { lane: 'cluster-growth', totalBytes, archivedBytes, copiedBytes, growthMs, operations }
})
