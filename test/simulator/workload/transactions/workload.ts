// Starts the transactional clients of a run, and performs the reads that complete their history.
import { must } from '../../../../src/base/assert.ts'
import { Violation } from '../../../support/violation.ts'
import type { FetchedRecord } from '../../records.ts'
import { Application } from './application.ts'
import { readCommitted } from './committed.ts'
import { CommittedReader } from './reader.ts'
import type { Group } from './session.ts'
import { Router, type Surroundings, type Target, sleep } from './surroundings.ts'

/** The time in which a healthy cluster must notice a timeout and write the markers. */
const ABORT_MS_MAX = 3000

/** Applications, of which every second has a group, and a reader for each partition. */
export class TransactionWorkload {
  readonly #stage: Surroundings
  readonly #groups: Group[] = []

  constructor(stage: Surroundings) {
    this.#stage = stage
  }

  start(applications: number): void {
    const stage = this.#stage
    for (let i = 0; i < applications; i++) {
      const group = i % 2 === 0 ? ({ key: `group${i}`, keyType: 0 } as const) : null
      if (group !== null) this.#groups.push(group)
      stage.spawn(`app${i}`, new Application(stage, `app${i}`, group).run())
    }
    for (const [i, target] of stage.targets.entries()) {
      const reader = new CommittedReader(stage, target, `reader of ${target.name}`)
      stage.spawn(`reader of ${target.name}`, reader.follow(i === 0 ? this.#groups : []))
    }
  }

  /** Declares that the cluster has recovered from its last fault. */
  declareCalm(): void {
    this.#stage.history.invoke('checker', '', { kind: 'calm', blockedMsMax: this.#blockedMsMax })
  }

  /** Waits until no transaction is open, and reads the groups' offsets. Clients have stopped. */
  async settle(): Promise<void> {
    const stage = this.#stage
    const deadlineMs = stage.clock.monotonicMs() + this.#blockedMsMax
    const router = new Router(stage)
    for (const target of stage.targets) {
      const reader = new CommittedReader(stage, target, 'checker', router)
      for (let page = await reader.poll(); page.stableEnd < page.highWatermark;) {
        if (stage.clock.monotonicMs() > deadlineMs)
          throw new Violation(`INV-44: a transaction hangs at ${page.stableEnd} of ${target.name}`)
        await sleep(stage, 200)
        page = await reader.poll()
      }
    }
    const source = must(stage.targets[0], 'A stage has a partition')
    const reader = new CommittedReader(stage, source, 'checker', router)
    const reads = Promise.all(this.#groups.map((group) => reader.stableOffset(group)))
    const timeout = sleep(stage, this.#blockedMsMax).then(() => null)
    if ((await Promise.race([reads, timeout])) === null)
      throw new Violation('INV-44: the offset of a group stays unstable')
    router.client.disconnect()
  }

  /** Reads the committed records of a partition from its leader. */
  async readAll(target: Target): Promise<FetchedRecord[]> {
    const router = new Router(this.#stage)
    const records = await router.retry(target, async (broker) => {
      const from = await router.client.offsetFrom(broker, target.topic, 'earliest', target.index)
      return readCommitted(router.client, target, { broker, from })
    })
    router.client.disconnect()
    return records
  }

  get #blockedMsMax(): number {
    return this.#stage.timeoutMsMax + ABORT_MS_MAX
  }
}
