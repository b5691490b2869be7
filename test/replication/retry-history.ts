// Runs idempotent producers through random damage, restarts that interrupt its repair, evictions
// and failovers. Each of a producer's last five batches must stay known as a retry.
import assert from 'node:assert/strict'
import { Prng } from '../../src/base/prng.ts'
import { MiB } from '../../src/base/units.ts'
import { SectionKind, sectionOf } from '../../src/log/segment/segment-format.ts'
import { pick } from '../simulator/plan.ts'
import { Senders, endAnyhow } from './histories.ts'
import { scenario, type Scenario } from './scenario.ts'

const STEPS = 30
const TIERED = {
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '1000',
  'local.retention.bytes': '1',
}
const settings = {
  'journal.file.bytes': String(16 * MiB),
  'log.retention.check.interval.ms': '500',
}
const SLOW = { transferMs: [1, 20], syncMs: [2, 30], entriesMs: [0.05, 0.5] } as const

class History {
  readonly #it: Scenario
  readonly #random: Prng
  readonly #isLone: boolean
  readonly #senders: Senders

  constructor(it: Scenario, random: Prng, isLone: boolean) {
    this.#it = it
    this.#random = random
    this.#isLone = isLone
    this.#senders = new Senders(it)
  }

  async step(): Promise<void> {
    const random = this.#random
    const id = this.#isLone ? 1 : 1 + random.below(3)
    const choice = random.below(10)
    if (choice < 4) await this.#write()
    else if (choice < 6) await this.#it.cluster.sleep(random.below(3000))
    else if (choice < 7) this.#it.replica(id)?.log.roll()
    else await this.#strike(id)
  }

  async #write(): Promise<void> {
    await this.#senders.write(1 + this.#random.below(6), 'k')
  }

  /** Damages the trailer that recovery needs, and restarts the broker until it is repaired. */
  async #strike(id: number): Promise<void> {
    const [it, random] = [this.#it, this.#random]
    const { cluster } = it
    const machine = cluster.machine(id)
    const end = (): Promise<void> => endAnyhow(random, machine)
    const newest = it.replica(id)?.log.segments.findLast(({ sealed }) => sealed !== null)
    const section = newest?.sealed && sectionOf(newest.sealed.footer, SectionKind.producers)
    await end()
    if (newest && section && machine.files.list(newest.path).length > 0)
      machine.files.flip(newest.path, section.position)
    for (let missed = this.#isLone ? 0 : random.below(3); missed > 0; missed--) {
      await this.#write()
      await cluster.sleep(random.below(3000))
    }
    for (let starts = 1 + random.below(3); starts > 0; starts--) {
      await machine.start()
      if (random.below(3) === 0) await it.produce('no producer')
      if (random.below(3) === 0) it.replica(id)?.log.roll()
      await cluster.sleep(random.below(pick(random, [50, 500, 5000])))
      await end()
    }
    await machine.start()
    if (!this.#isLone) await it.moveTo([id])
    await this.#check()
    if (!this.#isLone) await it.moveTo([1, 2, 3])
  }

  async #check(): Promise<void> {
    for (const sent of this.#senders.recent)
      assert.equal(await this.#senders.send(sent), sent.offset, 'A retry is stored once')
  }
}

/** Throws if a retry is stored again or refused. */
export function runRetryHistory(seed: number): Promise<void> {
  const random = new Prng(seed)
  const isLone = random.below(2) === 0
  const options = {
    ...(isLone && { brokers: 1, replicas: [1] }),
    ...(random.below(3) > 0 && { configs: TIERED }),
    ...(random.below(2) === 0 && { disk: { latencies: SLOW } }),
  }
  return scenario({ seed, settings, ...options }, async (it) => {
    const history = new History(it, random, isLone)
    for (let step = 0; step < STEPS; step++) await history.step()
  })()
}
