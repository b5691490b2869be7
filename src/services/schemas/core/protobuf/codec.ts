// Protobuf's binary encoding, compiled to closures.
//
// A field with presence is optional, and so is each member of a oneof. A Timestamp is a timestamp,
// and a wrapper such as StringValue is its value. An extension that the schema declares is a field.
// Unknown fields are skipped with a doubt. A declared field with another wire type is an error: it
// shows that the payload has another schema.
import { must } from '../../../../base/assert.ts'
import { Writer } from '../../../../base/writer.ts'
import { binaryCodec } from '../codec/binary.ts'
import { VALUE_STEPS, spend, tooCostly } from '../codec/budget.ts'
import { PayloadError, within, type Codec, type Codecs } from '../codec/codec.ts'
import { Cursor } from '../codec/cursor.ts'
import { noteDoubt } from '../codec/doubts.ts'
import { meaning } from '../codec/meaning.ts'
import { optional, type Field, type RecordShape, type Shape, type Value } from '../shape.ts'
import { camelCase } from './literals.ts'
import { meaningOf } from './meanings.ts'
import { SCALARS, WireType, defaultOf, enumWire, lengthOf, writeBytes } from './scalars.ts'
import type { ProtoWire } from './scalars.ts'
import { featureOf, groupsOf, optionOf, withFeatures } from './types.ts'
import type { ProtoField, ProtoFile, ProtoMessage, ProtoSchema, Scope } from './types.ts'

const NONE: readonly Value[] = []
const NO_ENTRIES: ReadonlyMap<Value, Value> = new Map()
/** A message with more fields inherits its absent values instead of copying them. */
const COPIED_MAX = 64
/** The fields of all messages in a payload, with absent ones. Each is an entry of a table. */
const FIELDS_MAX = 1 << 24
const SECOND = 1_000_000_000n
const EMPTY_MESSAGE = Uint8Array.of(0)
const WRAPPER = /^google\.protobuf\.(Double|Float|U?Int(32|64)|Bool|String|Bytes)Value$/

/** A field of a message. */
interface Slot {
  readonly name: string
  readonly number: number
  readonly index: number
  readonly form: 'single' | 'list' | 'map'
  readonly wire: ProtoWire
  /** Set if the values are records, which merge when a field occurs twice. */
  readonly message: Message | null
  readonly isPacked: boolean
  readonly isRequired: boolean
  /** The indexes of the members of its oneof, or null. */
  readonly rivals: readonly number[] | null
}

function skipField(cursor: Cursor, tag: number): void {
  const wireType = tag & 7
  if (wireType === WireType.varint) cursor.varint()
  else if (wireType === WireType.i64) cursor.skip(8)
  else if (wireType === WireType.i32) cursor.skip(4)
  else if (wireType === WireType.length) cursor.skip(lengthOf(cursor))
  else if (wireType === WireType.group) UNKNOWN_GROUP.read(cursor, null, tag + 1)
  else throw new PayloadError('has a malformed tag')
}

class Message {
  readonly slots: Slot[] = []
  readonly byNumber = new Map<number, Slot>()
  readonly fields: Field[] = []
  readonly absent: Value[] = []
  readonly required: Slot[] = []
  readonly shape: RecordShape
  #inherited: readonly Value[] | undefined

  constructor(name: string) {
    this.shape = { kind: 'record', name, fields: this.fields }
  }

  #blank(): Value[] {
    if (this.absent.length <= COPIED_MAX) return [...this.absent]
    return Object.create((this.#inherited ??= [...this.absent])) as Value[]
  }

  /** Reads fields up to the cursor's end, or up to the `endTag` of a group. */
  read(cursor: Cursor, earlier: Value[] | null, endTag = -1): Value[] {
    const width = this.absent.length
    spend(VALUE_STEPS + (Math.min(width, COPIED_MAX) >> 1))
    if ((cursor.fields += width) > FIELDS_MAX) throw tooCostly()
    cursor.enter()
    const values = earlier ?? this.#blank()
    let hasArm = earlier !== null
    while (cursor.at < cursor.end || endTag >= 0) {
      const tag = cursor.varint()
      if (tag === endTag) break
      if (tag < 8 || cursor.high > 0) throw new PayloadError('has a malformed tag')
      const slot = this.byNumber.get(tag >>> 3)
      if (slot === undefined) {
        noteDoubt('unknown')
        skipField(cursor, tag)
      } else {
        try {
          if (hasArm) clearRivals(slot, values)
          hasArm ||= slot.rivals !== null
          readField(cursor, slot, tag, values)
        } catch (error) {
          throw within(error, slot.name)
        }
      }
    }
    for (const { index, name } of this.required) {
      if (values[index] === null) throw within(new PayloadError('is missing'), name)
    }
    cursor.depth--
    return values
  }

  readDelimited(cursor: Cursor, earlier: Value[] | null): Value[] {
    const { end } = cursor
    cursor.end = lengthOf(cursor) + cursor.at
    const values = this.read(cursor, earlier)
    cursor.end = end
    return values
  }

  write(out: Writer, values: readonly Value[]): void {
    for (const slot of this.slots) {
      const value = values[slot.index] as Value
      const absent = this.absent[slot.index]
      const isEmpty = value instanceof Uint8Array && value.length === 0
      if (Object.is(value, absent) || (isEmpty && absent !== null)) continue
      try {
        const rival = slot.rivals?.find((index) => index < slot.index && values[index] !== null)
        if (rival !== undefined) {
          throw new PayloadError(`is in a oneof with ${this.slots[rival]?.name ?? ''}`)
        }
        writeField(out, slot, value)
      } catch (error) {
        throw within(error, slot.name)
      }
    }
  }

  writeDelimited(out: Writer, values: readonly Value[]): void {
    const inner = new Writer(32)
    this.write(inner, values)
    writeBytes(out, inner.bytes())
  }
}

const UNKNOWN_GROUP = new Message('')

function clearRivals({ rivals, index }: Slot, values: Value[]): void {
  if (rivals === null) return
  spend(rivals.length >> 2)
  for (const rival of rivals) if (rival !== index && values[rival] !== null) values[rival] = null
}

function readField(cursor: Cursor, slot: Slot, tag: number, values: Value[]): void {
  const { wire, index, form, message } = slot
  const isPacked = (tag & 7) !== wire.wireType
  if (isPacked && (form !== 'list' || (tag & 7) !== WireType.length || message !== null)) {
    throw new PayloadError('has the wrong wire type')
  }
  if (form === 'single') {
    const earlier = values[index] as Value[] | null
    if (message === null) {
      const merge = earlier === null ? undefined : wire.merge
      values[index] = merge ? merge(cursor, earlier as never) : wire.read(cursor)
    } else if (wire.wireType === WireType.group)
      values[index] = message.read(cursor, earlier, tag + 1)
    else values[index] = message.readDelimited(cursor, earlier)
  } else if (form === 'map') {
    if (values[index] === NO_ENTRIES) values[index] = new Map()
    const [key = null, value = null] = wire.read(cursor) as Value[]
    const item = value ?? (message as Message).slots[1]?.wire.read(new Cursor(EMPTY_MESSAGE))
    ;(values[index] as Map<Value, Value>).set(key, item as Value)
  } else {
    if (values[index] === NONE) values[index] = []
    readItems(cursor, wire, isPacked, values[index] as Value[])
  }
}

function readItems(cursor: Cursor, wire: ProtoWire, isPacked: boolean, list: Value[]): void {
  const { end } = cursor
  try {
    if (isPacked) cursor.end = lengthOf(cursor) + cursor.at
    for (let isDue = !isPacked; isDue || (isPacked && cursor.at < cursor.end); isDue = false) {
      spend(VALUE_STEPS)
      list.push(wire.read(cursor))
    }
  } catch (error) {
    throw within(error, list.length)
  }
  cursor.end = end
}

function writeField(out: Writer, { number, wire, form, isPacked }: Slot, value: Value): void {
  const items = form === 'single' ? [value] : [...(value as Iterable<Value>)]
  const to = isPacked ? new Writer(32) : out
  for (const [at, item] of items.entries()) {
    if (!isPacked) out.uvarint(number * 8 + wire.wireType)
    try {
      wire.write(to, item as never)
    } catch (error) {
      throw form === 'list' ? within(error, at) : error
    }
  }
  if (!isPacked || items.length === 0) return
  out.uvarint(number * 8 + WireType.length)
  writeBytes(out, to.bytes())
}

function secondsAndNanos(value: bigint): [bigint, number] {
  const nanos = ((value % SECOND) + SECOND) % SECOND
  return [(value - nanos) / SECOND, Number(nanos)]
}

/** The wire form of a message's value, which for some well-known types is not a record. */
function messageWire(message: Message, declared: ProtoMessage): ProtoWire {
  const base = { wireType: WireType.length, zero: null }
  const { fullName, fields } = declared
  const types = fields.map(({ type, label }) => (label === 'repeated' ? '' : type)).join()
  if (fullName === 'google.protobuf.Timestamp' && types === 'int64,int32') {
    const read = (cursor: Cursor, earlier?: bigint): Value => {
      const parts = earlier === undefined ? null : secondsAndNanos(earlier)
      const [seconds, nanos] = message.readDelimited(cursor, parts) as [bigint?, number?]
      return (seconds ?? 0n) * SECOND + BigInt(nanos ?? 0)
    }
    return {
      ...base,
      shape: { kind: 'timestamp', unit: 'ns', isUtc: true, hidesUnit: true },
      read,
      merge: read,
      write(out, value: bigint) {
        const [seconds, nanos] = secondsAndNanos(value)
        if (BigInt.asIntN(64, seconds) !== seconds) throw new PayloadError('is out of range')
        message.writeDelimited(out, [seconds, nanos])
      },
    }
  }
  if (WRAPPER.test(fullName) && Object.hasOwn(SCALARS, types)) {
    const { shape, zero } = SCALARS[types as keyof typeof SCALARS]
    return {
      ...base,
      shape,
      read: (cursor) => message.readDelimited(cursor, null)[0] ?? zero,
      merge: (cursor, earlier) => message.readDelimited(cursor, [earlier])[0] ?? zero,
      write: (out, value) => message.writeDelimited(out, [value]),
    }
  }
  return {
    ...base,
    shape: message.shape,
    read: (cursor) => message.readDelimited(cursor, null),
    write: (out, values) => message.writeDelimited(out, values),
  }
}

const groupWire = (message: Message, endTag: number): ProtoWire => ({
  shape: message.shape,
  wireType: WireType.group,
  zero: null,
  read: (cursor) => message.read(cursor, null, endTag),
  write(out, values) {
    message.write(out, values)
    out.uvarint(endTag)
  },
})

class Compiler {
  readonly #schema: ProtoSchema
  readonly #messages = new Map<ProtoMessage, Message>()
  readonly #enums = new Map<string, ProtoWire>()
  /** The messages whose fields are missing. A long chain of messages must not recurse. */
  readonly #pending: ProtoMessage[] = []
  readonly #extensions: ReadonlyMap<string, readonly (readonly [string, ProtoField])[]>

  constructor(schema: ProtoSchema) {
    this.#schema = schema
    const sorted = [...schema.extensions].sort(([, a], [, b]) => a.number - b.number)
    this.#extensions = Map.groupBy(sorted, ([, { extendee }]) => extendee)
  }

  codec(declared: ProtoMessage): Codec {
    const message = this.#message(declared)
    for (let next = this.#pending.pop(); next; next = this.#pending.pop()) this.#fill(next)
    return binaryCodec({
      shape: message.shape,
      read: (cursor) => message.read(cursor, null),
      write: (out, values) => message.write(out, values),
    })
  }

  #message(declared: ProtoMessage): Message {
    let message = this.#messages.get(declared)
    if (message === undefined) {
      this.#messages.set(declared, (message = new Message(declared.fullName)))
      this.#pending.push(declared)
    }
    return message
  }

  #wire(field: ProtoField, isGroup: boolean): ProtoWire {
    const { type, typeName } = field
    if (type !== 'message' && type !== 'group' && type !== 'enum') return SCALARS[type]
    const declared = this.#schema.types.get(typeName)
    if (declared?.kind === 'message') {
      const message = this.#message(declared)
      if (isGroup) return groupWire(message, field.number * 8 + WireType.groupEnd)
      const wire = messageWire(message, declared)
      return { ...wire, shape: meaning(wire.shape, meaningOf(this.#schema, declared, field)) }
    }
    const file = this.#schema.files.get(typeName) as ProtoFile
    const known = must(declared, 'The parser resolves each type')
    const isClosed = file.syntax === 'proto2' || featureOf('enum_type', known, file) === 'CLOSED'
    const wire = this.#enums.get(typeName) ?? enumWire(known, isClosed)
    this.#enums.set(typeName, wire)
    return wire
  }

  /** Returns a message's fields and then its extensions, each with the file that declares it. */
  #members({ fullName, fields, isMapEntry }: ProtoMessage): (readonly [ProtoField, ProtoFile])[] {
    const { files, extenders } = this.#schema
    const members = fields.map((field) => [field, files.get(fullName) as ProtoFile] as const)
    const taken = new Set(fields.flatMap(({ name, number }) => [name, number]))
    for (const [extension, field] of isMapEntry ? [] : (this.#extensions.get(fullName) ?? [])) {
      if (taken.has(field.number)) continue
      const jsonName = `[${extension}]`
      const name = taken.has(field.name) ? jsonName : field.name
      taken.add(name).add(field.number)
      members.push([{ ...field, name, jsonName }, extenders.get(field) as ProtoFile])
    }
    // A JSON member fills one field, and a field's own name goes first.
    return members.map(([field, file]) => {
      const alias = field.jsonName ?? camelCase(field.name)
      const isTaken = alias !== field.name && taken.has(alias)
      taken.add(alias)
      return [isTaken ? { ...field, jsonName: field.name } : field, file]
    })
  }

  #fill(declared: ProtoMessage): void {
    const message = this.#message(declared)
    const oneofs = declared.oneofs.map((): number[] => [])
    for (const [index, [field, file]] of this.#members(declared).entries()) {
      const { name, number, label } = field
      const target = this.#schema.types.get(field.typeName)
      const entry =
        target?.kind === 'message' && target.isMapEntry && label === 'repeated' ? target : null
      const actual = withFeatures(field, { schema: this.#schema, file, message: declared })
      const wire = this.#wire(field, actual.type === 'group')
      const form = entry ? 'map' : label === 'repeated' ? 'list' : 'single'
      const presence = featureOf('field_presence', field, file)
      const isRequired = actual.label === 'required'
      const isImplicit = declared.isMapEntry || presence === 'IMPLICIT' || file.syntax === 'proto3'
      const rivals = oneofs[field.oneof ?? -1] ?? null
      rivals?.push(index)
      const hasPresence = rivals !== null || field.isProto3Optional || field.extendee !== ''
      const zero = isImplicit && !hasPresence ? wire.zero : null
      // A member of a oneof stays null, or a row would not show which one is set.
      const preset = form === 'single' && rivals === null ? defaultOf(field, wire) : null
      const absent = { single: zero, list: NONE, map: NO_ENTRIES }[form]
      let shape: Shape = absent === null && !isRequired ? optional(wire.shape) : wire.shape
      if (form === 'list') shape = { kind: 'list', of: wire.shape }
      if (entry) shape = this.#mapShape(entry)
      const isRecord = target?.kind === 'message' && wire.shape.kind === 'record'
      const slot: Slot = {
        name,
        number,
        index,
        wire,
        isRequired,
        rivals,
        form,
        message: isRecord ? this.#message(target) : null,
        isPacked: form === 'list' && packs(field, wire, file),
      }
      message.slots.push(slot)
      message.byNumber.set(number, slot)
      message.absent.push(absent)
      if (isRequired) message.required.push(slot)
      message.fields.push({
        name,
        number,
        shape,
        ...(field.jsonName !== null && { jsonName: field.jsonName }),
        ...(preset !== null && { preset }),
        ...(!isRequired && { fallback: () => absent }),
      })
    }
  }

  #mapShape({ fields }: ProtoMessage): Shape {
    const [key, value] = fields.map((field) => this.#wire(field, false)) as [ProtoWire, ProtoWire]
    return { kind: 'map', key: key.shape, of: value.shape }
  }
}

function packs(field: ProtoField, { wireType }: ProtoWire, file: ProtoFile): boolean {
  if (wireType === WireType.length || wireType === WireType.group) return false
  if (featureOf('repeated_field_encoding', field, file) === 'EXPANDED') return false
  return (optionOf(field, 'packed') ?? String(file.syntax !== 'proto2')) === 'true'
}

/**
 * Returns the messages that an index can mean. Serializers count the entries of maps in a
 * descriptor. None sends an entry alone, so the index of one comes from a writer that skips them.
 * Text has its entries last, where Java counts them, but protoc may have had them anywhere.
 * Java also skips the groups of a text, and releases before 0.5.0 have stored those first.
 */
function messagesAt(scope: Scope, index: number, isLast: boolean): ProtoMessage[] {
  const { messages } = scope
  const own = messages.filter(({ isMapEntry }) => !isMapEntry)
  const groups = new Set(groupsOf(scope).values())
  const skipped = messages.slice(0, index + 1).filter((message) => groups.has(message)).length
  const lowest = Math.max(0, index - messages.length + own.length - skipped)
  if (skipped > 0) {
    const plain = own.filter((message) => !groups.has(message)).slice(lowest, index + 1)
    const counted = own.find((message) => message === messages[index])
    const yields = counted === undefined || (isLast && groups.has(counted) && plain.length > 0)
    return yields ? plain : [...new Set([counted, ...plain])]
  }
  if (own.at(-1) === messages[own.length - 1]) return own.slice(lowest, index + 1).reverse()
  const found = messages[index]?.isMapEntry === true ? own[index] : messages[index]
  return found === undefined ? [] : [found]
}

/** Searches level by level, so that a nested message does not hide an outer one of its name. */
function find(file: Scope, name: string): number[] | null {
  const scopes: [Scope, number[]][] = [[file, []]]
  for (const [scope, path] of scopes) {
    for (const [index, message] of scope.messages.entries()) {
      if (message.isMapEntry) continue
      if (message.fullName === name || message.name === name)
        return messagesAt(scope, index, true)[0] === message ? [...path, index] : null
      scopes.push([message, [...path, index]])
    }
  }
  return null
}

/** Returns the codecs of a parsed schema's messages. */
export function protobufCodecs(schema: ProtoSchema): Codecs {
  const compiler = new Compiler(schema)
  const codecs = new Map<string, Codec>()
  const compile = (indexes: readonly number[]): Codec => {
    let scope: Scope | undefined = schema.file
    let isCertain = true
    for (const [at, index] of indexes.entries()) {
      const found: ProtoMessage[] = scope ? messagesAt(scope, index, at === indexes.length - 1) : []
      // Unlike an entry, a group could be sent alone.
      const counted: ProtoMessage | undefined = scope?.messages[index]
      isCertain &&= found.length === 1 && (found[0] === counted || counted?.isMapEntry !== false)
      scope = found.length === 1 || found[0] === counted ? found[0] : undefined
    }
    if (scope === undefined || scope === schema.file) {
      throw new PayloadError(`names the message [${indexes.join()}], which its schema lacks`)
    }
    const own = compiler.codec(scope as ProtoMessage)
    const codec: Codec = isCertain ? own : { ...own, doubt: 'index' }
    codecs.set(indexes.join(), codec)
    return codec
  }
  return {
    hasIndexes: true,
    codec: (indexes) => codecs.get(indexes?.join() ?? '0') ?? compile(indexes ?? [0]),
    indexesOf: (name) => find(schema.file, name),
  }
}
