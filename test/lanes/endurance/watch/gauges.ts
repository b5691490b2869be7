// Measures the resources of the site. Memory and descriptors are those of the processes that no
// fault restarts.
import { readFile, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { MiB } from '../../../../src/base/units.ts'
import { cpuSeconds, residentMib } from '../../../bench/process.ts'
import { SURVIVORS } from '../faults.ts'
import { EAST, WEST, type Fixture } from '../fixture.ts'

/** The audit files take longer than a run to fill their smallest retention, so that judges them. */
export const AUDIT = 'Audit files, MiB'
/** Tells a machine that slows down from a product that does. It excuses no other quantity. */
export const MACHINE = 'A fixed job, µs'
/** Tells a run that lacks CPU, in which every wait is long. It excuses nothing either. */
export const IDLE = 'Idle time, %'
const JOB = JSON.stringify(Array.from({ length: 2000 }, (_, id) => ({ id, text: `item ${id}` })))
const HEAP = /^stratalog_heap_bytes\{kind="(used|external)"\} (\d+)/gm

/** Values by quantity and then by subject, such as `gauges['Memory, MiB']['east-3']`. */
export type Gauges = Record<string, Record<string, number>>

/** Returns the number and the allocated MiB of the files below a directory. They may vanish. */
async function usageOf(
  directory: string,
  skipped: RegExp,
): Promise<{ files: number; mib: number }> {
  const usage = { files: 0, mib: 0 }
  for (const entry of await readdir(directory, { withFileTypes: true }).catch(() => [])) {
    if (skipped.test(entry.name)) continue
    const path = join(directory, entry.name)
    const below = entry.isDirectory() ? await usageOf(path, skipped) : null
    const blocks = below === null ? ((await stat(path).catch(() => null))?.blocks ?? 0) : 0
    usage.files += below?.files ?? 1
    usage.mib += below?.mib ?? (blocks * 512) / MiB
  }
  return usage
}

/** Returns the time of about a millisecond of work, which is too short to disturb the load. */
function timeJob(): number {
  const startMs = performance.now()
  JSON.stringify(JSON.parse(JOB))
  return (performance.now() - startMs) * 1000
}

/** Returns the clock ticks that the machine has spent idle, and in all states. */
async function machineTicks(): Promise<{ idle: number; all: number }> {
  const ticks = (await readFile('/proc/stat', 'utf8')).split(/\s+/, 9).slice(1).map(Number)
  return { idle: ticks[3] ?? NaN, all: ticks.reduce((sum, one) => sum + one) }
}

/** Returns the function that measures. CPU is the mean since its last call. */
export function gaugesOf(site: Fixture): () => Promise<Gauges> {
  const used = new Map<number, { cpuMs: number; atMs: number }>()
  let ticks = machineTicks()
  return async () => {
    const gauges: Gauges = {}
    const set = (quantity: string, subject: string, value: number): void => {
      ;(gauges[quantity] ??= {})[subject] = Math.round(value * 10) / 10
    }
    set(MACHINE, 'machine', timeJob())
    const [before, after] = await Promise.all([ticks, (ticks = machineTicks())])
    set(IDLE, 'machine', (100 * (after.idle - before.idle)) / (after.all - before.all))
    for (const name of SURVIVORS) {
      const pid = site.pidOf(name)
      if (pid === undefined) continue
      set('Memory, MiB', name, residentMib(pid) ?? 0)
      set('Descriptors', name, (await readdir(`/proc/${pid}/fd`).catch(() => [])).length)
      // The heap tells a leak of objects from memory that the allocator keeps.
      const metrics = name === WEST || EAST.includes(name) ? await site.text(name, '/metrics') : ''
      for (const [, kind, bytes] of metrics.matchAll(HEAP))
        set('Heap, MiB', `${name} ${kind}`, Number(bytes) / MiB)
      const now = { cpuMs: (cpuSeconds(pid) ?? 0) * 1000, atMs: performance.now() }
      const last = used.get(pid)
      used.set(pid, now)
      if (last)
        set('CPU, % of a core', name, (100 * (now.cpuMs - last.cpuMs)) / (now.atMs - last.atMs))
    }
    // A broker keeps up to 1 GiB of damaged bytes for inspection.
    for (const name of [...EAST, WEST]) {
      set('Disk, MiB', name, (await usageOf(site.path('data', name), /^(damaged|audit)$/)).mib)
      set(AUDIT, name, (await usageOf(site.path('data', name, 'audit'), /^\./)).mib)
    }
    for (const region of ['east', 'west']) {
      const { files, mib } = await usageOf(join(site.bucket, region), /^\./)
      set('Objects', region, files)
      set('Bucket, MiB', region, mib)
    }
    return gauges
  }
}
