// Reports on the cluster's health and changes its brokers and features. Reading needs Describe on
// the cluster, and everything else needs Alter.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Verdict } from '../../cluster/health/verdict.ts'
import type { BrokerImage } from '../../cluster/image.ts'
import type { QuorumReplica, QuorumStatus } from '../../cluster/member/methods.ts'
import { encodeEntry, exported } from '../../cluster/records.ts'
import { isSecurityRecord } from '../../cluster/security/security-records.ts'
import { imageRecords } from '../../cluster/snapshot.ts'
import { Operation } from '../../security/acl/acl.ts'
import type * as own from '../../wire/cluster-admin.ts'
import { ClusterAction } from '../../wire/cluster-admin.ts'
import type { Input } from '../../wire/schema.ts'
import { diskReport, topicReports } from '../health/local-report.ts'
import type { Scrubber } from '../scrub/scrubber.ts'
import { attempt, CLUSTER, demand, record, type Actor } from './actor.ts'
import { orKafkaError } from './request-error.ts'

/** The moves that an action starts or plans, or its outcome for each partition. */
export type ActionResult = Partial<Omit<own.AlterClusterResponse, 'errorCode' | 'errorMessage'>>

/** The state of the metadata log at the time `wallMs`. */
export interface Quorum extends QuorumStatus {
  readonly wallMs: number
  readonly replicas: readonly (QuorumReplica & Pick<BrokerImage, 'endpoints'>)[]
}

const BROKEN = { stage: 'broken', blockage: "the log cannot be opened; read the leader's warnings" }

const act = async (
  {
    controller,
    balancer,
    adopt,
    findLosses,
  }: Actor<'controller' | 'balancer' | 'adopt' | 'findLosses'>,
  request: own.AlterClusterRequest,
): Promise<ActionResult> => {
  const { action, brokerId, replacementId, topic, replicationFactor } = request
  switch (action) {
    case ClusterAction.DRAIN:
    case ClusterAction.UNDRAIN:
      await controller.drainBroker(brokerId, action === ClusterAction.DRAIN)
      return {}
    case ClusterAction.REPLACE:
      return { moves: await controller.replaceBroker({ from: brokerId, to: replacementId }) }
    case ClusterAction.REBALANCE:
    case ClusterAction.PLAN_REBALANCE:
      return balancer.rebalance(action === ClusterAction.PLAN_REBALANCE, controller)
    case ClusterAction.SET_REPLICATION_FACTOR:
      return { moves: await controller.setReplicationFactor(topic, replicationFactor) }
    case ClusterAction.ACCEPT_LOSS:
      return { outcomes: await controller.acceptLoss(request.partitions) }
    case ClusterAction.ADOPT:
    case ClusterAction.PLAN_ADOPTION:
      return { outcomes: await adopt(action === ClusterAction.PLAN_ADOPTION, controller) }
    case ClusterAction.FIND_LOSSES:
      return { losses: await findLosses(request.losses) }
    default:
      throw new KafkaError(
        ErrorCode.INVALID_REQUEST,
        `Action ${action} is not known; upgrade the broker`,
      )
  }
}

/** The operations on the whole cluster and its brokers. */
export class ClusterAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /** Returns the verdict on the cluster. Its survey needs no controller and takes up to 1 s. */
  async health(): Promise<Verdict> {
    demand(this.#actor, Operation.DESCRIBE)
    await this.#actor.firstClaims()
    return this.#actor.probes.verdict()
  }

  /** Returns the controller's view of the metadata log, or the reason why it did not respond. */
  async quorum(): Promise<Quorum | KafkaError> {
    demand(this.#actor, Operation.DESCRIBE)
    const { clock, describeQuorum, image } = this.#actor
    const status = await orKafkaError(describeQuorum())
    if (status instanceof KafkaError) return status
    const replicas = status.replicas.map((replica) => ({
      ...replica,
      endpoints: image().broker(replica.id)?.endpoints ?? [],
    }))
    return { ...status, replicas, wallMs: clock.wallMs() }
  }

  /**
   * Reports on this broker's replicas. It needs no other broker, so it works during any outage. The
   * metadata omits settings and security records, because they hold secrets.
   */
  async replicas(
    wanted: Partial<own.DescribeReplicasRequest> = {},
  ): Promise<Input<own.DescribeReplicasResponse>> {
    demand(this.#actor, Operation.DESCRIBE)
    const { image, partitions, settings, selfId, diagnose, overdue, stuck, notices } = this.#actor
    await this.#actor.firstClaims()
    const diagnostics = wanted.includeDiagnostics ? await diagnose() : null
    const broken = []
    for (const { id: topicId, partitions: all } of image().allTopics()) {
      for (const { index, leader } of all.values()) {
        if (leader !== selfId) continue
        const topic = wanted.includeUnused ? partitions.byId(topicId) : null
        if (topic !== null && partitions.isClosed(topic, index)) await partitions.lead(topic, index)
        if (partitions.hasFailed(topicId, index)) broken.push({ topicId, index, ...BROKEN })
      }
    }
    const replicas = [...partitions.status(), ...broken]
    const report = {
      replicas,
      diagnostics,
      disk: diskReport(partitions.store),
      overdue: overdue(),
      stuck: stuck(),
      notices: notices(),
    }
    if (!wanted.includeMetadata) return report
    const records = [...imageRecords(image())].filter(
      (one) => one.kind !== 'config' && !isSecurityRecord(one),
    )
    const metadata = encodeEntry(records.map(exported))
    return { ...report, metadata, topics: topicReports(image(), settings) }
  }

  /**
   * Reports the progress of a scrub of this broker. A negative id starts one, of one topic or all.
   * A scrub loads the disks and starts repairs, so it needs Alter.
   */
  verify(scrubId: number, topic: string | null): ReturnType<Scrubber['poll']> {
    demand(this.#actor, Operation.ALTER)
    const { scrubber } = this.#actor
    return scrubber.poll(scrubId < 0 ? scrubber.verify(topic) : scrubId)
  }

  /** Resolves once the controller has committed an operator's action. Replicas move afterwards. */
  async alter(request: own.AlterClusterRequest): Promise<ActionResult> {
    demand(this.#actor, Operation.ALTER)
    const action = Object.entries(ClusterAction).find(([, code]) => code === request.action)?.[0]
    const content = { ...request, action, losses: request.losses ?? undefined }
    const result = await attempt(this.#actor, act(this.#actor, request), CLUSTER, content)
    const errorCodes = result.outcomes?.map(({ code }) => code)
    await record(this.#actor, () => [[CLUSTER, ErrorCode.NONE, { ...content, errorCodes }]])
    return result
  }

  /** Unlike Kafka, the controller refuses while the broker runs or holds replicas. */
  async removeBroker(id: number): Promise<void> {
    demand(this.#actor, Operation.ALTER)
    await this.#change(this.#actor.controller.removeBroker(id), `Broker:${id}`, 'removed')
  }

  /** Always refuses. The controller would undo the change with its next plan of voters. */
  async changeVoter(id: number): Promise<void> {
    demand(this.#actor, Operation.ALTER)
    await record(this.#actor, () => [[`Broker:${id}`, ErrorCode.UNSUPPORTED_VERSION, 'voter']])
    throw new KafkaError(
      ErrorCode.UNSUPPORTED_VERSION,
      'The cluster chooses its voters itself. Join brokers to add voters, drain a broker to take ' +
        'its vote, or set metadata.voters.max.',
    )
  }

  /** Raises feature levels. As in Kafka, one invalid update fails all. */
  async updateFeatures(
    updates: readonly { readonly feature: string; readonly maxVersionLevel: number }[],
    validateOnly = false,
  ): Promise<void> {
    demand(this.#actor, Operation.ALTER)
    const levels = updates.map((one) => ({ name: one.feature, level: one.maxVersionLevel }))
    const work = this.#actor.controller.updateFeatures(levels, validateOnly)
    if (!validateOnly) return this.#change(work, CLUSTER, updates)
    const result = await orKafkaError(work)
    if (result instanceof KafkaError) throw result
  }

  async #change(work: Promise<null>, resource: string, content: object | string): Promise<void> {
    await attempt(this.#actor, work, resource, content)
    await record(this.#actor, () => [[resource, ErrorCode.NONE, content]])
  }
}
