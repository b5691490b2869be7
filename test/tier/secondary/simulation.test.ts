// Seeded simulations of a partition in three stores, with appends, retention, store list changes,
// outages, restarts and corruption in one store. Every acknowledged record must stay readable, at
// most one store may be the primary, and no manifest may reference a missing object. At the end
// only the listed stores hold the archive.
import { afterEach, describe, expect, it } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { offset } from '../../../src/base/units.ts'
import { entryKey } from '../../../src/tier/manifest/entry.ts'
import { TierFixture, endBeds, GRACE_MS } from '../fixture.ts'
import { faultsIn, manifestIn, segmentsIn } from './inspect.ts'

afterEach(endBeds)

const STORES = ['main', 'cold', 'third']
const LISTS = [
  ['main'],
  ['cold'],
  ['main', 'cold'],
  ['cold', 'main'],
  ['third', 'main', 'cold'],
  ['cold', 'third'],
]
const TROUBLE = { before: 0.06, lost: 0.06, throttle: 0.03, conflict: 0.03, slow: 0.05 }

/** One simulation run. */
class Simulation {
  readonly #prng: Prng
  #bed: TierFixture
  #list: readonly string[] = ['main']
  readonly met = new Map<string, number>()

  private constructor(seed: number, bed: TierFixture) {
    this.#prng = new Prng(seed)
    this.#bed = bed
  }

  static async begin(seed: number): Promise<Simulation> {
    const life = new Simulation(seed, await TierFixture.fresh({ stores: STORES, seed: seed * 16 }))
    life.#configure()
    return life
  }

  async run(turns: number): Promise<void> {
    for (let turn = 0; turn < turns; turn++) {
      await this.#turn()
      this.#checkOriginals()
    }
    await this.#end()
  }

  #configure(): void {
    this.#bed.configure({ stores: this.#list, ackStores: 1 + this.#prng.below(2) })
  }

  async #turn(): Promise<void> {
    const drawn = this.#prng.below(100)
    if (drawn < 25) await this.#bed.segment(1 + this.#prng.below(3))
    else if (drawn < 65) await this.#work()
    else if (drawn < 70) this.#trouble()
    else if (drawn < 76) await this.#drop()
    else if (drawn < 79) await this.#trim()
    else if (drawn < 84) await this.#relist()
    else if (drawn < 89) await this.#restart()
    else if (drawn < 95) await this.#read()
    else await this.#bed.pass(this.#prng.below(2 * GRACE_MS))
  }

  #pick<T>(list: readonly T[]): T {
    return must(list[this.#prng.below(list.length)], 'One of a list')
  }

  #count(what: string): void {
    this.met.set(what, (this.met.get(what) ?? 0) + 1)
  }

  async #work(): Promise<void> {
    for (const error of (await this.#bed.round()).values()) {
      if (!(error instanceof OperatingError)) throw error
      this.#count(error.kind)
    }
  }

  #trouble(): void {
    const { faults } = this.#bed.bucket(this.#pick(STORES))
    const now = this.#bed.harness.scheduler.nowMs
    const drawn = this.#prng.below(3)
    if (drawn === 0) faults.rates = TROUBLE
    else if (drawn === 1) faults.window('outage', now, now + this.#prng.below(30_000))
    else {
      faults.rates = {}
      faults.clear()
    }
  }

  async #drop(): Promise<void> {
    const end = this.#bed.tier.archivedEnd
    const log = this.#bed.harness.at(0)
    if (end === null || end <= log.localStart) return
    const to = log.segments.findLast(({ base }) => base <= end)?.base ?? log.localStart
    await this.#bed.run(log.dropArchivedBelow(to))
    this.#count('drop')
  }

  async #trim(): Promise<void> {
    const log = this.#bed.harness.at(0)
    const { nextOffset } = log
    await this.#bed.run(log.advanceLogStart(offset(this.#prng.below(nextOffset + 1))))
  }

  async #relist(): Promise<void> {
    this.#list = this.#pick(LISTS)
    this.#configure()
    this.#count('relist')
    await this.#work()
  }

  async #restart(): Promise<void> {
    this.#bed = await this.#bed.restarted()
    this.#configure()
    this.#count('restart')
  }

  /** Reads the offsets that are no longer local. This may fail only during an outage. */
  async #read(): Promise<void> {
    const log = this.#bed.harness.at(0)
    const from = Math.max(log.logStart, this.#prng.below(log.localStart + 1))
    if (from >= log.localStart) return
    try {
      const bytes = await this.#bed.readAll(from)
      const end = this.#bed.tier.archivedEnd ?? log.localStart
      expect(bytes.length).toBeGreaterThan(0)
      const wanted = this.#bed.appended(this.#batchAt(from), Math.max(end, log.localStart))
      expect(Buffer.compare(bytes.subarray(0, wanted.length), wanted)).toBe(0)
      this.#count('read')
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      expect(['retry', 'refused']).toContain(error.kind)
    }
  }

  #batchAt(from: number): number {
    const { batches } = must(this.#bed.harness.models[0], 'A model')
    return batches.find((one) => one.end > from)?.base ?? from
  }

  #checkOriginals(): void {
    let originals = 0
    for (const name of STORES) {
      const manifest = manifestIn(this.#bed, name)
      if (manifest === null) continue
      if (!manifest.isCopy) originals++
      const keys = new Set(segmentsIn(this.#bed.bucket(name)))
      for (const entry of manifest.entries) expect(keys).toContain(entryKey(manifest, entry))
    }
    expect(originals).toBeLessThanOrEqual(1)
  }

  async #end(): Promise<void> {
    for (const name of STORES) {
      const { faults } = this.#bed.bucket(name)
      faults.rates = {}
      faults.clear()
    }
    await this.#bed.segment()
    // Stores that have failed are asked last for a while.
    await this.#bed.pass(60_000)
    await this.#bed.quiesce()
    const log = this.#bed.harness.at(0)
    const from = Math.max(log.logStart, this.#bed.tier.manifest?.entries[0]?.base ?? 0)
    const bytes = await this.#bed.readAll(from)
    const wanted = this.#bed.appended(this.#batchAt(from), log.nextOffset)
    expect(Buffer.compare(bytes, wanted)).toBe(0)
    for (const name of STORES) {
      const place = this.#list.indexOf(name)
      if (place < 0) expect(this.#bed.bucket(name).keys(), name).toEqual([])
      else {
        expect(manifestIn(this.#bed, name)?.isCopy, name).toBe(place > 0)
        const faults = await faultsIn(this.#bed, name)
        expect(
          faults.filter((one) => !one.startsWith('orphaned')),
          name,
        ).toEqual([])
      }
    }
  }
}

describe('a partition that moves between stores', () => {
  const met = new Map<string, number>()

  // Regression seeds: lost response to a head deletion (50, 439), lost response to a role change
  // (69, 108, 535), and a read through a stale manifest (269).
  const found = [50, 69, 108, 269, 439, 535]
  for (const seed of [...Array.from({ length: 24 }, (_, i) => i + 1), ...found]) {
    it(`loses nothing, has one primary and converges, seed ${seed}`, async () => {
      const life = await Simulation.begin(seed)
      await life.run(80)
      for (const [what, count] of life.met) met.set(what, (met.get(what) ?? 0) + count)
    })
  }

  it('covers every scenario', () => {
    for (const what of ['retry', 'drop', 'relist', 'restart', 'read']) {
      expect(met.get(what) ?? 0, what).toBeGreaterThan(5)
    }
  })
})
