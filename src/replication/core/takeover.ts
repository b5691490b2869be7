// The steps by which a new leader takes over. It collects promises from R whole members of the last
// settled copyset. Because W + R > N, one of them has every acknowledged record, and the old leader
// can never reach W again. The leader copies the newest log and appends the start of its epoch.
//
//   sealing ──▶ copying ──▶ preparing ──▶ starting ──▶ open
//      ▲───────────┘ the source is lost
import { assert } from '../../base/assert.ts'
import { comparePositions } from './history.ts'
import type { Promised } from './messages.ts'
import { advance } from './quorum.ts'
import { promiseOf } from './receiver.ts'
import { beginStream } from './sender.ts'
import type { Assignment, Core, Leadership } from './state.ts'
import { streamTo } from './state.ts'

/** The state of a leader that has just been named. */
export const newLeadership = (): Leadership => ({
  stage: 'sealing',
  votes: [],
  chosen: null,
  isLossy: false,
  isPatient: true,
  openAt: -1,
})

/** Starts or restarts the seal. */
export function seal(core: Core, lead: Leadership): void {
  const { self, assignment, isBusy } = core.state
  assert(assignment.leader === self, 'Only the leader of the epoch seals')
  lead.stage = 'sealing'
  lead.votes = []
  lead.chosen = null
  if (isBusy) return
  for (const member of assignment.sealing.copyset) {
    if (member !== self) core.send(member, { kind: 'seal', epoch: assignment.epoch })
  }
  countPromise(core, lead, self, promiseOf(core))
}

/** Records a promise while sealing. A later promise of the same replica replaces the earlier. */
export function countPromise(core: Core, lead: Leadership, from: number, promise: Promised): void {
  const { self, assignment } = core.state
  assert(lead.stage === 'sealing', 'Promises count only during the seal')
  if (from !== self && !assignment.sealing.copyset.includes(from)) return
  lead.votes = [...lead.votes.filter((vote) => vote.from !== from), { ...promise, from }]
  chooseLog(core, lead)
}

/** Ends the seal if the promises suffice. */
export function chooseLog(core: Core, lead: Leadership): void {
  const { assignment, isBusy } = core.state
  if (lead.stage !== 'sealing' || isBusy) return
  const outcome = sealOutcome(assignment, lead)
  if (outcome === 'waiting') return
  const chosen = lead.votes.reduce((best, vote) => (comparePositions(vote, best) > 0 ? vote : best))
  lead.isLossy = outcome === 'lossy' || chosen.lastEpoch < (assignment.forkEpoch ?? -1)
  lead.chosen = chosen
  lead.stage = 'copying'
  if (comparePositions(chosen, core.log) === 0) finishCopy(core, lead)
  else core.send(chosen.from, { kind: 'copy', epoch: assignment.epoch })
}

function sealOutcome(assignment: Assignment, lead: Leadership): 'waiting' | 'safe' | 'lossy' {
  const { sealing, live, acceptsLoss } = assignment
  const votes = lead.votes.filter(({ from }) => sealing.copyset.includes(from))
  const silent = sealing.copyset.filter((id) => !votes.some(({ from }) => from === id))
  if (votes.filter(({ isWhole }) => isWhole).length >= sealing.quorum) {
    const mayLearnMore = assignment.isAvailable && silent.some((id) => live.includes(id))
    return mayLearnMore && lead.isPatient ? 'waiting' : 'safe'
  }
  // The newest of all logs is safe unless W replicas have lost data, and R of them know of no loss.
  const plausible = votes.filter(({ isWhole, isUnproven }) => isWhole || isUnproven)
  if (silent.length === 0 && plausible.length >= sealing.quorum) return 'safe'
  if (acceptsLoss === 'never') return 'waiting'
  if (silent.length === 0) return 'lossy'
  return acceptsLoss === 'always' && !lead.isPatient ? 'lossy' : 'waiting'
}

/** Moves on once the local log equals the chosen one. */
export function finishCopy(core: Core, lead: Leadership): void {
  const { state, log } = core
  if (lead.stage !== 'copying' || state.isBusy) return
  if (lead.chosen === null || comparePositions(lead.chosen, log) !== 0) return
  state.inbound = null
  // Records that the previous leader deleted must not reappear.
  const logStart = Math.min(log.end, Math.max(...lead.votes.map((vote) => vote.logStart)))
  if (!lead.isLossy && logStart <= log.logStart) return startEpoch(core, lead)
  lead.stage = 'preparing'
  state.isBusy = true
  log.prepare(logStart, lead.isLossy)
}

/** Appends the start of the epoch and streams the log to all other replicas. */
export function startEpoch(core: Core, lead: Leadership): void {
  const { state, log } = core
  assert(lead === state.lead, 'Only the current leadership starts an epoch')
  assert(!state.isBusy, 'An epoch starts on a log at rest')
  assert(state.inbound === null, 'A leader has finished copying when it starts')
  // A restored log already contains its first epoch.
  if (state.assignment.epoch > log.lastEpoch) log.startEpoch(state.assignment.epoch)
  if (lead.isLossy) log.appendGap()
  // The gap may also come from a restore, or from a leader that died at this point.
  log.abortInterrupted?.()
  lead.stage = 'starting'
  lead.votes = []
  lead.chosen = null
  lead.openAt = log.end
  updateStreams(core)
  advance(core)
}

/** Whether the leader streams its log to replica `id`. */
export const receivesLog = ({ copyset, learners, leader }: Assignment, id: number): boolean =>
  id !== leader && (copyset.includes(id) || learners.includes(id))

/** Gives each member and learner a stream and ends the others. */
export function updateStreams(core: Core): void {
  const { state } = core
  const { assignment } = state
  state.streams = state.streams.filter(({ to }) => receivesLog(assignment, to))
  for (const id of [...assignment.copyset, ...assignment.learners]) {
    if (id !== state.self && streamTo(state, id) === undefined) beginStream(core, id)
  }
}
