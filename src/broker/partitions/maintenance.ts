// Background maintenance of partitions. After startup it opens existing partitions one at a time,
// yielding to clients. It then runs retention, compaction and the release of idle logs' resources.
import type { Offset } from '../../base/units.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { isHiddenTopic } from '../../cluster/topic-name.ts'
import type { Settings } from '../../config/settings.ts'
import { sleep } from '../../flow/backoff.ts'
import { Loop } from '../../flow/loop.ts'
import type { CleanerTools } from '../../log/compaction/cleaner.ts'
import type { CompactedPartition, CompactorOptions } from '../../log/compaction/compactor.ts'
import { Compactor } from '../../log/compaction/compactor.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import { IdleSweeper } from '../../log/retention/idle-sweeper.ts'
import type { SweptPartition } from '../../log/retention/sweeper.ts'
import { RetentionSweeper } from '../../log/retention/sweeper.ts'
import { NO_TIMES } from '../../log/retention/trusted-time.ts'
import { UptimeFile } from '../../log/retention/uptime.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Replica } from '../../replication/replica.ts'
import type { Partitions, TopicEntry } from './partitions.ts'

/** Dependencies of Maintenance. */
export interface MaintenanceDeps {
  readonly clock: Clock
  readonly telemetry: Telemetry
  readonly tools: CleanerTools
  readonly settings: Settings
  readonly background: (name: string, work: Promise<void>) => void
}

/** Background opening pauses for PAUSE_MS after this many partitions. */
const OPENED_MAX = 16
const PAUSE_MS = 5
/** Interval at which a slow open is checked for its log. */
const OPEN_CHECK_MS = 1000
/** A quiet broker saves its uptime at every so many rounds of retention. */
const SAVE_ROUNDS = 2

/** Background work of one broker. */
export class Maintenance {
  readonly #partitions: Partitions
  readonly #ports: MaintenanceDeps
  #sweepers: readonly { close(): Promise<void> }[] = []
  #closed = false

  constructor(partitions: Partitions, ports: MaintenanceDeps) {
    this.#partitions = partitions
    this.#ports = ports
  }

  /** Opens all partitions, then starts the sweepers and, if enabled, the compactor. */
  start(): void {
    this.#ports.background('upkeep', this.#open())
  }

  async #open(): Promise<void> {
    let opened = 0
    let isPartial = false
    for (const topic of [...this.#partitions.image().allTopics()]) {
      for (const { index } of topic.partitions.values()) {
        if (this.#closed) return
        const entry = this.#partitions.byId(topic.id)
        const isWaiting = entry !== null && (await this.#openLog(entry, index))
        isPartial ||= isWaiting || this.#partitions.hasFailed(topic.id, index)
        if (++opened % OPENED_MAX === 0) await sleep(this.#ports.clock, PAUSE_MS)
      }
    }
    const { store } = this.#partitions
    const uptime = new UptimeFile(store.disk)
    const resumed = await uptime.read(this.#ports.clock.wallMs())
    if (this.#closed) return
    const { clock, telemetry, tools, settings } = this.#ports
    const checkMs = settings.broker.retentionCheckMs
    const background = (name: string, work: Promise<void>): void => store.background(name, work)
    const partitions = (): Iterable<SweptReplica> =>
      sweptPartitions(this.#partitions, stampedTopics(this.#partitions.image(), settings))
    const shared = { clock, telemetry, background, partitions, resumed, isPartial }
    const sweeper = new RetentionSweeper(shared, { checkMs })
    const round = async (): Promise<void> => {
      const reached = sweeper.reached(checkMs)
      if (reached !== null) await uptime.write(reached)
    }
    const pauseMs = SAVE_ROUNDS * checkMs
    const saver = new Loop(shared, { name: 'save the uptime', pauseMs, round })
    const idle = new IdleSweeper({ clock, background, logs: () => store.logs() })
    const compactor = new Compactor(
      { ...shared, tools, isFull: () => store.full },
      compactorOptions(settings),
    )
    // The clock may have been corrected since the last save.
    const erase = async (): Promise<void> => {
      if (sweeper.reached(checkMs) === NO_TIMES) await uptime.write(NO_TIMES)
    }
    this.#sweepers = [sweeper, idle, compactor, saver, { close: erase }]
    saver.start()
    sweeper.start()
    idle.start()
    if (settings.broker.isCompactionEnabled) compactor.start()
  }

  /**
   * Opens a replica, whose records reveal a wrong clock. Returns true if only its log is open yet:
   * a later step, such as a rewind, may wait for the space that only retention can free.
   */
  #openLog(topic: TopicEntry, index: number): Promise<boolean> {
    const { clock } = this.#ports
    return new Promise((resolve, reject) => {
      const check = (): void => {
        const log = this.#partitions.store.get({ topicId: topic.id, index })
        if (log !== undefined || this.#closed) resolve(true)
        else cancel = clock.after(OPEN_CHECK_MS, check)
      }
      let cancel = clock.after(OPEN_CHECK_MS, check)
      void this.#partitions
        .replica(topic, index)
        .finally(() => cancel())
        .then(() => resolve(false), reject)
    })
  }

  /** Stops scheduling work and waits for running tasks. */
  async close(): Promise<void> {
    this.#closed = true
    for (const sweeper of this.#sweepers) await sweeper.close()
  }
}

/** Uses getters so that the compactor sees dynamic setting changes. */
const compactorOptions = (settings: Settings): CompactorOptions => ({
  get backoffMs(): number {
    return settings.broker.compactionBackoffMs
  },
  get mapBytesMax(): number {
    return settings.broker.compactionMapBytesMax
  },
  get mapLoadFactor(): number {
    return settings.broker.compactionMapLoadFactor
  },
  get bytesPerSecondMax(): number {
    return settings.broker.compactionBytesPerSecondMax
  },
})

/** Returns the ids of topics whose record timestamps come from this broker's clock. */
function stampedTopics(image: ClusterImage, settings: Settings): ReadonlySet<string> {
  const stamped = new Set<string>()
  for (const { id, name, configs } of image.allTopics()) {
    const { timestampType } = settings.topic(configs)
    if (isHiddenTopic(name) || timestampType === 'LogAppendTime') stamped.add(id)
  }
  return stamped
}

function* sweptPartitions(
  partitions: Partitions,
  stamped: ReadonlySet<string>,
): Generator<SweptReplica> {
  for (const replica of partitions.replicas())
    yield new SweptReplica(partitions, replica, stamped.has(replica.identity.topicId))
}

/**
 * Adapts a replica for retention and compaction. It may change its role during a round. An object
 * literal with getters would take a kilobyte, and each round would cause a major collection.
 */
class SweptReplica implements SweptPartition, CompactedPartition {
  readonly log: PartitionLog
  readonly isStampedHere: boolean
  readonly #partitions: Partitions
  readonly #replica: Replica

  constructor(partitions: Partitions, replica: Replica, isStampedHere: boolean) {
    this.#partitions = partitions
    this.log = replica.log
    this.isStampedHere = isStampedHere
    this.#replica = replica
  }

  get archive(): SweptPartition['archive'] {
    // The archive of a compacted log also counts records that compaction has removed. A log that
    // has stopped uploading no longer rolls by time, so its active segment must expire too.
    const { settings, logStart, localStart } = this.log
    const prefersDisk = settings.compaction !== null || settings.archive === null
    return prefersDisk && logStart === localStart ? null : this.#replica.view.tier
  }

  get isFollower(): boolean {
    const { view } = this.#replica
    return !view.isOpen || view.tierOpening !== null
  }

  limit(): Offset {
    return this.#replica.cleanupLimit
  }

  uploadLimit(): number {
    const uploaded = this.#replica.view.tier?.work.compactionLimit(this.limit()) ?? Infinity
    return Math.min(uploaded, this.#partitions.policies.heldFrom('compactionLimit', this.#replica))
  }

  purgeLimit(): Promise<number> {
    return this.#partitions.purgeLimit(this.#replica)
  }

  async advance(to: Offset): Promise<unknown> {
    return this.#replica.leader?.advanceLogStart(to)
  }
}
