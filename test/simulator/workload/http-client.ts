// An HTTP client of the gateways inside the brokers. It posts each record with an Idempotency-Key
// and retries on any broker, then reads the record through another one.
import type { Partition, Run } from '../run.ts'
import { unpadded } from './consumer.ts'
import { Gateways } from './gateways.ts'
import { newRecord } from './producer.ts'
import { Route } from './route.ts'

const NAME = 'http client'

/** Produces to one partition and reads from it. */
export class HttpClient {
  readonly #run: Run
  readonly #partition: Partition
  readonly #gateways: Gateways
  #unsent: ReturnType<typeof newRecord> | null = null

  constructor(run: Run, partition: Partition) {
    this.#run = run
    this.#partition = partition
    this.#gateways = new Gateways(run)
  }

  start(): void {
    this.#run.spawn(
      NAME,
      new Route(this.#run, this.#partition).repeat(NAME, () => this.#step()),
    )
  }

  async #step(): Promise<void> {
    const run = this.#run
    const { topic, index, name } = this.#partition
    const { key, value, send } = (this.#unsent ??= newRecord(run, NAME, this.#partition))
    const { baseOffset: from = -1 } = await this.#gateways.request(
      `/v1/topics/${topic.name}/records`,
      {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'idempotency-key': value.trimEnd() },
        body: JSON.stringify({ key, value, partition: index }),
      },
    )
    send.ok({ offset: from })
    this.#unsent = null
    run.count('http record')
    if (run.prng.chance(0.7)) return
    const poll = run.history.invoke(NAME, name, { kind: 'poll', from })
    const path = `/v1/topics/${topic.name}/partitions/${index}/records?offset=${from}`
    poll.ok({ records: unpadded((await this.#gateways.request(path)).records ?? []) })
  }
}
