// A restore gives a new id to each topic that comes back empty, and records that in a property.
// Gateways and clients may still hold the former id: in the intake, or in the context of a key.
// A topic that is deleted and created again succeeds nothing.
import { PROPERTY_OWNER, type ClusterImage } from '../../cluster/image.ts'

/** Starts the name of the property that gives a topic's id after restores have replaced it. */
export const SUCCESSOR_PROPERTY = 'successor/'

/** The present id of a topic. */
export const presentId = (image: ClusterImage, topicId: string): string =>
  image.property(SUCCESSOR_PROPERTY + topicId) ?? topicId

/** The ids that a topic had before restores. */
export function* formerIds(image: ClusterImage, topicId: string): Generator<string, void> {
  for (const [name, value] of image.brokerConfigs(PROPERTY_OWNER)) {
    if (value === topicId && name.startsWith(SUCCESSOR_PROPERTY))
      yield name.slice(SUCCESSOR_PROPERTY.length)
  }
}
