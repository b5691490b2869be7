// Injects one fault at a time, and waits until the site has healed. Kinds are dealt like cards, so
// each gets its turn. A restart would hide a leak, so some processes die only early in a run.
import { setTimeout as pause } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import type { Prng } from '../../../src/base/prng.ts'
import { drawCorruption } from '../../simulator/faults/corruption.ts'
import { pick, sample } from '../../simulator/plan.ts'
import { untilNone } from '../../support/wait.ts'
import { applyDamage, snapshotOf } from '../cluster-damage/file-damage.ts'
import { EAST, GATEWAYS, WEST, WORKER, type Fixture } from './fixture.ts'

/** The processes whose memory and descriptors must level off. */
export const SURVIVORS: readonly string[] = ['east-3', 'gateway-2', WEST, WORKER]

/** The kinds of fault. */
export const KINDS = [
  'kill a broker',
  'store is down',
  'damage a file',
  'pause a broker',
  'kill two brokers',
  'kill a client side',
  'store has errors',
  'restart a broker',
  'pause a client side',
  'store is slow',
] as const
/** A kind of fault. */
export type Kind = (typeof KINDS)[number]

/** A fault, from its start until the site was healthy again. Times are Unix ms. */
export interface Fault {
  readonly kind: Kind | 'start' | 'lose the east'
  readonly fromMs: number
  toMs: number
  /** The file that it damaged, within the data directory. */
  path?: string
}

const SERVERS = [...EAST, WEST, ...GATEWAYS]
const CLIENT_SIDES = [...GATEWAYS, WEST, WORKER]
const SLOW_DOWN = {
  status: 503,
  type: 'application/xml',
  text: '<Error><Code>SlowDown</Code><Message>Injected</Message></Error>',
}

/** The faults of one run. */
export class Faults {
  readonly history: Fault[] = []
  /** Whether the survivors are spared from now on. */
  sparesSurvivors = false
  readonly #site: Fixture
  readonly #prng: Prng
  readonly #outageMsMax: number
  readonly #kinds: readonly Kind[]
  #deck: Kind[]

  constructor(site: Fixture, prng: Prng, outageMsMax: number, kinds: readonly Kind[]) {
    this.#kinds = kinds
    this.#deck = [...kinds]
    this.#site = site
    this.#prng = prng
    this.#outageMsMax = outageMsMax
  }

  /** Runs `act`, and counts its time as that of a fault. */
  async during<T>(kind: Fault['kind'], act: () => Promise<T>): Promise<T> {
    const fault = { kind, fromMs: Date.now(), toMs: Infinity }
    this.history.push(fault)
    this.#site.note(`fault: ${kind}`)
    const result = await act()
    fault.toMs = Date.now()
    this.#site.note(`healed after ${fault.toMs - fault.fromMs} ms`)
    return result
  }

  /** Injects the next fault. `recovered` resolves once the clients make progress again. */
  strike(recovered: () => Promise<void>): Promise<void> {
    if (this.#deck.length === 0) this.#deck = sample(this.#prng, this.#kinds, Infinity)
    const kind = must(this.#deck.shift(), 'The deck has a card')
    return this.during(kind, async () => {
      await this.#inject[kind]()
      await this.#site.healthy(SERVERS)
      await recovered()
    })
  }

  readonly #inject: Record<Kind, () => Promise<void>> = {
    'kill a broker': () => this.#restart(this.#mortals(EAST, 1), 'SIGKILL'),
    'kill two brokers': () => this.#restart(this.#mortals(EAST, 2), 'SIGKILL'),
    'restart a broker': () => this.#restart(this.#mortals(EAST, 1), 'SIGTERM'),
    'kill a client side': () => this.#restart(this.#mortals(CLIENT_SIDES, 1), 'SIGKILL'),
    'pause a broker': () => this.#pause(pick(this.#prng, EAST)),
    'pause a client side': () => this.#pause(pick(this.#prng, CLIENT_SIDES)),
    'damage a file': () => this.#damage(this.#mortals(EAST, 1)[0] ?? ''),
    'store is down': async () => {
      await this.#site.proxy.down()
      await this.#outage()
      await this.#site.proxy.up()
    },
    'store has errors': () =>
      this.#rule((request) => (this.#prng.chance(0.4) ? SLOW_DOWN : request)),
    'store is slow': () => this.#rule((request) => pause(this.#prng.below(4000), request)),
  }

  #mortals(names: readonly string[], count: number): string[] {
    const mortals = names.filter((name) => !this.sparesSurvivors || !SURVIVORS.includes(name))
    return sample(this.#prng, mortals, count)
  }

  #outage(): Promise<void> {
    return pause(2000 + this.#prng.below(this.#outageMsMax - 2000))
  }

  async #restart(names: readonly string[], signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await this.#site.stop(names, signal)
    await this.#outage()
    for (const name of names) this.#site.start(name)
  }

  async #pause(name: string): Promise<void> {
    this.#site.note(`${name} is paused`)
    this.#site.signal(name, 'SIGSTOP')
    await this.#outage()
    this.#site.signal(name, 'SIGCONT')
  }

  async #rule(rule: Fixture['proxy']['rule']): Promise<void> {
    const { proxy } = this.#site
    const forward = proxy.rule
    proxy.rule = async (request) => {
      const ruled = await rule(request)
      return 'status' in ruled ? ruled : forward(ruled)
    }
    await this.#outage()
    proxy.rule = forward
  }

  /** The broker may stop when it finds the damage. One restart must be enough. */
  async #damage(name: string): Promise<void> {
    const site = this.#site
    const data = site.path('data', name)
    const whileStill = async <T>(act: () => T): Promise<T> => {
      site.signal(name, 'SIGSTOP')
      const result = await pause(50).then(act)
      site.signal(name, 'SIGCONT')
      return result
    }
    const earlier = await whileStill(() => snapshotOf(data))
    await pause(2000)
    site.fragile.add(name)
    if (this.#prng.chance(0.5)) await site.stop([name], 'SIGKILL')
    await whileStill(() => {
      const damage = must(drawCorruption(this.#prng, snapshotOf(data), earlier), 'It has files')
      site.note(`${damage.way} at ${damage.at} of ${damage.path} on ${name}`)
      must(this.history.at(-1), 'A fault is under way').path = damage.path
      applyDamage(data, damage)
    })
    let starts = 0
    await untilNone('a clean scrub', async () => {
      if (site.pidOf(name) === undefined && starts++ < 2) site.start(name)
      const unhealthy = await site.unhealthy(EAST)
      if (unhealthy.length > 0) return unhealthy
      return site.cli('east', ['cluster', 'verify']).then(
        () => [],
        (error: unknown) => [String(error)],
      )
    })
    site.fragile.delete(name)
  }
}
