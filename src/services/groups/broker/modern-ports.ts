// Gives consumer, queue and streams groups the cluster's topics, their settings and their code.
import type { ClusterImage } from '../../../cluster/image.ts'
import { scopedConfigs } from '../../../cluster/scopes.ts'
import type { Settings } from '../../../config/settings.ts'
import { lazy } from '../../../flow/lazy.ts'
import type { Telemetry } from '../../../ports/telemetry.ts'
import type { GroupType, ModernPorts, ModernType, TopicCatalog } from '../core/modern/types.ts'
import { topicLookup } from './group-topics.ts'

const consumerCode = lazy(() => import('./consumer-groups.ts'))
const queueCode = lazy(() => import('../core/queue/group.ts'))
const streamsCode = lazy(() => import('./streams-groups.ts'))

/** Dependencies of the ports. */
export interface ModernDeps {
  readonly settings: Settings
  readonly telemetry: Telemetry
  readonly image: () => ClusterImage
}

/** Creates the ports of one broker. */
export function modernPorts({ settings, telemetry, image }: ModernDeps): ModernPorts {
  const loaders: Record<ModernType, () => Promise<GroupType>> = {
    consumer: async () => (await consumerCode()).consumerGroups(settings, telemetry),
    share: async () => (await queueCode()).queueGroupType,
    streams: async () => (await streamsCode()).streamsGroups(settings),
  }
  return {
    topics: topicCatalog(image),
    settings: (groupId) => settings.group(scopedConfigs(image(), 'group', groupId)),
    load: (type) => loaders[type](),
  }
}

function topicCatalog(image: () => ClusterImage): TopicCatalog {
  let seen: ClusterImage['state']['topics'] | null = null
  let version = 0
  return {
    ...topicLookup(image),
    names: () => image().topicNames(),
    version() {
      const before = seen
      const { topics } = image().state
      seen = topics
      if (before === null || before === topics) return version
      const isResized = (id: string): boolean =>
        before.get(id)?.partitions.size !== topics.get(id)?.partitions.size
      return topics.keysChangedSince(before).some(isResized) ? ++version : version
    },
  }
}
