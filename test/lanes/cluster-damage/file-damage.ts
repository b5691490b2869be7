// Damages one file of one of three brokers, while another broker is down or lagging, and restarts
// them in random order. Like a process supervisor, it only starts brokers.
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import type { Prng } from '../../../src/base/prng.ts'
import {
  type Corruption,
  drawCorruption,
  type Snapshot,
} from '../../simulator/faults/corruption.ts'
import { pick, sample } from '../../simulator/plan.ts'
import { untilNone } from '../../support/wait.ts'
import { type Brokers } from '../cluster/brokers.ts'
import type { Load } from '../cluster/load.ts'
import { separate } from '../cluster/network.ts'

/** A broker may stop when it finds damage. If it keeps doing so, it needs an operator. */
const EXITS_MAX = 2
const HOLDS = ['SIGKILL', 'SIGTERM', 'SIGSTOP', 'cut'] as const
/** A client may stay with a broker that is cut off from its peers, for as long as the cut lasts. */
const CUT_PROGRESS_MS = 10_000

type Comeback = () => void

/** Reads the files of a data directory whose paths have `prefix`. */
export function snapshotOf(data: string, prefix = ''): Snapshot {
  const paths = readdirSync(data, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => relative(data, path).startsWith(prefix))
  return new Map(paths.sort().map((path) => [relative(data, path), readFileSync(path)]))
}

/** Changes the file in place, so that a process that has it open sees the damage. */
export function applyDamage(data: string, { path, content }: Corruption): void {
  const file = join(data, path)
  if (content === null) return rmSync(file)
  writeFileSync(file, content, { flag: 'r+' })
  truncateSync(file, content.length)
}

/** The damage of one lane. */
export class FileDamage {
  /** How often each kind of file, way of damage and moment has occurred. */
  readonly counts: Record<string, number> = {}
  readonly #brokers: Brokers
  readonly #prng: Prng

  constructor(brokers: Brokers, prng: Prng) {
    this.#brokers = brokers
    this.#prng = prng
  }

  /** Damages a file of `victim` whose path has `prefix`. Resolves when all are started again. */
  async strike(victim: number, load: Pick<Load, 'progress'>, prefix = ''): Promise<void> {
    const brokers = this.#brokers
    const prng = this.#prng
    const [lagging = 0, witness = 0] = sample(prng, brokers.ids, 3).filter((id) => id !== victim)
    const earlier = await this.#whileStill(victim, () => snapshotOf(this.#dataOf(victim)))
    const how = pick(prng, HOLDS)
    const comebacks = [await this.#holdBack(lagging, how)]
    // These records are acknowledged by the victim and the witness alone.
    const progress = prng.chance(0.7) ? load.progress() : pause(prng.below(500))
    const limit = how === 'cut' ? [pause(CUT_PROGRESS_MS, null, { ref: false })] : []
    await Promise.race([progress, ...limit])
    const moment = pick(prng, ['SIGKILL', 'SIGTERM', 'running'] as const)
    if (moment !== 'running') comebacks.push(await this.#stop(victim, moment))
    brokers.tolerateExits(victim)
    await this.#whileStill(victim, () => {
      const damage = must(
        drawCorruption(prng, snapshotOf(this.#dataOf(victim), prefix), earlier),
        'A broker has files',
      )
      applyDamage(this.#dataOf(victim), damage)
      const { way, at, path, kind } = damage
      brokers.note(`damage: ${way} at ${at} of ${path} on broker ${victim} (${moment})`)
      for (const name of [kind, way, moment]) this.#count(name)
    })
    if (moment === 'running') {
      await pause(prng.below(500))
      if (prng.chance(0.6)) comebacks.push(await this.#stop(victim, 'SIGKILL'))
    }
    // Without the last good copy, the damaged and the lagging broker must wait.
    const killsWitness = prng.chance(0.4)
    if (killsWitness) comebacks.push(await this.#stop(witness, 'SIGKILL'))
    for (const comeBack of sample(prng, comebacks, Infinity)) {
      comeBack()
      await pause(prng.below(killsWitness ? 2000 : 300))
    }
  }

  /**
   * Restarts the victim if it exits. Returns the time until all replicas and files were whole. They
   * were whole when the first clean scrub began, so its duration does not count.
   */
  async heal(victim: number, healLimitMs: number): Promise<number> {
    const brokers = this.#brokers
    const startMs = performance.now()
    let exits = 0
    let healMs = 0
    await untilNone(
      'the cluster to heal',
      async () => {
        if (brokers.isRunning(victim)) {
          const problems = await brokers.problems()
          if (problems.length > 0) return problems
          healMs = Math.round(performance.now() - startMs)
          const found = await brokers.verify(victim).catch((error: unknown) => [String(error)])
          brokers.note(`a scrub from ${healMs} ms on reports [${found.join(', ')}]`)
          return found
        }
        if (++exits > EXITS_MAX) throw new Error(`Broker ${victim} does not start by itself`)
        this.#count('exit')
        brokers.start([victim])
        return [`broker ${victim} has exited`]
      },
      { limitMs: healLimitMs },
    )
    brokers.tolerateExits(null)
    if (healMs > healLimitMs) throw new Error(`The cluster took ${healMs} ms to heal`)
    brokers.note(`healed in ${healMs} ms`)
    return healMs
  }

  /** Suspends a broker during `act`, so that its files stand still. */
  async #whileStill<T>(id: number, act: () => T): Promise<T> {
    const brokers = this.#brokers
    brokers.signal([id], 'SIGSTOP')
    await pause(10)
    const result = act()
    brokers.signal([id], 'SIGCONT')
    return result
  }

  async #stop(id: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<Comeback> {
    const brokers = this.#brokers
    await brokers.stop([id], signal)
    return () => brokers.start([id])
  }

  /** Makes a broker miss records. */
  async #holdBack(id: number, how: (typeof HOLDS)[number]): Promise<Comeback> {
    const brokers = this.#brokers
    brokers.note(`broker ${id} is held back by ${how}`)
    if (how === 'SIGKILL' || how === 'SIGTERM') return this.#stop(id, how)
    if (how === 'cut')
      return separate(
        [id],
        brokers.ids.filter((other) => other !== id),
      )
    brokers.signal([id], 'SIGSTOP')
    return () => brokers.signal([id], 'SIGCONT')
  }

  #dataOf(id: number): string {
    return join(this.#brokers.diskOf(id), 'data')
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1
  }
}
