// Connects the operator's parts. Each cluster has a loop, and so have the topics and users of each
// namespace. Watches only wake the loops, which also run by themselves, so a lost event costs time
// and nothing else.
import { createServer } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { clusterPass } from './cluster/reconcile.ts'
import { STRATALOG, type Stratalog } from './cluster/spec.ts'
import { Election } from './election.ts'
import {
  ApiError,
  Kube,
  orNone,
  type Api,
  type KubeObject,
  type Settings,
  type Type,
} from './kube.ts'
import { Loops, type Pass } from './loops.ts'
import { resourcesPass, typesOf } from './resources/reconcile.ts'
import { failure, log } from './status.ts'
import { withTenure } from './tenure.ts'

const ELECTION_MS = 1000
const RESYNC_MS = 60_000
/** The client gives up a watch after 30 silent seconds. */
const WATCH = { timeoutSeconds: '25', allowWatchBookmarks: 'true' }
const BINDING = { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'ClusterRoleBinding' }

/** It starts from a list, because an older etcd cannot serve a watch without a version. */
function watchPass(kube: Kube, type: Type, onChange: (object: KubeObject) => void): Pass {
  const start = async (): Promise<string> => {
    const page = (await kube.api.request('GET', `${kube.path(type)}?limit=1`)) as KubeObject
    for (const object of await kube.list(type)) onChange(object)
    return page.metadata.resourceVersion ?? ''
  }
  let resumeAt = ''
  return async () => {
    let resourceVersion = resumeAt || (await start())
    const errors: unknown[] = []
    resumeAt = ''
    await kube.api.watch(kube.path(type), { ...WATCH, resourceVersion }, (event, object) => {
      resourceVersion = object.metadata.resourceVersion ?? ''
      if (event === 'ERROR') errors.push(object)
      else if (event !== 'BOOKMARK') onChange(object)
    })
    if (errors.length > 0) throw new Error(JSON.stringify(errors[0]))
    resumeAt = resourceVersion
    return 100
  }
}

/** Lets the brokers of exactly these clusters read the zone of their node. */
async function grantZones(api: Api, settings: Settings, clusters: Stratalog[]): Promise<void> {
  const kube = new Kube(api, '')
  const name = `stratalog-operator:${settings.namespace}:${settings.name}:zones`
  const binding = await kube.get<KubeObject & { subjects?: object[] }>(BINDING, name)
  if (binding === null) throw new Error(`${name} is missing; install the operator's chart again`)
  const subjects = clusters
    .filter(({ spec }) => spec.brokers?.zones?.enabled !== false)
    .map(({ metadata: { name, namespace } }) => ({ kind: 'ServiceAccount', name, namespace }))
  if (JSON.stringify(binding.subjects ?? []) !== JSON.stringify(subjects))
    await kube.patch(binding, { subjects })
}

/** Ignores the status, or each report would cause another pass. */
const versionOf = ({ metadata: { uid, generation, annotations } }: KubeObject): string =>
  JSON.stringify([uid, generation, annotations])

function lead(unguarded: Api, settings: Settings, demandLead: () => void): void {
  const api: Api = {
    ...unguarded,
    async request(...call) {
      demandLead()
      return unguarded.request(...call)
    },
  }
  const loops = new Loops()
  const scopes = settings.namespaces.length > 0 ? settings.namespaces : ['']
  const wake = ({ kind, metadata: { namespace = '', name } }: KubeObject): void => {
    const context = { kube: new Kube(api, namespace), settings, demandLead }
    loops.wake(`resources in ${namespace}`, () => withTenure(context, resourcesPass(context)))
    if (kind === STRATALOG.kind)
      loops.wake(`${namespace}/${name}`, () => withTenure(context, clusterPass(context, name)))
  }
  let known = new Set<string>()
  const discover: Pass = async () => {
    const clusters: Stratalog[] = []
    for (const scope of scopes)
      clusters.push(...(await new Kube(api, scope).list<Stratalog>(STRATALOG).catch(orNone)))
    const versions = new Set(clusters.map(versionOf))
    clusters.filter((one) => !known.has(versionOf(one))).forEach(wake)
    known = versions
    await grantZones(api, settings, clusters)
    return RESYNC_MS
  }
  const rediscover = (): void => loops.wake('clusters', () => discover)
  rediscover()
  // A namespace without resources may still have a binding to release.
  for (const namespace of settings.namespaces)
    wake({ ...BINDING, metadata: { namespace, name: '' } })
  for (const scope of scopes) {
    for (const type of [STRATALOG, ...typesOf(settings)]) {
      const pass = watchPass(new Kube(api, scope), type, type === STRATALOG ? rediscover : wake)
      loops.wake(`watch of ${type.kind} in ${scope || 'all namespaces'}`, () => pass)
    }
  }
}

/** Takes part in the election, and works while it leads. */
export async function runOperator(api: Api, settings: Settings): Promise<never> {
  const election = new Election(new Kube(api, settings.namespace), settings, Date.now)
  createServer(({ url }, response) => {
    response.writeHead(url === '/healthz' || election.isInformed ? 200 : 503).end()
  }).listen(8080)
  const demandLead = (): void => {
    if (!election.isLeader) throw new ApiError(503, 'This instance does not lead')
  }
  for (let hasLed = false; ;) {
    await pause(ELECTION_MS)
    await election.poll().catch((error: unknown) => log('election', failure(error).message))
    // A deposed leader starts again as a standby, which ends all its work.
    if (hasLed && election.isInformed && !election.isLeader) throw new Error('Another pod leads')
    if (hasLed || !election.isLeader) continue
    hasLed = true
    log('election', `${settings.pod} leads`)
    lead(api, settings, demandLead)
  }
}
