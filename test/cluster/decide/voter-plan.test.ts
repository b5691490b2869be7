// The choice of voters, as examples and as properties of random clusters.
import { expect, test } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import type { Seat } from '../../../src/cluster/decide/voter-plan.ts'
import { nextVoterStep } from '../../../src/cluster/decide/voter-plan.ts'

const seatsOf = (seats: readonly Partial<Seat>[]): Seat[] =>
  seats.map((seat, at) => ({
    id: at + 1,
    isVoter: at < 3,
    isLeader: at === 0,
    isReady: true,
    hasLostDisk: false,
    standing: 'staying',
    host: `h${at}`,
    rack: null,
    ...seat,
  }))

/** Applies steps until there is none, and checks that each one keeps a working majority. */
function stepsOf(start: readonly Seat[]): string[] {
  const steps: string[] = []
  let seats = start
  for (let step = nextVoterStep(seats, 5); step !== null; step = nextVoterStep(seats, 5)) {
    const { action, id } = step
    steps.push(`${action} ${id}`)
    seats = seats.map((seat) => {
      if (action === 'transfer') return { ...seat, isLeader: seat.id === id }
      return seat.id === id ? { ...seat, isVoter: action === 'promote', hasLostDisk: false } : seat
    })
    const voters = seats.filter(({ isVoter }) => isVoter)
    const working = voters.filter(({ isReady, hasLostDisk }) => isReady && !hasLostDisk)
    if (2 * working.length <= voters.length || steps.length > 16)
      throw new Error(JSON.stringify({ start, steps }))
  }
  return steps
}

test.each<[string, Partial<Seat>[], string[]]>([
  ['keeps one voter of two', [{}, { isVoter: false }], []],
  ['keeps a voter that is briefly away', [{}, {}, { isReady: false }, {}], []],
  [
    'drops a dead voter first',
    [{}, {}, { isReady: false, standing: 'leaving' }, {}],
    ['demote 3', 'promote 4'],
  ],
  ['rebinds a new disk', [{}, { hasLostDisk: true }, {}], ['demote 2', 'promote 2']],
  [
    'spreads over racks',
    [{ rack: 'a' }, { rack: 'a' }, { rack: 'b' }, { rack: 'c' }],
    ['promote 4', 'demote 2'],
  ],
  [
    'moves a draining leader',
    [{ standing: 'leaving' }, {}, {}, {}],
    ['promote 4', 'transfer 2', 'demote 1'],
  ],
  ['grows to five', [{}, {}, {}, {}, {}], ['promote 4', 'promote 5']],
  ['stays at three until five are ready', [{}, {}, {}, {}, { isReady: false }], []],
  [
    'shrinks to three working voters',
    [
      {},
      { isReady: false },
      {},
      { isVoter: true },
      { isVoter: true, isReady: false, standing: 'leaving' },
    ],
    ['demote 2', 'demote 5'],
  ],
  [
    'stays at three if five would depend on one rack',
    ['a', 'b', 'c', 'a', 'a'].map((rack) => ({ rack })),
    [],
  ],
  [
    'takes a second core before a third voter of one rack',
    [...['a', 'b', 'c', 'a', 'a'].map((rack) => ({ rack })), { rack: 'b', host: 'h1' }],
    ['promote 4', 'promote 6'],
  ],
])('nextVoterStep() %s', (_, seats, steps) => {
  expect(stepsOf(seatsOf(seats))).toEqual(steps)
})

test('nextVoterStep() converges and never gives up a working majority', () => {
  const prng = new Prng(1)
  for (let round = 0; round < 20_000; round++) {
    const voters = 1 + prng.below(6)
    const seats = Array.from({ length: voters + prng.below(4) }, (_, at): Partial<Seat> => ({
      isVoter: at < voters,
      isReady: at === 0 || prng.chance(0.8),
      hasLostDisk: at > 0 && at < voters && prng.chance(0.1),
      standing: prng.chance(0.7) ? 'staying' : prng.chance(0.7) ? 'leaving' : 'removed',
      host: `h${prng.below(4)}`,
      rack: `r${prng.below(3)}`,
    }))
    stepsOf(seatsOf(seats))
  }
})
