// Decides whether a reader's Protobuf schema can read the messages of a writer's. Fields match by
// number, and may change their type only within a group that shares its encoding. Imported messages
// are compared too, because a new version may refer to newer ones.
import { Findings, Pairs, pathTo, type Sides } from '../findings.ts'
import { withFeatures } from './types.ts'
import type { ProtoField, ProtoFile, ProtoMessage, ProtoSchema } from './types.ts'

const GROUPS = [
  ['int32', 'uint32', 'int64', 'uint64', 'bool', 'enum'],
  ['sint32', 'sint64'],
  ['fixed32', 'sfixed32'],
  ['fixed64', 'sfixed64'],
  ['string', 'bytes'],
]

const describe = ({ label, type, typeName }: ProtoField): string =>
  (label === 'optional' ? '' : `${label} `) +
  (type === 'group' ? 'delimited ' : '') +
  (typeName || type)

/** Returns the lookup of a message's fields and extensions. */
function fieldsIn(schema: ProtoSchema): (message: ProtoMessage) => ProtoField[] {
  const extensions = Map.groupBy(schema.extensions.values(), ({ extendee }) => extendee)
  return (message) =>
    [...message.fields, ...(extensions.get(message.fullName) ?? [])].map((field) => {
      const file = (schema.extenders.get(field) ?? schema.files.get(message.fullName)) as ProtoFile
      return withFeatures(field, { schema, file, message })
    })
}

/** Returns the reasons why `reader` cannot read `writer`. Throws SchemaError beyond the budget. */
export function compareProtobuf(reader: ProtoSchema, writer: ProtoSchema, sides: Sides): string[] {
  const findings = new Findings()
  const differ = (path: string, written: string, read: string): void =>
    findings.add(path, `${written} in ${sides.writer}, but ${read} in ${sides.reader}`)
  if (reader.file.package !== writer.file.package) {
    differ('', `has the package '${writer.file.package}'`, `'${reader.file.package}'`)
    return findings.texts
  }
  const [readFields, writtenFields] = [fieldsIn(reader), fieldsIn(writer)]
  const seen = new Pairs()
  const work: [ProtoMessage, ProtoMessage][] = []
  for (const [name, written] of writer.types) {
    if (written.kind !== 'message' || written.isMapEntry) continue
    if (writer.files.get(name) !== writer.file) continue
    const read = reader.types.get(name)
    if (read?.kind === 'message') work.push([read, written])
    else differ('', `has the message ${name}`, 'not')
  }
  const fits = (read: ProtoField, written: ProtoField): boolean => {
    // Numbers may be packed, so a single one and a list differ in their encoding.
    const isResized = (read.label === 'repeated') !== (written.label === 'repeated')
    if (isResized && !/string|bytes|message|group/.test(read.type)) return false
    if (read.type !== written.type) {
      return GROUPS.some((group) => group.includes(read.type) && group.includes(written.type))
    }
    const [to, from] = [reader.types.get(read.typeName), writer.types.get(written.typeName)]
    if (to?.kind !== 'message' || from?.kind !== 'message') return true
    if (to.fullName !== from.fullName && !(to.isMapEntry && from.isMapEntry)) return false
    work.push([to, from])
    return true
  }
  for (const [to, from] of work) {
    if (!seen.add(to, from)) continue
    const fields = readFields(to)
    const before = new Map(writtenFields(from).map((field) => [field.number, field]))
    findings.spend(1 + fields.length + before.size)
    /** The first member of each of the reader's oneofs that the writer has. */
    const members = new Map<number, ProtoField>()
    /** The names of the writer's oneofs that the reader has, under whatever name. */
    const kept = new Set(to.oneofs.map(({ name }) => name))
    for (const read of fields) {
      const path = pathTo(to.fullName, read.name)
      const written = before.get(read.number)
      before.delete(read.number)
      if (read.label === 'required' && written?.label !== 'required') {
        differ(path, 'can be missing', 'is required')
      }
      if (written === undefined) continue
      if (!fits(read, written)) differ(path, `is ${describe(written)}`, describe(read))
      if (read.oneof === null) continue
      const group = from.oneofs[written.oneof ?? -1]
      if (group !== undefined) kept.add(group.name)
      const other = members.get(read.oneof)
      if (other === undefined) members.set(read.oneof, written)
      else if (other.oneof === null || other.oneof !== written.oneof) {
        differ(path, `can be set together with ${other.name}`, 'shares a oneof with it')
      }
    }
    for (const { name, label, oneof } of before.values()) {
      const path = pathTo(from.fullName, name)
      if (label === 'required') differ(path, 'is required', 'missing')
      else if (kept.has(from.oneofs[oneof ?? -1]?.name ?? ''))
        differ(path, 'is in a oneof', 'missing')
    }
  }
  return findings.texts
}
