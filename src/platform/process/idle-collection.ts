// Forces a garbage collection when the process goes idle after a burst of large requests. V8
// collects only on allocation, so an idle process would otherwise retain hundreds of MiB of request
// bodies indefinitely.
import { performance } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { MiB } from '../../base/units.ts'

const CHECK_INTERVAL_MS = 2_000
/** The highest event-loop utilisation that counts as idle. Timers alone can take 2 %. */
const BUSY_MAX = 0.05
/** The growth in external memory that justifies a collection pause of about 10 ms. */
const GROWTH_BYTES_MIN: number = 32 * MiB

/** Starts the periodic check, on Node only. The timer does not keep the process alive. */
export function collectWhenIdle(): void {
  if ('bun' in process.versions || 'deno' in process.versions) return
  let collect: (() => void) | null = null
  let last = performance.eventLoopUtilization()
  /** The lowest external memory usage since the last collection. */
  let baselineBytes = 0
  const check = (): void => {
    const now = performance.eventLoopUtilization()
    const { utilization } = performance.eventLoopUtilization(now, last)
    last = now
    // `process.memoryUsage` opens a file, and throws if no descriptor is free.
    const externalBytes = getHeapStatistics().external_memory
    baselineBytes = Math.min(baselineBytes, externalBytes)
    if (utilization > BUSY_MAX || externalBytes - baselineBytes < GROWTH_BYTES_MIN) return
    collect ??= loadGc()
    collect()
    baselineBytes = getHeapStatistics().external_memory
  }
  setInterval(check, CHECK_INTERVAL_MS).unref()
}

/** Returns V8's `gc` function. It is loaded lazily to keep startup fast. */
export function loadGc(): (options?: object) => void {
  setFlagsFromString('--expose-gc')
  return runInNewContext('gc') as () => void
}
