// Finds the secrets that files name, and stores new passwords. A secret belongs to one cluster.
import { existsSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { UsageError } from '../../base/errors.ts'
import { textOf } from '../../base/text.ts'
import type { Io } from '../io.ts'
import { randomSecret, replaceFile } from '../../manage/secure/private-files.ts'
import { readText } from '../../manage/text-files.ts'
import type { FileSet } from './files.ts'
import type { Metadata } from '../../manage/apply/kinds.ts'
import type { Sources } from '../../manage/apply/model.ts'
import { clusterOf, type Resource } from '../../manage/apply/resource.ts'
import { selects } from './selection.ts'
import type { SetFlags } from './sets.ts'

interface KubernetesSecret {
  readonly kind: string
  readonly metadata?: Metadata | null
  readonly data?: Readonly<Record<string, unknown>>
  readonly stringData?: Readonly<Record<string, unknown>>
}

/** A certificate has several lines. An editor's last line break is no part of a secret. */
const readValue = async (path: string, what: string): Promise<string> =>
  (await readText(path, what)).replace(/[\r\n]+$/, '')

const agree = (a?: string, b?: string): boolean => (a ?? b) === (b ?? a)
const canUse = ({ metadata }: Resource, secret: Metadata): boolean =>
  agree(metadata.namespace, secret.namespace) && agree(clusterOf(metadata), clusterOf(secret))

/** Returns the one Secret of a resource among the files, unless SOPS has encrypted it. */
function findSecret(
  files: FileSet,
  flags: SetFlags,
  resource: Resource,
  name: string,
): KubernetesSecret | undefined {
  const chosen = files.resources.filter(({ metadata }) => selects(flags, metadata))
  const cluster = chosen.map(({ metadata }) => clusterOf(metadata)).find(Boolean)
  const found = files.others.flatMap(({ value, origin }) => {
    const { kind, metadata } = value as KubernetesSecret
    if (kind !== 'Secret' || metadata?.name !== name) return []
    const isUsable =
      selects(flags, metadata) && agree(cluster, clusterOf(metadata)) && canUse(resource, metadata)
    return isUsable
      ? {
          ...(value as KubernetesSecret),
          metadata,
          place: origin.locate([]),
          home: JSON.stringify([origin.folder, metadata]),
        }
      : []
  })
  const plain = found.filter((one) => !('sops' in one))
  const [secret] = plain
  if (secret === undefined) return undefined
  const remedy = 'give each Secret the label or the namespace of its cluster'
  // A decrypted copy may lie beside its original.
  const rivals = found.filter((one) => plain.includes(one) || one.home !== secret.home)
  if (new Set(rivals.map(({ data, stringData }) => JSON.stringify([data, stringData]))).size > 1)
    throw new UsageError(
      `The Secret ${name} is in ${rivals.map((one) => one.place).join(' and ')}; ${remedy}`,
    )
  const isRival = (other: Resource): boolean =>
    !selects(flags, other.metadata) &&
    canUse(other, secret.metadata) &&
    JSON.stringify(other.spec).includes(`"name":${JSON.stringify(name)}`)
  if (files.resources.some(isRival))
    throw new UsageError(`The Secret in ${secret.place} may be another cluster's; ${remedy}`)
  return secret
}

/** Finds a Secret among the files, or else as NAME/KEY in the folder that gets new passwords. */
export function fileSources(
  files: FileSet,
  flags: SetFlags & { readonly secrets: string },
  clusterId: string,
  io: Io,
): Sources {
  const pathOf = (...names: string[]): string =>
    join(flags.secrets, ...names.map((name) => encodeURIComponent(name).replace(/^\.\.?$/, '%$&')))
  /** Returns the id of the cluster that a folder's password was made for. */
  const homeOf = async (user: string): Promise<string | null> =>
    existsSync(pathOf(user, '.cluster')) ? readValue(pathOf(user, '.cluster'), 'the file') : null
  const generatedPath = async (user: string): Promise<string> =>
    (await homeOf(user)) === clusterId
      ? pathOf(user, 'password')
      : pathOf(user, clusterId, 'password')
  const storedPath = async (name: string, key: string, { metadata }: Resource): Promise<string> => {
    if (flags.namespace?.includes(',')) return pathOf(metadata.namespace ?? '', name, key)
    const isForeign = ((await homeOf(name)) ?? clusterId) !== clusterId
    return isForeign ? pathOf(name, clusterId, key) : pathOf(name, key)
  }
  return {
    text: (path, { origin }) => readText(resolve(origin.folder ?? '', path), 'the file'),
    async secret({ env, file = '', secretKeyRef }, resource) {
      if (env !== undefined) return process.env[env] ?? ''
      if (secretKeyRef === undefined)
        return readValue(resolve(resource.origin.folder ?? '', file), 'the file')
      const { name, key } = secretKeyRef
      const found = findSecret(files, flags, resource, name)
      if (found === undefined)
        return readValue(await storedPath(name, key, resource), `the decrypted Secret ${name} from`)
      const [plain, encoded] = [found.stringData?.[key], found.data?.[key]]
      if (typeof plain === 'string') return plain
      if (typeof encoded === 'string' && /^[A-Za-z\d+/=\s]*$/.test(encoded))
        return textOf(Buffer.from(encoded, 'base64'))
      throw new UsageError(`The Secret ${name} needs ${key} in data (base64) or stringData (text)`)
    },
    async newPassword(user) {
      if (!existsSync(pathOf(user, 'password')))
        await replaceFile(pathOf(user, '.cluster'), clusterId)
      const path = await generatedPath(user)
      const stored = existsSync(path) ? await readValue(path, 'the password in') : ''
      const password = stored || randomSecret()
      await replaceFile(join(dirname(path), '.gitignore'), '*\n')
      await replaceFile(path, `${password}\n`)
      await io.err.write(`note: the password of ${user} is in ${path}\n`)
      return password
    },
    async retire(user) {
      const path = await generatedPath(user)
      if (existsSync(path)) await rename(path, `${path}.old`)
    },
  }
}
