// The liveness phase. After the last fault the cluster must converge by itself in bounded time. The
// operator only restarts processes, and accepts the loss of a partition with too few whole
// replicas.
import { sameMembers } from '../../../src/cluster/image.ts'
import type { PartitionImage, TopicImage } from '../../../src/cluster/image.ts'
import type { ReplicaStatus } from '../../../src/replication/status.ts'
import { boot } from '../faults/boot.ts'
import { Violation } from '../run.ts'
import type { Run } from '../run.ts'
import { ignoreRefusal, viaController } from '../workload/admin.ts'
import type { Monitor } from './monitor.ts'

const CONVERGE_MS = 90_000
const POLL_MS = 500

/** Waits until `obstacles` yields nothing. Reports the first obstacle that outlasts the limit. */
export async function eventually(run: Run, obstacles: () => Iterable<string>): Promise<void> {
  const deadlineMs = run.cluster.nowMs + CONVERGE_MS
  for (;;) {
    const [obstacle] = obstacles()
    if (obstacle === undefined) return
    if (run.cluster.nowMs > deadlineMs) throw new Violation(`INV-80: ${obstacle}`)
    await run.cluster.sleep(POLL_MS)
  }
}

/** Waits until all brokers are live and every partition is open and whole where it belongs. */
export function converge(run: Run, monitor: Monitor): Promise<void> {
  return eventually(run, function* () {
    const { machines } = run.cluster
    for (const machine of machines) boot(run, machine)
    for (const { id, state } of machines) if (state !== 'running') yield `broker ${id} is ${state}`
    for (const { id, broker } of machines) {
      const { voters, hasLease } = broker.member
      if (!hasLease) yield `broker ${id} is fenced or has no controller`
      if (broker.member.image().version < run.image.version) yield `broker ${id} has old metadata`
      if (machines.length >= 3 && voters.length !== 3) yield `the voters are ${voters.join()}`
    }
    for (const topic of run.image.allTopics()) {
      for (const partition of topic.partitions.values()) {
        const statusOn = (id: number): ReplicaStatus | undefined =>
          machines[id - 1]?.broker.partitions
            ?.status()
            .find(({ topicId, index }) => topicId === topic.id && index === partition.index)
        if (isConverged(partition, statusOn)) continue
        if (isHalted(partition, statusOn)) acceptLoss(run, monitor, topic, partition)
        const state = JSON.stringify([partition, ...machines.map(({ id }) => statusOn(id))])
        yield `${topic.name}-${partition.index} has not converged: ${state}`
      }
    }
  })
}

type StatusOn = (broker: number) => ReplicaStatus | undefined

function isConverged(partition: PartitionImage, statusOn: StatusOn): boolean {
  const { leader, copyset, replicas, wantedLeader } = partition
  const led = statusOn(leader)
  if (leader < 0 || !sameMembers(copyset, replicas) || wantedLeader >= 0) return false
  // A sole replica opens on first use.
  if (led === undefined) return copyset.length === 1
  const isLevel = (one?: ReplicaStatus): boolean =>
    one?.isWhole === true && one.end === led.end && one.highWatermark === led.end
  return led.stage === 'open' && copyset.map(statusOn).every(isLevel)
}

/** Whether the partition rightly waits for an operator, and says so. */
function isHalted(partition: PartitionImage, statusOn: StatusOn): boolean {
  const { copyset, quorum } = partition.unsettled ?? partition
  const whole = copyset.filter((id) => statusOn(id)?.isWhole)
  return (
    whole.length < quorum.seal &&
    statusOn(partition.leader)?.blockage?.includes('--accept-loss') === true
  )
}

function acceptLoss(
  run: Run,
  monitor: Monitor,
  topic: TopicImage,
  partition: PartitionImage,
): void {
  const known = run.topics.find(({ name }) => name === topic.name)
  if (topic.configs.get('ack.after')?.match(/write|memory/)) return
  if (known !== undefined && !known.wasDamaged && !known.isDeleted) return
  run.note(known?.isBeyondAtlas === false ? 'halt within the atlas' : 'accept loss', {
    topic: topic.name,
  })
  monitor.acceptedLosses.add(topic.name)
  const stuck = [{ topic: topic.name, index: partition.index, epoch: partition.leaderEpoch }]
  run.spawn(
    'accept loss',
    viaController(run, (controller) => controller.acceptLoss(stuck)).catch(ignoreRefusal),
  )
}
