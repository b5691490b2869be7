// Decides whether a partition without a manifest is empty, or archived in a store that this gateway
// lacks. Brokers leave a read hint in every store that names the primary. Until they have, and in
// buckets of older versions, the topic's `tier.stores` decides.
import { FormatError, OperatingError } from '../../src/base/errors.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { TopicInfo } from '../../src/ports/upstream.ts'
import { topicPrefix } from '../../src/tier/keys.ts'
import { decodeHint, hintKey, type ReadHint } from '../../src/tier/read-hint.ts'

/**
 * A request for many partitions reads the hints of the first ones only, which stand for the topic.
 * One more request for each empty partition would exceed a Worker's subrequest limit.
 */
const HINTED_PARTITIONS = 8

/** The gateway's main store, and the names of all its stores. */
export interface OwnStores {
  readonly store: ObjectStore
  readonly names: readonly string[]
  readonly crypto: Crypto
}

/** Throws `retry` if the partition, which has no manifest here, may have one in another store. */
export async function checkNotElsewhere(
  own: OwnStores,
  topic: TopicInfo,
  { partition, isSingle }: { readonly partition: number; readonly isSingle: boolean },
): Promise<void> {
  const isHinted = isSingle || partition < HINTED_PARTITIONS
  const hint = isHinted ? await readHint(own, topic.name, partition) : null
  const other = (hint?.topicId === topic.id ? hint.elsewhere : null) ?? (await listed(own, topic))
  if (other === null) return
  throw new OperatingError(
    'retry',
    `Partition ${partition} of ${topic.name} is archived in the store '${other}', which this ` +
      `gateway does not read: give it --mirror ${other}=URL, or ask a broker`,
  )
}

async function readHint(
  { store, crypto }: OwnStores,
  topic: string,
  partition: number,
): Promise<ReadHint | null> {
  const found = await store.get(hintKey(crypto, topic, partition))
  try {
    return found && decodeHint(crypto, found.bytes)
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}

/** Returns the topic's configured primary store, unless the gateway reads it. */
async function listed({ store, names }: OwnStores, topic: TopicInfo): Promise<string | null> {
  const primary = topic.settings['tier.stores']?.split(',')[0]?.trim() ?? ''
  if (primary === '' || names.includes(primary)) return null
  // The gateway's main store may have another name on the brokers.
  const { objects } = await store.list({ prefix: topicPrefix(topic.id), limit: 1 })
  return objects.length > 0 ? null : primary
}
