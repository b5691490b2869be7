// Reads the gauges and sums of an OpenTelemetry `MetricsData` message, which clients push as
// Protocol Buffers. Other types of metrics and attributes that are not strings are skipped.
import { FormatError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'

/** One value of a metric. The attributes of its resource come first. */
export interface DataPoint {
  readonly name: string
  readonly attributes: readonly (readonly [key: string, value: string])[]
  readonly value: number
}

/** Further attributes of a resource or of a data point are skipped. */
const ATTRIBUTES_MAX = 8
/** Longer texts are truncated. */
const TEXT_BYTES_MAX = 255
/** Bounds the work for one message, since a field takes only two bytes. */
const FIELDS_MAX = 100_000

const WireType = { VARINT: 0, FIXED64: 1, BYTES: 2, FIXED32: 5 } as const

/** The payloads of a message's fields by number, in order. Varints are left out. */
type Message = ReadonlyMap<number, readonly Uint8Array[]>

const NO_BYTES = new Uint8Array(0)
const utf8 = new TextDecoder()

const first = (message: Message, field: number): Uint8Array => message.get(field)?.[0] ?? NO_BYTES

const textOf = (message: Message, field: number): string =>
  utf8.decode(first(message, field).subarray(0, TEXT_BYTES_MAX))

/** The `as_double` or the `as_int` of a NumberDataPoint. */
function valueOf(point: Message): number | null {
  const isDouble = point.has(4)
  const bytes = first(point, isDouble ? 4 : 6)
  if (bytes.length !== 8) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, 8)
  return isDouble ? view.getFloat64(0, true) : Number(view.getBigInt64(0, true))
}

class Parser {
  #fieldsLeft = FIELDS_MAX

  message(bytes: Uint8Array): Message {
    const reader = new Reader(bytes)
    const fields = new Map<number, Uint8Array[]>()
    while (reader.left > 0) {
      if (--this.#fieldsLeft < 0) throw new FormatError('Metrics have too many fields')
      const tag = reader.uvarint()
      const type = tag & 7
      if (type === WireType.VARINT) {
        while (reader.uint8() >= 0x80);
        continue
      }
      const fixed = type === WireType.FIXED64 ? 8 : type === WireType.FIXED32 ? 4 : null
      if (fixed === null && type !== WireType.BYTES) throw new FormatError('Unknown wire type')
      const payloads = fields.get(tag >>> 3) ?? []
      payloads.push(reader.raw(fixed ?? reader.uvarint()))
      fields.set(tag >>> 3, payloads)
    }
    return fields
  }

  /** Yields the messages at the end of a path of field numbers. */
  *at(message: Message, ...[field, ...path]: number[]): Generator<Message> {
    if (field === undefined) yield message
    else for (const bytes of message.get(field) ?? []) yield* this.at(this.message(bytes), ...path)
  }

  attributes(message: Message, ...path: number[]): DataPoint['attributes'] {
    return [...this.at(message, ...path)]
      .flatMap((pair) => {
        const value = this.message(first(pair, 2))
        return value.has(1) ? [[textOf(pair, 1), textOf(value, 1)] as const] : []
      })
      .slice(0, ATTRIBUTES_MAX)
  }
}

/** Returns the data points of a message. Throws FormatError. */
export function readDataPoints(bytes: Uint8Array): DataPoint[] {
  const parser = new Parser()
  const points: DataPoint[] = []
  // MetricsData.resource_metrics, and its resource.attributes
  for (const resource of parser.at(parser.message(bytes), 1)) {
    const shared = parser.attributes(resource, 1, 1)
    // scope_metrics.metrics, and their gauge.data_points and sum.data_points
    for (const metric of parser.at(resource, 2, 2)) {
      const name = textOf(metric, 1)
      for (const point of [...parser.at(metric, 5, 1), ...parser.at(metric, 7, 1)]) {
        const value = valueOf(point)
        // Java reports NaN for a metric without samples.
        if (value === null || Number.isNaN(value)) continue
        points.push({ name, attributes: [...shared, ...parser.attributes(point, 7)], value })
      }
    }
  }
  return points
}
