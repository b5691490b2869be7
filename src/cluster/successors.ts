// A restore gives a new id to each topic that comes back empty, and records that in a property.
// Gateways and clients may still hold the former id: in the intake, or in the context of a key.
// A topic that is deleted and created again succeeds nothing.
import { PROPERTY_OWNER, type ClusterImage, type ConfigMap } from './image.ts'

/** Starts the name of the property that gives a topic's id after restores have replaced it. */
export const SUCCESSOR_PROPERTY = 'successor/'

/** The present id of a topic. */
export const presentId = (image: ClusterImage, topicId: string): string =>
  image.property(SUCCESSOR_PROPERTY + topicId) ?? topicId

/** The former ids by present id, for each set of properties that was asked. */
const INDEXES = new WeakMap<ConfigMap, Map<string, string[]>>()

/** The ids that a topic had before restores. */
export function formerIds(image: ClusterImage, topicId: string): readonly string[] {
  const properties = image.brokerConfigs(PROPERTY_OWNER)
  let index = INDEXES.get(properties)
  if (index === undefined) {
    INDEXES.set(properties, (index = new Map<string, string[]>()))
    for (const [name, id] of properties) {
      if (name.startsWith(SUCCESSOR_PROPERTY))
        index.set(id, [...(index.get(id) ?? []), name.slice(SUCCESSOR_PROPERTY.length)])
    }
  }
  return index.get(topicId) ?? []
}
