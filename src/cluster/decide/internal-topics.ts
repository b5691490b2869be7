// The durability of internal topics. Defaults are chosen for user data, and a weak one must not
// reach committed offsets. An internal topic therefore always has its own value of each setting
// that decides what an acknowledgement means. An administrator can still set another value.
//
// The values are stored as overrides, so brokers of every version and with any defaults agree.
import type { ControllerPolicy } from '../decision.ts'
import type { ClusterImage, ConfigMap } from '../image.ts'
import { isInternalTopic, isRegistryTopic, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC } from '../topic-name.ts'

/** Adds the overrides that topic `name` must have. Returns `configs` itself if none is missing. */
export function withPinnedSettings(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  configs: ConfigMap,
): ConfigMap {
  if (!isInternalTopic(name) && !isRegistryTopic({ name, configs })) return configs
  // A stronger default is kept, unless the topic's own write quorum contradicts it.
  const isStrong =
    !configs.has('write.quorum') && policy.replication(new Map()).replicationMode === 'strong'
  // These mean nothing to a lone broker, whose topics stay as an earlier version stored them.
  const replicated: [string, string][] = [
    ['replication.mode', isStrong ? 'strong' : 'majority'],
    ['unclean.leader.election.enable', 'false'],
  ]
  const pinned = new Map([
    [
      'ack.after',
      configs.get('write.caching')?.trim().toLowerCase() === 'true' ? 'memory' : 'fsync',
    ],
    ...(image.isAlone ? [] : replicated),
    // Under an earlier release, only a client could have created these topics.
    ...(name === TRANSACTIONS_TOPIC || name === SHARE_STATE_TOPIC
      ? [['cleanup.policy', 'compact'] as const]
      : []),
    ...configs,
  ])
  return pinned.size === configs.size ? configs : pinned
}
