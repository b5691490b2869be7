// Removes a partition from a store that its topic no longer lists. The manifest is deleted first,
// so it never references a missing object. The other objects follow after a grace period for
// current readers. The sweep ends when a listing is empty.
//
// It waits if only the brokers' default has dropped a store with the topic's locks, or if the
// primary has lost an object. Until it deletes the manifest, a hold or a new list calls it off.
import { auditPartition } from '../audit/audit-partition.ts'
import { deletePrefix, hasObjects, nullIfLocked } from '../bucket/bulk-operations.ts'
import { OperatingError } from '../../base/errors.ts'
import { archiveEnd, type Manifest } from '../manifest/manifest.ts'
import { headKey, lockedPrefix, partitionPrefix } from '../keys.ts'
import { isReferenced } from '../read/locate.ts'
import type { ArchiveReplica } from '../archive-replica.ts'
import type { ReplicaContext } from '../tier-context.ts'
import { markLacking } from './lacking.ts'

/** Dependencies of Sweep. */
export interface SweepDeps {
  /** The replica that is being kept. */
  primary(): ArchiveReplica
  /** Whether the sweep has not been called off. */
  isWanted(sweep: Sweep): boolean
  /** Whether the topic is locked, and has no list of its own that the controller guards. */
  isLocked(): boolean
  /** Saves the records of an earlier life that only this store has. */
  saveEarlier(): Promise<void>
}

/** Deletes one archive replica. */
export class Sweep {
  readonly replica: ArchiveReplica
  /** Whether it may have deleted something, or has found nothing. It then runs to its end. */
  hasBegun = false
  readonly #context: ReplicaContext
  readonly #deps: SweepDeps
  #dueMs = 0
  #isEmpty = false
  /** True until this sweep has deleted the manifest. */
  #hasManifest = true

  constructor(context: ReplicaContext, replica: ArchiveReplica, deps: SweepDeps) {
    this.#context = context
    this.#deps = deps
    this.replica = replica
  }

  /** Whether all of the partition's objects have been deleted, except for locked ones. */
  get isEmpty(): boolean {
    return this.#isEmpty
  }

  /** Whether `step` has something to do. */
  hasWork(): boolean {
    if (this.#isEmpty || !this.replica.tierStore.claimed) return false
    return this.#dueMs <= this.#context.clock.monotonicMs()
  }

  /** Runs the next phase: delete the manifest, delete the rest, or confirm that nothing is left. */
  async step(): Promise<void> {
    const { store, owner } = this.replica
    const { clock, graceMs } = this.#context
    const prefix = partitionPrefix(owner)
    if (!(await hasObjects(store, prefix))) {
      this.#isEmpty = this.hasBegun = true
      return
    }
    if (this.#hasManifest) {
      const last = await this.replica.peek()
      if (last !== null) await this.#checkDeletable(last)
      if (!this.#deps.isWanted(this)) return
      this.hasBegun = true
      await store.delete([headKey(owner)])
      await markLacking(store, owner, false)
      this.#hasManifest = false
    } else if ((await deletePrefix(store, prefix).catch(nullIfLocked)) === null) {
      // The next leader tries again. Until then the store may be listed again.
      this.#isEmpty = true
    }
    this.#dueMs = clock.monotonicMs() + graceMs
  }

  get #generation(): number {
    return this.#context.generation() ?? 0
  }

  /** Throws if a newer leader owns this replica, or if deleting it would lose records. */
  async #checkDeletable(last: Manifest): Promise<void> {
    const { writerEpoch, generation, isCopy } = last
    const { store, owner } = this.replica
    const prefix = `Cannot empty ${store.traits.url} of ${owner.topicName}-${owner.partition}`
    if (
      generation > this.#generation ||
      (generation === this.#generation && writerEpoch > owner.epoch)
    ) {
      throw new OperatingError('fenced', `${prefix}: a newer leader has taken over`)
    }
    const refusal = (reason: string): Error =>
      new OperatingError('refused', `${prefix}: ${reason}; list it in tier.stores again`)
    if (this.#deps.isLocked() && (await hasObjects(store, lockedPrefix(owner.topicId))))
      throw refusal('the topic is locked there')
    const primary = this.#deps.primary()
    const kept = await primary.archive.load()
    const ports = { ...this.#context, store: primary.store }
    for await (const { fault, key } of auditPartition(ports, kept, { depth: 'names' })) {
      if (!['missing', 'mismatched'].includes(fault) || (await store.head(key)) === null) continue
      // Retention or a merge may have overtaken the audit.
      if (await isReferenced(await primary.archive.confirm(), key, primary.loadPage))
        throw refusal(`the primary has lost ${key}, which a repair needs from there`)
    }
    if (generation < this.#generation) return this.#deps.saveEarlier()
    if (isCopy || archiveEnd(last) <= archiveEnd(kept)) return
    throw new OperatingError(
      'corrupt',
      `${prefix}: it has more records than the primary; list it first in tier.stores to keep them`,
    )
  }
}
