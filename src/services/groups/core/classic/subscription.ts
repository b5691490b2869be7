// Parses subscriptions, the member metadata of the "consumer" protocol type. Version 0 is a prefix
// of all later versions, so only that part is read. The coordinator uses the subscribed topics only
// to decide which offsets may expire or be deleted.
import { Reader } from '../../../../base/reader.ts'

/** The protocol type whose metadata this module understands. */
export const CONSUMER_PROTOCOL_TYPE = 'consumer'

const TOPICS_MAX = 1_000_000

/** Returns a subscription's topics, or null if the bytes are not a valid subscription. */
export function subscribedTopics(metadata: Uint8Array): readonly string[] | null {
  // Other formats are common here, so check bounds explicitly instead of catching errors.
  const reader = new Reader(metadata)
  if (reader.left < 6) return null
  if (reader.int16() < 0) return null
  const count = reader.int32()
  if (count < 0 || count > TOPICS_MAX || count * 2 > reader.left) return null
  const topics: string[] = []
  for (let i = 0; i < count; i++) {
    if (reader.left < 2) return null
    const length = reader.int16()
    if (length < 0 || length > reader.left) return null
    topics.push(reader.text(length))
  }
  return topics
}

/** Returns the topics of all subscriptions, or null if any of them cannot be parsed. */
export function unionOfTopics(subscriptions: Iterable<Uint8Array>): ReadonlySet<string> | null {
  const union = new Set<string>()
  for (const subscription of subscriptions) {
    const topics = subscribedTopics(subscription)
    if (topics === null) return null
    for (const topic of topics) union.add(topic)
  }
  return union
}
