// Reads the files and folders of a command line, and the secrets that they name.
//
// A file owns what it declares. In a git clone, the owner is named by the remote plus the path, so
// all clones agree. Elsewhere it is the host plus its path.
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, realpath, stat, writeFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { UsageError } from '../../base/errors.ts'
import { textOf } from '../../base/text.ts'
import type { Io } from '../io.ts'
import { randomSecret, writeSecret } from '../secure/private-files.ts'
import { readSecret, readText, reasonFor } from '../text-files.ts'
import { parseDocuments, type Parsed } from './documents.ts'
import type { Sources } from './model.ts'
import { isRecord, resourceOf, type Fault, type Resource } from './resource.ts'

/** The contents of a set of files. */
export interface FileSet {
  readonly resources: readonly Resource[]
  /** Kubernetes objects of other kinds. */
  readonly others: readonly unknown[]
  readonly faults: readonly Fault[]
  /** Whether an owner is one of the files, or was deleted from one of the folders. */
  readonly covers: (owner: string) => boolean
}

async function ownerOfFolder(folder: string): Promise<string> {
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

/** Yields relative paths. Hidden entries are skipped, which covers the copies in a ConfigMap. */
async function* filesBelow(folder: string, below = ''): AsyncGenerator<string> {
  for (const name of (await readdir(join(folder, below))).sort()) {
    if (/^(\.|node_modules$|kustomization\.ya?ml$)/.test(name)) continue
    const path = below + name
    if ((await stat(join(folder, path))).isDirectory()) yield* filesBelow(folder, `${path}/`)
    else if (/\.(ya?ml|json)$/i.test(name)) yield path
  }
}

async function reading<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work()
  } catch (cause) {
    const { path: failed = path } = cause as NodeJS.ErrnoException
    throw new UsageError(`Cannot read ${failed}: ${reasonFor(cause)}`, { cause })
  }
}

/** A folder may also hold JSON Schemas or a chart's values. They have none of these fields. */
const isResourceLike = ({ value }: Parsed): boolean =>
  isRecord(value) && ['kind', 'metadata', 'spec'].some((field) => field in value)

/** Reads and validates files, folders and `-`. `ownerOf` may replace the name of an owner. */
export async function readFiles(
  paths: readonly string[],
  io: Io,
  ownerOf: (file: string) => string,
): Promise<FileSet> {
  const files = new Map<string, { path: string; owner: string; isNamed: boolean }>()
  const prefixes = new Map<string, string>()
  const folders = new Map<string, string>()
  for (const path of paths) {
    await reading(path, async () => {
      const found = path === '-' ? null : await stat(path)
      const isFolder = found?.isDirectory() === true
      if (!isFolder && found?.isFile() !== true)
        return void files.set(path, { path, owner: ownerOf(PIPE), isNamed: true })
      const folder = isFolder ? path : dirname(path)
      const prefix = prefixes.get(folder) ?? (await ownerOfFolder(folder))
      prefixes.set(folder, prefix)
      if (isFolder) folders.set(ownerOf(prefix), folder)
      for await (const name of isFolder ? filesBelow(folder) : [basename(path)]) {
        const file = { path: join(folder, name), owner: ownerOf(prefix + name), isNamed: !isFolder }
        files.set(await realpath(file.path), file)
      }
    })
  }
  const set = { resources: [] as Resource[], others: [] as unknown[], faults: [] as Fault[] }
  for (const { path, owner, isNamed } of files.values()) {
    const read = async (): Promise<string> =>
      textOf(await (path === '-' ? buffer(io.input) : readFile(path)))
    const file = { owner, folder: dirname(path) }
    const { documents, faults } = parseDocuments(await reading(path, read), path, file)
    set.faults.push(...faults)
    for (const { value, origin } of isNamed || documents.some(isResourceLike) ? documents : []) {
      const result = resourceOf(value, origin)
      if (result === null) set.others.push(value)
      else if (Array.isArray(result)) set.faults.push(...result)
      else set.resources.push(result)
    }
  }
  const owners = new Set([...folders.keys(), ...[...files.values()].map(({ owner }) => owner)])
  const wasDeleted = (owner: string): boolean =>
    [...folders].some(
      ([prefix, folder]) =>
        /[:/]$/.test(prefix) &&
        owner.startsWith(prefix) &&
        !existsSync(join(folder, owner.slice(prefix.length))),
    )
  return { ...set, covers: (owner) => owners.has(owner) || wasDeleted(owner) }
}

/** The owner of what comes from a pipe. All pipes share it, so it may not prune. */
export const PIPE = 'a pipe'

interface KubernetesSecret {
  readonly kind: string
  readonly metadata?: { readonly name?: string; readonly namespace?: string }
  readonly data?: Readonly<Record<string, unknown>>
  readonly stringData?: Readonly<Record<string, unknown>>
}

/** A certificate has several lines. An editor's last line break is no part of a secret. */
const readValue = async (path: string, what: string): Promise<string> =>
  (await readText(path, what)).replace(/[\r\n]+$/, '')

/** Finds a Secret among the files, or else as `folder/NAME/KEY`, where new passwords go too. */
export function fileSources({ others }: FileSet, folder: string, io: Io): Sources {
  const pathOf = (...names: string[]): string =>
    join(folder, ...names.map((name) => encodeURIComponent(name).replace(/^\.\.?$/, '%$&')))
  return {
    text: (path, { origin }) => readText(resolve(origin.folder ?? '', path), 'the file'),
    async secret({ env, file = '', secretKeyRef }, { origin, metadata: { namespace } }) {
      if (env !== undefined) return process.env[env] ?? ''
      if (secretKeyRef === undefined)
        return readValue(resolve(origin.folder ?? '', file), 'the file')
      const { name, key } = secretKeyRef
      const found = (others as KubernetesSecret[]).find(
        ({ kind, metadata }) =>
          kind === 'Secret' &&
          metadata?.name === name &&
          (namespace === undefined || (metadata.namespace ?? namespace) === namespace),
      )
      const path = pathOf(name, key)
      if (found === undefined) return readValue(path, `the Secret ${name} from`)
      const [plain, encoded] = [found.stringData?.[key], found.data?.[key]]
      if (typeof plain === 'string') return plain
      if (typeof encoded === 'string' && /^[A-Za-z\d+/=\s]*$/.test(encoded))
        return textOf(Buffer.from(encoded, 'base64'))
      throw new UsageError(`The Secret ${name} needs ${key} in data (base64) or stringData (text)`)
    },
    async newPassword(user) {
      const path = pathOf(user, 'password')
      if (!existsSync(path)) {
        await mkdir(dirname(path), { recursive: true, mode: 0o700 })
        await writeFile(pathOf(user, '.gitignore'), '*\n')
        await writeSecret(path, randomSecret())
      }
      await io.err.write(`note: the password of ${user} is in ${path}\n`)
      return readSecret(path, 'the password')
    },
  }
}
