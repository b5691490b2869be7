// Process metrics: CPU time, memory, garbage collection and event-loop delay. The delay is measured
// with a plain timer, because monitorEventLoopDelay differs between runtimes. Node reports the
// whole tick interval, Bun only the excess, and Deno a thousandth of it.
import { PerformanceObserver } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import type { Telemetry } from '../../ports/telemetry.ts'
import { RUNTIME } from '../process/runtime.ts'
import { LongTurns, observers } from './long-turns.ts'

/** The sampling interval of the event-loop delay. */
const TICK_MS = 20
const HAS_THREAD_TIME = RUNTIME === 'node' && Object.hasOwn(process, 'threadCpuUsage')

/** Bucket bounds in seconds. They start at 1 ms, which is normal timer jitter. */
const DELAY_BUCKETS_S = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

/** Telemetry with a hook for refreshing values before a scrape. */
export interface ScrapedTelemetry extends Telemetry {
  /** Calls `run` before every scrape. */
  onScrape(run: () => void): void
}

/** Registers the process metrics. Returns a function that stops the measurements. */
export function watchProcess(telemetry: ScrapedTelemetry): () => void {
  watchResources(telemetry)
  const stops = [watchEventLoop(telemetry), watchCollections(telemetry)]
  return () => {
    for (const stop of stops) stop()
  }
}

function watchResources(telemetry: ScrapedTelemetry): void {
  const cpu = (mode: string): { value: number } =>
    telemetry.counter('process_cpu_seconds_total', 'Processor time used, by mode.', { mode })
  const user = cpu('user')
  const system = cpu('system')
  let memory = process.memoryUsage()
  telemetry.onScrape(() => {
    const used = process.cpuUsage()
    user.value = used.user / 1e6
    system.value = used.system / 1e6
    try {
      memory = process.memoryUsage()
    } catch {
      // It needs a free file descriptor. The other metrics show the shortage.
    }
  })
  const startS = Math.round(performance.timeOrigin) / 1000
  telemetry.gauge(
    'process_start_time_seconds',
    'Start time of the process since the Unix epoch.',
    () => startS,
  )
  telemetry.gauge(
    'process_resident_memory_bytes',
    'Resident memory size of the process.',
    () => memory.rss,
  )
  telemetry.gauge('stratalog_heap_bytes', 'JavaScript heap and buffer memory, by kind.', () => [
    [{ kind: 'used' }, memory.heapUsed],
    [{ kind: 'reserved' }, memory.heapTotal],
    [{ kind: 'external' }, memory.external],
    [{ kind: 'array_buffers' }, memory.arrayBuffers],
  ])
}

function watchEventLoop(telemetry: Telemetry): () => void {
  const delay = telemetry.histogram(
    'stratalog_event_loop_delay_seconds',
    'Delay of a short timer, which shows how long the thread was blocked.',
    DELAY_BUCKETS_S,
  )
  const turns = new LongTurns(telemetry)
  observers.add(turns)
  let [last, lastCpuMs] = [performance.now(), cpuMs()]
  const timer = setInterval(() => {
    const [now, nowCpuMs] = [performance.now(), cpuMs()]
    const lateMs = Math.max(0, now - last - TICK_MS)
    delay.observe(lateMs / 1000)
    turns.tick(now, { lateMs, cpuMs: nowCpuMs - lastCpuMs })
    last = now
    lastCpuMs = nowCpuMs
  }, TICK_MS)
  timer.unref()
  return () => {
    observers.delete(turns)
    clearInterval(timer)
  }
}

/** The CPU time of this thread, or of the process if the runtime cannot tell. */
function cpuMs(): number {
  const { user, system } = HAS_THREAD_TIME ? process.threadCpuUsage() : process.cpuUsage()
  return (user + system) / 1000
}

/** Maps V8's garbage collection flags to label values. */
const COLLECTIONS: readonly (readonly [bit: number, kind: string])[] = [
  [1, 'minor'],
  [2, 'minor'],
  [4, 'major'],
  [8, 'incremental'],
  [16, 'weak'],
]

/** Records garbage collection pauses. Only Node reports them, so other runtimes omit the metric. */
function watchCollections(telemetry: Telemetry): () => void {
  if (RUNTIME !== 'node') return () => undefined
  const histogramOf = (kind: string): { observe(value: number): void } =>
    telemetry.histogram(
      'stratalog_gc_seconds',
      'Garbage collection pauses. Node only.',
      [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1],
      { kind },
    )
  const byBit = new Map(COLLECTIONS.map(([bit, kind]) => [bit, histogramOf(kind)]))
  const observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = (entry as { detail?: { kind?: number } }).detail ?? {}
      byBit.get(kind ?? 0)?.observe(entry.duration / 1000)
    }
  })
  observer.observe({ entryTypes: ['gc'] })
  return () => observer.disconnect()
}
