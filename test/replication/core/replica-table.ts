// The distinct states of single replicas and the steps between them. The core is deterministic, so
// each step of each state runs once. The search then only combines the cached results.
import * as events from '../../../src/replication/core/events.ts'
import type { Message } from '../../../src/replication/core/messages.ts'
import { wantsSettle } from '../../../src/replication/core/quorum.ts'
import type { Assignment } from '../../../src/replication/core/state.ts'
import type { Scenario } from './model-controller.ts'
import { TOMBSTONE, VALUE } from './model-log.ts'
import { ModelReplica } from './model-replica.ts'
import { Interned } from './tables.ts'

/** One event at replica `id`. The meaning of `value` depends on the kind. */
export interface Step {
  readonly kind:
    | 'elect' // the index of the copyset
    | 'settle'
    | 'wait'
    | 'replace'
    | 'swap'
    | 'learn' // the metadata
    | 'receive' // the message
    | 'connect'
    | 'break'
    | 'notice'
    | 'append' // the record
    | 'pump'
    | 'hold'
    | 'resume'
    | 'fail'
    | 'time-out'
    | 'retry'
    | 'remove'
    | 'compact'
    | 'trim' // 0: retention, 1: local retention, 2: an upload
    | 'restart' // the last position that survives
    | 'lose' // the same, or -1 for none
    | 'tear' // like 'restart', but the broker cannot prove that it has lost nothing
    | 'hide' // like 'lose', but the loss looks like a torn write
  readonly id: number
  readonly peer: number
  readonly value: number
}

/** Builds a step. */
export function step(kind: Step['kind'], id: number, value = 0, peer = 0): Step {
  return { kind, id, peer, value }
}

interface Outcome {
  readonly next: number
  readonly sent: readonly { to: number; message: number }[]
  readonly wantsSettle: boolean
}

interface Entry {
  readonly replica: ModelReplica
  readonly text: string
  readonly outcomes: Map<string, Map<number, Outcome>>
  steps: Step[] | null
}

/** Interns replicas, messages and metadata. */
export class ReplicaTable {
  readonly messages: Interned<Message> = new Interned()
  readonly metadata: Interned<Assignment> = new Interned()
  readonly #entries = new Interned<Entry>()
  readonly #scenario: Scenario

  constructor(scenario: Scenario) {
    this.#scenario = scenario
  }

  idOf(replica: ModelReplica): number {
    const text = replica.encode()
    return this.#entries.idOf({ replica, text, outcomes: new Map(), steps: null }, text)
  }

  /** The caller must not change the result. */
  get(entry: number): ModelReplica {
    return this.#entries.get(entry).replica
  }

  /** The steps that depend on this replica alone, regardless of the scenario's limits. */
  steps(entry: number): readonly Step[] {
    return (this.#entries.get(entry).steps ??= localSteps(this.get(entry)))
  }

  take(entry: number, event: Step): Outcome {
    const { outcomes, text } = this.#entries.get(entry)
    let ofKind = outcomes.get(event.kind)
    if (ofKind === undefined) outcomes.set(event.kind, (ofKind = new Map<number, Outcome>()))
    const key = event.value * this.#scenario.replicas + event.peer
    let outcome = ofKind.get(key)
    if (outcome === undefined) ofKind.set(key, (outcome = this.#run(text, event)))
    return outcome
  }

  #run(text: string, event: Step): Outcome {
    const replica = ModelReplica.decode(text)
    const instant: readonly string[] = this.#scenario.instant ?? []
    for (let next: Step | undefined = event; next !== undefined;) {
      this.#apply(replica, next)
      next = localSteps(replica).find(({ kind }) => instant.includes(kind))
    }
    const sent = replica.sent.map(({ to, message }) => ({
      to,
      message: this.messages.idOf(message),
    }))
    return { next: this.idOf(replica), sent, wantsSettle: wantsSettle(replica) }
  }

  #apply(replica: ModelReplica, { kind, peer, value }: Step): void {
    const { state, log } = replica
    switch (kind) {
      case 'learn':
        return replica.learn(this.metadata.get(value))
      case 'receive':
        return events.receive(replica, peer, this.messages.get(value))
      case 'connect':
        return events.connect(replica, peer)
      case 'break':
      case 'notice':
        return events.disconnect(replica, peer)
      case 'append':
        return log.write(value)
      case 'pump':
        return state.streams.filter(({ to }) => to === peer).forEach((one) => replica.pump(one))
      case 'hold':
        return replica.holdNext()
      case 'resume':
      case 'fail':
        return replica.resume(kind === 'resume')
      case 'time-out':
        return events.losePatience(replica)
      case 'retry':
        return events.retry(replica, peer)
      case 'remove':
        return replica.remove()
      case 'compact':
        return log.compact()
      case 'trim':
        if (value === 0) log.trim(trimmable(replica))
        else log[value === 1 ? 'localStart' : 'archivedEnd'] = trimmable(replica)
        return events.progress(replica)
      case 'restart':
        return replica.restart(value, null)
      case 'lose':
        return replica.restart(value, 'lost')
      case 'tear':
      case 'hide':
        return replica.restart(value, 'unproven')
      case 'elect':
      case 'settle':
      case 'wait':
      case 'replace':
      case 'swap':
        return
    }
  }
}

const trimmable = ({ state, log }: ModelReplica): number =>
  Math.min(state.highWatermark, log.heldEnd)

function localSteps(replica: ModelReplica): Step[] {
  const { self, lead, streams, isBusy, assignment } = replica.state
  const steps: Step[] = [step('wait', self)]
  const positions = replica.log.positions().length
  const held = replica.log.heldIndex()
  if (held < positions - 1) steps.push(step('hold', self))
  if (isBusy) steps.push(step('resume', self), step('fail', self))
  for (const stream of streams)
    if (replica.isDue(stream)) steps.push(step('pump', self, 0, stream.to))
  // Patience has no effect in other cases.
  const { isAvailable, acceptsLoss, sealing } = assignment
  const mayWait = isAvailable || acceptsLoss === 'always' || sealing.copyset.length === 0
  if (mayWait && lead?.isPatient === true && lead.stage !== 'open')
    steps.push(step('time-out', self))
  // The watchdog may fire at any moment, however quick the peer is.
  for (const peer of lead === null ? [] : assignment.live)
    if (peer !== self) steps.push(step('retry', self, 0, peer))
  if (replica.isRemovable) steps.push(step('remove', self))
  if (lead?.stage === 'open') steps.push(step('append', self))
  if (!isBusy && trimmable(replica) > replica.log.localStart) {
    for (const how of [0, 1, 2]) steps.push(step('trim', self, how))
  }
  const { localStart, holes } = replica.log
  const isCompactable = localStart <= VALUE && trimmable(replica) > TOMBSTONE
  if (!isBusy && isCompactable && !holes.includes(TOMBSTONE)) steps.push(step('compact', self))
  for (let kept = -1; kept < positions; kept++) {
    if (kept >= held) steps.push(step('restart', self, kept), step('tear', self, kept))
    if (kept <= held) steps.push(step('lose', self, kept), step('hide', self, kept))
  }
  return steps
}
