// Searches a topic's log for batches of the intake that it may have already, from an interrupted
// drain or from a gateway's own attempt. A busy partition forgets their producers within seconds,
// and would then append them again. The stored batches still carry the producer's id, epoch and
// sequence.
//
// A client that has lost its 202 may also have sent its retry to a broker. That can be any batch of
// a backlog, so one pass per round notes the offsets of all producers' batches.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, isDamage } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import { PRODUCERS_MAX } from '../../log/state/partition-state.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compression } from '../../ports/compression.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { UNCOMMITTED, type Appended, type Bounds } from '../../ports/upstream.ts'
import { compareBatch } from '../../record/compare.ts'
import * as header from '../../record/header.ts'
import { GAP_OFFSETS_MIN, spansGap } from '../../tier/bucket/offset-gap.ts'
import { isTransient, type Finder } from '../../tier/intake/drain.ts'
import type { IntakeBatch } from '../../tier/intake/intake-object.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import { hasCode, type Target } from '../cluster-log/partition-lookup.ts'
import { visitBatches } from '../cluster-log/scan.ts'
import { DECOMPRESSED_BYTES_MAX, UNCOMPARED } from './intake-router.ts'

/** Dependencies of `findAppended`. */
export interface IntakeSearchDeps {
  readonly log: Pick<ClusterLog, 'bounds' | 'read' | 'offsetAt'>
  readonly clock: Clock
  readonly compression: Compression
  readonly telemetry: Pick<Telemetry, 'log'>
  /** A merged batch leaves other records in the log, under the same producer. */
  readonly merger: { readonly isMerged: (batchView: Uint8Array) => boolean }
  /** Whether the topic has `LogAppendTime`. */
  isRestamped(topicId: string): boolean
  /** Whether its `cleanup.policy` includes `compact`. */
  isCompacted(topicId: string): boolean
}

/** A batch with very old timestamps would otherwise have a whole log read. Gaps do not count. */
const OFFSETS_MAX = 10_000_000
/** A log still knows the producers of this many offsets. */
const REMEMBERED_OFFSETS = PRODUCERS_MAX / 2
/** A merged or restamped batch has the time of a broker, whose clock may be behind. */
const SKEW_MS = 60_000
/** A partition without a leader must not hold up the drains of other topics. */
const LEADER_WAIT_MS = 1_000

/** The most batches that one round notes. The first ones have the prompt retries. */
const NOTED_MAX = 250_000

/** About so much of a log's end is searched for a retry that a search by time cannot find. */
const UNDATED_BYTES = 64 * MiB
/** A retry has the time of a broker or of another gateway, whose clock may be behind. */
const RETRY_SKEW_MS = 2_000

const TOO_LONG = `Only the newest ${OFFSETS_MAX} offsets were searched`
const UNDATED = 'Records with old timestamps were sought only near the end'
const COMPACTED = 'Compaction has removed some of the records'

type Found = Map<IntakeBatch, Appended>

const warn = ({ telemetry }: IntakeSearchDeps, target: Target, reason: string): void =>
  telemetry.log('warn', 'intake may repeat records', { ...target, reason })

/** Implements `DrainDeps.findAppended`. It warns of a log that it cannot search in full. */
export async function findAppended(
  deps: IntakeSearchDeps,
  topicId: string,
  batches: readonly IntakeBatch[],
  sinceMs: number,
): Promise<Found> {
  const { log, clock, merger } = deps
  const found: Found = new Map()
  for (const [partition, own] of Map.groupBy(batches, (batch) => batch.partition)) {
    const target = { topicId, partition }
    const deadlineMs = clock.monotonicMs() + LEADER_WAIT_MS
    const bounds = await log.bounds(target, { ...UNCOMMITTED, deadlineMs }).catch(nullIfRefused)
    if (bounds === null) continue
    const fromMs = own.reduce(
      (least, { bytes }) =>
        Math.min(least, header.maxTimestamp(bytes, 0) - (merger.isMerged(bytes) ? SKEW_MS : 0)),
      deps.isRestamped(topicId) ? sinceMs - SKEW_MS : sinceMs,
    )
    const reason = await new Search(deps, target, own, found).run(bounds, fromMs)
    if (reason !== null && own.some((batch) => !found.has(batch))) warn(deps, target, reason)
  }
  return found
}

/** The batches of one partition below the offset `to`. */
interface Noted {
  /** By identity. */
  readonly offsets: Map<string, number>
  /** Infinite once the search has given up. */
  to: number
}

/** Implements `DrainDeps.retryFinder`. It warns once of a log that it cannot search in full. */
export function retryFinder(deps: IntakeSearchDeps, topicId: string): Finder {
  const { log, clock } = deps
  const partitions = new Map<number, Noted>()
  let count = 0

  /** Notes the batches that the log has gained. Returns why it has ended early, or null. */
  async function follow(target: Target, noted: Noted, bounds: Bounds): Promise<string | null> {
    const note = (batchView: Uint8Array): void => {
      if (header.producerId(batchView, 0) < 0) return
      noted.offsets.set(identityOf(batchView), header.baseOffset(batchView, 0))
      count++
    }
    for (noted.to = Math.max(noted.to, bounds.start); noted.to < bounds.end;) {
      if (count >= NOTED_MAX) return `Only ${NOTED_MAX} batches were searched for retries`
      noted.to = await visitBatches(deps, target, noted.to, note)
    }
    return null
  }

  async function find(
    target: Target,
    own: readonly IntakeBatch[],
    sinceMs: number,
  ): Promise<Found> {
    const found: Found = new Map()
    const call = { ...UNCOMMITTED, deadlineMs: clock.monotonicMs() + LEADER_WAIT_MS }
    const bounds = await log.bounds(target, call).catch(nullIfRefused)
    if (bounds === null) return found
    const known = partitions.get(target.partition)
    const noted = known ?? { offsets: new Map<string, number>(), to: bounds.start }
    partitions.set(target.partition, noted)
    let reason: string | null
    try {
      if (known === undefined) {
        const { fromMs, offsets } = reachOf(own, sinceMs)
        const from = await log.offsetAt(target, Math.max(0, fromMs - RETRY_SKEW_MS), UNCOMMITTED)
        noted.to = Math.max(Math.min(from, bounds.end - offsets), bounds.end - OFFSETS_MAX)
        // The retries of a backlog come after any gap.
        if (from < noted.to && !spansGap(noted.to - from)) warn(deps, target, TOO_LONG)
        else if (offsets > 0 && noted.to > bounds.start) warn(deps, target, UNDATED)
      }
      reason = await follow(target, noted, bounds)
      await new Search(deps, target, own, found).visitNoted(noted.offsets, bounds)
    } catch (error) {
      // A leader reports a damaged segment like any other failure of its disk.
      const isPassing = !hasCode(error, ErrorCode.KAFKA_STORAGE_ERROR)
      reason = reasonOf(error, isPassing && noted.to >= (bounds.localStart ?? 0))
    }
    if (reason === null || noted.to === Infinity) return found
    noted.to = Infinity
    warn(deps, target, reason)
    return found
  }

  return async (batches, sinceMs) => {
    const found: Found = new Map()
    for (const [partition, own] of Map.groupBy(batches, (batch) => batch.partition)) {
      for (const entry of await find({ topicId, partition }, own, sinceMs)) found.set(...entry)
    }
    return found
  }
}

/** Returns the least time of the batches' retries. Old timestamps need the newest `offsets` too. */
function reachOf(
  own: readonly IntakeBatch[],
  sinceMs: number,
): { readonly fromMs: number; readonly offsets: number } {
  let [fromMs, bytes, records] = [sinceMs, 0, 0]
  for (const batch of own) {
    fromMs = Math.min(fromMs, header.maxTimestamp(batch.bytes, 0))
    bytes += batch.bytes.length
    records += header.recordCount(batch.bytes, 0)
  }
  if (fromMs >= sinceMs - SKEW_MS) return { fromMs, offsets: 0 }
  const offsets = Math.ceil((UNDATED_BYTES * records) / bytes)
  return { fromMs: sinceMs, offsets: Math.min(offsets, PRODUCERS_MAX) }
}

/** Rethrows an error that is worth a wait. Damage or an archive must not hold up the intake. */
function reasonOf(error: unknown, mayWait: boolean): string {
  if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
  const isDamaged: boolean = isDamage(error)
  if (mayWait && isTransient(error) && !isDamaged) throw error
  return error.message
}

/** The search of one partition. */
class Search {
  readonly #deps: IntakeSearchDeps
  readonly #target: Target
  readonly #sought: ReadonlyMap<string, readonly IntakeBatch[]>
  readonly #found: Found
  /** The offset of the current read. */
  #at = 0
  /** The searched offsets outside of gaps, and the records among them. */
  #offsets = 0
  #records = 0

  constructor(deps: IntakeSearchDeps, target: Target, own: readonly IntakeBatch[], found: Found) {
    this.#deps = deps
    this.#target = target
    this.#sought = Map.groupBy(own, ({ bytes }) => identityOf(bytes))
    this.#found = found
  }

  /** Searches the records from a time on. Returns why it may have missed a batch, or null. */
  async run({ start, end, localStart = start }: Bounds, fromMs: number): Promise<string | null> {
    const { log } = this.#deps
    this.#at = start
    try {
      const from = fromMs < 0 ? start : await log.offsetAt(this.#target, fromMs, UNCOMMITTED)
      // Only a read shows how many offsets lie before a gap.
      const mayFit = end - from <= OFFSETS_MAX || spansGap(end - from)
      if (!mayFit || !(await this.#scan(from, end))) {
        await this.#scan(end - OFFSETS_MAX, end)
        return TOO_LONG
      }
      if (this.#offsets > Math.max(this.#records, REMEMBERED_OFFSETS)) return COMPACTED
      // A search by time passes over removed records. A round offset begins a log or ends a gap.
      if (from % GAP_OFFSETS_MIN === 0) return null
      if (from <= start) return 'Retention has removed the earlier records'
      return (await this.#isCompactedAway(from - 1)) ? COMPACTED : null
    } catch (error) {
      return reasonOf(error, this.#at >= localStart)
    }
  }

  /** Reads only those sought batches whose offsets are known. */
  async visitNoted(offsets: ReadonlyMap<string, number>, { start }: Bounds): Promise<void> {
    const wanted = [...this.#sought.keys()].flatMap((identity) => offsets.get(identity) ?? [])
    this.#at = start
    for (const at of wanted.sort((a, b) => a - b)) {
      if (at < this.#at) continue
      this.#at = await visitBatches(this.#deps, this.#target, at, (stored) => this.#match(stored))
    }
  }

  /** Whether the batch at an offset is gone. One that has lost its newest record may be sought. */
  async #isCompactedAway(at: number): Promise<boolean> {
    if (!this.#deps.isCompacted(this.#target.topicId)) return false
    let isThere = false
    this.#at = at
    await visitBatches(this.#deps, this.#target, at, (batchView) => {
      isThere ||= header.baseOffset(batchView, 0) <= at && header.recordCount(batchView, 0) > 0
      this.#match(batchView)
    })
    return !isThere
  }

  /** Searches `[from, to)`. Returns false if it stops at OFFSETS_MAX. */
  async #scan(from: number, to: number): Promise<boolean> {
    let passed = from
    const visit = (batchView: Uint8Array): void => {
      const end = header.nextOffset(batchView, 0)
      if (!spansGap(end - passed)) this.#offsets += end - passed
      passed = end
      this.#records += header.recordCount(batchView, 0)
      this.#match(batchView)
    }
    this.#offsets = this.#records = 0
    for (this.#at = from; this.#at < to && this.#offsets <= OFFSETS_MAX;)
      this.#at = await visitBatches(this.#deps, this.#target, this.#at, visit)
    return this.#at >= to
  }

  /** Notes a stored batch that is sought. One with other records is left to the append. */
  #match(stored: Uint8Array): void {
    const { compression, merger, telemetry } = this.#deps
    const source = { compression, decompressedMax: DECOMPRESSED_BYTES_MAX }
    for (const batch of this.#sought.get(identityOf(stored)) ?? []) {
      const [baseOffset, endOffset] = [header.baseOffset(stored, 0), header.nextOffset(stored, 0)]
      // The producer id of a merged batch is a hash of its content.
      const comparison = merger.isMerged(batch.bytes)
        ? 'same'
        : compareBatch([stored], baseOffset, batch.bytes, source)
      if (comparison === 'different') continue
      this.#found.set(batch, { baseOffset, endOffset, isDuplicate: true })
      const fields = { ...this.#target, producer: header.producerId(stored, 0), offset: baseOffset }
      if (comparison === 'gone') telemetry.log('warn', UNCOMPARED, fields)
    }
  }
}

const identityOf = (batchView: Uint8Array): string =>
  [header.producerId, header.producerEpoch, header.baseSequence]
    .map((of) => of(batchView, 0))
    .join()

/** The append reports a partition that does not exist. */
function nullIfRefused(error: unknown): null {
  if (error instanceof KafkaError && !isTransient(error)) return null
  throw error
}
