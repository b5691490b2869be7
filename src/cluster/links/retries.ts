// The identity by which a repeated request finds its original in any cluster. A gateway hashes a
// client's key and a topic's retry id into a producer id (edge/produce/exactly-once.ts). Mirrors
// have the producer state of their source, so they must have its retry id too.
//
// A topic has one retry id at a time. It is the topic's own id, unless a link or a restore has
// passed one on. Commit 72061b47 passed none on, so the topics that it has promoted keep their own.
import { ZERO_UUID } from '../../wire/schema.ts'
import { allowsHistory } from '../decide/features.ts'
import type { ClusterImage } from '../image.ts'
import { rewindsOf } from '../rewinds.ts'
import { isCopy, roleOf, type Role } from './state.ts'

/** Whether every broker knows retry ids, and copies the keys of HTTP transactions. */
export const followsRetries = (image: ClusterImage, finalizesFeatures: boolean): boolean =>
  allowsHistory(image, finalizesFeatures)

/** The retry id that a topic of this role has from another cluster. Old Kafka topics have no id. */
export function inheritedRetryId(role: Role | undefined): string | undefined {
  const id = isCopy(role) ? (role?.sourceRetryId ?? role?.sourceId) : role?.retryId
  return id === '' || id === ZERO_UUID ? undefined : id
}

/** The inherited retry id that a topic uses now, or will use once it is writable. */
export const retryIdOf = (
  image: ClusterImage,
  role: Role | undefined,
  finalizesFeatures: boolean,
): string | undefined =>
  isCopy(role) && !followsRetries(image, finalizesFeatures) ? undefined : inheritedRetryId(role)

/** The generation of a write that begins now. A mirror takes none before its next one. */
export function writeGeneration(image: ClusterImage, topic: string): number {
  const role = roleOf(image, image.topicByName(topic)?.id ?? '')
  return (role?.generation ?? 0) + Number(isCopy(role))
}

interface Write {
  readonly topic: string
  readonly partition: number
  readonly baseOffset: number
  readonly generation: number
}

/** Whether a reversal may have truncated this cluster's write. No level or setting changes that. */
export function mayBeTruncated(image: ClusterImage, write: Write): boolean {
  const id = image.topicByName(write.topic)?.id ?? ''
  const role = roleOf(image, id)
  if (role === undefined || write.generation >= role.generation) return false
  // Commit 72061b47 gives its writes no generation, and may still write to a topic that was
  // promoted without a retry id. There the offset tells, unless that commit has run the link.
  const begin = role.sourceRetryId === undefined ? 0 : (role.parting?.nexts[write.partition] ?? 0)
  if (inheritedRetryId(role) === undefined && write.baseOffset >= begin) return false
  return role.originalId !== id || rewindsOf(image, id, write.partition).length > 0
}
