// One pass of a duty over an archive. It remembers its work by the identity of each page and of
// each segment in the head, and never by offset, because merges and rewinds put new objects at old
// offsets. A head has at most a thousand of each, so the memory does not grow with the years.
//
// An object that fails is tried again in each step. The newest segments always come first, so no
// number of old failures keeps them from their locks.
import { asError } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { pageKey } from '../keys.ts'
import { entryKey, floorEntry, type SegmentEntry } from '../manifest/entry.ts'
import { partId, type Manifest } from '../manifest/manifest.ts'
import type { PageRef } from '../manifest/page.ts'
import type { LoadPage } from '../read/locate.ts'
import type { Duty, Kept } from './rules.ts'

/** A step takes about this many objects of the head, and as many of the pages. */
export const OBJECTS_PER_STEP = 64
const CONCURRENCY = 4

/**
 * The progress in each page and segment. The objects whose newest timestamp is before the mark are
 * done. Null means that all are.
 */
export type Marks = Map<string, number | null>

/** A duty, and the part of an archive that it may work on: the offsets `[logStart, end)`. */
export interface Scope {
  readonly duty: Duty
  readonly manifest: Manifest
  readonly logStart: number
  readonly end: number
}

/** A page, or a segment of the head. */
interface Unit {
  readonly id: string
  readonly part: PageRef | SegmentEntry
  /** The newest timestamp of the units before it. */
  readonly beforeMs: number
}

/** The units of a manifest, the newest first. */
function unitsOf({ pages, entries }: Manifest): Unit[] {
  let reachedMs = -1
  const units = [...pages, ...entries].map((part) => {
    const beforeMs = reachedMs
    reachedMs = Math.max(reachedMs, part.maxTimestamp)
    return { id: partId(part), part, beforeMs }
  })
  return units.reverse()
}

/** The progress of one duty. */
export class Pass {
  /** The wall time of its start. */
  readonly sinceMs: number
  /** The wall time at which it began each unit. */
  readonly begunMs: Map<string, number>
  readonly #marks: Marks
  /** The objects of pages that have failed. Their marks have passed them. */
  readonly #failed: Kept[] = []
  /** The pages with further failures. They start again once `#failed` is empty. */
  readonly #flawed = new Set<string>()

  constructor(sinceMs: number, marks: Marks, begunMs: Map<string, number> = new Map()) {
    this.begunMs = begunMs
    this.sinceMs = sinceMs
    this.#marks = marks
  }

  /** The marks that another leader may rely on, or null while they cover a failed object. */
  get marks(): Marks | null {
    return this.#failed.length > 0 ? null : this.#marks
  }

  /** Works on the unit with offset `at` again, and returns true, if it began before a write. */
  redo({ pages, entries }: Manifest, at: number, writtenMs: number = Infinity): boolean {
    const part = entries[floorEntry(entries, offset(at))] ?? pages[floorEntry(pages, offset(at))]
    if (part === undefined || writtenMs <= (this.begunMs.get(partId(part)) ?? 0)) return false
    return this.#marks.delete(partId(part))
  }

  /** The wall time from which `step` has work. */
  dueMs({ duty, manifest, end }: Scope): number {
    if (this.#failed.length > 0) return -Infinity
    const units = unitsOf(manifest).filter(({ part }) => part.end <= end)
    return Math.min(...units.map((unit) => this.#dueMsOf(unit, duty)))
  }

  #dueMsOf({ id, part }: Unit, { afterMs }: Duty): number {
    const mark = this.#marks.get(id)
    if (mark === null) return Infinity
    return (mark ?? ('hash' in part ? part.minTimestamp : part.maxTimestamp)) + afterMs
  }

  /** Works on some due objects, and returns their number. Throws the first failure afterwards. */
  async step(
    scope: Scope,
    ports: { nowMs: number; loadPage: LoadPage; keep(object: Kept): Promise<void> },
  ): Promise<number> {
    const { duty, manifest, end } = scope
    const units = unitsOf(manifest)
    const ids = new Set(units.map(({ id }) => id))
    for (const id of this.#marks.keys()) if (!ids.has(id)) this.#marks.delete(id)
    for (const id of this.begunMs.keys()) if (!ids.has(id)) this.begunMs.delete(id)
    const due = units.filter(
      (unit) => unit.part.end <= end && this.#dueMsOf(unit, duty) <= ports.nowMs,
    )
    const errors: Error[] = []
    const take = async (unit: Unit): Promise<Kept[]> => {
      const objects = await objectsOf(scope, unit, ports.loadPage)
      if (!this.#marks.has(unit.id)) this.begunMs.set(unit.id, Math.floor(ports.nowMs))
      return this.#take(unit.id, objects, ports.nowMs - duty.afterMs)
    }
    const attempt = (object: Kept, onFailure: () => unknown): Promise<void> =>
      ports.keep(object).catch((error: unknown) => {
        onFailure()
        errors.push(asError(error))
      })
    const recent = due.filter(({ part }) => !('hash' in part)).slice(0, OBJECTS_PER_STEP)
    await forEachConcurrent(recent, CONCURRENCY, async (unit) => {
      for (const object of await take(unit))
        await attempt(object, () => this.#marks.delete(unit.id))
    })
    const retries = this.#failed.splice(0)
    await forEachConcurrent(retries, CONCURRENCY, (one) =>
      attempt(one, () => this.#failed.push(one)),
    )
    let count = recent.length
    for (const unit of due.filter(({ part }) => 'hash' in part)) {
      if (count >= recent.length + OBJECTS_PER_STEP) break
      const objects = await take(unit).catch((error: unknown) => void errors.push(asError(error)))
      const fail = (one: Kept): unknown =>
        this.#failed.length < OBJECTS_PER_STEP ? this.#failed.push(one) : this.#flawed.add(unit.id)
      await forEachConcurrent(objects ?? [], CONCURRENCY, (one) => attempt(one, () => fail(one)))
      count += objects?.length ?? 0
    }
    if (this.#failed.length === 0) {
      for (const id of this.#flawed) this.#marks.delete(id)
      this.#flawed.clear()
    }
    for (const error of errors) throw error
    return count
  }

  /**
   * Selects the oldest objects of a unit up to the timestamp `dueToMs`, and moves its mark past
   * them.
   */
  #take(id: string, all: readonly Kept[], dueToMs: number): Kept[] {
    const fromMs = this.#marks.get(id) ?? -Infinity
    const rest = all.filter((one) => one.newestMs >= fromMs).sort((a, b) => a.newestMs - b.newestMs)
    const toMs = Math.min(rest[OBJECTS_PER_STEP - 1]?.newestMs ?? Infinity, dueToMs)
    const taken = rest.filter((one) => one.newestMs <= toMs)
    this.#marks.set(id, rest[taken.length]?.newestMs ?? null)
    return taken
  }
}

/** Leaves out deleted segments that are still listed. A lock would keep them for years. */
async function objectsOf(
  { manifest, logStart }: Scope,
  unit: Unit,
  loadPage: LoadPage,
): Promise<Kept[]> {
  const { part } = unit
  if (part.end <= logStart) return []
  let reachedMs = unit.beforeMs
  const entries = 'hash' in part ? (await loadPage(part)).entries() : [part]
  const segments = entries
    .filter(({ end }) => end > logStart)
    .map((entry): Kept => {
      const { objectBytes: segmentBytes, maxTimestamp: newestMs } = entry
      reachedMs = Math.max(reachedMs, newestMs)
      return { key: entryKey(manifest, entry), segmentBytes, newestMs, reachedMs }
    })
  if (!('hash' in part)) return segments
  const key = pageKey(manifest, part)
  return [...segments, { key, segmentBytes: null, newestMs: part.maxTimestamp, reachedMs }]
}
