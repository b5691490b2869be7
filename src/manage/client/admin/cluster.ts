// Admin requests for the cluster. A survey asks every broker twice for the state of its replicas,
// because lag under load shows only in a comparison.
import { OperatingError } from '../../../base/errors.ts'
import type { ClusterMetadata, QuorumState, Survey } from '../../../cluster/health/survey.ts'
import { brokerReportOf } from '../../../cluster/health/survey.ts'
import { imageOf } from '../../../cluster/image-apply.ts'
import { decodeEntry } from '../../../cluster/records.ts'
import { METADATA_TOPIC } from '../../../cluster/topic-name.ts'
import type {
  AlterClusterRequest,
  AlterClusterResponse,
  DescribeReplicasResponse,
} from '../../../wire/cluster-admin.ts'
import type { Input } from '../../../wire/schema.ts'
import { alterCluster, describeQuorum, describeReplicas } from '../apis.ts'
import type { Client } from '../client.ts'
import { check, isRetriable, pause } from '../retry.ts'

/** A broker that takes longer to respond counts as unreachable. */
const RESPONSE_MS_MAX = 3000

/** A follower lags if it takes longer than this to reach a high watermark. */
const LAG_MS_MAX = 250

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

async function reportsOf(
  client: Client,
  ids: readonly number[],
): Promise<Map<number, DescribeReplicasResponse>> {
  const reports = new Map<number, DescribeReplicasResponse>()
  await Promise.all(
    ids.map(async (id) => {
      const response = await orUnreachable(
        client.node(id).then((broker) => broker.call(describeReplicas, {})),
      )
      if (response === null) return
      check(response.errorCode, `Cannot describe broker ${id}`, response.errorMessage)
      reports.set(id, response)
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
  const later = await reportsOf(client, [...earlier.keys()])
  const reports = new Map(
    [...later].map(([id, one]) => [id, brokerReportOf(earlier.get(id)?.replicas ?? [], one)]),
  )
  const quorum = await quorumState(client)
  // An interrupt closes the connections, which must not look like an outage.
  if (client.stopped.aborted) throw new OperatingError('retry', 'The command was interrupted')
  return { ...metadata, reports, quorum }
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
