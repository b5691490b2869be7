// Names the owner of files. The name comes from `--owner`, or from the nearest stratalog.owner.
//
// A file without a name is known by its place: its git remote and path, or else its host and path.
// A named set inherits what was recorded under the places of its files.
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { realpath } from 'node:fs/promises'
import { hostname } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { UsageError } from '../../../base/errors.ts'
import { readText } from '../../text-files.ts'
import type { Claim } from '../model.ts'
import { namesOwner, type Ownership } from '../owners.ts'

/** The file that names the set in its folder and below. */
export const OWNER_FILE = 'stratalog.owner'
/** The owner of what comes from a pipe. All pipes share it, so it may not prune. */
export const PIPE = 'a pipe'

/** The flags that decide whose claims a run has. */
export interface SetFlags {
  readonly owner?: string
  readonly takeFrom?: readonly string[]
  readonly formerOwner?: readonly string[]
  readonly cluster?: string
  readonly namespace?: string
}

/** Whether the flags select what has this label and namespace. */
export const isSelected = (
  flags: SetFlags,
  { cluster, namespace }: Pick<Claim, 'cluster' | 'namespace'>,
): boolean =>
  (cluster === undefined || (flags.cluster ?? cluster) === cluster) &&
  (namespace === undefined || (flags.namespace ?? namespace).split(',').includes(namespace))

async function placeOf(folder: string): Promise<string> {
  const git = async (...words: string[]): Promise<string> =>
    (await promisify(execFile)('git', ['-C', folder, ...words])).stdout.trim()
  try {
    const url = await git('config', '--local', 'remote.origin.url')
    const remote = url.replace(/^(\w+:\/\/)?(.*@)?/, '').replace(/(\.git)?\/?$/, '')
    return `${remote.replace(/:(\d+\/)?/, '/')}:${await git('rev-parse', '--show-prefix')}`
  } catch {
    return `${hostname()}:${join(await realpath(folder), '/')}`
  }
}

function validName(name: string, source: string): string {
  if (/^[\w.-]+$/.test(name)) return name
  throw new UsageError(`${source} takes one name of letters, digits, '.', '_' and '-'`)
}

/** The owners of one run's files. */
export class Owners implements Ownership {
  readonly #flags: SetFlags
  /** The names and places whose files the run has all. */
  readonly #whole = new Set<string>()
  /** The folder of each name in a file. */
  readonly #roots = new Map<string, string>()
  readonly #places = new Map<string, string>()
  readonly #folders = new Map<string, string>()
  /** Whether a file has no name. */
  hasUnnamed = false

  constructor(flags: SetFlags) {
    this.#flags = flags
    if (flags.owner !== undefined) this.#whole.add(validName(flags.owner, '--owner'))
  }

  /** The folders of the named sets that the run has only a part of. */
  get partial(): string[] {
    return [...this.#roots].flatMap(([name, root]) => (this.#whole.has(name) ? [] : root))
  }

  /** Whether the run reads a pipe that has no name. */
  get hasPipe(): boolean {
    return this.#whole.has(PIPE)
  }

  /** Returns the owner of a pipe. */
  addPipe(): string {
    const owner = this.#flags.owner ?? PIPE
    this.#whole.add(owner)
    return owner
  }

  /** Notes a folder that the run has in full. */
  async addFolder(folder: string): Promise<void> {
    this.#folders.set(await this.#placeOf(folder), folder)
    await this.#nameOf(resolve(folder))
  }

  /** Returns the owner of a file below a folder. */
  async addFile(folder: string, path: string): Promise<string> {
    const place = (await this.#placeOf(folder)) + path
    const name = await this.#nameOf(dirname(resolve(folder, path)))
    this.#whole.add(place)
    this.hasUnnamed ||= name === undefined
    return name ?? place
  }

  readonly covers = (claim: Claim): boolean => {
    // Older versions have put the value of --cluster before the owner.
    const { cluster = null, formerOwner = [] } = this.#flags
    const prefix = `${cluster} in `
    const owner = claim.owner.slice(claim.owner.startsWith(prefix) ? prefix.length : 0)
    const wasDeleted = ([place, folder]: [string, string]): boolean =>
      owner.startsWith(place) && !existsSync(join(folder, owner.slice(place.length)))
    if (formerOwner.some((pattern) => namesOwner(pattern, claim))) return true
    return (
      isSelected(this.#flags, claim) &&
      (this.#whole.has(owner) || [...this.#folders].some(wasDeleted))
    )
  }

  readonly isSibling = (claim: Claim): boolean =>
    this.#roots.has(claim.owner) && isSelected(this.#flags, claim)

  readonly takes = (claim: Claim): boolean =>
    this.isSibling(claim) || (this.#flags.takeFrom ?? []).some((one) => namesOwner(one, claim))

  /** The one name of the run's files, if they have one. */
  get name(): string | undefined {
    return this.#roots.size === 1 && !this.hasUnnamed
      ? [...this.#roots.keys()][0]
      : this.#flags.owner
  }

  async #placeOf(folder: string): Promise<string> {
    const place = this.#places.get(folder) ?? (await placeOf(folder))
    this.#places.set(folder, place)
    return place
  }

  async #nameOf(folder: string): Promise<string | undefined> {
    const { owner } = this.#flags
    const path = join(folder, OWNER_FILE)
    if (!existsSync(path)) return dirname(folder) === folder ? owner : this.#nameOf(dirname(folder))
    const name = validName((await readText(path, 'the name in')).trim(), path)
    if (owner !== undefined) throw new UsageError(`${path} names these files; drop --owner`)
    this.#roots.set(name, folder)
    const isBelow = (given: string): boolean =>
      join(folder, '/').startsWith(join(resolve(given), '/'))
    if ([...this.#folders.values()].some(isBelow)) this.#whole.add(name)
    return name
  }
}
