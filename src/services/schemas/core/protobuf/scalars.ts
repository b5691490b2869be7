// The wire forms of Protobuf's scalar types and enums.
// A 32-bit field keeps the low bits of a longer varint, as the official parsers do.
import type { Writer } from '../../../../base/writer.ts'
import type { Wire } from '../codec/binary.ts'
import { PayloadError } from '../codec/codec.ts'
import { SCRATCH, utf8Bytes, writeScratch, writeVarint, writeZigzag } from '../codec/cursor.ts'
import type { Cursor } from '../codec/cursor.ts'
import { notOneOf } from '../codec/json-in.ts'
import type { Shape, Value } from '../shape.ts'
import { integerOf, unquote } from './literals.ts'
import type { FieldType, ProtoEnum, ProtoField } from './types.ts'

/** The low three bits of a tag. */
export const WireType = { varint: 0, i64: 1, length: 2, group: 3, groupEnd: 4, i32: 5 } as const

/** The wire form of one value of a field. */
export interface ProtoWire extends Wire {
  readonly wireType: number
  /** The value of an absent field without presence. */
  readonly zero: Value
  /** Reads a further occurrence of a field, if that merges with the earlier one. */
  readonly merge?: (cursor: Cursor, earlier: never) => Value
}

/** Reads the length of a string, a message or a packed list. */
export function lengthOf(cursor: Cursor): number {
  const length = cursor.varint()
  if (cursor.high > 0 || length > cursor.end - cursor.at) throw new PayloadError('is cut off')
  return length
}

/** Writes bytes after their length. */
export function writeBytes(out: Writer, bytes: Uint8Array): void {
  out.uvarint(bytes.length)
  out.raw(bytes)
}

function unsigned(value: bigint, bits: number): bigint {
  if (BigInt.asUintN(bits, value) === value) return value
  throw new PayloadError(`must be an unsigned integer of ${bits} bits`)
}

const INT: Shape = { kind: 'int' }
const LONG: Shape = { kind: 'long' }
const UINT64: Shape = { kind: 'decimal', precision: 20, scale: 0 }

const varint = (shape: Shape, read: Wire['read'], write: Wire['write']): ProtoWire => {
  return { shape, read, write, wireType: WireType.varint, zero: shape === INT ? 0 : 0n }
}

const fixed = (
  shape: Shape,
  size: number,
  get: (view: DataView) => Value,
  set: (value: never) => void,
): ProtoWire => ({
  shape,
  wireType: size === 4 ? WireType.i32 : WireType.i64,
  zero: shape === LONG || shape === UINT64 ? 0n : 0,
  read: (cursor) => get(cursor.fixed(size)),
  write(out, value) {
    set(value)
    writeScratch(out, size)
  },
})

/** The types that name no declaration. */
export const SCALARS: Readonly<
  Record<Exclude<FieldType, 'message' | 'group' | 'enum'>, ProtoWire>
> = {
  int32: varint(
    INT,
    (cursor) => cursor.varint() | 0,
    (out, value: number) => writeVarint(out, BigInt(value)),
  ),
  int64: varint(LONG, (cursor) => BigInt.asIntN(64, cursor.uint64()), writeVarint),
  uint32: varint(
    LONG,
    (cursor) => BigInt(cursor.varint()),
    (out, value) => writeVarint(out, unsigned(value, 32)),
  ),
  uint64: varint(
    UINT64,
    (cursor) => cursor.uint64(),
    (out, value) => writeVarint(out, unsigned(value, 64)),
  ),
  sint32: varint(
    INT,
    (cursor) => {
      const low = cursor.varint()
      return (low >>> 1) ^ -(low & 1)
    },
    (out, value) => out.varint(value),
  ),
  sint64: varint(LONG, (cursor) => cursor.sint64(), writeZigzag),
  bool: {
    ...varint(
      { kind: 'boolean' },
      (cursor) => cursor.varint() + cursor.high > 0,
      (out, value) => out.bool(value),
    ),
    zero: false,
  },
  float: fixed(
    { kind: 'float' },
    4,
    (view) => view.getFloat32(0, true),
    (value) => SCRATCH.setFloat32(0, value, true),
  ),
  double: fixed(
    { kind: 'double' },
    8,
    (view) => view.getFloat64(0, true),
    (value) => SCRATCH.setFloat64(0, value, true),
  ),
  sfixed32: fixed(
    INT,
    4,
    (view) => view.getInt32(0, true),
    (value) => SCRATCH.setInt32(0, value, true),
  ),
  sfixed64: fixed(
    LONG,
    8,
    (view) => view.getBigInt64(0, true),
    (value) => SCRATCH.setBigInt64(0, value, true),
  ),
  fixed32: fixed(
    LONG,
    4,
    (view) => BigInt(view.getUint32(0, true)),
    (value) => SCRATCH.setUint32(0, Number(unsigned(value, 32)), true),
  ),
  fixed64: fixed(
    UINT64,
    8,
    (view) => view.getBigUint64(0, true),
    (value) => SCRATCH.setBigUint64(0, unsigned(value, 64), true),
  ),
  string: {
    shape: { kind: 'string' },
    wireType: WireType.length,
    zero: '',
    read: (cursor) => cursor.string(lengthOf(cursor)),
    write: (out, text) => writeBytes(out, utf8Bytes(text)),
  },
  bytes: {
    shape: { kind: 'bytes' },
    wireType: WireType.length,
    zero: new Uint8Array(0),
    read: (cursor) => cursor.view(lengthOf(cursor)),
    write: writeBytes,
  },
}

/** Returns the declared default of a field, or null unless it has one that is of its type. */
export function defaultOf({ type, defaultValue: text }: ProtoField, { shape }: ProtoWire): Value {
  if (text === null || type === 'string') return text
  if (type === 'bytes') return unquote(`"${text}"`)
  if (type === 'bool') return text === 'true' ? true : text === 'false' ? false : null
  if (shape.kind === 'enum') return shape.symbols.includes(text) ? text : null
  const integer = integerOf(text)
  if (type === 'float' || type === 'double') {
    const value = Number(text === '-0' ? text : (integer ?? text.replace('inf', 'Infinity')))
    if (Number.isNaN(value) && !text.endsWith('nan')) return null
    return type === 'float' ? Math.fround(value) : value
  }
  const bits = Number(/32|64/.exec(type)?.[0] ?? 0)
  if (bits === 0 || integer === null) return null
  if (BigInt[/^(u|fixed)/.test(type) ? 'asUintN' : 'asIntN'](bits, integer) !== integer) return null
  return shape === INT ? Number(integer) : integer
}

/** Returns the wire form of an enum. In a closed one, as in proto2, other numbers are invalid. */
export function enumWire({ fullName, values }: ProtoEnum, isClosed: boolean): ProtoWire {
  const symbols = values.map(({ name }) => name)
  // The first of several aliases names a number.
  const names = new Map(values.toReversed().map(({ name, number }) => [number, name]))
  const numbers = new Map(values.map(({ name, number }) => [name, number]))
  const nameOf = (number: number, isStrict = true): string =>
    names.get(number) ?? (isClosed && isStrict ? notOneOf(symbols) : String(number))
  return {
    shape: { kind: 'enum', name: fullName, symbols },
    wireType: WireType.varint,
    zero: symbols[0] ?? '0',
    read: (cursor) => nameOf(cursor.varint() | 0, cursor.isStrict),
    write(out, name: string) {
      const number = numbers.get(name) ?? Number(name) | 0
      if (!numbers.has(name) && String(number) !== name) notOneOf(symbols)
      nameOf(number)
      writeVarint(out, BigInt(number))
    },
  }
}
