import { expect, test } from 'vitest'
import { decide, type Member, type Registration } from '../../infra/operator/cluster/decide.ts'
import { loadMutant } from '../mutants/load.ts'
import { explore, simulate } from './model.ts'

const SEEDS = Number(process.env['OPERATOR_SEEDS'] ?? 300)
const PATIENT = { timeout: 120_000 + 100 * SEEDS }

test('the decision is safe and reaches the spec, wherever the operator is killed', PATIENT, () => {
  explore(SEEDS)
})

test('a copy on a deleted claim lets no other volume go', PATIENT, async () => {
  for (const seed of [1012, 1845]) simulate(seed)
  const find = '!isDeleted(other)'
  const edit = { file: 'infra/operator/cluster/decide.ts', find, replace: 'true' }
  const mutant = await loadMutant<{ simulate: typeof simulate }>('test/operator/model.ts', [edit])
  expect(() => mutant.simulate(1012)).toThrow('deleted claims')
})

/** Decides for `count` ready pods, and brokers that differ from one with a replica as given. */
function decideFor(count: number, spread: number | null, ...changes: Partial<Registration>[]) {
  const members = Array.from({ length: count }, (_, at): Member => {
    return { id: at + 1, state: 'ready', isOutdated: false, volume: 'fine' }
  })
  const flags = { isFenced: false, isDraining: false, isVoter: false }
  const usual = { ...flags, replicas: 1, stopRisk: null, soleCopy: null }
  const brokers = new Map(changes.map((change, at) => [at + 1, { ...usual, ...change }]))
  const widest = { name: 'a', replicas: 3 }
  const view = { brokers, moves: 0, widest, level: 1, levelMax: 1, holdsLevel: true }
  const health = brokers.size > 0 ? view : 'no controller'
  const shape = { pods: count, allowsEvictions: true }
  return decide({ count }, { members, health, isApplied: true, isSeen: true, shape, spread })
}

test('a broker that was added before the first record is filled', PATIENT, () => {
  expect(decideFor(4, null)).toBe('no controller')
  expect(decideFor(4, null, {}, {}, {}, { replicas: 0 })).toEqual({ do: 'record', spread: 3 })
  expect(decideFor(4, 3, {}, {}, {}, { replicas: 0 })).toEqual({ do: 'rebalance', spread: 4 })
  simulate(3442)
})

test('a surplus broker is drained although it has neither pod nor volume', PATIENT, () => {
  expect(decideFor(3, 3, {}, {}, {}, { isFenced: true })).toEqual({ do: 'drain', id: 4 })
  expect(decideFor(3, 3, {}, {}, {}, {})).toBeNull()
  simulate(5552)
})

test('a broker that is no pod of the cluster is neither drained nor removed', () => {
  const away = { isFenced: true, isForeign: true }
  expect(decideFor(3, 3, {}, {}, {}, away)).toBeNull()
  expect(decideFor(3, 3, {}, {}, {}, { ...away, isDraining: true, replicas: 0 })).toBeNull()
  expect(decideFor(3, null, {}, {}, {}, away)).toEqual({ do: 'record', spread: 3 })
})

// With `allowDowntime` the check objects to no stop. Only its pod keeps a deleted claim.
test.each(['ready', 'serving', 'starting', 'down'] as const)(
  'a pod that is %s stays while its deleted claim may have the only copy',
  (state) => {
    const members: Member[] = [
      { id: 1, state: 'ready', isOutdated: false, volume: 'fine' },
      { id: 2, state: 'ready', isOutdated: false, volume: 'fine' },
      { id: 3, state, isOutdated: true, volume: 'deleting' },
    ]
    const broker = {
      isFenced: false,
      isDraining: false,
      isVoter: true,
      replicas: 1,
      stopRisk: null,
    }
    const brokers = new Map(members.map(({ id }) => [id, { ...broker, soleCopy: `single-${id}` }]))
    const widest = { name: 'single', replicas: 1 }
    const view = { brokers, moves: 0, widest, level: 1, levelMax: 1, holdsLevel: true }
    for (const health of [view, 'no controller']) {
      const observed = { members, health, isApplied: true, isSeen: true, spread: 3 }
      const next = (allowsEvictions: boolean) =>
        decide({ count: 3 }, { ...observed, shape: { pods: 3, allowsEvictions } })
      expect(next(true)).toEqual({ do: 'apply', shape: { pods: 3, allowsEvictions: false } })
      // A new size replaces the StatefulSet.
      expect(decide({ count: 3 }, { ...observed, shape: null })).toEqual(next(true))
      expect(next(false)).toMatch(/single-3|no controller/)
    }
  },
)

test.each([
  ['ignores the maintenance check', 'return risk && ', 'return null && '],
  ['stops two brokers', 'if (other !== undefined) return', 'if (false) return'],
  ['shrinks before the drain ends', 'last && !isEmptied(last)', 'false'],
  ['deletes the last copy', 'if (partition)', 'if (false)'],
  ['forgets a cancelled shrink', 'if (spread > count)', 'if (false)'],
  ['forgets old volumes', 'wanted.count, ...members.map(({ id }) => id)', 'wanted.count'],
  ['follows kubectl scale', 'broker !== undefined && !isEmptied(broker)', 'false'],
  ['trusts an old revision', 'if (!isSeen) return', 'if (false) return'],
  ['lets the level rise', '!health.holdsLevel', 'false'],
  ['raises the level early', 'members.some(({ isOutdated }) => isOutdated)', 'false'],
  ['leaves the budget open', 'whyNotEvict(situation) === null', 'true'],
  ['does not rebalance', "moving ?? { do: 'rebalance'", "moving ?? { do: 'record'"],
])('the simulation finds a decision that %s', PATIENT, async (_, find, replace) => {
  const edit = { file: 'infra/operator/cluster/decide.ts', find, replace }
  const mutant = await loadMutant<{ explore: typeof explore }>('test/operator/model.ts', [edit])
  expect(() => mutant.explore(1000)).toThrow(/^Seed/)
})
