// Creates and extends the folder of a secure cluster. Each broker and client gets a subfolder that
// works on its own, and only `authority` holds the keys of the CAs. Brokers and clients have
// separate CAs, so a client's certificate never passes for a broker's. A key shares one file with
// its certificate, so that a renewal replaces both at once.
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { must } from '../../base/assert.ts'
import { UsageError } from '../../base/errors.ts'
import { loadSettings } from '../../config/load.ts'
import { ENCRYPTED_ONLY } from '../../encryption/key-list.ts'
import { isLoopback } from '../../peer/internal-listener.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { createHashing } from '../../platform/hashing.ts'
import { initialCredentialLines } from '../../security/sasl/initial-credentials.ts'
import { userNameProblem } from '../../security/sasl/user-name.ts'
import { readText } from '../text-files.ts'
import {
  addedListeners,
  applyEdits,
  asConfigured,
  edit,
  listBrokers,
  readDocument,
} from './addresses.ts'
import type { Edits } from './addresses.ts'
import { parseReplacement, REPLACEMENT_FILE, withTrust, type Replacement } from './ca-steps.ts'
import { issueCertificate } from './certificates.ts'
import type { CertificateRequest, KeyedCertificate } from './certificates.ts'
import { javaProperties } from '../../security/client-settings.ts'
import {
  bootstrapOf,
  brokerFolder,
  ownSettings,
  parseCertifiedName,
  planBrokers,
  SETTINGS_FILE,
  settingsFile,
} from './plan.ts'
import type { ClusterPlan, PlannedBroker } from './plan.ts'
import { createTree, randomSecret, replaceFile } from './private-files.ts'
import type { Tree } from './private-files.ts'
import { recordIssued } from './issued.ts'

/** The folder, and the lifetime of the certificates to issue. */
export interface FolderOptions {
  readonly dir: string
  readonly days: number
}

/** A replaced file and the day on which its certificate expires. */
export interface Renewal {
  readonly path: string
  readonly expires: string
}

/** A broker that was added, moved or removed, and the other files that changed with it. */
export interface BrokerChange {
  readonly broker: PlannedBroker
  readonly updated: readonly string[]
}

interface Brokers {
  /** The current brokers, as their settings describe them. */
  readonly brokers: readonly PlannedBroker[]
  /** The entries of brokers.json, including removed brokers. */
  readonly recorded: readonly PlannedBroker[]
}

interface Authority extends Brokers {
  /** The text of ca.crt. It has two CAs while one replaces the other. */
  readonly trusted: string
  readonly brokerCa: KeyedCertificate
  readonly clientCa: KeyedCertificate
}

const DAY_MS = 86_400_000
const CA_DAYS = 3650
/** Certificates are backdated, so that a machine with a slow clock accepts them. */
const BACKDATE_MS = DAY_MS
const BROKERS_FILE = 'brokers.json'
/** Such a name needs no escaping in a path, a certificate or a settings file. */
const PLAIN_NAME = /^\w[\w.@-]{0,63}$/

/** Creates the folder. Returns the day on which the brokers' certificates expire. */
export async function createFolder(plan: ClusterPlan & FolderOptions): Promise<string> {
  const { brokers, admin: user } = plan
  checkName(user)
  const [brokerCa, clientCa] = await Promise.all([createCa('broker'), createCa('client')])
  const password = randomSecret()
  const keyList = [randomSecret(), ...(plan.encryptedOnly === true ? [ENCRYPTED_ONLY] : [])]
  const shared = {
    'ca.crt': brokerCa.cert,
    'client-ca.crt': clientCa.cert,
    credentials: await credentialsFile(user, password),
    'cluster.key': `${randomSecret()}\n`,
    'token.key': `${randomSecret()}\n`,
    'audit.key': `${randomSecret()}\n`,
    ...(plan.encrypt === true && { 'encryption.key': `${keyList.join('\n')}\n` }),
  }
  const folders: Record<string, Tree> = {}
  let expires = ''
  for (const broker of brokers) {
    const text = settingsFile(broker, plan)
    // Reject an invalid store URL now instead of at the first start.
    loadSettings({ file: { path: SETTINGS_FILE, content: parse(text) } })
    const issued = await issueForBroker(broker, brokerCa, plan.days)
    folders[brokerFolder(broker)] = { ...shared, [SETTINGS_FILE]: text, 'broker.pem': pem(issued) }
    expires = expiryOf(issued)
  }
  await createTree(plan.dir, {
    ...folders,
    '.gitignore': '*\n',
    'ca.crt': brokerCa.cert,
    authority: {
      [BROKERS_FILE]: brokersFile(brokers),
      'broker-ca.crt': brokerCa.cert,
      'broker-ca.key': brokerCa.key,
      'client-ca.crt': clientCa.cert,
      'client-ca.key': clientCa.key,
    },
    admin: {
      'ca.crt': brokerCa.cert,
      password: `${password}\n`,
      'profile.yaml': profile(bootstrapOf(brokers, 'sasl'), { user, 'password-file': 'password' }),
      'java.properties': javaProperties(brokerCa.cert, { user, password }),
    },
  })
  return expires
}

/** Returns the text of `sasl.initial.credentials.file` for one user. */
export async function credentialsFile(user: string, password: string): Promise<string> {
  const lines = await initialCredentialLines(createHashing(), createCrypto(), user, password)
  return `${lines.join('\n')}\n`
}

/** Creates a broker's folder from another's, so that it has the operator's later changes too. */
export async function addBroker(
  { dir, days }: FolderOptions,
  address: string,
  otherHosts: readonly string[],
): Promise<BrokerChange> {
  const { brokers, recorded, brokerCa } = await readAuthority(dir)
  const id = Math.max(...recorded.map((other) => other.id)) + 1
  const broker = placed(id, planBrokers(brokers, [address], otherHosts))
  const model = brokers
    .map((other) => join(dir, brokerFolder(other)))
    .find((folder) => existsSync(join(folder, SETTINGS_FILE)))
  if (model === undefined) {
    throw new UsageError(`A new broker needs the keys of another; copy one's folder into ${dir}`)
  }
  const files: Record<string, Uint8Array> = {}
  for (const name of await readdir(model)) {
    if ((await stat(join(model, name))).isFile()) files[name] = await readFile(join(model, name))
  }
  const edits: Edits = new Map()
  await listBrokers(dir, { brokers: [...brokers, broker], former: recorded }, edits)
  const settings = await readDocument(join(model, SETTINGS_FILE))
  for (const name of ['cluster.peers', 'broker.rack', 'host.label']) settings.delete(name)
  for (const [name, value] of Object.entries(ownSettings(broker))) settings.set(name, value)
  settings.set('cluster.join', bootstrapOf(brokers, 'internal').join(','))
  await createTree(join(dir, brokerFolder(broker)), {
    ...files,
    [SETTINGS_FILE]: settings.toString({ lineWidth: 0 }),
    'broker.pem': pem(await issueForBroker(broker, brokerCa, days)),
  })
  await record(dir, [...recorded, broker])
  return { broker, updated: await applyEdits(edits) }
}

/** Gives a broker new addresses, and a certificate for them and for the names in `otherHosts`. */
export async function moveBroker(
  { dir, days }: FolderOptions,
  { id, address }: { readonly id: number; readonly address: string },
  otherHosts: readonly string[],
): Promise<BrokerChange> {
  const { brokers, recorded, brokerCa } = await readAuthority(dir)
  const before = brokerWithId(brokers, id)
  const others = brokers.filter((other) => other !== before)
  // Shared names, such as a load balancer's, stay.
  const kept = before.hosts.filter((host) => host !== before.host && !isLoopback(host))
  const broker = placed(id, planBrokers(others, [address], [...kept, ...otherHosts]))
  const folder = join(dir, brokerFolder(broker))
  if (!existsSync(join(folder, SETTINGS_FILE))) {
    throw new UsageError(
      `Cannot move broker ${id} without its settings; copy its folder to ${folder}`,
    )
  }
  const edits: Edits = new Map()
  edits.set(join(folder, 'broker.pem'), pem(await issueForBroker(broker, brokerCa, days)))
  await edit(join(folder, SETTINGS_FILE), edits, (settings) => {
    for (const [name, value] of Object.entries(ownSettings(broker))) {
      if (name === 'data.dir') continue
      const added = name.endsWith('listeners') ? addedListeners(settings, name) : []
      settings.set(name, added.length === 0 ? value : [value, ...added].join())
    }
  })
  const replaced = (all: readonly PlannedBroker[]): PlannedBroker[] =>
    all.map((other) => (other.id === id ? broker : other))
  await listBrokers(dir, { brokers: replaced(brokers), former: [...recorded, before] }, edits)
  const updated = await applyEdits(edits)
  await record(dir, replaced(recorded))
  return { broker, updated }
}

/** Takes a broker out of all profiles and settings. Its own folder stays. */
export async function removeBroker(dir: string, id: number): Promise<BrokerChange> {
  const { brokers, recorded } = await readAuthority(dir)
  const broker = brokerWithId(brokers, id)
  const others = brokers.filter((other) => other !== broker)
  if (others.length === 0) throw new UsageError(`Broker ${id} is the last one; add another first`)
  const edits: Edits = new Map()
  await listBrokers(dir, { brokers: others, former: [...recorded, broker] }, edits)
  const updated = await applyEdits(edits)
  await record(
    dir,
    recorded.map((other) => (other.id === id ? { ...other, isRemoved: true } : other)),
  )
  return { broker, updated }
}

/** Makes all profiles and settings list the current brokers. Returns the changed files. */
export async function refreshAddresses(dir: string): Promise<string[]> {
  const { brokers, recorded } = await readAuthority(dir)
  const edits: Edits = new Map()
  await listBrokers(dir, { brokers, former: recorded }, edits)
  return applyEdits(edits)
}

/** Returns the newest broker of a plan, with the given id. */
const placed = (id: number, plan: readonly PlannedBroker[]): PlannedBroker => ({
  ...must(plan.at(-1), 'A broker was planned'),
  id,
})

function brokerWithId(brokers: readonly PlannedBroker[], id: number): PlannedBroker {
  const broker = brokers.find((other) => other.id === id)
  if (broker !== undefined) return broker
  const ids = brokers.map((other) => other.id).join(', ')
  throw new UsageError(`The folder has no broker ${id}; its brokers are ${ids}`)
}

const record = (dir: string, brokers: readonly PlannedBroker[]): Promise<void> =>
  replaceFile(join(dir, 'authority', BROKERS_FILE), brokersFile(brokers))

/** Creates the folder of a client that authenticates with a certificate. */
export async function addClient(
  { dir, days }: FolderOptions,
  name: string,
): Promise<{ readonly folder: string; readonly bootstrap: string[]; readonly expires: string }> {
  const folder = clientFolder(dir, name)
  if (existsSync(folder)) {
    throw new UsageError(
      `${folder} exists; renew it with: stratalog secure renew --client ${name} --dir ${dir}`,
    )
  }
  const { brokers, trusted, clientCa } = await readAuthority(dir)
  const issued = await issue({ commonName: name, hosts: [] }, clientCa, days)
  const bootstrap = bootstrapOf(brokers, 'mtls')
  await recordIssued(dir, name, issued.cert)
  await createTree(folder, {
    'ca.crt': trusted,
    'client.pem': pem(issued),
    'profile.yaml': profile(bootstrap, { 'tls-cert': 'client.pem' }),
    'java.properties': javaProperties(trusted, issued),
  })
  return { folder, bootstrap, expires: expiryOf(issued) }
}

/** Replaces the key and the certificate of every broker. */
export async function renewBrokers({ dir, days }: FolderOptions): Promise<Renewal[]> {
  const { brokers, brokerCa } = await readAuthority(dir)
  const renewals = []
  for (const broker of brokers) {
    const path = join(dir, brokerFolder(broker), 'broker.pem')
    const issued = await issueForBroker(broker, brokerCa, days)
    await replaceFile(path, pem(issued))
    renewals.push({ path, expires: expiryOf(issued) })
  }
  return renewals
}

/** Replaces the key and the certificate of a client. */
export async function renewClient({ dir, days }: FolderOptions, name: string): Promise<Renewal> {
  const path = clientFolder(dir, name)
  const { trusted, clientCa } = await readAuthority(dir)
  if (!existsSync(path)) {
    throw new UsageError(
      `There is no ${path}; create it with: stratalog secure client ${name} --dir ${dir}`,
    )
  }
  const issued = await issue({ commonName: name, hosts: [] }, clientCa, days)
  await recordIssued(dir, name, issued.cert)
  await replaceFile(join(path, 'client.pem'), pem(issued))
  await replaceFile(join(path, 'java.properties'), javaProperties(trusted, issued))
  return { path, expires: expiryOf(issued) }
}

/**
 * Creates or replaces the certificate of a gateway's HTTPS port. Clients already trust the brokers'
 * CA. The certificate is only for a server, or its holder could dial the brokers as one of them.
 */
export async function issueForGateway(
  { dir, days }: FolderOptions,
  names: readonly string[],
): Promise<{ readonly folder: string; readonly brokers: string[]; readonly expires: string }> {
  const hosts = [...new Set(names.map(parseCertifiedName))]
  const { brokers, brokerCa, trusted } = await readAuthority(dir)
  const folder = join(dir, 'gateways', must(hosts[0], 'There is a host').replace(/[*:]/g, '_'))
  const issued = await issue({ commonName: 'gateway', hosts, isServerOnly: true }, brokerCa, days)
  await replaceFile(join(folder, 'ca.crt'), trusted)
  await replaceFile(join(folder, 'gateway.pem'), pem(issued))
  return { folder, brokers: bootstrapOf(brokers, 'https'), expires: expiryOf(issued) }
}

/** Runs `work` on the files of `authority`, and explains its failure. */
async function inAuthority<T>(
  dir: string,
  work: (read: (name: string) => Promise<string>, folder: string) => Promise<T>,
): Promise<T> {
  const folder = join(dir, 'authority')
  if (!existsSync(folder)) {
    throw new UsageError(
      `There is no ${folder}; set --dir to the folder of 'stratalog secure init'`,
    )
  }
  try {
    return await work((name) => readText(join(folder, name), 'the file'), folder)
  } catch (cause) {
    if (cause instanceof UsageError) throw cause
    throw new UsageError(`A file in ${folder} is damaged; restore it from a backup`, { cause })
  }
}

/** Returns the brokers of a folder. Throws UsageError. */
export const readBrokers = (dir: string): Promise<Brokers> =>
  inAuthority(dir, async (read) => {
    const recorded = JSON.parse(await read(BROKERS_FILE)) as PlannedBroker[]
    for (const { hosts } of recorded) hosts.forEach(parseCertifiedName)
    const current = recorded.filter(({ isRemoved }) => isRemoved !== true)
    const brokers = await Promise.all(current.map((broker) => asConfigured(dir, broker)))
    return { brokers, recorded }
  })

/** Returns the latest replacement of a CA, if there was one. Throws UsageError. */
export async function readReplacement(dir: string): Promise<Replacement | null> {
  const path = join(dir, 'authority', REPLACEMENT_FILE)
  return existsSync(path) ? parseReplacement(await readText(path, 'the file')) : null
}

const readAuthority = (dir: string): Promise<Authority> =>
  inAuthority(dir, async (read, folder) => {
    const replacement = await readReplacement(dir)
    if (replacement?.isDone === false)
      throw new UsageError(`First repeat the interrupted step '${replacement.step}' of replace-ca`)
    const readCa = async (name: string): Promise<KeyedCertificate> => {
      const ca = { cert: await read(`${name}.crt`), key: await read(`${name}.key`) }
      if (new X509Certificate(ca.cert).checkPrivateKey(createPrivateKey(ca.key))) return ca
      throw new UsageError(`${name}.key in ${folder} is not the key of ${name}.crt; restore both`)
    }
    const brokers = await readBrokers(dir)
    const brokerCa = await readCa('broker-ca')
    const trusted = replacement ? withTrust(brokerCa.cert, 'broker', replacement) : brokerCa.cert
    return { ...brokers, trusted, brokerCa, clientCa: await readCa('client-ca') }
  })

/** The random suffix lets a client trust the CAs of several clusters. */
export function createCa(kind: string): Promise<KeyedCertificate> {
  const commonName = `Stratalog ${kind} CA ${randomBytes(4).toString('hex')}`
  return issue({ commonName, hosts: [] }, null, CA_DAYS)
}

const issueForBroker = (
  broker: PlannedBroker,
  ca: KeyedCertificate,
  days: number,
): Promise<KeyedCertificate> =>
  issue({ commonName: brokerFolder(broker), hosts: broker.hosts }, ca, days)

/** A certificate expires no later than its CA. */
export function issue(
  subject: Pick<CertificateRequest, 'commonName' | 'hosts' | 'isServerOnly'>,
  ca: KeyedCertificate | null,
  days: number,
): Promise<KeyedCertificate> {
  const now = Date.now()
  const notAfterMs = Math.min(now + days * DAY_MS, ca === null ? Infinity : expiryMs(ca))
  if (notAfterMs <= now) {
    throw new UsageError("The CA has expired; replace it, or correct this machine's clock")
  }
  return issueCertificate({ ...subject, notBeforeMs: now - BACKDATE_MS, notAfterMs }, ca)
}

function checkName(name: string): void {
  const problem = userNameProblem(name)
  if (problem !== null) throw new UsageError(problem)
  if (!PLAIN_NAME.test(name)) {
    throw new UsageError(`Use a name of up to 64 ASCII letters, digits and _.@-, not '${name}'`)
  }
}

function clientFolder(dir: string, name: string): string {
  checkName(name)
  return join(dir, 'clients', name)
}

const expiryMs = ({ cert }: KeyedCertificate): number =>
  Date.parse(new X509Certificate(cert).validTo)

const expiryOf = (issued: KeyedCertificate): string =>
  new Date(expiryMs(issued)).toISOString().slice(0, 10)

const pem = ({ cert, key }: KeyedCertificate): string => cert + key

const brokersFile = (brokers: readonly PlannedBroker[]): string =>
  `${JSON.stringify(brokers, null, 2)}\n`

const profile = (bootstrap: readonly string[], login: Readonly<Record<string, string>>): string =>
  stringify({ bootstrap, 'tls-ca': 'ca.crt', ...login })
