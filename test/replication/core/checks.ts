// The search checks these properties. Safety covers the records that clients see. Progress
// is judged in states where nothing more happens without a new fault or request.
import type { Assignment } from '../../../src/replication/core/state.ts'
import { TOMBSTONE, VALUE } from './model-log.ts'
import type { ModelReplica } from './model-replica.ts'
import { at } from './tables.ts'

function demand(condition: boolean, violation: string): void {
  if (!condition) throw new Error(violation)
}

/** Checks a replica against the records that any replica has shown. `epoch` is the newest epoch. */
export function checkSafety(replica: ModelReplica, shown: readonly number[], epoch: number): void {
  const { state, log } = replica
  demand(state.highWatermark <= log.end, 'safety: the high watermark is beyond the log')
  for (let offset = 0; offset < Math.min(state.highWatermark, shown.length); offset++) {
    demand(log.records[offset] === shown[offset], 'safety: a shown offset names another record')
  }
  const hasValue = log.localStart <= VALUE && !log.holes.includes(VALUE)
  demand(!hasValue || !log.holes.includes(TOMBSTONE), 'safety: a value outlives its tombstone')
  if (state.lead?.stage !== 'open' || state.assignment.epoch !== epoch) return
  demand(state.highWatermark >= shown.length, 'safety: the leader lacks a shown record')
  for (const record of log.producers) {
    demand(log.records.includes(record), 'safety: a retry is acknowledged but is not in the log')
  }
}

/** Checks a state at rest. `hasLost` says whether any replica may have lost records. */
export function checkProgress(
  replicas: readonly ModelReplica[],
  { leader, sealing, acceptsLoss }: Assignment,
  hasLost: boolean,
): void {
  const { state, log } = at(replicas, leader)
  // The leader has restarted, and the controller has yet to open an epoch.
  if (state.assignment.leader < 0) return
  if (state.lead?.stage === 'sealing' && hasLost && acceptsLoss === 'never') {
    const logs = sealing.copyset.map((id) => at(replicas, id).log)
    if (logs.filter((one) => !one.isIncomplete || one.isUnproven).length < sealing.quorum) return
  }
  demand(state.lead?.stage === 'open', 'progress: the epoch does not open')
  demand(state.highWatermark === log.end, 'progress: a record is not acknowledged')
  for (const { log: other, state: follower } of replicas) {
    const from = Math.max(log.localStart, other.localStart)
    const isEqual = other.records.slice(from).join() === log.records.slice(from).join()
    demand(isEqual && other.lastEpoch === log.lastEpoch, 'progress: a replica does not catch up')
    demand(!other.isIncomplete, 'progress: a replica does not become whole')
    if (follower.self === leader) continue
    const stream = state.streams.find(({ to }) => to === follower.self)
    const isFlowing = stream?.stage === 'flowing' && follower.inbound?.stage === 'flowing'
    demand(isFlowing && stream.ackedEnd === log.end, 'progress: a stream is stalled')
  }
}
