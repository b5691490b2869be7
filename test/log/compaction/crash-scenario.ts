// Random crash scenarios for a compacted partition. A scenario mixes appends, tombstones and
// partial compaction rounds with power cuts, and recovers the resulting disk images. Each
// acknowledged record must survive unless a later record has the same key.
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import type { Prng } from '../../../src/base/prng.ts'
import { offset } from '../../../src/base/units.ts'
import type { CompactionJob } from '../../../src/log/compaction/job.ts'
import type { LogSettings } from '../../../src/log/store/log-host.ts'
import { CODECS } from '../../../src/ports/compression.ts'
import { Scheduler } from '../../sim/clock.ts'
import { SimDisk } from '../../sim/disk.ts'
import { MODES } from '../fixture.ts'
import type { ScenarioShape } from '../crash-checks.ts'
import type { DecodedRecord } from './fixture.ts'
import { CompactedFixture, checkOutcome, compacted } from './fixture.ts'

/** Event counts, which show that a run exercised the code. */
export interface CompactedCounts {
  images: number
  rounds: number
  removed: number
  /** Files in the images that the next opening had to remove. */
  leftovers: number
}

/** The scenario size shared by the test and the lane. */
export const COMPACTED_SHAPE: ScenarioShape = { lives: 3, acts: 90, images: 10 }

/** Returns zeroed counts. */
export const noCompactedCounts = (): CompactedCounts => ({
  images: 0,
  rounds: 0,
  removed: 0,
  leftovers: 0,
})

/** The expected state of a partition. */
interface Expected {
  /** Everything appended, in order. */
  all: DecodedRecord[]
  acked: number
  /** Offsets below may have been compacted. */
  cleanEnd: number
  /** Tombstones below may be gone. */
  logStart: number
  logStartAsked: number
}

/** Runs one scenario. Throws at the first violated invariant. */
export async function runCompactionScenario(
  prng: Prng,
  shape: ScenarioShape,
  counts: CompactedCounts,
): Promise<void> {
  const scheduler = new Scheduler()
  const ackAfter = prng.chance(0.7) ? 'fsync' : must(MODES[prng.below(3)], 'a mode')
  const logSettings = compacted(
    { ackAfter, segmentBytes: 600 + prng.below(4_000), flushMs: 5 },
    { deleteRetentionMs: prng.below(40) },
  )
  const known: Expected = { all: [], acked: 0, cleanEnd: 0, logStart: 0, logStartAsked: 0 }
  let disk = new SimDisk(scheduler, prng.fork(), { direct: prng.chance(0.5), garbage: true })
  for (let life = 0; life < shape.lives; life++) {
    const bed = await CompactedFixture.on({ scheduler, disk }, logSettings, known.all)
    await act(bed, known, prng, shape.acts, counts)
    await scheduler.advance(0)
    known.acked = Math.max(known.acked, must(bed.harness.models[0], 'a model').acked)
    const images = [...disk.crashImages(shape.images)]
    bed.harness.clock.kill()
    disk.kill()
    const chosen = prng.below(images.length)
    for (const [i, image] of images.entries()) {
      counts.images++
      if (i !== chosen)
        await checkImage({ scheduler, disk: image }, logSettings, known, prng, counts)
    }
    disk = must(images[chosen], 'an image')
    const again = await checkImage({ scheduler, disk }, logSettings, known, prng, counts, true)
    // Continue from the recovered state.
    known.all = known.all.filter((record) => record.offset < again.nextOffset)
    known.acked = Math.min(known.acked, again.nextOffset)
    known.logStart = Math.max(known.logStart, again.logStart)
    const there = new Set(again.records.map((record) => record.offset))
    known.all = known.all.filter(({ offset }) => there.has(offset) || offset >= known.cleanEnd)
  }
}

async function act(
  bed: CompactedFixture,
  known: Expected,
  prng: Prng,
  acts: number,
  counts: CompactedCounts,
): Promise<void> {
  const { harness, log } = bed
  harness.startEpoch(0)
  let job: CompactionJob | null = null
  const step = async (): Promise<void> => {
    if (job === null) {
      const plan = bed.plan()
      if (!plan.due) return
      // Only durable records are below the high watermark.
      known.cleanEnd = Math.max(known.cleanEnd, plan.end)
      job = bed.job({ mapBytesMax: prng.chance(0.3) ? 24 * 16 : 1 << 20 })
    }
    try {
      if (await harness.run(job.step())) return
    } catch (error) {
      // A source segment was deleted.
      if (!(error instanceof OperatingError) || error.kind !== 'closed') throw error
      await harness.run(job.abort())
    }
    counts.rounds++
    counts.removed += job.stats.recordsRemoved
    job = null
  }
  for (let i = 0; i < acts; i++) {
    const choice = prng.below(100)
    if (choice < 50) append(bed, prng)
    else if (choice < 60) await harness.scheduler.advance(prng.float() * 5)
    else if (choice < 70) log.roll()
    else if (choice < 73) log.persist().catch(() => undefined)
    else if (choice < 75) harness.startEpoch(0)
    else if (choice < 76 && known.logStart < log.persistedEnd) {
      const to = offset(known.logStart + prng.below(log.persistedEnd - known.logStart))
      known.logStartAsked = Math.max(known.logStartAsked, to)
      const moved = log.advanceLogStart(to).then(() => {
        known.logStart = Math.max(known.logStart, to)
      })
      moved.catch(() => undefined)
    } else await step()
    if (harness.failures.length > 0) throw harness.failures[0] as Error
  }
  // Start a step for the power cut to interrupt.
  const left = job as CompactionJob | null
  if (left !== null && prng.chance(0.7)) {
    left.step().catch(() => undefined)
    await harness.scheduler.advance(prng.float() * 6)
  }
}

function append(bed: CompactedFixture, prng: Prng): void {
  const pairs = Array.from({ length: 1 + prng.below(4) }, () => {
    const key = prng.chance(0.03) ? null : `key ${prng.below(12)}`
    const value = prng.chance(0.15) ? null : `${prng.uint32()}`.repeat(1 + prng.below(20))
    return [key, value] as const
  })
  bed.append(pairs, { codec: must(CODECS[prng.below(5)], 'a codec') })
}

async function checkImage(
  at: { readonly scheduler: Scheduler; readonly disk: SimDisk },
  logSettings: LogSettings,
  known: Expected,
  prng: Prng,
  counts: CompactedCounts,
  quiet = false,
): Promise<{ nextOffset: number; logStart: number; records: DecodedRecord[] }> {
  const bed = await CompactedFixture.on(at, logSettings, [...known.all])
  const { log } = bed
  if (logSettings.ackAfter === 'fsync' && log.nextOffset < known.acked) {
    throw new Error(`It ends at ${log.nextOffset}, below ${known.acked}`)
  }
  // Plans cover only sealed segments, which survive any power cut.
  if (log.nextOffset < known.cleanEnd) {
    throw new Error(`It ends at ${log.nextOffset}, in what was sealed up to ${known.cleanEnd}`)
  }
  if (log.logStart < known.logStart) throw new Error(`It starts at ${log.logStart}`)
  const appended = known.all.filter((record) => record.offset < log.nextOffset)
  bed.all.splice(0, Infinity, ...appended)
  const records = await bed.records()
  const bounds = { start: log.logStart, cleanEnd: known.cleanEnd }
  checkOutcome(appended, records, bounds)
  const names = await bed.files()
  counts.leftovers += names.length - log.segments.length
  if (names.some((name) => name.endsWith('.cleaned'))) throw new Error('A file was left')
  const bases = new Set(log.segments.map(({ base }) => String(base).padStart(20, '0')))
  for (const name of names) {
    if (name.endsWith('.seg') && !bases.has(name.slice(0, 20))) throw new Error(`${name} is left`)
  }
  if (!quiet && prng.chance(0.4)) {
    // The log must remain usable: compact, append, restart cleanly and check again.
    bed.harness.startEpoch(0)
    append(bed, prng)
    await bed.roll()
    const plan = bed.plan()
    if (plan.due) await bed.compact()
    await bed.harness.settle()
    const whole = bed.all.filter((r) => r.offset < log.nextOffset)
    checkOutcome(whole, await bed.records(), { start: log.logStart, cleanEnd: plan.end })
    const before = await bed.bytes()
    await bed.harness.close()
    const again = await CompactedFixture.on(at, logSettings, whole, true)
    if (Buffer.compare(before, await again.bytes()) !== 0) {
      throw new Error('A clean stop changes what is read')
    }
    again.harness.clock.kill()
  } else bed.harness.clock.kill()
  if (bed.harness.failures.length > 0) throw bed.harness.failures[0] as Error
  at.disk.kill()
  return { nextOffset: log.nextOffset, logStart: log.logStart, records }
}
