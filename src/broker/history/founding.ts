// Decides what a blank broker does about a bucket that already holds a cluster. It runs before the
// broker opens its directory, and only on the one that would found a new cluster. A refusal leaves
// all disks blank, so the operator can still restore.
//
//   another founder has a cluster ─────────────────────────────────▶ join it
//   no cluster.restore, and the bucket is unclaimed or unreachable ▶ found a new one
//   cluster.restore numbers the next life, and the last is silent ─▶ restore
//   anything else ─────────────────────────────────────────────────▶ refuse to start
import { OperatingError } from '../../base/errors.ts'
import { ClusterMember } from '../../cluster/member/cluster-member.ts'
import { sleep } from '../../flow/backoff.ts'
import { lazy } from '../../flow/lazy.ts'
import { twinOf } from '../../flow/twin-file.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { checkOwner, decodeOwner, type BucketOwner } from '../../tier/bucket/claim.ts'
import { encodeMark, readMark } from '../../tier/bucket/history-mark.ts'
import { CLUSTER_KEY, HISTORY_KEY } from '../../tier/keys.ts'
import { commandStore } from '../../tier/store/layers.ts'
import { RESTORED_FILE, RESTORING_FOLDER } from '../data-directory.ts'
import { memberOptions } from '../member-options.ts'
import type { BrokerOptions, BrokerPorts } from '../options.ts'
import type { RestorePorts } from '../tier/restore.ts'

const restoreCode = lazy(() => import('../tier/restore.ts'))

/** A bucket that is silent for this long does not hold up a new cluster. */
const BUCKET_WAIT_MS = 10_000
/** A running controller answers a challenge within 3 seconds. The rest covers an election. */
const SILENCE_MS = 15_000

/** The ports of `prepareFounding`. `store` is the main store, without retries. */
export type FoundingPorts = RestorePorts & Pick<BrokerPorts, 'network' | 'internalNetwork'>

/** Resolves once the broker may open its directory. Closes the store. Throws `refused`. */
export async function prepareFounding(given: FoundingPorts, options: BrokerOptions): Promise<void> {
  const store = commandStore(given.store, given.clock, () => given.crypto.random())
  const ports = { ...given, store }
  // The close below reports a failure.
  const stop = (): void => void store.close().catch(() => undefined)
  options.signal?.addEventListener('abort', stop)
  try {
    const names = await ports.disk.list('')
    const isBlank = !names.includes('meta.json') && !names.includes(twinOf('meta.json'))
    const isUnfinished = names.includes(`${RESTORING_FOLDER}/`) && !names.includes(RESTORED_FILE)
    if (options.settings.broker.restoreNumber > 0) {
      if (isUnfinished || (isBlank && (await wouldFound(ports, options))))
        await restore(ports, options)
    } else if (isBlank) {
      const owner = await ownerIfKnown(ports).finally(ports.clock.after(BUCKET_WAIT_MS, stop))
      if (owner !== null && (await wouldFound(ports, options))) throw occupied(store, owner)
    }
  } finally {
    options.signal?.removeEventListener('abort', stop)
    await store.close()
  }
}

/** It needs no master key. The running broker reports the failures of the store. */
async function ownerIfKnown({ store }: FoundingPorts): Promise<BucketOwner | null> {
  try {
    const found = await store.get(CLUSTER_KEY)
    return found && decodeOwner(store.traits.url, found.bytes)
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error
    return null
  }
}

const occupied = ({ traits }: ObjectStore, { clusterId, generation }: BucketOwner): Error =>
  new OperatingError(
    'refused',
    `Cannot found a cluster: ${traits.url} belongs to cluster ${clusterId}, and the disks are ` +
      'blank. Attach its disks, or use another bucket or prefix. If its disks are lost, set ' +
      `cluster.restore=${generation + 1}, which Terraform, Helm and the operator call restore`,
  )

async function wouldFound(ports: FoundingPorts, options: BrokerOptions): Promise<boolean> {
  const blank = { clusterId: '', member: null, saveMember: () => Promise.resolve() }
  const own = memberOptions(options, blank, ports.crypto)
  if (own.listed.length === 0) return true
  options.signal?.throwIfAborted()
  const network = ports.internalNetwork ?? ports.network
  const member = new ClusterMember({ ...ports, network }, own)
  const interrupt = (): void => member.interrupt()
  options.signal?.addEventListener('abort', interrupt)
  try {
    return await member.wouldFound()
  } finally {
    options.signal?.removeEventListener('abort', interrupt)
    await member.close()
  }
}

async function restore(ports: FoundingPorts, { settings, signal }: BrokerOptions): Promise<void> {
  const { store, telemetry } = ports
  const { restoreNumber, clusterId, peers, nodeId, mirrors } = settings.broker
  const founders = new Set([nodeId, ...peers.map(({ id }) => id)]).size
  const permit = async (owner: BucketOwner): Promise<void> => {
    if (clusterId !== null)
      checkOwner(store.traits.url, owner, { clusterId, life: null, generation: 0 })
    if (owner.generation + 1 !== restoreNumber) throw occupied(store, owner)
    // Their topics would come back empty, and a running cluster would lose them to this one.
    if (mirrors.length > 0) {
      const remedy = 'remove store.mirrors until it is done, and read its warnings'
      throw new OperatingError('refused', `cluster.restore reads only the main store; ${remedy}`)
    }
    if (await isSilent(ports, signal)) return
    throw new OperatingError(
      'refused',
      `Cannot restore from ${store.traits.url}: cluster ${owner.clusterId} still runs and uses ` +
        'it; stop its brokers, or remove cluster.restore and use another bucket or prefix',
    )
  }
  telemetry.log('warn', 'restoring the cluster', { store: store.traits.url })
  const warn = (about: string): void => telemetry.log('warn', 'restore warning', { about })
  const { restoreCluster } = await restoreCode()
  const restored = await restoreCluster(ports, settings, warn, {}, { founders, permit })
  telemetry.log('warn', 'restored the cluster', { ...restored })
}

/** Challenges the bucket's mark, as history.ts does. A running cluster then replaces it. */
async function isSilent(ports: FoundingPorts, signal?: AbortSignal): Promise<boolean> {
  const { store, crypto, clock } = ports
  const token = (await store.get(HISTORY_KEY))?.token
  const mark = await readMark(store, crypto)
  if (token !== undefined && mark !== null) {
    const challenge = encodeMark(crypto, { ...mark, isChallenged: true })
    await store.put(HISTORY_KEY, challenge, { condition: { kind: 'match', token } })
  }
  await sleep(clock, SILENCE_MS, signal)
  const later = await readMark(store, crypto)
  return later === null || (later.isChallenged && later.sequence === mark?.sequence)
}
