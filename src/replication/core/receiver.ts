// The receiving side of a stream. The replica first truncates its log to the prefix that it shares
// with the sender, or replaces the log if there is none. It then accepts only what directly follows
// its own position.
//
//   begin ──▶ (behind ──reset──▶) (rewinding ──▶) flowing
import { assert } from '../../base/assert.ts'
import { commonPrefix, comparePositions } from './history.ts'
import type { Append, Begin, Position, Promised, Reset, Start } from './messages.ts'
import { mayContinue } from './purge.ts'
import type { Core, Inbound } from './state.ts'
import { hasStarted } from './state.ts'

/** This replica's promise for the current epoch. */
export function promiseOf({ state, log }: Core): Promised {
  const { epoch, sealing, isAvailable } = state.assignment
  // An empty log may have been deleted. A sole replica writes nothing until it is first used. With
  // R = 1, a fresh one would replace the whole log without reporting a loss.
  const mayBeEmpty = sealing.copyset.length === 1 || (log.isFresh && !isAvailable)
  const isWhole = !log.isIncomplete && (log.lastEpoch >= 0 || mayBeEmpty)
  const isUnproven = log.isIncomplete ? log.isUnproven : !isWhole && !isAvailable
  const { lastEpoch, end, logStart } = log
  return { kind: 'promised', epoch, lastEpoch, end, isWhole, isUnproven, logStart }
}

/** Accepts a stream from replica `from`. */
export function onBegin(core: Core, from: number, message: Begin): void {
  const { state, log } = core
  assert(!state.isBusy, 'A stream begins on a log at rest')
  const inbound: Inbound = { from, wholeAt: message.end, stage: 'rewinding' }
  state.inbound = inbound
  // The leader has finished copying from this replica.
  state.streams = []
  const common = usablePrefix(core, message)
  if (common === null) askForBaseline(core, inbound)
  else if (comparePositions(common, log) === 0) startFlowing(core, inbound)
  else {
    // The high watermark is above the common prefix only after an accepted loss.
    state.highWatermark = Math.min(state.highWatermark, common.end)
    state.isBusy = true
    log.truncate(common)
  }
}

/** Tells the sender that it cannot continue this log. */
export function askForBaseline(core: Core, inbound: Inbound): void {
  const { epoch } = core.state.assignment
  inbound.stage = 'behind'
  core.send(inbound.from, { kind: 'behind', epoch, hasArchive: core.log.hasArchive })
}

/** The position from which the sender can continue this log, or null. */
function usablePrefix({ log }: Core, message: Begin): Position | null {
  if (log.endsInsideBatch === true || log.needsBaseline === true) return null
  const isNewPartition = message.end === 0 && message.lineage.length === 1
  if (isNewPartition && log.lastEpoch < 0 && log.end === 0) return { lastEpoch: -1, end: 0 }
  const common = commonPrefix({ lineage: log.lineage(), end: log.end }, message)
  if (common === null || common.end < Math.max(message.localStart, log.localStart)) return null
  return mayContinue(log, message, common.end) ? common : null
}

/** Replaces the log with the sender's baseline. */
export function onReset(core: Core, from: number, message: Reset): void {
  const { state, log } = core
  const { inbound } = state
  if (inbound?.from !== from || inbound.stage !== 'behind') return
  assert(!state.isBusy, 'A log has one rewrite at a time')
  inbound.stage = 'rewinding'
  // The old records may be uncommitted, and they stay if the reset fails.
  state.highWatermark = Math.min(state.highWatermark, message.base)
  // The baseline covers all that this log shares with the sender, unless it lies before this log.
  // purge.ts explains why a reset for its rule needs no exception.
  const movesForward = message.lineage.length > 0 && message.base >= log.localStart
  state.staysWhole = movesForward && promiseOf(core).isWhole
  state.isBusy = true
  log.reset(message)
}

/** Reports the position from which the sender continues. */
export function startFlowing(core: Core, inbound: Inbound): void {
  const { lastEpoch, end } = core.log
  assert(inbound === core.state.inbound, 'Only the current stream flows')
  inbound.stage = 'flowing'
  core.send(inbound.from, { kind: 'at', epoch: core.state.assignment.epoch, lastEpoch, end })
  acknowledge(core)
}

/** Appends records or an epoch start. Returns false if the stream must begin again. */
export function onEntry({ state, log }: Core, from: number, message: Start | Append): boolean {
  const { inbound } = state
  if (inbound?.from !== from) return true
  if (inbound.stage !== 'flowing' || comparePositions(message, log) !== 0) return false
  assert(!state.isBusy, 'A log that is being rewritten takes no entries')
  assert(!hasStarted(state), 'A leader that has started takes no entries')
  if (message.kind === 'start') {
    log.startEpoch(message.started)
    return true
  }
  log.append(message)
  if (log.endsInsideBatch === true) return false
  state.highWatermark = Math.max(state.highWatermark, Math.min(message.highWatermark, log.end))
  return true
}

/** Tells the leader what this replica holds. */
export function acknowledge(core: Core): void {
  const { state, log } = core
  const { inbound, assignment } = state
  if (inbound?.stage !== 'flowing' || inbound.from !== assignment.leader) return
  const { epoch } = assignment
  const { heldEpoch: lastEpoch, heldEnd: end, logStart } = log
  // Reaching the high watermark is not enough. An acknowledgement of a lost record may be in
  // flight.
  if (log.isIncomplete && lastEpoch === epoch && end >= inbound.wholeAt) log.markWhole()
  core.send(inbound.from, { kind: 'ack', epoch, lastEpoch, end, logStart })
}
