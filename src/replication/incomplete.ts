// A replica can lose records that it has acknowledged, and a new leader must not rely on its log.
// For example, brokers 1 and 2 acknowledge offset 100 with `ack.after=write`, and broker 3 lags.
// Broker 2 loses power and returns without that record. Then broker 1 dies. If 2 and 3 could seal
// the epoch, they would continue without offset 100. So broker 2 marks its replica as incomplete at
// startup, and the replica counts in no seal until it has caught up.
//
// This file keeps the marks in replicas.json. It also stores the facts from which the next start
// infers a loss: the machine's boot id, the broker's recent processes, and the topics that were
// acknowledged without a sync. docs/internals/replication.md has the cases under "Restarts".
//
// A mark must be durable before the replica's log changes. Clearing it may be late, because a stale
// mark only delays a failover.
import { isDamage } from '../base/errors.ts'
import { TwinFile } from '../flow/twin-file.ts'
import type { AckAfter, PartitionIdentity } from '../log/store/log-host.ts'
import type { Disk } from '../ports/disk.ts'

const NAME = 'replicas.json'
const FORMAT = 1
/** A registration can commit after its process has died, so several incarnations are kept. */
const INCARNATIONS_MAX = 16

/**
 * The reasons for a mark, weakest first.
 *
 * - `unproven`: no loss is known, but one cannot be ruled out, as after a torn write.
 * - `short`: a sole replica has lost records, and continues after an offset gap.
 * - `lost`: the replica may lack acknowledged records, and must catch up from the others.
 */
const MARKS = ['unproven', 'short', 'lost'] as const

/** Why a replica is incomplete. */
export type Mark = (typeof MARKS)[number]

/** The contents of replicas.json. */
export interface ReplicasFile {
  readonly format: number
  readonly bootId: string | null
  readonly diskId: number
  readonly incarnations: readonly string[]
  /** The marked replicas, each as `topicId/partition`. */
  readonly incomplete: readonly string[]
  /** The marks of those incomplete replicas that are not `lost`. */
  readonly marks?: Readonly<Record<string, Mark>>
  /** The topics that were acknowledged without a sync, by id. */
  readonly levels: Readonly<Record<string, AckAfter>>
}

/** Identifies the machine's boot, the disk and the processes that have used it. */
type Start = Pick<ReplicasFile, 'bootId' | 'diskId' | 'incarnations'>

/** The circumstances of a start. */
export interface Restart {
  /** Changes when the machine restarts. Null if the platform has none. */
  readonly bootId: string | null
  /** The id of the metadata log. It changes when that log is replaced. */
  readonly diskId: number
  /** Whether the metadata log was replaced because it was damaged, and not out of date. */
  readonly isLogRebuilt: boolean
  readonly wasClean: boolean
  /** The last incarnation of this broker that the controller knows, if any. */
  readonly registered: string | null
  readonly incarnation: string
}

/**
 * The storage that was lost since the previous process. A killed process loses its `memory`, a
 * power failure also loses the `page cache`, and an empty or older `disk` may lack anything.
 */
export type Damage = 'none' | 'memory' | 'page cache' | 'disk'

/** Whether the damage can take records that were acknowledged at this level. */
export const canLose = (damage: Damage, level: AckAfter): boolean =>
  damage === 'disk' ||
  (damage === 'page cache' && level !== 'fsync') ||
  (damage === 'memory' && level === 'memory')

const keyOf = ({ topicId, index }: PartitionIdentity): string => `${topicId}/${index}`

/** The durable set of incomplete replicas. */
export class IncompleteReplicas {
  readonly file: TwinFile
  /** The start that the file describes. It is the previous one until `recordStart`. */
  #start: Start = { bootId: null, diskId: 0, incarnations: [] }
  #nextStart = this.#start
  #marks = new Map<string, Mark>()
  #levels = new Map<string, AckAfter>()
  /** The topics in whose logs an earlier process may have left unsynced records. */
  #torn = new Set<string>()
  #writing: Promise<unknown> = Promise.resolve()
  /** The write that has not started yet. All changes until then share it. */
  #nextWrite: Promise<void> | null = null
  /** Whether the last write failed. */
  #isDirty = false

  constructor(disk: Disk) {
    this.file = new TwinFile(disk, NAME)
  }

  /** Reads the file and assesses the restart. Without a valid copy, the disk counts as lost. */
  async load(restart: Restart): Promise<Damage> {
    const { bootId, diskId, wasClean, registered, incarnation } = restart
    const found = parseReplicasFile(
      await this.file.read().catch((error: unknown) => {
        if (!isDamage(error)) throw error
      }),
    )
    const known = found?.incarnations ?? []
    // Leave room for two more: the process that the controller knows, and this one.
    const recent = [...known.slice(2 - INCARNATIONS_MAX), registered ?? incarnation, incarnation]
    this.#marks = new Map(found?.incomplete.map((key) => [key, found.marks?.[key] ?? 'lost']))
    this.#levels = new Map(Object.entries(found?.levels ?? {}))
    this.#torn = new Set(this.#levels.keys())
    this.#start = { bootId: found?.bootId ?? null, diskId: found?.diskId ?? 0, incarnations: known }
    this.#nextStart = { bootId, diskId, incarnations: [...new Set(recent)] }
    const isOtherDisk = found?.diskId !== diskId && !restart.isLogRebuilt
    // A disk that has never seen the last registered process is empty or an older copy.
    if (registered !== null && (!known.includes(registered) || isOtherDisk)) return 'disk'
    if (wasClean) return 'none'
    const isSameBoot = bootId !== null && bootId === found?.bootId
    return isSameBoot ? 'memory' : 'page cache'
  }

  /** The recent processes on this disk. */
  get incarnations(): readonly string[] {
    return this.#nextStart.incarnations
  }

  get size(): number {
    return this.#marks.size
  }

  has(partition: PartitionIdentity): boolean {
    return this.markOf(partition) !== undefined
  }

  markOf(partition: PartitionIdentity): Mark | undefined {
    return this.#marks.size === 0 ? undefined : this.#marks.get(keyOf(partition))
  }

  /** Whether a replica is known to lack data, so that holes in its log are expected. */
  hasLost(partition: PartitionIdentity): boolean {
    const mark = this.markOf(partition)
    return mark !== undefined && mark !== 'unproven'
  }

  /** Whether a log that has not been opened since the start may have holes that are no damage. */
  mayBeTorn(partition: PartitionIdentity): boolean {
    return this.hasLost(partition) || this.#torn.has(partition.topicId)
  }

  /** The weakest level of a topic's unsynced records. `ack.after` may have changed since. */
  levelOf(topicId: string): AckAfter {
    return this.#levels.get(topicId) ?? 'fsync'
  }

  /** Records in the background that a topic is acknowledged at `level`, if that is weaker. */
  lowerLevel(topicId: string, level: AckAfter): void {
    if (level === 'memory' || this.levelOf(topicId) === 'fsync') this.setLevel(topicId, level)
  }

  /** Replaces a topic's level. Its records at a weaker level must have been synced. */
  setLevel(topicId: string, level: AckAfter): void {
    if (level === this.levelOf(topicId)) return
    if (level === 'fsync') this.#levels.delete(topicId)
    else this.#levels.set(topicId, level)
    void this.#save()
  }

  /**
   * Replaces the marks, and durably records them together with this start. The topics in `unopened`
   * may still have torn logs, so the next process must not take them for synced ones.
   */
  recordStart(
    marks: readonly (readonly [PartitionIdentity, Mark])[],
    unopened: readonly string[] = [],
  ): Promise<void> {
    this.#marks = new Map(marks.map(([partition, mark]) => [keyOf(partition), mark]))
    this.#start = this.#nextStart
    this.#levels = new Map(unopened.map((topicId) => [topicId, 'write']))
    return this.#save()
  }

  /** Marks replicas and resolves once that is durable. A stronger mark stays. */
  add(partitions: readonly PartitionIdentity[], mark: Mark): Promise<void> {
    for (const partition of partitions) {
      const old = this.markOf(partition)
      const isOldStronger = old !== undefined && MARKS.indexOf(old) > MARKS.indexOf(mark)
      if (!isOldStronger) this.#marks.set(keyOf(partition), mark)
    }
    return this.#save()
  }

  /** Clears a mark and saves that in the background. */
  delete(partition: PartitionIdentity): void {
    if (this.#marks.delete(keyOf(partition))) void this.#save()
  }

  /** Repeats the last write if it failed. */
  retry(): void {
    if (this.#isDirty) void this.#save()
  }

  /** Waits for the writes in flight. Never rejects. */
  async close(): Promise<void> {
    await this.#writing
    await this.file.idle()
  }

  /** Writes the whole file, after the write in flight. */
  #save(): Promise<void> {
    if (this.#nextWrite !== null) return this.#nextWrite
    const write = this.#writing.then(() => {
      this.#nextWrite = null
      this.#isDirty = false
      const content: ReplicasFile = {
        format: FORMAT,
        ...this.#start,
        incomplete: [...this.#marks.keys()],
        marks: Object.fromEntries([...this.#marks].filter(([, mark]) => mark !== 'lost')),
        levels: Object.fromEntries(this.#levels),
      }
      return this.file.write(content)
    })
    this.#nextWrite = write
    this.#writing = write.catch(() => (this.#isDirty = true))
    return write
  }
}

/** Checks the parsed content of the file. Returns null if it is not a list of replicas. */
export function parseReplicasFile(value: unknown): ReplicasFile | null {
  const content = value as ReplicasFile | null | undefined
  if (content?.format !== FORMAT) return null
  return Array.isArray(content.incarnations) && Array.isArray(content.incomplete) ? content : null
}
