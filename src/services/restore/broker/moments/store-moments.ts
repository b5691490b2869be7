// The moments of one store, as the controller keeps them. It writes a moment if the cluster has
// changed, thins out the old ones, and finds the cut that a restore from this store would use.
import { partitionKey } from '../../../../base/partition-key.ts'
import { rewindsOf } from '../../../../cluster/rewinds.ts'
import { voidFrom } from '../../../../log/truncation/rewind.ts'
import { deleteKeys } from '../../../../tier/bucket/bulk-operations.ts'
import { expendable, holds, isCut } from '../../core/cut.ts'
import type { ExtentOf, Position, Positions } from '../../core/cut.ts'
import { encodeMoment, listMoments, putMoment, readMoment } from '../../core/moments.ts'
import type { ListedMoment, Moment, MomentPorts } from '../../core/moments.ts'
import type { ClaimedStore } from '../../../../tier/tier-store.ts'
import type { Capture } from './capture.ts'
import type { MomentDeps } from './context.ts'

const UNKNOWN = { epoch: 0, start: 0, stable: 0, end: 0, isTransactional: false }

/** The controller's view of one store. */
export class StoreMoments {
  readonly bucket: ClaimedStore
  /** The newest moment that a restore could use, as of the last capture. */
  cut: Positions | null = null
  /** The last time at which the cluster was in the state of the cut. */
  cutMs: number | null = null
  readonly #deps: MomentDeps
  readonly #ports: MomentPorts
  #listed: ListedMoment[] = []
  /** The moments from the cut on by key, with only their transactional topics. */
  #pending = new Map<string, Positions>()
  /** The last capture. It is not stored if it equals the one before. */
  #last: { readonly moment: Moment; readonly digest: string; readonly isStored: boolean } | null =
    null

  constructor(deps: MomentDeps, bucket: ClaimedStore) {
    this.#deps = deps
    this.#ports = { store: bucket.store, crypto: deps.ports.crypto }
    this.bucket = bucket
  }

  /** Forgets all that another controller may change. */
  reset(): void {
    this.cut = this.cutMs = this.#last = null
    this.#pending.clear()
  }

  /** Stores the capture. A store without moments first gets `origin`, the new cluster's state. */
  async record(capture: Capture, generation: number, origin: Positions | null): Promise<void> {
    const { crypto, store } = this.#ports
    const extentOf: ExtentOf = (topicId, index) => {
      const archives = capture.reports.get(partitionKey(topicId, index))?.archives
      const archive = archives?.find((one) => one.store === this.bucket.name)
      if (archive === undefined) return null
      // A moment with void records is no cut, however far the archive has grown since.
      const rewinds = rewindsOf(this.#deps.member.image(), topicId, index)
      const lineage = rewinds.map(({ epoch }) => ({ epoch, start: voidFrom(rewinds, epoch - 1) }))
      return { end: archive.end, lineage }
    }
    const last = this.#last
    const before = last?.moment ?? (await this.#newest())
    const moment = { ...this.#adapt(capture, before, extentOf), generation }
    const digest = crypto.sha256(encodeMoment(crypto, { ...moment, atMs: 0 })).join()
    const isChanged = digest !== last?.digest
    let checked = 0
    if (isChanged) {
      if (!(await this.bucket.confirm())) return
      this.#listed = await listMoments(store)
      checked = this.#listed.length
      if (this.#listed.length === 0 && origin)
        await this.#put({ ...origin, generation, groups: [] })
      // The end of a quiet time counts too, or the cut would seem as old as its start.
      if (last?.isStored === false) await this.#put(last.moment)
      await this.#put(moment)
    }
    this.#last = { moment, digest, isStored: isChanged }
    const cut = await this.#findCut(extentOf)
    const times = this.#listed.map(({ atMs }) => atMs)
    this.cutMs = cut === times.length - 1 ? moment.atMs : (times[Math.max(cut, 0)] ?? null)
    if (!isChanged) return
    const windowMs = this.#deps.settings.broker.tierRestoreWindowMs
    // Only a listing checks a time against the store's. A jump of this clock must expire nothing.
    const spare = new Set(expendable(times.slice(0, checked), { windowMs, cut }))
    const keys = this.#listed.flatMap(({ key }, at) => (spare.has(at) ? key : []))
    this.#listed = this.#listed.filter((_, at) => !spare.has(at))
    await deleteKeys(store, keys)
  }

  async #newest(): Promise<Moment | null> {
    const newest = (await listMoments(this.#ports.store)).at(-1)
    return newest === undefined ? null : readMoment(this.#ports, newest.key)
  }

  #adapt(
    { atMs, topics, reports, groups }: Capture,
    before: Positions | null,
    extentOf: ExtentOf,
  ): Omit<Moment, 'generation'> {
    const earlier = new Map(before?.topics.map(({ id, positions }) => [id, positions]))
    const positionOf = (id: string, index: number): Position => {
      const previous = earlier.get(id)?.[index]
      const report = reports.get(partitionKey(id, index)) ?? previous ?? UNKNOWN
      const { epoch, start, stable, end } = report
      const extent = extentOf(id, index)
      // A log forgets its markers when their producers expire, perhaps before they are archived.
      const isOwed =
        previous?.isTransactional === true && extent !== null && !holds(extent, previous)
      const isTransactional = report.isTransactional || isOwed
      const position = { epoch, start, stable, end, isTransactional, isCopied: extent !== null }
      return (extent?.end ?? 0) > start ? { ...position, hasArchive: true } : position
    }
    const adapted = topics.map(({ id, name, partitions }) => {
      const positions = Array.from({ length: partitions.size }, (_, index) => positionOf(id, index))
      return { id, name, positions }
    })
    return { atMs, topics: adapted, groups }
  }

  async #put(moment: Moment): Promise<void> {
    const listed = await putMoment(this.#ports, moment, this.#listed.at(-1))
    this.#listed.push(listed)
    this.#pending.set(listed.key, transactionalPart(moment))
  }

  /** Sets `cut`, and returns its index in the list or -1. */
  async #findCut(extentOf: ExtentOf): Promise<number> {
    const pending = new Map<string, Positions>()
    for (const [at, { key }] of [...this.#listed.entries()].reverse()) {
      const moment = this.#pending.get(key) ?? (await readMoment(this.#ports, key))
      if (moment === null) continue
      pending.set(key, transactionalPart(moment))
      if (!isCut(moment, extentOf)) continue
      this.#pending = pending
      this.cut = moment
      return at
    }
    this.#pending = pending
    return -1
  }
}

const transactionalPart = ({ atMs, topics }: Positions): Positions => ({
  atMs,
  topics: topics.filter(({ positions }) => positions.some((one) => one.isTransactional)),
})
