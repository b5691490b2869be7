// Seeded simulations check the tier's invariants under store, disk and process faults.
// `STRATALOG_SEED` replays one run, and the `tier-chaos` lane runs many more. Injected bugs prove
// that the checks can fail.
import { beforeAll, describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { idle, noChaosCounts } from './counts.ts'
import { NONE, type Flaw } from './flaw.ts'
import { FLAWS } from './flaws.ts'
import { simulate } from './simulation.ts'

const replayed = process.env['STRATALOG_SEED']
const RUNS = 22

/** Seeds that once violated an invariant. */
const REGRESSION_SEEDS: readonly {
  readonly seed: number
  readonly why: string
  readonly like?: string
}[] = [
  { seed: 30077, why: 'an object just committed by an old leader counted as an old orphan' },
  { seed: 31776, why: 'an object just committed by an old leader counted as an old orphan' },
  { seed: 32389, why: 'an object just committed by an old leader counted as an old orphan' },
  { seed: 47762, why: 'a log was closed while segments were still being removed' },
  { seed: 48394, why: 'the trailer of a restored segment was not verified' },
  { seed: 31445, why: 'a bucket was claimed without an owner object' },
  { seed: 1061, why: 'an entry that begins inside its object was counted whole by retention' },
  { seed: 1262, why: 'an entry that begins inside its object was counted whole by retention' },
  { seed: 1755, why: 'a page that was put again counted as overwritten' },
  { seed: 5581, why: 'an upload just before the end counted as an orphan' },
  {
    seed: 48,
    why: 'a stale cached manifest served reads after a power cut',
    // Uses this bug's scenario without injecting the bug.
    like: 'orphans are deleted without rewriting the head',
  },
  {
    seed: 27,
    why: 'an old leader adopted the new generation and overwrote a newer head',
    like: 'orphans are deleted without rewriting the head',
  },
]

/** The invariants, by the id that a violation reports. */
const INVARIANTS: readonly (readonly [string, string])[] = [
  ['INV-60', 'every referenced object exists and is intact'],
  ['INV-61', 'no segment leaves the disk before the head names it'],
  ['INV-62', 'no segment is written twice, and no page with other bytes'],
  ['INV-63', 'a deposed leader never replaces the head of a newer one'],
  ['INV-64', 'archive and disk together hold everything from the log start on'],
  ['INV-65', 'retention counts an offset once'],
  ['INV-67', 'no orphans remain at the end'],
  ['INV-68', 'reads by offset and time return the acknowledged records across tiers'],
  ['INV-22', 'an offset names at most one record, whatever was lost and restored since'],
  ['grace', 'no object is deleted within its grace period'],
  ['committed', 'nothing is archived before it is committed'],
  ['head size', 'the head stays small'],
  ['memory', 'read-ahead is bounded'],
  ['comes to rest', 'everything is archived once the store is well'],
  ['nothing hangs', 'no open, close or restore takes longer than it may'],
  ['no leak', 'a process that has ended has no open file'],
  ['layout', 'every object has its place'],
  ['no surprise', 'nothing fails that is not expected to'],
]

/** Too rare for this few runs. The lane requires it. */
const RARE = new Set(['short'])

const counts = noChaosCounts()
const broken: { readonly seed: number; readonly text: string }[] = []

/** The scenario that exposes a bug, without the bug. */
function conditionsOf(name: string | undefined): Flaw | undefined {
  const shape = FLAWS.find((flaw) => flaw.name === name)?.shape
  return name === undefined || shape === undefined ? undefined : { name, shape }
}

/** Runs one simulation and returns its violation, or null. */
async function outcome(seed: number, flaw?: Flaw): Promise<string | null> {
  try {
    await simulate(seed, flaw === undefined ? counts : noChaosCounts(), flaw)
    return null
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

beforeAll(async () => {
  const seeds = Array.from({ length: RUNS }, (_, i) => i + 1)
  const wanted = replayed === undefined ? seeds : [Number(replayed)]
  for (const seed of wanted) {
    const text = await outcome(seed)
    if (text !== null) broken.push({ seed, text })
  }
}, 600_000)

describe('The tier under chaos', () => {
  test.each(INVARIANTS)('%s: %s', (invariant) => {
    const texts = broken
      .filter(({ text }) => text.split('; ').some((one) => one.startsWith(`${invariant}: `)))
      .map(({ seed, text }) => {
        const replay = `STRATALOG_SEED=${seed} npx vitest run test/tier/chaos`
        return `seed ${seed}: ${text}; replay: ${replay}`
      })
    expect(texts).toEqual([])
  })

  test('violates no unlisted invariant', () => {
    const names = new Set(INVARIANTS.map(([name]) => name))
    const nameOf = (text: string): string => text.slice(0, text.indexOf(':'))
    expect(broken.filter(({ text }) => !names.has(nameOf(text)))).toEqual([])
  })

  test.each(REGRESSION_SEEDS)('seed $seed: $why', async ({ seed, like }) => {
    expect(await outcome(seed, conditionsOf(like))).toBeNull()
  })

  test.runIf(replayed === undefined)('every kind of event occurs in some run', () => {
    console.info(JSON.stringify(counts))
    expect(idle(counts).filter((name) => !RARE.has(name))).toEqual([])
  })

  test('is deterministic for a seed', async () => {
    for (const seed of [4, 16, 19]) {
      const [one, two] = [
        await simulate(seed, noChaosCounts()),
        await simulate(seed, noChaosCounts()),
      ]
      expect(one.events.length).toBeGreaterThan(0)
      expect(two.events).toEqual(one.events)
      expect(two.hash).toBe(one.hash)
    }
  })
})

/** For each bug, the first seed to try and the invariant it violates. */
const EXPECTED_VIOLATIONS: Readonly<Record<string, readonly [number, string]>> = {
  'the head is replaced before the data is put': [1, 'INV-60'],
  'local segments are deleted before the head references them': [1, 'INV-61'],
  'an orphan is deleted on the first scan': [1, 'grace'],
  'orphans are deleted without rewriting the head': [542, 'INV-60'],
  'an upload in flight counts as an orphan': [79, 'INV-60'],
  'the grace period is skipped': [1, 'grace'],
  'a head is put without a condition': [6, 'INV-63'],
  'nonces are reused': [20, 'comes to rest'],
  'a deposed leader ignores the fence': [2, 'INV-63'],
  'the head starts where the log does not durably start yet': [1, 'INV-'],
  'unverified uploads are not read back': [1, 'INV-60'],
  'an existing object is trusted without verification': [7, 'INV-60'],
  'a rejected head write counts as a success': [1, 'INV-64'],
  'retention counts archived local segments twice': [1, 'INV-65'],
  'archived blocks are not verified': [2, 'INV-68'],
  'uncommitted records are archived': [44, 'INV-60'],
  'the log ignores the start offset of the archive': [113, 'comes to rest'],
  'a restore skips partitions without a head': [6, 'committed'],
  'a restore omits the offset gap': [1, 'INV-22'],
}

/** Seeds tried per bug. Any timing change in the code changes which seed exposes it. */
const TRIES = 30

describe.runIf(replayed === undefined)('An injected bug is detected', () => {
  test.each(FLAWS)('$name', async (flaw) => {
    const [first, invariant] = must(EXPECTED_VIOLATIONS[flaw.name], 'A seed')
    let seed = first
    let violation = await outcome(seed, flaw)
    while (violation?.includes(invariant) !== true && seed < first + TRIES) {
      violation = await outcome(++seed, flaw)
    }
    expect(violation).toContain(invariant)
    // The same scenario must pass without the bug.
    expect(await outcome(seed, conditionsOf(flaw.name) ?? NONE)).toBeNull()
  })
})
