// A minimal Produce v7 codec for the bare server. It locates the single batch in a request and
// builds a reusable response template. It rejects all other requests, because skipping part of a
// request would inflate the baseline.
import { FormatError } from '../../base/errors.ts'

/** Bytes before the client id of a request: key, version, correlation id. */
const CLIENT_ID_AT = 8
const PRODUCE = 0
const VERSION = 7

/** Smallest record batch: its header, without records. */
const BATCH_BYTES_MIN = 61

/** Field positions in a request, relative to the end of the length prefix. */
export interface ProduceLayout {
  readonly acksAt: number
  readonly topicAt: number
  readonly topicEnd: number
  readonly partitionAt: number
  readonly batchAt: number
}

/** Reads a frame of one topic, one partition, one batch; throws FormatError for any other. */
export function parseLayout(frame: DataView): ProduceLayout {
  try {
    if (frame.getInt16(0) !== PRODUCE || frame.getInt16(2) !== VERSION) {
      throw new FormatError('The bare server takes Produce v7 only')
    }
    const acksAt = CLIENT_ID_AT + stringBytes(frame, CLIENT_ID_AT) + 2
    const topicsAt = acksAt + 2 + 4
    const topicAt = topicsAt + 4
    const topicEnd = topicAt + stringBytes(frame, topicAt)
    const partitionAt = topicEnd + 4
    const batchAt = partitionAt + 4 + 4
    const isSingle =
      frame.getInt16(acksAt - 2) === -1 &&
      frame.getInt32(topicsAt) === 1 &&
      frame.getInt32(topicEnd) === 1 &&
      frame.getInt32(batchAt - 4) === frame.byteLength - batchAt
    if (!isSingle || frame.byteLength - batchAt < BATCH_BYTES_MIN) {
      throw new FormatError('The bare server takes one batch of one partition a request')
    }
    return { acksAt, topicAt, topicEnd, partitionAt, batchAt }
  } catch (cause) {
    // DataView throws RangeError on a truncated frame.
    if (cause instanceof RangeError) throw new FormatError('The request is truncated')
    throw cause
  }
}

function stringBytes(frame: DataView, at: number): number {
  return 2 + Math.max(0, frame.getInt16(at))
}

/** An encoded response. The caller fills in the correlation id and the partition. */
export interface ResponseTemplate {
  readonly bytes: Uint8Array
  readonly partitionAt: number
}

/** The position of the correlation id in a response, after the length prefix. */
export const RESPONSE_CORRELATION_AT = 4

/** Builds a success response with base offset 0, including the length prefix. */
export function responseTemplate(frame: Uint8Array, shape: ProduceLayout): ResponseTemplate {
  const topic = frame.subarray(shape.topicAt, shape.topicEnd)
  const partitionAt = 4 + 4 + 4 + topic.length + 4
  const bytes = new Uint8Array(partitionAt + 4 + 2 + 8 + 8 + 8 + 4)
  const view = new DataView(bytes.buffer)
  view.setInt32(0, bytes.length - 4)
  view.setInt32(8, 1)
  bytes.set(topic, 12)
  view.setInt32(partitionAt - 4, 1)
  view.setBigInt64(partitionAt + 14, -1n) // no log append time
  return { bytes, partitionAt }
}
