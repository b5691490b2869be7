// Benchmarks a broker's gateway: single-record requests against a bare Hono app, bulk requests, and
// delivery latency to thousands of clients.
import { setTimeout as pause } from 'node:timers/promises'
import { measure } from '../bench.ts'
import type { Bench, Row } from '../bench.ts'
import { encodeBatch } from '../load/frames.ts'
import { bodyFile, loadHttp } from '../load/http-client.ts'
import { medianFigures } from '../report.ts'
import type { Check, Figures } from '../report.ts'
import { startBareApp, startBroker } from '../targets/gateway.ts'
import type { Runtime } from '../targets/gateway.ts'

const RECORDS = '/v1/topics/bench/records'

const least = (what: string, value: number, limit: number, unit: string): Check => ({
  what,
  value,
  limit,
  unit,
  bound: 'least',
})

/** Runs `work` once for each round and returns the medians. */
async function rounds(bench: Bench, work: () => Promise<Figures>): Promise<Figures> {
  const all: Figures[] = []
  for (let round = 0; round < bench.plan.rounds; round++) all.push(await work())
  return medianFigures(all)
}

/** One record of 1 KiB a request on 256 connections, then the same at half of that rate. */
const single = (runtime: Runtime): Row => ({
  name: `gateway-single-${runtime}`,
  title: `1 KiB a request over HTTP on ${runtime}, 256 connections`,
  run: async (bench) => {
    const bare = await startBareApp(runtime)
    const ours = await startBroker(bench.plan.parent, runtime)
    const headers = { 'content-type': 'text/plain' }
    const load = { path: RECORDS, headers, connections: 256, bodyFile: bodyFile('x'.repeat(1024)) }
    // Warm up the JIT compiler of both servers.
    for (const { http: port } of [bare, ours]) await loadHttp(bench, { ...load, port })
    const figures: { readonly bare: Figures[]; readonly ours: Figures[] } = { bare: [], ours: [] }
    for (let round = 0; round < bench.plan.rounds; round++) {
      figures.bare.push(await loadHttp(bench, { ...load, port: bare.http }))
      figures.ours.push(await loadHttp(bench, { ...load, port: ours.http }))
    }
    const [limit, full] = [medianFigures(figures.bare), medianFigures(figures.ours)]
    const rate = Math.floor(full.perSecond / 2)
    const half = await rounds(bench, () => loadHttp(bench, { ...load, port: ours.http, rate }))
    const bareHalf = await rounds(bench, () => loadHttp(bench, { ...load, port: bare.http, rate }))
    await bare.stop()
    await ours.stop()
    bench.say(
      `  p99 at ${String(rate)}/s: ${half.p99Us.toFixed(0)} µs, bare ${bareHalf.p99Us.toFixed(0)}`,
    )
    return {
      figures: { bare: limit, ours: full },
      checks: [
        least('of a bare app', full.perSecond / limit.perSecond, 0.5, '%'),
        { ...least('p99 at half the load', half.p99Us / 1000, 10, 'ms'), bound: 'most' },
      ],
    }
  },
})

const LINES = 10_000

/** Lines of 100 bytes, ten thousand a request. */
const lines: Row = {
  name: 'gateway-lines',
  title: 'lines of 100 B over HTTP, 1 MB a request, 8 connections',
  run: async (bench) => {
    const { http: port, stop } = await startBroker(bench.plan.parent, 'node')
    const body = bodyFile(`${'x'.repeat(99)}\n`.repeat(LINES))
    const headers = { 'content-type': 'application/x-ndjson' }
    const load = { port, path: RECORDS, headers, connections: 8, bodyFile: body }
    const ours = await rounds(bench, () => loadHttp(bench, load))
    await stop()
    const checks = [least('records', ours.perSecond * LINES, 500_000, '/s')]
    return { figures: { ours }, checks }
  },
}

/** Whole record batches as bodies, against the same batches by the Kafka protocol. */
const batches: Row = {
  name: 'gateway-batches',
  title: 'record batches of 1 MiB as bodies, against Produce requests',
  run: async (bench) => {
    const target = await startBroker(bench.plan.parent, 'node')
    const batch = { records: 9000, bytes: 100 }
    const headers = { 'content-type': 'application/vnd.stratalog.batch' }
    const body = bodyFile(encodeBatch(batch))
    const path = `${RECORDS}?partition=0`
    const load = { port: target.http, path, headers, connections: 8, bodyFile: body }
    const kafka = { port: target.kafka, pid: target.pid }
    const by: { readonly http: Figures[]; readonly kafka: Figures[] } = { http: [], kafka: [] }
    for (let round = 0; round < bench.plan.rounds; round++) {
      by.http.push(await loadHttp(bench, load))
      const kafkaLoad = { ...batch, topic: 'bench', connections: 4, depth: 2 }
      by.kafka.push((await measure(bench, kafka, 'produce', kafkaLoad)).figures)
    }
    await target.stop()
    const [ours, other] = [medianFigures(by.http), medianFigures(by.kafka)]
    const checks = [least('of Produce requests', ours.perSecond / other.perSecond, 0.5, '%')]
    return { figures: { ours }, checks }
  },
}

const SUBSCRIBERS = 5_000
const EVENTS_PER_S = 10

/** Thousands of clients of one partition. */
const events: Row = {
  name: 'gateway-events',
  title: `server-sent events to ${String(SUBSCRIBERS)} clients, ${String(EVENTS_PER_S)} a second`,
  run: async (bench) => {
    const { http: port, stop } = await startBroker(bench.plan.parent, 'node')
    const load = { port, path: '/v1/topics/bench/tail', connections: SUBSCRIBERS, events: true }
    const ours = await rounds(bench, async () => {
      let isOver = false
      const publishing = (async (): Promise<void> => {
        for (let dueMs = performance.now(); !isOver; dueMs += 1000 / EVENTS_PER_S) {
          const body = String(performance.timeOrigin + performance.now())
          const headers = { 'content-type': 'text/plain' }
          const url = `http://127.0.0.1:${String(port)}${RECORDS}`
          const response = await fetch(url, { method: 'POST', headers, body })
          await response.arrayBuffer()
          await pause(Math.max(0, dueMs + 1000 / EVENTS_PER_S - performance.now()))
        }
      })()
      const figures = await loadHttp(bench, { ...load, method: 'GET', warmup: 4 })
      isOver = true
      await publishing
      return figures
    })
    await stop()
    const checks: Check[] = [
      { ...least('p99', ours.p99Us / 1000, 150, 'ms'), bound: 'most' },
      least('events', ours.perSecond, 0.9 * SUBSCRIBERS * EVENTS_PER_S, '/s'),
    ]
    return { figures: { ours }, checks }
  },
}

/** The rows. */
export const gatewayRows: readonly Row[] = [single('node'), single('bun'), lines, batches, events]
