// Bucket ownership. `cluster.json` records which cluster writes to the bucket, and in which life.
// A life lasts from the cluster's creation, or from a restore, until the next restore. A new life
// fences the brokers of the old one.
//
// The object is written create-only, so two clusters cannot share a prefix. Creating it a second
// time tests whether the store honours conditional writes before any data depends on them.
//
// It also names the master key of an encrypted bucket. A process without that key stops here,
// before it can write plaintext or delete objects. encryption/closure.ts explains `closure`.
//
//   absent ──create──▶ claimed       another cluster or life ──▶ refused
import { crc32c } from '../../base/crc32c.ts'
import { hex } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import { MissingKeyError } from '../../encryption/keyring.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Closure, ObjectStore } from '../../ports/object-store.ts'
import { coverageOf } from '../encryption/coverage.ts'
import { CLUSTER_KEY } from '../keys.ts'
import { listUnordered } from './bulk-operations.ts'

/** The content of `cluster.json`. */
export interface BucketOwner {
  readonly clusterId: string
  /** The life id: 32 random hex digits, generated at creation and at each restore. */
  readonly life: string
  /** The number of times the cluster has been restored. It orders lives. */
  readonly generation: number
  /** The master key of new objects. Null if encryption was turned off, absent if never on. */
  readonly keyId?: string | null
  /** Absent while the bucket is open. */
  readonly closure?: Exclude<Closure, 'open'>
}

/** The local cluster's identity. `life` is null until the life id is created or read. */
export interface LocalLife {
  readonly clusterId: string
  readonly life: string | null
  readonly generation: number
}

/** Format 2 adds `keyId`, and 3 `closure`. A bucket has the lowest format that it needs. */
const FORMAT = 3
const SWAPS_MAX = 8

/** The property of the metadata with the active master key of each broker process. */
export const KEYS_PROPERTY = 'tier.keys'

/** Parses that property. It goes by incarnation, so a restart or a rollback voids an entry. */
export const brokerKeys = (text?: string | null): Partial<Record<string, string>> =>
  JSON.parse(text ?? '{}') as Record<string, string>

/** Returns the later of two states. */
export const laterClosure = (a: Closure, b: Closure = 'open'): Closure =>
  a === 'closed' || b === 'open' ? a : b

/** Generates a life id. */
export const newLifeId = (crypto: Crypto): string => hex(crypto.randomBytes(16))

/** Encodes `cluster.json`. */
export function encodeOwner(owner: BucketOwner): Uint8Array {
  const { clusterId, life, generation, keyId, closure } = owner
  const check = checksumOf(owner)
  const fields = {
    format: closure !== undefined ? FORMAT : keyId === undefined ? 1 : 2,
    clusterId,
    life,
    generation,
    keyId,
    closure,
    check,
  }
  return new TextEncoder().encode(`${JSON.stringify(fields, null, 2)}\n`)
}

/** CRC-32C of the owner's fields, in hex. It detects bit flips that leave the JSON valid. */
function checksumOf({ clusterId, life, generation, keyId, closure }: BucketOwner): string {
  const fields = [clusterId, life, generation, keyId, closure].filter((one) => one !== undefined)
  const text = fields.map(String).join(' ')
  return crc32c(new TextEncoder().encode(text)).toString(16).padStart(8, '0')
}

/** Decodes `cluster.json`. Throws `corrupt` if invalid, and `refused` if the format is too new. */
export function decodeOwner(url: string, bytes: Uint8Array): BucketOwner {
  let value: unknown
  try {
    value = JSON.parse(new TextDecoder().decode(bytes))
  } catch (cause) {
    throw new OperatingError('corrupt', `Cannot use ${url}: its ${CLUSTER_KEY} is not JSON`, cause)
  }
  const fields = (value ?? {}) as Record<string, unknown>
  const { format, clusterId, life, generation, keyId, closure, check } = fields
  if (typeof format === 'number' && format > FORMAT) {
    throw new OperatingError(
      'refused',
      `Cannot use ${url}: it has format ${format}, this version reads up to ${FORMAT}; use the ` +
        'newer Stratalog that wrote it',
    )
  }
  const hasAllFields =
    typeof clusterId === 'string' && typeof life === 'string' && typeof generation === 'number'
  if (!hasAllFields) {
    throw new OperatingError('corrupt', `Cannot use ${url}: its ${CLUSTER_KEY} lacks a field`)
  }
  const hasKeyId = keyId === null || typeof keyId === 'string'
  const owner: BucketOwner = {
    clusterId,
    life,
    generation,
    ...(hasKeyId && { keyId }),
    ...((closure === 'closing' || closure === 'closed') && { closure }),
  }
  if (check !== checksumOf(owner)) {
    throw new OperatingError('corrupt', `Cannot use ${url}: its ${CLUSTER_KEY} fails its check`)
  }
  return owner
}

/** Decodes the `cluster.json` of `store`. Throws MissingKeyError if the store lacks its key. */
function ownerOf({ traits }: ObjectStore, bytes: Uint8Array): BucketOwner {
  const owner = decodeOwner(traits.url, bytes)
  const { keyId = null } = owner
  if (keyId === null || traits.encryption?.keyIds.includes(keyId) === true) return owner
  throw new MissingKeyError(traits.url, keyId)
}

/** Returns the `keyId` that a claim through `store` records. */
function claimedKey(
  { traits }: ObjectStore,
  before: BucketOwner | null,
): Pick<BucketOwner, 'keyId'> {
  const keyId = traits.encryption?.activeKeyId ?? null
  return keyId === null && before?.keyId === undefined ? {} : { keyId }
}

/** Returns the state of a bucket without `cluster.json`. It may have lost just that object. */
async function firstClosure(store: ObjectStore, closes: boolean): Promise<BucketOwner['closure']> {
  const { closure = 'open', activeKeyId = null } = store.traits.encryption ?? {}
  if (closure !== 'open') return closure
  if (!closes || activeKeyId === null) return undefined
  for await (const { key } of listUnordered(store, ''))
    if (['whole', 'ranges'].includes(coverageOf(key))) return undefined
  return 'closed'
}

/** Raises the state of a claimed bucket to at least `closure`, and returns its state. */
export async function raiseClosure(
  store: ObjectStore,
  closure: Exclude<Closure, 'open'>,
): Promise<Closure> {
  for (let attempt = 0; attempt < SWAPS_MAX; attempt++) {
    const found = await store.get(CLUSTER_KEY)
    if (found === null) break
    const owner = ownerOf(store, found.bytes)
    if (owner.closure === closure || owner.closure === 'closed') return owner.closure
    const next = encodeOwner({ ...owner, ...claimedKey(store, owner), closure })
    await store.put(CLUSTER_KEY, next, { condition: { kind: 'match', token: found.token } })
  }
  const text = `Cannot close ${store.traits.url}: its ${CLUSTER_KEY} is missing or keeps changing`
  throw new OperatingError('retry', text)
}

/** Reads the bucket's owner. Returns null if the bucket is unclaimed. Throws MissingKeyError. */
export async function readOwner(store: ObjectStore): Promise<BucketOwner | null> {
  const found = await store.get(CLUSTER_KEY)
  return found === null ? null : ownerOf(store, found.bytes)
}

/**
 * Claims the bucket, or confirms an existing claim, and returns the owner. A bucket of an earlier
 * life of the same cluster is taken over. Throws `refused` if the bucket has any other owner
 * or the store ignores conditional writes. With `closes`, an encrypting store closes a new bucket.
 */
export async function claimBucket(
  store: ObjectStore,
  crypto: Crypto,
  local: LocalLife,
  { closes = false }: { readonly closes?: boolean } = {},
): Promise<BucketOwner> {
  const { clusterId, generation } = local
  const life = local.life ?? newLifeId(crypto)
  const absent = { condition: { kind: 'absent' } } as const
  const object = await store.get(CLUSTER_KEY)
  let owner = object === null ? null : ownerOf(store, object.bytes)
  const key = claimedKey(store, owner)
  const closure = owner === null ? await firstClosure(store, closes) : owner.closure
  const fresh = { clusterId, life, generation, ...key, ...(closure && { closure }) }
  if (object === null) await store.put(CLUSTER_KEY, encodeOwner(fresh), absent)
  else if (owner !== null && (isEarlier(owner, local) || owner.keyId !== key.keyId)) {
    const next = isEarlier(owner, local) ? fresh : { ...owner, ...key }
    checkOwner(store.traits.url, next, local)
    const condition = { kind: 'match', token: object.token } as const
    await store.put(CLUSTER_KEY, encodeOwner(next), { condition })
    owner = null
  }
  const found = owner ?? (await readOwner(store))
  if (found === null) {
    throw new OperatingError(
      'retry',
      `Cannot archive to ${store.traits.url} yet: ${CLUSTER_KEY} is missing after it was written`,
    )
  }
  checkOwner(store.traits.url, found, local)
  // The object exists, so this put must fail. Otherwise writers could overwrite each other.
  const probe = await store.put(CLUSTER_KEY, encodeOwner(found), absent)
  if (probe.outcome === 'ok') {
    throw new OperatingError(
      'refused',
      `Cannot archive to ${store.traits.url}: the store ignores conditions of writes, so two ` +
        'writers could overwrite each other; use a store or a version of it that honours them',
    )
  }
  return found
}

/** Whether the bucket belongs to an earlier life of the same cluster. */
const isEarlier = (owner: BucketOwner, local: LocalLife): boolean =>
  owner.clusterId === local.clusterId && local.life !== null && owner.generation < local.generation

/** The bucket belongs to another cluster, or to another life of this one. */
export class ForeignBucketError extends OperatingError {}

/** Throws `refused` unless `owner` matches the local cluster and life. */
export function checkOwner(url: string, owner: BucketOwner, local: LocalLife): void {
  if (owner.clusterId !== local.clusterId) {
    throw new ForeignBucketError(
      'refused',
      `Cannot use ${url}: it belongs to cluster ${owner.clusterId}, not to ${local.clusterId}; ` +
        'give --store another bucket or prefix, or bring that cluster back with ' +
        `"stratalog tier restore --store ${url} --data-dir DIR", or on blank disks with the ` +
        `setting cluster.restore=${owner.generation + 1}`,
    )
  }
  if (local.life !== null && owner.life !== local.life) {
    throw new ForeignBucketError(
      'refused',
      `Cannot archive to ${url}: cluster ${local.clusterId} was restored from it elsewhere and ` +
        'now runs there; stop this one, or give it another bucket',
    )
  }
}

/**
 * Starts a new life of the bucket's cluster, which fences the old one. It is safe to repeat. With
 * `generation`, it throws `refused` unless the new life gets that one.
 */
export async function takeOver(
  store: ObjectStore,
  crypto: Crypto,
  life: string = newLifeId(crypto),
  generation?: number,
): Promise<BucketOwner> {
  const found = await store.get(CLUSTER_KEY)
  if (found === null) {
    throw new OperatingError(
      'absent',
      `Cannot restore from ${store.traits.url}: it has no ${CLUSTER_KEY} and is not an archive; ` +
        'check bucket and prefix',
    )
  }
  const before = ownerOf(store, found.bytes)
  if (before.life === life) return before
  const owner = { ...before, life, generation: before.generation + 1 }
  if (owner.generation !== (generation ?? owner.generation)) {
    const text = `Cannot restore from ${store.traits.url}: another restore has come first`
    throw new OperatingError('refused', text)
  }
  const condition = { kind: 'match', token: found.token } as const
  const result = await store.put(CLUSTER_KEY, encodeOwner(owner), { condition })
  if (result.outcome === 'ok') return owner
  // The put may have succeeded although its response was lost.
  const current = await readOwner(store)
  if (current?.life === owner.life) return owner
  throw new OperatingError(
    'retry',
    `Cannot restore from ${store.traits.url}: another restore is in progress`,
  )
}
