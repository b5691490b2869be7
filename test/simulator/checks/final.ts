// The checks on a converged cluster whose clients have stopped. They read each partition through
// the Kafka API, judge the history, and compare every replica's own log with what the client has
// read.
import { holdersOf } from '../../../src/cluster/image.ts'
import { checkHistory, describeAnomaly } from '../../history/check.ts'
import { Violation } from '../../support/violation.ts'
import { checkCollection } from '../diskless/ending.ts'
import type { FetchedRecord } from '../records.ts'
import { expiredEnd, mayLose } from '../run.ts'
import type { Partition, Run } from '../run.ts'
import { setConfig } from '../workload/admin.ts'
import { unpadded } from '../workload/consumer.ts'
import type { TransactionWorkload } from '../workload/transactions/workload.ts'
import { compareBucket } from './bucket.ts'
import { withinBound } from './liveness.ts'
import { compareReplica, membersOf } from './replicas.ts'

/** Throws a Violation if a check fails. */
export async function checkFinalState(
  run: Run,
  transactions: TransactionWorkload | null,
): Promise<void> {
  const { cluster, history } = run
  await endRetention(run)
  await withinBound(run, () => backgroundWork(run))
  const contents = new Map<Partition, FetchedRecord[]>()
  for (const partition of run.partitions) {
    const { topic, index, name, trim } = partition
    const read = history.invoke('checker', name, { kind: 'final-read' })
    const records = await (transactions?.readAll(partition) ?? cluster.client.readAll(topic, index))
    read.ok({ records: unpadded(records) })
    contents.set(partition, records)
    if ((records[0]?.offset ?? Infinity) < trim.confirmed && !mayLose(topic)) {
      throw new Violation(`INV-30: records of ${name} below ${trim.confirmed} have reappeared`)
    }
  }
  const names = new Set(run.partitions.map(({ name }) => name))
  // Transactions also have operations without a partition, and their topics are never deleted.
  const anomalies = checkHistory(
    history.operations.filter(({ partition }) => transactions !== null || names.has(partition)),
  )
  if (anomalies.length > 0)
    throw new Violation(anomalies.slice(0, 5).map(describeAnomaly).join('\n'))
  for (const [partition, records] of contents) {
    for (const machine of membersOf(run, partition))
      await compareReplica(run, machine, partition, records)
    if (partition.topic.plan.isArchived === true) await compareBucket(run, partition, records)
    const deleted = [...partition.deletions.values()].reduce((sum, count) => sum + count, 0)
    if (records.filter(({ isTombstone }) => isTombstone).length < deleted)
      run.count('expired tombstone')
  }
  if (run.packs !== null) await checkCollection(run, run.packs, contents)
}

/** Yields the uploads and deletions that are still due. */
function* backgroundWork({ cluster, image, lost, partitions, topics }: Run): Generator<string> {
  for (const { topic, index, name } of partitions) {
    const { storage, isArchived = false } = topic.plan
    if (storage !== 'tiered' && !isArchived) continue
    for (const { broker } of cluster.running) {
      const leader = broker.partitions?.byId(topic.topicId)?.replicas[index]?.leader
      if (leader === undefined) continue
      const archivedEnd = Math.max(leader.tier?.archivedEnd ?? 0, leader.log.logStart)
      if (archivedEnd < (isArchived ? leader.log.nextOffset : leader.log.active.base))
        yield `${name} is archived only below ${archivedEnd}`
    }
  }
  for (const { id, disk } of cluster.machines.filter((one) => !lost.has(one))) {
    const paths = disk.paths().filter((path) => !path.startsWith('damaged/'))
    for (const { topicId, name } of topics.filter((topic) => topic.topicId !== '')) {
      const holders = [...(image.topicById(topicId)?.partitions.values() ?? [])].flatMap(holdersOf)
      const left = holders.includes(id) ? undefined : paths.find((path) => path.includes(topicId))
      if (left !== undefined) yield `broker ${id} keeps ${left} of ${name}`
    }
  }
}

/** Stops retention, so that the logs stand still, and excuses the records that it has deleted. */
async function endRetention(run: Run): Promise<void> {
  const { cluster, history } = run
  const expiring = run.partitions.filter(({ topic }) => topic.plan.retentionMs !== undefined)
  if (expiring.length === 0) return
  await withinBound(run, () => expiring.flatMap((partition) => [...overdue(run, partition)]))
  for (const { topic } of expiring)
    await cluster.client.retry(() => setConfig(run, topic, 'retention.ms', '-1'))
  await cluster.sleep(run.plan.sessionMs)
  for (const partition of expiring) {
    const { topic, index, name } = partition
    const leader = await cluster.client.leaderOf(topic, index)
    const start = await cluster.client.offsetFrom(leader, topic, 'earliest', index)
    const offset = Math.min(start, expiredEnd(partition, cluster.nowMs))
    history.invoke('retention', name, { kind: 'trim', offset }).ok()
    run.count('expired records')
  }
}

/** Yields the replicas that retention has not reached. A disk below its reserve is no excuse. */
function* overdue(run: Run, { topic, index, name }: Partition): Generator<string> {
  const { leader = -1, copyset = [] } = run.image.partition(topic.topicId, index) ?? {}
  const startOn = (id: number): number =>
    run.cluster.running
      .find((machine) => machine.id === id)
      ?.broker.store?.get({ topicId: topic.topicId, index })?.logStart ?? 0
  const start = Math.max(1, startOn(leader))
  const canWrite = (id: number): boolean => run.lost.get(run.cluster.machine(id)) !== 'no space'
  for (const id of copyset.filter(canWrite))
    if (startOn(id) < start)
      yield `broker ${id} keeps expired records of ${name} from ${startOn(id)}`
}
