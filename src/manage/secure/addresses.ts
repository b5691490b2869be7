// Keeps the addresses in a cluster's folder current when brokers come, go or move. It edits single
// settings, so the operator's other changes and comments stay. Folders that were moved away are
// skipped.
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Document } from 'yaml'
import { parseDocument } from 'yaml'
import { parseSettings } from '../../config/settings-file.ts'
import { readText } from '../text-files.ts'
import type { PlannedBroker } from './plan.ts'
import { SETTINGS_FILE, addressOf, bootstrapOf, brokerFolder, parseCertifiedName } from './plan.ts'
import { replaceFile } from './private-files.ts'

/** New contents of files, by path. */
export type Edits = Map<string, string>

/** Parses a YAML file for editing. Throws UsageError for a syntax error. */
export async function readDocument(path: string, edits?: Edits): Promise<Document> {
  const text = edits?.get(path) ?? (await readText(path, 'the settings'))
  parseSettings({ path, text, allowsProperties: false })
  return parseDocument(text, { intAsBigInt: true })
}

/** Records the result of `change` in `edits`, unless the file is absent or stays the same. */
export async function edit(
  path: string,
  edits: Edits,
  change: (document: Document) => void,
): Promise<void> {
  if (!existsSync(path)) return
  const document = await readDocument(path, edits)
  const before = document.toString({ lineWidth: 0 })
  change(document)
  const after = document.toString({ lineWidth: 0 })
  if (after !== before) edits.set(path, after)
}

/** Returns the items of a setting that is a list or comma-separated text. */
function itemsOf(document: Document, name: string): string[] {
  const value = (document.toJS() as Record<string, unknown> | null)?.[name]
  const items: unknown[] = Array.isArray(value) ? value : [value]
  return items.flatMap((item) => (typeof item === 'string' ? item.trim().split(/\s*,\s*/) : []))
}

/** Returns the entries of a list of listeners that `secure` did not generate. */
export const addedListeners = (settings: Document, name: string): string[] =>
  itemsOf(settings, name).filter((item) => !/^(SASL_)?SSL:/i.test(item))

/** Returns the broker with the addresses that its settings advertise, and their hosts. */
export async function asConfigured(dir: string, broker: PlannedBroker): Promise<PlannedBroker> {
  const path = join(dir, brokerFolder(broker), SETTINGS_FILE)
  if (!existsSync(path)) return broker
  const settings = await readDocument(path)
  const listeners = itemsOf(settings, 'advertised.listeners').map((item) => item.split('://'))
  const named = (name: string): string | undefined =>
    listeners.find(([listener]) => listener?.toUpperCase() === name)?.[1]
  const given = {
    sasl: named('SASL_SSL'),
    mtls: named('SSL'),
    https: itemsOf(settings, 'http.advertised')[0],
    internal: itemsOf(settings, 'internal.advertised')[0],
  }
  const advertised = Object.fromEntries(
    Object.entries(given).filter(([, at]) => hostsOf(at).length),
  )
  const hosts = [...listeners.map(([, at]) => at), given.https, given.internal].flatMap(hostsOf)
  return { ...broker, advertised, hosts: [...new Set([...broker.hosts, ...hosts])] }
}

/** Returns nothing for an address that a certificate cannot name, such as a reference. */
function hostsOf(address = ''): string[] {
  try {
    return [parseCertifiedName(address.replace(/:\d+$/, ''))]
  } catch {
    return []
  }
}

/** A broker that lost its disk finds the cluster through any other, and founds no second one. */
function listPeers(settings: Document, own: PlannedBroker, all: readonly PlannedBroker[]): void {
  const others = all.filter(({ id }) => id !== own.id)
  if (others.length === 0) {
    for (const name of ['cluster.peers', 'cluster.join']) settings.delete(name)
  } else if (settings.has('cluster.join')) {
    settings.set('cluster.join', bootstrapOf(others, 'internal').join())
  } else {
    settings.set('cluster.peers', all.map((b) => `${b.id}@${addressOf(b, 'internal')}`).join())
  }
}

/**
 * Adds the edits that make every profile and settings file list `brokers`. `former` holds the
 * earlier addresses. A profile keeps all others, such as a load balancer's.
 */
export async function listBrokers(
  dir: string,
  { brokers, former }: Readonly<Record<'brokers' | 'former', readonly PlannedBroker[]>>,
  edits: Edits,
): Promise<void> {
  for (const broker of brokers) {
    const path = join(dir, brokerFolder(broker), SETTINGS_FILE)
    await edit(path, edits, (settings) => listPeers(settings, broker, brokers))
  }
  const clients = existsSync(join(dir, 'clients')) ? await readdir(join(dir, 'clients')) : []
  for (const folder of ['admin', ...clients.map((name) => join('clients', name))]) {
    const service = folder === 'admin' ? 'sasl' : 'mtls'
    const generated = bootstrapOf([...former, ...brokers], service)
    await edit(join(dir, folder, 'profile.yaml'), edits, (profile) => {
      const before = itemsOf(profile, 'bootstrap')
      const kept = before.filter((address) => !generated.includes(address))
      const after = [...kept, ...bootstrapOf(brokers, service)]
      if (kept.length < before.length && after.join() !== before.join()) {
        profile.set('bootstrap', profile.createNode(after))
      }
    })
  }
}

/** Writes the edits and returns their paths. */
export async function applyEdits(edits: Edits): Promise<string[]> {
  for (const [path, text] of edits) await replaceFile(path, text)
  return [...edits.keys()]
}
