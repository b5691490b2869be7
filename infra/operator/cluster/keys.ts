// Creates a cluster's Secrets with the code of `secure init`, and renews its certificate. The
// Secrets have no owner: the volumes and the bucket are useless without them.
import { createHash, X509Certificate } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { GROUP } from '../../../src/manage/apply/kinds.ts'
import {
  certifiedNames,
  isIssuedBy,
  parseReplacement,
  REPLACEMENT_FILE,
  TRUSTSTORES,
  type Replacement,
} from '../../../src/manage/secure/ca-steps.ts'
import type { KeyedCertificate } from '../../../src/manage/secure/certificates.ts'
import { createFolder, credentialsFile, issue } from '../../../src/manage/secure/folder.ts'
import { parseCertifiedName, planBrokers } from '../../../src/manage/secure/plan.ts'
import { randomSecret } from '../../../src/manage/secure/private-files.ts'
import { core, secretData, secretText, type Kube, type KubeObject } from '../kube.ts'
import { announce } from '../status.ts'
import { countOf, hostOf, secretsOf, type Context, type Stratalog } from './spec.ts'

/** The lifetime of a certificate, and the rest of it at which it is renewed. */
export const LIFETIME = { validityDays: 365, renewalDays: 60 }
/** The kind. */
export const SECRET = core('Secret')

const DAY_MS = 86_400_000
/** A new value of this annotation renews the certificate. */
const RENEW = `${GROUP}/renew`
const CREATOR = `${GROUP}/created-for`
/** The certificate names this many external hosts, so that growth rarely needs a new one. */
const HOSTS_MIN = 12

/** Returns a Secret, or throws. */
export async function needSecret(kube: Kube, name: string): Promise<KubeObject> {
  const secret = await kube.get(SECRET, name)
  if (secret === null) throw new Error(`The Secret ${name} is missing; create or restore it`)
  return secret
}

/** Returns the uid of the resource for which the operator has created a Secret. */
export const creatorOf = (secret: KubeObject | null): string | undefined =>
  secret?.metadata.annotations?.[CREATOR]

/** Returns one of a cluster's CAs, or null if the operator lacks its key. */
export async function authorityOf(
  kube: Kube,
  cluster: Stratalog,
  name: 'broker-ca' | 'client-ca',
): Promise<KeyedCertificate | null> {
  const secret = await kube.get(SECRET, secretsOf(cluster).authority)
  const ca = { cert: secretText(secret, `${name}.crt`), key: secretText(secret, `${name}.key`) }
  return ca.key === '' ? null : ca
}

/** Returns the latest replacement of a CA that the authority's Secret records. */
export function replacementOf(authority: KubeObject | null): Replacement | null {
  const text = secretText(authority, REPLACEMENT_FILE)
  return text === '' ? null : parseReplacement(text)
}

/** Returns a Secret, after giving its truststores the CAs of a replacement's step. */
async function trusting(kube: Kube, name: string, to: Replacement | null): Promise<KubeObject> {
  const secret = await needSecret(kube, name)
  if (to === null) return secret
  const changed = Object.entries(TRUSTSTORES)
    .map(([key, change]) => [key, change(secretText(secret, key), to)] as const)
    .filter(([key, text]) => text !== secretText(secret, key))
  const data = { ...secret.data, ...secretData(Object.fromEntries(changed)) }
  return changed.length === 0 ? secret : kube.save({ ...secret, data })
}

/** Whether a certificate ends soon, and its CA can issue one that lasts longer. */
export function isDue(leaf: X509Certificate, ca: X509Certificate, renewalDays: number): boolean {
  const endMs = Date.parse(leaf.validTo)
  return endMs - Date.now() < renewalDays * DAY_MS && endMs < Date.parse(ca.validTo)
}

function hostsOf(context: Context, cluster: Stratalog): string[] {
  const { name } = cluster.metadata
  const { host, tlsSecret } = cluster.spec.external ?? {}
  const length = host && !tlsSecret ? Math.max(HOSTS_MIN, countOf(cluster)) : 0
  const { namespace } = context.kube
  const suffixes = ['', `.${namespace}`, `.${namespace}.svc`]
  return [
    ...[name, `*.${name}`, `${name}-gateway`].map((service) => hostOf(context, service)),
    ...suffixes.flatMap((suffix) => [name + suffix, `${name}-gateway${suffix}`]),
    ...suffixes.slice(1).map((suffix) => `*.${name}${suffix}`),
    ...Array.from({ length }, (_, at) => (host ?? '').replaceAll('{id}', String(at + 1))),
  ].map(parseCertifiedName)
}

/** The brokers' Secret comes last. Until it exists, a new attempt replaces the others. */
async function createSecrets(context: Context, cluster: Stratalog): Promise<void> {
  const { kube } = context
  const { uid = '' } = cluster.metadata
  const { authority, admin, 'broker-1': own } = secretsOf(cluster)
  const present = new Map<string, KubeObject | null>()
  for (const name of [authority, admin]) {
    const old = await kube.get(SECRET, name)
    if (old !== null && creatorOf(old) !== uid)
      throw new Error(
        `The Secret ${name} is from an earlier cluster; restore ${own} too, or delete it`,
      )
    present.set(name, old)
  }
  const scratch = await mkdtemp(join(tmpdir(), 'keys-'))
  try {
    const dir = join(scratch, 'secure')
    const hosts = hostsOf(context, cluster)
    const plan = { brokers: planBrokers([], hosts.slice(0, 1), hosts), admin: 'admin' }
    const encrypt = cluster.spec.encrypt === true
    await createFolder({ ...plan, dir, days: LIFETIME.validityDays, encrypt })
    for (const [folder, name] of Object.entries(secretsOf(cluster))) {
      const files: Record<string, string> = {}
      for (const file of await readdir(join(dir, folder)))
        files[file] = await readFile(join(dir, folder, file), 'utf8')
      if (files['credentials'] !== undefined) {
        files['gateway.password'] = randomSecret()
        files['credentials'] += await credentialsFile('gateway', files['gateway.password'])
      }
      const metadata = present.get(name)?.metadata ?? { name, annotations: { [CREATOR]: uid } }
      await kube.save({ ...SECRET, metadata, data: secretData(files) })
    }
  } finally {
    await rm(scratch, { recursive: true })
  }
}

async function renewed(
  context: Context,
  cluster: Stratalog,
  secret: KubeObject,
  replacement: Replacement | null,
): Promise<KubeObject> {
  const ca = await authorityOf(context.kube, cluster, 'broker-ca')
  if (ca === null || cluster.spec.brokers?.tlsSecret) return secret
  const leaf = new X509Certificate(secretText(secret, 'broker.pem'))
  const issuer = new X509Certificate(ca.cert)
  const old = replacement?.step === 'trust' ? undefined : replacement?.cas.broker?.old
  const isReplaced = old !== undefined && isIssuedBy(String(leaf), old)
  // Brokers would not trust a certificate of another CA.
  if (!isReplaced && !leaf.verify(issuer.publicKey)) return secret
  const named = new Set(certifiedNames(leaf))
  const hosts = [...new Set([...named, ...hostsOf(context, cluster)])]
  const request = cluster.metadata.annotations?.[RENEW] ?? ''
  const isAsked = request !== '' && request !== secret.metadata.annotations?.[RENEW]
  const fits = !isReplaced && hosts.length === named.size
  if (!isAsked && fits && !isDue(leaf, issuer, LIFETIME.renewalDays)) return secret
  const { cert, key } = await issue({ commonName: 'broker-1', hosts }, ca, LIFETIME.validityDays)
  const annotations = { ...secret.metadata.annotations, [RENEW]: request }
  const saved = await context.kube.save({
    ...secret,
    metadata: { ...secret.metadata, annotations },
    data: { ...secret.data, ...secretData({ 'broker.pem': cert + key }) },
  })
  await announce(context.kube, cluster, { reason: 'Renewed', message: 'Renewed the certificate' })
  return saved
}

/** Returns a hash of all that the pods mount, and the end of the brokers' certificate. */
export async function ensureKeys(
  context: Context,
  cluster: Stratalog,
  isNew: boolean,
): Promise<{ readonly checksum: string; readonly expires: string }> {
  const { kube } = context
  const { spec } = cluster
  const name = secretsOf(cluster)['broker-1']
  // New keys would lock an existing cluster out of its own data.
  if (isNew && !spec.secret && (await kube.get(SECRET, name)) === null)
    await createSecrets(context, cluster)
  const replacement = replacementOf(await kube.get(SECRET, secretsOf(cluster).authority))
  await trusting(kube, secretsOf(cluster).admin, replacement)
  const own = await renewed(context, cluster, await trusting(kube, name, replacement), replacement)
  if (spec.encrypt === true && secretText(own, 'encryption.key') === '')
    throw new Error(`spec.encrypt applies only to new keys, and ${name} has no encryption.key`)
  const [tls = null, ...others] = await Promise.all(
    [spec.brokers, spec.external, spec.gateway].map(async (part) =>
      part?.tlsSecret ? needSecret(kube, part.tlsSecret) : null,
    ),
  )
  if (tls !== null && ['tls.crt', 'tls.key', 'ca.crt'].some((key) => !tls.data?.[key]))
    throw new Error(`The Secret ${tls.metadata.name} needs tls.crt, tls.key and ca.crt`)
  const leaf = new X509Certificate(secretText(tls, 'tls.crt') || secretText(own, 'broker.pem'))
  const mounted = JSON.stringify([own, tls, ...others].map((secret) => secret?.data))
  const checksum = createHash('sha256').update(mounted).digest('hex')
  return { checksum, expires: new Date(leaf.validTo).toISOString() }
}
