// Tests store failures: bad credentials, a missing or foreign bucket, ignored conditions, denied
// deletes, clock skew, an outage and a restore elsewhere. The broker must keep serving, log the
// cause once, and archive everything after the fix.
//   node test/lanes/tier-clouds/failures.ts azurite|fake-gcs-server|versitygw [part of a name]
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import type { StoreServerName } from '../../stores/server.ts'
import { until } from '../../support/wait.ts'
import type { BrokerProcess } from '../support/durability.ts'
import { Middlebox } from './middlebox.ts'
import { HashingProducer, replay } from './records.ts'
import {
  absentBucket,
  endpointOf,
  withoutConditions,
  withoutDelete,
  type Refusal,
} from './refusals.ts'
import {
  archivedEnds,
  patience,
  waitUntilVerified,
  createTopic,
  runOrThrow,
  Fixture,
  stopCleanly,
  type Environment,
  type BucketAccess,
} from './fixture.ts'

const TOPIC = 'orders'
const RECORDS = 40
const VALUE = 'v'.repeat(60_000)
const TIERED = { 'segment.bytes': 1 << 20, 'tier.upload.max.lag.ms': 1_000 }
/** The next offset of a short log after a restore. The gap prevents offset reuse. */
const RESTORED_FROM = 2_000_000_000
/** Time for which a failure continues after it is logged, to detect repeated log lines. */
const OBSERVE_MS = 3_000

const [, , storeName = 'azurite', wanted = ''] = process.argv
const name = storeName as StoreServerName
const isS3 = name !== 'azurite' && name !== 'fake-gcs-server'
const stage = await Fixture.open(name)
const box = new Middlebox(Number(endpointOf(stage.server).port))

/** The same bucket through the middlebox. */
async function through(prefix: string, refusal: Refusal | null): Promise<BucketAccess> {
  await box.down()
  box.rule = refusal?.rule ?? ((request) => request)
  const { origin } = endpointOf(stage.server)
  const { store, environment } = stage.place(prefix)
  const boxed = store.replace(origin, `http://127.0.0.1:${String(await box.up())}`)
  return { store: boxed, environment: refusal?.environment ?? environment }
}

async function started(data: string, place: BucketAccess): Promise<BrokerProcess> {
  const broker = await stage.broker(data, place)
  await broker.start()
  return broker
}

async function produce(broker: BrokerProcess, topic = TOPIC): Promise<void> {
  const lines = Array.from({ length: RECORDS }, (_, i) => `${String(i)} ${VALUE}\n`)
  await runOrThrow(['produce', topic, '--bootstrap', broker.bootstrap], {}, lines.join(''))
}

/** Consumes to the end and returns the record count. */
async function consume(broker: BrokerProcess, from: string, topic = TOPIC): Promise<number> {
  const args = ['consume', topic, '--from', from, '--until-end', '--bootstrap', broker.bootstrap]
  const out = await runOrThrow(args)
  return out.split('\n').length - 1
}

/** Produces records and checks the topic's total record count. */
async function produceAndCheck(broker: BrokerProcess, expected: number): Promise<void> {
  await produce(broker)
  const count = await consume(broker, 'start')
  if (count !== expected) throw new Error(`${count} records came back, not ${expected}`)
}

/** Counts the objects whose key matches `pattern`. */
async function objects({ store, environment }: BucketAccess, pattern: RegExp): Promise<number> {
  const opened = await openObjectStore(store, environment)
  try {
    const { objects: all } = await opened.list({ prefix: '', limit: 1_000 })
    return all.filter(({ key }) => pattern.test(key)).length
  } finally {
    await opened.close()
  }
}

/** Returns a broker's log lines at warning level or above. */
const warningsOf = (broker: BrokerProcess): string[] =>
  broker.errors.split('\n').filter((line) => /"level":"(warn|error|fatal)"/.test(line))

/** Requires exactly one warning, matching `pattern`, and no secret in the log. */
function expectOneWarning(broker: BrokerProcess, pattern: RegExp): string {
  const all = warningsOf(broker)
  const [first = ''] = all
  if (all.length !== 1 || !pattern.test(first)) {
    throw new Error(`expected one matching warning, got ${String(all.length)}: ${all.join('\n')}`)
  }
  const secrets = Object.values(stage.server.environment)
  const leaks = secrets.some((secret) => broker.errors.includes(secret))
  if (leaks || broker.errors.includes('sig=')) throw new Error('a secret is logged')
  return pattern.exec(first)?.[0] ?? ''
}

const waitForWarning = (broker: BrokerProcess, pattern: RegExp): Promise<boolean> =>
  until(() => warningsOf(broker).some((line) => pattern.test(line)), Boolean, patience())

/** Waits until the topic is archived up to `end`. */
async function waitForArchive(place: BucketAccess, end: number, topic = TOPIC): Promise<void> {
  let now = 0
  const condition = async (): Promise<boolean> => {
    now = await archivedEnds(place, topic)
    return now === end
  }
  await until(condition, Boolean, patience()).catch((cause: unknown) => {
    throw new Error(`${now} of ${end} records of ${topic} are archived`, { cause })
  })
}

/** Runs a broker with faulty bucket access, then checks that it recovers with correct access. */
async function failThenRecover(
  data: string,
  wrong: BucketAccess,
  pattern: RegExp,
): Promise<string> {
  const right = stage.place(data)
  const faulty = await started(data, wrong)
  await createTopic(faulty, TOPIC, TIERED)
  await produceAndCheck(faulty, RECORDS)
  await waitForWarning(faulty, pattern)
  await pause(OBSERVE_MS)
  await produceAndCheck(faulty, 2 * RECORDS)
  const warning = expectOneWarning(faulty, pattern)
  await stopCleanly(faulty)
  const healthy = await started(data, right)
  await produceAndCheck(healthy, 3 * RECORDS)
  await waitForArchive(right, 3 * RECORDS)
  await stopCleanly(healthy)
  return `"${warning}"; all is archived after the fix`
}

/** Environment that sets the wall clock back one hour without affecting timers. */
function hourBehind(): Environment {
  const args = ['-f', '-1h', 'printenv', 'LD_PRELOAD']
  const library = execFileSync('faketime', args, { encoding: 'utf8' }).trim()
  return { LD_PRELOAD: library, FAKETIME: '-1h', DONT_FAKE_MONOTONIC: '1' }
}

const scenarios: Record<string, () => Promise<string>> = {
  'wrong credentials': () => {
    const environment = stage.server.wrongEnvironment ?? {}
    const wrong = { store: stage.place('one').store, environment }
    return failThenRecover('one', wrong, /Cannot \w+ \w+:[^"]*(credentials|access denied)[^"]*/)
  },

  'no bucket': () => {
    const { store, environment } = stage.place('two')
    const wrong = { store: absentBucket(store), environment }
    return failThenRecover(
      'two',
      wrong,
      /Cannot \w+ \w+:[^"]*there is no such (bucket|container)[^"]*/,
    )
  },

  'a bucket of another cluster': async () => {
    const place = stage.place('taken')
    const other = await started('other', place)
    await until(async () => (await objects(place, /cluster\.json/)) > 0, Boolean, patience())
    await stopCleanly(other)
    return failThenRecover('three', place, /Cannot use \w+:[^"]*it belongs to cluster[^"]*/)
  },

  'a store that ignores conditions': async () => {
    const wrong = await through('four', await withoutConditions(name, stage.server))
    return failThenRecover('four', wrong, /Cannot archive to [^"]*ignores conditions[^"]*/)
  },

  'no permission to delete': async () => {
    const place = stage.place('five')
    const faulty = await started(
      'five',
      await through('five', await withoutDelete(name, stage.server)),
    )
    await createTopic(faulty, TOPIC, TIERED)
    await produceAndCheck(faulty, RECORDS)
    await waitForArchive(place, RECORDS)
    await runOrThrow(['topic', 'delete', TOPIC, '--bootstrap', faulty.bootstrap])
    const pattern = /Cannot delete \w+:[^"]*access denied[^"]*/
    await waitForWarning(faulty, pattern)
    await pause(OBSERVE_MS)
    await createTopic(faulty, TOPIC, TIERED)
    await produceAndCheck(faulty, RECORDS)
    await waitForArchive(place, RECORDS)
    const warning = expectOneWarning(faulty, pattern)
    const before = await objects(place, /\.seg$/)
    await stopCleanly(faulty)
    const healthy = await started('five', place)
    await until(async () => (await objects(place, /^gone\//)) === 0, Boolean, patience())
    const after = await objects(place, /\.seg$/)
    await stopCleanly(healthy)
    if (after >= before) throw new Error(`${after} segments stay of ${before}`)
    return `"${warning}"; ${before} segments before the fix, ${after} after`
  },

  'a clock that is an hour behind': async () => {
    const place = stage.place('six')
    const environment = { ...place.environment, ...hourBehind() }
    const faulty = await started('six', { ...place, environment })
    // libfaketime names these by the process id, and leaves them behind after an `exec`.
    const shared = ['sem.faketime_sem', 'faketime_shm'].map(
      (one) => `/dev/shm/${one}_${faulty.pid}`,
    )
    process.once('exit', () => {
      for (const path of shared) rmSync(path, { force: true })
    })
    await createTopic(faulty, TOPIC, TIERED)
    await produceAndCheck(faulty, RECORDS)
    const pattern = /Cannot \w+ \w+:[^"]*the clocks differ[^"]*/
    // The SDK corrects the clock skew from the store's response.
    await waitForArchive(place, RECORDS)
    const warning = expectOneWarning(faulty, pattern)
    await stopCleanly(faulty)
    return `"${warning}"; archived by the store's clock since`
  },

  'a store outage during writes': async () => {
    const place = stage.place('seven')
    const faulty = await started('seven', await through('seven', null))
    await createTopic(faulty, TOPIC, { ...TIERED, 'local.retention.bytes': 1 })
    await createTopic(faulty, 'steady', { ...TIERED, 'local.retention.bytes': 1 }, 3)
    await produceAndCheck(faulty, RECORDS)
    await waitForArchive(place, RECORDS)
    const producing = new HashingProducer(faulty.bootstrap, 'steady')
    const all = producing.run(24 << 20)
    await until(() => producing.acknowledgedBytes > 4 << 20, Boolean, patience(30_000, 5))
    await box.down()
    for (let i = 0; i < 2; i++) await produce(faulty)
    const pattern = /[^"]*cannot be reached[^"]*/
    await waitForWarning(faulty, pattern)
    await pause(OBSERVE_MS)
    const warning = expectOneWarning(faulty, pattern)
    await faulty.stop('SIGKILL')
    await faulty.start()
    await produce(faulty)
    await all
    const hot = await consume(faulty, String(RECORDS))
    if (hot !== 3 * RECORDS) throw new Error(`${hot} records are hot`)
    await box.up()
    await waitForArchive(place, 4 * RECORDS)
    const digests = producing.digests()
    const records = digests.reduce((sum, digest) => sum + digest.records, 0)
    await waitForArchive(place, records, 'steady')
    if ((await consume(faulty, 'start')) !== 4 * RECORDS) throw new Error('records are lost')
    const read = await replay(faulty.bootstrap, 'steady')
    if (JSON.stringify(read) !== JSON.stringify(digests)) throw new Error('the replay differs')
    await waitUntilVerified(place)
    await stopCleanly(faulty)
    return `"${warning}"; all is archived since it is back`
  },

  'a bucket that was restored elsewhere': async () => {
    const place = stage.place('eight')
    const old = await started('eight', place)
    await createTopic(old, TOPIC, TIERED)
    await produceAndCheck(old, RECORDS)
    await waitForArchive(place, RECORDS)
    await until(async () => (await objects(place, /^meta\//)) > 0, Boolean, patience())
    await pause(OBSERVE_MS)
    const args = ['--data-dir', `${stage.directory}/elsewhere`, '--store', place.store]
    await runOrThrow(['tier', 'restore', ...args], place.environment)
    const restored = await started('elsewhere', place)
    await produceAndCheck(restored, 2 * RECORDS)
    await produceAndCheck(old, 2 * RECORDS)
    await createTopic(old, 'another', TIERED)
    await produce(old, 'another')
    const pattern = /Cannot archive to [^"]*now runs there[^"]*/
    await waitForWarning(old, pattern)
    await runOrThrow(['topic', 'delete', TOPIC, '--bootstrap', old.bootstrap])
    await pause(OBSERVE_MS)
    const warning = expectOneWarning(old, pattern)
    await waitForArchive(place, RESTORED_FROM + RECORDS)
    await produceAndCheck(restored, 3 * RECORDS)
    await waitUntilVerified(place)
    if ((await archivedEnds(place, 'another')) > 0) throw new Error('it archives another topic')
    if (warningsOf(restored).length > 0) throw new Error(warningsOf(restored).join('\n'))
    await stopCleanly(old)
    await stopCleanly(restored)
    return `"${warning}"; the new life is intact`
  },
}

/** Returns the reason to skip a scenario on this store, or null. */
function skipReason(what: string): string | null {
  if (what === 'wrong credentials' && stage.server.wrongEnvironment === undefined) {
    return 'the store ignores credentials'
  }
  return what === 'a clock that is an hour behind' && !isS3 ? 'the store ignores clock skew' : null
}

try {
  for (const [what, run] of Object.entries(scenarios)) {
    if (!what.includes(wanted)) continue
    const reason = skipReason(what)
    if (reason === null) await stage.scene(what, run)
    else console.log(`skip ${name}: ${what}: ${reason}`)
    await stage.clear()
  }
} finally {
  await box.down()
  await stage.close()
}
