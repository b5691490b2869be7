// Reconciles the data directory with the metadata before the broker registers. The image must have
// caught up with the committed log. A lagging image would make live partitions look deleted.
import { OperatingError, isDamage } from '../../base/errors.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../cluster/image.ts'
import { holdersOf } from '../../cluster/image.ts'
import type { Settings } from '../../config/settings.ts'
import type { StoreLoss } from '../../log/recovery/store-loss.ts'
import type { DamageRegistry } from '../../log/store/damage.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { LogStore } from '../../log/store/log-store.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Damage, Mark, Restart } from '../../replication/incomplete.ts'
import { canLose, IncompleteReplicas } from '../../replication/incomplete.ts'
import { isSoleReplica } from './placement.ts'
import { logSettings, openingSettings, topicSettingsOf } from './topic-rules.ts'

/** Dependencies of the startup steps. */
export interface StartupDeps {
  readonly store: LogStore
  readonly settings: Settings
  readonly telemetry: Pick<Telemetry, 'log'>
  readonly image: ClusterImage
}

const NAMED_TOPICS_MAX = 100

type MarkDeps = Omit<StartupDeps, 'store'>

const knowsOnlyItself = ({ image, settings }: MarkDeps): boolean =>
  image.brokers().every(({ id }) => id === settings.broker.nodeId)

/** Removes the files of deleted topics and of partitions that have moved to other brokers. */
export async function removeOrphans(deps: StartupDeps): Promise<void> {
  const { store, image, settings } = deps
  for (const name of await store.disk.list('topics')) {
    const topicId = name.replace(/\/$/, '')
    if (image.topicById(topicId) === undefined) await store.removeTopic(topicId)
    else if (!knowsOnlyItself(deps)) {
      for (const entry of await store.disk.list(`topics/${topicId}`)) {
        const partition = /^\d+\/$/.test(entry)
          ? image.partition(topicId, parseInt(entry))
          : undefined
        if (partition === undefined || holdersOf(partition).includes(settings.broker.nodeId))
          continue
        await store.remove({ topicId, index: partition.index })
      }
    }
  }
  // A log that is only in the stop file has no folder.
  for (const { topicId, index, syncedEnd } of knowsOnlyItself(deps) ? [] : store.ledger.entries()) {
    const partition = syncedEnd > 0 ? image.partition(topicId, index) : undefined
    if (partition !== undefined && !holdersOf(partition).includes(settings.broker.nodeId))
      await store.remove({ topicId, index })
  }
}

/** Marks the replicas that may have lost acknowledged records since the last process. */
export class RestartMarks {
  readonly incomplete: IncompleteReplicas
  readonly #deps: MarkDeps
  #damage: Damage = 'none'
  #isLogRebuilt = false
  /** The shared files that this start has given up. */
  readonly #dropped: { readonly hasSource: boolean }[] = []
  /** The topics whose sole replica may have dropped a damaged write as torn, by id. */
  readonly #torn = new Set<string>()
  /** The topics with a log that `openTorn` could not open for a reason that may pass, by id. */
  readonly #delayed = new Set<string>()

  constructor(disk: Disk, deps: MarkDeps) {
    this.incomplete = new IncompleteReplicas(disk)
    this.#deps = deps
  }

  /** Assesses the restart. Call it before log recovery. */
  async load(restart: Omit<Restart, 'registered'>): Promise<void> {
    const { image, settings } = this.#deps
    const known = image.broker(settings.broker.nodeId)?.incarnation ?? null
    // A lone broker has its metadata on the same disk, so the two cannot disagree.
    const registered = knowsOnlyItself(this.#deps) ? null : known
    this.#damage = await this.incomplete.load({ ...restart, registered })
    this.#isLogRebuilt = restart.isLogRebuilt
    if (restart.isLogRebuilt) this.#dropped.push({ hasSource: true })
  }

  /** Whether the page cache has survived since the last process. */
  get isSameBoot(): boolean {
    return this.#damage === 'memory'
  }

  /** Whether a replica may hold unsynced records, so that recovery must expect holes. */
  mayBeTorn(identity: PartitionIdentity): boolean {
    return (
      this.incomplete.hasLost(identity) || this.incomplete.levelOf(identity.topicId) !== 'fsync'
    )
  }

  /**
   * Opens the logs that may be torn although their topic now has `fsync`. Recovery skips those
   * without journal frames, and after `save` the next process would take their holes for damage.
   */
  async openTorn(store: LogStore): Promise<void> {
    const { image, settings } = this.#deps
    for (const topic of image.allTopics()) {
      if (this.incomplete.levelOf(topic.id) === 'fsync') continue
      const own = logSettings(topicSettingsOf(image, settings, topic), settings)
      if (own.ackAfter !== 'fsync') continue
      for (const partition of topic.partitions.values()) {
        if (!holdersOf(partition).includes(settings.broker.nodeId)) continue
        const identity = { topicId: topic.id, index: partition.index }
        await store.open(identity, openingSettings(own, true)).catch((error: unknown) => {
          // The replica's own open reports it.
          if (!(error instanceof OperatingError || isDamage(error))) throw error
          if (!isDamage(error)) this.#delayed.add(topic.id)
        })
      }
    }
  }

  /** Durably marks the replicas that a loss affects. Returns false if it needs consent. */
  async onLoss(loss: StoreLoss): Promise<boolean> {
    const { image, settings } = this.#deps
    const { nodeId, acceptsRecoveryLoss } = settings.broker
    const sole: PartitionIdentity[] = []
    const shared: PartitionIdentity[] = []
    for (const identity of loss.partitions ?? this.#held().map(({ identity }) => identity)) {
      const partition = image.partition(identity.topicId, identity.index)
      if (partition === undefined || !holdersOf(partition).includes(nodeId)) continue
      ;(isSoleReplica(partition, nodeId) ? sole : shared).push(identity)
    }
    const needsConsent = loss.isLedger === true || (loss.discardsFrames && sole.length > 0)
    if (needsConsent && !acceptsRecoveryLoss) return false
    if (loss.isCertain) this.#dropped.push({ hasSource: sole.length === 0 })
    if (loss.isCertain && sole.length > 0) await this.incomplete.add(sole, 'short')
    if (!loss.isCertain) for (const { topicId } of sole) this.#torn.add(topicId)
    if (shared.length > 0) await this.incomplete.add(shared, loss.isCertain ? 'lost' : 'unproven')
    return true
  }

  /** Durably records the marks together with this start. Call it after log recovery. */
  async save(registry: DamageRegistry): Promise<void> {
    const { telemetry } = this.#deps
    const { incomplete } = this
    const damage = this.#damage
    const marks: [PartitionIdentity, Mark][] = []
    const held = knowsOnlyItself(this.#deps) && incomplete.size === 0 ? [] : this.#held()
    for (const { identity, topic, partition } of held) {
      const isShared = holdersOf(partition).length > 1
      // A sole replica continues after a crash with what it has, as its `ack.after` allows.
      const isLost = this.#mayHaveLost(topic) && (isShared || damage === 'disk')
      // A new metadata log cannot vouch for the age of the disk.
      const fallback = this.#isLogRebuilt && isShared ? 'unproven' : undefined
      const mark = isLost ? 'lost' : (incomplete.markOf(identity) ?? fallback)
      if (mark !== undefined) marks.push([identity, mark])
    }
    this.#warnOfReuse()
    this.#warnOfCopy()
    await incomplete.recordStart(marks, this.#unopenedTopics())
    if (incomplete.file.damaged !== null) registry.restored(incomplete.file.damaged)
    for (const file of this.#dropped) registry.dropped(file)
    if (marks.length > 0) {
      telemetry.log('warn', 'replicas may be incomplete until they catch up', {
        lost: this.#dropped.length > 0 ? 'damaged files' : damage,
        partitions: marks.length,
      })
    }
  }

  /** The unsynced topics that `openTorn` left closed, and whose sole replicas open only on use. */
  #unopenedTopics(): string[] {
    const { image, settings } = this.#deps
    const isUnopened = ({ id, configs, partitions }: TopicImage): boolean =>
      this.incomplete.levelOf(id) !== 'fsync' &&
      (settings.topic(configs).ackAfter !== 'fsync' || this.#delayed.has(id)) &&
      [...partitions.values()].some((partition) => isSoleReplica(partition, settings.broker.nodeId))
    return [...image.allTopics()].filter(isUnopened).map(({ id }) => id)
  }

  /** Whether the last stop may have taken records, by the topic's setting or an earlier one. */
  #mayHaveLost({ id, configs }: TopicImage): boolean {
    const levels = [this.#deps.settings.topic(configs).ackAfter, this.incomplete.levelOf(id)]
    return levels.some((level) => canLose(this.#damage, level))
  }

  /** A sole replica cannot tell whether the records that a crash has taken were acknowledged. */
  #warnOfReuse(): void {
    const { image, settings, telemetry } = this.#deps
    if (this.#damage === 'none' || this.#damage === 'disk') return
    const topics: string[] = []
    for (const topic of image.allTopics()) {
      if (!this.#torn.has(topic.id) && !this.#mayHaveLost(topic)) continue
      const isSole = (partition: PartitionImage): boolean =>
        isSoleReplica(partition, settings.broker.nodeId)
      if ([...topic.partitions.values()].some(isSole)) topics.push(topic.name)
    }
    if (topics.length === 0) return
    telemetry.log('warn', 'acknowledged records may be lost, and their offsets used again', {
      lost: this.#torn.size > 0 ? 'a torn or damaged write' : this.#damage,
      count: topics.length,
      topics: topics.slice(0, NAMED_TOPICS_MAX),
    })
  }

  /** Only the operator can tell a snapshot of a running broker's disk from a crash. */
  #warnOfCopy(): void {
    if (this.#damage === 'none' || this.#damage === 'disk') return
    this.#deps.telemetry.log(this.isSameBoot ? 'info' : 'warn', 'the last stop was not clean', {
      advice:
        'if this disk is a snapshot, it may lack acknowledged records: stop its original, and ' +
        'prefer an empty directory in a cluster',
    })
  }

  #held(): { identity: PartitionIdentity; topic: TopicImage; partition: PartitionImage }[] {
    const { image, settings } = this.#deps
    return [...image.allTopics()].flatMap((topic) =>
      [...topic.partitions.values()]
        .filter((partition) => holdersOf(partition).includes(settings.broker.nodeId))
        .map((partition) => ({
          identity: { topicId: topic.id, index: partition.index },
          topic,
          partition,
        })),
    )
  }
}
