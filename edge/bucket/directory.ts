// Which topics there are, when only the bucket can be asked: those of the newest snapshot of the
// cluster's metadata. It is read once and looked at again when it is old, or when a name is not in
// it, but never more often than every few seconds, whoever asks for what. Nobody waits for
// another's request: in a Worker that would end with whoever began it.
import { OperatingError } from '../../src/base/errors.ts'
import { decodeSnapshot } from '../../src/cluster/snapshot.ts'
import { INTERNAL_TOPICS } from '../../src/cluster/topic-name.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { dueCall, type TopicInfo } from '../../src/ports/upstream.ts'
import { newestSnapshot } from '../../src/tier/bucket/snapshot.ts'
import { inTime } from '../../src/tier/store/in-time.ts'
import type { ArchiveCall } from './heads.ts'

/** How old what is known of topics may be, in ms. */
export interface DirectoryLimits {
  /** Older than this it is read again. */
  readonly topicsAgeMsMax: number
  /** Younger than this it is not, even for a name that is not in it. */
  readonly topicsAgeMsMin: number
}

interface Listing {
  readonly readMs: number
  /** In the order of their names. */
  readonly topics: ReadonlyMap<string, TopicInfo>
}

/** The topics that a bucket tells of. */
export class TopicDirectory {
  readonly #ports: {
    readonly store: ObjectStore
    readonly crypto: Crypto
    readonly clock: Clock
  }
  readonly #limits: DirectoryLimits
  #listing: Listing | null = null

  constructor(
    ports: { readonly store: ObjectStore; readonly crypto: Crypto; readonly clock: Clock },
    limits: DirectoryLimits,
  ) {
    this.#ports = ports
    this.#limits = limits
  }

  /** Whether the bucket was never asked. */
  get isEmpty(): boolean {
    return this.#listing === null
  }

  /** All topics but internal ones, by name. Throws `retry` where there is no snapshot yet. */
  async all(call: ArchiveCall = {}): Promise<readonly TopicInfo[]> {
    return [...(await this.#known(this.#limits.topicsAgeMsMax, call)).topics.values()]
  }

  /** The topic called `name`, with at least so many partitions if it may have them; else null. */
  async find(name: string, partitionsMin = 0, call: ArchiveCall = {}): Promise<TopicInfo | null> {
    const known = (await this.#known(this.#limits.topicsAgeMsMax, call)).topics.get(name)
    if (known !== undefined && known.partitions >= partitionsMin) return known
    return (await this.#known(this.#limits.topicsAgeMsMin, call)).topics.get(name) ?? null
  }

  async #known(ageMsMax: number, call: ArchiveCall): Promise<Listing> {
    const readMs = this.#ports.clock.monotonicMs()
    const known = this.#listing
    if (known !== null && readMs - known.readMs < ageMsMax) return known
    const listing = { readMs, topics: await this.#read(call, dueCall(call, readMs).deadlineMs) }
    this.#listing = listing
    return listing
  }

  async #read(call: ArchiveCall, deadlineMs: number): Promise<ReadonlyMap<string, TopicInfo>> {
    const { crypto, clock } = this.#ports
    const store = inTime(call.ahead ?? this.#ports.store, clock, () => deadlineMs)
    const damaged: string[] = []
    const snapshot = await newestSnapshot(store, crypto, (key) => damaged.push(key))
    if (snapshot === null && damaged.length > 0) {
      throw new OperatingError('corrupt', `Cannot tell the topics: ${damaged.join()} are damaged`)
    }
    if (snapshot === null) {
      throw new OperatingError(
        'retry',
        `Cannot tell the topics of ${store.traits.url}: no broker has put a snapshot there yet; ` +
          'if they have one elsewhere, give that bucket and prefix',
      )
    }
    const image = decodeSnapshot(snapshot.metadata)
    const topics = new Map<string, TopicInfo>()
    for (const name of image.topicNames()) {
      const topic = image.topicByName(name)
      if (topic === undefined || INTERNAL_TOPICS.has(name)) continue
      const settings = Object.fromEntries(topic.configs)
      topics.set(name, { id: topic.id, name, partitions: topic.partitions.size, settings })
    }
    return topics
  }
}
