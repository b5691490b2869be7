// Brokers' PeerNetworks on the simulated network, with their log lines. Broker N is on host bN.
import { Prng } from '../../src/base/prng.ts'
import type { PeerNetworkOptions } from '../../src/peer/channel-set.ts'
import { PeerNetwork } from '../../src/peer/peer-network.ts'
import type { PeerMethod } from '../../src/peer/calls.ts'
import type { CloseCause, OpenChannel, PeerChannel } from '../../src/peer/peers.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import type { Address } from '../../src/ports/network.ts'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { Schema } from '../../src/wire/schema.ts'
import { Scheduler, SimClock } from '../sim/clock.ts'
import { simCrypto } from '../sim/crypto.ts'
import { SimNetwork } from '../sim/network.ts'
import { SimTelemetry } from '../sim/telemetry.ts'

interface Body {
  readonly bytes: Uint8Array
}

const body: Schema<Body> = {
  name: 'Body',
  key: null,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [['bytes', 'bytes']],
}

/** A method that every broker of a fixture serves by returning the request. */
export const ECHO: PeerMethod<Body, Body> = { key: 1, request: body, response: body }

/** A method that tests serve themselves. */
export const OTHER: PeerMethod<Body, Body> = { ...ECHO, key: 2 }

/** The internal address of a broker. */
export const addressOf = (id: number): Address => ({ host: `b${id}`, port: 9192 })

/** Returns a Telemetry that appends its log lines to `lines`. */
export const loggingTo = (lines: string[]): Telemetry =>
  new SimTelemetry((_, event, fields) => void lines.push(`${event} ${JSON.stringify(fields)}`))

/** One broker of a fixture. */
export interface Node {
  readonly peers: PeerNetwork
  readonly clock: SimClock
  readonly lines: string[]
}

/** Records the events of the links that `open` is given. */
export class Recorder {
  readonly links: PeerChannel[] = []
  readonly frames: Uint8Array[] = []
  readonly closes: CloseCause[] = []
  readonly open: OpenChannel = (link) => {
    this.links.push(link)
    return {
      onFrame: (frame) => void this.frames.push(new Uint8Array(frame)),
      onClose: (cause) => void this.closes.push(cause),
    }
  }
}

/** A simulated network and its time. */
export class Fixture {
  readonly scheduler: Scheduler = new Scheduler()
  readonly prng: Prng = new Prng(1)
  readonly network: SimNetwork = new SimNetwork(this.scheduler, this.prng)

  /** Starts a broker. */
  async start(id: number, options: Partial<PeerNetworkOptions> = {}): Promise<Node> {
    const clock = new SimClock(this.scheduler)
    const lines: string[] = []
    const peers = new PeerNetwork({
      clock,
      addressOf,
      selfId: id,
      key: Uint8Array.of(1),
      clusterId: () => 'ours',
      network: this.network.host(`b${id}`),
      crypto: simCrypto(this.prng, createCrypto()),
      telemetry: loggingTo(lines),
      ...options,
    })
    peers.handle(ECHO, (request) => request)
    await peers.listen(addressOf(id))
    return { peers, clock, lines }
  }

  /** Makes a call with a deadline of 10 s, and returns its response or its error. */
  call(from: Node, to: number | Address, method: typeof ECHO = ECHO): Promise<unknown> {
    const deadlineMs = from.clock.monotonicMs() + 10_000
    const call = from.peers.call(method, to, { bytes: Uint8Array.of(7) }, { deadlineMs })
    return this.scheduler.settle(call.catch((error: unknown) => error))
  }
}
