// Gives each user a Secret of its own name, with the keys that Strimzi's have. The Secret exists
// before the user does, so a password is never lost. A Secret of another owner is never changed.
import { X509Certificate } from 'node:crypto'
import { wantedBy } from '../../../src/cli/apply/items.ts'
import type { SecretRef } from '../../../src/cli/apply/kinds.ts'
import type { Sources } from '../../../src/cli/apply/model.ts'
import { faultText, type Resource } from '../../../src/cli/apply/resource.ts'
import { issue } from '../../../src/cli/secure/folder.ts'
import { randomSecret } from '../../../src/cli/secure/private-files.ts'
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

const LOGIN_MODULE = 'org.apache.kafka.common.security.scram.ScramLoginModule'
const METHODS = { 'scram-sha-512': 'password', tls: 'certificate', 'tls-external': 'external' }

type User = Resource<'User' | 'KafkaUser'>

/** The cluster that a user belongs to, and the names that already have a password there. */
export interface Home extends Pick<Connection, 'user' | 'ca'> {
  readonly kube: Kube
  readonly cluster: Stratalog
  readonly existing: ReadonlySet<string>
}

/** A resource reads the Secrets of its namespace, and never the operator's files or variables. */
export const sourcesOf = (kube: Kube): Sources => ({
  text: () => Promise.reject(new Error('a resource in Kubernetes cannot name a file')),
  newPassword: (user) => Promise.reject(new Error(`The user ${user} has just been deleted`)),
  async secret({ secretKeyRef }) {
    if (secretKeyRef === undefined) throw new Error('in Kubernetes, use secretKeyRef')
    return secretText(await needSecret(kube, secretKeyRef.name), secretKeyRef.key)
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

async function certificateFiles(home: Home, resource: User, secret: KubeObject | null) {
  const { user, lifetime } = loginOf(resource)
  const { validityDays, renewalDays } = lifetime
  if (renewalDays >= validityDays) throw new Error('renewalDays must be less than validityDays')
  const ca = await authorityOf(home.kube, home.cluster, 'client-ca')
  if (ca === null)
    throw new Error(`A certificate needs the Secret ${home.cluster.metadata.name}-authority`)
  const old = { cert: secretText(secret, 'user.crt'), key: secretText(secret, 'user.key') }
  const leaf = old.cert && old.key ? new X509Certificate(old.cert) : null
  const issuer = new X509Certificate(ca.cert)
  const isValid = leaf?.toLegacyObject().subject.CN === user && leaf.verify(issuer.publicKey)
  const { cert, key } =
    isValid && !isDue(leaf, issuer, renewalDays)
      ? old
      : await issue({ commonName: user, hosts: [] }, ca, validityDays)
  return { 'user.crt': cert, 'user.key': key }
}

const jaasOf = (user: string, password: string): string =>
  `${LOGIN_MODULE} required username=${JSON.stringify(user)} password=${JSON.stringify(password)};`

/** Whether a Secret was made for this user. One from a backup has lost its owner's uid. */
function belongsTo(secret: KubeObject, object: Reported, user: string): boolean {
  const { ownerReferences: owners = [] } = secret.metadata
  const isRestored =
    owners.every(({ kind, name }) => kind === object.kind && name === object.metadata.name) &&
    secretText(secret, 'sasl.jaas.config') === jaasOf(user, secretText(secret, 'password'))
  return isRestored || isOwnedBy(secret, object)
}

async function passwordFiles({ kube }: Home, resource: User, secret: KubeObject | null) {
  const { user, password: ref } = loginOf(resource)
  const password = ref
    ? await sourcesOf(kube).secret(ref, resource)
    : secretText(secret, 'password') || randomSecret()
  return { password, 'sasl.jaas.config': jaasOf(user, password) }
}

/** The brokers keep the login of a resource with a mistake, so its Secret must keep it too. */
async function refuseMistakes(kube: Kube, resource: User, password: string): Promise<void> {
  const sources = { ...sourcesOf(kube), secret: () => Promise.resolve(password) }
  const unnamed = { ...resource, origin: { owner: '', locate: () => '' } }
  const { faults } = await wantedBy([unnamed], sources, (name) => Promise.resolve(name))
  if (faults.length > 0) throw new Error(faults.map(faultText).join('; '))
}

/** Returns the resource to apply, and the name of its Secret. Throws if it can have none. */
export async function provide(
  home: Home,
  object: Reported,
  resource: User,
): Promise<{ readonly resource: User; readonly secret?: string }> {
  const { user, method, password, extra } = loginOf(resource)
  const { name } = object.metadata
  if (user === home.user || user === 'gateway')
    throw new Error(`The user ${user} belongs to the cluster itself; choose another name`)
  if (resource.kind === 'User' && resource.spec.revoked) return { resource }
  if (method === 'external' || password?.secretKeyRef?.name === name) return { resource }
  const secret = await home.kube.get(SECRET, name)
  const isGenerated = method === 'password' && password === undefined
  if (isGenerated && secret !== null && !belongsTo(secret, object, user)) {
    if (home.existing.has(user)) return { resource }
    throw new Error(`The Secret ${name} is not this user's; give the password as a secretKeyRef`)
  }
  // An exported user keeps the password that its clients have.
  const wasGenerated = secret !== null || object.status?.['secret'] !== undefined
  if (isGenerated && !wasGenerated && home.existing.has(user)) return { resource }
  const result = { resource: isGenerated ? withPassword(resource) : resource, secret: name }
  if (secret !== null && !isOwnedBy(secret, object)) {
    if (method === 'password') return isGenerated ? result : { resource }
    // A former user's Secret may go. Any other may hold the only copy of a key.
    const isOfUser = secretText(secret, 'user.crt') !== ''
    const advice = isOfUser ? 'delete it to get a certificate' : 'give the resource another name'
    throw new Error(`The Secret ${name} has another owner; ${advice}`)
  }
  const filesOf = method === 'password' ? passwordFiles : certificateFiles
  const data = secretData({ ...(await filesOf(home, resource, secret)), 'ca.crt': home.ca })
  const { labels, annotations } = secret?.metadata ?? {}
  const has = (wanted: object = {}, present: KubeObject['data'] = {}): boolean =>
    Object.entries(wanted).every(([key, value]) => present[key] === value)
  if (has(data, secret?.data) && has(extra.labels, labels) && has(extra.annotations, annotations))
    return result
  const metadata = {
    ...(secret?.metadata ?? { name, ownerReferences: [referenceTo(object)] }),
    labels: { ...labels, ...extra.labels },
    annotations: { ...annotations, ...extra.annotations },
  }
  const next = { ...SECRET, metadata, data }
  await refuseMistakes(home.kube, resource, secretText(next, 'password'))
  await home.kube.save(next)
  return result
}
