// Compiles one version of a message schema into an encoder, the counterpart of read-plan.ts.
// Missing fields get their defaults and fields that the version lacks are skipped, so a handler can
// build one value for all versions. Tagged fields are written in tag order unless they hold their
// default. An illegal null or an oversized string throws `refused`. An out-of-range number is a bug
// and fails an assertion.
import { assert } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'
import { Writer } from '../base/writer.ts'
import type { Shape } from './read-plan.ts'
import { STRING_BYTES_MAX } from './read-plan.ts'
import type { Field, ScalarKind } from './schema.ts'
import { defaultOf, emptyOf, isNullable, isPresent, NO_LIMIT } from './schema.ts'

/** Encodes one value. `undefined` selects the field's default. */
export type Write = (writer: Writer, value: unknown) => void

/** A repeated list of at least this length is copied instead of encoded again. */
const REPEATED_MIN = 8

/** A list with its length, already encoded for the version of the message that carries it. */
export class EncodedList {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }
}

interface FieldPlan {
  readonly name: string
  readonly write: Write
}

interface TagPlan extends FieldPlan {
  readonly tag: number
  readonly isDefault: (value: unknown) => boolean
}

/** Compiles the encoder for a struct. */
export function planStructWrite(fields: readonly Field[], shape: Shape): Write {
  const plain: FieldPlan[] = []
  const tagged: TagPlan[] = []
  for (const field of fields) {
    if (!isPresent(field, shape.version)) continue
    const [name, , options] = field
    const write = planFieldWrite(field, shape)
    if (options?.tag === undefined) plain.push({ name, write })
    else tagged.push({ name, write, tag: options.tag, isDefault: planIsDefault(field, shape) })
  }
  tagged.sort((a, b) => a.tag - b.tag)
  return (writer, value) => {
    const struct = value as Readonly<Record<string, unknown>>
    for (const { name, write } of plain) write(writer, struct[name])
    if (shape.flexible) writeTags(writer, tagged, struct)
  }
}

/** Yields to the event loop. */
export type Pause = () => Promise<void>

/** An encoder that awaits `pause` periodically. */
export type PacedWrite = (writer: Writer, value: unknown, pause: Pause) => Promise<void>

/** The number of top-level list items encoded between pauses. */
export const PACED_ITEMS = 500

/** Compiles a pausing encoder, for messages whose top-level lists may have thousands of items. */
export function planPacedWrite(fields: readonly Field[], shape: Shape): PacedWrite {
  const plain = fields
    .filter((field) => isPresent(field, shape.version) && field[2]?.tag === undefined)
    .map((field) => ({
      name: field[0],
      write: planFieldWrite(field, shape),
      item: field[1] === '[]struct' ? planStructWrite(field[2]?.fields ?? [], shape) : null,
    }))
  const writeTagged = planStructWrite(
    fields.filter((field) => field[2]?.tag !== undefined),
    shape,
  )
  return async (writer, value, pause) => {
    const struct = value as Readonly<Record<string, unknown>>
    for (const { name, write, item } of plain) {
      const list = struct[name]
      if (item === null || !Array.isArray(list) || list.length <= PACED_ITEMS) {
        write(writer, list)
        continue
      }
      writeLength(writer, list.length, shape.flexible)
      for (let i = 0; i < list.length; i++) {
        if (i > 0 && i % PACED_ITEMS === 0) await pause()
        item(writer, list[i])
      }
    }
    writeTagged(writer, struct)
  }
}

/** A pool of writers for measuring tagged values. Each nesting level borrows one. */
const scratch: Writer[] = []

function writeTags(
  writer: Writer,
  tagged: readonly TagPlan[],
  struct: Readonly<Record<string, unknown>>,
): void {
  let count = 0
  for (const { name, isDefault } of tagged) if (!isDefault(struct[name])) count++
  writer.uvarint(count)
  if (count === 0) return
  const inner = scratch.pop() ?? new Writer()
  for (const { name, tag, write, isDefault } of tagged) {
    const value = struct[name]
    if (isDefault(value)) continue
    inner.reset()
    write(inner, value)
    writer.uvarint(tag)
    writer.uvarint(inner.at)
    writer.raw(inner.bytes())
  }
  scratch.push(inner)
}

function planIsDefault(field: Field, shape: Shape): (value: unknown) => boolean {
  const [, kind, options] = field
  const defaultValue = defaultOf(field)
  if (kind === 'struct' && defaultValue !== null) {
    const parts = (options?.fields ?? [])
      .filter((part) => isPresent(part, shape.version))
      .map((part) => ({ name: part[0], isDefault: planIsDefault(part, shape) }))
    return (value) => {
      if (value === undefined) return true
      if (value === null) return false
      const struct = value as Readonly<Record<string, unknown>>
      return parts.every(({ name, isDefault }) => isDefault(struct[name]))
    }
  }
  if (defaultValue !== null && (kind.startsWith('[]') || kind === 'bytes')) {
    return (value) =>
      value === undefined || (value as { readonly length: number } | null)?.length === 0
  }
  return (value) => value === undefined || Object.is(value, defaultValue)
}

function planFieldWrite(field: Field, shape: Shape): Write {
  const [name, kind, options] = field
  const nullable = isNullable(field, shape.version)
  // In versions where the field is not nullable, a null default becomes the zero value.
  const defaultValue = nullable ? defaultOf(field) : (defaultOf(field) ?? emptyOf(field))
  const write = planValueWrite(kind, options?.fields ?? [], shape)
  const writeNull = planNullWrite(field, shape)
  const hasPresenceByte = kind === 'struct' && nullable
  return (writer, input) => {
    const value = input === undefined ? defaultValue : input
    if (value === null) {
      if (!nullable) throw new OperatingError('refused', `Cannot encode null as ${name}`)
      writeNull(writer)
      return
    }
    if (hasPresenceByte) writer.int8(1)
    write(writer, value)
  }
}

function planNullWrite([, kind]: Field, { flexible }: Shape): (writer: Writer) => void {
  if (kind === 'struct') return (writer) => writer.int8(-1)
  if (flexible) return (writer) => writer.uvarint(0)
  return kind === 'string' ? (writer) => writer.int16(-1) : (writer) => writer.int32(-1)
}

function planValueWrite(kind: Field[1], fields: readonly Field[], shape: Shape): Write {
  if (kind === 'struct') return planStructWrite(fields, shape)
  if (!kind.startsWith('[]')) return planScalarWrite(kind as ScalarKind, shape)
  const element =
    kind === '[]struct'
      ? planStructWrite(fields, shape)
      : planScalarWrite(kind.substring(2) as ScalarKind, shape)
  return (writer, value) => {
    if (value instanceof EncodedList) return writer.raw(value.bytes)
    const list = value as readonly unknown[]
    // Thousands of topics may share one list of settings, so reuse its encoding.
    if (list.length >= REPEATED_MIN && writer.repeat(list)) return
    const from = writer.at
    writeLength(writer, list.length, shape.flexible)
    for (const item of list) element(writer, item)
    if (list.length >= REPEATED_MIN) writer.remember(list, from)
  }
}

function writeLength(writer: Writer, length: number, compact: boolean): void {
  if (compact) writer.uvarint(length + 1)
  else writer.int32(length)
}

function inRange(value: unknown, min: number, max: number): number {
  const number = value as number
  assert(Number.isInteger(number), 'A number on the wire is not an integer')
  assert(number >= min, 'A number on the wire is below its range')
  assert(number <= max, 'A number on the wire is above its range')
  return number
}

function planScalarWrite(kind: ScalarKind, { flexible }: Shape): Write {
  switch (kind) {
    case 'bool':
      return (writer, value) => writer.bool(value as boolean)
    case 'int8':
      return (writer, value) => writer.int8(inRange(value, -0x80, 0x7f))
    case 'int16':
      return (writer, value) => writer.int16(inRange(value, -0x8000, 0x7fff))
    case 'uint16':
      return (writer, value) => writer.uint16(inRange(value, 0, 0xffff))
    case 'int32':
      return (writer, value) => writer.int32(inRange(value, -0x80000000, 0x7fffffff))
    case 'uint32':
      return (writer, value) => writer.uint32(inRange(value, 0, 0xffffffff))
    case 'int64':
      return (writer, value) => writer.int64(inRange(value, -NO_LIMIT, NO_LIMIT))
    case 'int64max':
      return writeInt64Max
    case 'float64':
      return (writer, value) => writer.float64(value as number)
    case 'uuid':
      return (writer, value) => writer.uuid(value as string)
    case 'string':
      return (writer, value) => writeString(writer, value as string, flexible)
    case 'bytes':
    case 'records':
      return (writer, value) => {
        const bytes = value as Uint8Array
        writeLength(writer, bytes.length, flexible)
        writer.raw(bytes)
      }
  }
}

function writeInt64Max(writer: Writer, value: unknown): void {
  if (value !== NO_LIMIT) {
    writer.int64(inRange(value, -NO_LIMIT, NO_LIMIT))
    return
  }
  writer.int32(0x7fffffff)
  writer.uint32(0xffffffff)
}

function writeString(writer: Writer, text: string, compact: boolean): void {
  const length = utf8Length(text)
  if (length > STRING_BYTES_MAX) {
    throw new OperatingError('refused', `Cannot encode a string of ${length} bytes: over 32767`)
  }
  if (compact) writer.uvarint(length + 1)
  else writer.int16(length)
  writer.text(text)
}

/** Returns the UTF-8 length of `text`. A lone surrogate counts as U+FFFD. */
export function utf8Length(text: string): number {
  let length = text.length
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    if (unit < 0x80) continue
    length += unit < 0x800 ? 1 : 2
    if (unit < 0xd800 || unit > 0xdbff) continue
    const next = text.charCodeAt(i + 1)
    // A pair of surrogates is two units and four bytes.
    if (next >= 0xdc00 && next <= 0xdfff) i++
  }
  return length
}
