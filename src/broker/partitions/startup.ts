// Reconciles the data directory with the metadata before the broker registers. The image must have
// caught up with the committed log. A lagging image would make live partitions look deleted.
import type { ClusterImage } from '../../cluster/image.ts'
import { holdersOf } from '../../cluster/image.ts'
import type { Settings } from '../../config/settings.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { LogStore } from '../../log/store/log-store.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { canLose, IncompleteReplicas, type Restart } from '../../replication/incomplete.ts'

/** Dependencies of the startup steps. */
export interface StartupDeps {
  readonly store: LogStore
  readonly settings: Settings
  readonly telemetry: Pick<Telemetry, 'log'>
  readonly image: ClusterImage
}

const isAlone = ({ image, settings }: StartupDeps): boolean =>
  image.brokers().every(({ id }) => id === settings.broker.nodeId)

/** Removes the files of deleted topics and of partitions that have moved to other brokers. */
export async function removeOrphans(deps: StartupDeps): Promise<void> {
  const { store, image, settings } = deps
  for (const name of await store.disk.list('topics')) {
    const topicId = name.replace(/\/$/, '')
    if (image.topicById(topicId) === undefined) await store.removeTopic(topicId)
    else if (!isAlone(deps)) {
      for (const entry of await store.disk.list(`topics/${topicId}`)) {
        const partition = /^\d+\/$/.test(entry)
          ? image.partition(topicId, parseInt(entry))
          : undefined
        if (partition === undefined || holdersOf(partition).includes(settings.broker.nodeId))
          continue
        await store.remove({ topicId, index: partition.index })
      }
    }
  }
}

/** Durably marks the replicas that may have lost acknowledged records since the last process. */
export async function markIncomplete(
  deps: StartupDeps,
  restart: Omit<Restart, 'registered'>,
): Promise<IncompleteReplicas> {
  const { store, image, settings, telemetry } = deps
  const { nodeId } = settings.broker
  const incomplete = new IncompleteReplicas(store.disk)
  // A lone broker has its metadata on the same disk, so the two cannot disagree.
  const registered = isAlone(deps) ? null : (image.broker(nodeId)?.incarnation ?? null)
  const damage = await incomplete.load({ ...restart, registered })
  const marked: PartitionIdentity[] = []
  for (const topic of isAlone(deps) && incomplete.size === 0 ? [] : image.allTopics()) {
    const levels = [settings.topic(topic.configs).ackAfter, incomplete.levelOf(topic.id)]
    const isAffected = levels.some((level) => canLose(damage, level))
    for (const partition of topic.partitions.values()) {
      const holders = holdersOf(partition)
      if (!holders.includes(nodeId)) continue
      const identity = { topicId: topic.id, index: partition.index }
      // A sole replica continues after a crash with what it has, as its `ack.after` allows.
      const isMarked = isAffected && (holders.length > 1 || damage === 'disk')
      if (isMarked || incomplete.has(identity)) marked.push(identity)
    }
  }
  await incomplete.replace(marked)
  if (marked.length > 0) {
    telemetry.log('warn', 'replicas may be incomplete until they catch up', {
      lost: damage,
      partitions: marked.length,
    })
  }
  return incomplete
}
