// Creates the audit topic and keeps its settings. Clients cannot create, change or delete it. It
// overrides every broker default through which an administrator could remove or block its records.
import { must } from '../../base/assert.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import { ResourceType, alterConfigs } from '../decide/configs.ts'
import { createTopics, creationRequest } from '../decide/topics.ts'
import type { ControllerPolicy, Decision, Outcome } from '../decision.ts'
import type { ClusterImage } from '../image.ts'

const SETTINGS = {
  'ack.after': 'fsync',
  'cleanup.policy': 'delete',
  'compression.type': 'producer',
  'max.message.bytes': '1048588',
  'message.timestamp.type': 'LogAppendTime',
  'min.insync.replicas': '1',
  'replication.mode': 'majority',
  'retention.bytes': '-1',
  'unclean.leader.election.enable': 'false',
}

/** Creates the topic with one partition, or updates its settings. Idempotent. */
export function ensureAuditTopic(
  image: ClusterImage,
  policy: ControllerPolicy,
  retentionMs: number,
): Decision<Outcome> {
  const settings = { ...SETTINGS, 'retention.ms': String(retentionMs) }
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
  const replicas = Math.min(policy.cluster().offsetsReplicas, image.state.brokers.size)
  const topics = [{ name: AUDIT_TOPIC, partitions: 1, replicas, assignments: [], configs }]
  const change = { resourceType: ResourceType.TOPIC, resourceName: AUDIT_TOPIC, replace: configs }
  const { entries, result } =
    image.topicByName(AUDIT_TOPIC) === undefined
      ? createTopics(image, policy, topics, false, {
          ...creationRequest(topics),
          isFromBroker: true,
        })
      : alterConfigs(image, policy, [change], false, { isFromBroker: true })
  const { code, message } = must<Outcome>(result[0], 'One topic has one result')
  return { entries, result: { code, message } }
}
