// Sends a standalone gateway's audit events to the cluster's audit log. Brokers cannot record them
// alone: users share batches and feeds, and refusals and archived reads never reach a broker.
// Events that no broker accepts go to the gateway's own log.
//
// A crash loses the queued events. So a server's events stand between a start and a stop, and a
// missing stop shows the loss. A Worker has no stop: its platform reports the failed request.
import { hex } from '../../src/base/bytes.ts'
import { sleep } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { Call } from '../../src/ports/upstream.ts'
import type { Audit, AuditEvent } from '../../src/security/audit/audit-event.ts'
import { JSON_TYPE } from '../media-types.ts'
import type { Brokers } from '../upstream/brokers.ts'
import { EVENTS_MAX, GATEWAY_PATHS, type CountedEvent } from './messages.ts'

/** Equal events within this time are sent once, with their count. */
const LINGER_MS = 500
/** Maximum requests in flight. */
const SENDS_MAX = 4
/** Time limit of the start's delivery, for which a reload of the policy waits. */
const START_MS = 5_000
/** Time limit of the stop's delivery. It allows the failover from one hung broker. */
const STOP_MS = 8_000

/** Dependencies of AuditSender. */
export interface AuditSenderDeps {
  readonly brokers: Pick<Brokers, 'send'> | null
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'randomBytes'>
  readonly log: Telemetry['log']
  /** Whether this is a Worker. */
  readonly isolated: boolean
  /** Keeps work alive after the request that started it has ended. */
  background(work: Promise<void>): void
}

/** Batches and delivers audit events. */
export class AuditSender implements Audit {
  readonly #deps: AuditSenderDeps
  readonly #queue = new Map<string, AuditEvent & { count: number }>()
  readonly #sends = new Set<Promise<void>>()
  /** A time instead of a flag, because a Worker may cancel the pending flush. */
  #flushMs = -Infinity
  /** This process's name in the log. */
  #principal: string | null = null
  #hasStarted = false

  constructor(deps: AuditSenderDeps) {
    this.#deps = deps
  }

  record({ identity: { roles: _, ...identity }, ...rest }: AuditEvent): void {
    const event = { identity, ...rest }
    const { clock, background } = this.#deps
    const key = event.isChange === true ? String(this.#queue.size) : JSON.stringify(event)
    const queued = this.#queue.get(key)
    if (queued === undefined) this.#queue.set(key, { ...event, count: 1 })
    else queued.count++
    if (this.#queue.size >= EVENTS_MAX) background(this.#flush())
    else if (clock.monotonicMs() >= this.#flushMs) {
      this.#flushMs = clock.monotonicMs() + LINGER_MS
      background(sleep(clock, LINGER_MS).then(() => this.#flush()))
    }
  }

  /** Records the start, unless a broker has already taken it. It never fails. */
  async start(): Promise<void> {
    if (this.#hasStarted || this.#deps.isolated) return
    this.#hasStarted = await this.#sendWithin(START_MS, this.#mark('GatewayStart'))
  }

  /** Delivers all remaining events, and then records the stop. */
  async close(): Promise<void> {
    await Promise.all([...this.#sends, this.#flush()])
    if (this.#principal === null) return
    const stop = this.#mark('GatewayStop')
    this.#principal = null
    if (!(await this.#sendWithin(STOP_MS, stop))) this.#log([stop])
  }

  #sendWithin(timeoutMs: number, event: CountedEvent): Promise<boolean> {
    const timeUp = new AbortController()
    const cancel = this.#deps.clock.after(timeoutMs, () => timeUp.abort())
    return this.#send([event], { signal: timeUp.signal }).finally(cancel)
  }

  #mark(action: string): CountedEvent {
    const principal = (this.#principal ??= `Gateway:${hex(this.#deps.crypto.randomBytes(8))}`)
    const identity = { principal, host: '', listener: '', mechanism: 'none', tokenId: null }
    return { identity, action, resource: null, outcome: 'allowed', count: 1 }
  }

  async #flush(): Promise<void> {
    const events = [...this.#queue.values()]
    this.#queue.clear()
    this.#flushMs = -Infinity
    if (events.length === 0) return
    if (this.#sends.size >= SENDS_MAX) {
      this.#log(events)
      return
    }
    const send = this.#deliver(events)
    this.#sends.add(send)
    await send
    this.#sends.delete(send)
  }

  async #deliver(events: readonly CountedEvent[]): Promise<void> {
    if (!(await this.#send(events, {}))) this.#log(events)
  }

  /** Returns whether a broker has taken the events. */
  async #send(events: readonly CountedEvent[], call: Call): Promise<boolean> {
    const request = { method: 'POST', path: GATEWAY_PATHS.events, type: JSON_TYPE, call } as const
    const response = await this.#deps.brokers
      ?.send({ ...request, body: JSON.stringify(events), isIdempotent: true })
      .catch(() => undefined)
    return response !== undefined
  }

  #log(events: readonly CountedEvent[]): void {
    for (const { identity, ...event } of events) {
      this.#deps.log('info', 'audit', { ...identity, ...event })
    }
  }
}
