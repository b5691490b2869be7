// The durability of internal topics. Defaults are chosen for user data, and a weak one must not
// reach committed offsets. An internal topic therefore always has its own value of each setting
// that decides what an acknowledgement means. An administrator can still set another value.
//
// The values are stored as overrides, so brokers of every version and with any defaults agree.
import type { ControllerPolicy } from '../decision.ts'
import type { ConfigMap } from '../image.ts'
import { isInternalTopic } from '../topic-name.ts'

/** Adds the overrides that topic `name` must have. Returns `configs` itself if none is missing. */
export function withPinnedSettings(
  policy: ControllerPolicy,
  name: string,
  configs: ConfigMap,
): ConfigMap {
  if (!isInternalTopic(name)) return configs
  // A stronger default is kept, unless the topic's own write quorum contradicts it.
  const isStrong =
    !configs.has('write.quorum') && policy.replication(new Map()).replicationMode === 'strong'
  const pinned = new Map([
    [
      'ack.after',
      configs.get('write.caching')?.trim().toLowerCase() === 'true' ? 'memory' : 'fsync',
    ],
    ['replication.mode', isStrong ? 'strong' : 'majority'],
    ['unclean.leader.election.enable', 'false'],
    ...configs,
  ])
  return pinned.size === configs.size ? configs : pinned
}
