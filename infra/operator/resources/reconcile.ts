// One pass over the topics, users and other resources of a namespace, with the code of `apply`. A
// resource with a fault changes nothing, and does not hold up the others.
//
// The ledger remembers what a deleted resource had, so rights are revoked without a finalizer. Data
// is deleted only while its resource is still there to say so, and only that needs one.
import {
  API_VERSION,
  GROUP,
  KINDS,
  STRIMZI_GROUP,
  versionsOf,
} from '../../../src/cli/apply/kinds.ts'
import { carryOut, DRIVERS, labelOf, makePlan, type Options } from '../../../src/cli/apply/plan.ts'
import {
  clusterOf,
  faultText,
  isAnnotated,
  isPaused,
  resourceOf,
} from '../../../src/cli/apply/resource.ts'
import type { Fault, Resource } from '../../../src/cli/apply/resource.ts'
import { Session, type Connection } from '../cluster/session.ts'
import { STRATALOG, type Context, type Stratalog } from '../cluster/spec.ts'
import { isBrief, orAbsent, type Kube, type Settings, type Type } from '../kube.ts'
import type { Pass } from '../loops.ts'
import { announce, failure, log, report, type Reported, type Verdict } from '../status.ts'
import { provide, sourcesOf } from './credentials.ts'

const RESYNC_MS = 60_000
const RETRY_MS = 5000
const WRITES_IN_FLIGHT_MAX = 16
const FINALIZER = `${GROUP}/delete-data`

/** The resources of a namespace, the oldest first, and the kinds that could be listed. */
interface Listing {
  readonly objects: readonly Reported[]
  readonly kinds: readonly string[]
  readonly homeOf: (object: Reported) => Stratalog | undefined
}

/** Returns the kinds that the operator serves. */
export const typesOf = ({ strimzi }: Settings): Type[] =>
  KINDS.flatMap((kind) => {
    if (versionsOf(kind).includes(API_VERSION)) return { apiVersion: API_VERSION, kind }
    return strimzi ? { apiVersion: `${STRIMZI_GROUP}/${strimzi}`, kind } : []
  })

const ownerOf = ({ kind, metadata }: Reported): string => `the resource ${kind}/${metadata.name}`
const isOurs = ({ apiVersion }: Reported): boolean => apiVersion === API_VERSION
const isDeleted = ({ metadata }: Reported): boolean => metadata.deletionTimestamp !== undefined
const deletesData = ({ kind, metadata }: Reported): boolean =>
  /Topic|Table|Schema|Link/.test(kind) &&
  isAnnotated(metadata, `${GROUP}/deletion-policy`, 'delete') &&
  !isPaused(metadata)
const textOf = (faults: readonly Fault[]): string =>
  [...new Set(faults.map((fault) => faultText({ ...fault, origin: UNNAMED })))].join('; ')
const UNNAMED = { owner: '', locate: () => '' }

/** Returns the name of a resource's data. The ledger may have that of an earlier resource. */
function dataOf({ spec, metadata }: Reported): unknown {
  const { topicName, tableName, subject, linkName } = (spec ?? {}) as Record<string, unknown>
  return topicName ?? tableName ?? subject ?? linkName ?? metadata.name
}

/** One failure does not stop the rest. The first is thrown at the end. */
async function forEach<T>(all: readonly T[], work: (one: T) => Promise<void>): Promise<void> {
  const queue = all.values()
  const errors: unknown[] = []
  const drain = async (): Promise<void> => {
    for (const one of queue) await work(one).catch((error: unknown) => errors.push(error))
  }
  await Promise.all(Array.from({ length: WRITES_IN_FLIGHT_MAX }, drain))
  if (errors.length > 0) throw errors[0]
}

async function setFinalizer(kube: Kube, object: Reported, isWanted: boolean): Promise<void> {
  const { finalizers: all = [] } = object.metadata
  if (all.includes(FINALIZER) === isWanted) return
  const finalizers = isWanted ? [...all, FINALIZER] : all.filter((one) => one !== FINALIZER)
  await kube.patch(object, {}, { finalizers }).catch(orAbsent)
}

async function listAll({ kube, settings }: Context, clusters: Stratalog[]): Promise<Listing> {
  const types = typesOf(settings)
  const lists = await Promise.all(types.map((type) => kube.list<Reported>(type).catch(orAbsent)))
  const ageOf = ({ metadata }: Reported): number => Date.parse(metadata.creationTimestamp ?? '')
  return {
    objects: lists.flatMap((list) => list ?? []).sort((a, b) => ageOf(a) - ageOf(b)),
    kinds: types.filter((_, at) => lists[at] !== null).map(({ kind }) => kind),
    homeOf(object) {
      // A resource without a label stays with its first cluster.
      const name = clusterOf(object.metadata) ?? object.status?.['cluster']
      if (name === undefined && isOurs(object) && clusters.length === 1) return clusters[0]
      return clusters.find(({ metadata }) => metadata.name === name)
    },
  }
}

/** Returns the deleted resources whose data another one names, even a faulty or paused one. */
function handedOver(objects: readonly Reported[]): Reported[] {
  const keyOf = (one: Reported): string =>
    JSON.stringify([/Topic|Table/.test(one.kind) ? 'Topic' : one.kind, dataOf(one)])
  const named = new Set(objects.filter((one) => !isDeleted(one)).map(keyOf))
  return objects.filter((one) => isDeleted(one) && deletesData(one) && named.has(keyOf(one)))
}

/** Applies the resources of one cluster, and returns the function that reports on each. */
async function applyAll(
  { kube, demandLead }: Context,
  cluster: Stratalog,
  { objects, kinds, homeOf }: Listing,
  connection: Connection,
): Promise<(object: Reported) => Promise<void>> {
  const own = objects.filter((one) => homeOf(one) === cluster)
  const existing = new Set((await DRIVERS.user.read(connection, null)).map(({ name }) => name))
  const resources: Resource[] = []
  const faults: Fault[] = []
  const secrets = new Map<Reported, string | undefined>()
  for (const object of own.filter((one) => !isDeleted(one))) {
    const origin = { owner: ownerOf(object), locate: () => ownerOf(object) }
    const resource = resourceOf(object, origin) ?? []
    if (Array.isArray(resource)) faults.push(...resource)
    else if (
      isPaused(object.metadata) ||
      (resource.kind !== 'User' && resource.kind !== 'KafkaUser')
    )
      resources.push(resource)
    else {
      try {
        const provided = await provide({ ...connection, kube, cluster, existing }, object, resource)
        resources.push(provided.resource)
        secrets.set(object, provided.secret)
      } catch (error) {
        if (isBrief(error)) throw error
        faults.push({ origin, path: [], message: failure(error).message })
      }
    }
  }
  // A mistake in a resource or in its label must not look like its deletion.
  const undecided = new Set([
    ...handedOver(objects.filter((one) => (homeOf(one) ?? cluster) === cluster)).map(ownerOf),
    ...faults.map(({ origin }) => origin.owner),
    ...objects.filter((one) => homeOf(one) === undefined).map(ownerOf),
  ])
  const doomed = new Map(
    own
      .filter((one) => isDeleted(one) && deletesData(one))
      .map((one) => [ownerOf(one), dataOf(one)]),
  )
  const options: Options = {
    covers: ({ owner }) =>
      !undecided.has(owner) && kinds.includes(/^the resource (\w+)\//.exec(owner)?.[1] ?? ''),
    isSibling: ({ owner }) => owner.startsWith('the resource '),
    owns: ({ type, name, owner }) => DRIVERS[type].holdsData !== true || doomed.get(owner) === name,
    prevails: true,
    prunes: true,
    acceptsLoss: false,
    sources: sourcesOf(kube),
  }
  const plan = await makePlan(connection, resources, options)
  faults.push(...plan.faults, ...(await carryOut({ ...connection, demandLead }, plan, options)))

  const faultsOf = Map.groupBy(faults, ({ origin }) => origin.owner)
  const warningsOf = Map.groupBy(plan.warnings, ({ origin }) => origin.owner)
  const changesOf = Map.groupBy(plan.changes, ({ resource }) => resource?.origin.owner ?? '')
  const tell = async (object: Reported, owner: string, reason: string): Promise<void> => {
    const labels = changesOf
      .get(owner)
      ?.map((one) => `${one.item ? 'set' : 'deleted'} ${labelOf(one)}`)
      .join(', ')
    if (labels) await announce(kube, object, { reason, message: labels })
  }
  for (const [{ type, name }, why] of plan.kept)
    if (type === 'login') await announce(kube, cluster, failure(`${name} has no resource; ${why}`))
  for (const [one, why] of plan.excess)
    await announce(kube, cluster, failure(`${labelOf(one)} has no resource; ${why}`))
  // A deletion has no resource, so its fault has no owner.
  if (!faultsOf.has('')) await tell(cluster, '', 'Deleted')
  else await announce(kube, cluster, failure(textOf(faultsOf.get('') ?? [])))
  return async (object) => {
    const owner = ownerOf(object)
    const found = faultsOf.get(doomed.has(owner) ? '' : owner)
    if (isDeleted(object) && !found) return setFinalizer(kube, object, false)
    if (!isDeleted(object)) await setFinalizer(kube, object, deletesData(object))
    let verdict: Verdict = {
      reason: 'Ready',
      message: textOf(warningsOf.get(owner) ?? []) || 'In sync',
    }
    if (found) verdict = failure(textOf(found))
    else if (isPaused(object.metadata)) verdict = { reason: 'Paused', message: 'It is paused' }
    else await tell(object, owner, 'Applied')
    // Strimzi's definitions would drop the field, and it would then be written again and again.
    const name = isOurs(object) ? cluster.metadata.name : undefined
    await report(kube, object, verdict, { cluster: name, secret: secrets.get(object) })
  }
}

/** Strimzi's resources may belong to a cluster of Strimzi, so they get no report. */
async function reportHomeless(kube: Kube, object: Reported): Promise<void> {
  const message = `Set the label ${GROUP}/cluster to the name of a Stratalog in this namespace`
  if (isDeleted(object)) await setFinalizer(kube, object, false)
  else if (isOurs(object)) await report(kube, object, failure(message))
}

/** An outage says nothing new about a resource that was applied. */
async function reportOutage(kube: Kube, object: Reported, error: unknown): Promise<void> {
  const { status, metadata } = object
  if (isDeleted(object) && !deletesData(object)) await setFinalizer(kube, object, false)
  else if (status?.['observedGeneration'] !== metadata.generation)
    await report(kube, object, { reason: 'Waiting', message: `Waiting: ${failure(error).message}` })
}

/** Returns the pass for one namespace. */
export function resourcesPass(context: Context): Pass {
  const { kube } = context
  const sessions = new Map<string, Session>()
  return async () => {
    const clusters = (await kube.list<Stratalog>(STRATALOG)).filter((one) => !isDeleted(one))
    for (const [name, session] of sessions) {
      if (clusters.some(({ metadata }) => metadata.name === name)) continue
      session.close()
      sessions.delete(name)
    }
    const listing = await listAll(context, clusters)
    const homes = Map.groupBy(listing.objects, listing.homeOf)
    let waitMs = clusters.length > 0 ? RESYNC_MS : null
    await forEach(clusters, async (cluster) => {
      const { name } = cluster.metadata
      const session = sessions.get(name) ?? new Session()
      sessions.set(name, session)
      const reportOn = await session
        .use(context, cluster, (connection) => applyAll(context, cluster, listing, connection))
        .catch((error: unknown) => {
          log(`resources of ${kube.namespace}/${name}`, failure(error).message)
          waitMs = RETRY_MS
          return (object: Reported) => reportOutage(kube, object, error)
        })
      await forEach(homes.get(cluster) ?? [], reportOn)
    })
    await forEach(homes.get(undefined) ?? [], (object) => reportHomeless(kube, object))
    return waitMs
  }
}
