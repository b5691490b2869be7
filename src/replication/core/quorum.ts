// Counts acknowledgements. The high watermark is the W-th largest end among the members that hold
// the start of the current epoch. It moves only in an open epoch.
import { assert } from '../../base/assert.ts'
import type { Core, Stream } from './state.ts'
import { hasStarted, streamTo } from './state.ts'

/** The end that `member` holds in the current epoch, or -1 until it holds the epoch's start. */
export function heldBy({ state, log }: Core, member: number): number {
  if (member !== state.self) return streamTo(state, member)?.ackedEnd ?? -1
  const { epoch, copyset, isSettled } = state.assignment
  // No other log competes with a sole replica, so it serves reads even if its disk is full.
  const isSole = isSettled && copyset.length === 1
  return log.heldEpoch === epoch || isSole ? log.heldEnd : -1
}

/** The largest end that W members hold, or -1. Copysets are small, and this does not allocate. */
function quorumEnd(core: Core): number {
  const { copyset, write } = core.state.assignment
  let best = -1
  for (const candidate of copyset) {
    const end = heldBy(core, candidate)
    if (end <= best) continue
    let count = 0
    for (const member of copyset) if (heldBy(core, member) >= end) count++
    if (count >= write) best = end
  }
  return best
}

/** Whether the leader should ask the controller to settle its copyset. */
export function wantsSettle(core: Core): boolean {
  const { lead, assignment } = core.state
  if (lead?.stage !== 'starting' || assignment.isSettled) return false
  if (quorumEnd(core) < lead.openAt) return false
  // An empty replica may not be whole. A new partition waits for all, so that any of them may fail.
  if (assignment.sealing.copyset.length > 0 || !lead.isPatient) return true
  return assignment.copyset.every((id) => !assignment.live.includes(id) || heldBy(core, id) >= 0)
}

/** Opens the epoch and advances the high watermark as far as the acknowledgements allow. */
export function advance(core: Core): void {
  const { state, log } = core
  const { lead } = state
  if (lead === null || !hasStarted(state)) return
  if (log.isIncomplete && heldBy(core, state.self) >= lead.openAt) log.markWhole()
  const end = quorumEnd(core)
  if (end < lead.openAt || !state.assignment.isSettled) return
  assert(!state.isBusy, 'An open leader does not rewrite its log')
  assert(end <= log.end, 'The high watermark is within the log')
  lead.stage = 'open'
  if (end > state.highWatermark) state.highWatermark = end
}

/** Counts the leader and the members whose streams satisfy `test`. */
export function countMembers({ state }: Core, test: (stream: Stream) => boolean): number {
  const { copyset } = state.assignment
  return 1 + state.streams.filter((stream) => copyset.includes(stream.to) && test(stream)).length
}
