// Names the owner of files. The name comes from `--owner`, or from a file stratalog.owner.
//
// A file without a name is known by its place: its git remote and path, or else its host and path.
// A named set inherits what was recorded under the places of its files.
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { realpath } from 'node:fs/promises'
import { hostname } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { UsageError } from '../../base/errors.ts'
import { readText } from '../../manage/text-files.ts'
import type { Claim } from '../../manage/apply/model.ts'
import { namesOwner, type Ownership } from '../../manage/apply/owners.ts'
import { clusterOf, type Resource } from '../../manage/apply/resource.ts'

/** The file that names the set in its folder and below. */
export const OWNER_FILE = 'stratalog.owner'
/** The owner of what comes from a pipe. All pipes share it, so it may not prune. */
export const PIPE = 'a pipe'

type Place = string | undefined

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

/** Returns the folders at and above an absolute one that name a set. */
const rootsOf = (folder: string): string[] => [
  ...(existsSync(join(folder, OWNER_FILE)) ? [folder] : []),
  ...(dirname(folder) === folder ? [] : rootsOf(dirname(folder))),
]

/** The owners of one run's files. A run has one named set, or only files without a name. */
export class Owners implements Ownership {
  /** The name of the set. */
  name: string | undefined
  /** The folder whose file gives the name. Null if there is none. */
  root: string | null | undefined
  readonly #flags: SetFlags
  /** The places of the run's files. */
  readonly #files = new Set<string>()
  /** The place of each folder. */
  readonly #places = new Map<string, string>()
  /** The folders that the run has in full, by their places. */
  readonly #folders = new Map<string, string>()

  constructor(flags: SetFlags) {
    this.#flags = flags
    this.name = flags.owner === undefined ? undefined : validName(flags.owner, '--owner')
  }

  /** Whether the run reads a pipe that has no name. */
  get hasPipe(): boolean {
    return this.#files.has(PIPE)
  }

  /** Whether `--owner` names single files, which may be only a part of their set. */
  get hasLooseFiles(): boolean {
    return this.#flags.owner !== undefined && this.#folders.size === 0 && this.#places.size > 0
  }

  /** Throws if the set was applied here with other labels or namespaces, as dev's is to prod. */
  checkPlace(resources: readonly Resource[], claims: readonly Claim[]): void {
    const { formerOwner, namespace } = this.#flags
    const own = formerOwner ? [] : claims.filter(({ owner }) => owner === this.name)
    const check = (noun: string, recorded: Place[], given: Set<Place>): void => {
      const [old, next] = [recorded.find(Boolean), [...given].find(Boolean)]
      if (!old || !next || recorded.some((one) => one && given.has(one))) return
      throw new UsageError(
        `Here the set ${this.name} has the ${noun} ${old}, and these files have ${next}; check ` +
          `the profile, or confirm the change with --former-owner ${this.name}`,
      )
    }
    const all = resources.map(({ metadata }) => metadata)
    check(
      'label',
      own.map(({ cluster }) => cluster),
      new Set(all.map(clusterOf)),
    )
    if (namespace === undefined)
      check(
        'namespace',
        own.map((one) => one.namespace),
        new Set(all.map((one) => one.namespace)),
      )
  }

  /** Returns the owner of a pipe. */
  async addPipe(): Promise<string> {
    await this.#enter([])
    this.#files.add(this.name ?? PIPE)
    return this.name ?? PIPE
  }

  /** Notes a folder that the run has in full. */
  async addFolder(folder: string): Promise<void> {
    await this.#enter(rootsOf(resolve(folder)))
    this.#folders.set(await this.#placeOf(folder), folder)
  }

  /** Returns the owner of a file below a folder. */
  async addFile(folder: string, path: string): Promise<string> {
    await this.#enter(rootsOf(dirname(resolve(folder, path))))
    const place = (await this.#placeOf(folder)) + path
    this.#files.add(place)
    return this.name ?? place
  }

  readonly covers = (claim: Claim): boolean => {
    // Older versions have put the value of --cluster before the owner.
    const { cluster = '', formerOwner = [] } = this.#flags
    const prefix = `${cluster} in `
    const owner = claim.owner.slice(claim.owner.startsWith(prefix) ? prefix.length : 0)
    const wasDeleted = ([place, folder]: [string, string]): boolean =>
      owner.startsWith(place) && !existsSync(join(folder, owner.slice(place.length)))
    // A set that is its own former owner has changed its label.
    const isRelabelled = owner === this.name && formerOwner.includes(owner)
    if (!isSelected(this.#flags, isRelabelled ? { namespace: claim.namespace } : claim))
      return false
    if (owner === this.name || this.#files.has(owner)) return true
    const isFormer = owner !== PIPE && formerOwner.some((one) => namesOwner(one, claim))
    return isFormer || [...this.#folders].some(wasDeleted)
  }

  readonly takes = (claim: Claim): boolean =>
    (this.#flags.takeFrom ?? []).some((one) => namesOwner(one, claim))

  async #placeOf(folder: string): Promise<string> {
    const place = this.#places.get(folder) ?? (await placeOf(folder))
    this.#places.set(folder, place)
    return place
  }

  async #enter([root = null, outer]: readonly (string | null)[]): Promise<void> {
    const path = join(root ?? this.root ?? '', OWNER_FILE)
    if (outer) throw new UsageError(`${path} lies inside the set of ${outer}; move or remove it`)
    if (this.root === root) return
    if (this.root !== undefined) throw new UsageError(`${path} names a set; apply its folder alone`)
    this.root = root
    if (root === null) return
    if (this.name !== undefined) throw new UsageError(`${path} names these files; drop --owner`)
    this.name = validName((await readText(path, 'the name in')).trim(), path)
  }
}
