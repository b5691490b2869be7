// Benchmarks tiered storage: throughput against the plain AWS SDK, reads from a store with 60 ms
// latency, and the effect of uploads and cold reads on producers.
import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../support/wait.ts'
import { measure } from '../bench.ts'
import type { Bench, Row } from '../bench.ts'
import { cpuSeconds, residentMib, run } from '../process.ts'
import { atLeast, atMost, medianFigures } from '../report.ts'
import type { Figures } from '../report.ts'
import { startOurs } from '../targets/ours.ts'
import { ROOT, STRATALOG } from '../targets/target.ts'
import type { Target } from '../targets/target.ts'
import { measureSdkBaseline, startStore, type BenchStore } from '../tier/store.ts'

const SEGMENT_MIB = 64
const TOPIC = {
  partitions: 1,
  ackAfter: 'write' as const,
  settings: {
    'remote.storage.enable': 'true',
    'remote.log.copy.disable': 'true',
    'local.retention.bytes': '1',
    'segment.bytes': String(SEGMENT_MIB * 1024 * 1024),
  },
}
const SETTINGS = {
  'cache.bytes': String(128 * 1024 * 1024),
  'tier.check.interval.ms': '50',
  'log.retention.check.interval.ms': '200',
  'tier.cache.bytes': '0',
}
const DEADLINE_MS = 120_000

/** Starts a broker that archives to `store` with short check intervals. */
export const startTiered = (
  bench: Bench,
  store: BenchStore,
  directory?: string,
  more: Readonly<Record<string, string>> = {},
): Promise<Target> =>
  startOurs({
    parent: bench.plan.parent,
    settings: { ...SETTINGS, ...more, 'store.url': store.url },
    ...(directory === undefined ? {} : { directory }),
  })

/** Writes about `mib` MiB to a topic that is not archived yet. */
export async function fill(
  bench: Bench,
  target: Target,
  topic: string,
  mib: number,
  settings: Readonly<Record<string, string>> = {},
): Promise<void> {
  await target.makeTopic({ ...TOPIC, name: topic, settings: { ...TOPIC.settings, ...settings } })
  for (let done = 0; done < mib;) {
    const load = { topic, connections: 4, seconds: 1, warmup: 0, rate: 10_000 }
    const { result } = await measure(bench, target, 'produce', load)
    done += (result.mib_per_s ?? 0) * (result.seconds ?? 0)
  }
}

const segmentsHere = (target: Target): number =>
  readdirSync(`${target.directory}/topics`, { recursive: true })
    .map(String)
    .filter((name) => name.endsWith('.seg')).length

/** Enables or disables archiving for a topic. */
async function setCopying(target: Target, topic: string, isOn: boolean): Promise<void> {
  const words = ['topic', 'alter', topic, '--bootstrap', `127.0.0.1:${String(target.port)}`]
  await run([STRATALOG, ...words, '--config', `remote.log.copy.disable=${String(!isOn)}`], ROOT)
}

/** Archives a topic until only its tail is local. Returns the seconds and bytes. */
export async function archive(
  target: Target,
  topic: string,
): Promise<{ readonly seconds: number; readonly mb: number; readonly cpuPer100Mb: number }> {
  const segments = segmentsHere(target) - 1
  const cpu = cpuSeconds(target.pid) ?? 0
  const began = performance.now()
  await setCopying(target, topic, true)
  await until(() => segmentsHere(target) <= 2, Boolean, { limitMs: DEADLINE_MS, everyMs: 50 })
  const seconds = (performance.now() - began) / 1000
  const mb = (segments * SEGMENT_MIB * 1024 * 1024) / 1e6
  const cpuPer100Mb = ((cpuSeconds(target.pid) ?? 0) - cpu) / (mb / 100)
  return { seconds, mb, cpuPer100Mb }
}

/** Compares archive and replay throughput on a local S3 server with the plain SDK. */
export const tierThroughput: Row = {
  name: 'tier-local',
  title: 'archive and replay on a local S3 server, against the SDK alone',
  run: async (bench) => {
    const mib = bench.plan.isQuick ? 256 : 1024
    const store = await startStore(0)
    const target = await startTiered(bench, store)
    await fill(bench, target, 'bench-tier', mib)
    const up = await archive(target, 'bench-tier')
    await target.stop()
    const again = await startTiered(bench, store, target.directory)
    const load = { topic: 'bench-tier', seconds: 60, maxBytes: 4 * 1024 * 1024, depth: 1 }
    const { figures } = await measure(bench, again, 'fetch', load)
    await again.stop()
    await target.remove()
    const written = await measureSdkBaseline(store, 'write', mib)
    const read = await measureSdkBaseline(store, 'read', mib)
    await store.stop()
    const upMbPerS = up.mb / up.seconds
    const downMbPerS = figures.mibPerS * 1.048576
    bench.say(
      `  up ${upMbPerS.toFixed(0)} of ${written.mbPerS.toFixed(0)} MB/s, ` +
        `down ${downMbPerS.toFixed(0)} of ${read.mbPerS.toFixed(0)} MB/s`,
    )
    return {
      figures: { ours: { ...figures, perSecond: figures.mibPerS } },
      checks: [
        atLeast('archived, of the SDK alone', upMbPerS / written.mbPerS, 0.7, '%'),
        atMost('CPU for 100 MB up', up.cpuPer100Mb, 0.2, 's'),
        atLeast('replayed, of the SDK alone', downMbPerS / read.mbPerS, 0.7, '%'),
      ],
    }
  },
}

const ENCRYPTED = { 'encryption.key': '07'.repeat(32), 'encryption.disk.enable': 'false' }

/** Archives and replays one topic on a new store. */
async function roundTrip(
  bench: Bench,
  settings: Readonly<Record<string, string>>,
): Promise<{ readonly up: Figures; readonly down: Figures }> {
  const store = await startStore(0)
  const target = await startTiered(bench, store, undefined, settings)
  await fill(bench, target, 'bench-tier', bench.plan.isQuick ? 256 : 1024)
  const { mb, seconds, cpuPer100Mb } = await archive(target, 'bench-tier')
  await target.stop()
  const again = await startTiered(bench, store, target.directory, settings)
  const load = { topic: 'bench-tier', seconds: 60, maxBytes: 4 * 1024 * 1024, depth: 1 }
  const { figures: down } = await measure(bench, again, 'fetch', load)
  await again.stop()
  await target.remove()
  await store.stop()
  const up = { ...down, mibPerS: mb / 1.048576 / seconds, cpuMsPerMib: cpuPer100Mb * 10.48576 }
  return { up, down }
}

/** Compares uploads and replays with and without encryption of the bucket, in alternating runs. */
export const tierEncrypted: Row = {
  name: 'tier-encrypted',
  title: 'archive and replay with an encrypted bucket, against plaintext',
  run: async (bench) => {
    const rounds: Record<'plain' | 'encrypted', Awaited<ReturnType<typeof roundTrip>>>[] = []
    while (rounds.length < bench.plan.rounds) {
      rounds.push({
        plain: await roundTrip(bench, {}),
        encrypted: await roundTrip(bench, ENCRYPTED),
      })
    }
    const text = ({ mibPerS, cpuMsPerMib }: Figures): string =>
      `${mibPerS.toFixed(0)} MiB/s at ${cpuMsPerMib?.toFixed(2) ?? '?'} ms of CPU per MiB`
    const checks = (['up', 'down'] as const).map((way) => {
      const plain = medianFigures(rounds.map((round) => round.plain[way]))
      const encrypted = medianFigures(rounds.map((round) => round.encrypted[way]))
      bench.say(`  ${way}: ${text(encrypted)}; plaintext ${text(plain)}`)
      return atLeast(`${way}, of plaintext`, encrypted.mibPerS / plain.mibPerS, 0.85, '%')
    })
    const replay = medianFigures(rounds.map(({ encrypted }) => encrypted.down))
    return { figures: { ours: { ...replay, perSecond: replay.mibPerS } }, checks }
  },
}

const FAR_MS = 60

/** Reading from a store that takes 60 ms for every request. */
export const tierHighLatency: Row = {
  name: 'tier-far',
  title: `replay of one partition, ${String(FAR_MS)} ms a request`,
  run: async (bench) => {
    const mib = bench.plan.isQuick ? 256 : 1024
    const store = await startStore(FAR_MS)
    const target = await startTiered(bench, store)
    await fill(bench, target, 'bench-tier', mib)
    await archive(target, 'bench-tier')
    await target.stop()
    const replays: Figures[] = []
    const firsts: Figures[] = []
    for (let round = 0; round < bench.plan.rounds; round++) {
      const again = await startTiered(bench, store, target.directory)
      const sequential = { topic: 'bench-tier', seconds: 60, maxBytes: 4 * 1024 * 1024, depth: 1 }
      replays.push((await measure(bench, again, 'fetch', sequential)).figures)
      await again.stop()
      const other = await startTiered(bench, store, target.directory)
      const to = Math.floor((mib / 2) * 1024 * 8)
      const random = { topic: 'bench-tier', to, maxBytes: 4096, depth: 1, seconds: 2 }
      firsts.push((await measure(bench, other, 'random', random)).figures)
      await other.stop()
    }
    await target.remove()
    await store.stop()
    const replay = medianFigures(replays)
    const first = medianFigures(firsts)
    return {
      figures: { ours: { ...replay, p50Us: first.p50Us, p99Us: first.p99Us } },
      checks: [
        atLeast('replayed', replay.mibPerS * 1.048576, 300, 'MB/s'),
        atMost('cold first byte, of the latency', first.p50Us / 1000 / FAR_MS, 2.2, 'x'),
      ],
    }
  },
}

const READERS = 16

/** Each burner uses half a core. Together they match the uploads, store and readers. */
const BURNERS = 2

/** Runs `work` while the burner processes load the CPU. */
async function besideBurners<T>(seconds: number, work: () => Promise<T>): Promise<T> {
  const words = ['nice', '-n', '19', process.execPath, 'test/bench/tier/burn.ts', String(seconds)]
  const burning = Array.from({ length: BURNERS }, () => run(words, ROOT))
  const result = await work()
  await Promise.all(burning)
  return result
}

/**
 * Measures producers during uploads and 16 cold reads. Any CPU load delays threads, so the baseline
 * runs next to processes that only burn CPU.
 */
export const tierInterference: Row = {
  name: 'tier-beside',
  title: `producing beside uploads and ${String(READERS)} cold readers`,
  run: async (bench) => {
    const store = await startStore(0)
    const target = await startTiered(bench, store)
    await fill(bench, target, 'bench-old', bench.plan.isQuick ? 256 : 1024)
    await archive(target, 'bench-old')
    await target.makeTopic({ name: 'bench-new', partitions: 1, ackAfter: 'write' })
    const load = { topic: 'bench-new', connections: 4, depth: 4, rate: 2000 }
    const alone: Figures[] = []
    const burned: Figures[] = []
    const beside: Figures[] = []
    let heldMib = 0
    for (let round = 0; round < bench.plan.rounds; round++) {
      // More than can be archived while the producers are measured.
      const uploaded = `bench-up-${String(round)}`
      await fill(bench, target, uploaded, bench.plan.isQuick ? 128 : 1024)
      alone.push((await measure(bench, target, 'produce', load)).figures)
      const whole = bench.plan.seconds + bench.plan.warmup + 1
      const loaded = await besideBurners(whole, () => measure(bench, target, 'produce', load))
      burned.push(loaded.figures)
      const before = residentMib(target.pid) ?? 0
      const seconds = bench.plan.seconds + 3
      const cold = { topic: 'bench-old', connections: READERS, loop: true, rate: 64 }
      const reading = { ...cold, depth: 1, maxBytes: 1 << 20 }
      const quiet = await measure(bench, target, 'fetch', { ...reading, seconds: 2 })
      heldMib = Math.max(heldMib, (quiet.figures.loadedMib ?? 0) - before)
      await setCopying(target, uploaded, true)
      const readers = measure(bench, target, 'fetch', { ...reading, seconds })
      await sleep(1000)
      const both = await measure(bench, target, 'produce', load)
      beside.push(both.figures)
      await readers
      await setCopying(target, uploaded, false)
    }
    await target.remove()
    await store.stop()
    const [baseline, contended] = [medianFigures(alone), medianFigures(beside)]
    const busy = medianFigures(burned)
    bench.say(
      `  p99 ${baseline.p99Us.toFixed(0)} µs alone, ${busy.p99Us.toFixed(0)} on a busy machine, ` +
        `${contended.p99Us.toFixed(0)} beside uploads and readers`,
    )
    return {
      figures: { ours: contended },
      checks: [
        atLeast('throughput, of without', contended.perSecond / baseline.perSecond, 0.7, '%'),
        atMost('p99, of without', contended.p99Us / baseline.p99Us, 1.5, 'x'),
        atMost('p99, of a machine as busy', contended.p99Us / busy.p99Us, 1.5, 'x'),
        atMost('memory of the readers', heldMib, 64, 'MiB'),
      ],
    }
  },
}
