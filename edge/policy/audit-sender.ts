// Sends a standalone gateway's audit events to the cluster's audit log. Brokers cannot record them
// alone: users share batches and feeds, and refusals and archived reads never reach a broker.
// Events that no broker accepts go to the gateway's own log.
import { sleep } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { Audit, AuditEvent } from '../../src/security/audit/audit-event.ts'
import { JSON_TYPE } from '../media-types.ts'
import type { Brokers } from '../upstream/brokers.ts'
import { EVENTS_MAX, GATEWAY_PATHS, type CountedEvent } from './messages.ts'

/** Equal events within this time are sent once, with their count. */
const LINGER_MS = 500
/** Maximum requests in flight. */
const SENDS_MAX = 4

/** Dependencies of AuditSender. */
export interface AuditSenderDeps {
  readonly brokers: Pick<Brokers, 'send'> | null
  readonly clock: Clock
  readonly log: Telemetry['log']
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

  /** Delivers all remaining events. */
  async close(): Promise<void> {
    await Promise.all([...this.#sends, this.#flush()])
  }

  async #flush(): Promise<void> {
    const { brokers } = this.#deps
    const events = [...this.#queue.values()]
    this.#queue.clear()
    this.#flushMs = -Infinity
    if (events.length === 0) return
    if (brokers === null || this.#sends.size >= SENDS_MAX) {
      this.#log(events)
      return
    }
    const request = { method: 'POST', path: GATEWAY_PATHS.events, type: JSON_TYPE } as const
    const send = brokers
      .send({ ...request, body: JSON.stringify(events), isIdempotent: true, call: {} })
      .then(
        () => undefined,
        () => this.#log(events),
      )
    this.#sends.add(send)
    await send
    this.#sends.delete(send)
  }

  #log(events: readonly CountedEvent[]): void {
    for (const { identity, ...event } of events) {
      this.#deps.log('info', 'audit', { ...identity, ...event })
    }
  }
}
