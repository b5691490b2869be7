// Keeps a cluster's Kubernetes objects equal to the chart's. `helm template` renders them, so the
// chart is the only description of a pod, and a release that is adopted needs no restart.
//
// The API server adds defaults to what it stores, and other controllers add fields. An object
// therefore counts as applied while the operator still owns all fields of its last write.
import { GROUP } from '../../../src/manage/apply/kinds.ts'
import { ApiError, bytesOf, core, isOwnedBy, orAbsent, referenceTo } from '../kube.ts'
import type { KubeObject, Type } from '../kube.ts'
import { render } from './chart.ts'
import type { Shape } from './decide.ts'
import { ownFieldsOf, write } from './fields.ts'
import {
  BROKERS_MIN,
  OWN_FIELDS,
  secretsOf,
  selectorOf,
  type Context,
  type Stratalog,
} from './spec.ts'

/** The kinds that the operator takes from the chart, in order. It creates no roles. */
const TYPES: readonly Type[] = [
  ...['ServiceAccount', 'ConfigMap', 'Service'].map(core),
  { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' },
  { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget' },
  { apiVersion: 'apps/v1', kind: 'StatefulSet' },
  { apiVersion: 'apps/v1', kind: 'Deployment' },
  { apiVersion: 'monitoring.coreos.com/v1', kind: 'PodMonitor' },
  { apiVersion: 'monitoring.coreos.com/v1', kind: 'PrometheusRule' },
]
/** On the StatefulSet and its budget, the checksum of the first keys. On a pod, of later ones. */
const KEYS = `${GROUP}/keys`
/** Helm drops a default whose value is null. */
const NO_IDS = { runAsUser: null, runAsGroup: null, fsGroup: null }

interface Variable {
  readonly name: string
  readonly value?: string
}

interface Template {
  readonly spec: {
    readonly containers: readonly { env?: readonly Variable[] }[]
    readonly volumes?: readonly { name: string; secret?: { secretName: string } }[]
  }
}

/** One of the chart's objects, with the fields that the operator reads. */
export interface Managed extends KubeObject {
  readonly spec?: {
    readonly replicas?: number
    readonly maxUnavailable?: number
    readonly loadBalancerClass?: string
    readonly template?: Template
    readonly volumeClaimTemplates?: readonly {
      spec: { storageClassName?: string; resources: { requests: { storage: string } } }
    }[]
  }
  readonly status?: {
    readonly observedGeneration?: number
    readonly updateRevision?: string
    readonly replicas?: number
    readonly updatedReplicas?: number
    readonly unavailableReplicas?: number
  }
}

/** The objects that exist, by `Kind/name`. */
export type Live = ReadonlyMap<string, Managed>

/** One change of an object. */
export interface Write {
  /** Whether restarts must wait for it. Any other object fails alone. */
  readonly isVital: boolean
  readonly run: () => Promise<void>
}

const idOf = ({ kind, metadata }: KubeObject): string => `${kind}/${metadata.name}`
const isRollout = ({ metadata }: KubeObject): boolean =>
  metadata.labels?.['app.kubernetes.io/component'] === 'rollout'

/** Returns the brokers' StatefulSet. */
export const setOf = (live: Live, { metadata }: Stratalog): Managed | undefined =>
  live.get(`StatefulSet/${metadata.name}`)

/** Whether a gateway has an old template, or does not serve. */
export function areGatewaysRolling(live: Live, { metadata }: Stratalog): boolean {
  const gateways = live.get(`Deployment/${metadata.name}-gateway`)
  const {
    observedGeneration,
    replicas = 0,
    updatedReplicas = 0,
    unavailableReplicas = 0,
  } = gateways?.status ?? {}
  return (
    observedGeneration !== gateways?.metadata.generation ||
    updatedReplicas < replicas ||
    unavailableReplicas > 0
  )
}

/** Returns the shape that the objects have. */
export function shapeOf(live: Live, cluster: Stratalog): Shape | null {
  const pods = setOf(live, cluster)?.spec?.replicas
  const budget = live.get(`PodDisruptionBudget/${cluster.metadata.name}`)
  return pods === undefined ? null : { pods, allowsEvictions: budget?.spec?.maxUnavailable !== 0 }
}

/** Finds objects by the chart's labels, so another one with the same name is never replaced. */
export async function listObjects({ kube }: Context, cluster: Stratalog): Promise<Live> {
  const lists = TYPES.map((type) =>
    kube.list<Managed>(type, selectorOf(cluster), { withManagers: true }).catch(orAbsent),
  )
  const objects = (await Promise.all(lists)).flatMap((list) => list ?? [])
  return new Map(objects.map((object) => [idOf(object), object]))
}

/** Throws for a change that would separate the brokers from their data. */
export function checkContinuity(live: Live, cluster: Stratalog): void {
  const { template, volumeClaimTemplates = [] } = setOf(live, cluster)?.spec ?? {}
  if (template === undefined) return
  const { containers, volumes } = template.spec
  const { store, brokers } = cluster.spec
  const keep = (field: string, present = '', wanted = ''): void => {
    if (present !== wanted) throw new Error(`spec.${field} cannot change; set it to '${present}'`)
  }
  const url = containers[0]?.env?.find(({ name }) => name === 'STRATALOG_STORE_URL')?.value
  const secret = volumes?.find(({ name }) => name === 'secret')?.secret?.secretName
  const className = volumeClaimTemplates[0]?.spec.storageClassName
  keep('store', url?.split('?')[0], store.split('?')[0])
  keep('secret', secret, secretsOf(cluster)['broker-1'])
  keep('brokers.storage.className', className, brokers?.storage?.className)
}

function valuesOf({ settings }: Context, cluster: Stratalog, pods: number, marks: object): object {
  const { brokers, gateway, networkPolicy, platformUser, podSecurityContext } = cluster.spec
  const operator = {
    namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': settings.namespace } },
    podSelector: { matchLabels: { 'app.kubernetes.io/name': 'stratalog-operator' } },
  }
  const clients = [...(networkPolicy?.clients ?? [{ podSelector: {} }]), operator]
  return {
    ...Object.fromEntries(Object.entries(cluster.spec).filter(([key]) => !(key in OWN_FIELDS))),
    ...(platformUser === true && { podSecurityContext: { ...NO_IDS, ...podSecurityContext } }),
    clusterDomain: settings.clusterDomain,
    secret: secretsOf(cluster)['broker-1'],
    admin: { secret: secretsOf(cluster).admin },
    brokers: {
      ...brokers,
      count: Math.max(BROKERS_MIN, pods),
      podAnnotations: { ...brokers?.podAnnotations, ...marks },
    },
    gateway: { ...gateway, podAnnotations: { ...gateway?.podAnnotations, ...marks } },
    networkPolicy: { ...networkPolicy, clients },
  }
}

/** Server-side apply refuses a repeated name. The last counts, and may use the first. */
function withoutTwins(env: readonly Variable[]): Variable[] {
  const all = new Map<string, Variable>()
  for (const one of env) {
    const own = `$(${one.name})`
    const value = one.value?.split(own).join(all.get(one.name)?.value ?? own)
    // It keeps the first place, where later variables can use it, unless it uses others itself.
    if (one.value?.replaceAll(own, '').includes('$(')) all.delete(one.name)
    all.set(one.name, value === undefined ? one : { ...one, value })
  }
  return [...all.values()]
}

async function objectsOf(context: Context, name: string, values: object): Promise<Managed[]> {
  const all: Managed[] = await render(context, name, values)
  for (const container of all.flatMap(({ spec }) => spec?.template?.spec.containers ?? []))
    if (container.env) container.env = withoutTwins(container.env)
  return TYPES.flatMap(({ kind }) => all.filter((one) => one.kind === kind && !isRollout(one)))
}

const claimBytesOf = ({ spec }: Managed): number =>
  bytesOf(spec?.volumeClaimTemplates?.[0]?.spec.resources.requests.storage)

const signatureOf = (wanted: Managed, live: Managed | undefined): string =>
  JSON.stringify([wanted, live?.metadata.uid, ownFieldsOf(live)])

/** The objects of one cluster. */
export class Objects {
  readonly #context: Context
  readonly #written = new Map<string, string>()
  #rendered = { key: '', objects: [] as Managed[] }

  constructor(context: Context) {
    this.#context = context
  }

  /** Returns the writes that bring the objects to this shape. Throws if the chart refuses. */
  async writes(cluster: Stratalog, live: Live, shape: Shape, checksum: string): Promise<Write[]> {
    const { kube } = this.#context
    const { name } = cluster.metadata
    const [set, budget] = [`StatefulSet/${name}`, `PodDisruptionBudget/${name}`]
    const first = (live.get(set) ?? live.get(budget))?.metadata.annotations?.[KEYS] ?? checksum
    const marks = checksum === first ? {} : { [KEYS]: checksum }
    const values = valuesOf(this.#context, cluster, shape.pods, marks)
    const key = JSON.stringify(values)
    if (key !== this.#rendered.key)
      this.#rendered = { key, objects: await objectsOf(this.#context, name, values) }
    const wanted = this.#rendered.objects.map((one): Managed => {
      const metadata = { ...one.metadata, ownerReferences: [referenceTo(cluster)] }
      if (idOf(one) === set || idOf(one) === budget)
        metadata.annotations = { ...metadata.annotations, [KEYS]: first }
      const isClosed = idOf(one) === budget && !shape.allowsEvictions
      return { ...one, metadata, ...(isClosed && { spec: { ...one.spec, maxUnavailable: 0 } }) }
    })
    const ids = new Set(wanted.map(idOf))
    const deletions = [...live.values()]
      .filter((one) => !ids.has(idOf(one)) && one.metadata.deletionTimestamp === undefined)
      .filter((one) => isOwnedBy(one, cluster) || isRollout(one))
      .map((one) => ({ isVital: isRollout(one), run: () => kube.delete(one) }))
    const saves = wanted
      .filter((one) => this.#written.get(idOf(one)) !== signatureOf(one, live.get(idOf(one))))
      .map((one) => ({
        isVital:
          [name, `${name}-scripts`].includes(one.metadata.name) &&
          !one.apiVersion.startsWith('monitoring'),
        run: () => this.#save(cluster, one, live.get(idOf(one))),
      }))
    return [...deletions, ...saves]
  }

  async #save(cluster: Stratalog, wanted: Managed, live: Managed | undefined): Promise<void> {
    const { kube } = this.#context
    if (live?.metadata.deletionTimestamp !== undefined)
      throw new ApiError(409, `${idOf(live)} is being deleted`)
    const object = structuredClone(wanted)
    const { volumeClaimTemplates, loadBalancerClass, replicas } = live?.spec ?? {}
    // Kubernetes refuses to change these.
    if (live) Object.assign(object.spec ?? {}, { volumeClaimTemplates, loadBalancerClass })
    if (
      live &&
      cluster.spec.brokers?.storage?.size &&
      claimBytesOf(live) !== claimBytesOf(wanted)
    ) {
      // Only a new StatefulSet gives new claims the new size. It adopts the running pods. The
      // write proves that Kubernetes accepts its template, and adds no broker yet.
      Object.assign(object.spec ?? {}, { replicas })
      await write(kube, object, live)
      return kube.delete(live, { propagationPolicy: 'Orphan' })
    }
    this.#written.set(idOf(wanted), signatureOf(wanted, await write(kube, object, live)))
  }
}
