// The registry of damaged segment files. Every reader of a log reports here, and replication, the
// repair and the health checks read from here. It holds one entry per file and does no I/O.
//
//   found ──▶ repairing ──▶ (repaired, or deleted with its segment)
//                ▲└──▶ unrepairable
//                └─────────┘ the repair is retried without end
import type { FileDamage } from '../../flow/inspection.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'

/** The work that found the damage. With `digest`, valid batches differ from other replicas. */
export type DamageFinder =
  'read' | 'upload' | 'compaction' | 'truncation' | 'write' | 'recovery' | 'scrub' | 'digest'

/** The progress of a repair. A file is unrepairable while no source has the missing records. */
export type DamageState = 'found' | 'repairing' | 'unrepairable'

/** A partition, as in `PartitionIdentity`. */
interface Owner {
  readonly topicId: string
  readonly index: number
}

/** One finding. */
export interface DamageReport extends Owner {
  /** The segment file, relative to the data directory. */
  readonly path: string
  /** The offsets `[from, to)` that may be affected. If unknown, those of the whole segment. */
  readonly from: number
  readonly to: number
  readonly finder: DamageFinder
  readonly reason: string
}

/** A damaged file that has not been repaired yet. */
export interface Damage extends DamageReport {
  readonly state: DamageState
}

const keyOf = ({ topicId, index }: Owner): string => `${topicId}/${index}`

const fieldsOf = ({ topicId, index, path, from, to, finder, reason }: DamageReport) =>
  ({ topicId, partition: index, path, from, to, finder, reason }) as const

/** The current damage of one broker. It has at most one entry per segment. */
export class DamageRegistry {
  /** Called when a partition gains or loses an entry. */
  onChange: ((partition: Owner) => void) | null = null
  readonly #telemetry: Pick<Telemetry, 'log'>
  readonly #partitions = new Map<string, Map<string, Damage>>()
  /** The files that have been counted as unrepairable. */
  readonly #givenUp = new Set<string>()
  /** The files other than segments that could not be rewritten. */
  readonly #unrepaired = new Set<string>()
  readonly #found: Counter
  readonly #repaired: Counter
  readonly #unrepairable: Counter

  constructor(telemetry: Telemetry) {
    this.#telemetry = telemetry
    this.#found = telemetry.counter('stratalog_damage_found_total', 'Damaged files found.')
    this.#repaired = telemetry.counter(
      'stratalog_damage_repaired_total',
      'Damaged files that were repaired.',
    )
    this.#unrepairable = telemetry.counter(
      'stratalog_damage_unrepairable_total',
      'Damaged files whose repair failed.',
    )
    telemetry.gauge(
      'stratalog_damage_files',
      'Segment files that are damaged now.',
      () => this.list().length,
    )
    telemetry.gauge(
      'stratalog_damage_unrepairable_files',
      'Damaged segment files whose records no source has now.',
      () => this.#givenUp.size,
    )
  }

  /** Records a finding. A file that is already known keeps its entry, except for `digest`. */
  report(report: DamageReport): void {
    const files = this.#partitions.get(keyOf(report)) ?? new Map<string, Damage>()
    const known = files.get(report.path)
    if (known !== undefined) {
      if (report.finder === 'digest') files.set(report.path, { ...known, finder: 'digest' })
      return
    }
    this.#partitions.set(keyOf(report), files.set(report.path, { ...report, state: 'found' }))
    this.#found.value++
    this.#telemetry.log('error', 'a segment is damaged', fieldsOf(report))
    this.onChange?.(report)
  }

  /** Counts damage to a file that is not a segment. Its finder has tried to rewrite it. */
  reportFile({ path, reason, isRepaired }: FileDamage): void {
    const isNew = !this.#unrepaired.delete(path)
    if (isNew) this.#found.value++
    if (isRepaired) this.#repaired.value++
    else this.#unrepaired.add(path)
    if (isNew && !isRepaired) this.#unrepairable.value++
    if (isRepaired) this.#telemetry.log('warn', 'a damaged file was rewritten', { path, reason })
    else this.#telemetry.log('error', 'a damaged file cannot be rewritten yet', { path, reason })
  }

  /** Reports a file that a start has restored from its second copy. */
  restored(path: string): void {
    this.reportFile({ path, reason: 'It differed from its valid copy', isRepaired: true })
  }

  /** Counts a file that a start has given up. With a source, replication supplies its content. */
  dropped({ hasSource }: { readonly hasSource: boolean }): void {
    this.#found.value++
    if (hasSource) this.#repaired.value++
    else this.#unrepairable.value++
  }

  /** Warns that a log goes on without the producers of the records before `below`. */
  missedProducers({ topicId, index: partition }: Owner, below: number): void {
    this.#telemetry.log('warn', 'a replica may store a retry twice', { topicId, partition, below })
  }

  /** Whether the partition has a damaged file. */
  has(partition: Owner): boolean {
    return this.#partitions.size > 0 && this.#partitions.has(keyOf(partition))
  }

  /** Whether the batches of a file are wrong although they pass every check. */
  distrusts(partition: Owner, path: string): boolean {
    if (this.#partitions.size === 0) return false
    return this.#partitions.get(keyOf(partition))?.get(path)?.finder === 'digest'
  }

  /** The damage of one partition, or of all. */
  list(partition?: Owner): Damage[] {
    if (partition !== undefined)
      return [...(this.#partitions.get(keyOf(partition))?.values() ?? [])]
    return [...this.#partitions.values()].flatMap((files) => [...files.values()])
  }

  /** Notes that a repair has begun. A file stays unrepairable during further attempts. */
  repairing(damage: Damage): void {
    if (!this.#givenUp.has(damage.path)) this.#update(damage, { state: 'repairing' })
  }

  /** Notes that a repair has failed. `found` narrows the entry down to what is missing. */
  unrepairable(damage: Damage, found: Pick<Damage, 'from' | 'to' | 'reason'>): void {
    const updated = this.#update(damage, { ...found, state: 'unrepairable' })
    if (updated === null || this.#givenUp.has(damage.path)) return
    this.#givenUp.add(damage.path)
    this.#unrepairable.value++
    this.#telemetry.log('error', 'a segment cannot be repaired yet', fieldsOf(updated))
  }

  /** Removes the entry of a file that has been rewritten. */
  repaired(damage: Damage): void {
    this.#repaired.value++
    this.#telemetry.log('info', 'a segment was repaired', fieldsOf(damage))
    this.forget(damage, damage.path)
  }

  /** Removes the entry of a deleted file, or all entries of a deleted partition. */
  forget(partition: Owner, path?: string): void {
    const files = this.#partitions.get(keyOf(partition))
    if (files === undefined) return
    for (const name of path === undefined ? [...files.keys()] : [path]) {
      files.delete(name)
      this.#givenUp.delete(name)
    }
    if (files.size === 0) this.#partitions.delete(keyOf(partition))
    this.onChange?.(partition)
  }

  #update(damage: Damage, change: Partial<Damage>): Damage | null {
    const files = this.#partitions.get(keyOf(damage))
    const known = files?.get(damage.path)
    if (files === undefined || known === undefined) return null
    const updated = { ...known, ...change }
    files.set(damage.path, updated)
    return updated
  }
}
