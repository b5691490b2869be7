// The metadata of pushes (src/services/push), and the controller's decision on it. Each push has a
// definition, which snapshots take to the bucket, and a secret, which they leave out. A push names
// its topic, so it goes on when a restore or a user makes that topic anew.
import { ErrorCode } from '../base/error-codes.ts'
import { KafkaError } from '../base/errors.ts'
import type { PushDefinition } from '../services/push/ports/pushes.ts'
import { BROKER_GROUP_PREFIX } from '../services/queues/ports/queues.ts'
import { HISTORY_LEVEL, TABLE_FEATURE, firstUseFault, hasLevel } from './decide/features.ts'
import { atomic, nextStamp, retiredStampRecords, type Decision } from './decision.ts'
import type { ClusterImage, TopicImage } from './image.ts'
import { topicsAmong, valueRecord, valuesOf } from './json-values.ts'
import { roleOf } from './links/state.ts'
import type { MetadataRecord } from './records.ts'

/** The prefix of the owner of a push, and of its secret. The push's name follows it. */
export const PUSHES = 'pushes/'

/** The prefix of a push's queue group. It is the same in every cluster, so links can copy it. */
export const PUSH_GROUPS: string = `${BROKER_GROUP_PREFIX}push.`

/** Maximum number of pushes. Each keeps a receive open. */
export const PUSHES_MAX = 5000

/** An addition that is repeated after so many others counts twice. */
const ADDITIONS_MAX = 32

/** An older broker would neither keep the order of keys, nor keep clients out of the group. */
const FEATURE = { ...TABLE_FEATURE, level: HISTORY_LEVEL }

/** An offset in each partition of one topic. */
export interface Places {
  readonly topicId: string
  readonly offsets: readonly number[]
}

/** A record in one topic. */
export interface Skipped extends At {
  readonly offset: number
}

/** A push with the members that only brokers see. */
export interface StoredPush extends PushDefinition {
  /** Where it begins in each partition, for as long as its group has no state there. */
  readonly start: Places
  /** The earlier records are history or are replayed, so one that is compacted away is no loss. */
  readonly past: Places
  /** The loss of all earlier records is counted in `lost`, or a `drop` has cleared it. */
  readonly cleared: Places
  /** The ids of the latest additions to `lost`, which a leader repeats after a timeout. */
  readonly additions?: readonly string[]
  /** The records that users have given up. Each becomes a dead job, until a replay after that. */
  readonly skipped?: readonly Skipped[]
  /** Why the author's login has ended. It stays so even if that user is admitted again. */
  readonly ended: string | null
}

/** The push of a name. The object keeps its identity until the push changes. */
export const pushOf = (image: ClusterImage, name: string): StoredPush | undefined =>
  valuesOf<StoredPush>(image, PUSHES + name).get('push')

/** All pushes, by name. */
export const pushesOf = (image: ClusterImage): StoredPush[] =>
  topicsAmong([...image.state.brokerConfigs.keys()], PUSHES)
    .sort()
    .flatMap((name) => pushOf(image, name) ?? [])

interface At {
  readonly topicId: string
  readonly partition: number
}

/** The offset in one partition. It is 0 in a later one, and in a topic that was made anew. */
export const offsetIn = ({ topicId, offsets }: Places, at: At): number =>
  (topicId === at.topicId ? offsets[at.partition] : 0) ?? 0

type Floor = At & { readonly floor: number }

function raised(places: Places, { floor, ...at }: Floor): Places {
  const length = Math.max(places.offsets.length, at.partition + 1)
  const offsets = Array.from({ length }, (_, partition) =>
    Math.max(offsetIn(places, { ...at, partition }), partition === at.partition ? floor : 0),
  )
  return { topicId: at.topicId, offsets }
}

/** Where a push begins. */
export const firstOf = ({ start }: StoredPush, at: At): number => offsetIn(start, at)

/** Throws UNSUPPORTED_VERSION unless all brokers know pushes. */
export function checkLevel(image: ClusterImage, finalizesFeatures: boolean): void {
  if (hasLevel(image, FEATURE.level)) return
  const fault = firstUseFault(image, FEATURE, finalizesFeatures)
  if (fault !== null) throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `Cannot push: ${fault}.`)
}

/** A number of lost offsets, or null if it is unknown. */
export type Lost = StoredPush['lost']

/** Adds two losses. */
export const bothLost = (a: Lost, b: Lost): Lost => (a === null || b === null ? null : a + b)

/** A deleted topic takes its records and its pushes' progress along, so none can count the loss. */
export function pushRemovalRecords(
  image: ClusterImage,
  { id, name }: TopicImage,
  pushes: readonly StoredPush[],
): MetadataRecord[] {
  if ((roleOf(image, id)?.state ?? 'writable') !== 'writable') return []
  return pushes
    .filter(({ topic }) => topic === name)
    .map((push) => valueRecord(PUSHES + push.name, 'push', { ...push, lost: null }))
}

/**
 * Adds to a push's loss, clears the loss if it is still `seen`, or replaces the push if it still
 * has `revision`. 0 means none.
 */
export type PushUpdate = { readonly name: string } & (
  | { readonly id: string; readonly lost: Lost; readonly counted: Floor | null }
  | { readonly seen: Lost; readonly cleared: Places }
  | { readonly revision: number; readonly push: StoredPush | null; readonly secret?: string }
)

/** Returns the push as it is stored. Throws OPERATION_NOT_ATTEMPTED if the update is outdated. */
export function alterPush(
  image: ClusterImage,
  finalizesFeatures: boolean,
  update: PushUpdate,
): Decision<StoredPush | null> {
  const owner = PUSHES + update.name
  const known = pushOf(image, update.name)
  const stored = (push: StoredPush | null, ...more: MetadataRecord[]) => {
    return { entries: atomic([...more, valueRecord(owner, 'push', push)]), result: push }
  }
  if (!('revision' in update)) {
    if (known === undefined) return { entries: [], result: null }
    if ('lost' in update) {
      if (known.additions?.includes(update.id) === true) return { entries: [], result: known }
      const additions = [update.id, ...(known.additions ?? [])].slice(0, ADDITIONS_MAX)
      const cleared = update.counted ? raised(known.cleared, update.counted) : known.cleared
      return stored({ ...known, additions, cleared, lost: bothLost(known.lost, update.lost) })
    }
    const { seen, cleared } = update
    return stored({ ...known, cleared, lost: known.lost === seen ? 0 : known.lost })
  }
  const { revision, push, secret } = update
  if (revision !== (known?.revision ?? 0))
    throw new KafkaError(ErrorCode.OPERATION_NOT_ATTEMPTED, 'The push has just changed: try again.')
  if (push === null) {
    const removal = { kind: 'secret', name: owner, value: null } as const
    return stored(null, removal, ...retiredStampRecords(image, revision))
  }
  if (known === undefined && pushesOf(image).length >= PUSHES_MAX)
    throw new KafkaError(ErrorCode.POLICY_VIOLATION, `A cluster has at most ${PUSHES_MAX} pushes.`)
  checkLevel(image, finalizesFeatures)
  const records: MetadataRecord[] = hasLevel(image, FEATURE.level) ? [] : [FEATURE]
  if (secret !== undefined) records.push({ kind: 'secret', name: owner, value: secret })
  const { lost, cleared, additions = [] } = known ?? push
  const losses = { lost, cleared, additions }
  return stored({ ...push, revision: nextStamp(image, revision), ...losses }, ...records)
}
