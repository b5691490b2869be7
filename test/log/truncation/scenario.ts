// Random scenarios for the logs of a follower. Appends, epoch starts, truncations, resets and
// removals overlap with reads, checkpoints and deletions. Each run ends with a shutdown, a kill or
// a power cut, after which every log must be a prefix of its history.
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { KiB, leaderEpoch, offset } from '../../../src/base/units.ts'
import { Writer } from '../../../src/base/writer.ts'
import type { PartitionLog } from '../../../src/log/partition/partition-log.ts'
import { isTransient } from '../../../src/log/store/free-space.ts'
import { encodeProducers } from '../../../src/log/state/producer-snapshot.ts'
import { Scheduler } from '../../sim/clock.ts'
import { SimDisk } from '../../sim/disk.ts'
import { filler, joined, makeBatch } from '../batches.ts'
import { LogFixture, MODES, Model, TINY, partition, settings } from '../fixture.ts'
import { closeInShortage, openInShortage, type Machine } from '../short-restarts.ts'
import { Shortages, type ShortageShape } from '../shortages.ts'
import type { History, Item, Loss } from './history.ts'
import { bytesOf, countUpTo, emptyHistory, match, stateAfter } from './history.ts'

const RUNS = 6
const ENDINGS = ['stop', 'kill', 'power cut'] as const

/** Drives one partition and tracks its history. */
class Replica {
  readonly model: Model
  readonly #prng: Prng
  readonly #note: (event: string, detail?: string) => void
  readonly errors: unknown[] = []
  /** Set while the disk has transient errors. An operation that gets one must change nothing. */
  shortages: Shortages | undefined
  #history = emptyHistory()
  /** The history after the truncation, reset or removal in flight. */
  #next: History | null = null
  #epoch = 0
  #advancing = 0
  /** The index of the weakest `ackAfter` around the changes since the last restart. */
  #weakest = -1
  /** Counts changes, so that a read knows whether its offsets may have been truncated. */
  #cuts: number[] = []

  constructor(model: Model, prng: Prng, note: (event: string, detail?: string) => void) {
    this.model = model
    this.#prng = prng
    this.#note = (event, detail = '') => note(event, `${model.index} ${detail}`)
  }

  /** Performs one random operation without waiting for it. */
  act(h: LogFixture, mayAdvance: boolean): void {
    const log = h.store.get(partition(this.model.index))
    if (log === undefined) return
    if (this.shortages !== undefined && this.#next === null && this.#prng.chance(0.03)) {
      const level = this.#prng.below(MODES.length)
      this.#weakest = Math.max(this.#weakest, level, MODES.indexOf(this.model.settings.ackAfter))
      h.configure(this.model, must(MODES[level], 'A mode'))
    }
    const choice = this.#prng.below(100)
    if (choice < 4) this.#watch('persist', log.persist())
    else if (choice < 8) this.#watch('flush', log.flush())
    else if (choice < 10) h.store.journal.seal()
    else if (this.#next !== null) return
    else if (choice < 13) log.roll()
    else if (choice < 25 || this.#history.items.length === 0) this.#startEpoch(log)
    else if (choice < 33) this.#watch('read', this.#read(h, log))
    else if (choice < 42) this.#truncate(log)
    else if (choice < 44 && this.#advancing === 0) this.#resetOrRemove(h, log)
    else if (choice < 46 && mayAdvance) this.#advance(log)
    else if (!h.store.pressed && !h.store.full) this.#append(log)
  }

  #watch(name: string, work: Promise<unknown>): void {
    if (this.shortages !== undefined) return this.shortages.watch(name, work)
    work.catch((error: unknown) => {
      const isExpected = error instanceof OperatingError && ['closed', 'full'].includes(error.kind)
      if (!isExpected) this.errors.push(error)
    })
  }

  #startEpoch(log: PartitionLog): void {
    const end = log.nextOffset
    // Stay below the limit on epochs per offset, which the model does not have.
    if (this.#history.items.filter(({ base }) => base === end).length > 20) return
    log.startEpoch(leaderEpoch(++this.#epoch))
    this.#history.items.push({ epoch: this.#epoch, base: end, end, bytes: null })
    this.#note('start', `${this.#epoch}@${end}`)
  }

  #batch({ epoch, end: base }: Item): Item & { readonly bytes: Uint8Array } {
    const prng = this.#prng
    const isFiller = prng.chance(0.05)
    const span = isFiller ? 1e9 : 1 + prng.below(4)
    const size = prng.below(prng.chance(0.06) ? 120_000 : prng.chance(0.3) ? 5_000 : 300)
    const sequence = prng.below(1e6)
    const producer = { producerId: prng.below(3), producerEpoch: 0, sequence }
    const content = { ...producer, count: 1 + prng.below(span), payload: filler(size, sequence) }
    const shape = isFiller ? { count: 0, size: 0, time: -1 } : content
    const bytes = makeBatch({ base, epoch, delta: span - 1, ...shape })
    return { epoch, base, end: base + span, bytes }
  }

  #append(log: PartitionLog): void {
    const item = this.#batch(must(this.#history.items.at(-1), 'An epoch has started'))
    log.appendReplicated(item.bytes, 0)
    this.#history.items.push(item)
    this.#note('append', `${item.base}-${item.end} in ${log.active.base}`)
  }

  /** Reads, and compares the borrowed bytes later, like a slow connection. */
  async #read(h: LogFixture, log: PartitionLog): Promise<void> {
    const items = this.#history.items.filter(({ base, bytes }) => bytes && base >= log.localStart)
    if (items.length === 0) return
    const { base, end } = must(items[this.#prng.below(items.length)], 'An item')
    const cuts = this.#cuts.length
    const isRevoked = (): boolean =>
      this.#cuts.slice(cuts).some((cut) => cut < end) || base < log.localStart || log.closed
    const limits = { end: offset(end), maxBytes: 1, atLeastOne: true }
    const reading = h.reader(log).read(offset(base), limits)
    const read = await Promise.resolve(reading).catch((error: unknown) => {
      if (isRevoked() || h.store.full || (this.shortages && isTransient(error))) return null
      throw new Error(`A read from ${base} failed`, { cause: error })
    })
    if (read === null) return
    const mustMatch = read === reading || !isRevoked()
    await new Promise<void>((resolve) => h.clock.after(30, resolve))
    const isSame = Buffer.compare(joined(read.parts), bytesOf(items, base, end)) === 0
    read.release()
    if (mustMatch && !isSame) throw new Error(`A read from ${base} returned other bytes`)
  }

  #advance(log: PartitionLog): void {
    const history = this.#history
    const to = must(history.items[this.#prng.below(history.items.length)], 'An item').end
    history.startAsked = Math.max(history.startAsked, to)
    this.#note('advance', `${to}`)
    this.#advancing++
    const done = log.advanceLogStart(offset(to)).then(() => {
      history.logStart = Math.max(history.logStart, to)
      this.#advancing--
    })
    this.#watch('advance', done)
    done.catch((error: unknown) => {
      if (this.shortages === undefined || !isTransient(error) || --this.#advancing > 0) return
      // A restart must find the start that the log goes on with.
      for (const one of [this.#history, this.#next ?? history]) {
        one.logStart = Math.max(one.logStart, log.logStart)
        one.startAsked = log.logStart
      }
    })
  }

  #truncate(log: PartitionLog): void {
    const prng = this.#prng
    const { items, held, startAsked, localStart } = this.#history
    const count = items.length - 1 - prng.below(prng.chance(0.7) ? 3 : 20)
    const removed = items[count]
    if (removed === undefined || removed.base < Math.max(startAsked, localStart)) return
    const end = offset(Math.max(removed.base, removed.end - 1 - prng.below(3)))
    const next = { ...this.#history, items: items.slice(0, count), held: Math.min(held, count) }
    const kind = removed.base < log.active.base ? 'sealed' : 'active'
    this.#note(end === log.nextOffset ? 'truncate epochs' : `truncate ${kind}`, `${end}`)
    if (log.skipsJournal) this.#note('truncate outside the journal')
    this.#cuts.push(removed.base)
    this.#change(
      next,
      log.truncate(end, items[count - 1]?.epoch ?? -1).then(() => log),
    )
  }

  #resetOrRemove(h: LogFixture, log: PartitionLog): void {
    this.#cuts.push(-1)
    if (this.#prng.chance(0.4)) {
      this.#note('remove')
      const reopened = h.store.remove(log.identity).then(() => {
        this.#history = emptyHistory()
        if (h.store.stopped) throw new OperatingError('closed', 'The store is closing')
        const open = (): Promise<PartitionLog> => h.store.open(log.identity, this.model.settings)
        if (this.shortages === undefined) return open()
        return h.store.retry(async () => void (await open())).then(open)
      })
      return this.#change(emptyHistory(), reopened)
    }
    const epoch = leaderEpoch(++this.#epoch)
    const items: Item[] = [{ epoch, base: 0, end: 0, bytes: null }]
    for (let i = this.#prng.below(8); i > 0; i--) items.push(this.#batch(items.at(-1) as Item))
    const base = offset(items.at(-1)?.end ?? 0)
    const logStart = this.#prng.chance(0.3) ? base : offset(0)
    const snapshot = new Writer(64)
    encodeProducers(stateAfter(items).producers, snapshot)
    const lineage = [{ epoch, start: offset(0) }]
    this.#note('reset', `${logStart} ${base}`)
    const reset = log.reset({ logStart, base, lineage, producers: snapshot.bytes() })
    const starts = { logStart, startAsked: logStart, localStart: base, producersFrom: 0 }
    this.#change(
      { items, held: items.length, ...starts },
      reset.then(() => log),
    )
  }

  #change(next: History, work: Promise<PartitionLog>): void {
    this.#next = next
    const done = work.then((log) => {
      this.#note('changed')
      this.#history = next
      this.#next = null
      const { end = 0, epoch = -1 } = next.items.at(-1) ?? {}
      if (log.heldEnd !== end || log.heldEpoch !== epoch) throw new Error('Held state is stale')
      this.#listen(log)
    })
    this.#watch('change', done)
    done.catch((error: unknown) => {
      if (this.shortages !== undefined && isTransient(error)) this.#next = null
    })
  }

  #listen(log: PartitionLog): void {
    const held = (): void => {
      if (log.closed) return
      this.#history.held = countUpTo(this.#history.items, log.heldEnd, log.heldEpoch)
    }
    log.listener = { held, written: () => undefined, delayed: () => undefined }
    held()
  }

  /** Compares the running log with its history, unless it is changing. */
  async checkLive(h: LogFixture): Promise<void> {
    if (this.#next === null && this.#advancing === 0) await this.#match(h, 'nothing')
  }

  /** Compares a recovered log with its history, and continues from it. */
  async recover(h: LogFixture, ending: (typeof ENDINGS)[number]): Promise<void> {
    const losses = {
      fsync: { stop: 'nothing', kill: 'unheld', 'power cut': 'unheld' },
      write: { stop: 'nothing', kill: 'unheld', 'power cut': 'unsynced' },
      memory: { stop: 'nothing', kill: 'held', 'power cut': 'unsynced' },
    } as const
    if (this.#next !== null) this.#note('interrupted')
    const level = MODES[this.#weakest] ?? this.model.settings.ackAfter
    this.#history = await this.#match(h, losses[level][ending])
    this.#weakest = -1
    this.model.mayBeTorn = false
    this.#next = null
    this.#advancing = 0
    this.#listen(h.at(this.model.index))
  }

  async #match(h: LogFixture, loss: Loss): Promise<History> {
    const {
      index,
      settings: { ackAfter },
    } = this.model
    const log = h.at(index)
    const data = await h.readAll(index, log.localStart)
    const histories = this.#next === null ? [this.#history] : [this.#history, this.#next]
    const results = histories.map((history) => match(history, log, data, loss))
    const found = results.find((result) => typeof result !== 'string')
    if (log.nextOffset < log.syncedEnd) throw new Error(`Partition ${index} looks damaged`)
    if (found !== undefined && !log.hasLostFiles) return found
    const differences = results.filter((result) => typeof result === 'string')
    throw new Error(`Partition ${index} (${ackAfter}) ${differences.join(', or ')}`)
  }
}

/** Runs one scenario and reports its events to `note`. Throws at the first violation. */
export async function runScenario(
  seed: number,
  note: (event: string, detail?: string) => void,
  shape?: ShortageShape,
): Promise<void> {
  const prng = new Prng(seed)
  const scheduler = new Scheduler()
  const disk = new SimDisk(scheduler, prng.fork(), { direct: prng.chance(0.5), garbage: true })
  // The logs of every third seed commit to their segments between truncations.
  const large = seed % 3 === 0 && { largeCommitBytes: 1 + (seed % 200) }
  const stopFileThreshold = prng.chance(0.5) ? 0 : 256
  const options = { ...TINY, stopFileThreshold, ...large, ...shape?.options }
  const runsFull = prng.chance(0.2) && shape === undefined
  const replicas = MODES.map((ackAfter, i) => {
    const segmentBytes = (prng.chance(0.5) ? 16 : 1024) * KiB
    return new Replica(new Model(i, settings({ ackAfter, segmentBytes, flushMs: 5 })), prng, note)
  })
  const models = replicas.map(({ model }) => model)
  let ending: (typeof ENDINGS)[number] = 'stop'
  for (let run = 0; ; run++) {
    const machine: Machine = { scheduler, disk, isSameBoot: ending === 'kill' }
    const clean: boolean = ending === 'stop'
    const cutsPower = (): boolean => {
      if (prng.chance(0.7)) return false
      if (ending === 'kill') ending = 'power cut'
      return true
    }
    const h: LogFixture = await (shape === undefined
      ? LogFixture.open(machine, models, options, clean)
      : openInShortage(machine, models, options, { shape, prng, clean, cutsPower }))
    for (const replica of replicas) await replica.recover(h, ending)
    if (run === RUNS) return h.close()
    if (runsFull) disk.faults.rates = { writeEnospc: 0.03 }
    const shortages = shape && new Shortages(h, disk, shape)
    for (const replica of replicas) replica.shortages = shortages
    for (let left = prng.below(prng.chance(0.3) ? 15 : 200); left > 0; left--) {
      const replica = must(replicas[prng.below(replicas.length)], 'A replica')
      replica.act(h, !runsFull)
      if (prng.chance(0.3)) await scheduler.advance(prng.float() * (prng.chance(0.3) ? 20 : 2))
      if (h.store.full) await scheduler.advance(prng.below(700))
      if (!runsFull && shape === undefined && prng.chance(0.03)) await replica.checkLive(h)
    }
    disk.faults.rates = {}
    ending = must(ENDINGS[prng.below(ENDINGS.length)], 'An ending')
    note(ending)
    if (shortages !== undefined && prng.chance(0.4)) {
      await shortages.recover()
      for (const replica of replicas) await replica.checkLive(h)
    }
    disk.faults.endShortages()
    if (ending === 'stop' && runsFull) await scheduler.advance(2_000)
    if (ending === 'stop' && shape === undefined) await h.close()
    else if (ending === 'stop' && shape !== undefined) {
      if (!(await closeInShortage(h, machine, { shape, prng }))) ending = 'kill'
    }
    await scheduler.advance(0)
    const [error] = [...h.failures, ...replicas.flatMap(({ errors }) => errors)]
    if (error !== undefined) throw error as Error
    h.clock.kill()
    if (ending === 'kill') disk.kill()
    else disk.crash()
  }
}
