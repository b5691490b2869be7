// Records which local replicas may have lost something that they acknowledged. Such a replica does
// not count in a seal until it has caught up. The same file identifies the machine's boot and the
// recent processes of this broker, from which the next start concludes what may have been lost.
//
// Marking a replica must be durable before its log changes. Clearing a mark may be late, because a
// stale mark only delays a failover.
import { isDamage } from '../base/errors.ts'
import { TwinFile } from '../flow/twin-file.ts'
import type { AckAfter, PartitionIdentity } from '../log/store/log-host.ts'
import type { Disk } from '../ports/disk.ts'

const NAME = 'replicas.json'
const FORMAT = 1
/** A registration can commit after its process has died, so several incarnations are kept. */
const INCARNATIONS_MAX = 16

/**
 * The reasons for a mark, weakest first. An `unproven` replica knows of no loss but cannot rule one
 * out. A `short` one is a sole replica that continues after an offset gap.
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
  readonly incomplete: readonly string[]
  /** The marks of those incomplete replicas that are not `lost`. */
  readonly marks?: Readonly<Record<string, Mark>>
  /** The replicated topics that were acknowledged without a sync, by id. */
  readonly levels: Readonly<Record<string, AckAfter>>
}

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

/** The storage that was lost since the previous process. */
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
  #writing: Promise<unknown> = Promise.resolve()
  /** The write that has not started yet. All changes until then share it. */
  #nextWrite: Promise<void> | null = null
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
    const recent = [...known.slice(2 - INCARNATIONS_MAX), registered ?? incarnation, incarnation]
    this.#marks = new Map(found?.incomplete.map((key) => [key, found.marks?.[key] ?? 'lost']))
    this.#levels = new Map(Object.entries(found?.levels ?? {}))
    this.#start = { bootId: found?.bootId ?? null, diskId: found?.diskId ?? 0, incarnations: known }
    this.#nextStart = { bootId, diskId, incarnations: [...new Set(recent)] }
    const isOtherDisk = found?.diskId !== diskId && !restart.isLogRebuilt
    if (registered !== null && (!known.includes(registered) || isOtherDisk)) return 'disk'
    if (wasClean) return 'none'
    return bootId !== null && bootId === found?.bootId ? 'memory' : 'page cache'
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
    return (this.markOf(partition) ?? 'unproven') !== 'unproven'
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

  /** Replaces the marks, and durably records them together with this start. */
  recordStart(marks: readonly (readonly [PartitionIdentity, Mark])[]): Promise<void> {
    this.#marks = new Map(marks.map(([partition, mark]) => [keyOf(partition), mark]))
    this.#start = this.#nextStart
    this.#levels.clear()
    return this.#save()
  }

  /** Marks replicas and resolves once that is durable. A stronger mark stays. */
  add(partitions: readonly PartitionIdentity[], mark: Mark): Promise<void> {
    for (const partition of partitions) {
      const rank = MARKS.indexOf(this.markOf(partition) ?? mark)
      if (rank <= MARKS.indexOf(mark)) this.#marks.set(keyOf(partition), mark)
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
