// Parses and validates the request headers of the Durable Streams protocol, and builds its
// problems. Header values that are stored in the stream have a maximum length.
import type { Context } from 'hono'
import { badRequest, ProblemError, type Problem } from '../problems.ts'
import type { ProducerMark } from './log/entries.ts'
import type { StreamStatus } from './log/state.ts'
import { timeOf, ttlSeconds } from './times.ts'

/** Maximum characters of a stored header value. */
const STORED_LENGTH_MAX = 256
const DIGITS = /^\d{1,16}$/

/** Whether the request closes the stream. Values other than "true" are ignored. */
export const closes = ({ req }: Context): boolean =>
  req.header('stream-closed')?.toLowerCase() === 'true'

/** Reads a header whose value will be stored. Returns null if it is absent. */
function storedHeader({ req }: Context, name: string): string | null {
  const value = req.header(name) ?? null
  if (value !== null && value.length > STORED_LENGTH_MAX) {
    throw badRequest(`${name} has at most ${String(STORED_LENGTH_MAX)} characters`)
  }
  return value
}

/** The number in a header that the protocol keeps below 2^53. */
function integerHeader({ req }: Context, name: string): number {
  const text = req.header(name) ?? ''
  const value = Number(text)
  if (DIGITS.test(text) && Number.isSafeInteger(value)) return value
  throw badRequest(`${name} is not a whole number from 0 to 2^53 - 1`)
}

/** The writer's `Stream-Seq`, or null. */
export const seqOf = (context: Context): string | null => storedHeader(context, 'Stream-Seq')

/** Parses the producer headers. Returns null if there are none. */
export function parseProducer(context: Context): ProducerMark | null {
  const names = ['Producer-Id', 'Producer-Epoch', 'Producer-Seq'] as const
  const present = names.filter((name) => context.req.header(name) !== undefined)
  if (present.length === 0) return null
  if (present.length < names.length) {
    throw badRequest('Producer-Id, Producer-Epoch and Producer-Seq must be sent together')
  }
  const id = storedHeader(context, 'Producer-Id') ?? ''
  if (id === '') throw badRequest('Producer-Id is empty: name the producer')
  return [id, integerHeader(context, 'Producer-Epoch'), integerHeader(context, 'Producer-Seq')]
}

/** Parses the lifetime: idle seconds or an expiry time. */
export function parseLifetime({ req }: Context): { ttl: number | null; expires: string | null } {
  const ttl = req.header('stream-ttl')
  const expires = req.header('stream-expires-at') ?? null
  if (ttl !== undefined && expires !== null) {
    throw badRequest('Stream-TTL and Stream-Expires-At exclude each other: send one of them')
  }
  const seconds = ttl === undefined ? null : ttlSeconds(ttl)
  if (ttl !== undefined && seconds === null) {
    throw badRequest('Stream-TTL is not a whole number of seconds without sign or leading zeros')
  }
  if (expires !== null && timeOf(expires) === null) {
    throw badRequest('Stream-Expires-At is not a time like 2030-01-31T12:00:00Z')
  }
  return { ttl: seconds, expires }
}

/** Builds a problem with the headers that the protocol requires. */
export const streamProblem = (
  status: Problem['status'],
  type: string,
  title: string,
  rest: Pick<Problem, 'detail' | 'headers'>,
): ProblemError => new ProblemError({ status, type, title, ...rest })

/** Builds the 410 problem for a deleted stream, or the 404 problem for an unknown one. */
export const missingStream = (status: StreamStatus): ProblemError =>
  status === 'gone'
    ? streamProblem(410, 'gone', 'The stream was deleted', {
        detail: 'Its path is free again when the streams forked from it are deleted too',
      })
    : streamProblem(404, 'unknown-stream', 'No such stream', {
        detail: 'There is no stream at this path: create it with PUT',
      })
