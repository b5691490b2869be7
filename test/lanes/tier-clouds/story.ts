// End-to-end test of a tiered topic. A broker archives records, deletes local copies and is killed
// repeatedly during uploads. It must serve every acknowledged byte. A new broker is then restored
// from the bucket alone.
//   node test/lanes/tier-clouds/story.ts azurite|fake-gcs-server|rgw|versitygw
// STORY_MIB sets the amount produced, in at least 100 segments. Prints one line per step.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { listMoments } from '../../../src/services/restore/core/moments.ts'
import type { StoreServerName } from '../../stores/server.ts'
import { until } from '../../support/wait.ts'
import type { BrokerProcess } from '../support/durability.ts'
import { commitOffsets, committedOffsets, settingsOf } from './admin.ts'
import { PARTITIONS, HashingProducer, replay, type PartitionDigests } from './records.ts'
import {
  archivedOf,
  createTopic,
  metric,
  patience,
  runOrThrow,
  Fixture,
  stopCleanly,
  verifyBucket,
  type ArchivedPartition,
} from './fixture.ts'

const MiB = 1 << 20
const name = (process.argv[2] ?? 'azurite') as StoreServerName
const storyBytes = Number(process.env['STORY_MIB'] ?? 96) * MiB
const SEGMENTS = 100
const segmentBytes = Math.max(MiB, Math.floor(storyBytes / (SEGMENTS + 2 * PARTITIONS)))
const KILLS = 4
const LIMIT_MS = 600_000
const TOPIC = 'story'
const GROUP = 'readers'
const SETTINGS = {
  'segment.bytes': segmentBytes,
  'local.retention.bytes': 2 * segmentBytes,
  'retention.ms': -1,
  'tier.upload.max.lag.ms': 3_000,
}

const begun = performance.now()
const stage = await Fixture.open(name)
const place = stage.place()

/** Runs a step that later steps depend on. */
async function step<T>(what: string, task: () => Promise<readonly [T, string]>): Promise<T> {
  const results: T[] = []
  const passed = await stage.scene(what, async () => {
    const [result, detail] = await task()
    results.push(result)
    return detail
  })
  if (!passed) throw new Error(`Step failed: ${what}`)
  return results[0] as T
}

function expectSame(read: unknown, expected: unknown): void {
  if (isDeepStrictEqual(read, expected)) return
  throw new Error(`got ${JSON.stringify(read)}, not ${JSON.stringify(expected)}`)
}

const recordsOf = (digests: PartitionDigests): number =>
  digests.reduce((sum, { records }) => sum + records, 0)

/** Whether the newest moment has the group, because a restore takes offsets from moments. */
async function hasOffsetsInMoment(): Promise<boolean> {
  const store = await openObjectStore(place.store, place.environment)
  try {
    const newest = (await listMoments(store)).at(-1)
    const found = newest && (await store.get(newest.key))
    return Buffer.from(found?.bytes ?? []).includes(GROUP)
  } finally {
    await store.close()
  }
}

/** Keys of the bucket's snapshots. */
async function snapshots(): Promise<string> {
  const store = await openObjectStore(place.store, place.environment)
  try {
    const { objects } = await store.list({ prefix: 'meta/', limit: 1_000 })
    return objects.map(({ key }) => key).join()
  } finally {
    await store.close()
  }
}

async function runSteps(broker: BrokerProcess): Promise<void> {
  await step('tier doctor', async () => {
    const out = await runOrThrow(['tier', 'doctor', '--store', place.store], place.environment)
    const [speed = ''] = out.split('\n').filter((line) => line.includes('large object'))
    return [undefined, speed.replace(/^.*object */, '')]
  })
  await broker.start()
  await createTopic(broker, TOPIC, SETTINGS, PARTITIONS)

  const acknowledged = await step(`producing, killed ${KILLS} times while it uploads`, async () => {
    const producing = new HashingProducer(broker.bootstrap, TOPIC)
    const all = producing.run(storyBytes)
    all.catch(() => {})
    const busy: number[] = []
    for (let kill = 1; kill <= KILLS; kill++) {
      const enough = (kill / (KILLS + 1)) * storyBytes
      const condition = async (): Promise<boolean> => {
        await Promise.race([all, Promise.resolve()])
        if (producing.acknowledgedBytes < enough) return false
        busy[kill - 1] = await metric(broker, 'stratalog_store_requests_running')
        return (busy[kill - 1] ?? 0) > 0
      }
      await until(condition, Boolean, patience(LIMIT_MS, 5))
      await broker.stop('SIGKILL')
      await broker.start()
    }
    await all
    const digests = producing.digests()
    const kills = `${busy.join(', ')} requests in flight when it was killed`
    return [digests, `${recordsOf(digests)} records, ${storyBytes / MiB} MiB, ${kills}`]
  })

  await step('everything is archived, and local segments are deleted', async () => {
    let rows: readonly ArchivedPartition[] = []
    const condition = async (): Promise<boolean> => {
      rows = await archivedOf(place, TOPIC)
      return rows.reduce((sum, { end }) => sum + end, 0) === recordsOf(acknowledged)
    }
    await until(condition, Boolean, patience(LIMIT_MS, 1_000))
    // A partition keeps local.retention.bytes, one segment of overshoot and the active segment.
    const most = PARTITIONS * 4 * segmentBytes
    await until(() => stage.localBytes('data') <= most, Boolean, patience())
    const archived = rows.reduce((sum, row) => sum + row.segments, 0)
    if (segmentBytes > 2 * MiB && archived < SEGMENTS) throw new Error(`${archived} segments`)
    const local = (stage.localBytes('data') / MiB).toFixed(0)
    const cut = `segments of ${(segmentBytes / MiB).toFixed(1)} MiB`
    return [undefined, `${cut}, ${archived} after merges in the bucket, ${local} MiB on disk`]
  })

  await step('a replay by KafkaJS', async () => {
    const bytes = (): Promise<number> => metric(broker, 'stratalog_store_bytes_total', 'down')
    const before = await bytes()
    expectSame(await replay(broker.bootstrap, TOPIC), acknowledged)
    const down = (await bytes()) - before
    if (down < storyBytes / 2) throw new Error(`only ${down} bytes came from the store`)
    return [undefined, `identical, ${(down / MiB).toFixed(0)} MiB of it from the store`]
  })

  await step('tier verify, once orphans of the kills are gone', async () => {
    let orphansMost = 0
    await until(
      async () => {
        const { findings } = await verifyBucket(place, '--names')
        const bad = findings.filter(({ fault }) => fault !== 'orphaned')
        if (bad.length > 0) throw new Error(JSON.stringify(bad))
        orphansMost = Math.max(orphansMost, findings.length)
        return findings.length === 0
      },
      Boolean,
      patience(LIMIT_MS),
    )
    const { findings, segments: whole } = await verifyBucket(place)
    if (findings.length > 0) throw new Error(JSON.stringify(findings))
    return [undefined, `0 findings in ${whole} segments, ${orphansMost} orphans before`]
  })

  await step('the broker is lost, another is built from the bucket', async () => {
    const offsets = acknowledged.map(({ records }) => Math.floor(records / 2))
    const before = await snapshots()
    await commitOffsets(broker.bootstrap, GROUP, TOPIC, offsets)
    await until(async () => (await snapshots()) !== before, Boolean, patience())
    await until(hasOffsetsInMoment, Boolean, patience())
    const settings = await settingsOf(broker.bootstrap, TOPIC, Object.keys(SETTINGS))
    await broker.stop('SIGKILL')
    fs.rmSync(join(stage.directory, 'data'), { recursive: true })

    const words = ['--data-dir', join(stage.directory, 'again'), '--store', place.store]
    await runOrThrow(['tier', 'restore', ...words], place.environment)
    const again = await stage.broker('again', place)
    await again.start()
    const read = acknowledged.map(({ records }) => records)
    expectSame(await replay(again.bootstrap, TOPIC, read), acknowledged)
    expectSame(await committedOffsets(again.bootstrap, GROUP, TOPIC), offsets)
    expectSame(await settingsOf(again.bootstrap, TOPIC, Object.keys(SETTINGS)), settings)
    await stopCleanly(again)
    return [
      undefined,
      `its replay is identical, offsets ${offsets.join('/')} and settings are back`,
    ]
  })
}

try {
  await runSteps(await stage.broker('data', place))
  console.log(`${name}: ${((performance.now() - begun) / 1000).toFixed(0)} s`)
} finally {
  await stage.close()
}
