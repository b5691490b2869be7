// Restores one bucket many times from an S3 server that fails a tenth of the requests, half of them
// after their effect. Each restore is killed once, and repeated with the same directory. Its report
// and its broker's records, groups and table must equal those of a clean restore.
//   node test/lanes/restore/interrupted.ts [--rounds N] [--seed S]
import { deepStrictEqual, ok } from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { RAFT_DIRECTORY } from '../../../src/cluster/raft/stored-log.ts'
import { forEachConcurrent } from '../../../src/flow/for-each.ts'
import { listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { startFakeS3 } from '../../fakes/s3-server.ts'
import { freePort } from '../../support/ports.ts'
import { bucketProblems } from '../../simulator/restore/checks.ts'
import { readContents, type Contents } from '../../simulator/restore/contents.ts'
import { stateProblems } from '../../simulator/restore/drill.ts'
import { create, drawLayout, type Layout } from '../../simulator/restore/layout.ts'
import { Pipeline } from '../../simulator/restore/pipeline.ts'
import { persist } from '../../simulator/restore/fixture.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { BrokerProcess } from '../support/durability.ts'
import { Processes, SMALL_BROKER, httpAt } from './processes.ts'

const KEYS = { accessKeyId: 'access-for-tests', secretAccessKey: 'secret-for-tests' }
const ENVIRONMENT = {
  AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
  AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
}
const DISKLESS = { 'storage.mode': 'bucket', 'tier.upload.max.lag.ms': '600000' }

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '2' }, seed: { type: 'string', default: '1' } },
})
const prng = new Prng(Number(values.seed))
const directory = newFolder('interrupted')
const drawn = drawLayout(prng, {
  recordBytes: [0, 2000],
  segmentBytes: [1 << 20],
  uploadLagsMs: [1000, 4000],
  snapshotIntervalsMs: [1000],
  pausesMs: [300],
})
const layout: Layout = {
  ...drawn,
  topicSettings: { ...drawn.topicSettings, orders: DISKLESS, invoices: DISKLESS, jobs: DISKLESS },
}
const site = new Processes(directory, prng, layout.brokerSettings)

/** Runs a pipeline, kills its broker, and returns the objects of the bucket. */
async function lostCluster(): Promise<Map<string, Uint8Array>> {
  await site.found(1)
  await create(site, { ...layout, brokers: 1 })
  const first = new Pipeline(site, layout)
  first.start()
  await persist(site, () => first.checkFlow()).finally(() => first.stop())
  // A busy machine may record no moment under load, so the cut catches up in a pause.
  await site.untilCut(Math.max(...first.commits.map(({ startedMs }) => startedMs)))
  const second = new Pipeline(site, layout, first)
  second.start()
  await site.sleep(layout.cutAgeMsMax)
  await site.close()
  await second.stop()
  const store = await openObjectStore(`file://${directory}/bucket`, {})
  const objects = new Map<string, Uint8Array>()
  for await (const { key } of listAll(store, ''))
    objects.set(key, must(await store.get(key), 'An object').bytes)
  await store.close()
  return objects
}

interface Result {
  readonly report: unknown
  readonly contents: Contents
  readonly requests: number
  readonly failures: number
}

/** Restores a copy of the bucket. `killAt` is the number of a request, or a step without any. */
async function restore(
  objects: ReadonlyMap<string, Uint8Array>,
  killAt: number | 'metadata' | null,
): Promise<Result> {
  const dataDir = join(directory, 'restored')
  const counts = { requests: 0, failures: 0 }
  let fails = (): 'before' | 'after' | null => null
  const server = await startFakeS3({ ...KEYS, fails: () => fails() })
  const url = `s3://bucket?endpoint=${server.endpoint}&region=us-east-1&pathStyle=true`
  const settings = Object.entries(SMALL_BROKER).flatMap((pair) => ['--set', pair.join('=')])
  const options = { flags: ['--store', url, ...settings], environment: ENVIRONMENT }
  const broker = new BrokerProcess(dataDir, await freePort(), [], options)
  const words = ['tier', 'restore', '--json', '--store', url, '--data-dir', dataDir]
  const run = () =>
    promisify(execFile)(LAUNCHER, words, { env: { ...process.env, ...ENVIRONMENT } })
  try {
    const store = await openObjectStore(url, ENVIRONMENT)
    await forEachConcurrent(objects, 8, async (object) => void (await store.put(...object)))
    await store.close()
    const first = run()
    fails = () => {
      if (++counts.requests === killAt) first.child.kill('SIGKILL')
      if (killAt === null || !prng.chance(0.1)) return null
      counts.failures++
      return prng.chance(0.5) ? 'before' : 'after'
    }
    if (killAt !== null) {
      const watch = setInterval(() => {
        if (existsSync(join(dataDir, RAFT_DIRECTORY))) first.child.kill('SIGKILL')
      }, 1)
      const ending = await first.catch((error: unknown) => error)
      clearInterval(watch)
      ok(first.child.signalCode === 'SIGKILL', `The restore was not killed: ${String(ending)}`)
    }
    const { stdout, stderr } = await (killAt === null ? first : run())
    fails = () => null
    await broker.start()
    const contents = await persist(site, () => readContents(httpAt(broker.http)))
    const warnings = stderr.replaceAll(server.endpoint, '').split('\n').sort()
    return { report: [JSON.parse(stdout), warnings], contents, ...counts }
  } finally {
    await broker.stop('SIGKILL')
    await server.stop()
    rmSync(dataDir, { recursive: true, force: true })
  }
}

const tally = { passed: 0, failed: 0 }
try {
  const objects = await lostCluster()
  const clean = await restore(objects, null)
  const { logs, positions, accounts } = clean.contents
  deepStrictEqual(stateProblems(clean.contents, { layout, excused: new Set() }), [])
  ok(logs.get('invoices')?.length && positions.billing.some(Boolean), 'The cut has transactions')
  const records = [...logs.values()].flat().length
  console.info(`${objects.size} objects, ${records} records, ${clean.requests} requests`)
  for (let round = 1; round <= Number(values.rounds); round++) {
    // The first third of the requests only reads.
    const share = prng.chance(0.15) ? prng.float() / 3 : (1 + 1.9 * prng.float()) / 3
    const killAt = round % 5 === 2 ? 'metadata' : Math.ceil(share * clean.requests)
    try {
      const { report, contents, requests, failures } = await restore(objects, killAt)
      deepStrictEqual(report, clean.report)
      deepStrictEqual([...bucketProblems(logs, contents.logs)], [])
      deepStrictEqual([contents.positions, contents.accounts], [positions, accounts])
      console.info(`ok    killed at ${killAt}, and ${failures} of ${requests} requests failed`)
      tally.passed++
    } catch (error) {
      console.info(`FAIL  killed at ${killAt}:`, error)
      tally.failed++
    }
  }
} finally {
  if (site.errors.trim() !== '') console.info(site.errors)
  await site.close()
  removeFolder(directory)
}
console.info(`${tally.passed} passed, ${tally.failed} failed, 0 skipped`)
process.exit(tally.failed === 0 && tally.passed > 0 ? 0 : 1)
