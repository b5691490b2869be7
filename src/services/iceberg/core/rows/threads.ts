// Follows each Avro field through the versions of a subject, in their order. A table meets only
// some versions, in any order, so it can take two fields for one. vouch.ts checks it against this.
import { parsed, textsOf } from './history.ts'
import { shortened, simpleName } from './source.ts'
import type { Version } from './versions.ts'

/** A name, and then its aliases. */
type Names = readonly [name: string, ...aliases: string[]]

/** A record of a schema. */
export interface AvroRecord {
  /** As in `Member`. */
  readonly owners: readonly string[]
  readonly fields: readonly Names[]
}

/** One field through all versions. */
export interface Thread {
  /** Its latest name, or null once it has joined another, and the position of that version. */
  name: string | null
  last: number
  /** All its names and aliases. */
  readonly known: Set<string>
  /** Its name in each version that has it, by rank. */
  readonly names: Map<number, string>
  /** The threads that a late alias has led into this one. They share its names from then on. */
  readonly joined: Thread[]
}

interface Declared {
  readonly name?: unknown
  readonly aliases?: unknown
  readonly fields?: unknown
}

const RECORDS = new WeakMap<Version, AvroRecord[]>()

function namesOf(json: Declared | null): Names {
  const [name = '', ...aliases] = [json?.name, json?.aliases]
    .flat()
    .flatMap((each) => (typeof each === 'string' ? shortened(simpleName(each)) : []))
  return [name, ...aliases]
}

/** Returns the records of a version and its references. */
export function recordsIn(version: Version): readonly AvroRecord[] {
  const records = RECORDS.get(version) ?? []
  const visit = (_: string, json: Declared | null): unknown => {
    if (!Array.isArray(json?.fields)) return json
    const fields = (json.fields as (Declared | null)[]).map(namesOf)
    records.push({ owners: namesOf(json).map((name) => `avro:${name}`), fields })
    return json
  }
  if (!RECORDS.has(version) && version.type === 'AVRO')
    for (const text of textsOf(version)) parsed(text, visit)
  RECORDS.set(version, records)
  return records
}

/** Whether a version has had both as different fields. */
const haveMet = (a: Thread, b: Thread): boolean =>
  b.names.entries().some(([rank, name]) => (a.names.get(rank) ?? name) !== name)

/** The fields of one record. */
export class Threads {
  /** The threads that have had each name or alias, the latest holder of the name first. */
  readonly #byName = new Map<string, Thread[]>()
  /** The ranks of the versions that have the record. */
  readonly ranks: Set<number> = new Set()
  #position = 0

  /** Returns the threads that have had a name or an alias. */
  of(name: string): readonly Thread[] {
    return this.#byName.get(name) ?? []
  }

  /** Adds the fields of the next version. */
  add(fields: readonly Names[], rank: number): void {
    const found = new Map<Names, Thread>()
    const taken = new Set<Thread>()
    const holder = (name: string): Thread | undefined =>
      this.of(name).find((one) => one.name === name && !taken.has(one))
    const rules: ((names: Names) => Thread | undefined)[] = [
      // A field repeats its aliases, although others may have those names now.
      ([name, ...aliases]) => {
        const own = holder(name)
        return aliases.length > 0 && aliases.every((a) => own?.known.has(a)) ? own : undefined
      },
      // A rename. The field that has had most of the aliases is meant.
      ([name, ...aliases]) => {
        const score = ({ known }: Thread): number => aliases.filter((a) => known.has(a)).length
        const olds = aliases.flatMap((a) => (holder(name)?.known.has(a) ? [] : (holder(a) ?? [])))
        return olds.sort((a, b) => score(b) - score(a) || b.last - a.last)[0]
      },
      ([name]) => holder(name),
      // An alias for an earlier name, which no other field has had.
      ([, ...aliases]) =>
        aliases
          .flatMap((a) => (this.of(a).length === 1 ? this.of(a) : []))
          .find((one) => !taken.has(one)),
    ]
    for (const rule of rules) {
      for (const names of fields) {
        const thread = found.has(names) ? undefined : rule(names)
        if (thread === undefined) continue
        found.set(names, thread)
        taken.add(thread)
      }
    }
    // Avro reads a field by its name and by each alias, so it can continue several threads.
    for (const [[name, ...aliases], thread] of found) {
      for (const each of [name, ...aliases]) {
        const other = holder(each)
        if (other === undefined || (each !== name && haveMet(thread, other))) continue
        other.name = null
        thread.joined.push(other, ...other.joined.splice(0))
      }
    }
    this.#position++
    this.ranks.add(rank)
    for (const names of fields) this.#extend(found.get(names), names, rank)
  }

  #extend(old: Thread | undefined, [name, ...aliases]: Names, rank: number): void {
    const thread = old ?? { name, last: 0, known: new Set(), names: new Map(), joined: [] }
    thread.name = name
    thread.last = this.#position
    for (const one of [thread, ...thread.joined]) {
      one.names.set(rank, name)
      for (const each of [name, ...aliases]) one.known.add(each)
    }
    for (const each of [name, ...aliases]) {
      const others = this.of(each).filter((one) => one !== thread)
      this.#byName.set(each, each === name ? [thread, ...others] : [...others, thread])
    }
  }
}

/** Returns the threads by the owners of their records. `ranked` has the versions, oldest first. */
export function threadsOf(ranked: Iterable<readonly [Version, number]>): Map<string, Threads> {
  const all = new Map<string, Threads>()
  for (const [version, rank] of ranked) {
    for (const { owners, fields } of recordsIn(version)) {
      const threads = owners.flatMap((owner) => all.get(owner) ?? [])[0] ?? new Threads()
      for (const owner of owners) all.set(owner, threads)
      threads.add(fields, rank)
    }
  }
  return all
}
