// The interface through which listeners, handlers and the gateway report to the audit log.
import type { Identity } from '../identity.ts'

/** One decision or change. No field may contain a secret. */
export interface AuditEvent {
  /** After a failed login this is the anonymous identity, never the claimed one. */
  readonly identity: Identity
  /** `Authenticate`, the name of a Kafka API, or an HTTP method with its route pattern. */
  readonly action: string
  /** Type and name, such as `Topic:orders`. */
  readonly resource: string | null
  readonly outcome: 'allowed' | 'refused'
  /** The checked operation, the reason for a refusal, or the content of a change. */
  readonly detail?: string
  /** The number of equal decisions that the event stands for. The default is 1. */
  readonly count?: number
  /** Marks a change to the cluster. Changes have their own budget and are never aggregated. */
  readonly isChange?: boolean
}

/** Receives audit events. */
export interface Audit {
  /** Queues an event and returns at once. Repeated events are counted, so hot paths may call it. */
  record(event: AuditEvent): void
  /** Resolves once the queued events are durable, or after a second. */
  flush?(): Promise<void>
}

/** Discards all events. Hot paths compare with it to avoid building an event. */
export const NO_AUDIT: Audit = { record: () => undefined }

/** The topic of the audit log. Only brokers create, write and change it. */
export const AUDIT_TOPIC = '__stratalog_audit'
