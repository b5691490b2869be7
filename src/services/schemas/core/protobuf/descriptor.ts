// Converts between a file and its FileDescriptorProto, which Python's, Go's and .NET's serializers
// send and request. The numbers here are those of the fields in descriptor.proto.
import { NESTING_MAX } from '../limits.ts'
import { camelCase, joined, quoteBytes, unquote } from './literals.ts'
import type { Options } from './options.ts'
import { FIELD_TYPES, type Declared, type ProtoEnum, type ProtoField } from './types.ts'
import { VISIBILITIES } from './types.ts'
import type { ProtoFile, ProtoMessage, ProtoOption, Range, Visible } from './types.ts'
import { Fields, encodeMessage, malformed } from './wire.ts'

const LABELS = ['optional', 'required', 'repeated'] as const
const EDITIONS: Readonly<Record<string, number>> = { 2023: 1000, 2024: 1001 }

/** The number of the field `options` in the descriptor of each kind of declaration. */
const OPTIONS = {
  File: 8,
  Message: 7,
  Field: 8,
  Oneof: 2,
  Enum: 3,
  EnumValue: 3,
  Service: 3,
  Method: 4,
}
type Kind = keyof typeof OPTIONS

const typeOf = (kind: Kind): string => `google.protobuf.${kind}Options`

/** Reads a descriptor. Its options follow later, because they may need its own extensions. */
export class DescriptorReader {
  readonly #pending: [ProtoOption[], Fields, Kind][] = []

  /** Returns the file without options. Throws SchemaError. */
  file(bytes: Uint8Array): ProtoFile {
    const from = new Fields(bytes)
    const edition = Object.keys(EDITIONS).find((name) => EDITIONS[name] === from.int(14))
    const [publics, weaks] = [new Set(from.all.get(10)), new Set(from.all.get(11))]
    return {
      syntax: edition ?? (from.text(12) || 'proto2'),
      package: from.text(2),
      imports: from.texts(3).map((path, at) => {
        return {
          path,
          kind: publics.has(BigInt(at)) ? 'public' : weaks.has(BigInt(at)) ? 'weak' : '',
        }
      }),
      options: this.#declared(from, 'File').options,
      messages: from.messages(4).map((message) => this.#message(message, 1)),
      enums: from.messages(5).map((type) => this.#enum(type)),
      extensions: from.messages(7).map((field) => ({ ...this.#field(field), oneof: null })),
      services: from.messages(6).map((service) => ({
        ...this.#declared(service, 'Service'),
        methods: service.messages(2).map((method) => ({
          ...this.#declared(method, 'Method'),
          input: method.text(2),
          output: method.text(3),
          streamsInput: method.int(5) !== 0,
          streamsOutput: method.int(6) !== 0,
        })),
      })),
    }
  }

  /** Adds the options to the file. */
  complete(options: () => Options): void {
    for (const [into, from, kind] of this.#pending) {
      for (const option of options().decode(from, typeOf(kind))) {
        if (!['map_entry', 'allow_alias'].includes(option.name)) into.push(option)
      }
    }
  }

  #declared(from: Fields, kind: Kind): Declared {
    const options: ProtoOption[] = []
    for (const encoded of from.messages(OPTIONS[kind])) this.#pending.push([options, encoded, kind])
    return { name: from.text(1), options }
  }

  #message(from: Fields, depth: number): ProtoMessage {
    if (depth > NESTING_MAX / 4) throw malformed()
    const fields = from.messages(2).map((field) => this.#field(field))
    // An optional field of proto3 has a oneof of its own. These come after the declared ones.
    const count = fields.reduce((max, { oneof }) => Math.max(max, (oneof ?? -1) + 1), 0)
    const oneofs = from.messages(8).slice(0, count)
    if (oneofs.length < count) throw malformed()
    return {
      kind: 'message',
      ...this.#declared(from, 'Message'),
      fullName: '',
      fields,
      oneofs: oneofs.map((oneof) => this.#declared(oneof, 'Oneof')),
      messages: from.messages(3).map((nested) => this.#message(nested, depth + 1)),
      enums: from.messages(4).map((type) => this.#enum(type)),
      extensions: from.messages(6).map((field) => ({ ...this.#field(field), oneof: null })),
      extensionRanges: rangesOf(from.messages(5), 1),
      reservedRanges: rangesOf(from.messages(9), 1),
      reservedNames: from.texts(10),
      visibility: VISIBILITIES[from.int(11) - 1],
      isMapEntry: from.messages(7).some((options) => options.int(7) !== 0),
    }
  }

  #field(from: Fields): ProtoField {
    const declared = this.#declared(from, 'Field')
    const type = from.has(5) ? FIELD_TYPES[from.int(5) - 1] : 'message'
    if (type === undefined || from.int(9) < 0) throw malformed()
    const isProto3Optional = from.int(17) !== 0
    const [jsonName, fallback] = [from.text(10), from.text(7)]
    const escaped = type === 'bytes' ? quoteBytes(unquote(`"${fallback}"`)).slice(1, -1) : fallback
    return {
      ...declared,
      number: from.int(3),
      label: LABELS[from.int(4) - 1] ?? 'optional',
      type,
      typeName: /message|enum|group/.test(type) ? from.text(6) : '',
      oneof: from.has(9) && !isProto3Optional ? from.int(9) : null,
      isProto3Optional,
      jsonName: jsonName === '' || jsonName === camelCase(declared.name) ? null : jsonName,
      defaultValue: from.has(7) ? escaped : null,
      extendee: from.text(2),
    }
  }

  #enum(from: Fields): ProtoEnum {
    const declared = this.#declared(from, 'Enum')
    // The linker needs this option.
    if (from.messages(3).some((options) => options.int(2) !== 0)) {
      declared.options.push({ name: 'allow_alias', value: 'true' })
    }
    return {
      kind: 'enum',
      ...declared,
      fullName: '',
      values: from
        .messages(2)
        .map((value) => ({ ...this.#declared(value, 'EnumValue'), number: value.int(2) })),
      reservedRanges: rangesOf(from.messages(4), 0),
      reservedNames: from.texts(5),
      visibility: VISIBILITIES[from.int(6) - 1],
    }
  }
}

/** The ranges of a message exclude their end, so `beyond` is 1. Those of an enum include it. */
const rangesOf = (ranges: readonly Fields[], beyond: number): Range[] =>
  ranges.map((range) => ({ start: range.int(1), end: range.int(2) - beyond }))

const encodeRanges = (ranges: readonly Range[], beyond: number): Uint8Array[] =>
  ranges.map(({ start, end }) => encodeMessage({ 1: start, 2: end + beyond }))

const visibilityOf = ({ visibility }: Visible): number | null =>
  visibility ? VISIBILITIES.indexOf(visibility) + 1 : null

const absolute = (name: string): string | null => (name === '' ? null : `.${name}`)

/** Encodes a linked file. As in Confluent's registry, its name is `default`. */
export function encodeDescriptor(file: ProtoFile, converter: () => Options): Uint8Array {
  const head = ({ name, options }: Declared, kind: Kind, scope: string) => ({
    1: name,
    [OPTIONS[kind]]: options.length > 0 ? converter().encode(options, typeOf(kind), scope) : null,
  })
  const field = (from: ProtoField, scope: string, oneof = from.oneof): Uint8Array =>
    encodeMessage({
      ...head(from, 'Field', scope),
      2: absolute(from.extendee),
      3: from.number,
      4: LABELS.indexOf(from.label) + 1,
      5: FIELD_TYPES.indexOf(from.type) + 1,
      6: absolute(from.typeName),
      7: from.defaultValue,
      9: oneof,
      10: from.jsonName,
      17: from.isProto3Optional,
    })
  const enumeration = (from: ProtoEnum): Uint8Array =>
    encodeMessage({
      ...head(from, 'Enum', from.fullName),
      2: from.values.map((v) =>
        encodeMessage({ ...head(v, 'EnumValue', from.fullName), 2: v.number }),
      ),
      4: encodeRanges(from.reservedRanges, 0),
      5: from.reservedNames,
      6: visibilityOf(from),
    })
  const message = (from: ProtoMessage): Uint8Array => {
    const { fullName: scope } = from
    const oneofs = [...from.oneofs]
    const taken = new Set([...from.fields, ...oneofs].map(({ name }) => name))
    const addOneof = (of: string): number => {
      let name = of.startsWith('_') ? of : `_${of}`
      while (taken.has(name)) name = `X${name}`
      taken.add(name)
      return oneofs.push({ name, options: [] }) - 1
    }
    const entry = from.isMapEntry ? [{ name: 'map_entry', value: 'true' }] : []
    return encodeMessage({
      ...head({ name: from.name, options: [...entry, ...from.options] }, 'Message', scope),
      2: from.fields.map((f) => field(f, scope, f.isProto3Optional ? addOneof(f.name) : f.oneof)),
      3: from.messages.map(message),
      4: from.enums.map(enumeration),
      5: encodeRanges(from.extensionRanges, 1),
      6: from.extensions.map((extension) => field(extension, scope)),
      8: oneofs.map((oneof) => encodeMessage(head(oneof, 'Oneof', scope))),
      9: encodeRanges(from.reservedRanges, 1),
      10: from.reservedNames,
      11: visibilityOf(from),
    })
  }
  const imports = (wanted: string): number[] =>
    file.imports.flatMap(({ kind }, at) => (kind === wanted ? [at] : []))
  const edition = EDITIONS[file.syntax] ?? null
  return encodeMessage({
    ...head({ name: 'default', options: file.options }, 'File', file.package),
    2: file.package || null,
    3: file.imports.map(({ path }) => path),
    4: file.messages.map(message),
    5: file.enums.map(enumeration),
    6: file.services.map((service) =>
      encodeMessage({
        ...head(service, 'Service', file.package),
        2: service.methods.map((method) =>
          encodeMessage({
            ...head(method, 'Method', joined(file.package, service.name)),
            2: absolute(method.input),
            3: absolute(method.output),
            5: method.streamsInput,
            6: method.streamsOutput,
          }),
        ),
      }),
    ),
    7: file.extensions.map((extension) => field(extension, file.package)),
    10: imports('public'),
    11: imports('weak'),
    12: edition === null ? file.syntax === 'proto3' && file.syntax : 'editions',
    14: edition,
  })
}
