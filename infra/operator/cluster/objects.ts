// Keeps a cluster's Kubernetes objects equal to the chart's. `helm template` renders them, so the
// chart is the only description of a pod, and a release that is adopted needs no restart.
//
// The API server adds defaults to what it stores. An object therefore counts as applied while it
// still equals the server's response to the last write.
import { execFile } from 'node:child_process'
import { parseAllDocuments } from 'yaml'
import { GROUP } from '../../../src/cli/apply/kinds.ts'
import { core, isOwnedBy, orAbsent, referenceTo, type KubeObject, type Type } from '../kube.ts'
import type { Shape } from './decide.ts'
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
const HELM = { timeout: 120_000, maxBuffer: 16 * 1024 * 1024 }
/** On a StatefulSet, the checksum of its first keys. On a pod, that of later ones. */
const KEYS = `${GROUP}/keys`
/** The annotations that the last write has set, so that the next can remove them. */
const ANNOTATED = `${GROUP}/annotations`
const RESTARTED = 'kubectl.kubernetes.io/restartedAt'

interface Template {
  readonly metadata: { readonly annotations?: Readonly<Record<string, string>> }
  readonly spec: {
    readonly containers: readonly { readonly env?: readonly { name: string; value?: string }[] }[]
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
    readonly volumeClaimTemplates?: readonly { spec: { storageClassName?: string } }[]
  }
  readonly status?: {
    readonly observedGeneration?: number
    readonly updateRevision?: string
    readonly replicas?: number
    readonly updatedReplicas?: number
  }
}

/** The objects that exist, by `Kind/name`. */
export type Live = ReadonlyMap<string, Managed>

const idOf = ({ kind, metadata }: KubeObject): string => `${kind}/${metadata.name}`
const isRollout = ({ metadata }: KubeObject): boolean =>
  metadata.labels?.['app.kubernetes.io/component'] === 'rollout'

/** Returns the brokers' StatefulSet. */
export const setOf = (live: Live, { metadata }: Stratalog): Managed | undefined =>
  live.get(`StatefulSet/${metadata.name}`)

/** Returns the shape that the objects have. */
export function shapeOf(live: Live, cluster: Stratalog): Shape | null {
  const pods = setOf(live, cluster)?.spec?.replicas
  const budget = live.get(`PodDisruptionBudget/${cluster.metadata.name}`)
  return pods === undefined ? null : { pods, allowsEvictions: budget?.spec?.maxUnavailable !== 0 }
}

/** Finds objects by the chart's labels, so another one with the same name is never replaced. */
export async function listObjects({ kube }: Context, cluster: Stratalog): Promise<Live> {
  const lists = TYPES.map((type) => kube.list<Managed>(type, selectorOf(cluster)).catch(orAbsent))
  const objects = (await Promise.all(lists)).flatMap((list) => list ?? [])
  return new Map(objects.map((object) => [idOf(object), object]))
}

/** Throws for a change that would cut the brokers off from their data. */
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
  const { brokers, gateway, networkPolicy } = cluster.spec
  const operator = {
    namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': settings.namespace } },
    podSelector: { matchLabels: { 'app.kubernetes.io/name': 'stratalog-operator' } },
  }
  const clients = [...(networkPolicy?.clients ?? [{ podSelector: {} }]), operator]
  return {
    ...Object.fromEntries(Object.entries(cluster.spec).filter(([key]) => !(key in OWN_FIELDS))),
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

/** Helm needs more memory than the operator, so only one runs at a time. */
let rendering: Promise<unknown> = Promise.resolve()

async function render(
  { kube, settings }: Context,
  name: string,
  values: string,
): Promise<Managed[]> {
  const args = ['template', name, settings.chart, `--namespace=${kube.namespace}`, '--values=-']
  const run = (): Promise<string> =>
    new Promise((resolve, reject) => {
      const helm = execFile('helm', args, HELM, (error, out, err) => {
        const reason = err
          .replaceAll(/^Error: (execution error at \S+ )?|Use --debug.*/g, '')
          .trim()
        if (error === null) resolve(out)
        else reject(new Error(reason || error.message))
      })
      helm.stdin?.on('error', () => null).end(values)
    })
  const text = rendering.then(run, run)
  rendering = text
  // Kubernetes reads YAML 1.1, in which 0440 is octal.
  const all = parseAllDocuments(await text, { version: '1.1' }).map(
    (one) => one.toJS() as Managed | null,
  )
  return TYPES.flatMap(({ kind }) =>
    all.filter((one): one is Managed => one?.kind === kind),
  ).filter((one) => !isRollout(one))
}

/** Keeps what others have added to the metadata, and the mark of `kubectl rollout restart`. */
function merged(wanted: Managed, live: Managed | undefined, cluster: Stratalog): Managed {
  const { labels, annotations = {}, ownerReferences = [] } = live?.metadata ?? {}
  const former = annotations[ANNOTATED]?.split(',') ?? []
  const metadata = {
    ...live?.metadata,
    name: wanted.metadata.name,
    labels: { ...labels, ...wanted.metadata.labels },
    annotations: {
      ...Object.fromEntries(Object.entries(annotations).filter(([key]) => !former.includes(key))),
      ...wanted.metadata.annotations,
      [ANNOTATED]: Object.keys(wanted.metadata.annotations ?? {}).join(),
    },
    ownerReferences: live && isOwnedBy(live, cluster) ? ownerReferences : [referenceTo(cluster)],
  }
  const object = structuredClone({ ...live, ...wanted, metadata })
  const { template, volumeClaimTemplates, loadBalancerClass } = live?.spec ?? {}
  const restartedAt = template?.metadata.annotations?.[RESTARTED]
  const pod = object.spec?.template?.metadata
  if (pod) Object.assign(pod, { annotations: { ...pod.annotations, [RESTARTED]: restartedAt } })
  // Kubernetes refuses to change these. The claims themselves grow.
  if (live) Object.assign(object.spec ?? {}, { volumeClaimTemplates, loadBalancerClass })
  return object
}

function signatureOf(wanted: Managed, live: Managed | undefined): string {
  const { uid, annotations, ownerReferences } = live?.metadata ?? {}
  const own = Object.keys(wanted.metadata.annotations ?? {}).map((key) => annotations?.[key])
  return JSON.stringify([wanted, uid, own, ownerReferences, live?.spec, live?.data])
}

/** The objects of one cluster. */
export class Objects {
  readonly #context: Context
  readonly #written = new Map<string, string>()
  #rendered = { values: '', objects: [] as Managed[] }

  constructor(context: Context) {
    this.#context = context
  }

  /** Returns the writes that bring the objects to this shape. Throws if the chart refuses. */
  async writes(
    cluster: Stratalog,
    live: Live,
    shape: Shape,
    checksum: string,
  ): Promise<(() => Promise<void>)[]> {
    const { kube } = this.#context
    const { name } = cluster.metadata
    const first = setOf(live, cluster)?.metadata.annotations?.[KEYS] ?? checksum
    const marks = checksum === first ? {} : { [KEYS]: checksum }
    const values = JSON.stringify(valuesOf(this.#context, cluster, shape.pods, marks))
    if (values !== this.#rendered.values)
      this.#rendered = { values, objects: await render(this.#context, name, values) }
    const wanted = this.#rendered.objects.map((one): Managed => {
      if (idOf(one) === `PodDisruptionBudget/${name}` && !shape.allowsEvictions)
        return { ...one, spec: { ...one.spec, maxUnavailable: 0 } }
      if (one.kind !== 'StatefulSet') return one
      const annotations = { ...one.metadata.annotations, [KEYS]: first }
      return { ...one, metadata: { ...one.metadata, annotations } }
    })
    const ids = new Set(wanted.map(idOf))
    const deletions = [...live.values()]
      .filter((one) => !ids.has(idOf(one)) && one.metadata.deletionTimestamp === undefined)
      .filter((one) => isOwnedBy(one, cluster) || isRollout(one))
      .map((one) => () => kube.delete(one))
    const saves = wanted
      .filter((one) => this.#written.get(idOf(one)) !== signatureOf(one, live.get(idOf(one))))
      .map((one) => async () => {
        const saved = await kube.save(merged(one, live.get(idOf(one)), cluster))
        this.#written.set(idOf(one), signatureOf(one, saved))
      })
    return [...deletions, ...saves]
  }
}
