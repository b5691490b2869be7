// Explores every order of uploads, appends, failovers, archiving and collection in a small cluster.
// Brokers learn the metadata at any time, a deposed leader still reports, and a collector may pause
// between its steps. No order may delete a pack that the log needs. Each rule is necessary.
import { expect, test } from 'vitest'
import { floorOf, oldestAccepted, oldestNeeded } from '../../../src/services/diskless/core/eras.ts'

const [ERA_MAX, EPOCH_MAX, PACKS_MAX] = [4, 1, 2]

interface Leader {
  /** The era in its image. */
  readonly era: number
  /** The era of each placeholder. */
  readonly log: readonly number[]
}

interface State {
  readonly era: number
  /** By epoch. The last one leads. */
  readonly leaders: readonly Leader[]
  readonly committed: number
  readonly archived: number
  /** The collector's image, while it waits for a report. */
  readonly asking: { readonly era: number; readonly leaderEpoch: number } | null
  /** The highest floor so far. A slow collector may delete below it at any later time. */
  readonly floor: number
}

type Flaw = 'no fence' | 'old epoch' | 'only committed' | 'newer era' | 'silence' | null

function* leaderSteps(state: State, flaw: Flaw): Generator<State> {
  const { leaders, committed, archived } = state
  for (const [epoch, { era, log }] of leaders.entries()) {
    const become = (next: Leader): State => ({ ...state, leaders: leaders.with(epoch, next) })
    if (era < state.era) yield become({ era: era + 1, log })
    // An upload of any past era may arrive.
    for (let pack = 1; pack <= state.era && log.length < PACKS_MAX; pack++)
      if (flaw === 'no fence' || pack >= oldestAccepted(era))
        yield become({ era, log: [...log, pack] })
    if (epoch < leaders.length - 1) continue
    if (committed < log.length) yield { ...state, committed: committed + 1 }
    if (archived < committed) yield { ...state, archived: archived + 1 }
    for (let kept = committed; kept <= log.length && epoch < EPOCH_MAX; kept++)
      yield { ...state, leaders: [...leaders, { era: state.era, log: log.slice(0, kept) }] }
  }
}

function* collectorSteps(state: State, flaw: Flaw): Generator<State> {
  const { asking, leaders } = state
  if (state.era < ERA_MAX) yield { ...state, era: state.era + 1 }
  yield { ...state, asking: { era: state.era, leaderEpoch: leaders.length - 1 } }
  if (asking === null) return
  const reports = leaders.map(({ era, log }, epoch) => {
    const seen = flaw === 'only committed' ? log.slice(0, state.committed) : log
    const segments = seen.map((oldestEra, at) => ({ end: at + 1, packed: { oldestEra } }))
    const oldestEra = oldestNeeded({ era, doneEnd: state.archived, segments })
    return { leaderEpoch: flaw === 'old epoch' ? EPOCH_MAX : epoch, oldestEra }
  })
  for (const report of [...reports, undefined]) {
    const partitions = flaw === 'silence' && report === undefined ? [] : [asking]
    const { era } = floorOf(flaw === 'newer era' ? state.era : asking.era, partitions, () => report)
    yield { ...state, asking: null, floor: Math.max(state.floor, era) }
  }
}

/** Returns the highest floor of all states, or `lost` at the first that lacks a pack. */
function explore(flaw: Flaw): number | 'lost' {
  const leaders = [{ era: 1, log: [] }]
  const first: State = { era: 1, leaders, committed: 0, archived: 0, asking: null, floor: 0 }
  const states = new Map([[JSON.stringify(first), first]])
  let floor = 0
  for (const state of states.values()) {
    const needed = state.leaders.at(-1)?.log.slice(state.archived, state.committed) ?? []
    if (needed.some((era) => era < state.floor)) return 'lost'
    floor = Math.max(floor, state.floor)
    for (const next of [...leaderSteps(state, flaw), ...collectorSteps(state, flaw)])
      states.set(JSON.stringify(next), next)
  }
  return floor
}

test('the floor rises, and never passes a pack that the log needs', () => {
  expect(explore(null)).toBe(ERA_MAX - 1)
}, 120_000)

test.each(['no fence', 'old epoch', 'only committed', 'newer era', 'silence'] as const)(
  'the flaw "%s" loses a record',
  (flaw) => expect(explore(flaw)).toBe('lost'),
  120_000,
)
