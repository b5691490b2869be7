// Writes one of the chart's objects with server-side apply, so the fields of other writers stay.
//
// Kubernetes removes a field that the spec has dropped only if no other manager owns it. The
// operator therefore first inherits the fields of those who wrote the whole object before it: Helm,
// an older operator, or the tool that restored a backup.
import { isRecord } from '../../../src/manage/apply/resource.ts'
import { ApiError, MANAGER, type Kube, type KubeObject, type Ownership } from '../kube.ts'

/** The manager of the operator's other writes, which Kubernetes takes from the user agent. */
const UPDATER = 'stratalog'

const isOwn = ({ manager }: Ownership): boolean => manager === MANAGER
const isPredecessor = (entry: Ownership): boolean =>
  !isOwn(entry) &&
  (entry.manager === UPDATER ||
    entry.fieldsV1['f:metadata']?.['f:labels']?.['f:app.kubernetes.io/instance'] !== undefined)

function union(a: unknown, b: unknown): unknown {
  if (!isRecord(a) || !isRecord(b)) return a ?? b
  return Object.fromEntries(Object.keys({ ...a, ...b }).map((key) => [key, union(a[key], b[key])]))
}

/** Returns the fields that the operator owns. It loses each one that another writer changes. */
export const ownFieldsOf = (live: KubeObject | undefined): unknown =>
  live?.metadata.managedFields?.find(isOwn)?.fieldsV1

async function applyOver(kube: Kube, wanted: KubeObject, live: KubeObject): Promise<KubeObject> {
  const { managedFields: all = [], uid = '' } = live.metadata
  const former = all.filter(isPredecessor)
  if (former.length > 0) {
    const fieldsV1 = former.map((one) => one.fieldsV1).reduce(union, ownFieldsOf(live))
    const own = { ...former[0], manager: MANAGER, operation: 'Apply', fieldsV1 }
    const others = all.filter((one) => !isOwn(one) && !isPredecessor(one))
    await kube.patch(live, {}, { managedFields: [own, ...others] })
  }
  return kube.apply({ ...wanted, metadata: { ...wanted.metadata, uid } })
}

/** Returns the stored object. Without `live`, it fails if another object has the name. */
export async function write(
  kube: Kube,
  wanted: KubeObject,
  live: KubeObject | undefined,
): Promise<KubeObject> {
  if (live === undefined) return applyOver(kube, wanted, await kube.save(wanted))
  return applyOver(kube, wanted, live).catch(async (error: unknown) => {
    const { spec } = wanted
    if (!(error instanceof ApiError) || error.status !== 422 || !spec) throw error
    // Another writer's field excludes an own one, as minAvailable does with maxUnavailable. If the
    // wanted spec itself is invalid, this fails too.
    return applyOver(kube, wanted, await kube.save({ ...live, spec }))
  })
}
