// The liveness phase. After the last fault the cluster must converge by itself in bounded time. The
// operator only restarts processes, and accepts the loss of a partition with too few whole
// replicas.
import { sameMembers } from '../../../src/cluster/image.ts'
import type { PartitionImage, TopicImage } from '../../../src/cluster/image.ts'
import type { ReplicaStatus } from '../../../src/replication/status.ts'
import { Violation } from '../../support/violation.ts'
import { untilNone } from '../../support/wait.ts'
import { boot } from '../faults/boot.ts'
import type { Run } from '../run.ts'
import { ignoreRefusal, viaController } from '../workload/admin.ts'
import type { Monitor } from './monitor.ts'

const CONVERGE_MS = 90_000
const POLL_MS = 500

/** Waits until `obstacles` yields nothing. Reports the first obstacle that outlasts the limit. */
export async function withinBound(
  run: Run,
  obstacles: () => Iterable<string> | Promise<Iterable<string>>,
  limitMs: number = CONVERGE_MS,
): Promise<void> {
  const first = async (): Promise<string[]> => {
    const [obstacle] = await obstacles()
    return obstacle === undefined ? [] : [obstacle]
  }
  const failure = (obstacle: string): Error => new Violation(`INV-80: ${obstacle}`)
  await untilNone('convergence', first, { time: run.cluster, limitMs, everyMs: POLL_MS, failure })
}

/** Waits until all brokers are live and every partition is open and whole where it belongs. */
export function converge(run: Run, monitor: Monitor): Promise<void> {
  return withinBound(run, function* () {
    yield* divergences(run, (topic, partition) => acceptLoss(run, monitor, topic, partition))
    const { machines } = run.cluster
    const left = machines.filter((one) => !run.lost.has(one))
    const serving = left.filter(({ id }) => run.image.broker(id)?.draining === false)
    // A lost broker keeps its vote until the replacement delay ends.
    const counts = serving.length >= 5 ? [5] : run.lost.size > 0 ? [3, 5] : [3]
    for (const { broker } of left) {
      const { voters } = broker.member
      if (machines.length >= 3 && !counts.includes(voters.length))
        yield `the voters are ${voters.join()}`
    }
    if (run.plan.hosts > 0) yield* sharedHosts(run)
  })
}

/** Restarts the brokers that are down, and yields the brokers and partitions that are not well. */
export function* divergences(
  run: Run,
  onHalted?: (topic: TopicImage, partition: PartitionImage) => void,
): Generator<string> {
  for (const machine of run.cluster.machines) boot(run, machine)
  const machines = run.cluster.machines.filter((one) => !run.lost.has(one))
  for (const { id, state, host } of machines) {
    if (state === 'running') continue
    const fatal = run.cluster.logs.findLast((line) => line.host === host && line.level === 'fatal')
    yield `broker ${id} is ${state}; its last failure: ${fatal?.event ?? 'none'}`
  }
  for (const { id, broker } of machines) {
    if (!broker.member.hasLease) yield `broker ${id} is fenced or has no controller`
    if (broker.member.image().version < run.image.version) yield `broker ${id} has old metadata`
  }
  const statuses = new Map(
    machines.flatMap(({ id, broker }) =>
      (broker.partitions?.status() ?? []).map((one) => [`${id} ${one.topicId} ${one.index}`, one]),
    ),
  )
  const lost = [...run.lost.keys()].map(({ id }) => id)
  for (const topic of run.image.allTopics()) {
    for (const partition of topic.partitions.values()) {
      const statusOn: StatusOn = (id) => statuses.get(`${id} ${topic.id} ${partition.index}`)
      if (isConverged(partition, statusOn, lost)) continue
      if (isHalted(partition, statusOn)) onHalted?.(topic, partition)
      const state = JSON.stringify([partition, ...machines.map(({ id }) => statusOn(id))])
      yield `${topic.name}-${partition.index} has not converged: ${state}`
    }
  }
}

function* sharedHosts({ image, cluster, plan }: Run): Generator<string> {
  for (const { name, partitions } of image.allTopics()) {
    for (const { index, copyset } of partitions.values()) {
      const hosts = new Set(copyset.map((id) => cluster.machine(id).settings['host.label']))
      if (hosts.size < Math.min(copyset.length, plan.hosts))
        yield `the replicas ${copyset.join()} of ${name}-${index} are on ${hosts.size} hosts`
    }
  }
}

type StatusOn = (broker: number) => ReplicaStatus | undefined

function isConverged(
  partition: PartitionImage,
  statusOn: StatusOn,
  lost: readonly number[],
): boolean {
  const { leader, copyset, replicas, wantedLeader } = partition
  const led = statusOn(leader)
  const awaitsHandover = wantedLeader >= 0 && !lost.includes(wantedLeader)
  if (leader < 0 || !sameMembers(copyset, replicas) || awaitsHandover) return false
  // A sole replica opens on first use.
  if (led === undefined) return copyset.length === 1
  const members = copyset.filter((id) => !lost.includes(id))
  const isLevel = (one?: ReplicaStatus): boolean =>
    one?.isWhole === true && one.end === led.end && one.highWatermark === led.end
  return led.stage === 'open' && members.map(statusOn).every(isLevel)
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
