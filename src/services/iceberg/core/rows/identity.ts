// Decides which field of a table a member of a schema is, and what its columns are called.
//
// A Protobuf field is its message and its number. An Avro field is its record and its name, which
// an alias changes. A JSON property is its name, and so is a field that moves to another format.
// Schemas arrive in any order. An id here is a rank (`Ancestor`), and 0 is an unknown one.
import type { Columns, Identity, Proof } from '../format/columns.ts'
import { TEXT_OWNER, shortened, simpleName, type Member, type Source } from './source.ts'

/** The most former names and owners that one field keeps. */
const NAMES_MAX = 64

const formatOf = (owner = ''): string => owner.slice(0, owner.indexOf(':'))
/** Whether an owner is a Protobuf message with a number. */
export const isNumbered = (owner = ''): boolean => formatOf(owner) === 'protobuf'
/** Whether a field began in an Avro record. */
export const isAvro = ({ owners }: Identity): boolean => formatOf(owners[0]) === 'avro'
/** Returns the name of an owner's record or message. */
export const holderOf = (owner = ''): string =>
  owner.slice(owner.indexOf(':') + 1, isNumbered(owner) ? owner.lastIndexOf('.') : undefined)

/** Iceberg joins nested names with dots, and Parquet readers refuse an empty name. */
export const columnName = (name: string): string => name.toWellFormed().replaceAll('.', '_') || '_'

/** Whether a field holds the values without a schema. */
export const isText = ({ owners }: Pick<Member, 'owners'>): boolean => owners[0] === TEXT_OWNER

/** Returns the id of the first schema in which a field no longer has the name. */
export const endOf = ({ former }: Identity, name: string): number | undefined =>
  former.find((entry) => entry[0] === name)?.[1]

/** Whether a name is a former one of the field. */
export const wasCalled = (field: Identity, name: string): boolean =>
  endOf(field, name) !== undefined

const rivalsOf = ({ owners }: Identity, member: Member): string[] =>
  owners.filter((owner) => formatOf(owner) === formatOf(member.owners[0]))

/** Whether a member is of a field's record. Only top-level records differ by their namespaces. */
export const isOwned = (field: Identity, { owners, records }: Member): boolean =>
  owners.some((owner) => field.owners.includes(owner)) &&
  (records?.some((name) => field.records?.includes(name) ?? true) ?? true)

/** Whether a name may decide. The first rules let all Avro records share their columns. */
function isOpenTo(field: Identity, member: Member): boolean {
  if (isText(field) !== isText(member)) return false
  if (rivalsOf(field, member).length === 0) return true
  return !isNumbered(member.owners[0]) && (field.isAdopted === true || isOwned(field, member))
}

type Rule = (field: Identity, member: Member) => boolean

/** Returns the known field of each member that has one. No two members get the same. */
export function match(
  fields: readonly Identity[],
  members: readonly Member[],
  id: number,
): Map<Member, Identity> {
  const index = new Map<string, Identity[]>()
  for (const field of fields) {
    const numbers = field.owners.filter(isNumbered)
    for (const key of [field.name, ...field.former.map(([name]) => name), ...numbers]) {
      if (index.get(key)?.push(field) === undefined) index.set(key, [field])
    }
  }
  const aliased = new Set(members.flatMap(({ aliases }) => aliases))
  const isOlder = (field: Identity, name: string): boolean =>
    id > 0 && id < (endOf(field, name) ?? 0)
  // A field that had the new name while `old` still had its own is another field.
  const isKnown = (member: Member, old: Identity): boolean =>
    (index.get(member.name) ?? []).some(
      (field) =>
        (field.name === member.name || isOlder(field, member.name)) &&
        isOpenTo(field, member) &&
        !(field.firstId > 0 && field.firstId < id && field.firstId <= old.lastId),
    )
  const mayPrecede = (rank: number | undefined): boolean => rank === 0 || id < (rank ?? 0)
  const hasNumber = (field: Identity, member: Member): boolean =>
    isNumbered(member.owners[0]) && isOwned(field, member)
  const byNumber: Rule[] = [
    (field, { name }) => field.name === name,
    // A column that messages have shared under the first rules follows no rename of one of them.
    (field, member) => rivalsOf(field, member).length === 1 || wasCalled(field, member.name),
  ]
  const byRename: Rule[] = [
    // A new rename. Its alias wins over a new field with the old name.
    (field, member) =>
      member.aliases.includes(field.name) &&
      (id === 0 || field.firstId < id) &&
      (!isKnown(member, field) || aliased.has(member.name)),
    // A schema from before a rename.
    (field, { name }) => isOlder(field, name),
  ]
  const confirmed =
    (rule: Rule): Rule =>
    (field, member) =>
      rule(field, member) && member.aliases.some((a) => wasCalled(field, a))
  const byName: Rule[] = [
    // A rename that the table has seen.
    (field, { name, aliases }) => field.name === name && aliases.some((a) => wasCalled(field, a)),
    // The same, if the field has been renamed again since.
    (field, { name, aliases }) =>
      isOlder(field, name) &&
      proofsOf(field).some(([from, to, low]) => to === name && aliases.includes(from) && low <= id),
    // Another field may have taken an old name, so a match that a second name confirms comes first.
    ...byRename.map(confirmed),
    ...byRename,
    // A field that has taken the name of a dropped one has it from its rename on.
    (field, { name }) => field.name === name && field.former.some(([, end]) => !mayPrecede(end)),
    (field, { name }) => field.name === name && field.former.length === 0,
    (field, { name }) => field.name === name,
    (field, { name }) => field.isAdopted === true && field.name === columnName(name),
    (field, { name, aliases }) =>
      !isNumbered(field.owners[0]) &&
      (mayPrecede(endOf(field, name)) ||
        aliases.some((a) =>
          a === field.name
            ? id === 0 || field.firstId <= id
            : wasCalled(field, a) && (id === 0 || id <= field.lastId),
        )),
  ]
  const found = new Map<Member, Identity>()
  const used = new Set<Identity>()
  for (const rule of [...byNumber, ...byName]) {
    const mayBe = byNumber.includes(rule) ? hasNumber : isOpenTo
    for (const member of members) {
      if (found.has(member)) continue
      const { name, aliases, owners } = member
      const field = [name, columnName(name), ...aliases, ...owners]
        .flatMap((key) => index.get(key) ?? [])
        .find((each) => !used.has(each) && mayBe(each, member) && rule(each, member))
      if (field === undefined) continue
      found.set(member, field)
      used.add(field)
    }
  }
  return found
}

/** Returns the proofs of a field. Older releases have stored none, and only their ranks tell. */
export function proofsOf({
  name,
  former,
  owners,
  firstId,
  lastId,
  proofs = [],
}: Identity): Proof[] {
  const implied = former.flatMap(([old, end]): Proof[] => {
    if (isNumbered(owners[0])) return [[old, old, firstId, firstId]]
    return simpleName(old) === simpleName(name) ? [] : [[old, name, end, end]]
  })
  if (isNumbered(owners[0]) && former.length > 0) implied.push([name, name, lastId, lastId])
  return [...proofs, ...implied.filter(([old]) => !proofs.some(([from]) => from === old))]
}

function proofsWith(field: Identity, { name, aliases, owners }: Member, id: number): Proof[] {
  const proofs = proofsOf(field)
  const [owner = '', ...formerOwners] = owners
  const pairs = [
    ...aliases.filter((alias) => alias !== simpleName(name)).map((alias) => [alias, name]),
    ...formerOwners.map((old) => [old, owner]),
  ]
  if (isNumbered(owner) && (name !== field.name || proofs.length > 0)) {
    if (proofs.length === 0) proofs.push([field.name, field.name, field.firstId, field.lastId])
    pairs.push([name, name])
  }
  for (const [from = '', to = ''] of pairs.slice(0, NAMES_MAX)) {
    const at = proofs.findIndex((proof) => proof[0] === from && proof[1] === to)
    const [, , low = 0, high = 0] = proofs[at] ?? []
    proofs[at < 0 ? proofs.length : at] = [from, to, lowest(low, id), Math.max(high, id)]
  }
  return proofs.slice(0, NAMES_MAX)
}

const lowest = (a: number, b: number): number => Math.min(a || b, b || a)

/** Returns a field with a member's `json_name`. */
function spelled(field: Identity, { jsonName }: Pick<Member, 'jsonName'>): Identity {
  if (jsonName === undefined) return field
  const names = new Set(field.jsonNames).add(shortened(jsonName))
  return { ...field, jsonNames: [...names].slice(0, NAMES_MAX) }
}

/** Gives the known Protobuf fields their `json_name` in a schema that no record may have used. */
export function withJsonNames(columns: Columns, top: Source): Columns {
  const sources = [top]
  for (const { members = [], of } of sources)
    sources.push(...members.map(({ source }) => source), ...(of ? [of] : []))
  const all = sources.flatMap(({ members = [] }) => members)
  const byOwner = new Map(all.map((member) => [member.owners[0], member]))
  const spell = (field: Identity): Identity =>
    field.owners.reduce((sum, owner) => spelled(sum, byOwner.get(owner) ?? {}), field)
  const entries = Object.entries(columns.fields).map(([id, own]) => [id, own.map(spell)] as const)
  return { ...columns, fields: Object.fromEntries(entries) }
}

/** Returns a field after it has met a member. An older schema undoes no rename. */
export function updated(known: Identity | undefined, member: Member, id: number): Identity {
  const { name, aliases } = member
  const field = known ?? { name, former: [], owners: [], firstId: id, lastId: id, columns: [] }
  const [isFormer, isNewer] = [wasCalled(field, name), id > field.lastId]
  let isRenamed = !isFormer && (isNewer || id === 0)
  if (aliases.includes(field.name)) isRenamed = !isFormer || isNewer
  else if (isNumbered(member.owners[0])) isRenamed ||= isNewer
  const former = new Map(field.former)
  for (const alias of [...aliases, ...(isRenamed ? [field.name] : [])]) {
    former.set(alias, lowest(former.get(alias) ?? 0, id))
  }
  if (!isRenamed && !isFormer) former.set(name, 0)
  former.delete(isRenamed ? name : field.name)
  // A message has a field under one number.
  const isOutdated = (owner: string): boolean =>
    isNumbered(owner) &&
    owner !== member.owners[0] &&
    holderOf(owner) === holderOf(member.owners[0])
  const owners = new Set([...field.owners.filter((owner) => !isOutdated(owner)), ...member.owners])
  const proofs = proofsWith(field, member, id)
  return {
    ...spelled(field, member),
    name: isRenamed ? name : field.name,
    former: [...former].slice(0, NAMES_MAX),
    owners: [...owners].slice(0, NAMES_MAX),
    ...(member.records && {
      records: [...new Set([...(field.records ?? []), ...member.records])].slice(0, NAMES_MAX),
    }),
    ...(proofs.length > 0 && { proofs }),
    firstId: lowest(field.firstId, id),
    lastId: Math.max(field.lastId, id),
    ...(member.spillOf !== undefined && { spillOf: shortened(member.spillOf) }),
  }
}

/** Returns a function that gives a field its newest name among `others`, from other structs. */
export function renamer(others: readonly Identity[]): (field: Identity) => Identity {
  const keysOf = ({ owners }: Identity, names: readonly string[]): string[] =>
    owners.flatMap((owner) => (isNumbered(owner) ? owner : names.map((name) => `${owner} ${name}`)))
  const index = new Map<string, Identity[]>()
  for (const other of others.toSorted((a, b) => b.lastId - a.lastId)) {
    const former = other.former.map(([name]) => name)
    for (const key of keysOf(other, former)) {
      if (index.get(key)?.push(other) === undefined) index.set(key, [other])
    }
  }
  return (field) => {
    const isLater = (other: Identity): boolean =>
      other.lastId > field.lastId &&
      (isNumbered(field.owners[0]) || field.lastId < (endOf(other, field.name) ?? 0))
    const twin = keysOf(field, [field.name])
      .flatMap((key) => index.get(key) ?? [])
      .find(isLater)
    if (twin === undefined || twin.name === field.name || field.isAdopted) return field
    const former = new Map([...field.former, [field.name, twin.lastId], ...twin.former])
    former.delete(twin.name)
    const { name, lastId } = twin
    return { ...field, name, lastId, former: [...former].slice(0, NAMES_MAX) }
  }
}

/** Whether an alias shows, too late, that `other` has values of the member's `field`. */
export const isStranded = (other: Identity, field: Identity, member: Member, id: number): boolean =>
  other !== field &&
  other.firstId < id &&
  (other.name === member.name
    ? field.name !== member.name && other.lastId > id && member.aliases.includes(field.name)
    : member.aliases.includes(other.name) && !wasCalled(field, other.name)) &&
  isOpenTo(other, member)

/**
 * Returns the name of each field. Fields of several records that have one name all get that of
 * their record, so that no query takes one for all. In one record the newest field has the name.
 */
export function namesOf(fields: readonly Identity[]): Map<Identity, string> {
  const names = new Map<Identity, string>()
  const holder = ({ owners, records }: Identity): string => records?.[0] ?? holderOf(owners[0])
  for (const [name, twins] of Map.groupBy(fields, (field) => columnName(field.name))) {
    const holders = Map.groupBy(twins, holder)
    const isShared = holders.size - (holders.has('') ? 1 : 0) > 1
    for (const [owner, own] of holders) {
      const namesakes = [...holders.keys()].filter((key) => simpleName(key) === simpleName(owner))
      const label = namesakes.length > 1 && own[0]?.records ? columnName(owner) : simpleName(owner)
      const stem = isShared && owner !== '' ? `${name}__${label}` : name
      const newest = own.reduce((a, b) => (b.lastId >= a.lastId ? b : a))
      for (const field of own) {
        const [first = ''] = field.owners
        const isDropped = isAvro(field) && field.name === newest.name
        const suffix = isNumbered(first) ? `__${simpleName(first)}` : isDropped ? '__dropped' : ''
        names.set(field, field === newest ? stem : stem + suffix)
      }
    }
  }
  return names
}
