// Where consumer groups are in their topics, for consumers that have nothing but HTTP and for
// whoever looks after them. It is what Kafka's clients and tools see: offsets committed here begin
// a Kafka consumer, and those that it commits are told here.
import type { Context } from 'hono'
import type { GroupOffset, GroupPosition } from '../../src/ports/upstream.ts'
import { may } from '../auth/guard.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { callOf } from '../deadline.ts'
import { JsonReader } from '../json/json-reader.ts'
import { jsonText } from '../json/json-text.ts'
import { JSON_TYPE } from '../media-types.ts'
import { forbidden } from '../problems.ts'
import { PARTITION_MAX } from '../query.ts'
import type { Route } from '../route.ts'
import { GROUP_OFFSET, GROUP_POSITION } from '../schemas.ts'
import { checkTopicName } from '../topics.ts'

const BODY_BYTES_MAX = 1024 * 1024
const PATH = '/v1/groups/{group}/offsets'

/** The routes. */
export function groupRoutes(deps: GatewayDeps): Route[] {
  const { upstream, compression, clock } = deps
  return [
    {
      method: 'GET',
      path: PATH,
      needs: 'nothing',
      summary: 'Where a consumer group is, next to where its partitions end',
      parameters: [{ name: 'topic', in: 'query', what: 'Only in this one; all, if absent' }],
      answers: {
        200: {
          what: 'What it has committed; nothing for a group that nobody knows',
          content: { [JSON_TYPE]: { type: 'array', items: GROUP_POSITION } },
        },
      },
      handle: async (context) => {
        const topic = context.req.query('topic') ?? null
        if (topic !== null) checkReads(context, topic)
        const all = await upstream.groupOffsets(groupOf(context), topic, callOf(context, clock))
        return context.json(all.filter((one) => may(context, 'read', one.topic)).map(told))
      },
    },
    {
      method: 'PUT',
      path: PATH,
      needs: 'nothing',
      summary: 'Commit where a consumer group goes on, while it has no members',
      body: { [JSON_TYPE]: { type: 'array', items: GROUP_OFFSET } },
      answers: {
        204: { what: 'They are committed, as safe as records' },
        409: { what: 'The group has members, who commit themselves' },
      },
      handle: async (context) => {
        const options = { compression, bodyBytesMax: BODY_BYTES_MAX }
        const offsets = offsetsOf(await readBody(context, options))
        for (const topic of new Set(offsets.map((one) => one.topic))) checkReads(context, topic)
        await upstream.commitOffsets(groupOf(context), offsets)
        return context.body(null, 204)
      },
    },
  ]
}

const groupOf = (context: Context): string => context.req.param('group') ?? ''

const told = ({ topic, partition, offset, metadata, end }: GroupPosition): GroupPosition => {
  return { topic, partition, offset, metadata, end }
}

/** Kafka asks the same of who commits: to read the topic. */
function checkReads(context: Context, topic: string): void {
  checkTopicName(topic)
  if (!may(context, 'read', topic)) throw forbidden('read one of these topics')
}

function offsetsOf(body: Uint8Array): GroupOffset[] {
  const reader = new JsonReader(jsonText(body))
  const offsets: GroupOffset[] = []
  reader.array(() => offsets.push(offsetIn(reader)))
  reader.finish()
  return offsets
}

function offsetIn(reader: JsonReader): GroupOffset {
  const from = reader.position()
  let topic: string | null = null
  let metadata = ''
  const numbers = { partition: -1, offset: -1 }
  reader.object((member, at) => {
    if (member === 'topic') topic = reader.string()
    else if (member === 'metadata') metadata = reader.string()
    else if (member === 'partition') numbers.partition = wholeIn(reader, PARTITION_MAX)
    else if (member === 'offset') numbers.offset = wholeIn(reader, Number.MAX_SAFE_INTEGER)
    // Whoever was told where a group is may send it back as it is.
    else if (member === 'end') reader.raw()
    else throw reader.problem(MEMBERS, at)
  })
  if (topic === null || numbers.partition < 0 || numbers.offset < 0) {
    throw reader.problem(MEMBERS, from)
  }
  return { topic, ...numbers, metadata }
}

const MEMBERS = "An offset has 'topic', 'partition', 'offset' and, if need be, 'metadata'"

function wholeIn(reader: JsonReader, max: number): number {
  const at = reader.position()
  const value = reader.number()
  if (Number.isSafeInteger(value) && value >= 0 && value <= max) return value
  throw reader.problem(`A whole number from 0 to ${max} is expected`, at)
}
