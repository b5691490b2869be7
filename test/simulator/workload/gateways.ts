// The gateways inside the brokers. Requests call their routes directly, so the HTTP server is not
// part of the simulation.
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import type { SeenRecord } from '../../history/history.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { Violation } from '../../support/violation.ts'
import type { Machine } from '../machine.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'
import { type Run } from '../run.ts'

const TIMEOUT_MS = 10_000
/** A broker with stale metadata may not know the topic or the offset yet. */
const RETRIED_STATUSES = [404, 410, 416, 429, 502, 503, 504, 507]

type Gateway = ReturnType<typeof createGateway>

interface Body {
  readonly baseOffset?: number
  readonly nextOffset?: number
  readonly partitions?: readonly { readonly topic: string; readonly baseOffset: number }[]
  readonly records?: readonly SeenRecord[]
}

/** Sends HTTP requests to random brokers. */
export class Gateways {
  readonly #run: Run
  readonly #gateways = new WeakMap<Broker, Gateway>()

  constructor(run: Run) {
    this.#run = run
  }

  /** Makes one attempt. Throws OperatingError `retry` if a client may try again. */
  async request(path: string, init: RequestInit = {}): Promise<Body> {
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
        transactor: broker.transactor,
        limits: GATEWAY_LIMITS,
        failed: (error) => this.#run.fail(error),
      })
    this.#gateways.set(broker, gateway)
    return gateway
  }
}
