// Decides which audit events become entries. It bounds both memory and the growth of the log.
//
// A change is always queued unless unwritten changes fill their budget. Any other event is a
// decision. The first of several equal decisions in a window is queued, and one more entry counts
// the rest. Each principal has a budget per window, and refused anonymous clients have a small one.
// Decisions never use the budget of changes. Loss entries count all dropped events.
import { KiB, MiB } from '../../base/units.ts'
import type { Identity } from '../identity.ts'
import { ANONYMOUS } from '../identity.ts'
import type { AuditEvent } from './audit-event.ts'
import type { Statement } from './chain.ts'
import { LogAction, isCount } from './chain.ts'

/** The period over which equal decisions are aggregated. */
export const WINDOW_MS = 60_000

const CHANGE_BYTES_MAX = 32 * MiB
const PRINCIPAL_CHANGE_BYTES_MAX = 8 * MiB
/** Limits the decisions of one window, and those in the queue. */
const DECISION_BYTES_MAX = 8 * MiB
const PRINCIPAL_DECISION_BYTES_MAX = 512 * KiB
const NOISE_BYTES_MAX = 32 * KiB
/** Size of the fields that the chain adds to a statement. */
const CHAIN_BYTES = 220
const FIELD_LENGTH_MAX = 512
/** A longer description of a change continues in further entries. */
const DETAIL_LENGTH_MAX = 4096
/** Maximum principals that the losses of one window name. */
const LOSS_NAMES_MAX = 100

/** Bytes in use, by owner and in total. */
class Budget {
  readonly #owners = new Map<string, number>()
  total = 0

  usedBy(owner: string): number {
    return this.#owners.get(owner) ?? 0
  }

  add(owner: string, bytes: number): void {
    const used = this.usedBy(owner) + bytes
    this.total += bytes
    if (used === 0) this.#owners.delete(owner)
    else this.#owners.set(owner, used)
  }
}

interface Queued {
  /** The statement as JSON. Unlike a slice of a string, it retains no part of the request. */
  readonly text: string
  readonly timeMs: number
  readonly count: number
  readonly budget: Budget
  readonly owner: string
}

const clip = (text: string): string =>
  text.length > FIELD_LENGTH_MAX ? `${text.slice(0, FIELD_LENGTH_MAX)}...` : text

const textOf = ({ identity, action, resource, outcome }: AuditEvent, detail: string): string =>
  JSON.stringify({
    principal: clip(identity.principal),
    host: clip(identity.host),
    listener: clip(identity.listener),
    mechanism: clip(identity.mechanism),
    tokenId: identity.tokenId && clip(identity.tokenId),
    action: clip(action),
    resource: resource && clip(resource),
    outcome,
    detail,
  })

const sum = (a: number, b: number): number => Math.min(a + b, Number.MAX_SAFE_INTEGER)

const sizeOf = (text: string): number => CHAIN_BYTES + text.length

/** Builds a statement of the log about itself. */
export function ownStatement(
  broker: number,
  fields: Pick<Statement, 'timeMs' | 'action' | 'detail' | 'count'>,
): Statement {
  const { timeMs, action, detail, count } = fields
  const identity: Identity = {
    principal: `Broker:${broker}`,
    host: '',
    listener: '',
    mechanism: 'none',
    tokenId: null,
  }
  return { timeMs, ...identity, action, resource: null, outcome: 'allowed', detail, count }
}

/** The statements that wait for the disk, in order of arrival. */
export class AuditQueue {
  readonly #broker: number
  readonly #lost: { value: number }
  #incoming: Queued[] = []
  /** The oldest statements, in reverse order. */
  #outgoing: Queued[] = []
  readonly #changes = new Budget()
  readonly #decisions = new Budget()
  #window = new Budget()
  /** The repetitions of each decision in this window. */
  readonly #repeats = new Map<string, number>()
  readonly #losses = new Map<string, number>()
  /** Descriptions in `#losses` that the next statements report. */
  readonly #dueLosses = new Set<string>()

  /** `lost` counts the dropped events. */
  constructor(broker: number, lost: { value: number }) {
    this.#broker = broker
    this.#lost = lost
  }

  get length(): number {
    return this.#incoming.length + this.#outgoing.length + this.#dueLosses.size
  }

  add(event: AuditEvent, timeMs: number): void {
    // Any client can cause refusals, so a refused change counts as a decision.
    if (event.isChange === true && event.outcome === 'allowed') this.#addChange(event, timeMs)
    else this.#addDecision(event, timeMs)
  }

  /** Queues the counts of repeated and lost decisions, and renews the budgets. */
  endWindow(timeMs: number): void {
    const budget = this.#decisions
    // Each count follows an admitted decision, so the queue grows to twice its limit at most.
    for (const [text, count] of this.#repeats) {
      if (count > 0) this.#push({ text, timeMs, count, budget, owner: '' })
    }
    this.#repeats.clear()
    this.#window = new Budget()
    for (const detail of this.#losses.keys()) this.#dueLosses.add(detail)
  }

  /** Removes and returns the next statement, or null. Losses come first. */
  take(nowMs: number): Statement | null {
    const [detail] = this.#dueLosses
    if (detail !== undefined) {
      const count = this.#losses.get(detail) ?? 0
      this.#losses.delete(detail)
      this.#dueLosses.delete(detail)
      return ownStatement(this.#broker, { timeMs: nowMs, action: LogAction.LOSS, detail, count })
    }
    if (this.#outgoing.length === 0) {
      this.#outgoing = this.#incoming.reverse()
      this.#incoming = []
    }
    const next = this.#outgoing.pop()
    if (next === undefined) return null
    const { text, timeMs, count, budget, owner } = next
    budget.add(owner, -sizeOf(text))
    return { timeMs, ...(JSON.parse(text) as Omit<Statement, 'timeMs' | 'count'>), count }
  }

  #addChange(event: AuditEvent, timeMs: number): void {
    const { detail = '' } = event
    const owner = event.identity.principal
    const budget = this.#changes
    for (let at = 0; at === 0 || at < detail.length; at += DETAIL_LENGTH_MAX) {
      if (budget.total >= CHANGE_BYTES_MAX || budget.usedBy(owner) >= PRINCIPAL_CHANGE_BYTES_MAX) {
        this.#dueLosses.add(this.#lose('changes', owner, 1))
        return
      }
      const part = (at === 0 ? '' : '...') + detail.slice(at, at + DETAIL_LENGTH_MAX)
      this.#push({ text: textOf(event, part), timeMs, count: 1, budget, owner })
    }
  }

  #addDecision(event: AuditEvent, timeMs: number): void {
    const text = textOf(event, clip(event.detail ?? ''))
    // The count may come from a gateway, and an invalid one would make the entry unreadable.
    const count = isCount(event.count) ? Math.max(1, event.count) : 1
    const repeats = this.#repeats.get(text)
    if (repeats !== undefined) {
      this.#repeats.set(text, sum(repeats, count))
      return
    }
    const { outcome, identity } = event
    const owner = outcome + identity.principal
    const isNoise = identity.principal === ANONYMOUS && outcome === 'refused'
    const isFull =
      this.#window.usedBy(owner) >= (isNoise ? NOISE_BYTES_MAX : PRINCIPAL_DECISION_BYTES_MAX) ||
      Math.max(this.#window.total, this.#decisions.total) >= DECISION_BYTES_MAX
    if (isFull) {
      this.#lose(`${outcome} decisions`, identity.principal, count)
      return
    }
    this.#window.add(owner, sizeOf(text))
    this.#repeats.set(text, 0)
    this.#push({ text, timeMs, count, budget: this.#decisions, owner: '' })
  }

  #push(queued: Queued): void {
    queued.budget.add(queued.owner, sizeOf(queued.text))
    this.#incoming.push(queued)
  }

  /** Counts dropped events and returns the description of their loss entry. */
  #lose(kind: string, principal: string, count: number): string {
    const named = `${kind} of ${clip(principal)}`
    const hasRoom = this.#losses.has(named) || this.#losses.size < LOSS_NAMES_MAX
    const detail = hasRoom ? named : `${kind} of other principals`
    this.#losses.set(detail, sum(this.#losses.get(detail) ?? 0, count))
    this.#lost.value += count
    return detail
  }
}
