// `schema import` copies another registry over its REST API, with the ids that records already
// carry. It reads everything first, and can be repeated to fetch what was registered since.
import { Command } from 'commander'
import { isConfidential } from '../../../../edge/upstream/discovery.ts'
import { OperatingError, UsageError } from '../../../base/errors.ts'
import { withTable, withUrl, type TableFlags } from '../../../cli/http.ts'
import type { Io } from '../../../cli/io.ts'
import { printFields } from '../../../cli/output.ts'
import { readSecret } from '../../../manage/text-files.ts'
import { StratalogError } from '../../../client/error.ts'
import { Transport } from '../../../client/transport.ts'
import { GLOBAL_CONTEXT, contextOf, qualified } from '../ports/contexts.ts'
import { WARNING_HEADER } from '../ports/schemas.ts'
import { callsOf, orNull, pathOf } from '../../../manage/client/admin/registry.ts'
import type { Call, VersionJson } from '../../../manage/client/admin/registry.ts'

const SETTINGS = ['compatibilityLevel', 'compatibilityPolicy', 'compatibilityGroup', 'normalize']
/** Holds an id for a moment, so that the registry retires it. */
const SCRATCH_SUBJECT = 'stratalog-import'

type Flags = TableFlags &
  Partial<Record<'fromUser' | 'fromPasswordFile' | 'fromTokenFile', string>> & { keepMode?: true }

interface Copy {
  /** Each comes after its references. */
  readonly versions: readonly (VersionJson & { readonly isDeleted: boolean })[]
  /** The settings by path. */
  readonly configs: ReadonlyMap<string, Readonly<Record<string, unknown>>>
  /** Each context with its highest id if that was deleted permanently. Records may carry it. */
  readonly contexts: ReadonlyMap<string, number | null>
  readonly omitted: readonly string[]
}

const idRequest = (context: string, id: number): string =>
  `GET /schemas/ids/${id}?subject=${encodeURIComponent(context)}`

/** Returns all pages of a list. Confluent's registry cuts long ones, and others ignore `offset`. */
async function listed<Item>(from: Call, request: string): Promise<Set<Item>> {
  const all = new Set<Item>()
  for (let offset = -1; offset < all.size;) {
    offset = all.size
    for (const item of await from<Item[]>(`${request}&offset=${offset}`)) all.add(item)
  }
  return all
}

/** Lists what the imported subjects have only here. An import removes nothing. */
async function surplusOf(to: Call, { versions, configs }: Copy): Promise<string[]> {
  const surplus: string[] = []
  for (const [subject, own] of Map.groupBy(versions, (one) => one.subject)) {
    const live = await to<number[]>(`GET ${pathOf('subjects', subject)}/versions`).catch(orNull)
    for (const version of live ?? [])
      if (!own.some((one) => one.version === version))
        surplus.push(`version ${version} of ${subject}`)
    const path = pathOf('config', subject)
    if (!configs.has(path) && (await to(`GET ${path}`).catch(orNull)))
      surplus.push(`the config of ${subject}`)
  }
  return surplus
}

async function read(from: Call): Promise<Copy> {
  const found = new Map<string, Copy['versions'][number]>()
  const configs = new Map([['/config', await from<Record<string, unknown>>('GET /config')]])
  const omitted: string[] = []
  // Registries differ in whether the plain list has the subjects of all contexts.
  const subjects = new Set([
    ...(await listed<string>(from, 'GET /subjects?deleted=true')),
    ...(await listed<string>(from, 'GET /subjects?deleted=true&subjectPrefix=:*:')),
  ])
  const contexts = new Map(['', ...subjects].map((at) => [contextOf(at), null as number | null]))
  for (const subject of subjects) {
    const path = `${pathOf('subjects', subject)}/versions`
    const live = new Set(await listed<number>(from, `GET ${path}?deleted=false`).catch(orNull))
    for (const version of await listed<number>(from, `GET ${path}?deleted=true`)) {
      const json = await from<VersionJson>(`GET ${path}/${version}?deleted=true`)
      found.set(`${version} ${subject}`, { ...json, subject, isDeleted: !live.has(version) })
    }
  }
  const outer = contexts.size > 1 ? [GLOBAL_CONTEXT, ...contexts.keys()].filter(Boolean) : []
  for (const subject of [...outer, ...subjects]) {
    const config = await from<Record<string, unknown>>(`GET ${pathOf('config', subject)}`).catch(
      orNull,
    )
    if (config !== null) configs.set(pathOf('config', subject), config)
  }
  const versions: Copy['versions'][number][] = []
  const add = (key: string): void => {
    const json = found.get(key)
    if (json === undefined) return
    found.delete(key)
    for (const { subject, version } of json.references ?? []) {
      add(`${version} ${qualified(contextOf(json.subject), subject)}`)
    }
    versions.push(json)
  }
  for (const key of found.keys()) add(key)
  for (const context of contexts.keys()) {
    const byId = (id = 1) =>
      from<{ maxId?: number }>(`${idRequest(context, id)}&fetchMaxId=true`).catch(orNull)
    const first = versions.find(({ subject }) => contextOf(subject) === context)
    const { maxId } = (await byId(first?.id)) ?? {}
    if (maxId !== undefined && (await byId(maxId)) === null) contexts.set(context, maxId)
  }
  for (const [path, config] of configs) {
    const entries = Object.entries(config).filter(([, value]) => value !== null)
    configs.set(path, Object.fromEntries(entries.filter(([name]) => SETTINGS.includes(name))))
    for (const [name] of entries) if (!SETTINGS.includes(name)) omitted.push(`${name} of ${path}`)
  }
  return { versions, configs, contexts, omitted }
}

async function write(to: Call, { versions, configs, contexts }: Copy): Promise<void> {
  for (const json of versions) {
    await to(`POST ${pathOf('subjects', json.subject)}/versions`, json).catch((error: unknown) => {
      if (!(error instanceof StratalogError) || error.status !== 422) throw error
      const text = `Cannot import version ${json.version} of ${json.subject}: ${error.detail}`
      throw new OperatingError('refused', text, error)
    })
  }
  for (const { subject, version, isDeleted } of versions.toReversed()) {
    if (isDeleted) await to(`DELETE ${pathOf('subjects', subject)}/versions/${version}`)
  }
  for (const [context, id] of contexts) {
    if (id === null || (await to(idRequest(context, id)).catch(orNull)) !== null) continue
    const path = pathOf('subjects', context + SCRATCH_SUBJECT)
    await to(`POST ${path}/versions`, { id, schema: '"null"' })
      .then(() => to(`DELETE ${path}`))
      .then(() => to(`DELETE ${path}?permanent=true`))
      .catch((error: unknown) => {
        // The id is already retired.
        if (!(error instanceof StratalogError) || error.status !== 422) throw error
      })
  }
  for (const [path, config] of configs) {
    if (Object.keys(config).length > 0) await to(`PUT ${path}`, config)
  }
}

async function sourceOf(url: string, flags: Flags): Promise<Transport> {
  const { fromUser: user, fromPasswordFile, fromTokenFile } = flags
  if (!/^https?:\/\/[^@]+$/.test(url) || !URL.canParse(url)) {
    throw new UsageError('The registry must be a URL without a login, such as http://registry:8081')
  }
  if ((user === undefined) !== (fromPasswordFile === undefined)) {
    throw new UsageError('Pass --from-user together with --from-password-file')
  }
  if ((user ?? fromTokenFile) !== undefined && !isConfidential(url)) {
    throw new UsageError('A login needs a URL that starts with https://')
  }
  const password = fromPasswordFile && (await readSecret(fromPasswordFile, '--from-password-file'))
  const token = fromTokenFile && (await readSecret(fromTokenFile, '--from-token-file'))
  return new Transport({
    url,
    ...(user && password && { login: { user, password } }),
    ...(token && { token }),
  })
}

/** The `schema import` command. */
export function importCommand(io: Io): Command {
  return withUrl(new Command('import'))
    .description('copy the schemas and settings of another registry, and keep their ids')
    .argument('<registry>', 'the URL of the other registry')
    .option('--from-user <name>', 'the user or API key of the other registry')
    .option('--from-password-file <file>', 'a file with its password')
    .option('--from-token-file <file>', 'a file with a bearer token for the other registry')
    .option('--keep-mode', 'stay in import mode, which refuses new schemas, for a later import')
    .action(async (url: string, flags: Flags) => {
      const copy = await read(callsOf(await sourceOf(url, flags), io)).catch((error: unknown) => {
        if (!(error instanceof StratalogError)) throw error
        const reason = error.status === 0 ? 'it is unreachable' : `status ${error.status}`
        throw new OperatingError('refused', `Cannot read the registry ${url}: ${reason}`, error)
      })
      await withTable('', flags, io, async ({ transport }) => {
        const to = callsOf(transport, io)
        const before = new Map<string, object>()
        const isInUse = (await to<string[]>('GET /subjects?limit=1')).length > 0
        const start = async (): Promise<void> => {
          for (const context of copy.contexts.keys()) {
            const path = pathOf('mode', context || undefined)
            before.set(path, await to<object>(`GET ${path}?defaultToGlobal=true`))
            await to(`PUT ${path}?force=true`, { mode: 'IMPORT' })
          }
          const { response, receive } = await transport.open('/mode', { signal: io.stopped })
          await receive(response.text())
          const warning = response.headers.get(WARNING_HEADER)
          if (warning !== null) await io.err.write(`warning: ${warning}\n`)
          await write(to, copy)
        }
        await start().catch(async (error: unknown) => {
          // A new registry stays in import mode, so that no client takes a missing id.
          for (const [path, mode] of isInUse ? before : []) await to(`PUT ${path}?force=true`, mode)
          throw error
        })
        for (const path of flags.keepMode === true ? [] : before.keys()) {
          await to(`PUT ${path}`, { mode: 'READWRITE' })
        }
        for (const what of await surplusOf(to, copy))
          await io.err.write(`note: kept ${what}, which the other registry lacks\n`)
      })
      for (const what of copy.omitted) await io.err.write(`note: did not import ${what}\n`)
      const { versions } = copy
      const totals = {
        subjects: new Set(versions.map(({ subject }) => subject)).size,
        versions: versions.length,
        schemas: new Set(versions.map(({ subject, id }) => `${contextOf(subject)}${id}`)).size,
      }
      await printFields(io, totals, flags.json === true)
    })
}
