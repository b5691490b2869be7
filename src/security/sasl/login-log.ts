// Reports authentication attempts as metrics, audit events and log lines. Unauthenticated clients
// control the number of failures, so each distinct one is logged once a minute, up to a limit.
import { LogLimiter } from '../../flow/log-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Audit } from '../audit/audit-event.ts'
import type { Identity } from '../identity.ts'
import { anonymousIdentity } from '../identity.ts'
import type { Origin, Rejected } from './authenticator.ts'

const ACTION = 'Authenticate'

/** The dependencies of a LoginLog. */
export interface LoginLogDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly telemetry: Pick<Telemetry, 'log' | 'counter'>
  readonly audit: Audit
}

/** Records the attempts on all listeners. */
export class LoginLog {
  readonly #deps: LoginLogDeps
  readonly #limiter = new LogLimiter({ linesMax: 60 })

  constructor(deps: LoginLogDeps) {
    this.#deps = deps
  }

  accepted(identity: Identity, isReauthentication: boolean): void {
    this.#count(identity, isReauthentication ? 'reauthenticated' : 'authenticated')
    this.#deps.audit.record({ identity, action: ACTION, resource: null, outcome: 'allowed' })
  }

  /** `mechanism` becomes a metric label, so it must not be a client's text. */
  rejected(from: Origin, mechanism: string, { reason, principal }: Rejected): void {
    const { clock, telemetry, audit } = this.#deps
    const identity = { ...anonymousIdentity(from), mechanism }
    this.#count(identity, 'failed')
    audit.record({
      identity,
      action: ACTION,
      resource: principal,
      outcome: 'refused',
      detail: reason,
    })
    const fields = { listener: from.listener, host: from.host, mechanism, principal }
    const key = JSON.stringify([fields, reason.replace(/\d+/g, '')])
    if (!this.#limiter.admits(clock.monotonicMs(), key)) return
    telemetry.log('warn', 'authentication failed', { ...fields, reason })
  }

  #count({ listener, mechanism }: Identity, outcome: string): void {
    const labels = { listener, mechanism, outcome }
    this.#deps.telemetry.counter(
      'stratalog_authentications_total',
      'Logins by listener, mechanism and outcome. HTTP counts only failures.',
      labels,
    ).value++
  }
}
