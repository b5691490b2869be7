// Holds the rules of the cut against a model. Transactions write, abort and commit in random
// interleavings, each marker on its own. Moments are taken as the gate allows, and every partition
// is copied up to a random offset.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import {
  expendable,
  holds,
  isCut,
  checkedTimes,
  lacking,
} from '../../../src/services/restore/core/cut.ts'
import type { ExtentOf, Position, Positions } from '../../../src/services/restore/core/cut.ts'
import { verdictOf, type EndRule } from '../../../src/tier/rewind/end-rule.ts'

const PARTITIONS = 5
/** This partition has only plain records. */
const PLAIN = 0
const SEEDS = 2000

interface Entry {
  readonly kind: 'record' | 'commit' | 'abort'
  readonly transaction: Transaction | null
}

interface Transaction {
  readonly partitions: Set<number>
  /** The transactions whose output it may have read. */
  readonly causes: readonly Transaction[]
  outcome: 'commit' | 'abort' | null
  readonly unmarked: number[]
}

function history(prng: Prng): { logs: Entry[][]; moments: Positions[]; all: Transaction[] } {
  const logs = Array.from({ length: PARTITIONS }, (): Entry[] => [])
  const all: Transaction[] = []
  const moments: Positions[] = []
  const pick = <T>(list: readonly T[]): T | undefined =>
    list[Math.floor(prng.float() * list.length)]
  const append = (index: number, entry: Entry): void => void logs[index]?.push(entry)
  const mark = (transaction: Transaction): void => {
    const index = transaction.unmarked.pop()
    if (index !== undefined) append(index, { kind: must(transaction.outcome, 'One'), transaction })
  }
  const record = (): void => {
    for (const one of all) while (one.outcome === 'commit' && one.unmarked.length > 0) mark(one)
    const positions = logs.map((log): Position => {
      const isTransactional = log.some(({ kind }) => kind !== 'record')
      return { epoch: 0, start: 0, stable: 0, end: log.length, isTransactional, isCopied: true }
    })
    moments.push({ atMs: moments.length, topics: [{ id: 't', name: 't', positions }] })
  }
  record()
  for (let step = 0; step < 120; step++) {
    const roll = prng.float()
    const open = pick(all.filter(({ outcome }) => outcome === null))
    const index = 1 + Math.floor(prng.float() * (PARTITIONS - 1))
    if (roll < 0.15) {
      const causes = all.filter(
        (one) => one.outcome === 'commit' && one.unmarked.length < one.partitions.size,
      )
      all.push({ partitions: new Set(), causes, outcome: null, unmarked: [] })
    } else if (roll < 0.45 && open) {
      open.partitions.add(index)
      append(index, { kind: 'record', transaction: open })
    } else if (roll < 0.58 && open) {
      open.outcome = prng.float() < 0.8 ? 'commit' : 'abort'
      open.unmarked.push(...open.partitions)
    } else if (roll < 0.85) {
      const ending = pick(all.filter(({ unmarked }) => unmarked.length > 0))
      if (ending) mark(ending)
    } else if (roll < 0.95)
      append(prng.float() < 0.5 ? PLAIN : index, { kind: 'record', transaction: null })
    else record()
  }
  return { logs, moments, all }
}

/** Returns the faults of a restore that ends each partition by `ruleOf`. */
function faultsOf(seed: number, ruleOf: (cutEnd: number) => EndRule): string[] {
  const prng = new Prng(seed)
  const { logs, moments, all } = history(prng)
  const ends = logs.map(({ length }) => Math.ceil(length * (0.4 + 0.6 * prng.float())))
  const extentOf: ExtentOf = (_, index) => ({ end: ends[index] ?? 0, lineage: [] })
  const cut = must(
    moments.findLast((moment) => isCut(moment, extentOf)),
    'The first moment is a cut',
  )
  const restored = logs.map((log, index) => {
    const rule = ruleOf(cut.topics[0]?.positions[index]?.end ?? 0)
    const copied = log.slice(0, ends[index])
    const end = copied.findIndex(
      ({ kind }, base) =>
        verdictOf(rule, { base, isCommit: kind === 'commit', timestampMs: 0 }) === 'out',
    )
    return end < 0 ? copied : copied.slice(0, end)
  })
  const commits = (one: Transaction): number =>
    restored.flat().filter(({ kind, transaction }) => kind === 'commit' && transaction === one)
      .length
  const faults = restored[PLAIN]?.length === ends[PLAIN] ? [] : ['a plain partition is shortened']
  for (const one of all.filter((each) => commits(each) > 0)) {
    if (commits(one) < one.partitions.size) faults.push('a transaction is torn')
    if (one.causes.some((cause) => commits(cause) === 0)) faults.push('an effect lacks its cause')
  }
  // The cut is no older than the newest moment that is copied entirely.
  const complete = moments.findLast((moment) => lacking(moment, extentOf).length === 0)
  if (cut.atMs < (complete?.atMs ?? 0)) faults.push('the cut is too old')
  return faults
}

describe('a restore at the cut', () => {
  const seeds = Array.from({ length: SEEDS }, (_, seed) => seed)

  test('has whole transactions with their causes, and all plain records', () => {
    for (const seed of seeds) {
      expect([seed, faultsOf(seed, (cutEnd) => ({ cutEnd, time: null }))]).toEqual([seed, []])
    }
  })

  test('differs from one that takes each partition to its own end', () => {
    const faults = seeds
      .slice(0, 50)
      .flatMap((seed) => faultsOf(seed, () => ({ cutEnd: Infinity, time: null })))
    expect(new Set(faults)).toEqual(new Set(['a transaction is torn', 'an effect lacks its cause']))
  })
})

describe('holds()', () => {
  const at = { epoch: 3, start: 0, stable: 90, end: 100, isTransactional: true, isCopied: true }

  test.each([
    ['an archive that reaches the position', { end: 100, lineage: [] }, true],
    ['a shorter archive', { end: 99, lineage: [] }, false],
    [
      'a later leader that continues the log',
      { end: 200, lineage: [{ epoch: 4, start: 100 }] },
      true,
    ],
    [
      'a gap that begins below the position',
      { end: 2e9, lineage: [{ epoch: 4, start: 99 }] },
      false,
    ],
  ])('judges %s', (_, extent, expected) => {
    expect(holds(extent, at)).toBe(expected)
  })

  test('needs nothing of a partition whose records are all deleted', () => {
    expect(holds({ end: 0, lineage: [] }, { ...at, start: 100, stable: 100 })).toBe(true)
  })
})

describe('verdictOf() with a time', () => {
  const time = { atMs: 50_000, before: { atMs: 10_000, end: 10 }, after: { atMs: 70_000, end: 20 } }

  test.each([
    ['a record from before the earlier moment, whatever its timestamp', 9, 99_000, 'kept'],
    ['a record between the moments, up to the time', 10, 50_000, 'kept'],
    ['a record between the moments, after the time', 10, 50_001, 'out'],
    ['a backdated record between the moments', 10, 5000, 'untimed'],
    ['a postdated record between the moments', 10, 99_000, 'untimed'],
    ['a record from after the later moment, whatever its timestamp', 20, 20_000, 'out'],
  ])('judges %s', (_, base, timestampMs, expected) => {
    expect(verdictOf({ cutEnd: 10, time }, { base, isCommit: false, timestampMs })).toBe(expected)
  })
})

test.each([
  ['a right clock', [10, 20, 30, 40], [10, 20, 30, 40], [10, 20, 30, 40]],
  ['a jump ahead', [10, 90, 100, 40], [10, 20, 30, 40], [10, 21, 31, 40]],
  ['a jump back that lasts', [20, 5, 25, 60], [20, 30, 50, 60], [20, 31, 51, 60]],
  ['a copy of the bucket', [10, 20, 5, 40], [99, 99, 99, 99], [10, 20, 100, 40]],
  ['a store without times', [10, 20, 30, 40], [0, 0, 0, 0], [10, 20, 30, 40]],
])('checkedTimes() handles %s', (_, claimed, stored, expected) => {
  const moments = claimed.map((at, i) => ({ atMs: at * 1000, storedMs: (stored[i] ?? 0) * 1000 }))
  expect(checkedTimes(moments).map((ms) => ms / 1000)).toEqual(expected)
})

describe('expendable()', () => {
  const MINUTE = 60_000
  const WINDOW_MS = 2 * 1440 * MINUTE

  /** Writes a moment a minute, and thins after each. */
  function kept(minutes: number, cutOf: (timesMs: readonly number[]) => number): number[] {
    let timesMs: number[] = []
    for (let at = 0; at < minutes; at++) {
      timesMs.push(at * MINUTE)
      const spare = new Set(expendable(timesMs, { windowMs: WINDOW_MS, cut: cutOf(timesMs) }))
      timesMs = timesMs.filter((_, i) => !spare.has(i))
    }
    return timesMs
  }

  test('keeps a bounded list that covers the window to a hundredth of each age', () => {
    const timesMs = kept(4 * 1440, ({ length }) => length - 11)
    const nowMs = must(timesMs.at(-1), 'One')
    expect(timesMs.length).toBeLessThan(800)
    expect(nowMs - must(timesMs[0], 'One')).toBeGreaterThanOrEqual(WINDOW_MS)
    expect(nowMs - must(timesMs[1], 'One')).toBeLessThanOrEqual(WINDOW_MS)
    for (const [i, atMs] of timesMs.slice(1).entries()) {
      expect(atMs - must(timesMs[i], 'One')).toBeLessThanOrEqual(
        Math.max(MINUTE, (nowMs - atMs) / 100),
      )
    }
  })

  test('keeps a cut that is older than the window', () => {
    expect(kept(3 * 1440, () => 0)[0]).toBe(0)
  })
})
