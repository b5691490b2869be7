// The broker's side of a StreamsGroupHeartbeat, loaded on first use. It checks the topics of a
// topology, runs the heartbeat on its group, and creates missing internal topics with the caller's
// rights. A creation runs in the background, so a slow controller delays no heartbeat. A later
// heartbeat reports its failure.
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { orKafkaError } from '../../../broker/admin/request-error.ts'
import type { FeatureGates } from '../../../broker/metadata/feature-gates.ts'
import {
  allowsHistory,
  HELD_BACK_ADVICE,
  HISTORY_LEVEL,
  STREAMS_FEATURE,
} from '../../../cluster/decide/features.ts'
import type { NewTopic } from '../../../cluster/decide/topics.ts'
import type { Outcome } from '../../../cluster/decision.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { isHiddenTopic, validateTopicName } from '../../../cluster/topic-name.ts'
import type { Settings } from '../../../config/settings.ts'
import { RETRY_MS } from '../../../flow/retry-policies.ts'
import type { Clock } from '../../../ports/clock.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import { shortened } from '../../../security/acl/denial-log.ts'
import type { Rights } from '../../../security/acl/guard.ts'
import type { TopicInfo } from '../../../wire/messages/88-streams-group-heartbeat.ts'
import type { GroupCoordinator } from '../core/coordinator.ts'
import { JOIN_EPOCH, refusal } from '../core/modern/members.ts'
import type { GroupType, Refusal } from '../core/modern/types.ts'
import { StreamsGroup, type Reply } from '../core/streams/group.ts'
import { checkHeartbeat, type Heartbeat } from '../core/streams/request.ts'
import { StatusCode, summary, topicsOf } from '../core/streams/topology.ts'

/** A caller with the components that its heartbeat uses. */
export interface Caller {
  readonly access: Rights
  readonly clock: Clock
  readonly groups: GroupCoordinator
  readonly gates: FeatureGates
  readonly settings: Settings
  readonly image: () => ClusterImage
  readonly background: (name: string, work: Promise<unknown>) => void
  /** Creates topics with the caller's rights, and audits them. */
  readonly createTopics: (topics: readonly NewTopic[]) => Promise<(Outcome & { name: string })[]>
}

/** The code of streams groups with a broker's settings. */
export const streamsGroups = (settings: Settings): GroupType => ({
  restore: (host, at) => new StreamsGroup(host, settings.broker.streamsMembersMax, at),
})

/** The latest creation of each group's missing topics. An entry ends with the group's list. */
const creations = new WeakMap<readonly TopicInfo[], { retryAtMs: number; failure: string }>()

const knowsStaticMembers = ({ image, settings }: Caller): boolean =>
  allowsHistory(image(), settings.broker.finalizesFeatures)

/** Handles a heartbeat of a caller that may read the group. */
export async function heartbeat(caller: Caller, request: Heartbeat): Promise<Reply | Refusal> {
  const { groupId, memberEpoch, topology } = request
  const refused = (topology && checkTopics(caller, topicsOf(topology))) ?? checkHeartbeat(request)
  if (refused !== null) return refused
  const mode = memberEpoch === JOIN_EPOCH ? 'join' : 'write'
  // An older coordinator would end the application when the group moves to it.
  if (mode === 'join' && request.instanceId !== null && !knowsStaticMembers(caller)) {
    const advice = caller.image().isAlone ? HELD_BACK_ADVICE : 'finish the upgrade'
    const text = `Static membership needs feature level ${HISTORY_LEVEL}: ${advice}.`
    return refusal(ErrorCode.INVALID_REQUEST, text)
  }
  const opened = mode === 'join' && (await orKafkaError(caller.gates.open(STREAMS_FEATURE)))
  if (opened instanceof KafkaError) return refusal(opened.code, opened.message)
  const reply = await caller.groups.change(
    { type: 'streams', groupId, mode },
    (group: StreamsGroup, at) => group.heartbeat(request, at),
  )
  if (!('missing' in reply) || reply.missing.length === 0) return reply
  const obstacle = create(caller, reply.missing)
  const status = reply.status.map(({ statusCode, statusDetail }) => ({
    statusCode,
    statusDetail:
      statusDetail + (statusCode === StatusCode.MISSING_INTERNAL_TOPICS ? obstacle : ''),
  }))
  return { ...reply, status }
}

function checkTopics({ access }: Caller, topics: readonly string[]): Refusal | null {
  const invalid = (text: string): Refusal => refusal(ErrorCode.STREAMS_INVALID_TOPOLOGY, text)
  const hidden = topics.filter(isHiddenTopic).join()
  if (hidden !== '') {
    return invalid(
      `Use of Kafka internal topics ${hidden} in a Kafka Streams topology is prohibited.`,
    )
  }
  for (const topic of topics) {
    const fault = validateTopicName(topic)
    if (fault !== null) return invalid(fault)
    const denial = access.denial(Operation.DESCRIBE, ResourceType.TOPIC, topic)
    if (denial !== null) return denial
  }
  return null
}

/** Returns the topics that the caller may not create, and records the first refusal. */
function forbidden(access: Rights, topics: readonly TopicInfo[]): string[] {
  if (access.allows(Operation.CREATE, ResourceType.CLUSTER)) return []
  const names = topics
    .map(({ name }) => name)
    .filter((name) => !access.allows(Operation.CREATE, ResourceType.TOPIC, name))
  if (names[0] !== undefined) access.check(Operation.CREATE, ResourceType.TOPIC, names[0])
  return names
}

const newTopic = ({ name, partitions, replicationFactor, topicConfigs }: TopicInfo): NewTopic => ({
  name,
  partitions,
  replicas: replicationFactor === 0 ? -1 : replicationFactor,
  assignments: [],
  configs: topicConfigs.map(({ key, value }) => ({ name: key, value })),
})

/** Starts to create topics if an attempt is due. Returns an addition to the status, or "". */
function create(caller: Caller, topics: readonly TopicInfo[]): string {
  const { access, clock, background } = caller
  const denied = forbidden(access, topics)
  if (denied.length > 0) return `; Unauthorized to CREATE on topics ${summary(denied)}.`
  const creation = creations.get(topics) ?? { retryAtMs: 0, failure: '' }
  creations.set(topics, creation)
  if (clock.monotonicMs() < creation.retryAtMs) return creation.failure
  creation.retryAtMs = Infinity
  const work = caller.createTopics(topics.map(newTopic)).then((results) => {
    const failed = results
      .filter(({ code }) => code !== ErrorCode.NONE && code !== ErrorCode.TOPIC_ALREADY_EXISTS)
      .map(({ name, code, message }) => `${name} (${shortened(message ?? errorName(code))})`)
    creation.failure = failed.length === 0 ? '' : `; Creation failed: ${summary(failed)}.`
  })
  background(
    'create internal topics',
    work.finally(() => (creation.retryAtMs = clock.monotonicMs() + RETRY_MS.open)),
  )
  return creation.failure
}
