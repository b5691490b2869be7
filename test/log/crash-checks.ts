// Random crash scenarios for a LogStore. A scenario runs random operations, cuts the power, and
// checks the invariants of a store recovered from each sampled disk image.
import type { Prng } from '../../src/base/prng.ts'
import { offset } from '../../src/base/units.ts'
import type { PartitionLog } from '../../src/log/partition/partition-log.ts'
import type { StoreLoss } from '../../src/log/recovery/store-loss.ts'
import { SPARE_FILE_NAME } from '../../src/log/recycling/spare-segment.ts'
import type { LogStoreOptions } from '../../src/log/store/log-store.ts'
import { Scheduler } from '../sim/clock.ts'
import { SimDisk } from '../sim/disk.ts'
import { joined } from './batches.ts'
import { LogFixture, MODES, Model, TINY, settings } from './fixture.ts'
import { openInShortage, type Machine } from './short-restarts.ts'
import { Shortages, type ShortageShape } from './shortages.ts'

const KIB = 1024

/** The size and fault options of a scenario. */
export interface ScenarioShape {
  /** Number of power cuts. */
  readonly lives: number
  /** Operations between two power cuts. */
  readonly acts: number
  /** Images of the disk that are recovered at each power cut. */
  readonly images: number
  /** Probability that a write fails with ENOSPC. The default is 0. */
  readonly writeEnospc?: number
  /** Whether sealed segments are dropped as archived. */
  readonly archives?: boolean
  /** Whether logs change between the journal and commits to their segments. */
  readonly skipsJournal?: boolean
  /** Adds transient errors in all kinds of calls, and changes of `ackAfter`. */
  readonly shortages?: ShortageShape
}

/** Event counts, which show that a run exercised the code. */
export interface ScenarioCounts {
  images: number
  batches: number
  acked: number
  rolls: number
  recycled: number
  lost: number
  /** Writes that found the disk full. */
  full: number
  /** Times that archived segments were dropped. */
  dropped: number
  /** Appends that skipped the journal, and recoveries that found such a commit torn. */
  skipped: number
  torn: number
  /** Segments that began in the file of a deleted one. */
  reused: number
}

/** The scenario size shared by the test and the lane, so that seeds replay in both. */
export const SHAPE: ScenarioShape = { lives: 3, acts: 120, images: 24 }

/** A scenario that is long enough for a log to reuse the file of a deleted segment. */
export const RECYCLING: ScenarioShape = { ...SHAPE, acts: 300, skipsJournal: true, archives: true }

/** The shape of a seed in a search. Half of the seeds use both routes of a commit. */
export const shapeOf = (seed: number): ScenarioShape =>
  seed % 4 < 2 ? SHAPE : { ...RECYCLING, archives: seed % 8 > 3 }

/** Returns zeroed counts. */
export const noCounts = (): ScenarioCounts => ({
  images: 0,
  batches: 0,
  acked: 0,
  rolls: 0,
  recycled: 0,
  lost: 0,
  full: 0,
  dropped: 0,
  skipped: 0,
  torn: 0,
  reused: 0,
})

/** Runs one scenario. Throws at the first violated invariant. */
export async function runScenario(
  prng: Prng,
  shape: ScenarioShape,
  counts: ScenarioCounts,
): Promise<void> {
  const scheduler = new Scheduler()
  const options: LogStoreOptions = {
    ...TINY,
    cacheBytes: (1 + prng.below(2)) * 1024 * KIB,
    journal: {
      fileBytes: [24, 64, 200][prng.below(3)] ?? 64 * KIB,
      filesTarget: 1 + prng.below(3),
      filesMax: 3 + prng.below(4),
    },
  }
  const journal = { ...options.journal, fileBytes: options.journal.fileBytes * KIB }
  const large = shape.skipsJournal === true && { largeCommitBytes: 1 + prng.below(600) }
  const sized = { ...options, journal, ...large, ...shape.shortages?.options }
  const modes = 2 + prng.below(3)
  const models = Array.from({ length: modes }, (_, i) => {
    const ackAfter = prng.chance(0.6) ? 'fsync' : (MODES[prng.below(3)] ?? 'fsync')
    const segmentBytes = (8 + prng.below(120)) * KIB
    return new Model(i, settings({ ackAfter, segmentBytes, flushMs: 5, flushBytes: 16 * KIB }))
  })
  let disk = new SimDisk(scheduler, prng.fork(), { direct: prng.chance(0.5), garbage: true })
  for (let life = 0; life < shape.lives; life++) {
    const harness = await LogFixture.open({ scheduler, disk }, models, sized)
    if (shape.writeEnospc !== undefined) disk.faults.rates = { writeEnospc: shape.writeEnospc }
    const rename = disk.rename.bind(disk)
    disk.rename = (from, to) => {
      if (from.endsWith(SPARE_FILE_NAME)) counts.reused++
      return rename(from, to)
    }
    const shortages = shape.shortages && new Shortages(harness, disk, shape.shortages)
    await act(harness, prng, shape, counts, shortages)
    if (shortages !== undefined && prng.chance(0.5)) {
      await shortages.recover()
      for (const model of models) await harness.verify(model.index)
    }
    disk.faults.rates = {}
    counts.full += disk.faults.counts.ENOSPC
    // Deliver pending completions now, because none arrive after the kill.
    await scheduler.advance(0)
    const images = [...disk.crashImages(shape.images)]
    const known = models.map((model) => model.copy())
    harness.clock.kill()
    disk.kill()
    counts.recycled += harness.store.journal.full.length
    const chosen = prng.below(images.length)
    for (const [i, image] of images.entries()) {
      counts.images++
      const keptAll = i === 1
      const copies = known.map((model) => model.copy())
      const next = i === chosen && life + 1 < shape.lives
      // The scenario continues on this image, so leave it untouched. Reopening checks it.
      if (next) continue
      const onLoss = ({ isCertain, discardsFrames, reason }: StoreLoss): Promise<boolean> => {
        if (reason.includes('segment')) counts.torn++
        return Promise.resolve(!discardsFrames && !(keptAll && isCertain))
      }
      const at = { scheduler, disk: image, isSameBoot: keptAll, onLoss }
      await checkImage(at, copies, sized, { keptAll, prng, counts, shape: shape.shortages })
    }
    disk = images[chosen] as SimDisk
    if (life + 1 === shape.lives) return
    const again = await open({ scheduler, disk }, known, sized, { prng, shape: shape.shortages })
    await checkStore(again, { keptAll: chosen === 1, counts })
    again.clock.kill()
    disk.kill()
    // Continue from the recovered state. It need not be durable until it is acknowledged again.
    for (const [i, model] of known.entries()) {
      const kept = models[i] as Model
      Object.assign(kept, model)
      kept.cutTo(again.at(i).nextOffset)
      kept.logStart = Math.max(kept.logStart, again.at(i).logStart)
      kept.localStart = Math.max(kept.localStart, again.at(i).localStart)
      kept.epoch = Math.max(kept.epoch, model.epoch)
    }
  }
}

async function act(
  harness: LogFixture,
  prng: Prng,
  shape: ScenarioShape,
  counts: ScenarioCounts,
  shortages: Shortages | undefined,
): Promise<void> {
  const watch = (name: string, work: Promise<void>): void =>
    shortages === undefined ? void work.catch(() => undefined) : shortages.watch(name, work)
  for (const model of harness.models) harness.startEpoch(model.index)
  const { models } = harness
  for (let i = 0; i < shape.acts; i++) {
    const model = models[prng.below(models.length)] as Model
    const log = harness.at(model.index)
    const choice = prng.below(100)
    if (log.skipsJournal && prng.chance(model.index * 0.04)) log.returnToJournal()
    if (shortages !== undefined && prng.chance(0.03))
      harness.configure(model, MODES[prng.below(3)] ?? 'fsync')
    if (shape.archives === true && prng.chance(0.06))
      watch('evict', dropArchived(model, log, counts))
    else if (choice < 70) {
      // A leader would reject appends now. Earlier appends keep waiting.
      if (harness.store.full) {
        await harness.scheduler.advance(prng.below(700))
        continue
      }
      if (harness.store.pressed) await harness.scheduler.advance(2)
      const size = prng.chance(0.03)
        ? 20_000 + prng.below(60_000)
        : prng.chance(0.2)
          ? prng.below(6_000)
          : prng.below(400)
      const producerId = prng.chance(0.6) ? prng.below(3) : -1
      harness.append(model.index, { size, count: 1 + prng.below(4), producerId })
      counts.batches++
      if (log.skipsJournal) counts.skipped++
    } else if (choice < 90) {
      await harness.scheduler.advance(prng.float() * (prng.chance(0.2) ? 20 : 1.5))
    } else if (choice < 93) {
      log.roll()
      counts.rolls++
    } else if (choice < 95) {
      watch('persist', log.persist())
    } else if (choice < 96) {
      harness.store.journal.seal()
    } else if (choice < 97) {
      harness.startEpoch(model.index)
    } else if (choice < 98) {
      watch('flush', log.flush())
    } else if (model.acked > model.logStart && prng.chance(0.5)) {
      const known = model.batches.filter((batch) => batch.end <= model.acked)
      const to = known[prng.below(known.length)]?.end ?? 0
      model.logStartAsked = Math.max(model.logStartAsked, to)
      const advanced = log.advanceLogStart(offset(to)).then(() => {
        model.logStart = Math.max(model.logStart, to)
      })
      watch('advance', advanced)
    }
    if (harness.failures.length > 0) throw harness.failures[0] as Error
  }
}

/** Drops sealed, acknowledged segments except the newest, as if they were archived. */
async function dropArchived(
  model: Model,
  log: PartitionLog,
  counts: ScenarioCounts,
): Promise<void> {
  const acked = log.segments.filter(({ sealed, end }) => sealed !== null && end <= model.acked)
  const to = acked.at(-1)?.base ?? 0
  if (to <= log.localStart) return
  counts.dropped++
  model.localStartAsked = Math.max(model.localStartAsked, to)
  await log.dropArchivedBelow(offset(to))
  model.localStart = Math.max(model.localStart, to)
}

interface CheckOptions {
  /** Whether the image lost no writes, as after a process kill without a power cut. */
  readonly keptAll: boolean
  readonly counts: ScenarioCounts
}

interface OpenOptions {
  readonly prng: Prng
  readonly shape: ShortageShape | undefined
}

/** Recovers a store, with transient errors if the scenario has them. */
const open = (
  at: Machine,
  models: Model[],
  options: LogStoreOptions,
  { prng, shape }: OpenOptions,
) =>
  shape === undefined
    ? LogFixture.open(at, models, options)
    : openInShortage(at, models, options, { prng, shape, clean: false })

async function checkImage(
  at: Machine,
  models: Model[],
  options: LogStoreOptions,
  how: CheckOptions & OpenOptions,
): Promise<void> {
  const harness = await open(at, models, options, how)
  await checkStore(harness, how)
  // Run the further checks on a quarter of the images, to leave time for more images.
  if (!how.prng.chance(0.25)) {
    harness.clock.kill()
    at.disk.kill()
    return
  }
  // A new append must get the next offset, be acknowledged and survive a clean shutdown.
  for (const model of models) {
    model.cutTo(harness.at(model.index).nextOffset)
    model.logStart = harness.at(model.index).logStart
    model.localStart = harness.at(model.index).localStart
    harness.startEpoch(model.index)
    harness.append(model.index, { size: 50 })
  }
  await harness.settle()
  for (const model of models) {
    if (model.acked !== model.end) throw new Error('An append after recovery is not acknowledged')
  }
  const clean = how.prng.chance(0.3)
  if (clean) await harness.close()
  harness.clock.kill()
  at.disk.kill()
  const again = await LogFixture.open(at, models, options, clean)
  for (const model of models) {
    if (model.settings.ackAfter === 'memory' && !clean) continue
    await again.verify(model.index)
  }
  if (again.failures.length > 0) throw again.failures[0] as Error
  again.clock.kill()
  at.disk.kill()
}

/** Checks a store recovered from a crash image against the models. */
async function checkStore(harness: LogFixture, how: CheckOptions): Promise<void> {
  for (const model of harness.models) {
    const log = harness.at(model.index)
    const name = `partition ${model.index} (${model.settings.ackAfter})`
    const mode = model.settings.ackAfter
    const end = log.nextOffset
    if (end < model.durable || (mode === 'fsync' && end < model.promised)) {
      throw new Error(`${name} lost acknowledged records: ends at ${end}, not ${model.acked}`)
    }
    if (mode === 'write' && how.keptAll && end < model.promised) {
      throw new Error(`${name} lost written records on a kill: ${end}, not ${model.acked}`)
    }
    if (end < log.syncedEnd) throw new Error(`${name} takes a crash for damage`)
    if (end > Math.max(model.end, log.localStart)) throw new Error(`${name} has invented records`)
    if (log.logStart < model.logStart) {
      throw new Error(`${name} starts at ${log.logStart}, below ${model.logStart}`)
    }
    const loss = mode !== 'fsync' && log.logStart <= model.logStartAsked
    if (log.logStart > model.logStartAsked && !loss) {
      throw new Error(`${name} starts at ${log.logStart}, above ${model.logStartAsked}`)
    }
    if (log.localStart < model.localStart) {
      throw new Error(`${name} has its local start at ${log.localStart}, below ${model.localStart}`)
    }
    if (log.localStart > Math.max(model.localStartAsked, model.logStartAsked)) {
      throw new Error(`${name} has its local start at ${log.localStart}, above what was archived`)
    }
    if (model.end > end) how.counts.lost++
    how.counts.acked += model.acked
    const expected = model.batches.filter((b) => b.end > log.localStart && b.end <= end)
    const got = await harness.readAll(model.index, log.localStart)
    if (Buffer.compare(joined(expected.map((b) => b.bytes)), got) !== 0) {
      throw new Error(`${name} reads back other bytes than were appended`)
    }
    checkProducers(log, model, name)
  }
}

function checkProducers(log: PartitionLog, model: Model, name: string): void {
  const { producers } = log.state
  const last = new Map<number, Model['batches'][number]>()
  for (const batch of model.batches) {
    // Producer state is not required for deleted batches.
    const isPresent = batch.base >= log.logStart && batch.end <= log.nextOffset
    if (batch.producerId >= 0 && isPresent) last.set(batch.producerId, batch)
  }
  for (const [producerId, batch] of last) {
    const lastOffsetDelta = batch.end - batch.base - 1
    const retry = {
      producerId,
      producerEpoch: 0,
      baseSequence: batch.sequence - lastOffsetDelta,
      lastOffsetDelta,
      transactional: false,
      maxTimestamp: 0,
    }
    const verdict = producers.check(retry, false)
    if (!verdict.duplicate || verdict.baseOffset !== batch.base) {
      throw new Error(`${name} does not recognise a retry of producer ${producerId}`)
    }
    const next = { ...retry, baseSequence: batch.sequence + 1 }
    if (producers.check(next, false).code !== 0) {
      throw new Error(`${name} refuses the next batch of producer ${producerId}`)
    }
  }
}
