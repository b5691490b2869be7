// Damages several files of one replica at once, perhaps after it has diverged, and interrupts their
// repair with restarts. Transactions and idempotent producers write meanwhile, to a plain, tiered
// or compacted topic. Every replica must catch up, serve the same records and recognize retries.
import assert from 'node:assert/strict'
import { must } from '../../src/base/assert.ts'
import { Prng } from '../../src/base/prng.ts'
import { MiB } from '../../src/base/units.ts'
import { SectionKind, sectionOf } from '../../src/log/segment/segment-format.ts'
import type { Segment } from '../../src/log/segment/segment.ts'
import { pick } from '../simulator/plan.ts'
import { Senders, endAnyhow } from './histories.ts'
import { scenario, type Scenario } from './scenario.ts'
import { damageOf, logOf, offsetsOn } from './segment-damage.ts'
import { COMPACTED, Model, SETTINGS, TIERED } from './transactions/model.ts'

const ROUNDS = 5
const BROKERS = [1, 2, 3]
const REPAIR_MS_MAX = 200_000
const SLOW = { transferMs: [1, 10], syncMs: [2, 20], entriesMs: [0.05, 0.5] } as const
const HARMS = ['none', 'none', 'producers', 'producers', 'file', 'start', 'anywhere'] as const

class History {
  readonly #it: Scenario
  readonly #random: Prng
  readonly #model: Model
  readonly #senders: Senders
  #keys = 0

  constructor(it: Scenario, random: Prng, isCompacted: boolean) {
    this.#it = it
    this.#random = random
    this.#model = new Model(it)
    this.#model.isCompacted = isCompacted
    this.#senders = new Senders(it)
  }

  async round(): Promise<void> {
    const random = this.#random
    await this.#write(25)
    await this.#write(25)
    const id = random.below(3) === 0 ? await this.#diverge() : pick(random, BROKERS)
    const machine = this.#it.cluster.machine(id)
    await this.#strike(id)
    await this.#check('after the repair')
    await this.#readTrailers(id)
    await this.#check('after the scrub')
    await endAnyhow(random, machine)
    await machine.start()
    await this.#check('after a restart')
    await this.#model.checkAll(pick(random, [1, 400, MiB]))
  }

  /** Writes fewer than `limit` batches. */
  async #write(limit: number): Promise<void> {
    const [model, random] = [this.#model, this.#random]
    for (let left = random.below(limit); left > 0; left--) {
      // Producer -1 has no transactions, and those of producer 0 are long.
      const id = random.below(5) - 1
      if (random.below(3) === 0) {
        // A unique key keeps the batch through compaction.
        const sent = await this.#senders.write(100 + random.below(12), `once-${this.#keys++}`)
        model.written.push({ ...sent, producerId: -1, outcome: 'committed' })
      } else if (id >= 0 && random.below(id === 0 ? 5 : 2) === 0)
        await model.end(id, pick(random, ['committed', 'aborted'] as const))
      else await model.write(id, `key-${random.below(6)}`)
    }
    await this.#it.cluster.sleep(pick(random, [0, 0, 1200]))
  }

  /** Isolates the leader with batches that no other replica has, and returns its id. */
  async #diverge(): Promise<number> {
    const { cluster, topic } = this.#it
    const leader = await this.#model.leader()
    const id = this.#it.metadata.leader
    cluster.isolate([id])
    for (let left = this.#random.below(10); left >= 0; left--)
      this.#model.appendBatch(leader, this.#random.below(4), 'k', 'lost')
    await cluster.until(async () => (await cluster.client.leaderOf(topic)) !== id)
    await this.#model.write(-1, 'key-0')
    return id
  }

  /** Damages the newest sealed segments of a broker, and restarts it one to three times. */
  async #strike(id: number): Promise<void> {
    const { cluster } = this.#it
    const random = this.#random
    const machine = cluster.machine(id)
    const segments = logOf(this.#it, id).segments.filter(({ sealed }) => sealed !== null)
    await endAnyhow(random, machine)
    cluster.heal()
    for (const segment of segments.slice(-5)) this.#harm(id, segment, segment === segments.at(-1))
    await this.#write(10)
    for (let starts = random.below(3); starts > 0; starts--) {
      await machine.start()
      if (random.below(2) === 0) await this.#write(6)
      await cluster.sleep(random.below(pick(random, [50, 500, 3000])))
      await endAnyhow(random, machine)
    }
    await machine.start()
  }

  #harm(id: number, { path, sealed }: Segment, isNewest: boolean): void {
    const { files } = this.#it.cluster.machine(id)
    const { footer } = must(sealed, 'It is sealed')
    const { position } = must(sectionOf(footer, SectionKind.producers), 'It exists')
    const harm = pick(this.#random, HARMS)
    // The file may have been deleted or compacted before the broker ended.
    if (files.list(path).length === 0 || position >= files.usedBytes(path)) return
    if (harm === 'producers') files.flip(path, position)
    if (harm === 'start') files.flip(path, 30)
    if (harm === 'anywhere') files.flip(path, this.#random.below(files.usedBytes(path)))
    if (harm === 'file' && !isNewest) files.remove(path)
  }

  /** Finds the damage that no read has met, so that it does not add to that of the next round. */
  async #readTrailers(id: number): Promise<void> {
    const log = logOf(this.#it, id)
    for (const segment of [...log.segments]) {
      const reading = segment.sealed?.producers(log.state.producers.limits)
      // The log has reported the damage, or has deleted the segment.
      if (reading) await log.reading(segment, 'scrub', reading).catch(() => undefined)
    }
  }

  async #check(when: string): Promise<void> {
    const it = this.#it
    for (const id of BROKERS) {
      const isHealed = async (): Promise<boolean> =>
        (await offsetsOn(it, id)) !== null && damageOf(it, id).length === 0
      await it.caughtUp(id)
      await it.cluster.until(isHealed, REPAIR_MS_MAX)
      await it.cluster.until(() => !logOf(it, id).isTruncating)
    }
    await it.cluster.sleep(300)
    for (const id of BROKERS) this.#checkRetries(id, when)
  }

  /** A warning excuses only its own broker, and only the offsets that it names. */
  #checkRetries(id: number, when: string): void {
    const warnings = this.#it.cluster.logged('may store a retry twice')
    const own = warnings.filter(({ host }) => host === this.#it.cluster.machine(id).host)
    const excusedBelow = Math.max(0, ...own.map(({ fields }) => Number(fields['below'])))
    const { producers } = logOf(this.#it, id).state
    const common = { producerEpoch: 0, lastOffsetDelta: 0, transactional: false }
    for (const { producerId, baseSequence, offset } of this.#senders.recent) {
      if (offset < excusedBelow) continue
      const retry = { ...common, producerId, baseSequence, maxTimestamp: this.#senders.createdMs }
      const { duplicate, baseOffset } = producers.check(retry, false)
      const batch = `batch ${baseSequence} of producer ${producerId} at offset ${offset}`
      assert.ok(duplicate && baseOffset === offset, `Broker ${id} lacks ${batch} ${when}`)
    }
  }
}

/** Throws if a replica stalls, serves wrong records or forgets a batch without a warning. */
export function runDamageHistory(seed: number): Promise<void> {
  const random = new Prng(seed)
  const configs = pick(random, [{}, {}, TIERED, COMPACTED])
  const options = { seed, settings: SETTINGS, configs, limitMs: 3_600_000 }
  const disk = random.below(3) === 0 && { disk: { latencies: SLOW } }
  return scenario({ ...options, ...disk }, async (it, cluster) => {
    const history = new History(it, random, configs === COMPACTED)
    for (let round = 0; round < ROUNDS; round++) await history.round()
    assert.deepEqual(cluster.logged('background work failed'), [])
  })()
}
