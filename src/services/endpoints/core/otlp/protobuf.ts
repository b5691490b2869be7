// Checks an export request in Protobuf, and splits one that is too large for a record. Neither
// decodes a value, so unknown fields and every byte of an item stay as the sender wrote them.
//
// The check refuses what the Collector's Kafka receiver could not decode. Like that receiver, it
// accepts text that is not UTF-8.
import { assert } from '../../../../base/assert.ts'
import { TooLargeError } from '../../../../base/errors.ts'
import { Writer } from '../../../../base/writer.ts'
import { PayloadError, within } from '../../../schemas/core/codec/codec.ts'
import { Cursor } from '../../../schemas/core/codec/cursor.ts'
import { Wire, type Field, type Message } from './messages.ts'

export { PayloadError }

/** The most bytes of a field's tag (2, for a number below 2,048) and length (4, below 256 MiB). */
const FRAME_BYTES = 6
/** Bounds the work for one request, in which two bytes can make a field or an item. */
const FIELDS_MAX = 2_000_000
/** A resource, a scope, a metric or an item counts as this many fields. */
const ITEM_FIELDS = 8

/** Skips a value. Returns the position of its content, which ends at the cursor. */
export function skip(cursor: Cursor, wire: number): number {
  const { at } = cursor
  if (wire === Wire.varint) cursor.varint()
  else if (wire === Wire.fixed64) cursor.skip(8)
  else if (wire === Wire.fixed32) cursor.skip(4)
  else if (wire === Wire.sized) return cursor.skip(cursor.varint() + cursor.high * 2 ** 32)
  else throw new PayloadError(`has the unsupported wire type ${wire}`)
  return at
}

/** Throws PayloadError unless `bytes` are a valid `message`, or TooLargeError. */
export const check = (message: Message, bytes: Uint8Array): void =>
  checkFields(new Cursor(bytes), message)

function checkFields(cursor: Cursor, message: Message): void {
  cursor.enter()
  while (cursor.at < cursor.end) {
    const tag = cursor.varint()
    if (tag < 8 || cursor.high !== 0) throw new PayloadError('has an invalid field number')
    const field = message.byNumber[tag >>> 3]
    cursor.fields += field?.leadsToItems ? ITEM_FIELDS : 1
    if (cursor.fields > FIELDS_MAX) throw new TooLargeError('The request has too many fields')
    try {
      const from = skip(cursor, tag & 7)
      if (field !== undefined) checkValue(cursor, field, tag & 7, from)
    } catch (error) {
      throw within(error, field?.name ?? String(tag >>> 3))
    }
  }
  cursor.depth--
}

/** Checks the content from `from` to the cursor. */
function checkValue(cursor: Cursor, field: Field, wire: number, from: number): void {
  const { at, end } = cursor
  const isPacked = wire !== field.wire
  if (isPacked && !(field.isRepeated && wire === Wire.sized)) {
    throw new PayloadError('has the wrong wire type')
  }
  const size = field.type === 'id8' ? 8 : field.type === 'id16' ? 16 : at - from
  if (at > from && at - from !== size) throw new PayloadError(`must have ${size} bytes`)
  if (!isPacked && field.message === undefined) return
  cursor.at = from
  cursor.end = at
  if (field.message !== undefined) checkFields(cursor, field.message)
  else while (cursor.at < at) skip(cursor, field.wire)
  cursor.end = end
}

/** A field that leads to items, and its content. */
export type Child = readonly [field: Field, message: Message, bytes: Uint8Array]

/** Yields the fields of a valid message that lead to items. */
export function* childrenOf(message: Message, bytes: Uint8Array): Generator<Child> {
  for (const cursor = new Cursor(bytes); cursor.at < cursor.end;) {
    const tag = cursor.varint()
    const from = skip(cursor, tag & 7)
    const field = message.byNumber[tag >>> 3]
    if (field?.leadsToItems && field.message)
      yield [field, field.message, bytes.subarray(from, cursor.at)]
  }
}

/** Whether a valid message is an item, or has one. */
export function hasItems(message: Message, bytes: Uint8Array): boolean {
  for (const [, inner, content] of childrenOf(message, bytes))
    if (hasItems(inner, content)) return true
  return !message.fields.some((field) => field.leadsToItems)
}

/** Returns all other fields, such as the resource. The message's items share them. */
export function sharedOf(message: Message, bytes: Uint8Array): Uint8Array {
  const shared = new Writer(0)
  for (const cursor = new Cursor(bytes); cursor.at < cursor.end;) {
    const { at } = cursor
    const tag = cursor.varint()
    skip(cursor, tag & 7)
    if (!message.byNumber[tag >>> 3]?.leadsToItems) shared.raw(bytes.subarray(at, cursor.at))
  }
  return shared.bytes()
}

/** Writes a field that has a length. */
export function writeSized(out: Writer, number: number, bytes: Uint8Array): Writer {
  out.uvarint(number * 8 + Wire.sized)
  out.uvarint(bytes.length)
  out.raw(bytes)
  return out
}

/**
 * Yields a valid message as messages of at most `room` bytes, which have its items in their order.
 * In place of a part that cannot fit, it yields the number of that part's items.
 */
export function* split(
  message: Message,
  bytes: Uint8Array,
  room: number,
): Generator<Uint8Array | number, void, undefined> {
  if (bytes.length <= room) return yield bytes
  if (!message.fields.some((field) => field.leadsToItems)) return yield 1
  const shared = sharedOf(message, bytes)
  if (shared.length === bytes.length) return yield 0
  const out = new Writer(0)
  const take = (): Uint8Array => {
    assert(out.at <= room, 'A part of a request fits its record')
    const part = out.copy()
    out.reset()
    return part
  }
  for (const [field, inner, content] of childrenOf(message, bytes)) {
    let isFirst = true
    for (const part of split(inner, content, room - shared.length - FRAME_BYTES)) {
      if (typeof part === 'number') {
        yield part
        continue
      }
      // A metric's data is not repeated, so its second part would replace the first.
      if (out.at > 0 && (!isFirst || out.at + FRAME_BYTES + part.length > room)) yield take()
      if (out.at === 0) out.raw(shared)
      writeSized(out, field.number, part)
      isFirst = false
    }
  }
  if (out.at > 0) yield take()
}
