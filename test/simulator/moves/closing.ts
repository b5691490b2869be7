// Runs `key apply` beside a working cluster, and then adds plaintext as a writer without a key.
// INV-97: a closed bucket needs only the active key, stays closed, and no plaintext in it counts.
import { must } from '../../../src/base/assert.ts'
import { applyKey } from '../../../src/cli/commands/security/keys/apply.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { NAMED_PRODUCER_ID_MIN } from '../../../src/record/named-producers.ts'
import { decodeOwner, encodeOwner, type BucketOwner } from '../../../src/tier/bucket/claim.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { scanKeyUsage } from '../../../src/tier/encryption/key-usage.ts'
import { Inbox } from '../../../src/tier/intake/inbox.ts'
import { INTAKE_PREFIX } from '../../../src/tier/intake/intake-keys.ts'
import { CLUSTER_KEY } from '../../../src/tier/keys.ts'
import { withGet } from '../../../src/tier/store/with-get.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { Violation } from '../../support/violation.ts'
import { keyringOf } from '../../tier/encryption/keys.ts'
import { encodeBatch } from '../records.ts'
import type { MoveFixture } from './fixture.ts'

const KILLED = new Error('The command was killed')
/** An encrypted object that the brokers leave alone. */
const WRITTEN_KEY = 'rejected/of-a-gateway'

/** Decodes a bucket's `cluster.json`. */
export const ownerOf = (bucket: SimBucket): BucketOwner =>
  decodeOwner('', must(bucket.peek(CLUSTER_KEY), 'The bucket is claimed'))

/** Writes a request to the intake of `orders`, as a gateway without a key does. */
export async function putPlaintext(
  site: MoveFixture,
  bucket: SimBucket,
  value: string,
): Promise<void> {
  const { clock } = site.cluster
  const producerId = NAMED_PRODUCER_ID_MIN + Math.floor(site.crypto.random() * 1e9)
  const producer = { producerId, producerEpoch: 0, baseSequence: 0 }
  const bytes = encodeBatch([{ key: value, value }], clock.wallMs(), producer)
  const inbox = new Inbox({ store: bucket.connect(), clock, crypto: site.crypto })
  await inbox.put(site.topic('orders').ref.topicId, [{ partition: 0, bytes }])
}

/** Stops all brokers, and starts them with other keys. */
export async function restartWith(
  site: MoveFixture,
  keys: readonly number[],
  meanwhile?: () => Promise<unknown>,
): Promise<void> {
  await Promise.all(site.machines.map((machine) => machine.stop()))
  await meanwhile?.()
  site.keyring = keys.length > 0 ? keyringOf(...keys) : null
  await site.start()
  await site.cluster.sleep(15_000)
}

/** A connection whose process dies before its change number `changes`. */
function dying(bucket: SimBucket, changes: number): ObjectStore {
  const store = bucket.connect()
  let left = changes
  return {
    ...withGet(store, (...call) => store.get(...call)),
    put: (...call) => (--left < 0 ? Promise.reject(KILLED) : store.put(...call)),
    delete: (...call) => (--left < 0 ? Promise.reject(KILLED) : store.delete(...call)),
  }
}

/** Makes `key` the only key of all stores, in place. */
export async function close(site: MoveFixture, key: number): Promise<void> {
  const { cluster, crypto } = site
  const buckets = Object.values(site.stores)
  // This gateway has the new key, but misses the restart that activates it.
  const staged = site.keyring ? keyringOf(key - 1, key) : keyringOf(key)
  await restartWith(site, site.keyring ? [key, key - 1] : [key])
  const ports = { clock: cluster.clock, crypto, keyring: must(site.keyring, 'It has keys') }
  const apply = (store: ObjectStore) => applyKey({ ...ports, store }, { trustPlaintext: true })
  async function work(): Promise<void> {
    for (const untilMs = cluster.nowMs + 8_000; cluster.nowMs < untilMs;) {
      await site.write()
      await site.checkReads()
      await cluster.sleep(1_500)
    }
  }
  for (const bucket of buckets) {
    await apply(dying(bucket, crypto.random() * 25)).catch((error: unknown) => {
      if (error !== KILLED) throw error
    })
    await site.checkReads()
    await Promise.all([apply(bucket.connect()), apply(bucket.connect()), work()])
    const gateway = encryptedStore(bucket.connect(), staged, { followsBrokers: true })
    await gateway.put(WRITTEN_KEY, Uint8Array.of(1))
    await scanKeyUsage(bucket.connect(), (keyId, _, name) => {
      if (keyId !== ports.keyring.activeId) throw new Violation(`INV-97: ${name} has ${keyId}`)
    })
    await gateway.delete([WRITTEN_KEY])
  }
  await cluster.sleep(11_000)
  await reopen(site, key)
}

/** Gives each store a plaintext request and an open `cluster.json` while no broker runs. */
export async function reopen(site: MoveFixture, key: number): Promise<void> {
  const buckets = Object.values(site.stores)
  await restartWith(site, [key], async () => {
    for (const bucket of buckets) {
      const { clusterId, life, generation } = ownerOf(bucket)
      await bucket.connect().put(CLUSTER_KEY, encodeOwner({ clusterId, life, generation }))
      await putPlaintext(site, bucket, 'forged')
    }
  })
  await site.cluster.until(() => buckets.every((one) => one.keys(INTAKE_PREFIX).length === 0))
  if (buckets.some((bucket) => ownerOf(bucket).closure !== 'closed'))
    throw new Violation('INV-97: a bucket is open again')
  await site.checkReads()
}
