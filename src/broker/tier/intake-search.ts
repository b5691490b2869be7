// Searches a topic's log for the batches that an interrupted drain may have appended. A busy
// partition forgets their producers within seconds, and would then append them again. The stored
// batches still carry the producer's id, epoch and sequence.
import { KafkaError, OperatingError, isDamage } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compression } from '../../ports/compression.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { UNCOMMITTED, type Appended } from '../../ports/upstream.ts'
import { compareBatch } from '../../record/compare.ts'
import * as header from '../../record/header.ts'
import { isTransient } from '../../tier/intake/drain.ts'
import type { IntakeBatch } from '../../tier/intake/intake-object.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import { visitBatches } from '../cluster-log/scan.ts'
import { DECOMPRESSED_BYTES_MAX } from './intake-router.ts'

/** Dependencies of `findAppended`. */
export interface IntakeSearchDeps {
  readonly log: Pick<ClusterLog, 'bounds' | 'read' | 'offsetAt'>
  readonly clock: Clock
  readonly compression: Compression
  readonly telemetry: Pick<Telemetry, 'log'>
  /** Whether the topic has `LogAppendTime`. */
  isRestamped(topicId: string): boolean
}

/** A batch with very old timestamps would otherwise have a whole log read. */
const OFFSETS_MAX = 10_000_000
/** With `LogAppendTime`, a batch has the time of a broker whose clock may be behind. */
const SKEW_MS = 60_000
/** A partition without a leader must not hold up the drains of other topics. */
const LEADER_WAIT_MS = 1_000

type Found = Map<IntakeBatch, Appended>

/** Implements `DrainDeps.findAppended`. It warns of a log that it cannot search in full. */
export async function findAppended(
  deps: IntakeSearchDeps,
  topicId: string,
  batches: readonly IntakeBatch[],
  sinceMs: number,
): Promise<Found> {
  const { log, clock, telemetry } = deps
  const found: Found = new Map()
  for (const [partition, own] of Map.groupBy(batches, (batch) => batch.partition)) {
    const target = { topicId, partition }
    const warn = (reason: string): void =>
      telemetry.log('warn', 'intake may repeat records', { ...target, reason })
    const deadlineMs = clock.monotonicMs() + LEADER_WAIT_MS
    const bounds = await log.bounds(target, { ...UNCOMMITTED, deadlineMs }).catch(nullIfRefused)
    if (bounds === null) continue
    const { start, end, localStart = start } = bounds
    const fromMs = own.reduce(
      (least, { bytes }) => Math.min(least, header.maxTimestamp(bytes, 0)),
      deps.isRestamped(topicId) ? sinceMs - SKEW_MS : sinceMs,
    )
    const sought = Map.groupBy(own, ({ bytes }) => identityOf(bytes, 0))
    let from = start
    try {
      if (fromMs >= 0) from = await log.offsetAt(target, fromMs, UNCOMMITTED)
      if (from < end - OFFSETS_MAX) warn(`Only the newest ${OFFSETS_MAX} offsets were searched`)
      for (from = Math.max(from, end - OFFSETS_MAX); from < end;)
        from = await visitBatches(deps, target, from, (view) =>
          match(deps.compression, view, sought, found),
        )
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
      // Damage or an unreachable archive must not hold up the intake for ever.
      if (from >= localStart && isTransient(error) && !isDamage(error)) throw error
      warn(error.message)
    }
  }
  return found
}

/** Adds the batches of `part` that are sought. One with other records is left to the append. */
function match(
  compression: Compression,
  part: Uint8Array,
  sought: ReadonlyMap<string, readonly IntakeBatch[]>,
  found: Found,
): void {
  const source = { compression, decompressedMax: DECOMPRESSED_BYTES_MAX }
  for (let at = 0; at < part.length; at += header.batchLength(part, at)) {
    for (const batch of sought.get(identityOf(part, at)) ?? []) {
      const [baseOffset, endOffset] = [header.baseOffset(part, at), header.nextOffset(part, at)]
      if (compareBatch([part.subarray(at)], baseOffset, batch.bytes, source) !== 'different')
        found.set(batch, { baseOffset, endOffset, isDuplicate: true })
    }
  }
}

const identityOf = (bytes: Uint8Array, at: number): string =>
  [header.producerId, header.producerEpoch, header.baseSequence].map((of) => of(bytes, at)).join()

/** The append reports a partition that does not exist. */
function nullIfRefused(error: unknown): null {
  if (error instanceof KafkaError && !isTransient(error)) return null
  throw error
}
