// The upstream of a standalone gateway. It calls the brokers through the same HTTP routes that
// every gateway serves. Bodies are whole record batches, so no record is decoded in transit.
// Problem responses are thrown as the errors that caused them.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import { isHiddenTopic, validateTopicName } from '../../src/cluster/topic-name.ts'
import type {
  Appended,
  AppendPlace,
  Batches,
  Bounds,
  Call,
  GroupOffset,
  GroupPosition,
  NewTopicInfo,
  Place,
  Placement,
  ReadRequest,
  Span,
  SpanQuery,
  TopicInfo,
  Upstream,
} from '../../src/ports/upstream.ts'
import { isUncommitted } from '../../src/ports/upstream.ts'
import { isIdempotent } from '../../src/record/header.ts'
import { GATEWAY_LIMITS } from '../deps.ts'
import { BATCH_TYPE, JSON_TYPE } from '../media-types.ts'
import { jsonOf, invalidResponse, unsignedOf } from './responses.ts'
import type { Brokers, BrokerRequest } from './brokers.ts'

/** Serves the `Upstream` port from the brokers' HTTP ports. */
export class HttpUpstream implements Upstream {
  readonly #brokers: Brokers

  constructor(brokers: Brokers) {
    this.#brokers = brokers
  }

  async topics(call: Call = {}): Promise<readonly TopicInfo[]> {
    const response = await this.#brokers.send({ method: 'GET', path: '/v1/topics', call })
    const topics: unknown = jsonOf(response)
    if (!Array.isArray(topics)) throw invalidResponse(false)
    return topics.map((topic) => topicOf(topic, false))
  }

  async topic(name: string, call: Call = {}): Promise<TopicInfo | null> {
    if (validateTopicName(name) !== null || isHiddenTopic(name)) return null
    return this.#topic({ method: 'GET', path: topicPath(name), call })
  }

  async autoCreateTopic(name: string, call: Call = {}): Promise<TopicInfo | null> {
    const path = `${topicPath(name)}?auto=true`
    return this.#topic({ method: 'PUT', path, isIdempotent: true, call })
  }

  async #topic(request: BrokerRequest): Promise<TopicInfo | null> {
    try {
      return topicOf(jsonOf(await this.#brokers.send(request)), request.method !== 'GET')
    } catch (error) {
      if (isUnknownTopic(error)) return null
      throw error
    }
  }

  async createTopic(topic: NewTopicInfo, call: Call = {}): Promise<TopicInfo> {
    const { name, ...wanted } = topic
    const response = await this.#brokers.send({
      method: 'PUT',
      path: topicPath(name),
      type: JSON_TYPE,
      body: JSON.stringify(wanted),
      headers: call.headers,
      call,
    })
    if (response.status === 201) return topicOf(jsonOf(response), true)
    throw new KafkaError(ErrorCode.TOPIC_ALREADY_EXISTS, 'The topic already exists')
  }

  async deleteTopic(name: string, call: Call = {}, id?: string): Promise<void> {
    const query = id === undefined ? '' : `?id=${encodeURIComponent(id)}`
    await this.#brokers.send({
      method: 'DELETE',
      path: topicPath(name) + query,
      headers: call.headers,
      call,
    })
  }

  async append(to: AppendPlace, batch: Uint8Array, call: Call = {}): Promise<Appended> {
    const id = to.expectedId === undefined ? '' : `&id=${encodeURIComponent(to.expectedId)}`
    const path = `${topicPath(to.topic)}/records?partition=${to.partition}${id}`
    const request = {
      method: 'POST',
      path,
      type: BATCH_TYPE,
      body: batch,
      place: to,
      call,
    } as const
    const json = jsonOf(await this.#brokers.send({ ...request, isIdempotent: isIdempotent(batch) }))
    return {
      baseOffset: unsignedOf(json['baseOffset'], true),
      endOffset: unsignedOf(json['endOffset'], true),
      isDuplicate: json['duplicate'] === true,
    }
  }

  async read(
    place: Place,
    request: ReadRequest,
    call: Call = {},
    decodes = false,
  ): Promise<Batches> {
    const { readBytesMax, waitMsMax } = GATEWAY_LIMITS
    const maxBytes = Math.max(1, Math.min(request.bytesMax, readBytesMax))
    const waitMs = Math.min(request.waitMs, waitMsMax)
    const format = `batch${decodes ? '&decode=true' : call.marksOrigins ? '&origins=true' : ''}`
    const query = `offset=${request.from}&format=${format}&maxBytes=${maxBytes}`
    const path = `${partitionPath(place)}/records?${query}${isolationOf(call, '&')}`
    const { body, headers } = await this.#brokers.send({ method: 'GET', path, place, waitMs, call })
    return {
      start: unsignedOf(headers.get('stratalog-start-offset')),
      end: unsignedOf(headers.get('stratalog-end-offset')),
      ...(headers.has('stratalog-archive-end') && { isArchiveEnd: true }),
      nextOffset: unsignedOf(headers.get('stratalog-next-offset')),
      parts: body.length === 0 ? [] : [body],
      release: () => undefined,
    }
  }

  async bounds(place: Place, call: Call = {}): Promise<Bounds> {
    const path = partitionPath(place) + isolationOf(call, '?')
    const response = await this.#brokers.send({ method: 'GET', path, place, call })
    const { start, end, localStart, isArchiveEnd } = jsonOf(response)
    return {
      start: unsignedOf(start),
      end: unsignedOf(end),
      ...(localStart !== undefined && { localStart: unsignedOf(localStart) }),
      ...(isArchiveEnd === true && { isArchiveEnd }),
    }
  }

  async offsetAt(place: Place, timestampMs: number, call: Call = {}): Promise<number> {
    const query = `time=${Math.max(0, timestampMs)}${isolationOf(call, '&')}`
    const path = `${partitionPath(place)}/offset?${query}`
    const response = await this.#brokers.send({ method: 'GET', path, place, call })
    return unsignedOf(jsonOf(response)['offset'])
  }

  async spanAt(place: Place, { from, fromMs, toMs }: SpanQuery, call: Call = {}): Promise<Span> {
    const times = (fromMs < 0 ? '' : `&from=${fromMs}`) + (toMs === Infinity ? '' : `&to=${toMs}`)
    // An older broker needs a time, and finds no record of this one without a read.
    const query = `time=${Number.MAX_SAFE_INTEGER}&fromOffset=${from}${times}`
    const path = `${partitionPath(place)}/offset?${query}`
    const { offset, end } = jsonOf(await this.#brokers.send({ method: 'GET', path, place, call }))
    if (end === undefined) return { from, to: Infinity }
    return { from: unsignedOf(offset), to: end === null ? Infinity : unsignedOf(end) }
  }

  async groupOffsets(
    group: string,
    topic: string | null,
    call: Call = {},
  ): Promise<readonly GroupPosition[]> {
    const path = groupPath(group) + (topic === null ? '' : `?topic=${encodeURIComponent(topic)}`)
    const json: unknown = jsonOf(await this.#brokers.send({ method: 'GET', path, call }))
    if (!Array.isArray(json)) throw invalidResponse(false)
    return json.map(positionOf)
  }

  async commitOffsets(
    group: string,
    offsets: readonly GroupOffset[],
    call: Call = {},
  ): Promise<void> {
    const body = JSON.stringify(offsets)
    const request = { method: 'PUT', path: groupPath(group), type: JSON_TYPE, body } as const
    await this.#brokers.send({ ...request, isIdempotent: true, call })
  }
}

/** Returns a topic's path. Validates the name to prevent path traversal. */
function topicPath(name: string): string {
  if (validateTopicName(name) === null) return `/v1/topics/${name}`
  const text = 'A topic name must have 1 to 249 of the characters a-z, A-Z, 0-9, ".", "_", "-"'
  throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, text)
}

const partitionPath = ({ topic, partition }: Place): string =>
  `${topicPath(topic)}/partitions/${partition}`

const isolationOf = (call: Call, separator: string): string =>
  isUncommitted(call) ? `${separator}isolation=read_uncommitted` : ''

/** Returns the path of a group's offsets. URLs resolve "." and ".." even if they are escaped. */
function groupPath(group: string): string {
  if (/^\.{0,2}$/.test(group) || !group.isWellFormed()) {
    const text = 'A group name must be non-empty Unicode text other than "." and ".."'
    throw new KafkaError(ErrorCode.INVALID_GROUP_ID, text)
  }
  return `/v1/groups/${encodeURIComponent(group)}/offsets`
}

const isUnknownTopic = (error: unknown): boolean =>
  error instanceof KafkaError && error.code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

function topicOf(value: unknown, isWrite: boolean): TopicInfo {
  const json = typeof value === 'object' && value !== null ? value : {}
  const fields = json as Readonly<Record<string, unknown>>
  const { id, name, partitions, settings, replicas, placement } = fields
  const { isLinked, originalId, retryId, formerIds, readOnly, rewinds } = fields
  const isTopic = typeof id === 'string' && typeof name === 'string'
  if (!isTopic || typeof settings !== 'object' || settings === null) throw invalidResponse(isWrite)
  const entries = Object.entries(settings).map(([key, text]) => [key, String(text)] as const)
  return {
    id,
    name,
    partitions: unsignedOf(partitions, isWrite),
    settings: Object.fromEntries(entries),
    ...(replicas !== undefined && { replicas: unsignedOf(replicas, isWrite) }),
    // The gateway only passes the placement on to its client.
    ...(Array.isArray(placement) && { placement: placement as Placement[] }),
    ...(isLinked === true && { isLinked }),
    ...(typeof originalId === 'string' && { originalId }),
    ...(typeof retryId === 'string' && { retryId }),
    ...(Array.isArray(formerIds) && { formerIds: formerIds.map(String) }),
    ...(typeof readOnly === 'string' && { readOnly }),
    ...(Array.isArray(rewinds) && { rewinds: rewinds as NonNullable<TopicInfo['rewinds']> }),
  }
}

function positionOf(value: unknown): GroupPosition {
  const json = typeof value === 'object' && value !== null ? value : {}
  const { topic, partition, offset, metadata, end } = json as Readonly<Record<string, unknown>>
  if (typeof topic !== 'string' || typeof metadata !== 'string') throw invalidResponse(false)
  return {
    topic,
    partition: unsignedOf(partition),
    offset: unsignedOf(offset),
    metadata,
    end: end === null ? null : unsignedOf(end),
  }
}
