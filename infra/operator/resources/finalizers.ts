// Sets and removes finalizers. Only a resource that deletes its data has one. A deleted namespace
// takes the operator's Role with it, so the operator also holds the binding that lets it remove
// them: from before the first finalizer until after the last.
import { GROUP } from '../../../src/manage/apply/kinds.ts'
import type { Context } from '../cluster/spec.ts'
import { orAbsent, type Kube, type KubeObject } from '../kube.ts'

const FINALIZER = `${GROUP}/delete-data`
/** Strimzi's operator leaves this on each KafkaTopic, and is no longer there to remove it. */
const INHERITED = 'strimzi.io/topic-operator'
const BINDING = { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'RoleBinding' }

/** Whether an object's deletion has begun. */
export const isDeleted = ({ metadata }: KubeObject): boolean =>
  metadata.deletionTimestamp !== undefined

/** Whether an object's deletion would wait for the operator. */
export const isHeld = ({ metadata }: KubeObject): boolean =>
  metadata.finalizers?.includes(FINALIZER) === true

/** Also removes Strimzi's, so call it only for an object that this operator serves. */
export async function setFinalizer(
  kube: Kube,
  object: KubeObject,
  isWanted: boolean,
): Promise<void> {
  const { finalizers: all = [] } = object.metadata
  const finalizers = all.filter((one) => one !== INHERITED && (isWanted || one !== FINALIZER))
  if (isWanted && !isHeld(object) && !isDeleted(object)) finalizers.push(FINALIZER)
  if (finalizers.join() !== all.join()) await kube.patch(object, {}, { finalizers }).catch(orAbsent)
}

/** Holds or releases the binding. An operator for all namespaces has none. */
export async function holdRights({ kube, settings }: Context, isWanted: boolean): Promise<void> {
  const name = `stratalog-operator:${settings.namespace}:${settings.name}:finalizers`
  const binding = await kube.get(BINDING, name)
  if (binding !== null) await setFinalizer(kube, binding, isWanted)
}
