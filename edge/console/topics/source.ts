// Loads topics from the admin routes. Those need a broker and refuse browser tokens, so it falls
// back to `/v1/topics`, which a gateway also serves from its bucket. That knows less.
import type * as types from '../../../src/ports/admin/topics.ts'
import type { Bounds, TopicInfo } from '../../../src/ports/upstream.ts'
import { api, ApiError, url } from '../app/api.ts'

/** Why an answer lacks the admin routes' details, or null if it has them. */
export type Limit = 'no-broker' | 'brokers-away' | 'older-brokers' | 'token' | null

/** An answer with its limit. */
export type Limited<T> = T & { readonly limit: Limit }

function limitOf(error: unknown): Limit {
  if (!(error instanceof ApiError)) return null
  if (error.status === 501) return error.type === 'needs-broker' ? 'no-broker' : 'older-brokers'
  // A refusal by the ACLs names its Kafka error.
  if (error.status === 403 && error.problem['kafkaError'] === undefined) return 'token'
  return error.status === 503 ? 'brokers-away' : null
}

async function either<T>(full: Promise<T>, plain: () => Promise<T>): Promise<Limited<T>> {
  try {
    return { ...(await full), limit: null }
  } catch (error) {
    const limit = limitOf(error)
    if (limit === null) throw error
    return { ...(await plain()), limit }
  }
}

const summaryOf = ({ name, partitions, replicas = 1 }: TopicInfo): types.TopicSummary => {
  return {
    name,
    partitions,
    replicas,
    offline: 0,
    underReplicated: 0,
    retention: null,
    usage: null,
  }
}

/** Loads a page of topics. */
export const loadTopics = (
  query: types.TopicQuery,
  signal: AbortSignal,
): Promise<Limited<types.TopicList>> =>
  either(api<types.TopicList>('/v1/admin/topics', { query: { ...query }, signal }), async () => {
    const { filter, sort, descending, offset, limit } = query
    const all = await api<TopicInfo[]>('/v1/topics', { signal })
    const topics = all.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()))
    if (sort === 'partitions') topics.sort((a, b) => a.partitions - b.partitions)
    if (descending) topics.reverse()
    const page = topics.slice(offset, offset + limit)
    return { total: topics.length, topics: page.map(summaryOf), missing: [] }
  })

/** A topic. With a limit it has its changed settings, and its rights allow no change. */
export type Topic = Limited<types.TopicDetail & Partial<Pick<TopicInfo, 'settings' | 'placement'>>>

/** Loads one topic. */
export const loadTopic = (name: string, signal: AbortSignal): Promise<Topic> =>
  either(api<types.TopicDetail>(url`/v1/admin/topics/${name}`, { signal }), async () => {
    const topic = await api<TopicInfo>(url`/v1/topics/${name}`, { signal })
    const may = { read: true, write: true, grow: false, configure: false, delete: false }
    return { ...topic, ...summaryOf(topic), may, missing: [] }
  })

function offsetsOf(bounds: Bounds): types.PartitionOffsets {
  const { start, end, localStart = start, isArchiveEnd = false } = bounds
  const diskStart = isArchiveEnd ? end : Math.min(localStart, end)
  return { start, diskStart, bucketEnd: diskStart, stable: end, end }
}

/** Loads a page of a topic's partitions. With a limit, each takes a request. */
export async function loadPartitions(
  { name, partitions: total, placement, limit }: Topic,
  paging: types.Paging,
  signal: AbortSignal,
): Promise<types.PartitionList> {
  if (limit === null)
    return api(url`/v1/admin/topics/${name}/partitions`, { query: { ...paging }, signal })
  const length = Math.max(0, Math.min(paging.limit, total - paging.offset))
  const loading = Array.from({ length }, async (_, at) => {
    const partition = paging.offset + at
    const path = url`/v1/topics/${name}/partitions/${partition}`
    const offsets = await api<Bounds>(path, { signal }).then(offsetsOf, (error: unknown) => {
      if (error instanceof ApiError && error.status === 503) return null
      throw error
    })
    return { partition, leader: null, replicas: [], isr: [], ...placement?.[partition], offsets }
  })
  const partitions = await Promise.all(loading)
  return { total, partitions, groups: [], hasMoreGroups: false, missing: [] }
}
