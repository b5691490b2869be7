// Resolves the type names of parsed files by Protobuf's scoping rules, and checks what the grammar
// cannot: names, numbers, reservations and maps. Text and descriptors pass the same checks.
import { shown } from '../json-text.ts'
import { SchemaError } from '../limits.ts'
import { NAME_LENGTH_MAX, isWord, joined } from './literals.ts'
import { FIELD_NUMBER_MAX } from './text.ts'
import type { ProtoEnum, ProtoField, ProtoFile, ProtoMessage, ProtoSchema } from './types.ts'
import type { Range, Reserving, Scope } from './types.ts'

const SCOPE_DEPTH_MAX = 32

function fail(name: string, reason: string): never {
  throw new SchemaError(`${name.slice(0, NAME_LENGTH_MAX)} ${reason}`)
}

/** Yields a scope and the scopes around it, innermost first. */
export function* outwards(scope: string): Generator<string> {
  for (let end = scope.length; end > 0; end = scope.lastIndexOf('.', end - 1)) {
    yield scope.slice(0, end)
  }
  yield ''
}

/** Returns the full name that `name` has in `scope`. Its first part selects the scope. */
export function resolveName(name: string, scope: string, has: (name: string) => boolean): string {
  if (name.startsWith('.')) return name.slice(1)
  const [first = ''] = name.split('.', 1)
  for (const outer of outwards(scope)) if (has(joined(outer, first))) return joined(outer, name)
  return name
}

/** Returns a test for the numbers of ranges, which takes logarithmic time. */
function rangeTest(owner: string, ranges: readonly Range[], min: number, max: number) {
  const sorted = ranges.toSorted((a, b) => a.start - b.start)
  sorted.forEach(({ start, end }, index) => {
    if (start <= (sorted[index - 1]?.end ?? min - 1) || end < start || end > max) {
      fail(owner, `has the invalid or overlapping range ${start} to ${end}`)
    }
  })
  return (number: number): boolean => {
    let [low, high] = [0, sorted.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((sorted[middle]?.end ?? 0) < number) low = middle + 1
      else high = middle
    }
    return (sorted[low]?.start ?? Infinity) <= number
  }
}

function checkMembers(
  type: Reserving & { fullName: string; extensionRanges?: Range[] },
  members: readonly { name: string; number: number }[],
  { min, max, allowsAliases }: { min: number; max: number; allowsAliases: boolean },
): void {
  const ranges = [...type.reservedRanges, ...(type.extensionRanges ?? [])]
  const isReserved = rangeTest(type.fullName, ranges, min, max)
  const names = new Set(type.reservedNames)
  const numbers = new Set<number>()
  for (const { name, number } of members) {
    const at = `${type.fullName}.${name}`
    if (!isWord(name)) fail(at, 'is not a valid name')
    if (number < min || number > max) fail(at, `has the invalid number ${number}`)
    if (names.has(name)) fail(at, 'has a name that is reserved or in use')
    if (isReserved(number)) fail(at, `has the reserved number ${number}`)
    if (numbers.has(number) && !allowsAliases) fail(at, `has the number ${number} of another`)
    names.add(name)
    numbers.add(number)
  }
}

/** The declarations of several files. Add each file after those that it imports. */
export class Linker {
  readonly types = new Map<string, ProtoMessage | ProtoEnum>()
  readonly files = new Map<string, ProtoFile>()
  readonly extensions = new Map<string, ProtoField>()
  readonly extenders = new Map<ProtoField, ProtoFile>()
  readonly #packages = new Set<string>()

  /** Completes the names in `file`. Throws SchemaError. */
  add(file: ProtoFile): ProtoSchema {
    if (!/^(proto[23]|202[34])$/.test(file.syntax)) fail(shown(file.syntax), 'is not a syntax')
    if (file.package !== '') this.#checkName(file.package, file.package.split('.'))
    for (const name of outwards(file.package)) this.#packages.add(name)
    this.#declare(file, file.package, file)
    this.#link(file, file.package, file)
    for (const service of file.services) {
      this.#checkName(service.name, [service.name, ...service.methods.map(({ name }) => name)])
      for (const method of service.methods) {
        method.input = this.#find(method.input, file.package, method.name).fullName
        method.output = this.#find(method.output, file.package, method.name).fullName
      }
    }
    const { types, files, extensions, extenders } = this
    return { file, types, files, extensions, extenders }
  }

  #checkName(fullName: string, words: readonly string[]): void {
    if (!words.every(isWord)) fail(shown(fullName), 'has an invalid name')
    if (fullName.length > NAME_LENGTH_MAX || fullName.split('.').length > SCOPE_DEPTH_MAX) {
      fail(shown(fullName), 'has too long a name')
    }
  }

  #declare(scope: Scope, prefix: string, file: ProtoFile): void {
    for (const type of [...scope.messages, ...scope.enums]) {
      type.fullName = joined(prefix, type.name)
      this.#checkName(type.fullName, [type.name])
      // Another file may have the name: clients register copies of the well-known files.
      if (this.files.get(type.fullName) === file) fail(type.fullName, 'is defined twice')
      this.types.set(type.fullName, type)
      this.files.set(type.fullName, file)
      if (type.kind === 'message') this.#declare(type, type.fullName, file)
    }
    for (const field of scope.extensions) {
      this.extensions.set(joined(prefix, field.name), field)
      this.extenders.set(field, file)
    }
  }

  #find(name: string, scope: string, user: string): ProtoMessage | ProtoEnum {
    const has = (full: string): boolean => this.types.has(full) || this.#packages.has(full)
    const found = name.length <= NAME_LENGTH_MAX && this.types.get(resolveName(name, scope, has))
    return found || fail(user, `has the type ${shown(name)}, which is not defined`)
  }

  #link(scope: Scope, prefix: string, file: ProtoFile): void {
    for (const field of scope.extensions) {
      this.#checkName(field.name, [field.name])
      field.extendee = this.#find(field.extendee, prefix, field.name).fullName
      this.#field(field, prefix, file)
    }
    for (const type of scope.enums) {
      const allowsAliases = type.options.some((o) => o.name === 'allow_alias' && o.value === 'true')
      checkMembers(type, type.values, { min: -(2 ** 31), max: 2 ** 31 - 1, allowsAliases })
      if (type.values.length === 0) fail(type.fullName, 'has no values')
      if (file.syntax === 'proto3' && type.values[0]?.number !== 0) {
        fail(type.fullName, 'must start with the value 0 in proto3')
      }
    }
    for (const message of scope.messages) {
      const { fullName, fields, oneofs } = message
      checkMembers(message, fields, { min: 1, max: FIELD_NUMBER_MAX, allowsAliases: false })
      for (const field of fields) this.#field(field, fullName, file)
      const used = new Set(fields.map(({ oneof }) => oneof))
      oneofs.forEach(({ name }, index) => {
        if (!isWord(name) || !used.has(index))
          fail(fullName, `has the invalid oneof ${shown(name)}`)
      })
      if (message.isMapEntry) {
        const [key, value] = fields
        if (fields.length !== 2 || key?.number !== 1 || value?.number !== 2) {
          fail(fullName, 'is not the entry of a map')
        }
        if (!/int|fixed|bool|string/.test(key.type)) fail(fullName, 'has an invalid type of key')
      }
      this.#link(message, fullName, file)
    }
  }

  #field(field: ProtoField, scope: string, { syntax }: ProtoFile): void {
    const at = joined(scope, field.name)
    const { number, defaultValue } = field
    if (number < 1 || number > FIELD_NUMBER_MAX || (number >= 19_000 && number < 20_000)) {
      fail(at, `has the invalid number ${number}`)
    }
    if (syntax !== 'proto2' && field.label === 'required')
      fail(at, `cannot be required in ${syntax}`)
    if (defaultValue !== null) {
      if (syntax === 'proto3') fail(at, 'cannot have a default in proto3')
      const isText = field.type === 'string' || field.type === 'bytes'
      if (!isText && !/^-?[\w.+-]+$/.test(defaultValue)) fail(at, 'has an invalid default')
    }
    if (field.type !== 'message' && field.type !== 'enum' && field.type !== 'group') return
    const type = this.#find(field.typeName, scope, at)
    field.typeName = type.fullName
    if (field.type !== 'group' || type.kind === 'enum') field.type = type.kind
  }
}
