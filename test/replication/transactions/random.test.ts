// Mixes transactions with rolls, compaction, tiering, restarts, truncations, damage and new
// replicas. SIM_SEED picks the first seed, and SIM_SEEDS their number.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { offset } from '../../../src/base/units.ts'
import { alter } from '../../simulator/directed/support.ts'
import { scenario, type Scenario } from '../scenario.ts'
import { damageOf, logOf, offsetsOn } from '../segment-damage.ts'
import { COMPACTED, Model, SETTINGS, TIERED } from './model.ts'

const FIRST = Number(process.env['SIM_SEED'] ?? 1)
const SEEDS = Array.from({ length: Number(process.env['SIM_SEEDS'] ?? 6) }, (_, i) => FIRST + i)
const ARCHIVED = { ...COMPACTED, ...TIERED, 'max.compaction.lag.ms': '2000' }
const KINDS = [{}, TIERED, COMPACTED, {}, TIERED, ARCHIVED]
const ROUNDS = 8
const PRODUCERS = 4

class Run {
  readonly #it: Scenario
  readonly model: Model

  constructor(it: Scenario) {
    this.#it = it
    this.model = new Model(it)
  }

  #below(count: number): number {
    return this.#it.cluster.prng.uint32() % count
  }

  pick<T>(list: readonly T[]): T {
    return must(list[this.#below(list.length)], 'The list is not empty')
  }

  /** Producer 0 ends its transactions rarely, so that they span several segments. */
  async traffic(): Promise<void> {
    for (let left = this.#below(30); left > 0; left--) {
      const producerId = this.#below(PRODUCERS + 1) - 1
      if (producerId >= 0 && this.#below(producerId === 0 ? 5 : 2) === 0)
        await this.model.end(producerId, this.pick(['committed', 'aborted'] as const))
      else await this.model.write(producerId, `key-${this.#below(6)}`)
    }
    await this.#it.cluster.sleep(this.pick([0, 0, 1200]))
  }

  /** Takes a replica down while the others go on, and may change its files meanwhile. */
  async #outage(down: 'stop' | 'kill' | 'powerCut' | 'wipe', change?: (id: number) => void) {
    const machine = this.#it.cluster.machine(this.pick(this.#it.metadata.copyset))
    await machine[down]()
    change?.(machine.id)
    for (let i = this.#below(3); i > 0; i--) await this.traffic()
    await machine.start()
  }

  readonly faults: readonly (() => Promise<unknown>)[] = [
    () => this.#outage(this.pick(['stop', 'kill', 'powerCut', 'wipe'] as const)),
    () => this.#outage(this.pick(['stop', 'kill'] as const), (id) => this.#damage(id)),
    () => this.#outage(this.pick(['stop', 'kill'] as const), (id) => this.#damage(id)),
    () => this.#truncate(),
    () => this.#move(),
    () => this.#deleteRecords(),
  ]

  #damage(id: number): void {
    const { files } = this.#it.cluster.machine(id)
    const paths = files.list(this.#it.topic.topicId, /\.(seg|tail)$/)
    if (paths.length === 0) return
    const path = this.pick(this.pick([paths, paths.slice(-3)]))
    const size = files.usedBytes(path)
    if (size === 0 || this.#below(4) === 0) files.remove(path)
    else files.flip(path, this.#below(size))
  }

  /** A leader that is cut off writes records and markers that it must take back. */
  async #truncate(): Promise<void> {
    const { cluster, metadata } = this.#it
    const leader = await this.model.leader()
    cluster.isolate([metadata.leader])
    for (let left = this.#below(10); left >= 0; left--) {
      if (this.#below(2) === 0) this.model.appendBatch(leader, this.#below(PRODUCERS), 'k', 'lost')
      else this.model.appendMarker(leader, this.#below(PRODUCERS), this.#below(2) === 0)
    }
    await cluster.until(
      async () => (await cluster.client.leaderOf(this.#it.topic)) !== metadata.leader,
    )
    await this.traffic()
    cluster.heal()
  }

  async #move(): Promise<void> {
    const { copyset } = this.#it.metadata
    const leaving = this.pick(copyset)
    await this.#it.moveTo([1, 2, 3, 4].filter((id) => id !== leaving))
  }

  async #deleteRecords(): Promise<void> {
    const leader = await this.model.leader()
    const { logStart, highWatermark } = leader.offsets
    await leader.deleteRecords(offset(logStart + this.#below(highWatermark - logStart + 1)))
  }

  /** Turns compaction and uploads on or off. */
  async changePolicy(): Promise<void> {
    await alter(this.#it.cluster, this.#it.topic.name, {
      'cleanup.policy': this.pick(['compact', 'delete']),
      'remote.log.copy.disable': this.pick(['true', 'false', 'false']),
    })
  }

  /** Waits for the repairs, and for the leadership changes that they cause. */
  async settle(): Promise<void> {
    const it = this.#it
    for (const id of it.metadata.copyset) {
      await it.caughtUp(id)
      await it.cluster.until(async () => {
        return (await offsetsOn(it, id)) !== null && damageOf(it, id).length === 0
      })
      await it.cluster.until(() => !logOf(it, id).isTruncating)
    }
    await it.cluster.sleep(300)
  }
}

const history = (seed: number, configs: Record<string, string>, changesPolicy = false) =>
  scenario({ seed, brokers: 4, settings: SETTINGS, configs }, async (it) => {
    const run = new Run(it)
    const { model } = run
    model.isCompacted = 'cleanup.policy' in configs
    for (let round = 0; round < ROUNDS; round++) {
      await run.traffic()
      if (changesPolicy) await run.changePolicy()
      await run.pick(run.faults)()
      await run.settle()
      await model.checkAll(run.pick([1, 400, 1 << 20]))
      await model.checkBucket()
    }
    for (let id = 0; id < PRODUCERS; id++) await model.end(id, 'aborted')
    await it.cluster.sleep(2000)
    await model.checkAll()
    await model.checkBucket()
    expect(it.cluster.logged('older than the last purge')).toEqual([])
  })

for (const seed of SEEDS) {
  const configs = must(KINDS[seed % KINDS.length], 'A kind of topic')
  test(`replicas and bucket serve only committed records, seed ${seed}`, history(seed, configs))
}

for (const seed of SEEDS.slice(0, SEEDS.length / 3)) {
  const configs = { ...ARCHIVED, 'cleanup.policy': 'delete' }
  test(`a topic that changes its policy does so too, seed ${seed}`, history(seed, configs, true))
}
