// Explores a scenario, exhaustively or by random walks. Faults and requests are limited, so every
// run must come to rest. A cycle among the states is therefore a livelock, and the exhaustive
// search proves progress for every schedule within its bounds.
import { Prng } from '../../../src/base/prng.ts'
import type { Scenario } from './model-controller.ts'
import type { Step } from './replica-table.ts'
import { at, Visited } from './tables.ts'
import { isLimited, type State, Model } from './model.ts'

/** The result of an exploration. */
export interface Finding {
  /** Distinct states for `search`, steps for `walk`. */
  readonly count: number
  /** The first violation, followed by the steps that lead to it. */
  readonly violation: string | null
}

type Path = [State, Step][]

const DEPTH_MAX = 2000
const [ON_PATH, DONE] = [1, 2]
/** Walks share cached steps. A new cache after this many walks bounds the memory. */
const WALKS_PER_WORLD = 2000

function report(world: Model, path: Path, error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  return [message, ...path.map(([state, step]) => world.describe(state, step))].join('\n')
}

/** Visits every reachable state. More than `statesMax` states count as a violation. */
export function search(scenario: Scenario, statesMax: number): Finding {
  const world = new Model(scenario)
  const visited = new Visited(statesMax)
  const path: Path = []
  let count = 0
  const visit = (state: State): void => {
    const slot = visited.slotOf(state)
    if (visited.marks[slot] === DONE) return
    if (visited.marks[slot] === ON_PATH) throw new Error('progress: the steps form a cycle')
    if (++count > statesMax) throw new Error('The scenario has too many states')
    visited.marks[slot] = ON_PATH
    for (const step of world.steps(state)) {
      path.push([state, step])
      visit(world.take(state, step))
      path.pop()
    }
    visited.marks[slot] = DONE
  }
  try {
    visit(world.initial())
    return { count, violation: null }
  } catch (error) {
    return { count, violation: report(world, path, error) }
  }
}

/** Takes a random run for each seed in `[from, to)`. */
export function walk(scenario: Scenario, seeds: { from: number; to: number }): Finding {
  let world = new Model(scenario)
  let initial: State | null = null
  let count = 0
  for (let seed = seeds.from; seed < seeds.to; seed++) {
    if (seed % WALKS_PER_WORLD === 0) [world, initial] = [new Model(scenario), null]
    const choose = scheduler(seed)
    const path: Path = []
    try {
      let state = (initial ??= world.initial())
      for (;;) {
        const step = choose(world.steps(state))
        if (step === null) break
        if (path.push([state, step]) > DEPTH_MAX) throw new Error('progress: the run does not end')
        state = world.take(state, step)
        count++
      }
    } catch (error) {
      return { count, violation: `${report(world, path, error)}\nseed ${seed}` }
    }
  }
  return { count, violation: null }
}

/** Names the link, disk or feed behind a step. Two letters tell the kinds apart. */
const sourceOf = ({ kind, id, peer }: Step): number =>
  (kind.charCodeAt(0) + kind.charCodeAt(2) * 128) * 64 + id * 8 + peer

/** Uniform choice rarely starves anything. This one stalls some links, disks and metadata feeds. */
function scheduler(seed: number): (steps: Step[]) => Step | null {
  const random = new Prng(seed)
  const pick = <T>(items: T[]): T => at(items, Math.floor(random.float() * items.length))
  const faultRate = pick([0.005, 0.03, 0.15])
  const stallRate = pick([0.1, 0.25, 0.4])
  const stalled = new Map<number, boolean>()
  const isRunning = (step: Step): boolean => {
    const key = sourceOf(step)
    if (!stalled.has(key)) stalled.set(key, random.float() < stallRate)
    return stalled.get(key) === false
  }
  return (steps) => {
    const faults = steps.filter(isLimited)
    const others = steps.filter((step) => !isLimited(step))
    const running = others.filter(isRunning)
    const rate = others.length === 0 ? 1 : running.length === 0 ? 0.25 : faultRate
    if (faults.length > 0 && random.float() < rate) {
      if (random.chance(0.4)) stalled.clear()
      const kind = pick([...new Set(faults.map((step) => step.kind))])
      return pick(faults.filter((step) => step.kind === kind))
    }
    if (others.length === 0) return null
    const step = pick(running.length > 0 ? running : others)
    stalled.set(sourceOf(step), random.chance(0.1))
    return step
  }
}
