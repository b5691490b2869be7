// Compares the gateway's archive reads with the plain AWS SDK, and its Durable Streams API with the
// file-backed reference server.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Bench, Row } from '../bench.ts'
import { bodyFile, loadHttp } from '../load/http-client.ts'
import { makeDirectory, makeProgramDirectory, removeDirectory, run, start } from '../process.ts'
import { medianFigures } from '../report.ts'
import type { Figures } from '../report.ts'
import { startBroker } from '../targets/gateway.ts'
import type { HttpTarget } from '../targets/gateway.ts'
import { ROOT, STRATALOG } from '../targets/target.ts'
import { measureSdkBaseline, startStore } from '../tier/store.ts'
import { archive, fill, startTiered } from './tier.ts'

const MiB = 1024 * 1024

/** A gateway without brokers knows topics from the newest snapshot in the bucket. */
const SNAPSHOTS = { 'tier.snapshot.interval.ms': '100' }
const READERS = 4
const READ_BYTES = 8 * MiB

/** Cold reads through a gateway that has a bucket and no brokers. */
export const coldGateway: Row = {
  name: 'gateway-cold',
  title: `an archive over HTTP, ${String(READERS)} readers, against the SDK alone`,
  run: async (bench) => {
    const mib = bench.plan.isQuick ? 256 : 1024
    const store = await startStore(0)
    const target = await startTiered(bench, store, undefined, SNAPSHOTS)
    await fill(bench, target, 'bench-cold', mib)
    await archive(target, 'bench-cold')
    await sleep(1_000)
    await target.remove()
    const all: Figures[] = []
    const alone: number[] = []
    for (let round = 0; round < bench.plan.rounds; round++) {
      const { running, match } = await start(
        [STRATALOG, 'gateway', '--store', store.url, '--http', '127.0.0.1:0'],
        { ready: /http=[^\s:]+:(\d+)/, cwd: ROOT },
      )
      // Reads of this size bypass the gateway's cache.
      const query = `format=batch&offset=0&maxBytes=${String(READ_BYTES)}`
      const path = `/v1/topics/bench-cold/partitions/0/records?${query}`
      const port = Number(match[1])
      all.push(await loadHttp(bench, { method: 'GET', port, path, connections: READERS }))
      await running.stop()
      alone.push((await measureSdkBaseline(store, 'read', mib)).mbPerS / 1.048576)
    }
    await store.stop()
    const ours = medianFigures(all)
    const limit = alone.toSorted((a, b) => a - b)[Math.floor(alone.length / 2)] ?? NaN
    bench.say(`  ${ours.mibPerS.toFixed(0)} of ${limit.toFixed(0)} MiB/s`)
    const value = ours.mibPerS / limit
    const check = { what: 'of the SDK alone', bound: 'least', limit: 0.7, unit: '%' } as const
    return { figures: { ours }, checks: [{ ...check, value }] }
  },
}

const REFERENCE = '@durable-streams/server@0.3.7'
const STREAM = '/v1/stream/bench'
const HISTORY_MIB = 64

async function startReference(bench: Bench, folder: string): Promise<HttpTarget> {
  const directory = makeDirectory(bench.plan.parent)
  const { running, match } = await start(
    [
      ...[process.execPath, '--disable-warning=ExperimentalWarning'],
      'test/bench/targets/reference-streams.ts',
      ...[`${folder}/node_modules/@durable-streams/server/dist/index.js`, directory],
    ],
    { ready: /ready (\d+)/, cwd: ROOT },
  )
  const stop = async (): Promise<void> => {
    await running.stop()
    removeDirectory(directory)
  }
  return { http: Number(match[1]), kafka: 0, pid: running.pid, stop }
}

/** Appends of 1 KiB on 64 connections, and four readers at the beginning of 64 MiB. */
export const streamsPeer: Row = {
  name: 'gateway-streams',
  title: 'Durable Streams: appends of 1 KiB on 64 connections, against the reference server',
  run: async (bench) => {
    const folder = makeProgramDirectory()
    try {
      await run(['npm', 'install', '--prefix', folder, '--no-audit', '--no-fund', REFERENCE])
    } catch (error) {
      const skipped = `npm cannot install ${REFERENCE}: ${String(error).split('\n')[0] ?? ''}`
      return { figures: {}, checks: [], skipped }
    }
    const servers = [
      { name: 'reference', at: await startReference(bench, folder) },
      { name: 'ours', at: await startBroker(bench.plan.parent, 'node') },
    ]
    const headers = { 'content-type': 'application/octet-stream' }
    const record = bodyFile('x'.repeat(1024))
    const piece = new Uint8Array(MiB).fill(120)
    const appends = new Map<string, Figures[]>()
    const reads = new Map<string, Figures[]>()
    for (const { at } of servers) {
      const url = `http://127.0.0.1:${String(at.http)}${STREAM}`
      for (const name of ['-new', '-old']) await fetch(url + name, { method: 'PUT', headers })
      for (let i = 0; i < HISTORY_MIB; i++) {
        const response = await fetch(`${url}-old`, { method: 'POST', headers, body: piece })
        if (!response.ok) throw new Error(await response.text())
      }
    }
    for (let round = 0; round < bench.plan.rounds; round++) {
      for (const { name, at } of servers) {
        const load = { port: at.http, path: `${STREAM}-new`, headers, connections: 64 }
        const appended = await loadHttp(bench, { ...load, bodyFile: record })
        appends.set(name, [...(appends.get(name) ?? []), appended])
        const past = { port: at.http, path: `${STREAM}-old?offset=-1`, connections: READERS }
        const read = await loadHttp(bench, { ...past, method: 'GET' })
        reads.set(name, [...(reads.get(name) ?? []), read])
      }
    }
    for (const { at } of servers) await at.stop()
    const median = (all: typeof appends, name: string): Figures =>
      medianFigures(all.get(name) ?? [])
    const [append, read] = [median(appends, 'ours'), median(reads, 'ours')]
    const [other, otherRead] = [median(appends, 'reference'), median(reads, 'reference')]
    bench.say(
      `  appends ${append.perSecond.toFixed(0)}/s, reference ${other.perSecond.toFixed(0)}/s; ` +
        `read ${read.mibPerS.toFixed(0)} MiB/s, reference ${otherRead.mibPerS.toFixed(0)}`,
    )
    const times = { bound: 'least', unit: 'x' } as const
    return {
      figures: { ours: append },
      checks: [
        { ...times, what: 'appends', value: append.perSecond / other.perSecond, limit: 10 },
        { ...times, what: 'reading', value: read.mibPerS / otherRead.mibPerS, limit: 3 },
      ],
    }
  },
}
