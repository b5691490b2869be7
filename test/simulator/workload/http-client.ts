// An HTTP client of the gateways inside the brokers. It posts each record with an Idempotency-Key
// and retries on any broker, then reads the record through another one. Requests call the gateway's
// routes directly, so the HTTP server is not part of the simulation.
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import type { SeenRecord } from '../../history/history.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { Machine } from '../machine.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'
import { Violation } from '../run.ts'
import type { Partition, Run } from '../run.ts'
import { unpadded } from './consumer.ts'
import { newRecord } from './producer.ts'
import { Route } from './route.ts'

const NAME = 'http client'
const TIMEOUT_MS = 10_000
/** A broker with stale metadata may not know the topic or the offset yet. */
const RETRIED_STATUSES = [404, 410, 416, 429, 502, 503, 504, 507]

type Gateway = ReturnType<typeof createGateway>

interface Body {
  readonly baseOffset?: number
  readonly records?: readonly SeenRecord[]
}

/** Produces to one partition and reads from it. */
export class HttpClient {
  readonly #run: Run
  readonly #partition: Partition
  readonly #gateways = new WeakMap<Broker, Gateway>()
  #unsent: ReturnType<typeof newRecord> | null = null

  constructor(run: Run, partition: Partition) {
    this.#run = run
    this.#partition = partition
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
    const { baseOffset: from = -1 } = await this.#request(`/v1/topics/${topic.name}/records`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': value.trimEnd() },
      body: JSON.stringify({ key, value, partition: index }),
    })
    send.ok({ offset: from })
    this.#unsent = null
    run.count('http record')
    if (run.prng.chance(0.7)) return
    const poll = run.history.invoke(NAME, name, { kind: 'poll', from })
    const path = `/v1/topics/${topic.name}/partitions/${index}/records?offset=${from}`
    poll.ok({ records: unpadded((await this.#request(path, {})).records ?? []) })
  }

  async #request(path: string, init: RequestInit): Promise<Body> {
    const { cluster, prng } = this.#run
    const machine = pick(prng, cluster.machines)
    if (machine.state !== 'running') throw new OperatingError('retry', 'The gateway is down')
    const exchange = async (): Promise<{ status: number; text: string }> => {
      const response = await this.#gatewayOf(machine).request(path, init)
      return { status: response.status, text: await response.text() }
    }
    const timeout = cluster.sleep(TIMEOUT_MS).then(() => ({ status: 504, text: 'no response' }))
    const { status, text } = await Promise.race([exchange(), timeout])
    // Runtimes need different numbers of microtasks for a body. A new event hides that.
    await new Promise<void>((resolve) => cluster.clock.turn(resolve))
    if (status === 200) return JSON.parse(text) as Body
    if (RETRIED_STATUSES.includes(status)) throw new OperatingError('retry', `Status ${status}`)
    throw new Violation(`INV-70: ${path} got status ${status}: ${text}`)
  }

  #gatewayOf({ broker, clock }: Machine): Gateway {
    const gateway =
      this.#gateways.get(broker) ??
      createGateway({
        clock,
        crypto: simCrypto(this.#run.prng.fork(), TOOLS.crypto),
        compression: TOOLS.compression,
        upstream: broker.upstream,
        limits: GATEWAY_LIMITS,
        failed: (error) => this.#run.fail(error),
      })
    this.#gateways.set(broker, gateway)
    return gateway
  }
}
