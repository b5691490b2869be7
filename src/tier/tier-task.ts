// The unit of work that tier.ts schedules. A partition's tasks follow its stores and its life.
import type { Offset } from '../base/units.ts'
import type { Retryable } from './failure-backoff.ts'
import type { Manifest } from './manifest/manifest.ts'
import type { TierStore } from './tier-context.ts'
import type { Uploaded } from './upload/uploader.ts'

/** What a task does. */
export interface Work {
  /** Whether the store is the partition's primary. */
  readonly isPrimary: boolean
  /** Whether tasks of this kind run one at a time per store. */
  readonly isSerial: boolean
  /** Whether `step` has work. Only offsets below `limit` may be archived. */
  hasWork(limit: Offset): boolean
  step(limit: Offset): Promise<Uploaded>
}

/** Background work for one partition in one store. Tasks run and fail independently. */
export interface Task<Tier> extends Work, Retryable {
  readonly tier: Tier
  /** The store that the task writes to. */
  readonly tierStore: TierStore
  /** Whether the store has no manifest yet that could fence this broker after a restore. */
  readonly isUnwritten: boolean
}

/** Makes a task. `target` returns its present store, and the manifest there. */
export const taskOf = <Tier extends Retryable>(
  tier: Tier,
  target: { store(): TierStore; manifest(): Manifest | null },
  work: Work,
): Task<Tier> => ({
  ...work,
  tier,
  get tierStore(): TierStore {
    return target.store()
  },
  get isGone(): boolean {
    return tier.isGone
  },
  get isUnwritten(): boolean {
    return (target.manifest()?.sequence ?? 0) === 0
  },
})
