// Damages one file of one broker while another broker is down or lagging, and restarts them in
// random order. The atlas does not hear of it, so no check excuses a loss and no operator acts.
// The cluster must heal before the next file is damaged.
import { must } from '../../../src/base/assert.ts'
import { divergences, withinBound } from '../checks/liveness.ts'
import { scrubFindings, unreadableLogs } from '../checks/replicas.ts'
import type { Machine } from '../machine.ts'
import { pick, sample } from '../plan.ts'
import type { Run } from '../run.ts'
import { boot } from './boot.ts'
import { drawCorruption } from './corruption.ts'
import type { Snapshot } from './corruption.ts'

/** The time in which every replica must be whole, once all brokers are up. */
const HEAL_MS = 30_000

const snapshotOf = ({ files }: Machine): Snapshot =>
  new Map(files.list().map((path) => [path, files.read(path)]))

/** The damage of one run. */
export class FileDamage {
  readonly #run: Run
  #stage: 'idle' | 'striking' | 'healing' = 'idle'
  #victim: Machine | null = null
  readonly #snapshots = new Map<Machine, Snapshot>()

  constructor(run: Run) {
    this.#run = run
  }

  /** Whether `heal` is due. */
  get isHealing(): boolean {
    return this.#stage === 'healing'
  }

  /** Damages a file of `victim`, unless the last damage has yet to heal. */
  async strike(victim: Machine): Promise<void> {
    if (this.#stage !== 'idle') return
    this.#stage = 'striking'
    const run = this.#run
    const { prng, cluster, plan } = run
    const others = sample(prng, cluster.machines, Infinity).filter((one) => one !== victim)
    if (!this.#snapshots.has(victim) || prng.chance(0.7))
      this.#snapshots.set(victim, snapshotOf(victim))
    const comebacks = await Promise.all(others.slice(0, 1).map((one) => this.#holdBack(one)))
    for (let left = prng.between(1, 4); left > 0; left--) {
      await cluster.sleep(prng.float() * plan.sessionMs)
      await run.burst()
    }
    const moment = pick(prng, ['kill', 'kill', 'stop', 'powerCut', 'running', 'running'] as const)
    if (moment !== 'running') await Promise.resolve(victim[moment]()).catch(() => undefined)
    this.#corrupt(victim, moment)
    if (moment === 'running') {
      await cluster.sleep(prng.float() * plan.sessionMs)
      await run.burst()
      if (prng.chance(0.6)) victim.kill()
    }
    // Without the last good copy, the damaged and the lagging broker must wait.
    const witnesses = prng.chance(0.5) ? others.slice(1, 2) : []
    for (const witness of witnesses) witness.kill()
    comebacks.push(...[victim, ...witnesses].map((one) => () => boot(run, one)))
    for (const comeBack of sample(prng, comebacks, Infinity)) {
      await cluster.sleep(prng.float() * plan.sessionMs * pick(prng, [0.01, 2]))
      comeBack()
      await run.burst()
    }
    this.#victim = victim
    this.#stage = 'healing'
  }

  /** Waits until every replica is whole and a scrub is clean. No other fault may be active. */
  async heal(): Promise<void> {
    const run = this.#run
    const obstacles = async (): Promise<Iterable<string>> => {
      const [first] = divergences(run)
      if (first !== undefined) return [first]
      const findings = await scrubFindings(run, must(this.#victim, 'A broker was damaged'))
      return findings.length > 0 ? findings : unreadableLogs(run)
    }
    await withinBound(run, obstacles, HEAL_MS)
    run.note('healed')
    this.#stage = 'idle'
  }

  /** Makes a broker miss records. The result brings it back. */
  async #holdBack(machine: Machine): Promise<() => void> {
    const run = this.#run
    const how = pick(run.prng, ['kill', 'stop', 'pause'] as const)
    run.note('hold back', { id: machine.id, how })
    await Promise.resolve(machine[how]()).catch(() => undefined)
    return () => {
      machine.resume()
      boot(run, machine)
    }
  }

  #corrupt(victim: Machine, moment: string): void {
    const run = this.#run
    const earlier = this.#snapshots.get(victim) ?? new Map<string, Uint8Array>()
    const corruption = drawCorruption(run.prng, snapshotOf(victim), earlier)
    if (corruption === null) return
    const { path, kind, way, at, content } = corruption
    victim.disk.tamper(path, content)
    run.damagedHosts.add(victim.host)
    run.lastDamage = `${way} at ${at} of ${path} on ${victim.host} (${moment})`
    run.note('damage', { what: run.lastDamage })
    for (const name of [kind, way]) run.count(`damage: ${name}`)
  }
}
