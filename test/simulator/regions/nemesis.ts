// The faults of a failover drill, in both clusters and between them. Faults may overlap, so a
// machine or a route works again only after the last of its faults is repaired.
import { pick } from '../plan.ts'
import type { DrillFixture } from '../restore/fixture.ts'
import type { Host, Region, RegionsFixture } from './fixture.ts'

/** Ends a fault. */
export type Repair = () => void

const FAULTS = ['kill', 'powerCut', 'pause', 'isolate', 'split', 'wan', 'blackout'] as const
/** The steps of a cutover take milliseconds, and its waits take seconds. */
const DELAYS_MS = [30, 200, 1500]
const DURATIONS_MS = [300, 2000, 6000]

const namesOf = (hosts: readonly Host[]): string => hosts.map(({ name }) => name).join()
const together =
  (repairs: readonly Repair[]): Repair =>
  () =>
    repairs.forEach((repair) => repair())

/** The faults of one drill. */
export class Nemesis {
  /** The number of faults so far. */
  faults = 0
  readonly #world: RegionsFixture
  readonly #site: DrillFixture
  readonly #chance: number
  readonly #depths = new Map<string, number>()

  constructor(world: RegionsFixture, chance: number) {
    this.#world = world
    this.#site = world.regions[0].site
    this.#chance = chance
  }

  /** Runs a step, perhaps under faults that mostly hit `focus`. It repairs them all. */
  async during<T>(focus: Region, step: () => Promise<T>): Promise<T> {
    const site = this.#site
    const { prng } = site
    const working = step()
    const storm = async (): Promise<void> => {
      for (let left = prng.chance(this.#chance) ? prng.between(1, 3) : 0; left > 0; left--) {
        await site.sleep(prng.below(pick(prng, DELAYS_MS)))
        const region = prng.chance(0.5) ? focus : pick(prng, this.#world.regions)
        const fault = pick(prng, FAULTS)
        const repair = await this.#inject(region, fault)
        // Two of three brokers must complete the step by themselves.
        const isSurvivable =
          region.hosts.length > 1 && ['kill', 'powerCut', 'pause'].includes(fault)
        if (left === 1 && isSurvivable && prng.chance(0.3)) await working
        else await site.sleep(prng.below(pick(prng, DURATIONS_MS)))
        repair()
      }
    }
    return (await Promise.all([working, storm()]))[0]
  }

  async strike(hosts: readonly Host[], fault: Parameters<Host['strike']>[0]): Promise<Repair> {
    const repairs = hosts.map((host) => this.#hold(host.name, () => host.revive()))
    const repair = this.#noted(`${fault} ${namesOf(hosts)}`, repairs)
    await Promise.all(hosts.map((host) => host.strike(fault)))
    return repair
  }

  /** Drops the packets from `senders` to `receivers`. */
  cut(senders: readonly Host[], receivers: readonly Host[]): Repair {
    const repairs = senders.flatMap((from) =>
      receivers.map((to) => {
        this.#world.block(from, to, true)
        return this.#hold(namesOf([from, to]), () => this.#world.block(from, to, false))
      }),
    )
    return this.#noted(`cut ${namesOf(senders)} > ${namesOf(receivers)}`, repairs)
  }

  separate(some: readonly Host[], others: readonly Host[]): Repair {
    return together([this.cut(some, others), this.cut(others, some)])
  }

  async #inject({ hosts }: Region, fault: (typeof FAULTS)[number]): Promise<Repair> {
    const { prng } = this.#site
    const victim = pick(prng, hosts)
    const far = this.#world.regions.flatMap((one) => (one.hosts === hosts ? [] : one.hosts))
    const near = hosts.length > 1 ? hosts.filter((host) => host !== victim) : far
    this.faults++
    if (fault === 'isolate') return this.separate([victim], near)
    if (fault === 'split') return this.cut([victim], [pick(prng, near)])
    if (fault === 'wan') return this.cut([victim], far)
    return fault === 'blackout' ? this.strike(hosts, 'powerCut') : this.strike([victim], fault)
  }

  #hold(key: string, repair: Repair): Repair {
    const add = (step: number): unknown =>
      this.#depths.set(key, (this.#depths.get(key) ?? 0) + step)
    add(1)
    return () => {
      add(-1)
      if (this.#depths.get(key) === 0) repair()
    }
  }

  #noted(text: string, repairs: readonly Repair[]): Repair {
    this.#world.note(text)
    return together([() => this.#world.note(`end of ${text}`), ...repairs])
  }
}
