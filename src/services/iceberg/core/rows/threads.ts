// Follows each Avro field through the versions of a subject, in their order. A table meets only
// some versions, in any order, so it can take two fields for one. vouch.ts checks it against this.
import { recordsIn, type AvroRecord, type Names } from './avro-records.ts'
import type { Version } from './versions.ts'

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

const THREADS = new WeakMap<readonly Version[], { ranks: string; all: readonly Threads[] }>()

/** Whether a version has had both as different fields. */
const haveMet = (a: Thread, b: Thread): boolean =>
  [...b.names].some(([rank, name]) => (a.names.get(rank) ?? name) !== name)

/** The fields of one record. */
export class Threads {
  /** The threads that have had each name or alias, the latest holder of the name first. */
  readonly #byName = new Map<string, Thread[]>()
  /** The record in each version that has it, by rank. */
  readonly ranks: Map<number, AvroRecord> = new Map()
  /** All its declarations, full names and owners. */
  readonly records: Set<AvroRecord> = new Set()
  readonly names: Set<string> = new Set()
  readonly owners: Set<string> = new Set()
  #position = 0

  /** Returns the threads that have had a name or an alias. */
  of(name: string): readonly Thread[] {
    return this.#byName.get(name) ?? []
  }

  /** Adds the record of the next version. */
  add(record: AvroRecord, rank: number): void {
    const { fields } = record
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
    this.ranks.set(rank, record)
    this.records.add(record)
    for (const name of [record.name, ...record.aliases]) this.names.add(name)
    for (const owner of record.owners) this.owners.add(owner)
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

/** A record in one version, and in the version before. */
interface Step {
  readonly record: AvroRecord
  readonly rank: number
  readonly before: Step | undefined
}

/**
 * Returns the threads of each record. `ranked` has the versions, oldest first. Avro finds a record
 * without its namespace and by its aliases, so several records can continue one.
 */
function follow(ranked: Iterable<readonly [Version, number]>): Threads[] {
  const latest = new Map<string, Step[]>()
  /** The steps that no later one continues, by the full names of their records. */
  const ends = new Map<string, Step>()
  for (const [version, rank] of ranked) {
    const records = recordsIn(version)
    const names = new Set(records.map(({ name }) => name))
    const steps = records.map((record): Step => {
      const own = ends.get(record.name)
      if (own !== undefined) return { record, rank, before: own }
      const olds = record.owners.flatMap((owner) => latest.get(owner) ?? [])
      const moved = olds.find(
        (old) => ends.get(old.record.name) === old && !names.has(old.record.name),
      )
      if (moved !== undefined) ends.delete(moved.record.name)
      return { record, rank, before: moved ?? olds[0] }
    })
    for (const { owners } of records) for (const owner of owners) latest.set(owner, [])
    for (const step of steps) {
      ends.set(step.record.name, step)
      for (const owner of step.record.owners) latest.get(owner)?.push(step)
    }
  }
  return [...ends.values()].map((end) => {
    const [threads, steps] = [new Threads(), [] as Step[]]
    for (let step: Step | undefined = end; step !== undefined; step = step.before) steps.push(step)
    for (const { record, rank } of steps.reverse()) threads.add(record, rank)
    return threads
  })
}

/**
 * Returns the threads of a subject's records. A version of rank 0 does not count. The broker's main
 * thread asks after every conversion, so the result is kept.
 */
export function threadsOf(
  versions: readonly Version[],
  rankOf: (version: Version) => number,
): readonly Threads[] {
  const ranks = versions.map(rankOf).join()
  const known = THREADS.get(versions)
  if (known?.ranks === ranks) return known.all
  const counted = versions.filter((one) => rankOf(one) > 0).sort((a, b) => a.version - b.version)
  const all = follow(counted.map((one) => [one, rankOf(one)]))
  THREADS.set(versions, { ranks, all })
  return all
}
