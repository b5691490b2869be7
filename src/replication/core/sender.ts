// The sending side of a stream. A leader streams its log to members and learners. A follower
// streams its log to a new leader that lacks some of it. The driver sets the pace: it calls
// `sendStarts`, reads the records that are due and passes them to `sendRecords`.
//
//   begun ──at──▶ flowing        begun ──behind──▶ resetting ──at──▶ flowing
import { assert } from '../../base/assert.ts'
import type { Ack, At, Behind, Records } from './messages.ts'
import { isOvertakenByPurge } from './purge.ts'
import type { Core, Stream } from './state.ts'
import { streamTo } from './state.ts'

/** Opens a stream to replica `to`. It replaces an existing one. */
export function beginStream(core: Core, to: number): void {
  const { state, log } = core
  assert(!state.isBusy, 'A log that is being rewritten is not streamed')
  const { end, localStart, purgedTo, cleanedTo } = log
  endStream(core, to)
  const stream: Stream = {
    to,
    stage: 'begun',
    lastEpoch: -1,
    end: -1,
    ackedEnd: -1,
    ackedLogStart: 0,
    confirmed: 0,
    purgedTo,
  }
  state.streams = [...state.streams, stream]
  const { epoch } = state.assignment
  const lineage = log.lineage()
  core.send(to, { kind: 'begin', epoch, lineage, end, localStart, purgedTo, cleanedTo })
}

/** Drops the stream to replica `to` with its acknowledgements. */
export function endStream({ state }: Core, to: number): void {
  state.streams = state.streams.filter((stream) => stream.to !== to)
}

/** Continues the stream at the receiver's position. */
export function onAt({ state, log }: Core, from: number, message: At): void {
  const stream = streamTo(state, from)
  if (stream === undefined || stream.stage === 'flowing' || message.end > log.end) return
  stream.stage = 'flowing'
  stream.lastEpoch = message.lastEpoch
  stream.end = message.end
}

/** Tells a receiver without usable records where to begin. */
export function onBehind(core: Core, from: number, message: Behind): void {
  const stream = streamTo(core.state, from)
  if (stream === undefined || stream.stage === 'resetting') return
  stream.stage = 'resetting'
  stream.ackedEnd = -1
  const baseline = core.log.baseline(message.hasArchive)
  // A log without an epoch has no position that a seal could compare.
  const first = core.log
    .lineage()
    .slice(0, 1)
    .filter(({ start }) => start <= baseline.base)
  const lineage = baseline.lineage.length > 0 ? baseline.lineage : first
  // The copy will lack all that compaction has removed so far, so it may miss later purges of that.
  const { cleanedTo } = core.log
  const purgedTo = cleanedTo > baseline.base ? cleanedTo : 0
  core.send(from, { kind: 'reset', epoch: message.epoch, ...baseline, lineage, purgedTo })
}

/** Records an acknowledgement. */
export function onAck({ state, log }: Core, from: number, message: Ack): void {
  const stream = streamTo(state, from)
  // An end that reaches the epoch's start offset does not prove that the start itself is held.
  if (stream === undefined || message.lastEpoch !== state.assignment.epoch) return
  if (message.end > log.end) return
  stream.ackedEnd = Math.max(stream.ackedEnd, message.end)
  stream.ackedLogStart = message.logStart
}

/**
 * Sends the epoch starts that are due. Returns the offset up to which records may follow, or -1 if
 * the stream is not flowing.
 */
export function sendStarts(core: Core, stream: Stream): number {
  const { state, log } = core
  if (stream.stage !== 'flowing') return -1
  if (stream.end < log.localStart || isOvertakenByPurge(log, stream)) {
    // Retention or compaction has overtaken the receiver.
    beginStream(core, stream.to)
    return -1
  }
  if (stream.lastEpoch === log.lastEpoch) return log.end
  const { epoch } = state.assignment
  for (const next of log.lineage()) {
    const { lastEpoch, end } = stream
    if (next.epoch <= lastEpoch) continue
    if (next.start > end && lastEpoch >= 0) return next.start
    core.send(stream.to, { kind: 'start', epoch, lastEpoch, end, started: next.epoch })
    stream.lastEpoch = next.epoch
  }
  return log.end
}

/** Sends the records that follow the stream's position, with the current offsets. */
export function sendRecords(core: Core, stream: Stream, records: Records): void {
  const { state, log } = core
  assert(stream.stage === 'flowing', 'Records follow the position of the receiver')
  assert(records.to <= log.end, 'A replica sends only records that it has')
  core.send(stream.to, {
    kind: 'append',
    epoch: state.assignment.epoch,
    lastEpoch: stream.lastEpoch,
    end: stream.end,
    to: records.to,
    segmentBase: records.segmentBase,
    parts: records.parts,
    hasHoles: records.hasHoles,
    highWatermark: state.highWatermark,
    logStart: log.logStart,
    localStart: log.localStart,
  })
  stream.end = records.to
}
