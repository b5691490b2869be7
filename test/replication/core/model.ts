// One partition with its controller, replicas and links, as a graph of states and steps.
//
// Each replica applies the metadata log at its own pace and may skip versions. A link delivers in
// order until it breaks. Each side notices that separately and still receives until then:
//
//   up ──break──▶ down ──connect──▶ up        up ──the peer breaks──▶ stale ──notice──▶ down
//
// One broker can have two processes: a replaced one and its successor with an empty disk. A peer
// has one link per broker id, so they take turns in that broker's place.
import type { Assignment } from '../../../src/replication/core/state.ts'
import { checkProgress, checkSafety } from './checks.ts'
import { LIMITED, maySettle, openEpoch, type Scenario, settle } from './model-controller.ts'
import { ModelReplica } from './model-replica.ts'
import { ReplicaTable, step, type Step } from './replica-table.ts'
import { at, Lists } from './tables.ts'

/** A state of the model. The constants and private methods below give the meaning of each index. */
export type State = number[]

const METADATA = 0
/** The newest epoch whose leader has asked the controller to settle. */
const ASKED = 1
/** The list of records that any replica has had below its high watermark. */
const SHOWN = 2
/** 1 once a leader has declared a loss. Safety is not promised from then on. */
const DECLARED = 3
/** 1 once a replica has lost records, or a reset has been interrupted. */
const LOST = 4
/** The process that waits for its turn, and 1 while that is the successor. */
const [WAITING, IS_ZOMBIE_RUNNING] = [5, 6]
/** The newest epoch when the successor registered, or 0 before that. */
const REPLACED_IN = 7
/** A bit for each replica that knows of the successor, from its metadata or from a handshake. */
const KNOWS = 8
/** How often each limited event may still happen. */
const LEFT = new Map<string, number>(LIMITED.map((kind, index) => [kind, 9 + index]))
const REPLICAS = 9 + LIMITED.length
const [UP, STALE, DOWN] = [0, 1, 2]
/** More messages on one link mean that they multiply. */
const IN_FLIGHT_MAX = 60

/** Whether the step is a fault or a request, and not a consequence of earlier steps. */
export const isLimited = ({ kind }: Step): boolean => LEFT.has(kind)

const left = (state: State, kind: Step['kind']): number => {
  const index = LEFT.get(kind)
  return index === undefined ? 1 : at(state, index)
}

/** The states and steps of a scenario. Methods throw when they find a violation. */
export class Model {
  readonly #scenario: Scenario
  readonly #ids: number[]
  readonly #table: ReplicaTable
  readonly #lists = new Lists()
  readonly #decisions = new Map<string, number>()

  constructor(scenario: Scenario) {
    this.#scenario = scenario
    this.#ids = Array.from({ length: scenario.replicas }, (_, id) => id)
    this.#table = new ReplicaTable(scenario)
  }

  initial(): State {
    const scenario = this.#scenario
    let state = Array.from({ length: this.#side(scenario.replicas, 0) }, () => 0)
    for (const kind of LIMITED) state[LEFT.get(kind) ?? -1] = scenario.limits[kind] ?? 0
    for (const id of this.#ids) {
      const replica = new ModelReplica(id)
      // The process started before epoch 1, so it may lead that epoch.
      replica.state.assignment = { ...replica.state.assignment, epoch: 0 }
      state[REPLICAS + id] = this.#table.idOf(replica)
    }
    const first = openEpoch(scenario, null, 0, at(scenario.copysets, 0))
    this.#publish(state, this.#table.metadata.idOf(first))
    while (scenario.isNew !== true) {
      const next = this.steps(state).find((one) => !isLimited(one))
      if (next === undefined) break
      state = this.take(state, next)
    }
    return state
  }

  /** The possible steps. Checks progress if only faults and requests remain. */
  steps(state: State): Step[] {
    const steps: Step[] = []
    const metadata = this.#metadata(state)
    const { copysets, script, leaders = this.#ids } = this.#scenario
    if (maySettle(metadata, at(state, ASKED))) steps.push(step('settle', metadata.leader))
    for (const id of this.#ids) {
      // A replaced process stops when it reads further metadata.
      for (const version of this.#isZombie(state, id) ? [] : this.#list(state, this.#unread(id)))
        steps.push(step('learn', id, version))
      for (const peer of this.#ids) if (peer !== id) this.#linkSteps(state, id, peer, steps)
      for (const local of this.#table.steps(at(state, REPLICAS + id))) {
        const count = left(state, local.kind)
        if (this.#isZombie(state, id) && ['restart', 'lose'].includes(local.kind)) continue
        if (count > 0) steps.push(local.kind === 'append' ? step('append', id, count) : local)
      }
    }
    const { replaced } = this.#scenario
    const turn = state[REPLACED_IN] === 0 ? 'replace' : 'swap'
    if (replaced !== undefined && left(state, turn) > 0) steps.push(step(turn, replaced))
    if (left(state, 'elect') > 0) {
      for (const [index, copyset] of copysets.entries()) {
        for (const id of leaders) if (copyset.includes(id)) steps.push(step('elect', id, index))
      }
    }
    if (script !== undefined) {
      const done = LIMITED.reduce((count, kind) => count - left(state, kind), script.length)
      const next = script[done]
      const paused = script[done - 1]?.paused ?? []
      const running = steps.filter((one) => !isLimited(one) && !paused.includes(one.id))
      if (next === undefined || (next.waits && running.length > 0)) return running
      return [...running, ...steps.filter(({ kind, id }) => kind === next.kind && id === next.id)]
    }
    if (steps.every(isLimited) && state[IS_ZOMBIE_RUNNING] === 0) {
      const replicas = this.#ids.map((id) => this.#replica(state, id))
      checkProgress(replicas, metadata, state[LOST] === 1)
    }
    return steps
  }

  /** The state after a step. Checks safety. */
  take(before: State, event: Step): State {
    const state = before.slice()
    const { kind, id, peer, value } = event
    const limit = LEFT.get(kind)
    if (limit !== undefined) state[limit] = at(state, limit) - 1
    if (kind === 'elect' || kind === 'settle') {
      this.#publish(state, this.#decide(state, event))
      return state
    }
    if (kind === 'replace' || kind === 'swap') return this.#changeProcess(state, event)
    if (kind === 'connect' || kind === 'learn') this.#noteSuccessor(state, event)
    if (kind === 'receive') this.#shift(state, this.#inbox(id, peer))
    else if (kind === 'connect') state[this.#side(id, peer)] = UP
    else if (kind === 'break' || kind === 'notice') this.#close(state, id, peer)
    else if (kind === 'learn') {
      const unread = this.#unread(id)
      while (this.#list(state, unread).includes(value)) this.#shift(state, unread)
    }
    const restarts = ['restart', 'lose', 'tear', 'hide'].includes(kind)
    const interrupts = restarts || kind === 'fail'
    const { state: core, log } = this.#replica(state, id)
    const isResetting = core.staysWhole || log.pending?.kind === 'reset'
    if (kind === 'lose' || (interrupts && isResetting)) state[LOST] = 1
    this.#run(state, event)
    if (restarts) {
      for (const other of this.#ids) if (other !== id) this.#close(state, id, other)
      // A broker catches up with the metadata log before it replicates.
      state[this.#unread(id)] = 0
      this.#run(state, step('learn', id, at(state, METADATA)))
    }
    this.#observe(state, this.#replica(state, id))
    return state
  }

  /** One line of a trace: the step, and the replica before it. */
  describe(state: State, { kind, id, peer, value }: Step): string {
    let detail = `${value}`
    if (['connect', 'break', 'notice', 'pump', 'retry'].includes(kind)) detail = `${peer}`
    if (kind === 'elect') detail = `in ${at(this.#scenario.copysets, value).join()}`
    if (kind === 'learn') detail = `epoch ${this.#table.metadata.get(value).epoch}`
    if (kind === 'receive')
      detail = `from ${peer} ${JSON.stringify(this.#table.messages.get(value))}`
    const { log, state: core } = this.#replica(state, id)
    const starts = log.starts.map(({ epoch, start }) => `${epoch}@${start}`).join()
    const role = `e${core.assignment.epoch} ${core.lead?.stage ?? core.inbound?.stage ?? 'idle'}`
    const replica = `${role} ${starts} [${log.records.join()}]${log.isIncomplete ? '?' : ''}`
    return `${id} (${replica}) ${kind} ${detail.replaceAll('"', '')}`
  }

  #isZombie(state: State, id: number): boolean {
    return id === this.#scenario.replaced && state[IS_ZOMBIE_RUNNING] === 1
  }

  /** Whether `id` knows that the running process of `peer` has been replaced. */
  #refuses(state: State, id: number, peer: number): boolean {
    return this.#isZombie(state, peer) && (at(state, KNOWS) & (1 << id)) !== 0
  }

  #changeProcess(state: State, { kind, id }: Step): State {
    for (const peer of this.#ids) {
      if (peer === id) continue
      this.#run(state, step('notice', id, 0, peer))
      this.#close(state, id, peer)
    }
    const running = at(state, REPLICAS + id)
    if (kind === 'replace') {
      state[WAITING] = running
      state[REPLACED_IN] = this.#metadata(state).epoch
      // The loss is part of this step and does not count against its own limit.
      const lose = LEFT.get('lose') ?? -1
      state[lose] = at(state, lose) + 1
      return this.take(state, step('lose', id, -1))
    }
    state[REPLICAS + id] = at(state, WAITING)
    state[WAITING] = running
    state[IS_ZOMBIE_RUNNING] = 1 - at(state, IS_ZOMBIE_RUNNING)
    return state
  }

  #noteSuccessor(state: State, { kind, id, peer, value }: Step): void {
    const { replaced = id } = this.#scenario
    if (state[REPLACED_IN] === 0 || id === replaced) return
    const hasMet = kind === 'connect' && peer === replaced && !this.#isZombie(state, peer)
    const hasRead =
      kind === 'learn' && this.#table.metadata.get(value).epoch > at(state, REPLACED_IN)
    if (hasMet || hasRead) state[KNOWS] = at(state, KNOWS) | (1 << id)
    if (!this.#refuses(state, id, replaced) || state[this.#side(id, replaced)] === DOWN) return
    this.#run(state, step('notice', id, 0, replaced))
    this.#close(state, id, replaced)
  }

  #linkSteps(state: State, id: number, peer: number, steps: Step[]): void {
    const side = state[this.#side(id, peer)]
    if (side === DOWN) {
      if (this.#refuses(state, id, peer) || this.#refuses(state, peer, id)) return
      if (state[this.#side(peer, id)] !== STALE) steps.push(step('connect', id, 0, peer))
      return
    }
    const inbox = this.#list(state, this.#inbox(id, peer))
    if (inbox.length > IN_FLIGHT_MAX) throw new Error('progress: messages multiply')
    if (inbox.length > 0) steps.push(step('receive', id, at(inbox, 0), peer))
    if (side === STALE) steps.push(step('notice', id, 0, peer))
    else if (left(state, 'break') > 0) steps.push(step('break', id, 0, peer))
  }

  #run(state: State, event: Step): void {
    const { id } = event
    const { next, sent, wantsSettle } = this.#table.take(at(state, REPLICAS + id), event)
    state[REPLICAS + id] = next
    for (const { to, message } of sent) {
      if (state[this.#side(id, to)] === UP) this.#push(state, this.#inbox(to, id), message)
    }
    if (!wantsSettle || this.#isZombie(state, id)) return
    state[ASKED] = Math.max(at(state, ASKED), this.#table.get(next).state.assignment.epoch)
  }

  #observe(state: State, replica: ModelReplica): void {
    if (replica.state.lead?.isLossy === true) state[DECLARED] = 1
    if (state[DECLARED] === 1 || this.#scenario.allowsLoss === true) return
    const { epoch, leader } = this.#metadata(state)
    const shown = this.#list(state, SHOWN)
    checkSafety(replica, shown, epoch)
    for (let offset = shown.length; offset < replica.state.highWatermark; offset++) {
      this.#push(state, SHOWN, at(replica.log.records, offset))
      checkSafety(this.#replica(state, leader), this.#list(state, SHOWN), epoch)
    }
  }

  #decide(state: State, { kind, id, value }: Step): number {
    const key = `${at(state, METADATA)} ${kind} ${id} ${value}`
    let version = this.#decisions.get(key)
    if (version === undefined) {
      const scenario = this.#scenario
      const before = this.#metadata(state)
      const copyset = at(scenario.copysets, value)
      const after =
        kind === 'settle' ? settle(scenario, before) : openEpoch(scenario, before, id, copyset)
      this.#decisions.set(key, (version = this.#table.metadata.idOf(after)))
    }
    return version
  }

  #publish(state: State, version: number): void {
    state[METADATA] = version
    for (const id of this.#ids) this.#push(state, this.#unread(id), version)
  }

  #close(state: State, id: number, peer: number): void {
    const other = this.#side(peer, id)
    state[this.#side(id, peer)] = DOWN
    state[this.#inbox(id, peer)] = 0
    if (state[other] === DOWN) state[this.#inbox(peer, id)] = 0
    else state[other] = STALE
  }

  #metadata(state: State): Assignment {
    return this.#table.metadata.get(at(state, METADATA))
  }

  #replica(state: State, id: number): ModelReplica {
    return this.#table.get(at(state, REPLICAS + id))
  }

  #list(state: State, index: number): readonly number[] {
    return this.#lists.items(at(state, index))
  }

  #push(state: State, index: number, item: number): void {
    state[index] = this.#lists.push(at(state, index), item)
  }

  #shift(state: State, index: number): void {
    state[index] = this.#lists.shift(at(state, index))
  }

  /** The index of the metadata versions that replica `id` has not applied. */
  #unread(id: number): number {
    return this.#inbox(id, id)
  }

  /** The index of the messages on their way from `peer` to `id`. */
  #inbox(id: number, peer: number): number {
    return this.#side(id, peer) + 1
  }

  /** The index of the state of the link to `peer`, as `id` sees it. */
  #side(id: number, peer: number): number {
    const count = this.#ids.length
    return REPLICAS + count + 2 * (id * count + peer)
  }
}
