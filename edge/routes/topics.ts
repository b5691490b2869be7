// Topics: which there are, and making and deleting them. A PUT says what a topic shall be; said
// again it changes nothing, and one that says otherwise is told so, because the records are there.
import type { Context } from 'hono'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import type { NewTopicInfo, TopicInfo, Upstream } from '../../src/ports/upstream.ts'
import { mayKnow } from '../auth/guard.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { callOf } from '../deadline.ts'
import { JsonReader } from '../json/json-reader.ts'
import { jsonText } from '../json/json-text.ts'
import { JSON_TYPE } from '../media-types.ts'
import { ProblemError } from '../problems.ts'
import type { Route } from '../route.ts'
import { NEW_TOPIC, TOPIC } from '../schemas.ts'
import { checkTopicName, unknownTopic } from '../topics.ts'
import type { Topics } from '../topics.ts'

/** A body that says what a topic shall be has no more bytes. */
const BODY_BYTES_MAX = 256 * 1024

/** The routes. */
export function topicRoutes(deps: GatewayDeps, topics: Topics): Route[] {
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
      needs: 'nothing',
      summary: 'All topics, by name',
      answers: {
        200: { what: 'Topics', content: { [JSON_TYPE]: { type: 'array', items: TOPIC } } },
      },
      handle: async (context) => {
        const all = await upstream.topics(callOf(context, deps.clock))
        return context.json(all.filter(({ name }) => mayKnow(context, name)).map(told))
      },
    },
    {
      method: 'GET',
      path: '/v1/topics/{topic}',
      summary: 'One topic',
      answers: { 200: { what: 'The topic', content: { [JSON_TYPE]: TOPIC } } },
      handle: async (context) => {
        const topic = await upstream.topic(nameOf(context), callOf(context, deps.clock))
        if (topic === null) throw unknownTopic()
        return context.json(told(topic))
      },
    },
    {
      method: 'PUT',
      path: '/v1/topics/{topic}',
      summary: 'Make a topic, unless it is there',
      parameters: [
        {
          name: 'auto',
          in: 'query',
          what: 'Only where brokers make topics by themselves (auto.create.topics.enable)',
          schema: { type: 'boolean' },
        },
      ],
      body: { [JSON_TYPE]: NEW_TOPIC },
      answers: {
        200: { what: 'It was there and is as asked for', content: { [JSON_TYPE]: TOPIC } },
        201: { what: 'It was made', content: { [JSON_TYPE]: TOPIC } },
        409: { what: 'It was there and is different' },
      },
      handle: async (context) => {
        const name = nameOf(context)
        if (context.req.query('auto') === 'true') {
          const topic = await upstream.autoCreateTopic(name)
          if (topic === null) throw unknownTopic()
          return context.json(told(topic))
        }
        const options = { compression: deps.compression, bodyBytesMax: BODY_BYTES_MAX }
        const wanted = newTopicOf(name, await readBody(context, options))
        topics.forget(name)
        const { topic, isNew } = await make(upstream, wanted)
        return context.json(told(topic), isNew ? 201 : 200)
      },
    },
    {
      method: 'DELETE',
      path: '/v1/topics/{topic}',
      summary: 'Delete a topic and all its records',
      answers: { 204: { what: 'It is gone' } },
      handle: async (context) => {
        const name = nameOf(context)
        await upstream.deleteTopic(name)
        topics.forget(name)
        return context.body(null, 204)
      },
    },
  ]
}

const told = ({ id, name, partitions, settings }: TopicInfo): TopicInfo => {
  return { id, name, partitions, settings }
}

async function make(
  upstream: Upstream,
  wanted: NewTopicInfo,
): Promise<{ topic: TopicInfo; isNew: boolean }> {
  const there = await upstream.topic(wanted.name)
  if (there !== null) return { topic: agreeing(there, wanted), isNew: false }
  try {
    return { topic: await upstream.createTopic(wanted), isNew: true }
  } catch (error) {
    const isLate = error instanceof KafkaError && error.code === ErrorCode.TOPIC_ALREADY_EXISTS
    const other = isLate ? await upstream.topic(wanted.name) : null
    if (other === null) throw error
    return { topic: agreeing(other, wanted), isNew: false }
  }
}

/** The topic that is there, if it is what was asked for as far as that went. */
function agreeing(there: TopicInfo, { partitions, settings }: NewTopicInfo): TopicInfo {
  const differing = Object.keys(settings).filter((name) => there.settings[name] !== settings[name])
  if (partitions !== undefined && partitions !== there.partitions) differing.unshift('partitions')
  if (differing.length === 0) return there
  throw new ProblemError({
    status: 409,
    type: 'topic-differs',
    title: 'The topic exists and is different',
    detail: 'GET it to see what it is; take another name, or ask for what is there.',
    more: { partitions: there.partitions, differing: differing.join(', ') },
  })
}

function newTopicOf(name: string, body: Uint8Array): NewTopicInfo {
  const settings: [string, string][] = []
  if (body.length === 0) return { name, settings: {} }
  const reader = new JsonReader(jsonText(body))
  let partitions: number | null = null
  reader.object((member, at) => {
    if (member === 'partitions') partitions = readPartitions(reader)
    else if (member === 'settings') {
      reader.object((setting) => settings.push([setting, readSetting(reader)]))
    } else throw reader.problem("A topic has 'partitions' and 'settings' and nothing else", at)
  })
  reader.finish()
  const wanted = { name, settings: Object.fromEntries(settings) }
  return partitions === null ? wanted : { ...wanted, partitions }
}

function readPartitions(reader: JsonReader): number {
  const at = reader.position()
  const count = reader.number()
  if (Number.isInteger(count) && count > 0 && count <= 0x7fffffff) return count
  throw reader.problem('A topic has a whole number of partitions, at least 1', at)
}

function readSetting(reader: JsonReader): string {
  const kind = reader.kind()
  if (kind === 'string') return reader.string()
  if (kind === 'object' || kind === 'array' || kind === 'null') {
    throw reader.problem('The value of a setting is text, a number, true or false')
  }
  return new TextDecoder().decode(reader.raw())
}
