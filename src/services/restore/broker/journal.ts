// A restore keeps a journal in its data directory, so that the same command goes on after any
// interruption. Each entry is durable before the change of the bucket that it describes.
//
//   restoring/            no broker starts on this directory
//   restoring/plan.snap   the decisions and the id of the new life, before the bucket is taken over
//   restoring/<nonce>     the rest of one partition's work, before its manifest is written
//   restored.snap         the report. It completes the restore, and the broker's start removes it
//
// The files are JSON. An encrypted directory encrypts those that end in .snap.
import { hex } from '../../../base/bytes.ts'
import { OperatingError } from '../../../base/errors.ts'
import type { MemberState } from '../../../cluster/member/member-state.ts'
import { readFile, replaceFile } from '../../../flow/whole-file.ts'
import type { Disk } from '../../../ports/disk.ts'
import type { PartitionNote } from '../core/partition.ts'
import {
  DataDirectory,
  RESTORED_FILE,
  RESTORING_FOLDER,
  isBlank,
} from '../../../broker/data-directory.ts'
import type { DirectoryOwner } from '../../../broker/data-directory.ts'

const FORMAT = 1
const PLAN_FILE = 'plan.snap'

/** The journal in a locked directory. `Entry` is the type of both the plan and the report. */
export class RestoreJournal<Entry> {
  readonly #directory: DataDirectory
  /** The files of earlier attempts. */
  readonly #earlier: ReadonlySet<string>
  #isOpen = true

  private constructor(directory: DataDirectory, earlier: readonly string[]) {
    this.#directory = directory
    this.#earlier = new Set(earlier)
  }

  /**
   * Whether a restore has used the directory. Throws `refused` if anything else has. A founder's
   * own directory need only be blank.
   */
  static async isIn(disk: Disk, isFounder: boolean): Promise<boolean> {
    const names = await disk.list('')
    if (names.includes(`${RESTORING_FOLDER}/`) || names.includes(RESTORED_FILE)) return true
    if (isFounder ? isBlank(names) : names.length === 0) return false
    throw new OperatingError(
      'refused',
      'Cannot restore: the data directory is not empty; give a new one',
    )
  }

  /** Locks the directory, and begins a journal unless it has one. */
  static async open<Entry>(
    disk: Disk,
    owner: DirectoryOwner,
    isFounder: boolean,
  ): Promise<RestoreJournal<Entry>> {
    if (!(await RestoreJournal.isIn(disk, isFounder)))
      await disk.makeDirectory(RESTORING_FOLDER, 'private')
    await disk.syncDirectory('')
    const directory = await DataDirectory.open(disk, { ...owner, isRestoring: true })
    return new RestoreJournal(directory, await disk.list(RESTORING_FOLDER))
  }

  /** The directory's disk, which encrypts if the directory is encrypted. */
  get disk(): Disk {
    return this.#directory.disk
  }

  /** The notes of partitions. Only those of earlier attempts can be read. */
  readonly notes = {
    read: async (nonce: string): Promise<PartitionNote | null> =>
      this.#earlier.has(nonce) ? this.#read(`${RESTORING_FOLDER}/${nonce}`) : null,
    write: (nonce: string, note: PartitionNote): Promise<void> =>
      this.#write(`${RESTORING_FOLDER}/${nonce}`, note),
  }

  /** Returns the report of an earlier attempt, or else its plan, or null. */
  async last(): Promise<Entry | null> {
    if ((await this.disk.list('')).includes(RESTORED_FILE)) return this.#read(RESTORED_FILE)
    return this.#earlier.has(PLAN_FILE) ? this.#read(`${RESTORING_FOLDER}/${PLAN_FILE}`) : null
  }

  savePlan(plan: Entry): Promise<void> {
    return this.#write(`${RESTORING_FOLDER}/${PLAN_FILE}`, plan)
  }

  /** See `DataDirectory.recordLevel`. */
  recordLevel(): Promise<void> {
    return this.#directory.recordLevel()
  }

  /** Makes the directory that of a cluster's first member. */
  saveMember(member: MemberState): Promise<void> {
    return this.#directory.saveMember(this.#directory.clusterId, member)
  }

  /** See `MemberStore.restores`. */
  saveRestores(restores: number): Promise<void> {
    return this.#directory.recordRestores(restores)
  }

  /** Marks the directory as complete, and unlocks it. */
  async finish(report: Entry): Promise<void> {
    await this.#write(RESTORED_FILE, report)
    await this.disk.remove(RESTORING_FOLDER)
    await this.close(true)
  }

  /** Unlocks the directory. Idempotent. */
  async close(isComplete: boolean): Promise<void> {
    if (this.#isOpen) await this.#directory.close(isComplete)
    this.#isOpen = false
  }

  #write(path: string, content: unknown): Promise<void> {
    const text = JSON.stringify({ format: FORMAT, content }, function (this: Holder, name, value) {
      // A Buffer has already become an object in `value`.
      const own = this[name]
      return own instanceof Uint8Array ? { $bytes: hex(own) } : (value as unknown)
    })
    return replaceFile(this.disk, path, new TextEncoder().encode(text), { durable: true })
  }

  async #read<T>(path: string): Promise<T> {
    const text = new TextDecoder().decode(await readFile(this.disk, path))
    const refusal = (cause?: unknown): OperatingError => {
      const message = `Cannot go on: ${path} is damaged or of another version; give a new directory`
      return new OperatingError('refused', message, cause)
    }
    let parsed: { format?: number; content: T }
    try {
      parsed = JSON.parse(text, revive) as typeof parsed
    } catch (cause) {
      throw refusal(cause)
    }
    if (parsed.format !== FORMAT) throw refusal()
    return parsed.content
  }
}

type Holder = Readonly<Record<string, unknown>>

function revive(_: string, value: Holder | null): unknown {
  const digits = value?.['$bytes']
  if (typeof digits !== 'string') return value
  const byteAt = (_: number, at: number): number => parseInt(digits.slice(2 * at, 2 * at + 2), 16)
  return new Uint8Array(digits.length / 2).map(byteAt)
}
