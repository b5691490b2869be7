// Records in the metadata how far each bucket refuses plaintext. A writer of the bucket cannot
// change that record. tier/encryption/closure.ts has the states. Each broker also records its
// active key, for `key apply`.
//
// An open bucket may hold plaintext requests that a gateway acknowledged before encryption began.
// Once its intake has been empty under a key, none is left, and the intake refuses plaintext.
import { allowsHistory } from '../../cluster/decide/features.ts'
import type { Settings } from '../../config/settings.ts'
import type { ObjectStore, RecordedClosure } from '../../ports/object-store.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { hasObjects } from '../../tier/bucket/bulk-operations.ts'
import { KEYS_PROPERTY, brokerKeys, raiseClosure, readOwner } from '../../tier/bucket/claim.ts'
import { INTAKE_PREFIX } from '../../tier/intake/intake-keys.ts'
import { updateProperty, type TierMember } from './membership.ts'

const CLOSURES_PROPERTY = 'tier.closures'

interface Deps {
  readonly member: TierMember
  readonly telemetry: Telemetry
  readonly settings: Settings
}

interface Bucket {
  readonly name: string
  readonly store: ObjectStore
}

const idOf = ({ name, store }: Bucket): string => `${name} ${store.traits.url}`
const parse = (text: string | null | undefined): Partial<Record<string, RecordedClosure>> =>
  JSON.parse(text ?? '{}') as Record<string, RecordedClosure>

/** Makes a store obey the record. Call it before the store's first use. */
export function obeyClosure(member: TierMember, bucket: Bucket): void {
  const { encryption } = bucket.store.traits
  if (encryption === undefined) return
  encryption.recorded = () =>
    parse(member.image().property(CLOSURES_PROPERTY))[idOf(bucket)] ?? 'open'
}

/** Updates the record of a claimed bucket, and closes the bucket again if it was reopened. */
export async function recordClosure(
  { member, telemetry, settings }: Deps,
  bucket: Bucket,
): Promise<void> {
  const { name, store } = bucket
  const { encryption } = store.traits
  if (encryption === undefined) return
  const wasClosed = encryption.closure === 'closed'
  const image = member.image()
  const isAllowed = allowsHistory(image, settings.broker.finalizesFeatures)
  const isHeldBack = image.isAlone && !isAllowed
  // A single broker may have begun the record before it was held back, and must then maintain it.
  const hasBegun = isHeldBack && image.property(KEYS_PROPERTY) !== undefined
  // An older broker would not maintain the record. It refuses a closed bucket by itself.
  if (!wasClosed && !isAllowed && !hasBegun) return
  const owner = await readOwner(store)
  if (owner === null) return
  if (wasClosed && owner.closure !== 'closed') {
    telemetry.log('error', 'closed bucket was reopened', { store: name })
    await raiseClosure(store, 'closed')
  }
  const encrypts = encryption.activeKeyId !== null
  const isOpen = typeof owner.keyId === 'string' && encryption.recorded() === 'open'
  const mayDrain = encrypts && isOpen && !isHeldBack
  const isDrained = mayDrain && !(await hasObjects(store, INTAKE_PREFIX))
  await updateProperty(member, CLOSURES_PROPERTY, (text) => {
    const all = parse(text)
    let state = all[idOf(bucket)] ?? 'open'
    if (state === 'closed' || encryption.closure === 'closed') state = 'closed'
    else if (isDrained) state = 'drained'
    // The operator has turned encryption off, so gateways may work without a key again.
    else if (!encrypts && typeof owner.keyId !== 'string') state = 'open'
    return JSON.stringify({ ...all, [idOf(bucket)]: state })
  })
  await updateProperty(member, KEYS_PROPERTY, (text) => {
    // `key apply` cannot see the setting, but it refuses a broker without a key.
    if (isHeldBack) return text && '{}'
    const keys = brokerKeys(text)
    if (member.incarnation in keys) return text
    // If this image lags and drops a newer entry, its broker adds it again at the next poll.
    const kept = member
      .image()
      .brokers()
      .map(({ incarnation: id }) => [id, keys[id]] as const)
    return JSON.stringify({
      ...Object.fromEntries(kept),
      [member.incarnation]: encryption.keyIds[0],
    })
  })
}
