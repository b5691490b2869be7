// The broker's side of consumer groups (KIP-848), which is loaded on first use. It validates and
// authorizes heartbeats, and builds the groups' options from the settings.
import { ErrorCode } from '../../../base/error-codes.ts'
import { FormatError, KafkaError } from '../../../base/errors.ts'
import { compileRegex } from '../../../base/regex/regex.ts'
import { orKafkaError } from '../../../broker/admin/request-error.ts'
import { hostOf, type Handler } from '../../../broker/handlers/shared/handler.ts'
import type { FeatureGates } from '../../../broker/metadata/feature-gates.ts'
import { GROUP_FEATURE } from '../../../cluster/decide/features.ts'
import type { Settings } from '../../../config/settings.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { Telemetry } from '../../../ports/telemetry.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Assignor } from '../core/assignors/assignor.ts'
import { range } from '../core/assignors/range.ts'
import { uniform } from '../core/assignors/uniform.ts'
import { consumerType } from '../core/consumer/group.ts'
import type { ConsumerGroup, HeartbeatReply, HeartbeatRequest } from '../core/consumer/group.ts'
import { PatternSearches } from '../core/consumer/patterns.ts'
import type { GroupCoordinator } from '../core/coordinator.ts'
import { JOIN_EPOCH, refusal, STATIC_LEAVE_EPOCH } from '../core/modern/members.ts'
import type { GroupType, Refusal } from '../core/modern/types.ts'
import { isStorable } from '../core/records.ts'

const OWN_MEMBER_ID_FROM = 1
const { DESCRIBE } = Operation
const { TOPIC } = ResourceType

/** Accepts the names of Kafka's classes too, and skips custom ones, which cannot run here. */
function assignorsOf(items: readonly string[]): Map<string, Assignor> {
  const known = Object.entries({ uniform, range })
  const named = items.flatMap((item) =>
    known.filter(([name]) => item === name || item.toLowerCase().endsWith(`.${name}assignor`)),
  )
  return new Map(named.length > 0 ? named : known)
}

/** Returns the code of consumer groups with a broker's settings. */
export function consumerGroups({ broker }: Settings, telemetry: Telemetry): GroupType {
  const policy = broker.consumerMigrationPolicy
  return consumerType({
    assignors: assignorsOf(broker.consumerAssignors),
    membersMax: broker.consumerMembersMax,
    classicMembersMax: broker.groupMembersMax,
    allowsUpgrade: policy === 'bidirectional' || policy === 'upgrade',
    allowsDowngrade: policy === 'bidirectional' || policy === 'downgrade',
    patternRefreshMs: broker.consumerPatternRefreshMs,
    assignments: telemetry.counter(
      'stratalog_consumer_group_rebalances_total',
      'Target assignments computed for groups of the consumer protocol',
    ),
    expiredMembers: telemetry.counter(
      'stratalog_consumer_group_expired_members_total',
      'Members of such groups that missed their session or rebalance timeout',
    ),
  })
}

/** Dependencies of the heartbeat handler. */
export interface HeartbeatDeps {
  readonly groups: GroupCoordinator
  readonly gates: FeatureGates
  readonly settings: Settings
  readonly crypto: Pick<Crypto, 'uuid'>
}

/** Handles ConsumerGroupHeartbeat. The caller has checked the right to read the group. */
export function heartbeatHandler({
  groups,
  gates,
  settings,
  crypto,
}: HeartbeatDeps): Handler<HeartbeatRequest, HeartbeatReply> {
  const searches = new PatternSearches(groups)
  const assignors = [...assignorsOf(settings.broker.consumerAssignors).keys()]
  return async (request, { version, access, clientId, peer }) => {
    const { groupId, memberEpoch, subscribedTopicNames } = request
    if (subscribedTopicNames?.some((topic) => !access.check(DESCRIBE, TOPIC, topic))) {
      return { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }
    }
    const invalid = validate(request, version, assignors)
    if (invalid !== null) return invalid
    const mode = memberEpoch === JOIN_EPOCH ? 'join' : 'write'
    const opened = mode === 'join' && (await orKafkaError(gates.open(GROUP_FEATURE)))
    if (opened instanceof KafkaError) return refusal(opened.code, opened.message)
    const memberId = request.memberId || crypto.uuid()
    const heartbeat = { ...request, memberId, clientId, clientHost: hostOf(peer) }
    return groups.change({ type: 'consumer', groupId, mode }, (group: ConsumerGroup, at) => {
      const reply = group.heartbeat(heartbeat, at)
      const pattern = reply.errorCode ? null : group.stalePatternOf(memberId, at)
      if (pattern === null) return reply
      const mayDescribe = (topic: string): boolean => access.allows(DESCRIBE, TOPIC, topic)
      searches.start({ groupId, group, pattern, mayDescribe })
      return reply
    })
  }
}

function validate(
  request: HeartbeatRequest,
  version: number,
  assignors: readonly string[],
): Refusal | null {
  const problem = problemOf(request, version)
  if (problem !== null) return refusal(ErrorCode.INVALID_REQUEST, problem)
  const { serverAssignor, subscribedTopicRegex } = request
  if (serverAssignor !== null && !assignors.includes(serverAssignor)) {
    const text = `The assignor ${serverAssignor} is not supported. Use ${assignors.join(' or ')}.`
    return refusal(ErrorCode.UNSUPPORTED_ASSIGNOR, text)
  }
  try {
    if (subscribedTopicRegex) compileRegex(subscribedTopicRegex)
    return null
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    const text = `The subscribed regular expression is invalid: ${error.message}.`
    return refusal(ErrorCode.INVALID_REGULAR_EXPRESSION, text)
  }
}

function problemOf(request: HeartbeatRequest, version: number): string | null {
  const { groupId, memberId, memberEpoch, instanceId, rackId } = request
  const isJoin = memberEpoch === JOIN_EPOCH
  const getsId = isJoin && memberId === '' && version < OWN_MEMBER_ID_FROM
  const names = {
    GroupId: groupId,
    MemberId: getsId ? null : memberId,
    InstanceId: instanceId,
    RackId: rackId,
  }
  for (const [field, name] of Object.entries(names)) {
    if (name?.trim() === '') return `${field} must not be empty.`
    if (name !== null && !isStorable(name)) return `${field} is too long.`
  }
  if (memberEpoch < STATIC_LEAVE_EPOCH) return 'MemberEpoch is invalid.'
  if (memberEpoch === STATIC_LEAVE_EPOCH && instanceId === null) return 'InstanceId is missing.'
  if (!isJoin) return null
  if (request.rebalanceTimeoutMs === -1) return 'A join needs RebalanceTimeoutMs.'
  if (request.topicPartitions?.length !== 0) return 'A join needs empty TopicPartitions.'
  if ((request.subscribedTopicNames ?? request.subscribedTopicRegex) !== null) return null
  return 'A join needs SubscribedTopicNames or SubscribedTopicRegex.'
}
