// Lists groups or transactions across their coordinators, which lead the partitions of an internal
// topic. A list asks each of them once, and reports an unavailable one instead of waiting for it.
import type { AdminCall, Task } from '../../../../broker/http-admin/call.ts'
import { partitionFor } from '../../../../coordinator/hash.ts'
import type { Place } from '../../../../ports/upstream.ts'
import type { Gathered } from '../../ports/admin.ts'
import { LISTED_MAX, type Part } from './part.ts'

/** Joins the parts of a list. An item that is moving to another broker may appear twice. */
export async function gather<Input, Item>(
  call: AdminCall,
  topic: string,
  task: Task<Input, Part<Item>>,
  input: Input,
): Promise<Omit<Gathered, 'total'> & { readonly items: Item[] }> {
  const shards = [...(call.broker.api.image().topicByName(topic)?.partitions.values() ?? [])]
  const leaders = shards.map(({ leader }) => leader).filter((id) => id >= 0)
  const { answers, missing } = await call.everywhere(task, input, leaders)
  const parts = [...answers.values()]
  return {
    items: parts.flatMap(({ items }) => items),
    missing,
    isPartial: new Set(parts.flatMap(({ searched }) => searched)).size < shards.length,
    isCut: parts.some(({ items }) => items.length >= LISTED_MAX),
  }
}

/** Returns the partition whose leader coordinates a key, or null if the topic was never needed. */
export async function placeOf(
  { broker }: AdminCall,
  topic: string,
  key: string,
): Promise<Place | null> {
  if (broker.api.image().topicByName(topic) === undefined) await broker.log.fresh.catchUp()
  const count = broker.api.image().topicByName(topic)?.partitions.size
  return count === undefined ? null : { topic, partition: partitionFor(key, count) }
}
