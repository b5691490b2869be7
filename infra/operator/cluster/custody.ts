// Guards a cluster's volumes when its resource is deleted, or comes back from a backup.
//
// A backup keeps annotations, but each restored object gets a new uid. An annotation with the
// object's own uid therefore tells the original from a copy. Claims have no owner, because
// Kubernetes would delete a restored claim whose owner's uid is gone.
import { GROUP } from '../../../src/manage/apply/kinds.ts'
import { isOwnedBy, orAbsent, orNone, type Kube, type KubeObject } from '../kube.ts'
import { holdRights, isHeld, setFinalizer } from '../resources/finalizers.ts'
import { creatorOf, SECRET } from './keys.ts'
import { hasStarted, observeMembers, STARTED, type Placed } from './members.ts'
import { listObjects, setOf } from './objects.ts'
import { countOf, secretsOf, STRATALOG, type Context, type Stratalog } from './spec.ts'

/**
 * The value of `spec.restore` that the brokers have had, or 0. It is on their Secret too, because
 * git makes the resource anew.
 */
const RESTORED = `${GROUP}/restore-number`

const numberOf = (object: KubeObject | null): number =>
  Number(object?.metadata.annotations?.[RESTORED] ?? 0)
const isRestoring = (cluster: Stratalog, record: KubeObject | null = cluster): boolean =>
  (cluster.spec.restore ?? 0) > numberOf(record)
const hasServed = (keys: KubeObject | null): boolean =>
  keys?.metadata.annotations?.[RESTORED] !== undefined
const keysOf = (kube: Kube, cluster: Stratalog): Promise<KubeObject | null> =>
  kube.get(SECRET, secretsOf(cluster)['broker-1'])

/** Returns the number of a cluster's last restore, also once the spec has dropped it. */
export const restoresOf = (cluster: Stratalog): number => cluster.spec.restore || numberOf(cluster)

/** Whether this resource, or the one that it is a copy of, has had brokers. */
export const hasPast = ({ metadata, spec, status }: Stratalog): boolean =>
  Boolean(spec.restore) || (metadata.annotations?.[STARTED] ?? status?.['spread']) !== undefined

async function markKeys(kube: Kube, cluster: Stratalog): Promise<void> {
  const keys = await keysOf(kube, cluster)
  if (keys === null || (hasServed(keys) && !isRestoring(cluster, keys))) return
  const annotations = { ...keys.metadata.annotations, [RESTORED]: String(restoresOf(cluster)) }
  await kube.save({ ...keys, metadata: { ...keys.metadata, annotations } })
}

/** Marks the resource, the keys and the claims that are in use, and follows the deletion policy. */
export async function keepCustody(
  context: Context,
  cluster: Stratalog,
  set: KubeObject | undefined,
  members: readonly Placed[],
): Promise<void> {
  const { kube } = context
  // A resource that has failed to adopt a cluster must not take its volumes along.
  if (hasStarted(cluster) || (set && isOwnedBy(set, cluster))) {
    const deletes = cluster.spec.deletionPolicy === 'Delete'
    const { uid } = cluster.metadata
    const annotations = { [STARTED]: uid, [RESTORED]: cluster.spec.restore?.toString() }
    if (deletes && !isHeld(cluster)) await holdRights(context, true)
    const isMarked = hasStarted(cluster) && restoresOf(cluster) === numberOf(cluster)
    const marked = isMarked ? cluster : await kube.patch(cluster, {}, { annotations })
    await setFinalizer(kube, marked, deletes)
    if (members.some(({ state }) => state === 'ready')) await markKeys(kube, cluster)
  }
  for (const { claim, state } of members) {
    if (claim === undefined) continue
    // Release 0.3.0 made the resource an owner.
    const { ownerReferences: owners = [], uid } = claim.metadata
    const ownerReferences = owners.filter(({ kind }) => kind !== STRATALOG.kind)
    const starts = (state === 'ready' || state === 'serving') && !hasStarted(claim)
    if (starts || ownerReferences.length < owners.length)
      await kube.patch(
        claim,
        {},
        { ownerReferences, ...(starts && { annotations: { [STARTED]: uid } }) },
      )
  }
}

/**
 * Throws while a cluster that has run before lacks a claim. Call it before the StatefulSet is
 * created, because that fills each gap with an empty claim, which a restore then skips.
 */
export async function demandClaims(
  kube: Kube,
  cluster: Stratalog,
  members: readonly Placed[],
): Promise<void> {
  const { name, uid } = cluster.metadata
  if (hasStarted(cluster)) return
  const keys = await keysOf(kube, cluster)
  const isNew = !hasPast(cluster) && !hasServed(keys) && (creatorOf(keys) ?? uid) === uid
  if (members.length === 0 && (isNew || (isRestoring(cluster) && isRestoring(cluster, keys))))
    return
  const length = Math.max(countOf(cluster), ...members.map(({ id }) => id))
  const missing = Array.from({ length }, (_, at) => at + 1)
    .filter((id) => !members.some((one) => one.id === id && !/none|deleting/.test(one.volume)))
    .map((id) => `data-${name}-${id}`)
  if (missing.length === 0) return
  throw new Error(
    `This cluster has run before, and lacks the claims ${missing.join(', ')}. Restore them, or ` +
      'delete its other claims and raise spec.restore, which keeps only what the bucket has. ' +
      'To start these brokers empty, run ' +
      `'kubectl annotate -n ${kube.namespace} --overwrite stratalog/${name} ${STARTED}=${uid}'`,
  )
}

/** Deletes the claims of a deleted resource if its last spec says so, and lets the resource go. */
export async function release(context: Context, cluster: Stratalog): Promise<void> {
  const { kube } = context
  const { finalizers = [] } = cluster.metadata
  if (!isHeld(cluster)) return
  const deleteClaims = async (): Promise<void> => {
    const set = setOf(await listObjects(context, cluster), cluster)
    // With --cascade=orphan the brokers go on.
    if (finalizers.includes('orphan') || (set && !isOwnedBy(set, cluster))) return
    for (const { claim } of await observeMembers(kube, cluster))
      if (claim) await kube.delete(claim).catch(orAbsent)
  }
  if (cluster.spec.deletionPolicy === 'Delete' && hasStarted(cluster))
    await deleteClaims().catch(orNone)
  await setFinalizer(kube, cluster, false)
}
