// The messages about offline objects. An offline object is neither damaged nor missing: it needs a
// thaw, which takes hours. Each message says what to thaw, as exactly as its caller knows.
import { BarredError, isOffline } from '../base/errors.ts'
import type { Offset } from '../base/units.ts'
import type { ObjectStore } from '../ports/object-store.ts'
import type { ArchiveIdentity } from './keys.ts'

/** A partition, with its topic's name if the caller has it. */
export type NamedIdentity = ArchiveIdentity & { readonly topicName?: string }

/** Offline segments of one partition. Online ones may lie between them. */
export interface OfflineRange {
  readonly base: Offset
  readonly end: Offset
  readonly segments?: number
}

/** An object other than a segment is offline, such as a head or a page. */
export class FrozenError extends BarredError {}

/** Whether an object may be offline. Everything else must stay readable. */
export const isSegmentKey = (key: string): boolean => key.includes('/seg/')

/**
 * Whether a log may go on without the producer state of its last segment, because that is offline.
 * It then cannot recognise a repeated batch, but no open transaction is forgotten.
 */
export const mayDoWithout = (
  { stable, end }: Record<'stable' | 'end', Offset>,
  error: unknown,
): boolean => isOffline(error) && stable === end

/** Returns `range` with one more segment. */
export const withOffline = (range: OfflineRange | null, entry: OfflineRange): OfflineRange => ({
  base: range === null || entry.base < range.base ? entry.base : range.base,
  end: range === null || entry.end > range.end ? entry.end : range.end,
  segments: (range?.segments ?? 0) + 1,
})

/**
 * Says which records are offline, and how to thaw them. A range without a count is only the first
 * that a reader has met. Each thaw takes hours, so its remedy covers all that follows.
 */
export function offlineText(identity: NamedIdentity, range: OfflineRange): string {
  const { topicName: topic = 'TOPIC', partition } = identity
  const { base, end, segments = 1 } = range
  const which = segments === 1 ? 'one segment with' : `${segments} segments among`
  const remedy =
    range.segments === undefined
      ? `'stratalog tier thaw ${topic} --partition ${partition} --from ${base} --store URL'. ` +
        'Add --to to thaw less, or drop --partition and --from to thaw the whole topic'
      : `'stratalog tier thaw ${topic} --partition ${partition} --from ${base} --to ${end} ` +
        `--store URL', or thaw a wider range`
  return (
    `${which} offsets ${base}-${end - 1} of ${topic}-${partition} ` +
    `${segments === 1 ? 'is' : 'are'} offline; run ${remedy}`
  )
}

/** The error for a read of offline segments. Its gist is the same for a whole topic. */
export function offlineError(
  { store, identity, entry }: OfflinePlace,
  cause?: unknown,
): BarredError {
  const { url = store.traits.url } = isOffline(cause) ? cause : {}
  const message = `Cannot read ${url}: ${offlineText(identity, entry)}`
  return new BarredError('offline', message, cause, `${identity.topicName} is offline`)
}

interface OfflinePlace {
  readonly store: ObjectStore
  readonly identity: NamedIdentity
  readonly entry: OfflineRange
}

/** Returns a handler that rethrows the error of a segment's read, with its range if offline. */
export const explainSegment =
  (place: OfflinePlace) =>
  (error: unknown): never => {
    throw isOffline(error) ? offlineError(place, error) : error
  }

/** Returns a handler that rethrows the error of any object's read, with the remedy if offline. */
export const explainObject =
  ({ traits }: ObjectStore, key: string) =>
  (error: unknown): never => {
    if (!isOffline(error)) throw error
    const isSegment = isSegmentKey(key)
    const gist = isSegment
      ? "it is offline; run 'stratalog tier thaw TOPIC --store URL'"
      : 'it is offline, but only segments may be; limit the lifecycle rule that has moved it to ' +
        "segments, and run 'stratalog tier thaw --store URL'"
    const message = `Cannot read ${traits.url}/${key}: ${gist}`
    throw new (isSegment ? BarredError : FrozenError)('offline', message, error, gist)
  }
