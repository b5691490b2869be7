// One pass over the topics, users and other resources of a namespace. It gives each to its cluster.
// The deletion of a whole namespace removes its objects in no order, so it changes no cluster.
import {
  API_VERSION,
  GROUP,
  KINDS,
  STRIMZI_GROUP,
  versionsOf,
} from '../../../src/manage/apply/kinds.ts'
import { clusterOf } from '../../../src/manage/apply/resource.ts'
import { Session } from '../cluster/session.ts'
import { STRATALOG, type Context, type Stratalog } from '../cluster/spec.ts'
import { byAge, core, Kube, orAbsent, type Settings, type Type } from '../kube.ts'
import type { Pass } from '../loops.ts'
import { announce, failure, log, report, type Reported } from '../status.ts'
import { Application, deletesData, isOurs, type Listing } from './apply.ts'
import { holdRights, isDeleted, isHeld, setFinalizer } from './finalizers.ts'

const RESYNC_MS = 60_000
const RETRY_MS = 5000
const WRITES_IN_FLIGHT_MAX = 16

/** Returns the kinds that the operator serves. */
export const typesOf = ({ strimzi }: Settings): Type[] =>
  KINDS.flatMap((kind) => {
    if (versionsOf(kind).includes(API_VERSION)) return { apiVersion: API_VERSION, kind }
    return strimzi ? { apiVersion: `${STRIMZI_GROUP}/${strimzi}`, kind } : []
  })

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

async function listAll({ kube, settings }: Context): Promise<Listing & { holdsCluster: boolean }> {
  const types = typesOf(settings)
  const lists = await Promise.all(types.map((type) => kube.list<Reported>(type).catch(orAbsent)))
  // These come last, so a resource that has gone with its namespace never counts as deleted.
  const all = await kube.list<Stratalog>(STRATALOG)
  const namespace = await new Kube(kube.api, '').get(core('Namespace'), kube.namespace)
  const clusters = namespace && isDeleted(namespace) ? [] : all.filter((one) => !isDeleted(one))
  return {
    clusters,
    holdsCluster: all.some(isHeld) || clusters.some(({ spec }) => spec.deletionPolicy === 'Delete'),
    objects: lists.flatMap((list) => list ?? []).sort(byAge),
    kinds: types.filter((_, at) => lists[at] !== null).map(({ kind }) => kind),
    homeOf(object) {
      // A resource without a label stays with its first cluster.
      const name = clusterOf(object.metadata) ?? object.status?.['cluster']
      if (name === undefined && isOurs(object) && clusters.length === 1) return clusters[0]
      return clusters.find(({ metadata }) => metadata.name === name)
    },
  }
}

/** Strimzi's resources may belong to a cluster of Strimzi, so they get no report. */
async function reportHomeless(kube: Kube, object: Reported): Promise<void> {
  const message =
    `Set the label ${GROUP}/cluster to the name of a Stratalog in this namespace; ` +
    'until then, what it has applied stays in force'
  if (isDeleted(object) && isHeld(object)) await setFinalizer(kube, object, false)
  if (!isDeleted(object) && isOurs(object)) await report(kube, object, failure(message))
}

/** An outage says nothing new about a resource that was applied. */
async function reportOutage(kube: Kube, object: Reported, error: unknown): Promise<void> {
  const { status, metadata } = object
  await setFinalizer(kube, object, deletesData(object))
  if (status?.['observedGeneration'] !== metadata.generation)
    await report(kube, object, { reason: 'Waiting', message: `Waiting: ${failure(error).message}` })
}

/** Returns the pass for one namespace. */
export function resourcesPass(context: Context): Pass {
  const { kube } = context
  const sessions = new Map<string, Session>()
  const remindMs = new Map<string, number>()
  /** A cluster that answers may be Ready, and a deleted resource has no status. Rethrows. */
  async function reportStall(cluster: Stratalog, error: unknown): Promise<never> {
    const { name } = cluster.metadata
    if (Date.now() >= (remindMs.get(name) ?? 0)) {
      const cause = failure(error).message
      const message = `Cannot apply the resources, so deleted users keep their access: ${cause}`
      await announce(kube, cluster, failure(message))
      remindMs.set(name, Date.now() + RESYNC_MS)
    }
    throw error
  }
  return async () => {
    const { holdsCluster, ...listing } = await listAll(context)
    const { clusters } = listing
    for (const [name, session] of sessions) {
      if (clusters.some(({ metadata }) => metadata.name === name)) continue
      session.close()
      sessions.delete(name)
    }
    const homes = Map.groupBy(listing.objects, listing.homeOf)
    const holds =
      holdsCluster ||
      listing.objects.some((x) => isHeld(x) || (deletesData(x) && listing.homeOf(x)))
    await holdRights(context, holds)
    let waitMs = clusters.length > 0 || holds ? RESYNC_MS : null
    await forEach(clusters, async (cluster) => {
      const { name } = cluster.metadata
      const session = sessions.get(name) ?? new Session()
      sessions.set(name, session)
      const application = new Application(context, cluster, listing)
      const reportOn = await session
        .use(context, cluster, (connection) =>
          application.run(connection).catch((error: unknown) => reportStall(cluster, error)),
        )
        .then(() => (object: Reported) => application.reportOn(object))
        .catch((error: unknown) => {
          log(`resources of ${kube.namespace}/${name}`, failure(error).message)
          waitMs = RETRY_MS
          return (object: Reported) => reportOutage(kube, object, error)
        })
      if (application.isUnsettled) waitMs = RETRY_MS
      await forEach(homes.get(cluster) ?? [], reportOn)
    })
    await forEach(homes.get(undefined) ?? [], (object) => reportHomeless(kube, object))
    return waitMs
  }
}
