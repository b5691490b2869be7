// Gives a store's disk transient errors, and checks that the store works again when they end.
import { asError, isClosed } from '../../src/base/errors.ts'
import { loadLogStart } from '../../src/log/partition/log-start.ts'
import { isTransient } from '../../src/log/store/free-space.ts'
import type { SimDisk } from '../sim/disk.ts'
import type { FixtureOptions, LogFixture } from './fixture.ts'

/** A store that starts more background work in one instant is in an endless loop of promises. */
const WORK_AT_ONCE_MAX = 5_000
/** The time that a store gets to catch up. */
const RECOVERY_MS = 10_000

/** Asks a scenario for transient errors. */
export interface ShortageShape {
  readonly options: Partial<FixtureOptions>
  /** Receives the error and the kind of each call that fails. */
  readonly failed: string[]
  /** Receives the name of each start, stop or compaction that fails, and similar events. */
  note(event: string): void
}

/** Throws if the store has failed, or if it has taken a file for a damaged one. */
export function expectNoDamage({ failures, telemetry }: LogFixture): void {
  if (failures[0] !== undefined) throw failures[0]
  const line = telemetry.lines.find(({ event }) => /damaged|quarantined/.test(event))
  if (line !== undefined) throw new Error(`A healthy store logs ${JSON.stringify(line)}`)
}

/** The transient errors of one run of a store. */
export class Shortages {
  readonly #harness: LogFixture
  readonly #disk: SimDisk
  readonly #pending = new Set<{ readonly name: string }>()

  constructor(harness: LogFixture, disk: SimDisk, { failed }: ShortageShape) {
    this.#harness = harness
    this.#disk = disk
    const { store, clock } = harness
    disk.faults.startShortages(() => clock.monotonicMs(), failed)
    let [atMs, count] = [0, 0]
    const unlessSpinning = (name: string, work: () => Promise<void>): Promise<void> => {
      if (atMs !== clock.monotonicMs()) [atMs, count] = [clock.monotonicMs(), 0]
      if (++count < WORK_AT_ONCE_MAX) return work()
      // Work that never ends stops the loop, and lets time go on.
      harness.failures.push(new Error(`The store spins on '${name}'`))
      return new Promise(() => undefined)
    }
    const background = store.background.bind(store)
    store.background = (name, work, retry) => {
      background(name, work, retry)
      void unlessSpinning(name, () => Promise.resolve())
      if (count === WORK_AT_ONCE_MAX) background(name, Promise.reject(new Error('A spin')))
    }
    for (const log of store.logs()) {
      const persist = log.persist.bind(log)
      log.persist = () => unlessSpinning('persist', persist)
    }
  }

  /** Expects `work` to succeed, or to fail with a transient error or because its log closed. */
  watch(name: string, work: Promise<unknown>): void {
    const entry = { name }
    this.#pending.add(entry)
    void work
      .catch((error: unknown) => {
        if (!isTransient(error) && !isClosed(error)) this.#harness.failures.push(asError(error))
      })
      .finally(() => this.#pending.delete(entry))
  }

  /** Ends the errors and waits. Throws unless all work is done, and the disk agrees with memory. */
  async recover(): Promise<void> {
    const { store, scheduler, models } = this.#harness
    this.#disk.faults.endShortages()
    await scheduler.advance(RECOVERY_MS)
    expectNoDamage(this.#harness)
    for (const { name } of this.#pending) throw new Error(`The operation '${name}' hangs`)
    if (store.full || store.pressed) throw new Error('The store takes no appends')
    for (const { index, settings } of models) {
      const log = this.#harness.at(index)
      const { directory } = log.active.bytes
      const stored = await scheduler.settle(
        this.#disk.list(directory).then((names) => loadLogStart(this.#disk, directory, names)),
      )
      const facts = {
        'acknowledged everything': log.heldEnd === log.nextOffset,
        'applied its settings': log.settings.ackAfter === settings.ackAfter,
        'sealed its segments': log.segments.slice(0, -1).every(({ sealed }) => sealed !== null),
        'stored its start offsets': stored.log === log.logStart && stored.local === log.localStart,
      }
      for (const [fact, isTrue] of Object.entries(facts))
        if (!isTrue) throw new Error(`Partition ${index} has not ${fact}`)
    }
  }
}
