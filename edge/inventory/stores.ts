// Lists a gateway's stores, and opens the one that a request names. A request reads only that
// store, so a secondary store never hides the damage of a primary, and a failed store delays no
// other.
import type { Context } from 'hono'
import { OperatingError } from '../../src/base/errors.ts'
import type { TopicInfo } from '../../src/ports/upstream.ts'
import { CLUSTER_NAME } from '../../src/security/acl/acl.ts'
import type { AuditPorts } from '../../src/tier/audit/audit-partition.ts'
import { firstObjects } from '../../src/tier/bucket/bulk-operations.ts'
import { readOwner } from '../../src/tier/bucket/claim.ts'
import { META_PREFIX } from '../../src/tier/keys.ts'
import { may } from '../auth/guard.ts'
import { storeFor, type BucketPorts } from '../bucket/head-cache.ts'
import { callOf } from '../deadline.ts'
import type { GatewayDeps } from '../deps.ts'
import { ProblemError, badRequest } from '../problems.ts'
import { checkTopicName, unknownTopic } from '../topic-cache.ts'
import type { StoreInfo } from './types.ts'

/** A store that takes longer counts as failed, so that the others are still listed in time. */
const PROBE_MS = 4_000
const UNCLAIMED = 'has no cluster.json: check that it exists, and that all brokers have this store'

function bucketOf({ archive }: GatewayDeps): BucketPorts {
  if (archive !== undefined) return archive.bucket
  throw new ProblemError({
    status: 501,
    type: 'no-store',
    title: 'No store',
    detail: "This gateway has no store. Give it the brokers' --store, or ask a broker.",
  })
}

/** The store of one request. */
export interface OpenStore extends AuditPorts {
  /** A Worker may have 50 subrequests, of which the login and the topic list need some. */
  readonly requestsMax: number
}

/** Opens the store in the `store` parameter. `waitMs` extends the request's deadline. */
export function openStore(context: Context, deps: GatewayDeps, waitMs = 0): OpenStore {
  const bucket = bucketOf(deps)
  const { replicas, crypto } = bucket
  const replica = replicas.find(({ name }) => name === (context.req.query('store') ?? 'main'))
  if (replica === undefined) {
    throw badRequest(`'store' must be one of ${replicas.map(({ name }) => name).join(', ')}.`)
  }
  const store = storeFor(bucket, replica, callOf(context, deps.clock, waitMs))
  return { store, crypto, requestsMax: deps.isolated === true ? 24 : 512 }
}

/** Returns the topic `name`, or else all topics. */
export async function topicsOf(
  context: Context,
  { upstream, clock }: GatewayDeps,
  name: string | undefined,
): Promise<readonly TopicInfo[]> {
  const call = callOf(context, clock)
  if (name === undefined) return upstream.topics(call)
  checkTopicName(name)
  const topic = await upstream.topic(name, call)
  if (topic === null) throw unknownTopic()
  return [topic]
}

/** Probes every store with two requests. */
export function stores(context: Context, deps: GatewayDeps): Promise<StoreInfo[]> {
  const bucket = bucketOf(deps)
  const call = { deadlineMs: deps.clock.monotonicMs() + PROBE_MS }
  const isOperator = may(context, 'monitor', CLUSTER_NAME)
  const probes = bucket.replicas.map(async (replica): Promise<StoreInfo> => {
    const store = storeFor(bucket, replica, call)
    const { kind, url } = store.traits
    const info = { name: replica.name, kind, url: isOperator ? url : null }
    try {
      // Some stores report a missing bucket only to a listing.
      const objects = await firstObjects(store, META_PREFIX, 100)
      const owner = await readOwner(store)
      // A wrong prefix or a directory that is gone would otherwise look like an empty archive.
      if (owner === null) throw new OperatingError('absent', `${url} ${UNCLAIMED}`)
      const isEncrypted = typeof owner.keyId === 'string'
      const snapshotMs = objects.at(-1)?.modifiedMs ?? -1
      return { ...info, isEncrypted, snapshotMs: snapshotMs < 0 ? null : snapshotMs, error: null }
    } catch (cause) {
      if (!(cause instanceof OperatingError)) throw cause
      const error = isOperator ? cause.message : 'This gateway cannot use the store'
      return { ...info, isEncrypted: false, snapshotMs: null, error }
    }
  })
  return Promise.all(probes)
}
