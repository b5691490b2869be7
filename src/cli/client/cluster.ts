// Admin requests for the cluster. A survey asks every broker directly for the state of its
// replicas, so it also works while the metadata quorum is down and the fencing flags are stale.
import { OperatingError } from '../../base/errors.ts'
import { imageOf } from '../../cluster/image-apply.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { decodeEntry } from '../../cluster/records.ts'
import { METADATA_TOPIC } from '../../cluster/topic-name.ts'
import type {
  AlterClusterRequest,
  AlterClusterResponse,
  ReplicaReport,
  TopicReport,
} from '../../wire/cluster-admin.ts'
import type { Input } from '../../wire/schema.ts'
import { alterCluster, describeQuorum, describeReplicas } from './apis.ts'
import type { Client } from './client.ts'
import { check, isRetriable, pause } from './retry.ts'

/** A broker that takes longer to respond counts as unreachable. */
const RESPONSE_MS_MAX = 3000

/** A follower lags if it takes longer than this to reach a high watermark. */
const LAG_MS_MAX = 250

/** The replicas of the brokers that responded, by broker id and then by `replicaKey`. */
export type Reports = ReadonlyMap<number, ReadonlyMap<string, ReplicaReport>>

/** The metadata quorum. */
export interface QuorumState {
  readonly leader: number
  readonly voters: readonly number[]
  /** The voters that hold the committed log. */
  readonly caughtUp: readonly number[]
}

/** One broker's view of the metadata. */
export interface ClusterMetadata {
  readonly image: ClusterImage
  readonly topics: ReadonlyMap<string, TopicReport>
}

/** The observed state of a cluster. */
export interface Survey extends ClusterMetadata {
  readonly reports: Reports
  /** The reports of a moment earlier. Under load, lag shows only in comparison with them. */
  readonly earlier: Reports
  /** Null if the quorum has no leader. */
  readonly quorum: QuorumState | null
}

/** Identifies a partition in `Reports`. */
export const replicaKey = (topicId: string, index: number): string => `${topicId}/${index}`

/** Resolves to null if `work` loses its broker or takes too long. */
async function orUnreachable<Result>(work: Promise<Result>): Promise<Result | null> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<null>((resolve) => {
    timer = setTimeout(resolve, RESPONSE_MS_MAX, null)
  })
  try {
    return await Promise.race([work, late])
  } catch (error) {
    if (isRetriable(error)) return null
    throw error
  } finally {
    clearTimeout(timer)
  }
}

/** Reads the metadata from the first reachable broker. */
export async function clusterMetadata(client: Client): Promise<ClusterMetadata> {
  const response = await client.callAny(describeReplicas, { includeMetadata: true })
  check(response.errorCode, 'Cannot describe the cluster', response.errorMessage)
  const { metadata, topics } = response
  return {
    image: imageOf(decodeEntry(metadata), { index: 0, term: 0 }),
    topics: new Map(topics.map((topic) => [topic.topicId, topic])),
  }
}

async function reportsOf(client: Client, ids: readonly number[]): Promise<Reports> {
  const reports = new Map<number, Map<string, ReplicaReport>>()
  await Promise.all(
    ids.map(async (id) => {
      const response = await orUnreachable(
        client.node(id).then((broker) => broker.call(describeReplicas, {})),
      )
      if (response === null) return
      check(response.errorCode, `Cannot describe broker ${id}`, response.errorMessage)
      reports.set(
        id,
        new Map(response.replicas.map((one) => [replicaKey(one.topicId, one.index), one])),
      )
    }),
  )
  return reports
}

/** Describes the quorum. If a voter is behind, it gets a moment to reach `committed`. */
async function quorumState(client: Client, committed?: number): Promise<QuorumState | null> {
  const topics = [{ topicName: METADATA_TOPIC, partitions: [{ partitionIndex: 0 }] }]
  const response = await orUnreachable(client.callAny(describeQuorum, { topics }))
  const log = response?.topics[0]?.partitions[0]
  if (log?.errorCode !== 0 || log.leaderId < 0) return null
  const voters = log.currentVoters.map(({ replicaId }) => replicaId)
  const caughtUp = log.currentVoters
    .filter(({ logEndOffset }) => logEndOffset >= (committed ?? log.highWatermark))
    .map(({ replicaId }) => replicaId)
  if (committed !== undefined || caughtUp.length === voters.length)
    return { leader: log.leaderId, voters, caughtUp }
  await pause(LAG_MS_MAX, client.stopped)
  return quorumState(client, log.highWatermark)
}

/**
 * Observes the metadata, the replicas and the metadata quorum. With `includeUnused`, brokers first
 * open their unused partitions, which can take a while.
 */
export async function surveyCluster(
  client: Client,
  { includeUnused = false }: { readonly includeUnused?: boolean } = {},
): Promise<Survey> {
  const metadata = await clusterMetadata(client)
  const earlier = await reportsOf(
    client,
    metadata.image.liveBrokers().map(({ id }) => id),
  )
  for (const id of includeUnused ? earlier.keys() : []) {
    await (await client.node(id)).call(describeReplicas, { includeUnused })
  }
  if (earlier.size > 1) await pause(LAG_MS_MAX, client.stopped)
  const reports = await reportsOf(client, [...earlier.keys()])
  const quorum = await quorumState(client)
  // An interrupt closes the connections, which must not look like an outage.
  if (client.stopped.aborted) throw new OperatingError('retry', 'The command was interrupted')
  return { ...metadata, earlier, reports, quorum }
}

/** Sends one action to the controller. Throws KafkaError with the controller's message. */
export async function requestAction(
  client: Client,
  request: Input<AlterClusterRequest>,
): Promise<AlterClusterResponse> {
  const response = await client.callAny(alterCluster, request)
  check(response.errorCode, response.errorMessage ?? 'Cannot change the cluster')
  return response
}
