// The entry points of the replication core: new metadata, messages, channel changes and log
// progress.
//
// A replica acts only on messages of the epoch in its own metadata, so applying the metadata is its
// promise. Nothing is buffered for a later epoch. Instead, leader and follower both speak first
// when they learn of an epoch, and the later of the two is heard.
import { assert } from '../../base/assert.ts'
import { comparePositions } from './history.ts'
import type { Message, Promised } from './messages.ts'
import { advance } from './quorum.ts'
import {
  acknowledge,
  askForBaseline,
  onBegin,
  onEntry,
  onReset,
  promiseOf,
  startFlowing,
} from './receiver.ts'
import { beginStream, endStream, onAck, onAt, onBehind } from './sender.ts'
import type { Assignment, Core } from './state.ts'
import { hasStarted, streamTo } from './state.ts'
import {
  chooseLog,
  countPromise,
  finishCopy,
  newLeadership,
  receivesLog,
  seal,
  startEpoch,
  updateStreams,
} from './takeover.ts'

/** Applies the partition's metadata. It must be at least as new as this process's registration. */
export function assign(core: Core, assignment: Assignment): void {
  const { state } = core
  const previousEpoch = state.assignment.epoch
  const hadStarted = hasStarted(state)
  state.assignment = assignment
  if (assignment.epoch === previousEpoch) {
    if (state.lead !== null) chooseLog(core, state.lead)
    if (hadStarted) updateStreams(core)
    return advance(core)
  }
  state.streams = []
  state.lead = assignment.leader === state.self ? newLeadership() : null
  // The leader of the directly preceding epoch has every record and needs no seal.
  const continues = hadStarted && assignment.epoch === previousEpoch + 1
  if (state.lead !== null && continues) startEpoch(core, state.lead)
  else restart(core)
}

/** Drops the inbound stream. A leader seals again, and a follower asks for a new stream. */
function restart(core: Core): void {
  const { state } = core
  const { leader } = state.assignment
  state.inbound = null
  if (state.lead !== null) seal(core, state.lead)
  else if (!state.isBusy && leader >= 0 && leader !== state.self) core.send(leader, promiseOf(core))
}

/** Handles a message from replica `from`. */
export function receive(core: Core, from: number, message: Message): void {
  const { state } = core
  const { epoch, leader } = state.assignment
  if (message.epoch === epoch) {
    dispatch(core, from, message)
    if (state.lead !== null) finishCopy(core, state.lead)
  } else if (message.epoch < epoch) {
    if (from !== leader && message.kind !== 'fenced') core.send(from, { kind: 'fenced', epoch })
  } else if (message.kind === 'fenced' && state.lead !== null) stop(core)
}

/** The replica is fenced or closed. It stops leading, sending and receiving. */
export function stop({ state }: Core): void {
  state.lead = null
  state.streams = []
  state.inbound = null
}

function dispatch(core: Core, from: number, message: Message): void {
  const { state } = core
  switch (message.kind) {
    case 'seal':
      return restart(core)
    case 'promised':
      return onPromised(core, from, message)
    case 'copy':
      return state.isBusy ? undefined : beginStream(core, from)
    case 'begin':
      if (from !== state.assignment.leader && !copiesFrom(core, from)) return
      return state.isBusy ? restart(core) : onBegin(core, from, message)
    case 'at':
      return onAt(core, from, message)
    case 'behind':
      return onBehind(core, from, message)
    case 'reset':
      return onReset(core, from, message)
    case 'start':
    case 'append':
      return onEntry(core, from, message) ? undefined : restart(core)
    case 'ack':
      onAck(core, from, message)
      return advance(core)
    case 'confirm':
      return core.send(from, { ...message, kind: 'confirmed' })
    case 'confirmed': {
      const stream = streamTo(state, from)
      if (stream !== undefined) stream.confirmed = message.round
      return
    }
    case 'fenced':
      return
  }
}

const copiesFrom = ({ state: { lead } }: Core, id: number): boolean =>
  lead?.stage === 'copying' && lead.chosen?.from === id

function onPromised(core: Core, from: number, message: Promised): void {
  const { state } = core
  if (state.lead?.stage === 'sealing') countPromise(core, state.lead, from, message)
  else if (hasStarted(state) && receivesLog(state.assignment, from)) beginStream(core, from)
  else if (copiesFrom(core, from) && hasShrunk(core, message)) restart(core)
}

/** Whether the source of a copy has discarded records that it had offered. */
const hasShrunk = ({ state: { lead } }: Core, promise: Promised): boolean =>
  comparePositions(promise, lead?.chosen ?? promise) < 0

/**
 * A follower gives up its log from `end` on, or all of it if `end` is -1. This is a loss like any
 * other: the replica becomes incomplete, and then makes a new promise.
 */
export function discard(core: Core, end: number): void {
  const { state, log } = core
  if (state.lead !== null || state.isBusy || end >= log.end) return
  state.inbound = null
  state.streams = []
  state.highWatermark = Math.min(state.highWatermark, Math.max(end, 0))
  state.isBusy = true
  log.truncate({ lastEpoch: log.lastEpoch, end }, true)
}

/** The receiver has refused what its stream delivered. `connect` asks for a new one. */
export function refuse({ state }: Core): void {
  state.inbound = null
}

/** A channel to replica `peer` has opened. */
export function connect(core: Core, peer: number): void {
  if (peer === core.state.assignment.leader) restart(core)
}

/** The channel to replica `peer` has closed. Messages in flight may be lost. */
export function disconnect(core: Core, peer: number): void {
  const { state } = core
  const { lead } = state
  endStream(core, peer)
  if (state.inbound?.from === peer) state.inbound = null
  // The promise still holds, but the log behind it can no longer be copied.
  if (lead?.stage === 'sealing') lead.votes = lead.votes.filter(({ from }) => from !== peer)
  else if (copiesFrom(core, peer)) restart(core)
}

/** The log's held position or its start offset has advanced. */
export function progress(core: Core): void {
  if (core.state.lead === null) acknowledge(core)
  else advance(core)
}

/** The slow log operation has failed. The log may be the old one, of unknown committed prefix. */
export function fail({ state }: Core): void {
  state.highWatermark = 0
}

/** The slow log operation has finished. After a failure the replica starts over. */
export function resume(core: Core, hasSucceeded: boolean): void {
  const { state } = core
  const { lead, inbound } = state
  assert(state.isBusy, 'Only a running log operation finishes')
  state.isBusy = false
  if (hasSucceeded && state.staysWhole) core.log.markWhole()
  state.staysWhole = false
  state.highWatermark = Math.min(Math.max(state.highWatermark, core.log.localStart), core.log.end)
  if (hasSucceeded && lead?.stage === 'preparing') return startEpoch(core, lead)
  if (!hasSucceeded || inbound === null) return restart(core)
  if (core.log.needsBaseline === true) return askForBaseline(core, inbound)
  startFlowing(core, inbound)
  if (lead !== null) finishCopy(core, lead)
}

/** Replica `peer` has not responded for a long time. The leader begins the exchange again. */
export function retry(core: Core, peer: number): void {
  const { state } = core
  if (state.lead === null || state.isBusy) return
  if (!hasStarted(state)) restart(core)
  else if (receivesLog(state.assignment, peer)) beginStream(core, peer)
}

/** The leader has waited long enough for replicas that it can do without. */
export function losePatience(core: Core): void {
  const { lead } = core.state
  if (lead === null) return
  lead.isPatient = false
  chooseLog(core, lead)
}
