// Tracks which stores the brokers use. A gateway's own list may be outdated: brokers drop a
// secondary store, or a move or a restore from a secondary store leaves the old main store behind.
// No broker drains the intake of such a store, and its archives no longer change. Brokers name
// their stores in every response and in every snapshot, and the newest word counts.
import { OperatingError } from '../../src/base/errors.ts'
import type { TopicInfo } from '../../src/ports/upstream.ts'
import type { BucketOwner } from '../../src/tier/bucket/claim.ts'
import type { Mark } from '../../src/tier/bucket/history-mark.ts'
import { archiveEnd, type Manifest } from '../../src/tier/manifest/manifest.ts'

/** Maximum number of remembered checks. A full table is cleared. */
const REACHED_MAX = 1000
/** The silence of the brokers that causes a warning, and the time between two warnings. */
const SILENCE_MS = 60_000

/** The stores of a cluster at the wall time `asOfMs`. */
export interface StoreList {
  readonly clusterId: string
  /** The number of times that the cluster has been restored. */
  readonly restores: number
  /** The brokers' names for their stores. Older releases list none. */
  readonly stores: readonly string[] | undefined
  /** See `GatewayFacts.retired`. */
  readonly retired: readonly string[]
  readonly asOfMs: number
}

/** Creates the error for a store that a restore has left behind. */
export const outdatedStore = (name: string): OperatingError =>
  new OperatingError(
    'retry',
    `The store ${name} is from before the cluster's last restore: give this gateway and the ` +
      'brokers the same --store and --mirror',
  )

/** A gateway's knowledge of the brokers' stores. */
export class StoresInUse {
  #list: StoreList | null = null
  #hasHeard = false
  /** The wall time of the brokers' last response, or of the last warning. */
  #silenceFromMs = -Infinity
  /** The marks of the broker that answered last, as `CHAIN:SEQUENCE`. */
  #marks: readonly string[] = []
  readonly #reached = new Set<string>()
  readonly #rewinds = new Map<string, TopicInfo['rewinds']>()

  /** The highest number of restores that is known. */
  get restores(): number {
    return this.#list?.restores ?? 0
  }

  /** Takes in the rewinds of a topic. Their list only grows. */
  noteRewinds({ id, rewinds = [] }: TopicInfo): void {
    if (rewinds.length > (this.#rewinds.get(id)?.length ?? 0)) this.#rewinds.set(id, rewinds)
  }

  /** Whether a head still lists records that a link has taken back. */
  hasVoidRecords(head: Manifest): boolean {
    const own = this.#rewinds.get(head.topicId)?.filter((one) => one.partition === head.partition)
    return own?.some((one) => one.epoch > head.writerEpoch && one.end < archiveEnd(head)) ?? false
  }

  /** Takes in a broker's `ROUTING.stores` header. */
  hear(text: string, asOfMs: number): void {
    const [clusterId = '', restores, ...words] = text.split(' ')
    const stores = words.filter((word) => !word.includes(':'))
    const retired = words.flatMap((word) => /^(.+):retired$/.exec(word)?.[1] ?? [])
    this.#marks = words.filter((word) => /:\d+$/.test(word))
    this.#hasHeard = true
    this.#silenceFromMs = asOfMs
    this.#update({ clusterId, restores: Number(restores) || 0, stores, retired, asOfMs })
  }

  /**
   * Whether to warn that the brokers are silent. A store cannot show that they have left it, so
   * the checks below pass without them.
   */
  shouldWarn(nowMs: number): boolean {
    if (nowMs - this.#silenceFromMs < SILENCE_MS) return false
    this.#silenceFromMs = nowMs
    return true
  }

  /** Takes in a snapshot, unless it belongs to another cluster than the brokers. */
  read(list: StoreList): void {
    if (!this.#hasHeard || list.clusterId === this.#list?.clusterId) this.#update(list)
  }

  #update({ clusterId, restores, stores, retired, asOfMs }: StoreList): void {
    const known = this.#list
    const lead =
      known?.clusterId === clusterId ? restores - known.restores || asOfMs - known.asOfMs : 0
    if (lead >= 0) this.#list = { clusterId, restores, stores, retired, asOfMs }
  }

  /** Throws `retry` if a store's `cluster.json` shows that the brokers do not use it. */
  checkOwner(name: string, owner: BucketOwner | null): void {
    if (owner !== null && owner.clusterId === this.#list?.clusterId) {
      if (owner.generation < this.restores) throw outdatedStore(name)
    } else if (this.#hasHeard) {
      const text = `The brokers do not use the store ${name}: check --store and --mirror`
      throw new OperatingError('retry', text)
    }
  }

  /**
   * Throws `retry` if the brokers have retired a store's chain, or have gone on in a copy of it.
   * They have then read a later mark than it has. A store that has kept up is not read again for
   * the same marks.
   */
  async checkMark(name: string, read: () => Promise<Mark | null>): Promise<void> {
    const retired = (this.#list?.retired ?? []).map((chain) => `${chain}:Infinity`)
    const marks = [...this.#marks, ...retired]
    if (marks.every((mark) => this.#reached.has(`${name} ${mark}`))) return
    const own = await read()
    const heard = marks.map((mark) => mark.split(':')).filter(([chain]) => chain === own?.chain)
    if (
      heard.length > 0 &&
      heard.every(([, sequence]) => Number(sequence) > (own?.sequence ?? 0))
    ) {
      throw new OperatingError(
        'retry',
        `The brokers have moved away from the store ${name}: give this gateway their stores, ` +
          'and bring the waiting records with "stratalog tier mirror --store URL --to URL"',
      )
    }
    if (this.#reached.size >= REACHED_MAX) this.#reached.clear()
    for (const mark of marks) this.#reached.add(`${name} ${mark}`)
  }

  /**
   * Whether the brokers have dropped a secondary store. They may call it by another name, so they
   * must also have dropped some store since the secondary store's `own` snapshot.
   */
  hasDropped(name: string, own: StoresInUse): boolean {
    const stores = this.#list?.stores
    if (stores === undefined || stores.includes(name)) return false
    return own.#list?.stores?.every((former) => stores.includes(former)) !== true
  }
}
