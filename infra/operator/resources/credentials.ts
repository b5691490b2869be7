// Decides the Secret of each user, which has the user's name and the keys that Strimzi's have. It
// writes nothing. A Secret of another owner is never changed, and nor is that of a revoked key.
import { X509Certificate } from 'node:crypto'
import { revokedText } from '../../../src/manage/apply/drivers/logins.ts'
import type { CertificateUser } from '../../../src/manage/apply/items.ts'
import type { SecretRef } from '../../../src/manage/apply/kinds.ts'
import type { Sources } from '../../../src/manage/apply/model.ts'
import type { Resource } from '../../../src/manage/apply/resource.ts'
import { isIssuedBy } from '../../../src/manage/secure/ca-steps.ts'
import { issue } from '../../../src/manage/secure/folder.ts'
import { keyOf } from '../../../src/manage/secure/issued.ts'
import { randomSecret } from '../../../src/manage/secure/private-files.ts'
import { certificatesOf, userPrincipal } from '../../../src/security/identity.ts'
import { authorityOf, isDue, LIFETIME, needSecret, SECRET } from '../cluster/keys.ts'
import type { Connection } from '../cluster/session.ts'
import type { Stratalog } from '../cluster/spec.ts'
import {
  isOwnedBy,
  referenceTo,
  secretData,
  secretText,
  type Kube,
  type KubeObject,
} from '../kube.ts'
import type { Reported } from '../status.ts'
import { keystoreOf } from './keystore.ts'

const LOGIN_MODULE = 'org.apache.kafka.common.security.scram.ScramLoginModule'
const METHODS = { 'scram-sha-512': 'password', tls: 'certificate', 'tls-external': 'external' }
/** A user's Secret keeps all other keys. */
const OWN_KEYS = /^(password|sasl\.jaas\.config|user\.(crt|key|p12|password))$/
/** Brokers escape these in a subject, so the user's rights and revocation would miss it. */
const ESCAPED = /[,=+<>#;"\\]|^\s|\s$/

type User = Resource<'User' | 'KafkaUser'>

/** The cluster that a user belongs to. */
export interface Home extends Pick<Connection, 'user' | 'ca'> {
  readonly kube: Kube
  readonly cluster: Stratalog
  /** The users that have a password. */
  readonly existing: ReadonlySet<string>
  /** The users whose password a resource has set. */
  readonly managed: ReadonlySet<string>
  /** The names that a resource has given a certificate. */
  readonly certified: ReadonlySet<string>
  /** The subjects that only a person may admit. */
  readonly barred: ReadonlySet<string>
  /** The revoked principals and keys. */
  readonly revoked: ReadonlySet<string>
  /** The objects that a restore may still bring back. */
  readonly missing: ReadonlySet<string>
  readonly certificateUser: CertificateUser
}

/** The needs of a resource. */
export interface Provision {
  readonly resource: Resource
  /** The user's Secret as it should be. */
  readonly secret?: KubeObject
  /** Whether `secret` must be written, which must come before any change of the user. */
  readonly isUnsaved?: boolean
  /** Why the credential is left as it is. The user's rights are applied all the same. */
  readonly problem?: string | null
  /** A consequence of writing `secret`. */
  readonly caution?: string | undefined
  /** Replaces the message of a ready resource. */
  readonly note?: string
}

/** A resource reads the Secrets of its namespace, and never the operator's files or variables. */
export const sourcesOf = (kube: Kube, planned?: ReadonlyMap<string, Provision>): Sources => ({
  text: () => Promise.reject(new Error('a resource in Kubernetes cannot name a file')),
  newPassword: (user) => Promise.reject(new Error(`The user ${user} has just been deleted`)),
  async secret({ secretKeyRef }, { origin }) {
    if (secretKeyRef === undefined) throw new Error('in Kubernetes, use secretKeyRef')
    const { name, key } = secretKeyRef
    const own = planned?.get(origin.owner)?.secret
    return secretText(own?.metadata.name === name ? own : await needSecret(kube, name), key)
  },
})

interface Login {
  readonly user: string
  readonly method: string
  readonly password: SecretRef | undefined
  readonly lifetime: typeof LIFETIME
  /** The labels and annotations of its Secret. */
  readonly extra: Partial<Record<'labels' | 'annotations', KubeObject['data']>>
}

function loginOf({ kind, spec, metadata }: User): Login {
  if (kind === 'User') {
    const { userName: user = metadata.name, authentication: method = 'password', password } = spec
    return { user, method, password, lifetime: LIFETIME, extra: {} }
  }
  const { type = 'tls-external', password, ...days } = spec.authentication ?? {}
  return {
    user: metadata.name,
    method: METHODS[type],
    password: password?.valueFrom,
    lifetime: { ...LIFETIME, ...(days as Partial<typeof LIFETIME>) },
    extra: spec.template?.secret?.metadata ?? {},
  }
}

function withPassword(resource: User): User {
  const valueFrom = { secretKeyRef: { name: resource.metadata.name, key: 'password' } }
  if (resource.kind === 'User')
    return { ...resource, spec: { ...resource.spec, password: valueFrom } }
  const authentication = { type: 'scram-sha-512', password: { valueFrom } } as const
  return { ...resource, spec: { ...resource.spec, authentication } }
}

function leafOf(secret: KubeObject | null): X509Certificate | null {
  const text = secretText(secret, 'user.crt')
  try {
    return text === '' ? null : new X509Certificate(text)
  } catch (cause) {
    throw new Error(`user.crt of the Secret ${secret?.metadata.name} is no certificate`, { cause })
  }
}

async function clientCaOf({ kube, cluster }: Home) {
  const ca = await authorityOf(kube, cluster, 'client-ca')
  if (ca !== null) return ca
  throw new Error(`A certificate needs the Secret ${cluster.metadata.name}-authority`)
}

async function certificateData(home: Home, resource: User, secret: KubeObject | null) {
  const { user, lifetime } = loginOf(resource)
  const { validityDays, renewalDays } = lifetime
  if (renewalDays >= validityDays) throw new Error('renewalDays must be less than validityDays')
  const ca = await clientCaOf(home)
  const old = { cert: secretText(secret, 'user.crt'), key: secretText(secret, 'user.key') }
  const leaf = old.key ? leafOf(secret) : null
  const issuer = new X509Certificate(ca.cert)
  const isValid = leaf?.toLegacyObject().subject.CN === user && leaf.verify(issuer.publicKey)
  const isKept = isValid && !isDue(leaf, issuer, renewalDays)
  const pair = isKept ? old : await issue({ commonName: user, hosts: [] }, ca, validityDays)
  // A renewal keeps the password, which applications often read only at their start.
  const stored = secretText(secret, 'user.password')
  const password = stored || randomSecret()
  let store: Buffer = Buffer.from(secret?.data?.['user.p12'] ?? '', 'base64')
  if (!isKept || stored === '' || !store.includes(leaf.raw))
    store = await keystoreOf(pair, { alias: user, password })
  const texts = { 'user.crt': pair.cert, 'user.key': pair.key, 'user.password': password }
  return { ...secretData(texts), 'user.p12': store.toString('base64') }
}

const jaasOf = (user: string, password: string): string =>
  `${LOGIN_MODULE} required username=${JSON.stringify(user)} password=${JSON.stringify(password)};`

/** Whether a person has revoked the password of a resource, and the brokers would take another. */
const hasEnded = ({ managed, existing, revoked, barred }: Home, user: string): boolean =>
  managed.has(user) &&
  !existing.has(user) &&
  revoked.has(userPrincipal(user)) &&
  !barred.has(userPrincipal(user))

/** Removes the generated password of a revoked user, so that it never returns. */
async function withoutPassword({ kube }: Home, object: Reported) {
  const secret = await kube.get(SECRET, object.metadata.name)
  const { password, 'sasl.jaas.config': _, ...data } = secret?.data ?? {}
  if (secret === null || password === undefined || !isOwnedBy(secret, object)) return null
  return { secret: { ...secret, ...SECRET, data }, isUnsaved: true }
}

async function passwordData(home: Home, resource: User, secret: KubeObject | null) {
  const { user, password: ref } = loginOf(resource)
  const stored = hasEnded(home, user) ? '' : secretText(secret, 'password')
  const password = ref ? await sourcesOf(home.kube).secret(ref, resource) : stored || randomSecret()
  return secretData({ password, 'sasl.jaas.config': jaasOf(user, password) })
}

/** Whether a Secret has this user's login. One from a backup has lost its owner's uid. */
async function hasLogin(home: Home, secret: KubeObject, user: string): Promise<boolean> {
  const leaf = leafOf(secret)
  if (leaf === null)
    return secretText(secret, 'sasl.jaas.config') === jaasOf(user, secretText(secret, 'password'))
  const isNamed = leaf.toLegacyObject().subject.CN === user
  return isNamed && isIssuedBy(String(leaf), (await clientCaOf(home)).cert)
}

async function belongsTo(home: Home, secret: KubeObject, object: Reported, user: string) {
  const { ownerReferences: owners = [] } = secret.metadata
  const isFree = owners.every(
    (one) => one.kind === object.kind && one.name === object.metadata.name,
  )
  return isOwnedBy(secret, object) || (isFree && (await hasLogin(home, secret, user)))
}

/** Returns why a user without a password is locked out. A new key would undo a revocation. */
async function revocationOf(home: Home, resource: User, secret: KubeObject | null) {
  const { user, method } = loginOf(resource)
  const { authentication = 'external' } = resource.spec
  const [name] =
    authentication === 'external' ? ([user] as const) : await home.certificateUser(user)
  const subject = userPrincipal(name)
  if (home.revoked.has(subject)) return revokedText(subject)
  if (method === 'certificate' && home.barred.has(certificatesOf(subject)))
    return revokedText(certificatesOf(subject))
  const leaf = leafOf(secret)
  if (leaf === null || !home.revoked.has(keyOf(leaf))) return null
  return `Its key is revoked; delete the Secret ${secret?.metadata.name} to get a new one`
}

async function secretOf(home: Home, object: Reported, resource: User, old: KubeObject | null) {
  const { method, extra } = loginOf(resource)
  const data = {
    ...Object.fromEntries(Object.entries(old?.data ?? {}).filter(([key]) => !OWN_KEYS.test(key))),
    ...(await (method === 'password' ? passwordData : certificateData)(home, resource, old)),
    ...secretData({ 'ca.crt': home.ca }),
  }
  const { labels, annotations } = old?.metadata ?? {}
  const isOwned = old !== null && isOwnedBy(old, object)
  const metadata = {
    ...(old?.metadata ?? { name: object.metadata.name }),
    ...(!isOwned && { ownerReferences: [referenceTo(object)] }),
    labels: { ...labels, ...extra.labels },
    annotations: { ...annotations, ...extra.annotations },
  }
  const has = (wanted: object = {}, present: KubeObject['data'] = {}): boolean =>
    Object.entries(wanted).every(([key, value]) => present[key] === value)
  const isSame =
    has(data, old?.data) && has(extra.labels, labels) && has(extra.annotations, annotations)
  return { secret: { ...old, ...SECRET, metadata, data }, isUnsaved: !isOwned || !isSame }
}

/** Warns if a certificate replaces one that has gone with its Secret, and still works. */
async function cautionOf(home: Home, user: string, secret: KubeObject | null) {
  if (leafOf(secret) !== null || !home.certified.has((await home.certificateUser(user))[0])) return
  const remedy = "end a leaked one with 'stratalog secure revoke' and its key from the audit log"
  return `earlier certificates of ${user} still work, unless their keys are revoked; ${remedy}`
}

/** Throws if the resource must change nothing. */
export async function provide(home: Home, object: Reported, resource: User): Promise<Provision> {
  const { user, method, password } = loginOf(resource)
  const { name } = object.metadata
  if (user === home.user || user === 'gateway')
    throw new Error(`The user ${user} belongs to the cluster itself; choose another name`)
  if (method === 'certificate' && ESCAPED.test(user))
    throw new Error(
      `A certificate's name cannot have ,=+<>#;"\\ or a space at either end; choose another, ` +
        "and end any earlier certificate with 'stratalog secure revoke'",
    )
  if (resource.kind === 'User' && resource.spec.revoked)
    return { resource, ...(password === undefined && (await withoutPassword(home, object))) }
  if (method === 'external') return { resource, problem: await revocationOf(home, resource, null) }
  if (password?.secretKeyRef?.name === name) return { resource }
  const secret = await home.kube.get(SECRET, name)
  const isForeign = secret !== null && !(await belongsTo(home, secret, object, user))
  if (password !== undefined)
    return { resource, ...(!isForeign && (await secretOf(home, object, resource, secret))) }

  const isPassword = method === 'password'
  const hasPassword = home.existing.has(user)
  // An exported user keeps the password that its clients have.
  const isManaged = home.managed.has(user) || object.status?.['secret'] !== undefined
  if (isPassword && hasPassword && !isManaged && (secret === null || isForeign))
    return { resource, note: 'In sync; it keeps its earlier password, and so has no Secret' }
  const hold = (problem: string): Provision => {
    // A password must neither be made without a Secret, nor deleted without a certificate.
    if (isPassword !== hasPassword) throw new Error(problem)
    return { resource, problem }
  }
  if (isForeign && isPassword)
    return hold(`The Secret ${name} is not this user's; give the password as a secretKeyRef`)
  // A former user's Secret may go. Any other may hold the only copy of a key.
  if (isForeign && secretText(secret, 'user.crt') === '')
    throw new Error(`The Secret ${name} has another owner; give the resource another name`)
  if (isForeign) return hold(`The Secret ${name} has another owner; delete it to get a certificate`)
  if (secret === null && home.missing.has(`Secret/${name}`))
    return hold(`The Secret ${name} is missing; restore it, or see the status of the Stratalog`)
  const revocation = isPassword ? null : await revocationOf(home, resource, secret)
  if (revocation !== null) return hold(revocation)
  const planned = await secretOf(home, object, resource, secret)
  if (isPassword) return { resource: withPassword(resource), ...planned }
  return { resource, ...planned, caution: await cautionOf(home, user, secret) }
}
