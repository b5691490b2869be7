// Maps a stream's path to a topic name. Each stream is a topic with one partition, so Kafka clients
// can read it. Letters, digits and '-' are kept, and every other byte becomes '.' and two hex
// digits. Names never contain '_', which collides with '.' in metric names.
import { badRequest, ProblemError } from '../problems.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { TOPIC_NAME_LENGTH_MAX } from '../../src/cluster/topic-name.ts'

/** URL prefix of all streams. */
export const STREAMS_AT = '/v1/stream/'

/** Maximum bytes of a decoded stream path. */
const PATH_BYTES_MAX = 2048
/** First segment of paths that the protocol keeps for its subscriptions. */
const RESERVED = '__ds'

const PREFIX = 'stream.'
const LONG_PREFIX = 'stream-sha256.'
const encoder = new TextEncoder()

const hexOf = (byte: number): string => byte.toString(16).padStart(2, '0')

/** Whether a byte stands for itself in a topic's name. */
const isPlain = (byte: number): boolean =>
  (byte >= 0x61 && byte <= 0x7a) ||
  (byte >= 0x30 && byte <= 0x39) ||
  (byte >= 0x41 && byte <= 0x5a) ||
  byte === 0x2d

/**
 * Extracts and decodes the stream path. Throws a problem if it is missing, too long or reserved for
 * subscriptions.
 */
export function streamPath(urlPath: string): string {
  if (!urlPath.startsWith(STREAMS_AT)) {
    throw badRequest(`A stream's path begins with ${STREAMS_AT}`)
  }
  let path: string
  try {
    path = decodeURIComponent(urlPath.slice(STREAMS_AT.length))
  } catch {
    throw badRequest('The path has a "%" that is not followed by the digits of UTF-8 bytes')
  }
  if (path === '') throw badRequest(`The path of a stream is missing after ${STREAMS_AT}`)
  if (encoder.encode(path).length > PATH_BYTES_MAX) {
    throw badRequest(`The path of a stream has at most ${String(PATH_BYTES_MAX)} bytes`)
  }
  if (path === RESERVED || path.startsWith(`${RESERVED}/`)) {
    throw new ProblemError({
      status: 501,
      type: 'not-served',
      title: 'Not served here',
      detail: 'Subscriptions are not served: read the stream with live=long-poll or live=sse',
    })
  }
  return path
}

/** The topic name for `path`. A path that is too long for a name is hashed. */
export function topicOfStream(path: string, crypto: Pick<Crypto, 'sha256'>): string {
  const bytes = encoder.encode(path)
  let name = PREFIX
  for (const byte of bytes) name += isPlain(byte) ? String.fromCharCode(byte) : `.${hexOf(byte)}`
  if (name.length <= TOPIC_NAME_LENGTH_MAX) return name
  return LONG_PREFIX + Array.from(crypto.sha256(bytes), hexOf).join('')
}

/** Whether a topic of this name holds a stream. */
export const isStreamTopic = (name: string): boolean =>
  name.startsWith(PREFIX) || name.startsWith(LONG_PREFIX)
