// Gauges of the cluster's metadata, and of this broker's topics, partitions and groups. A scrape
// computes them, so they cost nothing between scrapes and vanish with their subject.
//
// A partition's leader and a group's coordinator are usually different brokers. Each reports its
// own offset, and Prometheus subtracts them to get the consumer lag.
import { VERSION } from '../../base/version.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { isHiddenTopic } from '../../cluster/topic-name.ts'
import type { Labels, Telemetry } from '../../ports/telemetry.ts'
import { statusOf } from '../../replication/status.ts'
import type { GroupCoordinator } from '../../services/groups/core/coordinator.ts'
import type { QueueStates } from '../../services/queues/broker/state/states.ts'
import type { Partitions } from '../partitions/partitions.ts'

type Series = Iterable<readonly [Labels, number]>

/** The components that the gauges read. */
export interface GaugeSources {
  readonly partitions: Partitions
  readonly groups: GroupCoordinator
  readonly queueStates: Pick<QueueStates, 'starts'>
  /** The most series of one gauge. It bounds the time for which a scrape blocks the broker. */
  readonly seriesMax: number
}

/** Registers the gauges that a starting broker already has. */
export function registerBrokerGauges(
  telemetry: Telemetry,
  nodeId: number,
  isReady: () => boolean,
): void {
  const labels = { node_id: String(nodeId), version: VERSION }
  telemetry.gauge(
    'stratalog_broker_info',
    "Always 1, with the broker's node_id and version.",
    () => [[labels, 1]],
  )
  telemetry.gauge('stratalog_broker_ready', '1 while the broker serves clients.', () =>
    Number(isReady()),
  )
}

/** Registers the gauges of metadata, replicas and groups. */
export function registerStateGauges(telemetry: Telemetry, sources: GaugeSources): void {
  const { partitions } = sources
  const image = (): ClusterImage => partitions.image()
  telemetry.gauge('stratalog_topics', 'Topics of the cluster.', () => image().state.topics.size)
  telemetry.gauge('stratalog_partitions', 'Partitions of the cluster.', () =>
    sum(image().allTopics(), (topic) => topic.partitions.size),
  )
  telemetry.gauge('stratalog_log_size_bytes', 'Size of all local replicas.', () =>
    sum(partitions.replicas(), ({ log }) => log.sizeBytes),
  )
  telemetry.gauge(
    'stratalog_tier_unarchived_bytes',
    'Bytes of tiered partitions led here that the archive lacks.',
    () =>
      sum(partitions.replicas(), (replica) =>
        replica.view.tier === null ? 0 : statusOf(replica).unarchivedBytes,
      ),
  )
  registerLabelled(telemetry, sources)
}

function registerLabelled(telemetry: Telemetry, sources: GaugeSources): void {
  const { partitions, groups, seriesMax } = sources
  const truncated = telemetry.counter(
    'stratalog_telemetry_gauge_truncations_total',
    'Gauges that a scrape truncated at metrics.series.max.',
  )
  const gauge = (name: string, help: string, read: () => Series): void =>
    telemetry.gauge(name, help, function* () {
      let left = seriesMax
      for (const series of read()) {
        if (left-- === 0) {
          truncated.value++
          return
        }
        yield series
      }
    })
  gauge('stratalog_topic_size_bytes', 'Size of the local replicas, by topic.', () =>
    topicSizes(partitions),
  )
  gauge(
    'stratalog_partition_high_watermark',
    'High watermark at the leader, by topic and partition.',
    () => highWatermarks(partitions),
  )
  gauge('stratalog_group_members', 'Members, by group.', () => memberCounts(groups))
  gauge(
    'stratalog_group_committed_offset',
    'Committed offset, or start offset of a share group, by group, topic and partition.',
    () => committedOffsets(sources),
  )
}

function sum<Item>(items: Iterable<Item>, valueOf: (item: Item) => number): number {
  let total = 0
  for (const item of items) total += valueOf(item)
  return total
}

function* topicSizes(partitions: Partitions): Series {
  const sizes = new Map<string, number>()
  for (const { identity, log } of partitions.replicas()) {
    sizes.set(identity.topicId, (sizes.get(identity.topicId) ?? 0) + log.sizeBytes)
  }
  for (const [id, bytes] of sizes) {
    const topic = partitions.image().topicById(id)?.name
    if (topic !== undefined) yield [{ topic }, bytes]
  }
}

function* highWatermarks(partitions: Partitions): Series {
  for (const { topic, index, isOpen, offsets } of partitions.open()) {
    if (!isOpen || isHiddenTopic(topic)) continue
    yield [{ topic, partition: String(index) }, offsets.highWatermark]
  }
}

function* memberCounts(groups: GroupCoordinator): Series {
  for (const { groupId, group } of groups.entries()) yield [{ group: groupId }, group.memberCount]
}

/** A queue group's start offset counts too, so its lag shows even if all its consumers are gone. */
function* committedOffsets({ groups, queueStates, partitions }: GaugeSources): Series {
  for (const [{ groupId: group, topicId, partition }, offset] of queueStates.starts()) {
    const topic = partitions.image().topicById(topicId)?.name
    if (topic === undefined || isHiddenTopic(topic)) continue
    yield [{ group, topic, partition: String(partition) }, offset]
  }
  for (const { groupId: group, offsets } of groups.entries()) {
    for (const [topic, committed] of offsets.topics()) {
      for (const [index, { offset }] of committed) {
        if (offset >= 0) yield [{ group, topic, partition: String(index) }, offset]
      }
    }
  }
}
