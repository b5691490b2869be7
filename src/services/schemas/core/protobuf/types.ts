// A parsed Protobuf schema. It has the structure of a FileDescriptorProto, whether it came from
// text or from a descriptor: a map is a repeated field of a nested entry message.
// `parseProtobuf(source)` in parse.ts returns a ProtoSchema.

/** The types of fields. The number of a type in a descriptor is its index plus one. */
export const FIELD_TYPES = [
  ...['double', 'float', 'int64', 'uint64', 'int32', 'fixed64', 'fixed32', 'bool', 'string'],
  ...['group', 'message', 'bytes', 'uint32', 'enum', 'sfixed32', 'sfixed64', 'sint32', 'sint64'],
] as const

/** See `FIELD_TYPES`. */
export type FieldType = (typeof FIELD_TYPES)[number]

/** A scalar as written in a .proto file, such as `true`, `-1` or `"a"`, or a message's fields. */
export type OptionValue = string | readonly ProtoOption[]

/** An option, such as `packed` or `(confluent.field_meta)`. A repeated one occurs many times. */
export interface ProtoOption {
  readonly name: string
  readonly value: OptionValue
}

/** A declaration. */
export interface Declared {
  name: string
  options: ProtoOption[]
}

/** A field or an extension. */
export interface ProtoField extends Declared {
  number: number
  /** A field of proto3 without a label is `optional`. */
  label: 'optional' | 'required' | 'repeated'
  type: FieldType
  /** The key in `ProtoSchema.types` of a message, a group or an enum. Otherwise ''. */
  typeName: string
  /** The index in `oneofs`, or null. */
  oneof: number | null
  /** Whether a field of proto3 has the label `optional`. It is in no oneof here. */
  isProto3Optional: boolean
  /** The declared `json_name`, if it differs from the name in camel case. */
  jsonName: string | null
  /** The declared default as in a descriptor: a string is bare, and bytes have C escapes. */
  defaultValue: string | null
  /** The full name of the message that an extension extends. Otherwise ''. */
  extendee: string
}

/** The numbers from `start` to `end`, both included. */
export interface Range {
  start: number
  end: number
}

/** The numbers and names that a message or an enum may not use. */
export interface Reserving {
  reservedRanges: Range[]
  reservedNames: string[]
}

/** The declarations in a file or a message, each kind in the order of the text. */
export interface Scope {
  messages: ProtoMessage[]
  enums: ProtoEnum[]
  extensions: ProtoField[]
}

/** The modifiers of edition 2024. The number of one in a descriptor is its index plus one. */
export const VISIBILITIES = ['local', 'export'] as const

/** A message or an enum. */
export interface Visible {
  visibility?: (typeof VISIBILITIES)[number] | undefined
}

/** A message. */
export interface ProtoMessage extends Declared, Reserving, Scope, Visible {
  kind: 'message'
  /** With the package, and without a leading dot. */
  fullName: string
  fields: ProtoField[]
  oneofs: Declared[]
  extensionRanges: Range[]
  /** Whether this is the entry of a map. Its fields are the key and the value. */
  isMapEntry: boolean
}

/** An enum. */
export interface ProtoEnum extends Declared, Reserving, Visible {
  kind: 'enum'
  fullName: string
  values: (Declared & { number: number })[]
}

/** A method of a service. */
export interface ProtoMethod extends Declared {
  input: string
  output: string
  streamsInput: boolean
  streamsOutput: boolean
}

/** A .proto file. */
export interface ProtoFile extends Scope {
  /** `proto2`, `proto3`, or an edition such as `2023`. */
  syntax: string
  package: string
  imports: { path: string; kind: '' | 'public' | 'weak' }[]
  options: ProtoOption[]
  services: (Declared & { methods: ProtoMethod[] })[]
}

/** A file whose type names are resolved. */
export interface ProtoSchema {
  readonly file: ProtoFile
  /** The messages and enums of the file and of all that it imports, by full name. */
  readonly types: ReadonlyMap<string, ProtoMessage | ProtoEnum>
  /** The file that declares each of `types`. Its syntax decides packing and presence. */
  readonly files: ReadonlyMap<string, ProtoFile>
  /** The extensions of all these files, by full name. */
  readonly extensions: ReadonlyMap<string, ProtoField>
  /** The file that declares each of `extensions`. */
  readonly extenders: ReadonlyMap<ProtoField, ProtoFile>
}

/** Whether a schema's text is a descriptor in base64. A .proto file has spaces or punctuation. */
export const isDescriptor = (text: string): boolean => /^[\w+/]+={0,2}$/.test(text)

/** Returns the messages that the groups of a scope declare, by their fields. */
export function groupsOf(scope: Scope & { fields?: ProtoField[] }): Map<ProtoField, ProtoMessage> {
  const fields = [...(scope.fields ?? []), ...scope.extensions].filter((f) => f.type === 'group')
  const own = new Map(fields.length === 0 ? [] : scope.messages.map((m) => [m.fullName, m]))
  return new Map(
    fields.flatMap((field) => {
      const message = own.get(field.typeName)
      return message === undefined ? [] : [[field, message] as const]
    }),
  )
}

/** Returns an option's value. An edition's feature may be written in two ways. */
export function optionOf({ options }: Pick<Declared, 'options'>, name: string): string | undefined {
  const [outer, inner] = name.split('.')
  for (const option of options) {
    if (typeof option.value === 'string' && option.name === name) return option.value
    if (typeof option.value === 'string' || option.name !== outer) continue
    const found = optionOf({ options: [...option.value] }, inner ?? '')
    if (found !== undefined) return found
  }
  return undefined
}

/** Returns an edition's feature for a declaration, or else that of its file. */
export const featureOf = (name: string, of: Declared, file: ProtoFile): string | undefined =>
  optionOf(of, `features.${name}`) ?? optionOf(file, `features.${name}`)

/** Returns a field of `message` with the type and label that its features mean in proto2. */
export function withFeatures(
  field: ProtoField,
  { schema, file, message }: { schema: ProtoSchema; file: ProtoFile; message: ProtoMessage },
): ProtoField {
  const target = schema.types.get(field.typeName)
  const isPlain = target?.kind === 'message' && !target.isMapEntry && !message.isMapEntry
  const isGroup = isPlain && featureOf('message_encoding', field, file) === 'DELIMITED'
  const isRequired = featureOf('field_presence', field, file) === 'LEGACY_REQUIRED'
  return {
    ...field,
    type: isGroup ? 'group' : field.type,
    label: isRequired ? 'required' : field.label,
  }
}
