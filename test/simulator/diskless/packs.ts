// Watches the packs of a simulated cluster. It learns placeholders from the leaders' appends and
// the archive from the bucket, so it shares nothing with the collector's eras and reports.
import { must } from '../../../src/base/assert.ts'
import type { Offset } from '../../../src/base/units.ts'
import { doubtsIn } from '../../../src/cluster/decide/storage-mode.ts'
import { restoresOf } from '../../../src/cluster/gateway-routing.ts'
import type { ClusterImage } from '../../../src/cluster/image.ts'
import { pointerOf } from '../../../src/record/placeholder.ts'
import { expand } from '../../../src/services/diskless/core/expand.ts'
import { eraInKey, packsPrefix, type PackSource } from '../../../src/services/diskless/core/pack.ts'
import { isDoubted } from '../../../src/services/diskless/core/proof.ts'
import { headKey } from '../../../src/tier/keys.ts'
import { decodeHead } from '../../../src/tier/manifest/head.ts'
import { archiveEnd } from '../../../src/tier/manifest/manifest.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import type { SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { TOOLS } from '../records.ts'

const POLL_MS = 50

/** A placeholder that a leader has appended. It may never commit. */
interface Use {
  readonly nonce: string
  readonly topicId: string
  readonly index: number
  readonly epoch: number
  readonly last: Offset
}

/** The part of a run that hears of packs. */
interface Witness {
  readonly cluster: SimCluster
  count(event: string): void
  fail(error: unknown): void
}

/** Describes the packs that must still go. Those in doubt may stay for the restore window. */
export function leftoversIn(bucket: SimBucket, image: ClusterImage): string[] {
  const keys = bucket.keys(packsPrefix(restoresOf(image)))
  const due = keys.filter((key) => !isDoubted(doubtsIn(image), eraInKey(key) ?? -1))
  return due.map((key) => `${key} is never collected`)
}

/** Fails a run once a committed placeholder has neither its pack nor a place in the archive. */
export class PackChecker {
  readonly #run: Witness
  /** Every pack that was ever stored, by nonce. */
  readonly #packs = new Map<string, { bytes: Uint8Array; isStored: boolean; uses: Use[] }>()
  /** The placeholders without a pack. A later leader may still come to serve them. */
  readonly #exposed = new Set<Use>()
  /** The newest metadata that any broker has applied. */
  #image: ClusterImage | undefined

  constructor(run: Witness) {
    this.#run = run
  }

  start(): void {
    const { cluster } = this.#run
    cluster.bucket.state.watcher = ({ key, after }) => {
      const nonce = /-(\w{16})\.pack$/.exec(key)?.[1]
      if (nonce !== undefined) this.#onChange(nonce, after?.bytes ?? null)
    }
    for (const machine of cluster.running) this.onStarted(machine)
    const poll = (): void => {
      this.#check()
      cluster.scheduler.schedule(POLL_MS, poll)
    }
    poll()
  }

  /** Follows the appends of a broker that has started. */
  onStarted({ broker }: Machine): void {
    const follow = (): void => {
      const image = broker.member.image()
      if (image.version > (this.#image?.version ?? -1)) this.#image = image
    }
    follow()
    broker.member.subscribe(follow)
    const { admission } = broker.partitions
    const append = admission.appendPlaceholder.bind(admission)
    admission.appendPlaceholder = (to, placeholder, ...rest) => {
      const outcome = append(to, placeholder, ...rest)
      if (outcome.code !== 0 || outcome.isDuplicate) return outcome
      const { nonce } = pointerOf(placeholder, 0)
      const { topicId, index, leaderEpoch: epoch } = to
      const use = { nonce, topicId, index, epoch, last: (outcome.endOffset - 1) as Offset }
      const pack = this.#packs.get(nonce)
      if (pack?.isStored === true) pack.uses.push(use)
      else this.#exposed.add(use)
      this.#run.count('placeholder')
      return outcome
    }
  }

  /** The real batches of a replica's log, even if their packs are gone. */
  expand(stored: Uint8Array): Promise<Uint8Array> {
    const read: PackSource['read'] = ({ nonce, from, to }) =>
      Promise.resolve(must(this.#packs.get(nonce), 'The pack existed').bytes.subarray(from, to))
    return expand({ has: () => true, read }, stored, { topicId: '' })
  }

  /** Describes the packs in the bucket. */
  leftovers(): string[] {
    return leftoversIn(this.#run.cluster.bucket, must(this.#image, 'A broker has started'))
  }

  #onChange(nonce: string, bytes: Uint8Array | null): void {
    const known = this.#packs.get(nonce)
    if (bytes !== null) this.#packs.set(nonce, { bytes, isStored: true, uses: known?.uses ?? [] })
    if (bytes !== null || known === undefined) return
    this.#run.count(known.uses.length > 0 ? 'collected pack' : 'collected orphan')
    known.isStored = false
    for (const use of known.uses) if (!this.#isArchived(use)) this.#exposed.add(use)
    this.#check()
  }

  #check(): void {
    for (const use of this.#exposed) {
      if (!this.#isServed(use)) continue
      this.#exposed.delete(use)
      if (this.#isArchived(use)) continue
      const { nonce, last, topicId, index } = use
      this.#run.fail(`INV-90: pack ${nonce} is gone, but ${topicId}-${index} needs it at ${last}`)
    }
  }

  /** Whether the newest leader has the placeholder between its log start and its high watermark. */
  #isServed({ topicId, index, epoch, last }: Use): boolean {
    const current = this.#image?.partition(topicId, index)?.leaderEpoch
    return this.#run.cluster.running.some(({ broker }) => {
      const leader = broker.partitions.get(topicId, index)
      if (leader?.isOpen !== true || leader.leaderEpoch !== current) return false
      const { logStart, highWatermark } = leader.offsets
      const isVisible = logStart <= last && last < highWatermark
      return isVisible && leader.log.state.lineage.epochAt(last) === epoch
    })
  }

  #isArchived({ topicId, index, last }: Use): boolean {
    const head = this.#run.cluster.bucket.peek(headKey({ topicId, partition: index }))
    return head !== null && last < archiveEnd(decodeHead(TOOLS.crypto, head))
  }
}
