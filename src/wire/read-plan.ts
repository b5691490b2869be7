// Compiles one version of a message schema into a decoder made of closures. Presence, nullability
// and compact encoding are resolved once, at compile time. The decoder rejects a list length if the
// remaining bytes cannot hold that many minimal elements. Only the schema determines the nesting
// depth. Byte fields are returned as borrowed views.
import { assert } from '../base/assert.ts'
import { FormatError } from '../base/errors.ts'
import type { Reader } from '../base/reader.ts'
import type { Field, ScalarKind } from './schema.ts'
import { defaultOf, isNullable, isPresent, NO_LIMIT } from './schema.ts'

/** Decodes one value. Throws FormatError on malformed input. */
export type Read = (reader: Reader) => unknown

/** A decoder and the minimum encoded size of its value. */
export interface ReadPlan {
  readonly read: Read
  readonly bytesMin: number
}

/** A message version and whether it uses the flexible encoding. */
export interface Shape {
  readonly version: number
  readonly flexible: boolean
}

/** The maximum string length in bytes. Kafka applies it to compact strings too. */
export const STRING_BYTES_MAX = 0x7fff

const NESTING_MAX = 16

/** Compiles the decoder for a struct. */
export function planStruct(fields: readonly Field[], shape: Shape, depth = 0): ReadPlan {
  assert(depth < NESTING_MAX, 'A schema nests too deep')
  const names: string[] = []
  const reads: Read[] = []
  const tagged = new Map<number, { readonly name: string; readonly read: Read }>()
  let bytesMin = shape.flexible ? 1 : 0
  for (const field of fields) {
    const [name, , options] = field
    const present = isPresent(field, shape.version)
    names.push(name)
    if (present && options?.tag === undefined) {
      const plan = planField(field, shape, depth)
      reads.push(plan.read)
      bytesMin += plan.bytesMin
      continue
    }
    const defaultValue = defaultOf(field)
    reads.push(() => defaultValue)
    if (!present || options?.tag === undefined) continue
    assert(shape.flexible, 'A tagged field stands in a version that is not flexible')
    tagged.set(options.tag, { name, read: planField(field, shape, depth).read })
  }
  const read = (reader: Reader): unknown => {
    const value: Record<string, unknown> = {}
    for (let i = 0; i < names.length; i++) {
      value[names[i] as string] = (reads[i] as Read)(reader)
    }
    if (shape.flexible) readTags(reader, tagged, value)
    return value
  }
  return { read, bytesMin }
}

/** Skips all tagged fields. */
export function skipTags(reader: Reader): void {
  for (let count = reader.uvarint(); count > 0; count--) {
    reader.uvarint()
    reader.take(reader.uvarint())
  }
}

function readTags(
  reader: Reader,
  tagged: ReadonlyMap<number, { readonly name: string; readonly read: Read }>,
  value: Record<string, unknown>,
): void {
  for (let count = reader.uvarint(); count > 0; count--) {
    const field = tagged.get(reader.uvarint())
    const size = reader.uvarint()
    if (size > reader.left) throw new FormatError('A tagged field is longer than the message')
    const end = reader.at + size
    if (field === undefined) {
      reader.at = end
      continue
    }
    value[field.name] = field.read(reader)
    if (reader.at !== end) throw new FormatError('A tagged field does not fill its size')
  }
}

function planField(field: Field, shape: Shape, depth: number): ReadPlan {
  const [, kind, options] = field
  const nullable = isNullable(field, shape.version)
  if (kind === 'struct') {
    const plan = planStruct(options?.fields ?? [], shape, depth + 1)
    if (!nullable) return plan
    // A nullable struct starts with an int8 that is negative for null (KIP-893).
    return { read: (reader) => (reader.int8() < 0 ? null : plan.read(reader)), bytesMin: 1 }
  }
  if (!kind.startsWith('[]')) return planScalar(kind as ScalarKind, nullable, shape)
  const element =
    kind === '[]struct'
      ? planStruct(options?.fields ?? [], shape, depth + 1)
      : planScalar(kind.substring(2) as ScalarKind, false, shape)
  return planList(element, nullable, shape)
}

function planList(element: ReadPlan, nullable: boolean, shape: Shape): ReadPlan {
  const { read } = element
  const bytesMin = Math.max(1, element.bytesMin)
  const readList = (reader: Reader): unknown => {
    const count = readLength(reader, shape.flexible, 4)
    if (count < 0) return nullIfAllowed(nullable)
    if (count * bytesMin > reader.left) throw new FormatError('A list is longer than the message')
    reader.spend(count)
    const list: unknown[] = []
    for (let i = 0; i < count; i++) list.push(read(reader))
    return list
  }
  return { read: readList, bytesMin: shape.flexible ? 1 : 4 }
}

/** Reads a compact length (n + 1 as a varint) or one of `width` bytes. Negative means null. */
function readLength(reader: Reader, compact: boolean, width: 2 | 4): number {
  if (compact) return reader.uvarint() - 1
  return width === 2 ? reader.int16() : reader.int32()
}

function nullIfAllowed(nullable: boolean): null {
  if (!nullable) throw new FormatError('A field that must not be null is null')
  return null
}

function planScalar(kind: ScalarKind, nullable: boolean, { flexible }: Shape): ReadPlan {
  switch (kind) {
    case 'bool':
      return { read: (reader) => reader.bool(), bytesMin: 1 }
    case 'int8':
      return { read: (reader) => reader.int8(), bytesMin: 1 }
    case 'int16':
      return { read: (reader) => reader.int16(), bytesMin: 2 }
    case 'uint16':
      return { read: (reader) => reader.uint16(), bytesMin: 2 }
    case 'int32':
      return { read: (reader) => reader.int32(), bytesMin: 4 }
    case 'uint32':
      return { read: (reader) => reader.uint32(), bytesMin: 4 }
    case 'int64':
      return { read: (reader) => reader.int64(), bytesMin: 8 }
    case 'int64max':
      return { read: readInt64Max, bytesMin: 8 }
    case 'float64':
      return { read: (reader) => reader.float64(), bytesMin: 8 }
    case 'uuid':
      return { read: (reader) => reader.uuid(), bytesMin: 16 }
    case 'string':
      return planString(nullable, flexible)
    case 'bytes':
    case 'records':
      return planBytes(nullable, flexible)
  }
}

function planString(nullable: boolean, flexible: boolean): ReadPlan {
  const read = (reader: Reader): unknown => {
    const length = readLength(reader, flexible, 2)
    if (length < 0) return nullIfAllowed(nullable)
    if (length > STRING_BYTES_MAX) throw new FormatError('A string is longer than 32767 bytes')
    return reader.text(length)
  }
  return { read, bytesMin: flexible ? 1 : 2 }
}

function planBytes(nullable: boolean, flexible: boolean): ReadPlan {
  const read = (reader: Reader): unknown => {
    const length = readLength(reader, flexible, 4)
    return length < 0 ? nullIfAllowed(nullable) : reader.raw(length)
  }
  return { read, bytesMin: flexible ? 1 : 4 }
}

/** Reads an int64 and maps 2^63-1 to `NO_LIMIT`. */
export function readInt64Max(reader: Reader): number {
  const at = reader.take(8)
  if (reader.view.getInt32(at) === 0x7fffffff && reader.view.getUint32(at + 4) === 0xffffffff) {
    return NO_LIMIT
  }
  reader.at = at
  return reader.int64()
}
