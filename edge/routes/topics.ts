// Routes that list, create and delete topics. PUT is idempotent and never alters an existing topic,
// which may already hold records. A conflicting definition gets a 409.
import type { Context } from 'hono'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import type { Call, NewTopicInfo, TopicInfo, Upstream } from '../../src/ports/upstream.ts'
import { callerOf, changeBy, gatewayOf, may } from '../auth/guard.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { callOf } from '../deadline.ts'
import { JsonReader } from '../json/json-reader.ts'
import { jsonText } from '../json/json-text.ts'
import { JSON_TYPE } from '../media-types.ts'
import { ProblemError } from '../problems.ts'
import type { Route } from '../route.ts'
import { NEW_TOPIC, TOPIC } from '../schemas.ts'
import { checkTopicName, unknownTopic } from '../topic-cache.ts'
import type { TopicCache } from '../topic-cache.ts'

/** Maximum size of a topic definition. */
const BODY_BYTES_MAX = 256 * 1024

/** Returns the topic routes. */
export function topicRoutes(deps: GatewayDeps, topics: TopicCache): Route[] {
  const { upstream } = deps
  const nameOf = (context: Context): string => {
    const name = context.req.param('topic') ?? ''
    checkTopicName(name)
    return name
  }
  return [
    {
      method: 'GET',
      path: '/v1/topics',
      needs: 'login',
      summary: 'List topics, sorted by name',
      responses: {
        200: {
          description: 'The topics that you may see',
          content: { [JSON_TYPE]: { type: 'array', items: TOPIC } },
        },
      },
      handle: async (context) => {
        const all = await upstream.topics(callOf(context, deps.clock))
        const visible = all.filter(({ name }) => may(context, 'list', name))
        return context.json(visible.map((topic) => toJson(context, topic)))
      },
    },
    {
      method: 'GET',
      path: '/v1/topics/{topic}',
      needs: 'describe',
      summary: 'Get a topic',
      responses: { 200: { description: 'The topic', content: { [JSON_TYPE]: TOPIC } } },
      handle: async (context) => {
        const topic = await upstream.topic(nameOf(context), callOf(context, deps.clock))
        if (topic === null) throw unknownTopic()
        return context.json(toJson(context, topic))
      },
    },
    {
      method: 'PUT',
      path: '/v1/topics/{topic}',
      needs: 'create',
      summary: 'Create a topic if it does not exist',
      parameters: [
        {
          name: 'auto',
          in: 'query',
          description:
            'Ignore the body and create the topic only if auto.create.topics.enable is set',
          schema: { type: 'boolean' },
        },
      ],
      body: { [JSON_TYPE]: NEW_TOPIC },
      responses: {
        200: { description: 'A matching topic already exists', content: { [JSON_TYPE]: TOPIC } },
        201: { description: 'The topic was created', content: { [JSON_TYPE]: TOPIC } },
        409: {
          description: 'The topic exists with other partitions, replicas or settings',
        },
      },
      handle: async (context) => {
        const name = nameOf(context)
        if (context.req.query('auto') === 'true') {
          const existing = await upstream.topic(name)
          if (existing !== null)
            return context.json(toJson(context, requireVisible(context, existing)))
          const topic = await upstream.autoCreateTopic(name)
          if (topic === null) throw unknownTopic()
          await callerOf(context)?.changed(`Topic:${name}`, 'created automatically')
          return context.json(toJson(context, topic))
        }
        const options = { compression: deps.compression, bodyBytesMax: BODY_BYTES_MAX }
        const requested = parseNewTopic(name, await readBody(context, options))
        topics.invalidate(name)
        const { topic, isNew } = await ensureTopic(upstream, requested, changeBy(context))
        if (isNew)
          await callerOf(context)?.changed(`Topic:${name}`, `created ${JSON.stringify(requested)}`)
        else requireMatch(requireVisible(context, topic, requested), requested)
        return context.json(toJson(context, topic), isNew ? 201 : 200)
      },
    },
    {
      method: 'DELETE',
      path: '/v1/topics/{topic}',
      needs: 'delete',
      summary: 'Delete a topic and all its records',
      parameters: [{ name: 'id', in: 'query', description: 'Return 404 unless it has this id' }],
      responses: { 204: { description: 'The topic was deleted' } },
      handle: async (context) => {
        const name = nameOf(context)
        await upstream.deleteTopic(name, changeBy(context), context.req.query('id'))
        await callerOf(context)?.changed(`Topic:${name}`, 'deleted')
        topics.invalidate(name)
        return context.body(null, 204)
      },
    },
  ]
}

function toJson(context: Context, topic: TopicInfo): object {
  const { id, name, partitions, replicas, placement } = topic
  const { isLinked, originalId, retryId, formerIds, readOnly, rewinds } = topic
  // A gateway hides the settings from its user itself.
  const shown =
    gatewayOf(context) || may(context, 'settings', name)
      ? { settings: topic.settings }
      : { settings: {}, hidesSettings: true }
  const linked = { isLinked, originalId, retryId, formerIds, readOnly, rewinds }
  return { id, name, partitions, replicas, ...shown, placement, ...linked }
}

/** Returns an existing topic if the caller may see it and compare it with `requested`. */
function requireVisible(context: Context, topic: TopicInfo, requested?: NewTopicInfo): TopicInfo {
  const comparesSettings = Object.keys(requested?.settings ?? {}).length > 0
  const { name } = topic
  if (may(context, 'list', name) && (!comparesSettings || may(context, 'settings', name)))
    return topic
  throw new KafkaError(ErrorCode.TOPIC_ALREADY_EXISTS, 'The topic already exists.')
}

async function ensureTopic(
  upstream: Upstream,
  requested: NewTopicInfo,
  call: Call,
): Promise<{ topic: TopicInfo; isNew: boolean }> {
  const existing = await upstream.topic(requested.name)
  if (existing !== null) return { topic: existing, isNew: false }
  try {
    return { topic: await upstream.createTopic(requested, call), isNew: true }
  } catch (error) {
    const lostRace = error instanceof KafkaError && error.code === ErrorCode.TOPIC_ALREADY_EXISTS
    const winner = lostRace ? await upstream.topic(requested.name) : null
    if (winner === null) throw error
    return { topic: winner, isNew: false }
  }
}

/** Throws a 409 problem unless `existing` matches every requested field. */
function requireMatch(existing: TopicInfo, requested: NewTopicInfo): void {
  const { partitions, replicas, settings } = requested
  const differing = Object.keys(settings).filter(
    (name) => existing.settings[name] !== settings[name],
  )
  if (replicas !== undefined && replicas !== (existing.replicas ?? 1)) differing.unshift('replicas')
  if (partitions !== undefined && partitions !== existing.partitions)
    differing.unshift('partitions')
  if (differing.length === 0) return
  throw new ProblemError({
    status: 409,
    type: 'topic-differs',
    title: 'Topic exists with a different definition',
    detail: 'GET the topic to see its definition, then match it or choose another name.',
    extensions: { partitions: existing.partitions, differing: differing.join(', ') },
  })
}

function parseNewTopic(name: string, body: Uint8Array): NewTopicInfo {
  const settings: [string, string][] = []
  if (body.length === 0) return { name, settings: {} }
  const reader = new JsonReader(jsonText(body))
  const counts: { partitions?: number; replicas?: number } = {}
  reader.object((member, at) => {
    if (member === 'partitions' || member === 'replicas') counts[member] = readCount(reader, member)
    else if (member === 'settings') {
      reader.object((setting) => settings.push([setting, readSetting(reader)]))
    } else throw reader.problem("A topic allows only 'partitions', 'replicas' and 'settings'", at)
  })
  reader.finish()
  return { name, ...counts, settings: Object.fromEntries(settings) }
}

function readCount(reader: JsonReader, name: string): number {
  const at = reader.position()
  const count = reader.number()
  if (Number.isInteger(count) && count > 0 && count <= 0x7fffffff) return count
  throw reader.problem(`'${name}' must be an integer of at least 1`, at)
}

/** Reads the value of a topic setting as text. */
export function readSetting(reader: JsonReader): string {
  const kind = reader.kind()
  if (kind === 'string') return reader.string()
  if (kind === 'object' || kind === 'array' || kind === 'null') {
    throw reader.problem('A setting must be a string, a number or a boolean')
  }
  return new TextDecoder().decode(reader.raw())
}
