// Random scenarios for logs with transactions, under transient disk errors. Two logs are compacted
// by a real Compactor, and one drops archived segments. All are truncated above their high
// watermarks. Each run ends with a stop, a kill or a power cut, and errors reach the next start.
import { must } from '../../src/base/assert.ts'
import { Prng } from '../../src/base/prng.ts'
import { offset } from '../../src/base/units.ts'
import { RETRY_MS } from '../../src/flow/retry-policies.ts'
import { viewOf } from '../../src/log/compaction/cleaner.ts'
import { Compactor } from '../../src/log/compaction/compactor.ts'
import { planCompaction } from '../../src/log/compaction/plan.ts'
import type { PartitionLog } from '../../src/log/partition/partition-log.ts'
import { endTransactionMarker } from '../../src/record/control.ts'
import { build, utf8 } from '../record/support.ts'
import { Scheduler } from '../sim/clock.ts'
import { SimDisk } from '../sim/disk.ts'
import { cleanerTools, compacted } from './compaction/fixture.ts'
import { MODES, Model, TINY, settings, type LogFixture } from './fixture.ts'
import { closeInShortage, openInShortage } from './short-restarts.ts'
import { Shortages, expectNoDamage, type ShortageShape } from './shortages.ts'
import type { Entry } from './transaction-model.ts'
import { checkRetries, checkTransactions, lastStable, nextSequence } from './transaction-model.ts'

const RUNS = 5
const ENDINGS = ['stop', 'kill', 'power cut'] as const
/** Producers with lower ids use transactions. */
const TRANSACTIONAL_IDS = 3
const COMPACTOR = { backoffMs: 7, mapLoadFactor: 0.9, bytesPerSecondMax: Number.MAX_VALUE }

/** Drives one partition and tracks what it must hold. */
class Partition {
  readonly model: Model
  entries: Entry[] = []
  /** It stays within the durable batches, like one that other replicas back. */
  highWatermark = 0
  readonly #prng: Prng
  /** The end that the truncation in flight asks for. */
  #cut: number | null = null
  #isEpochDue = true

  constructor(model: Model, prng: Prng) {
    this.model = model
    this.#prng = prng
  }

  /** Performs one random operation without waiting for it. */
  act(h: LogFixture, shortages: Shortages): void {
    const log = h.at(this.model.index)
    const choice = this.#prng.below(100)
    if (this.#cut !== null) return
    if (this.#isEpochDue || choice < 2) h.startEpoch(this.model.index)
    else if (choice < 5) shortages.watch('persist', log.persist())
    else if (choice < 6) h.store.journal.seal()
    else if (choice < 13) log.roll()
    else if (choice < 30) this.#commit(log)
    else if (choice < 34) shortages.watch('truncate', this.#truncate(log))
    else if (choice < 37) shortages.watch('delete', this.#delete(log))
    else if (!h.store.pressed && !h.store.full) this.#append(log, h.clock.wallMs())
    this.#isEpochDue = this.#cut !== null
  }

  /** The end of the batches that survive a power cut. */
  #durableEnd(log: PartitionLog): number {
    if (this.model.settings.ackAfter === 'fsync') return log.heldEnd
    const synced = this.entries.findLast(({ kind, end }) => kind !== 'plain' && end <= log.heldEnd)
    return Math.max(log.persistedEnd, synced?.end ?? 0)
  }

  #commit(log: PartitionLog): void {
    const durableEnd = this.#durableEnd(log)
    const durable = this.entries.filter(({ end }) => end <= durableEnd)
    const to = durable.at(-1 - this.#prng.below(4))?.end ?? 0
    this.highWatermark = Math.max(this.highWatermark, to)
  }

  #append(log: PartitionLog, nowMs: number): void {
    const prng = this.#prng
    checkRetries(log, this.entries)
    const producerId = prng.below(TRANSACTIONAL_IDS + 2) - 1
    const transactional = producerId >= 0 && producerId < TRANSACTIONAL_IDS
    const producer = { producerId, producerEpoch: producerId < 0 ? -1 : 0 }
    const add = (bytes: Uint8Array, kind: Entry['kind'], sequence: number): void => {
      const base = log.append(bytes, nowMs)
      this.entries.push({ base, end: log.nextOffset, bytes, producerId, sequence, kind })
    }
    if (transactional && prng.chance(0.4)) {
      const outcome = prng.chance(0.5) ? 'commit' : 'abort'
      const marker = { ...producer, outcome, coordinatorEpoch: 0, timestampMs: nowMs } as const
      return add(endTransactionMarker(marker, cleanerTools), outcome, -1)
    }
    const records = Array.from({ length: 1 + prng.below(3) }, () => ({
      timestampMs: nowMs,
      key: utf8(`key ${prng.below(16)}`),
      value: prng.chance(0.15) ? null : utf8(`${prng.uint32()}`.repeat(1 + prng.below(20))),
    }))
    const baseSequence = producerId < 0 ? -1 : nextSequence(this.entries, producerId)
    const batch = build(records, { ...producer, baseSequence, transactional })
    add(batch, transactional ? 'transactional' : 'plain', baseSequence)
  }

  async #truncate(log: PartitionLog): Promise<void> {
    const loose = this.entries.filter(({ base }) => base >= this.highWatermark)
    const cut = loose[this.#prng.below(Math.max(1, loose.length))]?.base
    if (cut === undefined) return
    this.#cut = cut
    try {
      await log.truncate(offset(cut), log.state.lineage.epochAt(offset(cut)) ?? -1)
      this.entries = this.entries.filter(({ end }) => end <= cut)
    } finally {
      // Recovery completes a truncation that a stop interrupts.
      if (!log.host.stopped) this.#cut = null
    }
  }

  /** Drops archived segments, or advances the log start. */
  async #delete(log: PartitionLog): Promise<void> {
    const { model } = this
    const stable = lastStable(this)
    if (model.settings.compaction === null && this.#prng.chance(0.7)) {
      // A broker keeps the newest sealed and committed segment, which has the producers.
      const limit = Math.min(stable, log.newestSealedBelow(this.highWatermark)?.base ?? 0)
      const to = log.segments.findLast(({ end }) => end <= limit)?.end ?? 0
      model.localStartAsked = Math.max(model.localStartAsked, to)
      return log.dropArchivedBelow(offset(to))
    }
    const old = this.entries.filter(({ end }) => end <= this.highWatermark)
    const to = old[this.#prng.below(1 + (old.length >> 1))]?.end ?? 0
    model.logStartAsked = Math.max(model.logStartAsked, to)
    await log.advanceLogStart(offset(to))
    model.logStart = Math.max(model.logStart, to)
  }

  /** The least end that the log may have after `ending`. */
  promisedEnd(log: PartitionLog, ending: (typeof ENDINGS)[number]): number {
    const keepsHeld = ending === 'kill' && this.model.settings.ackAfter === 'write'
    const held = keepsHeld ? log.heldEnd : this.#durableEnd(log)
    const end = ending === 'stop' ? (this.entries.at(-1)?.end ?? 0) : held
    return Math.max(this.highWatermark, Math.min(end, this.#cut ?? Infinity))
  }

  /** Compares the log with the model, and continues from its end. */
  async check(h: LogFixture, promisedEnd: number): Promise<void> {
    const { model } = this
    const log = h.at(model.index)
    const { nextOffset, logStart, localStart } = log
    try {
      this.entries = this.entries.filter(({ end }) => end <= nextOffset)
      this.#cut = null
      if (nextOffset < promisedEnd || nextOffset !== (this.entries.at(-1)?.end ?? 0))
        throw new Error(`It ends at ${nextOffset}, and promised ${promisedEnd}`)
      if (nextOffset < log.syncedEnd || log.hasLostFiles) throw new Error('It looks damaged')
      const localMax = Math.max(model.localStartAsked, model.logStartAsked)
      if (logStart < model.logStart || logStart > model.logStartAsked || localStart > localMax)
        throw new Error(`It starts at ${logStart} and ${localStart}`)
      checkTransactions(log, await h.readAll(model.index, localStart), this)
    } catch (cause) {
      const name = `Partition ${model.index} (${model.settings.ackAfter})`
      throw new Error(`${name}: ${String(cause)}`, { cause })
    }
    this.#isEpochDue = true
  }

  /** Throws if compaction is behind, or if the log's directory has a file that it does not use. */
  checkIdle(h: LogFixture, disk: SimDisk): void {
    const { index, settings: own } = this.model
    const log = h.at(index)
    const views = log.segments.map(viewOf)
    // Only dirty segments count at this time, and no expired tombstones.
    const context = { nowMs: 0, limit: log.state.lastStable(offset(this.highWatermark)) }
    if (own.compaction !== null && planCompaction(views, own.compaction, context).due)
      throw new Error(`Partition ${index} is not compacted`)
    const used = new Set(log.segments.map(({ path }) => path))
    for (const path of disk.paths()) {
      if (!path.startsWith(`${log.active.bytes.directory}/`) || used.has(path)) continue
      if (/\.(seg|cleaned)$/.test(path)) throw new Error(`${path} is left`)
    }
  }
}

function partitionsFor(prng: Prng): Partition[] {
  return [0, 1, 2].map((index) => {
    const ackAfter = prng.chance(0.5) ? 'fsync' : must(MODES[prng.below(3)], 'A mode')
    const own = { ackAfter, segmentBytes: 600 + prng.below(6_000), flushMs: 5 }
    const rules = { deleteRetentionMs: prng.below(40) }
    return new Partition(new Model(index, index < 2 ? compacted(own, rules) : settings(own)), prng)
  })
}

function startCompactor(h: LogFixture, partitions: Partition[], mapBytesMax: number) {
  const { clock, telemetry, store } = h
  const options = { ...COMPACTOR, mapBytesMax }
  const compactor = new Compactor(
    {
      clock,
      telemetry,
      tools: cleanerTools,
      partitions: () =>
        partitions.map((one) => ({
          log: h.at(one.model.index),
          limit: () => offset(one.highWatermark),
        })),
      isFull: () => store.full,
      background: (name, work) => store.background(name, work),
    },
    options,
  )
  compactor.start()
  return { compactor, options }
}

/** Runs one scenario. Throws at the first violation. */
export async function runScenario(seed: number, shape: ShortageShape): Promise<void> {
  const prng = new Prng(seed)
  const scheduler = new Scheduler()
  const disk = new SimDisk(scheduler, prng.fork(), { direct: prng.chance(0.5), garbage: true })
  const large = prng.chance(0.3) && { largeCommitBytes: 1 + prng.below(300) }
  const options = { ...TINY, stopFileThreshold: prng.below(2) * 256, ...large, ...shape.options }
  const partitions = partitionsFor(prng)
  const models = partitions.map(({ model }) => model)
  let ending: (typeof ENDINGS)[number] = 'stop'
  let promises = partitions.map(() => ({ kept: 0, synced: 0 }))
  let hasStopFile = false
  const onStopFile = (isNeeded: boolean): Promise<void> => {
    hasStopFile = isNeeded
    return Promise.resolve()
  }
  for (let run = 0; ; run++) {
    const machine = {
      scheduler,
      disk,
      isSameBoot: ending !== 'power cut',
      onStopFile,
      get hasStopFile(): boolean {
        return hasStopFile
      },
    }
    let hasCutPower = false
    const cutsPower = (): boolean => prng.chance(0.3) && (hasCutPower = true)
    const how = { shape, prng, clean: ending === 'stop', cutsPower }
    const h = await openInShortage(machine, models, options, how)
    for (const [i, { kept, synced }] of promises.entries())
      await partitions[i]?.check(h, hasCutPower ? synced : kept)
    if (run === RUNS) return h.close()

    const shortages = new Shortages(h, disk, shape)
    const cleaning = startCompactor(h, partitions, prng.chance(0.3) ? 24 * 16 : 1 << 16)
    for (let left = prng.below(400); left > 0; left--) {
      must(partitions[prng.below(partitions.length)], 'A partition').act(h, shortages)
      if (prng.chance(0.3)) await scheduler.advance(prng.float() * (prng.chance(0.3) ? 30 : 2))
      if (h.store.full) await scheduler.advance(prng.below(700))
      // Compaction pauses for this long after an error.
      if (prng.chance(0.01)) await idle(scheduler, cleaning.options)
    }
    if (prng.chance(0.4)) {
      await idle(scheduler, cleaning.options, () => shortages.recover())
      for (const one of partitions)
        await one.check(h, one.promisedEnd(h.at(one.model.index), 'stop'))
      for (const one of partitions) one.checkIdle(h, disk)
    }
    ending = must(ENDINGS[prng.below(ENDINGS.length)], 'An ending')
    if (ending === 'stop') {
      await h.run(cleaning.compactor.close())
      if (!(await closeInShortage(h, machine, how))) ending = 'kill'
    }
    await scheduler.advance(0)
    expectNoDamage(h)
    for (const event of h.telemetry.eventNames) if (event.includes('compact')) shape.note(event)
    promises = partitions.map((one) => ({
      kept: one.promisedEnd(h.at(one.model.index), ending),
      synced: one.promisedEnd(h.at(one.model.index), ending === 'kill' ? 'power cut' : ending),
    }))
    disk.faults.endShortages()
    h.clock.kill()
    if (ending === 'power cut') disk.crash()
    else disk.kill()
  }
}

/** Runs `first`, and then waits out the compactor's pause with few rounds. */
async function idle(
  scheduler: Scheduler,
  options: { backoffMs: number },
  first?: () => Promise<void>,
): Promise<void> {
  options.backoffMs = 1_000
  await first?.()
  await scheduler.advance(RETRY_MS.upkeep + (first === undefined ? 0 : 30_000))
  options.backoffMs = COMPACTOR.backoffMs
  await scheduler.advance(1_000)
}
