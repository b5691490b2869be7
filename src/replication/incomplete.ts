// Records which local replicas may have lost something that they acknowledged. Such a replica does
// not count in a seal until it has caught up. The same file identifies the machine's boot and the
// recent processes of this broker, from which the next start concludes what may have been lost.
//
// Marking a replica must be durable before its log changes. Clearing a mark may be late, because a
// stale mark only delays a failover.
import { OperatingError } from '../base/errors.ts'
import { readFile, replaceFile } from '../flow/whole-file.ts'
import type { AckAfter, PartitionIdentity } from '../log/store/log-host.ts'
import type { Disk } from '../ports/disk.ts'

const NAME = 'replicas.json'
const FORMAT = 1
/** A registration can commit after its process has died, so several incarnations are kept. */
const INCARNATIONS_MAX = 16

/** The contents of replicas.json. */
export interface ReplicasFile {
  readonly format: number
  readonly bootId: string | null
  readonly diskId: number
  readonly incarnations: readonly string[]
  readonly incomplete: readonly string[]
  /** The replicated topics that were acknowledged without a sync, by id. */
  readonly levels: Readonly<Record<string, AckAfter>>
}

/** The circumstances of a start. */
export interface Restart {
  /** Changes when the machine restarts. Null if the platform has none. */
  readonly bootId: string | null
  /** The id of the metadata log. It changes when the quorum finds that log out of date. */
  readonly diskId: number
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
  readonly #disk: Disk
  #bootId: string | null = null
  #diskId = 0
  #incarnations: readonly string[] = []
  #keys = new Set<string>()
  #levels = new Map<string, AckAfter>()
  #writing: Promise<unknown> = Promise.resolve()
  /** The write that has not started yet. All changes until then share it. */
  #nextWrite: Promise<void> | null = null
  #isDirty = false

  constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Reads the file and assesses the restart. A missing or damaged file counts as a lost disk. */
  async load({ bootId, diskId, wasClean, registered, incarnation }: Restart): Promise<Damage> {
    const found = await readContent(this.#disk)
    const known = found?.incarnations ?? []
    const recent = [...known.slice(2 - INCARNATIONS_MAX), registered ?? incarnation, incarnation]
    this.#keys = new Set(found?.incomplete)
    this.#levels = new Map(Object.entries(found?.levels ?? {}))
    this.#bootId = bootId
    this.#incarnations = [...new Set(recent)]
    this.#diskId = diskId
    if (registered !== null && (!known.includes(registered) || found?.diskId !== diskId))
      return 'disk'
    if (wasClean) return 'none'
    return bootId !== null && bootId === found?.bootId ? 'memory' : 'page cache'
  }

  /** The recent processes on this disk. */
  get incarnations(): readonly string[] {
    return this.#incarnations
  }

  get size(): number {
    return this.#keys.size
  }

  has(partition: PartitionIdentity): boolean {
    return this.#keys.size > 0 && this.#keys.has(keyOf(partition))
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

  /** Replaces the set, and durably records it together with this start. */
  replace(partitions: readonly PartitionIdentity[]): Promise<void> {
    this.#keys = new Set(partitions.map(keyOf))
    this.#levels.clear()
    return this.#save()
  }

  /** Marks a replica and resolves once that is durable. */
  add(partition: PartitionIdentity): Promise<void> {
    this.#keys.add(keyOf(partition))
    return this.#save()
  }

  /** Clears a mark and saves that in the background. */
  delete(partition: PartitionIdentity): void {
    if (this.#keys.delete(keyOf(partition))) void this.#save()
  }

  /** Repeats the last write if it failed. */
  retry(): void {
    if (this.#isDirty) void this.#save()
  }

  /** Waits for the writes in flight. Never rejects. */
  async close(): Promise<void> {
    await this.#writing
  }

  #save(): Promise<void> {
    if (this.#nextWrite !== null) return this.#nextWrite
    const write = this.#writing.then(() => {
      this.#nextWrite = null
      this.#isDirty = false
      const content: ReplicasFile = {
        format: FORMAT,
        bootId: this.#bootId,
        diskId: this.#diskId,
        incarnations: this.#incarnations,
        incomplete: [...this.#keys],
        levels: Object.fromEntries(this.#levels),
      }
      const bytes = new TextEncoder().encode(`${JSON.stringify(content, null, 2)}\n`)
      return replaceFile(this.#disk, NAME, bytes, { durable: true })
    })
    this.#nextWrite = write
    this.#writing = write.catch(() => (this.#isDirty = true))
    return write
  }
}

/** Returns a test for the replicas that may hold unsynced records. Log recovery needs it. */
export async function readUnsynced(disk: Disk): Promise<(partition: PartitionIdentity) => boolean> {
  const found = await readContent(disk)
  const keys = new Set([...(found?.incomplete ?? []), ...Object.keys(found?.levels ?? {})])
  return (partition) => keys.has(partition.topicId) || keys.has(keyOf(partition))
}

/** Parses the file. Returns null if it is damaged. */
export function parseReplicasFile(bytes: Uint8Array): ReplicasFile | null {
  let content: ReplicasFile | null
  try {
    content = JSON.parse(new TextDecoder().decode(bytes)) as ReplicasFile | null
  } catch {
    return null
  }
  if (content?.format !== FORMAT) return null
  return Array.isArray(content.incarnations) && Array.isArray(content.incomplete) ? content : null
}

async function readContent(disk: Disk): Promise<ReplicasFile | null> {
  try {
    return parseReplicasFile(await readFile(disk, NAME))
  } catch (error) {
    if (error instanceof OperatingError && error.kind === 'absent') return null
    throw error
  }
}
