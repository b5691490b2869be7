// An in-memory network in virtual time, with seeded chunking and delays. Hosts can be partitioned,
// slowed, reset or powered off. As in TCP, bytes arrive once and in order, within a bounded window,
// and a partition only delays them.
import { assert } from '../../src/base/assert.ts'
import { OperatingError } from '../../src/base/errors.ts'
import type { Prng } from '../../src/base/prng.ts'
import type { Connection, ConnectionHandler, Listener, Network } from '../../src/ports/network.ts'
import { ConnectError } from '../../src/ports/network.ts'
import type { Scheduler } from './clock.ts'
import { SimConnection } from './connection.ts'
import type { Link } from './connection.ts'

/** Options of a SimNetwork. */
export interface SimNetworkOptions {
  /** One-way delay of a chunk in virtual milliseconds: uniform in [least, most). */
  readonly latencyMs?: readonly [number, number]
  /** Chance that a chunk is cut into pieces at arbitrary places. */
  readonly chunking?: number
  /** Maximum bytes in flight or unread before the sender must queue. */
  readonly windowBytes?: number
  /** The connect timeout. */
  readonly connectMs?: number
}

type Accept = (connection: Connection) => ConnectionHandler

const defaults: Required<SimNetworkOptions> = {
  latencyMs: [0.02, 0.5],
  chunking: 0.2,
  windowBytes: 256 * 1024,
  connectMs: 1000,
}

const aliases = ['localhost', '127.0.0.1', '::1', '0.0.0.0', '::']

/** All simulated hosts and their links. */
export class SimNetwork implements Link {
  /** Faults that happened, by name. */
  readonly counts = { cut: 0, reset: 0, silenced: 0, refused: 0 }
  /** Connections to refuse, as `from>to`. Open ones and the other direction keep working. */
  readonly firewall = new Set<string>()
  readonly options: Required<SimNetworkOptions>
  /** The current one-way delay. It starts as `options.latencyMs`. */
  latencyMs: readonly [number, number]
  readonly #scheduler: Scheduler
  readonly #prng: Prng
  readonly #listeners = new Map<string, Accept>()
  readonly #cuts = new Set<string>()
  readonly #silent = new Set<string>()
  readonly #connections = new Set<SimConnection>()
  /** Deliveries blocked by a partition. */
  readonly #waiting: (() => void)[] = []
  /** Counts each host's process deaths, so that old operations cannot reach a new process. */
  readonly #incarnations = new Map<string, number>()
  /** Events that wait for a suspended process, by host. */
  readonly #stalled = new Map<string, (() => void)[]>()
  #nextPort = 40_000

  constructor(scheduler: Scheduler, prng: Prng, options: SimNetworkOptions = {}) {
    this.#scheduler = scheduler
    this.#prng = prng
    this.options = { ...defaults, ...options }
    this.latencyMs = this.options.latencyMs
  }

  /** The network as the process on `host` sees it. Its own host is also 'localhost' to it. */
  host(host: string): Network {
    return {
      listen: (address, accept) => this.#listen(host, address.port, accept),
      connect: (address, open) => {
        const to = aliases.includes(address.host) ? host : address.host
        return this.#connect(host, { host: to, port: address.port }, open)
      },
    }
  }

  /** Blocks traffic between two hosts without dropping it, in both directions unless `oneWay`. */
  cut(from: string, to: string, oneWay = false): void {
    this.counts.cut++
    this.#cuts.add(`${from}>${to}`)
    if (!oneWay) this.#cuts.add(`${to}>${from}`)
  }

  /** Removes all partitions and delivers the blocked traffic. */
  heal(): void {
    this.#cuts.clear()
    for (const resend of this.#waiting.splice(0)) resend()
  }

  /** Unblocks one direction and delivers its blocked traffic. */
  mend(from: string, to: string): void {
    this.#cuts.delete(`${from}>${to}`)
    for (const resend of this.#waiting.splice(0)) resend()
  }

  /** Suspends the process on `host`. It receives nothing until `wake`. */
  stall(host: string): void {
    if (!this.#stalled.has(host)) this.#stalled.set(host, [])
  }

  /** Resumes a suspended process. */
  wake(host: string): void {
    const held = this.#stalled.get(host) ?? []
    this.#stalled.delete(host)
    for (const run of held) this.#scheduler.schedule(0, () => this.#runOn(host, run))
  }

  /** Breaks every connection between two hosts with an error at both ends. */
  reset(host: string, other: string): void {
    for (const connection of [...this.#connections]) {
      if (connection.host !== host || connection.peerHost !== other) continue
      this.counts.reset++
      const peer = connection.other
      connection.fail(new Error('read ECONNRESET'))
      peer?.fail(new Error('read ECONNRESET'))
    }
  }

  /**
   * Ends the process on `host`. A kill notifies the peers. A power-off leaves their connections
   * half open until the host is restored.
   */
  kill(host: string, how: 'killed' | 'powered off'): void {
    this.#incarnations.set(host, this.#incarnation(host) + 1)
    this.wake(host)
    for (const key of [...this.#listeners.keys()]) {
      if (key.startsWith(`${host}|`)) this.#listeners.delete(key)
    }
    for (const connection of [...this.#connections]) {
      if (connection.host !== host) continue
      const peer = connection.other
      connection.vanish()
      if (how === 'killed') {
        this.carry(host, connection.peerHost, () => peer?.fail(new Error('read ECONNRESET')))
      }
    }
    if (how === 'powered off') {
      this.counts.silenced++
      this.#silent.add(host)
    }
  }

  /** A host that was powered off is back; its peers' old connections end with a reset. */
  restore(host: string): void {
    this.#silent.delete(host)
    for (const connection of [...this.#connections]) {
      if (connection.peerHost === host && connection.other === null) {
        this.carry(host, connection.host, () => connection.fail(new Error('read ECONNRESET')))
      }
    }
  }

  /** Connections that have not closed, each end counted. */
  get openConnections(): number {
    return this.#connections.size
  }

  /** Calls `arrive` after the link's latency, unless either host is powered off. */
  carry(from: string, to: string, arrive: () => void): void {
    this.#scheduler.schedule(this.#latencyMs(), () => {
      if (this.#silent.has(to) || this.#silent.has(from)) return
      if (this.#cuts.size === 0 || !this.#cuts.has(`${from}>${to}`)) this.#runOn(to, arrive)
      else this.#waiting.push(() => this.carry(from, to, arrive))
    })
  }

  /** Runs `run` in an event of its own, unless the process on `host` dies first. */
  soon(host: string, run: () => void): void {
    const incarnation = this.#incarnation(host)
    const guarded = (): void => {
      if (incarnation === this.#incarnation(host)) run()
    }
    this.#scheduler.schedule(0, () => this.#runOn(host, guarded))
  }

  #runOn(host: string, run: () => void): void {
    const held = this.#stalled.get(host)
    if (held === undefined) run()
    else held.push(run)
  }

  /** Length of the next piece of a chunk of `length` bytes. */
  piece(length: number): number {
    return this.#prng.chance(this.options.chunking) ? 1 + this.#prng.below(length) : length
  }

  /** The connection is closed. */
  forget(connection: SimConnection): void {
    this.#connections.delete(connection)
  }

  #incarnation(host: string): number {
    return this.#incarnations.get(host) ?? 0
  }

  #latencyMs(): number {
    const range = this.latencyMs
    return range[0] + this.#prng.float() * (range[1] - range[0])
  }

  async #listen(host: string, port: number, accept: Accept): Promise<Listener> {
    const bound = port === 0 ? this.#nextPort++ : port
    const key = `${host}|${bound}`
    if (this.#listeners.has(key)) {
      throw new OperatingError('refused', `Cannot listen on ${host}:${bound}: EADDRINUSE`)
    }
    this.#listeners.set(key, accept)
    const close = async (): Promise<void> => {
      if (this.#listeners.get(key) === accept) this.#listeners.delete(key)
    }
    return { host, port: bound, close }
  }

  #connect(
    from: string,
    to: { readonly host: string; readonly port: number },
    open: Accept,
  ): Promise<Connection> {
    const incarnation = this.#incarnation(from)
    return new Promise((resolve, reject) => {
      let over = false
      const refuse = (why: string): void => {
        if (over || incarnation !== this.#incarnation(from)) return
        over = true
        cancelTimeout()
        this.counts.refused++
        reject(new ConnectError(to, why, Object.assign(new Error(why), { code: why })))
      }
      const cancelTimeout = this.#scheduler.schedule(this.options.connectMs, () =>
        refuse('ETIMEDOUT'),
      )
      this.carry(from, to.host, () => {
        const key = `${to.host}|${to.port}`
        const accept = this.#listeners.get(key)
        if (accept === undefined || this.firewall.has(`${from}>${to.host}`)) {
          this.carry(to.host, from, () => refuse('ECONNREFUSED'))
          return
        }
        this.carry(to.host, from, () => {
          if (this.#listeners.get(key) !== accept) refuse('ECONNREFUSED')
          if (over || incarnation !== this.#incarnation(from) || this.#stalled.has(to.host)) return
          over = true
          cancelTimeout()
          const [near, far] = this.#pair(from, to)
          // Open the server's end first, so that it is ready for the client's first bytes.
          far.open(accept)
          near.open(open)
          resolve(near)
        })
      })
    })
  }

  #pair(
    from: string,
    to: { readonly host: string; readonly port: number },
  ): readonly [SimConnection, SimConnection] {
    const port = this.#nextPort++
    const near = new SimConnection(this, from, to.host, `${to.host}:${to.port}`)
    const far = new SimConnection(this, to.host, from, `${from}:${port}`)
    near.join(far)
    far.join(near)
    assert(near.other === far, 'The ends of a connection know each other')
    this.#connections.add(near).add(far)
    return [near, far]
  }
}
