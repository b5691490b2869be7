// Observes the pod and the volume of each broker. Both are matched by name, never by the labels of
// the newest template.
import { GROUP } from '../../../src/manage/apply/kinds.ts'
import { isAnnotated } from '../../../src/manage/apply/resource.ts'
import { stateOf, type Pod } from '../../helm/stratalog/scripts/pod-state.ts'
import { bytesOf, core, Kube, type KubeObject } from '../kube.ts'
import type { Member } from './decide.ts'
import type { Managed } from './objects.ts'
import { selectorOf, type Stratalog } from './spec.ts'

/** A node may be registered again after a repair, with its disk. */
const NODE_GONE_MS = 300_000

/** On a cluster or a claim, the uid that it had when its brokers started. See custody.ts. */
export const STARTED = `${GROUP}/started`

/** False for a new object, and for a copy from a backup that is not in use yet. */
export const hasStarted = ({ metadata: { annotations, uid = '' } }: KubeObject): boolean =>
  annotations?.[STARTED] === uid

interface Progress {
  readonly conditions?: { reason?: string; message?: string; lastTransitionTime: string }[]
  readonly initContainerStatuses?: { state: { waiting?: { reason?: string } } }[]
  readonly containerStatuses?: Progress['initContainerStatuses']
}

type BrokerPod = KubeObject & Pod & { readonly status: Progress }

interface Claim extends KubeObject {
  readonly spec: { volumeName?: string; resources: { requests: { storage: string } } }
  readonly status: {
    phase?: string
    capacity?: { storage: string }
    conditions?: { type: string; status: string; lastTransitionTime: string }[]
  }
}

interface Term {
  readonly matchExpressions?: { key: string; operator: string; values?: string[] }[]
}

interface Volume extends KubeObject {
  readonly spec: { nodeAffinity?: { required?: { nodeSelectorTerms: Term[] } } }
}

/** A member with its objects. */
export interface Placed extends Member {
  readonly pod: BrokerPod | undefined
  readonly claim: Claim | undefined
}

const unschedulable = (status: Progress | undefined) =>
  status?.conditions?.find(({ reason }) => reason === 'Unschedulable')

function troubleOf(status: Progress | undefined): string | undefined {
  const containers = [
    ...(status?.initContainerStatuses ?? []),
    ...(status?.containerStatuses ?? []),
  ]
  const waiting = containers.map(({ state }) => state.waiting?.reason).find(Boolean)
  return unschedulable(status)?.message ?? waiting
}

/** Whether the volume is tied to one node that no longer exists. An empty zone does not count. */
async function isStranded({ api }: Kube, claim: Claim, pod?: BrokerPod): Promise<boolean> {
  const since = unschedulable(pod?.status)?.lastTransitionTime
  const { volumeName } = claim.spec
  if (!since || !volumeName || Date.now() - Date.parse(since) < NODE_GONE_MS) return false
  const cluster = new Kube(api, '')
  const volume = await cluster.get<Volume>(core('PersistentVolume'), volumeName)
  const [term, ...others] = volume?.spec.nodeAffinity?.required?.nodeSelectorTerms ?? []
  const pin = term?.matchExpressions?.find(
    ({ key, operator }) => operator === 'In' && /\/(hostname|node|nodename)$/.test(key),
  )
  if (pin === undefined || others.length > 0) return false
  return (await cluster.list(core('Node'), `${pin.key} in (${pin.values?.join()})`)).length === 0
}

/** Some drivers grow a file system only when it is mounted. A newer pod has had that chance. */
function needsMount(claim: Claim | undefined, { metadata }: BrokerPod): boolean {
  const pending = claim?.status.conditions?.find(({ type }) => type === 'FileSystemResizePending')
  if (pending?.status !== 'True') return false
  return !(Date.parse(metadata.creationTimestamp ?? '') > Date.parse(pending.lastTransitionTime))
}

async function volumeOf(
  kube: Kube,
  { claim, pod }: Pick<Placed, 'claim' | 'pod'>,
  size: string | undefined,
): Promise<Member['volume']> {
  if (claim === undefined) return 'none'
  const { metadata, spec, status } = claim
  if (metadata.deletionTimestamp !== undefined) return 'deleting'
  if (isAnnotated(metadata, `${GROUP}/replace`)) return 'lost'
  // A restored claim may be back before its volume or its node.
  if (status.phase === 'Lost' || (await isStranded(kube, claim, pod)))
    return hasStarted(claim) ? 'lost' : 'awaited'
  if (status.phase !== 'Bound' || bytesOf(status.capacity?.storage) >= bytesOf(size)) return 'fine'
  return bytesOf(spec.resources.requests.storage) < bytesOf(size) ? 'small' : 'growing'
}

/** Returns the members in the order of their ids. */
export async function observeMembers(
  kube: Kube,
  cluster: Stratalog,
  set?: Managed,
): Promise<Placed[]> {
  const byId = async <T extends KubeObject>(kind: string, prefix: string) => {
    const pattern = new RegExp(`^${prefix}${cluster.metadata.name}-([1-9]\\d*)$`)
    const all = await kube.list<T>(core(kind), selectorOf(cluster))
    return new Map(all.map((one) => [Number(pattern.exec(one.metadata.name)?.[1]), one]))
  }
  const pods = await byId<BrokerPod>('Pod', '')
  const claims = await byId<Claim>('PersistentVolumeClaim', 'data-')
  const expected = Array.from({ length: set?.spec?.replicas ?? 0 }, (_, at) => at + 1)
  const ids = [...new Set([...expected, ...pods.keys(), ...claims.keys()])].filter(Number.isInteger)
  const observe = async (id: number): Promise<Placed> => {
    const [pod, claim] = [pods.get(id), claims.get(id)]
    const revision = pod?.metadata.labels['controller-revision-hash']
    return {
      id,
      pod,
      claim,
      state: pod === undefined ? null : await stateOf(pod),
      trouble: troubleOf(pod?.status),
      isOutdated:
        pod !== undefined && (revision !== set?.status?.updateRevision || needsMount(claim, pod)),
      volume: await volumeOf(kube, { claim, pod }, cluster.spec.brokers?.storage?.size),
    }
  }
  return Promise.all(ids.sort((a, b) => a - b).map(observe))
}
