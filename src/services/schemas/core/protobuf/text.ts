// Parses the text of a .proto file: proto2, proto3 and editions. It checks only the grammar. Type
// names stay as written, and every named type counts as a message until link.ts resolves it.
import { NESTING_MAX } from '../limits.ts'
import { Tokens, camelCase, entryName, integerOf, isQuoted } from './literals.ts'
import { quoteBytes, unquote, unquoteText } from './literals.ts'
import { FIELD_TYPES, type OptionValue, type ProtoEnum, type ProtoField } from './types.ts'
import type { ProtoFile, ProtoMessage, ProtoMethod, ProtoOption } from './types.ts'
import { VISIBILITIES } from './types.ts'
import type { Range, Reserving, Scope } from './types.ts'

/** The highest number of a field. */
export const FIELD_NUMBER_MAX = 2 ** 29 - 1

/** The types that have no declaration. */
export const SCALARS = FIELD_TYPES.filter((type) => !['group', 'message', 'enum'].includes(type))

const LABELS = ['optional', 'required', 'repeated'] as const

const newMessage = (name: string): ProtoMessage => ({
  kind: 'message',
  name,
  fullName: '',
  options: [],
  fields: [],
  oneofs: [],
  messages: [],
  enums: [],
  extensions: [],
  extensionRanges: [],
  reservedRanges: [],
  reservedNames: [],
  isMapEntry: false,
})

function newField(name: string, number: number, typeName: string): ProtoField {
  const scalar = SCALARS.find((type) => type === typeName)
  return {
    name,
    number,
    label: 'optional',
    type: scalar ?? 'message',
    typeName: scalar === undefined ? typeName : '',
    oneof: null,
    isProto3Optional: false,
    jsonName: null,
    defaultValue: null,
    extendee: '',
    options: [],
  }
}

/** Removes an option that is not one in a descriptor, and returns its value. */
function takeOption(from: { options: ProtoOption[] }, name: string): string | null {
  const value = from.options.find((option) => option.name === name)?.value
  from.options = from.options.filter((option) => option.name !== name)
  return typeof value === 'string' ? value : null
}

class Parser {
  readonly #in: Tokens
  #syntax = 'proto2'
  #depth = 0

  constructor(text: string) {
    this.#in = new Tokens(text)
  }

  file(): ProtoFile {
    const tokens = this.#in
    tokens.next()
    if (tokens.skip('syntax') || tokens.skip('edition')) {
      tokens.expect('=')
      this.#syntax = unquoteText(tokens.literal())
      tokens.expect(';')
    }
    const scope = { messages: [], enums: [], extensions: [], services: [], imports: [] }
    const file: ProtoFile = { syntax: this.#syntax, package: '', options: [], ...scope }
    while (tokens.token !== '') {
      if (file.package === '' && tokens.skip('package')) {
        file.package = tokens.name()
        tokens.expect(';')
      } else if (tokens.skip('import')) {
        const kind = tokens.skip('public') ? 'public' : tokens.skip('weak') ? 'weak' : ''
        file.imports.push({ kind, path: unquoteText(tokens.literal()) })
        tokens.expect(';')
      } else if (tokens.skip('service')) {
        const service = { name: tokens.word(), options: [], methods: [] as ProtoMethod[] }
        this.#block(service.options, () => service.methods.push(this.#method()))
        file.services.push(service)
      } else if (!this.#common(file.options) && !this.#declaration(file)) {
        tokens.expected('a declaration')
      }
    }
    return file
  }

  /** Reads an empty statement or an option, if one follows. */
  #common(options: ProtoOption[]): boolean {
    if (this.#in.skip('option')) {
      options.push(this.#option())
      this.#in.expect(';')
      return true
    }
    return this.#in.skip(';')
  }

  #nested(close: string, item: () => unknown): void {
    // A descriptor of this nesting stays within the 100 levels that Protobuf's parsers allow.
    if (++this.#depth > NESTING_MAX / 4) this.#in.fail(`it is nested too deeply`)
    while (!this.#in.skip(close)) item()
    this.#depth--
  }

  #block(options: ProtoOption[], statement: () => unknown): void {
    this.#in.expect('{')
    this.#nested('}', () => this.#common(options) || statement())
  }

  #declaration(scope: Scope): boolean {
    const tokens = this.#in
    const word =
      this.#syntax === '2024' ? VISIBILITIES.find((at) => at === tokens.token) : undefined
    const visible = word && /^(message|enum)$/.test(tokens.peek()) && { visibility: word }
    if (visible) tokens.next()
    if (tokens.skip('message')) scope.messages.push({ ...this.#message(tokens.word()), ...visible })
    else if (tokens.skip('enum')) scope.enums.push({ ...this.#enum(tokens.word()), ...visible })
    else if (tokens.skip('extend')) {
      const extendee = tokens.name()
      this.#block([], () => scope.extensions.push({ ...this.#field(scope, null), extendee }))
    } else return false
    return true
  }

  #message(name: string): ProtoMessage {
    const tokens = this.#in
    const message = newMessage(name)
    const entries: ProtoMessage[] = []
    this.#block(message.options, () => {
      if (tokens.skip('reserved')) this.#reserved(message, FIELD_NUMBER_MAX)
      else if (tokens.skip('extensions')) {
        do message.extensionRanges.push(this.#range(FIELD_NUMBER_MAX))
        while (tokens.skip(','))
        this.#fieldOptions()
        tokens.expect(';')
      } else if (tokens.skip('oneof')) {
        const declared = { name: tokens.word(), options: [] }
        const oneof = message.oneofs.push(declared) - 1
        this.#block(declared.options, () => message.fields.push(this.#field(message, null, oneof)))
      } else if (!this.#declaration(message)) message.fields.push(this.#field(message, entries))
    })
    // As in Confluent's parser, the entries of maps do not shift the indexes of nested messages.
    message.messages = [...message.messages, ...entries]
    message.isMapEntry = takeOption(message, 'map_entry') === 'true'
    return message
  }

  /** `entries` receives the entry message of a map. It is null where no map is allowed. */
  #field(scope: Scope, entries: ProtoMessage[] | null, oneof: number | null = null): ProtoField {
    const tokens = this.#in
    // .NET's serializer has written this label into the oneof that an optional field implies.
    if (oneof !== null) tokens.skip('optional')
    const label = LABELS.find((word) => tokens.skip(word))
    const typeName = tokens.name()
    const pair = typeName === 'map' && tokens.skip('<') ? this.#pair() : null
    const name = tokens.word()
    tokens.expect('=')
    const field = newField(name, tokens.integer(), typeName)
    field.options = this.#fieldOptions()
    field.label = label ?? 'optional'
    field.oneof = oneof
    field.isProto3Optional = label === 'optional' && this.#syntax === 'proto3'
    if (pair !== null && entries === null) tokens.fail(`the map ${name} is not allowed here`)
    if (pair !== null || oneof !== null) {
      if (label !== undefined) tokens.fail(`the field ${name} cannot be ${label}`)
    } else if (label === undefined && this.#syntax === 'proto2') {
      tokens.fail(`the field ${name} needs a label in proto2`)
    }
    if (pair !== null) {
      Object.assign(field, { label: 'repeated', typeName: entryName(name) })
      entries?.push({ ...newMessage(field.typeName), fields: pair, isMapEntry: true })
    }
    if (typeName === 'group' && tokens.token === '{') {
      Object.assign(field, { type: 'group', typeName: name, name: name.toLowerCase() })
      scope.messages.push(this.#message(name))
    } else tokens.expect(';')
    const [jsonName, fallback] = [takeOption(field, 'json_name'), takeOption(field, 'default')]
    if (jsonName !== null && unquoteText(jsonName) !== camelCase(field.name)) {
      field.jsonName = unquoteText(jsonName)
    }
    if (fallback === null) return field
    if (isQuoted(fallback) !== (field.type === 'string' || field.type === 'bytes')) {
      tokens.fail(`the default of ${name} is not of its type`)
    }
    if (field.type === 'bytes') field.defaultValue = quoteBytes(unquote(fallback)).slice(1, -1)
    else field.defaultValue = field.type === 'string' ? unquoteText(fallback) : fallback
    return field
  }

  #pair(): ProtoField[] {
    const key = newField('key', 1, this.#in.name())
    this.#in.expect(',')
    const value = newField('value', 2, this.#in.name())
    this.#in.expect('>')
    return [key, value]
  }

  #enum(name: string): ProtoEnum {
    const tokens = this.#in
    const reserved = { reservedRanges: [], reservedNames: [] }
    const type: ProtoEnum = {
      kind: 'enum',
      name,
      fullName: '',
      options: [],
      values: [],
      ...reserved,
    }
    this.#block(type.options, () => {
      if (tokens.skip('reserved')) {
        this.#reserved(type, 2 ** 31 - 1)
        return
      }
      const symbol = tokens.word()
      tokens.expect('=')
      type.values.push({ name: symbol, number: tokens.integer(), options: this.#fieldOptions() })
      tokens.expect(';')
    })
    return type
  }

  #reserved({ reservedNames, reservedRanges }: Reserving, max: number): void {
    const tokens = this.#in
    do {
      if (/^[-\d]/.test(tokens.token)) reservedRanges.push(this.#range(max))
      else reservedNames.push(isQuoted(tokens.token) ? unquoteText(tokens.next()) : tokens.word())
    } while (tokens.skip(','))
    tokens.expect(';')
  }

  #range(max: number): Range {
    const start = this.#in.integer()
    if (!this.#in.skip('to')) return { start, end: start }
    return { start, end: this.#in.skip('max') ? max : this.#in.integer() }
  }

  #method(): ProtoMethod {
    const tokens = this.#in
    const argument = (): [boolean, string] => {
      tokens.expect('(')
      const found: [boolean, string] = [tokens.skip('stream'), tokens.name()]
      tokens.expect(')')
      return found
    }
    tokens.expect('rpc')
    const name = tokens.word()
    const [streamsInput, input] = argument()
    tokens.expect('returns')
    const [streamsOutput, output] = argument()
    const options: ProtoOption[] = []
    if (!tokens.skip(';')) this.#block(options, () => tokens.expected('an option'))
    return { name, options, input, output, streamsInput, streamsOutput }
  }

  #fieldOptions(): ProtoOption[] {
    const options: ProtoOption[] = []
    if (!this.#in.skip('[')) return options
    do options.push(this.#option())
    while (this.#in.skip(','))
    this.#in.expect(']')
    return options
  }

  #option(): ProtoOption {
    const tokens = this.#in
    const steps = []
    do {
      const isExtension = tokens.skip('(')
      steps.push(isExtension ? `(${tokens.name()})` : tokens.word())
      if (isExtension) tokens.expect(')')
    } while (steps.length < 10 && tokens.skip('.'))
    tokens.expect('=')
    return { name: steps.join('.'), value: this.#value() }
  }

  #value(): OptionValue {
    const tokens = this.#in
    if (isQuoted(tokens.token)) return tokens.literal()
    const close = tokens.skip('{') ? '}' : tokens.skip('<') ? '>' : null
    if (close === null) {
      const sign = tokens.skip('-') ? '-' : (tokens.skip('+'), '')
      if (!/^\.?\w/.test(tokens.token)) tokens.expected('a value')
      const text = sign + tokens.next()
      return integerOf(text)?.toString() ?? text
    }
    const members: ProtoOption[] = []
    this.#nested(close, () => {
      const isExtension = tokens.skip('[')
      const name = isExtension ? `[${tokens.name()}]` : tokens.word()
      if (isExtension) tokens.expect(']')
      const add = (): boolean => {
        members.push({ name, value: this.#value() })
        return tokens.skip(',') || tokens.skip(';')
      }
      tokens.skip(':')
      if (!tokens.skip('[')) return add()
      while (!tokens.skip(']')) add()
      return tokens.skip(',') || tokens.skip(';')
    })
    return members
  }
}

/** Parses a file. Throws SchemaError with the line. */
export const parseText = (text: string): ProtoFile => new Parser(text).file()
