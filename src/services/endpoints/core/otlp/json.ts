// Converts an export request from OTLP's JSON to Protobuf. It reads the text once and builds no
// objects, so integers keep all their digits and memory follows the size of the result.
//
// OTLP differs from Protobuf's usual JSON: ids are hexadecimal, enums are numbers, and unknown
// members are ignored. Like the Collector, the conversion also accepts names in snake case.
import { fromBase64 } from '../../../../base/base64.ts'
import { TooLargeError } from '../../../../base/errors.ts'
import { Writer } from '../../../../base/writer.ts'
import { PayloadError, within } from '../../../schemas/core/codec/codec.ts'
import {
  SCRATCH,
  utf8Bytes,
  writeScratch,
  writeVarint,
  writeZigzag,
} from '../../../schemas/core/codec/cursor.ts'
import { Wire, type Field, type Message } from './messages.ts'
import { writeSized } from './protobuf.ts'

/** A pull parser that bounds the nesting, such as the gateway's JsonReader. */
export interface JsonSource {
  kind(): string
  position(): number
  enter(kind: 'object' | 'array'): boolean
  next(kind: 'object' | 'array'): boolean
  name(): string
  string(): string
  raw(): Uint8Array
  finish(): void
}

const decoder = new TextDecoder()
const NUMBER = /^(-?\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/
/** No exporter writes a longer integer, and its digits would cost quadratic time. */
const DIGITS_MAX = 100
/** So many bytes of JSON take about 10 ms. */
const TURN_BYTES = 64 * 1024

function fail(expected: string): never {
  throw new PayloadError(`must be ${expected}`)
}

/**
 * Returns the message in Protobuf, unchecked. It yields wherever its caller should let other work
 * run. Throws PayloadError or TooLargeError.
 */
export function* fromJson(
  message: Message,
  json: JsonSource,
  bytesMax: number,
  onUnknown?: () => void,
): Generator<void, Uint8Array> {
  const out = new Writer(4096)
  let turnEnd = TURN_BYTES
  const isDue = (): boolean => {
    if (out.at > bytesMax) throw new TooLargeError('The request is too large as Protobuf')
    if (json.position() < turnEnd) return false
    turnEnd = json.position() + TURN_BYTES
    return true
  }
  function* writeMessage({ byName }: Message): Generator<void> {
    for (let more = json.enter('object'); more; more = json.next('object')) {
      const field = byName.get(json.name())
      if (field === undefined) onUnknown?.()
      try {
        if (field === undefined || json.kind() === 'null') yield* skipValue()
        else if (field.isRepeated) yield* writeList(field)
        else if (field.message === undefined) writeScalar(out, json, field)
        else {
          const at = beginSized(out, field)
          yield* writeMessage(field.message)
          endSized(out, at)
        }
      } catch (error) {
        throw field === undefined ? error : within(error, field.name)
      }
      if (isDue()) yield
    }
  }
  function* writeList(field: Field): Generator<void> {
    const packedAt = field.wire === Wire.sized ? null : beginSized(out, field)
    for (let more = json.enter('array'); more; more = json.next('array')) {
      if (packedAt !== null) writeNumber(out, json, field)
      else if (field.message === undefined) writeScalar(out, json, field)
      else {
        const at = beginSized(out, field)
        yield* writeMessage(field.message)
        endSized(out, at)
      }
      if (isDue()) yield
    }
    if (packedAt !== null) endSized(out, packedAt)
  }
  function* skipValue(): Generator<void> {
    const kind = json.kind()
    if (kind !== 'object' && kind !== 'array') return void json.raw()
    for (let more = json.enter(kind); more; more = json.next(kind)) {
      if (kind === 'object') json.name()
      yield* skipValue()
      if (isDue()) yield
    }
  }
  yield* writeMessage(message)
  json.finish()
  return out.bytes()
}

function writeScalar(out: Writer, json: JsonSource, field: Field): void {
  if (field.wire === Wire.sized) return void writeSized(out, field.number, bytesOf(json, field))
  out.uvarint(field.number * 8 + field.wire)
  writeNumber(out, json, field)
}

/** Begins a field whose length is not known yet. Most lengths fit one byte. */
function beginSized(out: Writer, field: Field): number {
  out.uvarint(field.number * 8 + Wire.sized)
  return out.reserve(1)
}

function endSized(out: Writer, at: number): void {
  const length = out.at - at - 1
  const extra = Math.floor((31 - Math.clz32(length | 1)) / 7)
  if (extra > 0) {
    out.reserve(extra)
    out.bytes().copyWithin(at + 1 + extra, at + 1)
  }
  out.at = at
  out.uvarint(length)
  out.at += length
}

function bytesOf(json: JsonSource, { type }: Field): Uint8Array {
  if (json.kind() !== 'string') fail('a string')
  if (type === 'bytes') return fromBase64(json.string()) ?? fail('base64')
  if (type !== 'string') {
    const text = json.string()
    if (text.length > 32 || !/^([\da-f]{2})*$/i.test(text)) fail('an id in hexadecimal')
    return Uint8Array.from(text.match(/../g) ?? [], (pair) => parseInt(pair, 16))
  }
  const quoted = json.raw()
  // An SDK that shortens a text can halve a surrogate pair. The half becomes U+FFFD.
  if (quoted.includes(0x5c)) return utf8Bytes(JSON.parse(decoder.decode(quoted)) as string)
  return quoted.subarray(1, -1)
}

function writeNumber(out: Writer, json: JsonSource, { type, wire }: Field): void {
  const text = json.kind() === 'string' ? json.string() : decoder.decode(json.raw())
  if (type === 'bool') return out.bool(text === 'true' || (text !== 'false' && fail('a boolean')))
  if (type === 'double') {
    const isNumber = NUMBER.test(text) && Number.isFinite(Number(text))
    if (!isNumber && !/^(NaN|-?Infinity)$/.test(text)) fail('a number')
    SCRATCH.setFloat64(0, Number(text), true)
    return writeScratch(out, 8)
  }
  const bits = type.endsWith('32') ? 32 : 64
  const value = integerOf(text)
  const fitted = /^[uf]/.test(type) ? BigInt.asUintN(bits, value) : BigInt.asIntN(bits, value)
  if (fitted !== value) fail(`in the range of ${type}`)
  if (wire === Wire.varint) return (type === 'sint32' ? writeZigzag : writeVarint)(out, value)
  SCRATCH.setBigInt64(0, value, true)
  writeScratch(out, bits / 8)
}

/** Reads any spelling of an integer, such as `1.5e18`. */
function integerOf(text: string): bigint {
  const [, whole, fraction = '', exponent = '0'] = NUMBER.exec(text) ?? []
  const shift = Number(exponent) - fraction.length
  if (whole === undefined || text.length + Math.abs(shift) > DIGITS_MAX) fail('an integer')
  const [digits, factor] = [BigInt(whole + fraction), 10n ** BigInt(Math.abs(shift))]
  if (shift >= 0) return digits * factor
  return digits % factor === 0n ? digits / factor : fail('an integer')
}
