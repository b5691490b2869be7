// Builds the frame that stands for an open log in the stop file. The frame holds the unsynced end
// of the active segment. Epoch starts need no frames, because the ledger is saved first.
import { crc32cRange } from '../../base/crc32c.ts'
import { KiB } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import { FrameKind } from '../journal/journal-format.ts'
import type { StopFrame } from '../journal/stop-file.ts'
import type { PartitionLog } from './partition-log.ts'

/** A log may use the stop file if at most this many bytes follow its last sidecar checkpoint. */
const STOP_FILE_BYTES_MAX = 512 * KiB

/** Whether shutdown may use `stopFrames`, which requires that the next open has little to scan. */
export function canUseStopFile({ segments, active, isTruncating }: PartitionLog): boolean {
  const othersSealed = segments.every((segment) => segment === active || segment.sealed !== null)
  return othersSealed && !isTruncating && active.bytesSinceCheckpoint <= STOP_FILE_BYTES_MAX
}

/** Returns the log's frames for the stop file. */
export async function stopFrames(log: PartitionLog): Promise<readonly StopFrame[]> {
  const { bytes, base: segmentBase } = log.active
  const position = bytes.synced
  const payload = await bytes.copyFrom(position)
  let digest = 0
  for (let at = 0; at < payload.length; at += header.batchLength(payload, at)) {
    digest = crc32cRange(payload, at, at + header.CRC_EXCLUDED_BYTES, digest)
  }
  if (log.state.lineage.length === 0) return []
  // A frame without a payload records the segment's minimum length. For an empty segment, a repeat
  // of the latest epoch tells the next open that it has nothing to sync.
  const frame = {
    kind: bytes.length > 0 ? FrameKind.append : FrameKind.epochStart,
    topicId: log.identity.topicId,
    partition: log.identity.index,
    generation: log.host.ledger.get(log.identity).generation,
    epoch: log.epoch,
    baseOffset: payload.length > 0 ? header.uncheckedBaseOffset(payload, 0) : log.nextOffset,
    segmentBase,
    position,
    length: payload.length,
    digest,
    durable: 0,
  }
  return [{ frame, payload }]
}
