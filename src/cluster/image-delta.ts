// The difference between two images. Subscribers get the same delta whether the newer image came
// from log entries or from a snapshot. Images derived from each other share their unchanged nodes,
// so the cost is proportional to the change. A snapshot shares nothing and is compared by value.
import type { ClusterImage, ConfigMap, PartitionImage, TopicImage } from './image.ts'
import { NO_CONFIGS, PROPERTY_OWNER } from './image.ts'
import type { MapKey } from './persistent-map.ts'
import { PersistentMap } from './persistent-map.ts'
import { isScopedId } from './scopes.ts'

/** The changes from `before` to `image`. */
export interface ImageDelta {
  readonly before: ClusterImage
  readonly image: ClusterImage
  /** The deleted topics, as `before` has them. */
  readonly removedTopics: readonly TopicImage[]
  /** The new and changed partitions. */
  readonly partitions: readonly { readonly topicId: string; readonly index: number }[]
  /** Ids of the topics whose settings changed, including new topics that have settings. */
  readonly topicConfigs: readonly string[]
  /** Ids of the new, changed and removed brokers. */
  readonly brokers: readonly number[]
  /** Whether any dynamic broker setting changed. */
  readonly brokerConfigs: boolean
  /** The `scopedId` of each group, subscription and address whose settings changed. */
  readonly scopedConfigs: readonly string[]
}

const NO_PARTITIONS = PersistentMap.empty<number, PartitionImage>()

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null

/** Compares primitives, arrays and plain objects by value. */
export const deepEqual = (a: unknown, b: unknown): boolean => {
  if (a === b) return true
  if (!isObject(a) || !isObject(b)) return false
  const keys = Object.keys(a)
  return keys.length === Object.keys(b).length && keys.every((key) => deepEqual(a[key], b[key]))
}

const sameConfigs = (a: ConfigMap, b: ConfigMap): boolean =>
  a === b || (a.size === b.size && [...a].every(([name, value]) => b.get(name) === value))

const changedKeys = <K extends MapKey, V>(
  before: PersistentMap<K, V>,
  after: PersistentMap<K, V>,
): K[] =>
  after.keysChangedSince(before).filter((key) => !deepEqual(before.get(key), after.get(key)))

/** Computes the changes from `before` to `image`. */
export const imageDelta = (before: ClusterImage, image: ClusterImage): ImageDelta => {
  const removedTopics: TopicImage[] = []
  const partitions: { topicId: string; index: number }[] = []
  const topicConfigs: string[] = []
  for (const topicId of image.state.topics.keysChangedSince(before.state.topics)) {
    const old = before.topicById(topicId)
    const topic = image.topicById(topicId)
    if (topic === undefined) {
      if (old !== undefined) removedTopics.push(old)
      continue
    }
    if (!sameConfigs(old?.configs ?? NO_CONFIGS, topic.configs)) topicConfigs.push(topicId)
    const indexes = changedKeys(old?.partitions ?? NO_PARTITIONS, topic.partitions)
    for (const index of indexes.sort((a, b) => a - b)) partitions.push({ topicId, index })
  }
  const brokers = changedKeys(before.state.brokers, image.state.brokers)
  const owners = image.state.brokerConfigs
    .keysChangedSince(before.state.brokerConfigs)
    .filter((id) => !sameConfigs(before.brokerConfigs(id), image.brokerConfigs(id)))
  const brokerConfigs = owners.some((id) => id !== PROPERTY_OWNER && !isScopedId(id))
  const scopedConfigs = owners.filter(isScopedId)
  return {
    before,
    image,
    removedTopics,
    partitions,
    topicConfigs,
    brokers,
    brokerConfigs,
    scopedConfigs,
  }
}
