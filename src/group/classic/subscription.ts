// Parses the subscriptions and assignments of the "consumer" protocol type. Version 0 is a prefix
// of all later versions, so only that part is read. The coordinator uses the subscribed topics only
// to decide which offsets may expire or be deleted.
import { FormatError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'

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

/** One topic with its partitions, as an assignment lists them. */
export interface AssignedTopic {
  readonly topic: string
  readonly partitions: readonly number[]
}

/** Parses a consumer's assignment for display. Throws FormatError on malformed input. */
export function assignedPartitions(assignment: Uint8Array): readonly AssignedTopic[] {
  if (assignment.length === 0) return []
  const reader = new Reader(assignment)
  reader.int16()
  const count = reader.int32()
  if (count < 0 || count * 6 > reader.left) throw new FormatError('An assignment has a bad count')
  const topics: AssignedTopic[] = []
  for (let i = 0; i < count; i++) {
    const topic = reader.text(reader.int16())
    const size = reader.int32()
    if (size < 0 || size * 4 > reader.left) throw new FormatError('An assignment has a bad count')
    topics.push({ topic, partitions: Array.from({ length: size }, () => reader.int32()) })
  }
  return topics
}
