// Seeded simulations check the tier's invariants under store, disk and process faults.
// `STRATALOG_SEED` replays one run, and the `tier-chaos` lane runs many more. Injected bugs prove
// that the checks can fail.
import { beforeAll, describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { idle, noChaosCounts } from './counts.ts'
import { NONE, type Flaw } from './flaw.ts'
import { FLAWS } from './flaws.ts'
import { live } from './life.ts'

const replayed = process.env['STRATALOG_SEED']
const LIVES = 22

/** Seeds that once violated an invariant. */
const REGRESSION_SEEDS: readonly {
  readonly seed: number
  readonly why: string
  readonly like?: string
}[] = [
  { seed: 30077, why: 'what an old leader named meanwhile counted as unnamed since long before' },
  { seed: 31776, why: 'what an old leader named meanwhile counted as unnamed since long before' },
  { seed: 32389, why: 'what an old leader named meanwhile counted as unnamed since long before' },
  { seed: 47762, why: 'a log was closed while segments were still being removed' },
  { seed: 48394, why: 'a restored segment was not checked behind its batches' },
  { seed: 31445, why: 'a bucket was claimed that did not have what says so' },
  { seed: 1061, why: 'an entry that begins inside its object was counted whole by retention' },
  { seed: 1262, why: 'an entry that begins inside its object was counted whole by retention' },
  {
    seed: 48,
    why: 'after a power cut an old copy of the manifest answered for what was archived since',
    // Uses this bug's scenario without injecting the bug.
    like: 'orphans go without a replacement of the head',
  },
  {
    seed: 27,
    why: 'an old leader that took the number of a new life replaced the head of a newer one',
    like: 'orphans go without a replacement of the head',
  },
]

/** The invariants, by the id that a violation reports. */
const INVARIANTS: readonly (readonly [string, string])[] = [
  ['INV-60', 'the head names only what is there and is what it names'],
  ['INV-61', 'no segment leaves the disk before the head names it'],
  ['INV-62', 'nothing but the head is ever written twice'],
  ['INV-63', 'a deposed leader never replaces the head of a newer one'],
  ['INV-64', 'archive and disk together hold everything from the log start on'],
  ['INV-65', 'retention counts an offset once'],
  ['INV-67', 'nothing is left in the end that no head names'],
  ['INV-68', 'reads give what was acknowledged, across the seam and by time'],
  ['INV-22', 'an offset names at most one record, whatever was lost and restored since'],
  ['grace', 'nothing goes that a head has named within the grace'],
  ['committed', 'nothing is archived before it is committed'],
  ['head size', 'the head stays small'],
  ['memory', 'what is read ahead is bounded'],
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
    await live(seed, flaw === undefined ? counts : noChaosCounts(), flaw)
    return null
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

beforeAll(async () => {
  const seeds = Array.from({ length: LIVES }, (_, i) => i + 1)
  const wanted = replayed === undefined ? seeds : [Number(replayed)]
  for (const seed of wanted) {
    const text = await outcome(seed)
    if (text !== null) broken.push({ seed, text })
  }
}, 600_000)

describe('The tier under chaos', () => {
  test.each(INVARIANTS)('%s: %s', (promise) => {
    const texts = broken
      .filter(({ text }) => text.split('; ').some((one) => one.startsWith(`${promise}: `)))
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

  test.each(REGRESSION_SEEDS)('seed $seed, by which $why', async ({ seed, like }) => {
    expect(await outcome(seed, conditionsOf(like))).toBeNull()
  })

  test.runIf(replayed === undefined)('everything happens in some life', () => {
    console.info(JSON.stringify(counts))
    expect(idle(counts).filter((name) => !RARE.has(name))).toEqual([])
  })

  test('is deterministic for a seed', async () => {
    for (const seed of [4, 16, 19]) {
      const [one, two] = [await live(seed, noChaosCounts()), await live(seed, noChaosCounts())]
      expect(one.told.length).toBeGreaterThan(0)
      expect(two.told).toEqual(one.told)
      expect(two.hash).toBe(one.hash)
    }
  })
})

/** For each bug, the first seed to try and the invariant it violates. */
const EXPECTED_VIOLATIONS: Readonly<Record<string, readonly [number, string]>> = {
  'the head is replaced before the data is put': [1, 'INV-60'],
  'local bytes go before the head names them': [1, 'INV-61'],
  'an orphan goes at first sight': [1, 'grace'],
  'orphans go without a replacement of the head': [91, 'INV-60'],
  'an upload that is under way counts as an orphan': [26, 'INV-60'],
  'nothing waits for its grace': [1, 'grace'],
  'a head is put without a condition': [6, 'INV-63'],
  'objects have the same nonce again': [20, 'comes to rest'],
  'a deposed leader ignores the fence': [2, 'INV-63'],
  'the head starts where the log does not durably start yet': [1, 'INV-'],
  'what is stored is not read back': [1, 'INV-60'],
  'what exists already is taken for what was sent': [7, 'INV-60'],
  'a replacement of the head that was refused counts': [1, 'INV-64'],
  'what is archived and here counts twice': [1, 'INV-65'],
  'archived blocks are not verified': [2, 'INV-68'],
  'what is not committed is archived': [44, 'INV-60'],
  'where the archive starts is nothing to the log': [113, 'comes to rest'],
  'a restore leaves alone what has no head': [6, 'committed'],
  'a restore goes on where the archive ends': [1, 'INV-22'],
}

/** Seeds tried per bug. Any timing change in the code changes which seed exposes it. */
const TRIES = 30

describe.runIf(replayed === undefined)('A planted mistake comes to light', () => {
  test.each(FLAWS)('$name', async (flaw) => {
    const [first, promise] = must(EXPECTED_VIOLATIONS[flaw.name], 'A seed')
    let seed = first
    let told = await outcome(seed, flaw)
    while (told?.includes(promise) !== true && seed < first + TRIES) {
      told = await outcome(++seed, flaw)
    }
    expect(told).toContain(promise)
    // The same scenario must pass without the bug.
    expect(await outcome(seed, conditionsOf(flaw.name) ?? NONE)).toBeNull()
  })
})
