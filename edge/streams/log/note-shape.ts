// Checks the shape of a stored note. A Kafka client with the right to write can forge one, and its
// numbers become offsets in requests between brokers. Unknown fields are allowed.
import * as z from 'zod/mini'

const text = z.string()
const count = z.int().check(z.nonnegative())
const time = z.number()
const mark = z.tuple([text, z.number(), z.number()])

const CREATED = z.object({
  is: z.literal('created'),
  path: text,
  type: text,
  ttl: z.nullable(time),
  expires: z.nullable(text),
  fork: z.nullable(z.object({ path: text, at: z.number(), sub: z.number() })),
  source: z.nullable(text),
  base: count,
  pieces: z.array(z.object({ topic: text, topicId: text, base: count, end: count, bytes: count })),
})

const SUMMARY = z.object({
  created: z.nullable(CREATED),
  tail: count,
  closed: z.nullable(z.object({ by: z.nullable(mark) })),
  deletedMs: z.nullable(time),
  touchedMs: time,
  seq: z.nullable(text),
  producers: z.array(z.tuple([text, z.number(), z.number(), count])),
  forks: z.array(z.tuple([text, time])),
})

const NOTE = z.discriminatedUnion('is', [
  CREATED,
  z.object({ is: z.enum(['data', 'closed']), producer: z.optional(mark), seq: z.optional(text) }),
  z.object({ is: z.enum(['read', 'deleted']) }),
  z.object({ is: z.enum(['forked', 'released']), by: text }),
  z.object({ is: z.literal('summary'), of: SUMMARY }),
])

/** Whether a gateway could have written `value` as a note. */
export const isNote = (value: unknown): boolean => NOTE.safeParse(value).success
