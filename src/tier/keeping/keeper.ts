// The keeper locks a partition's archive in one store, and moves its segments to a cold class.
// rules.ts decides what each object needs. The store is the truth about classes and locks, and each
// action is idempotent, so a new leader may repeat any of them.
//
// The keeper works only on objects that a manifest names, so an abandoned upload is never locked.
// It locks before it moves, because a move can copy the object, and the copy would lack a later
// lock.
import { must } from '../../base/assert.ts'
import { asError, OperatingError } from '../../base/errors.ts'
import { coldClassOf } from '../../ports/storage-classes.ts'
import type { LogSettings } from '../../log/store/log-host.ts'
import type { KeepAction, Keeping } from '../../ports/keeping.ts'
import type { ArchiveReplica } from '../archive-replica.ts'
import { runAllInOrder } from '../failure-backoff.ts'
import type { Manifest } from '../manifest/manifest.ts'
import type { TierContext } from '../tier-context.ts'
import { settledEnd } from '../upload/merger.ts'
import { OBJECTS_PER_STEP, Pass, type Scope } from './pass.ts'
import { loadProgress, saveProgress, type SavedPass } from './progress.ts'
import { cooling, locking, type Duty, type Kept } from './rules.ts'

const DAY_MS = 86_400_000
/**
 * A pass starts again at this age, and so finds the objects that others have replaced or thawed.
 */
const PASS_MS = 90 * DAY_MS
/** The clouds run a lifecycle rule about once a day, and may take some more. */
const RULE_MS_MAX = 4 * DAY_MS
/** S3's rules move no younger object to STANDARD_IA. */
const INFREQUENT_AGE_MS = 30 * DAY_MS

/** The state of a partition that decides the keeper's work. */
export interface Archived {
  readonly settings: LogSettings
  readonly manifest: Manifest
  readonly logStart: number
  /** No merge takes the segments below it. */
  readonly offlineEnd: number
  /** The end of the segments that all stores of the topic have, and the time index too. */
  readonly copiedEnd: number
}

/** A duty with the offsets that it may work on. */
interface Job extends Scope {
  /** The name of its pass. A copied bucket and a restored archive have other objects. */
  readonly name: string
}

/** A job, the reason why the store cannot do it, or null if the topic does not want it. */
type Work = Job | Error | null

/** Keeps one archive replica. Steps must not overlap. */
export class Keeper {
  readonly #context: TierContext
  readonly #replica: ArchiveReplica
  /** By name. */
  #passes = new Map<string, Pass>()
  #saved: readonly SavedPass[] | null = null
  /** The objects that were handled since the last save. */
  #unsaved = 0
  /** The state after the last step, and the wall time of the next one. Null after a failure. */
  #rest: (Archived & { readonly untilMs: number }) | null = null
  /** One of the segments that wait for a lifecycle rule. */
  #marked: { readonly key: string; readonly dueMs: number } | null = null

  constructor(context: TierContext, replica: ArchiveReplica) {
    this.#context = context
    this.#replica = replica
  }

  /** Whether `step` may have work. It is cheap enough for every poll. */
  isDue({ settings, manifest, copiedEnd, offlineEnd }: Archived): boolean {
    const rest = this.#rest
    if (rest?.settings !== settings || rest.manifest !== manifest) return true
    if (rest.copiedEnd !== copiedEnd || this.#replica.repaired.size > 0) return true
    if (rest.offlineEnd !== offlineEnd) return true
    return this.#context.clock.wallMs() >= rest.untilMs
  }

  /** Handles a bounded number of objects. Throws if one fails, or if the store cannot do a duty. */
  async step(archived: Archived): Promise<void> {
    this.#rest = null
    const [lock, cold] = [this.#lockJob(archived), this.#coldJob(archived)]
    const jobs = [lock, cold].filter((job) => job !== null && !(job instanceof Error)) as Job[]
    if (jobs.length > 0) this.#saved ??= await loadProgress(this.#context.crypto, this.#replica)
    this.#passes = new Map(jobs.map((job) => [job.name, this.#passOf(job)]))
    if (jobs.length > 0) this.#saved = []
    this.#redoRepaired(archived.manifest)
    this.#watchListings(lock)
    // Moves wait while the locks advance, or each object would be inspected once more.
    let isLocking = false
    await runAllInOrder([
      async () => {
        isLocking = await this.#run(lock, lock, 'locked')
      },
      async () => {
        if (!isLocking) await this.#run(cold, lock, 'moved')
      },
      () => this.#checkRule(cold !== null),
    ])
    const dues = jobs.flatMap((job) => {
      const pass = this.#passOf(job)
      return [pass.dueMs(job), pass.sinceMs + PASS_MS]
    })
    this.#rest = { ...archived, untilMs: Math.min(...dues, this.#marked?.dueMs ?? Infinity) }
  }

  #lockJob({ settings, manifest, logStart }: Archived): Work {
    const { lockMode, retentionMs, stores } = settings
    if (lockMode === undefined) return null
    if (this.#replica.store.keep === undefined)
      return this.#refusal('the store has no locks; use a bucket of S3, Azure or Google')
    // The user has agreed to locks in these stores, and only they get the topic's descriptor.
    const { name } = this.#replica.tierStore
    if (!(stores.length > 0 ? stores : [this.#context.stores[0]?.name]).includes(name))
      return this.#refusal(`tier.stores does not name ${name}; add it, unless the topic is moving`)
    return this.#jobOf(locking(lockMode, retentionMs), { manifest, logStart, end: Infinity })
  }

  #coldJob({ settings, manifest, logStart, copiedEnd, offlineEnd }: Archived): Work {
    const { store, tierStore } = this.#replica
    const { cold } = settings
    const { name } = tierStore
    const target = cold ? coldClassOf(cold.classes, { name, kind: store.traits.kind }) : null
    if (cold === undefined || target === null) return null
    if (target === undefined || store.keep === undefined)
      return this.#refusal(`tier.cold.class has no class of this store; add ${name}:none`)
    // A changed default can make a topic compacted, and its new replicas download the archive.
    if (target.isOffline && settings.compaction !== null)
      return this.#refusal(`a compacted topic cannot use the offline class ${target.name}`)
    const last = manifest.entries.at(-1) ?? manifest.pages.at(-1)
    const onlineFrom = target.isOffline ? (last?.base ?? 0) : Infinity
    const end = Math.min(copiedEnd, settledEnd(manifest, settings, offlineEnd), onlineFrom)
    return this.#jobOf(cooling(target, cold.afterMs), { manifest, logStart, end })
  }

  #refusal(reason: string): Error {
    return new OperatingError('refused', `Cannot use ${this.#replica.store.traits.url}: ${reason}`)
  }

  #jobOf(duty: Duty, scope: Omit<Scope, 'duty'>): Job {
    const name = `${this.#replica.store.traits.url} ${scope.manifest.generation} ${duty.name}`
    return { ...scope, duty, name }
  }

  /** Continues the pass of this process or of an earlier leader, unless it is too old. */
  #passOf({ name }: Job): Pass {
    const nowMs = this.#context.clock.wallMs()
    const isFresh = ({ sinceMs }: { readonly sinceMs: number }): boolean =>
      Math.abs(nowMs - sinceMs) < PASS_MS
    const running = this.#passes.get(name)
    if (running !== undefined && isFresh(running)) return running
    const saved = this.#saved?.find((one) => one.name === name && isFresh(one))
    return new Pass(saved?.sinceMs ?? nowMs, new Map(saved?.marks), new Map(saved?.begunMs))
  }

  /** A repair writes a new object, which has neither the class nor the lock of the old one. */
  #redoRepaired(manifest: Manifest): void {
    const { repaired } = this.#replica
    for (const at of repaired) for (const pass of this.#passes.values()) pass.redo(manifest, at)
    if (repaired.size > 0) this.#unsaved = Infinity
    repaired.clear()
  }

  /** Only an audit's listing shows the segments that a user or an earlier leader has put back. */
  #watchListings(lock: Work): void {
    const pass = lock === null || lock instanceof Error ? null : this.#passOf(lock)
    this.#replica.onListed = (manifest, base, modifiedMs) => {
      if (pass?.redo(manifest, base, modifiedMs) === true) this.#rest = null
    }
  }

  /**
   * Takes a step of a job, and returns whether more is due. While `lock` is unfinished, each object
   * gets that first.
   */
  async #run(job: Work, lock: Work, state: 'locked' | 'moved'): Promise<boolean> {
    if (job === null) return false
    const nowMs = this.#context.clock.wallMs()
    try {
      if (job instanceof Error) throw job
      if (lock instanceof Error) throw lock
      const isUnfinished = lock !== job && lock !== null && this.#passOf(lock).dueMs(lock) <= nowMs
      const keep = async (object: Kept): Promise<void> => {
        if (isUnfinished && job.duty.actionFor(object, nowMs)) await this.#apply(lock.duty, object)
        await this.#apply(job.duty, object)
      }
      const { loadPage } = this.#replica
      this.#unsaved += await this.#passOf(job).step(job, { nowMs, loadPage, keep })
      await this.#save()
      return this.#passOf(job).dueMs(job) <= nowMs
    } catch (error) {
      if (!(error instanceof OperatingError)) throw asError(error)
      const prefix = `Some segments are archived, but not ${state}. `
      throw new OperatingError(error.kind, prefix + error.message, error, prefix + error.gist)
    }
  }

  async #apply(duty: Duty, object: Kept): Promise<void> {
    const nowMs = this.#context.clock.wallMs()
    const action = duty.actionFor(object, nowMs)
    // The scrubber reports a missing object.
    const state = action && (await this.#keep(object.key, action))
    if (action?.kind !== 'move' || state?.markedClass === undefined) return
    const waitMs = RULE_MS_MAX + (state.markedClass === 'STANDARD_IA' ? INFREQUENT_AGE_MS : 0)
    this.#marked ??= { key: object.key, dueMs: nowMs + waitMs }
  }

  #keep(key: string, action: KeepAction): Promise<Keeping | null> {
    return must(this.#replica.store.keep?.(key, action), 'A store with a duty keeps objects')
  }

  /** Throws if the bucket has no lifecycle rule for the marks. */
  async #checkRule(isCooling: boolean): Promise<void> {
    if (!isCooling) this.#marked = null
    if (this.#marked === null || this.#context.clock.wallMs() < this.#marked.dueMs) return
    const waiting = (await this.#keep(this.#marked.key, { kind: 'inspect' }))?.markedClass
    if (waiting === undefined) {
      this.#marked = null
      return
    }
    const { url, kind } = this.#replica.store.traits
    const mark = kind === 's3' ? `the tag stratalog-class=${waiting}` : 'their custom time'
    throw new OperatingError(
      'refused',
      `Locked segments in ${url} do not reach ${waiting}: only a lifecycle rule can move them; ` +
        `add one for ${mark}`,
    )
  }

  async #save(): Promise<void> {
    if (this.#unsaved < OBJECTS_PER_STEP) return
    const passes = [...this.#passes].flatMap(([name, { sinceMs, marks, begunMs }]) =>
      marks === null ? [] : { name, sinceMs, marks: [...marks], begunMs: [...begunMs] },
    )
    await saveProgress(this.#context.crypto, this.#replica, passes)
    this.#unsaved = 0
  }
}
