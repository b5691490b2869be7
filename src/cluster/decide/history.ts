// The metadata's side of a bucket's history; tier/bucket/history-mark.ts has the bucket's. It holds
// the cluster's recent marks, and names the stores in which another history has gone further.
//
// An operator can adopt such a bucket. Each partition then gets an epoch above those of the other
// history, and a fork: it continues after the bucket's end, as after a loss.
//
// A restore begins a history on one broker. The metadata then lists what has to grow back.
import { crc32c } from '../../base/crc32c.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ChainEntry } from '../../tier/bucket/history-mark.ts'
import type { Decision } from '../decision.ts'
import { PROPERTY_OWNER, type ClusterImage, type ConfigMap } from '../image.ts'
import { valueRecord } from '../json-values.ts'
import { PRODUCER_ID_FLOOR } from '../links/state.ts'
import type { MetadataRecord } from '../records.ts'
import { HISTORY_LEVEL, TABLE_FEATURE, firstUseFault, hasLevel } from './features.ts'

// A bucket's snapshots omit the properties with this prefix.
const CHAIN = 'history.chain.'
const AHEAD = 'history.ahead.'
const FORKS = 'forks/'
const FEATURE = { ...TABLE_FEATURE, level: HISTORY_LEVEL }
/** The other history has given out producer ids too. */
const PRODUCER_IDS_SKIPPED = 2 ** 32

/** Tells the operator what to do about a bucket that is ahead. */
export const AHEAD_ADVICE: string =
  'If this is a copy or a backup of a disk, stop it or give it another --store. To go on from ' +
  'this disk, stop the other cluster and see "stratalog tier adopt --bootstrap HOST:PORT --dry-run"'

/** The name of the property with the marks of a chain. */
export const chainProperty = (chain: string): string => CHAIN + chain

/** Decodes the value of a `chainProperty`. */
export const entriesIn = (value?: string | null): readonly ChainEntry[] =>
  JSON.parse(value ?? '[]') as ChainEntry[]

/** The entries of all chains. */
export const allEntriesIn = (image: ClusterImage): ChainEntry[] =>
  [...image.brokerConfigs(PROPERTY_OWNER)].flatMap(([name, value]) =>
    name.startsWith(CHAIN) ? entriesIn(value) : [],
  )

/** A store of a broker. `mark` is `CHAIN:SEQUENCE`, once the broker has been admitted to it. */
export interface MarkedStore {
  readonly name: string
  readonly store: { readonly traits: { readonly url: string } }
  readonly mark?: string
}

/** Returns `ChainEntry.store`. */
export const storeIdOf = ({ name, store }: MarkedStore): number =>
  crc32c(new TextEncoder().encode(`${name} ${store.traits.url}`))

/** Bounds the header that lists them. */
const RETIRED_MAX = 16
const lastStores = new WeakMap<object, readonly (readonly [string, number | undefined])[]>()

/**
 * The chains of the buckets that the cluster has left, and whose intake it no longer drains. There
 * are none until the broker knows the chain of each of its stores, because a copy continues one.
 */
export function retiredChains(image: ClusterImage, stores: readonly MarkedStore[]): string[] {
  if (!stores.every(({ mark }) => mark)) return []
  const properties = image.brokerConfigs(PROPERTY_OWNER)
  const chains =
    lastStores.get(properties) ??
    [...properties]
      .filter(([name]) => name.startsWith(CHAIN))
      .map(([name, value]) => [name.slice(CHAIN.length), entriesIn(value).at(-1)?.store] as const)
  lastStores.set(properties, chains)
  // A store whose mark was lost has a chain that is newer than this broker's admission.
  const isUsed = ([chain, id]: (typeof chains)[number]): boolean =>
    stores.some((one) => one.mark?.startsWith(`${chain}:`) === true || storeIdOf(one) === id)
  return chains.flatMap((one) => (isUsed(one) ? [] : one[0])).slice(-RETIRED_MAX)
}

/** The name of the property that exists while a store is ahead of the cluster. */
export const aheadProperty = (store: string): string => AHEAD + store

const aheadStores = new WeakMap<object, readonly string[]>()

/** The names of the stores that are ahead. */
export function storesAhead(image: ClusterImage): readonly string[] {
  const properties = image.brokerConfigs(PROPERTY_OWNER)
  const names =
    aheadStores.get(properties) ??
    [...properties.keys()].flatMap((name) =>
      name.startsWith(AHEAD) ? name.slice(AHEAD.length) : [],
    )
  aheadStores.set(properties, names)
  return names
}

/** Whether `other` has opened an epoch that `own` has not reached. */
export const hasLaterEpoch = (other: ClusterImage, own: ClusterImage): boolean =>
  [...other.allTopics()].some(({ id, partitions }) =>
    [...partitions.values()].some(
      ({ index, leaderEpoch }) => leaderEpoch > (own.partition(id, index)?.leaderEpoch ?? Infinity),
    ),
  )

/** A log that has not reached this epoch must continue after its bucket's end. -1 if none. */
export const forkEpochOf = (image: ClusterImage, topicId: string, index: number): number =>
  Number(image.brokerConfigs(FORKS + topicId).get(String(index)) ?? -1)

/** Removes the forks of a deleted topic. */
export const forkRemovalRecords = (image: ClusterImage, topicId: string): MetadataRecord[] =>
  Array.from(image.brokerConfigs(FORKS + topicId).keys(), (name) =>
    valueRecord(FORKS + topicId, name, null),
  )

/** The owner of the records of `regrowthOf`. */
export const REGROWTH = 'restore/regrowth'
/** The entry of `regrowthOf` with the number of brokers that must register before any serves. */
export const FOUNDERS = 'founders'

/** The replicas that each restored topic needs before it takes writes, by topic id. */
export const regrowthOf = (image: ClusterImage): ConfigMap => image.brokerConfigs(REGROWTH)

/** A partition that another history has written to the bucket. */
export interface Adopted {
  readonly topicId: string
  readonly index: number
  /** The highest leader epoch in the bucket. */
  readonly epoch: number
}

/** Lets partitions continue the archives of another history. */
export function adoptArchives(
  image: ClusterImage,
  finalizesFeatures: boolean,
  items: readonly Adopted[],
): Decision<null> {
  const isReady = hasLevel(image, HISTORY_LEVEL)
  const fault = isReady ? null : firstUseFault(image, FEATURE, finalizesFeatures)
  if (fault !== null)
    throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `Cannot adopt the bucket: ${fault}.`)
  const next = image.state.nextProducerId + PRODUCER_IDS_SKIPPED
  const first: MetadataRecord[] = [
    ...(isReady ? [] : [FEATURE]),
    { kind: 'producerIds', brokerId: -1, brokerEpoch: -1, next },
    valueRecord(PROPERTY_OWNER, PRODUCER_ID_FLOOR, next),
  ]
  const epochs = items.flatMap(({ topicId, index, epoch }): MetadataRecord[][] => {
    const partition = image.partition(topicId, index)
    if (partition === undefined) return []
    const { leader, leaderBrokerEpoch } = partition
    // The leader of the very next epoch would skip the seal, which notices the fork.
    const leaderEpoch = Math.max(partition.leaderEpoch, epoch) + 2
    const open = { topicId, index, leader, leaderEpoch, leaderBrokerEpoch, acceptsLoss: false }
    const fork = valueRecord(FORKS + topicId, String(index), leaderEpoch)
    return [[fork, { kind: 'openEpoch', ...open, copyset: null, quorum: null }]]
  })
  return { entries: [first, ...epochs], result: null }
}
