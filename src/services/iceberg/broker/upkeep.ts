// Carries out the plans of core/upkeep.ts, expires snapshots and sweeps. Merges follow every
// commit. Retention and sweeps cost more requests, so they run once in ten commit intervals.
import type { IcebergSettings } from '../../../config/topic-values.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { Semaphore } from '../../../flow/semaphore.ts'
import { sumOf } from '../core/format/manifest.ts'
import { TABLES, damaged } from '../core/head.ts'
import type { BuiltFile } from '../core/parquet/file.ts'
import { REQUESTS_MAX, keyOfPath } from '../core/reader.ts'
import { DAY_MS } from '../core/rows/day-files.ts'
import type { Change, Place } from '../core/table.ts'
import { planUpkeep, type KnownFile, type UpkeepPlan } from '../core/upkeep.ts'
import { unlessCorrupt, type Side, type TableWriter } from '../core/writer.ts'
import type { IcebergDeps } from './context.ts'

const INTERVALS_PER_PERIOD = 10
const PERIOD_MS_MAX = 600_000
/** The most versions that are noted in one snapshot retention. */
const SEEN_MAX = 16

type UpkeepDeps = IcebergDeps & { readonly jobs: Semaphore }

/** The upkeep of one topic's tables. */
export class Upkeep {
  /** A damaged object that this period has met. Appends go on, and so does all other upkeep. */
  failure: Error | null = null
  readonly #deps: UpkeepDeps
  readonly #signal: AbortSignal
  /** The URLs of the data files that could not be read in this period. */
  readonly #damaged = new Set<string>()
  #period = { startMs: -Infinity, version: 0, quietSequence: 0, starts: [] as readonly number[] }
  #isSwept = true
  /** Versions of a table, each with a monotonic time at which readers had it. Oldest first. */
  #seen: { uuid: string; version: number; atMs: number }[] = []

  constructor(deps: UpkeepDeps, signal: AbortSignal) {
    this.#deps = deps
    this.#signal = signal
  }

  /** Does a bounded amount of work, and returns whether there may be more. */
  async step(
    writer: TableWriter,
    place: Place,
    values: IcebergSettings & { readonly starts: readonly number[]; readonly maySweep: boolean },
  ): Promise<boolean> {
    const { clock } = this.#deps.ports
    const periodMs = Math.min(INTERVALS_PER_PERIOD * values.commitMs, PERIOD_MS_MAX)
    const startMs = clock.monotonicMs()
    if (startMs - this.#period.startMs >= periodMs) {
      const { version } = writer
      this.#period = {
        startMs,
        version,
        quietSequence: this.#period.version,
        starts: values.starts,
      }
      this.#isSwept = false
      this.#damaged.clear()
      this.failure = null
    }
    if (!this.#isSwept) {
      await this.#expire(writer, values.snapshotRetentionMs)
      await writer.hint()
      if (values.maySweep) await writer.sweep().catch((error: unknown) => this.#tolerate(error))
      this.#isSwept = true
    }
    return this.tidy(writer, place, 'tables', this.#period.starts)
  }

  /** Makes the next step start a period, because the tables were replaced. */
  reset(): void {
    this.#period = { ...this.#period, startMs: -Infinity }
    this.failure = null
  }

  /** Merges files or removes rows below `starts` in one commit. Returns whether there was work. */
  async tidy(
    writer: TableWriter,
    place: Place,
    side: Side,
    starts: readonly number[],
  ): Promise<boolean> {
    const today = Math.floor(this.#deps.ports.clock.wallMs() / DAY_MS)
    const state = { ...this.#period, starts, today, unreadable: this.#damaged }
    for (const name of TABLES) {
      const plan = planUpkeep(writer[side]?.[name].files ?? [], state)
      if (plan.drops.length + plan.rewrites.length === 0) continue
      const work = async (): Promise<void> => {
        const change = await this.#changeOf(plan, place, starts)
        if (change !== null) await writer.commit({ [name]: change }, side)
      }
      await this.#deps.jobs.with(1, work, this.#signal)
      return true
    }
    return false
  }

  /** Timestamps do not age the last commits, or those of a clock that ran ahead. Watching does. */
  #expire(writer: TableWriter, retentionMs: number): Promise<void> {
    const { clock } = this.#deps.ports
    const [uuid, atMs] = [writer.tables.topics.metadata['table-uuid'], clock.monotonicMs()]
    const own = this.#seen.filter((seen) => seen.uuid === uuid)
    const aged = own.findLastIndex((seen) => atMs - seen.atMs >= retentionMs)
    if (atMs - (own.at(-1)?.atMs ?? -Infinity) >= retentionMs / SEEN_MAX)
      own.push({ uuid, version: writer.version, atMs })
    this.#seen = own.slice(Math.max(aged, 0))
    return writer.expire(clock.wallMs() - retentionMs, own[aged]?.version)
  }

  async #changeOf(
    { drops, rewrites }: UpkeepPlan,
    place: Place,
    starts: readonly number[],
  ): Promise<Change | null> {
    const [removed, added]: [KnownFile[], BuiltFile[]] = [[...drops], []]
    for (const files of rewrites) {
      const result = await this.#rewrite(files, place, starts)
      if (result === null) continue
      removed.push(...files)
      added.push(...result)
    }
    if (removed.length === 0) return null
    const keepsRows = sumOf(added, ({ rows }) => rows) === sumOf(removed, ({ rows }) => rows)
    const operation = keepsRows ? 'replace' : added.length > 0 ? 'overwrite' : 'delete'
    return { operation, added, removed }
  }

  /** Returns the files that replace `files`, or null if one of them is damaged. */
  async #rewrite(
    files: readonly KnownFile[],
    place: Place,
    starts: readonly number[],
  ): Promise<BuiltFile[] | null> {
    const keys = files.map(({ path }) => keyOfPath(place.topicId, path))
    const views: Uint8Array[] = []
    await forEachConcurrent(keys.entries(), REQUESTS_MAX, async ([at, key]) => {
      views[at] = (await place.store.get(key))?.bytes ?? new Uint8Array(0)
    })
    const checksums = files.map(({ origin }) => origin.crc32c)
    const job = { kind: 'rewrite', day: files[0]?.day ?? null, checksums, starts } as const
    const result = await this.#deps.ports.icebergJobs.run(job, views)
    if ('file' in result) return result.file === null ? [] : [result.file]
    this.#damaged.add(files[result.damagedAt]?.path ?? '')
    this.#tolerate(damaged(keys[result.damagedAt] ?? ''))
    return null
  }

  #tolerate(error: unknown): void {
    unlessCorrupt(error)
    this.failure = error as Error
  }
}
