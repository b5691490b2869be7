// Three logs of one key exchange their rows in any order, with any timestamps, replays and holes.
import { expect, test } from 'vitest'
import { Prng } from '../../../../src/base/prng.ts'
import { merged } from '../../../../src/services/tables/core/conflicts/shared.ts'
import {
  decide,
  expiryTombstoneOf,
  tombstoneOf,
} from '../../../../src/services/tables/core/decide.ts'
import { entryOf, type Table } from '../../../../src/services/tables/core/entry.ts'
import type { NewRow } from '../../../../src/services/tables/core/record.ts'
import type { Row } from '../../../../src/services/tables/ports/table-index.ts'

const key = Uint8Array.of(1)

class Fixture {
  readonly table: Table
  readonly log: Row[] = []
  readonly #positions = new Map<Fixture, number>()

  constructor(letter: string, conflicts: Table['conflicts']) {
    const spec = { conflicts, ttlMs: 0, historyMs: 0, indexes: [], isShared: true }
    this.table = {
      ...spec,
      id: `${letter}0000000-0000-0000-0000-000000000000`,
      name: 'table',
      partitions: 1,
    }
  }

  get values(): string {
    return this.log
      .slice(-1)
      .flatMap((row) => entryOf(row, this.table).values.map(({ bytes }) => bytes[0]))
      .join()
  }

  write(prng: Prng, id: number, deletes: boolean): void {
    const { table, log } = this
    const [last = null, nowMs, bytes] = [log.at(-1), prng.below(20), Uint8Array.of(id)]
    const kind = deletes && last?.value && prng.chance(0.3) ? 'delete' : 'put'
    if (prng.chance(0.4))
      return this.#append({ ...tombstoneOf(key, nowMs), value: kind === 'put' ? bytes : null })
    if (last && kind === 'delete' && prng.chance(0.5))
      return this.#append(expiryTombstoneOf(last, table, nowMs))
    const context = (last && entryOf(last, table).context) ?? undefined
    const change = {
      kind,
      key,
      value: { bytes, contentType: null },
      context,
      ttlMs: prng.below(3),
    } as const
    const situation = {
      table,
      rows: [],
      lastRows: [last],
      revision: log.length,
      nowMs,
      bytesMax: 9999,
    }
    for (const row of decide([change], situation).rows) this.#append(row)
  }

  /** Merges the next row of a source, or the one `at`. Returns false at its end. */
  read(source: Fixture, at = this.#positions.get(source) ?? 0): boolean {
    const row = source.log[at]
    if (row === undefined || source === this) return false
    this.#positions.set(source, at + 1)
    this.#append(merged(this.table, this.log.at(-1) ?? null, { origin: source.table.id, row }))
    return true
  }

  #append(row: NewRow | null): void {
    if (row !== null) this.log.push({ ...row, revision: this.log.length })
  }
}

test.for(['siblings', 'last-write-wins'] as const)(
  'merged() converges with %s, and puts alone never empty a key',
  (mode) => {
    for (let seed = 0; seed < 200; seed++) {
      const prng = new Prng(seed)
      const sites = Array.from('abc', (letter) => new Fixture(letter, mode))
      const any = (): Fixture => sites[prng.below(sites.length)] as Fixture
      const deletes = seed % 2 === 0
      for (let id = 0; id < 8; id++) {
        any().write(prng, id, deletes)
        while (prng.chance(0.7)) any().read(any(), prng.chance(0.3) ? prng.below(6) : undefined)
      }
      for (
        let rounds = 0;
        sites.flatMap((a) => sites.map((b) => a.read(b))).includes(true);
        rounds++
      )
        if (rounds > 200) throw new Error(`Seed ${seed} loops`)
      expect(new Set(sites.map(({ values }) => values)).size, `Seed ${seed}`).toBe(1)
      if (!deletes) expect(any().values, `Seed ${seed}`).not.toBe('')
    }
  },
)
