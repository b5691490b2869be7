// The checks on a converged cluster whose clients have stopped. They read each partition through
// the Kafka API, judge the history, and compare every replica's own log with what the client has
// read.
import { must } from '../../../src/base/assert.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { offset } from '../../../src/base/units.ts'
import { holdersOf } from '../../../src/cluster/image.ts'
import { PartitionReader } from '../../../src/log/partition/partition-reader.ts'
import { checkHistory, describeAnomaly } from '../../history/check.ts'
import type { Machine } from '../machine.ts'
import { decodeBatches } from '../records.ts'
import type { FetchedRecord } from '../records.ts'
import { Violation, mayLose } from '../run.ts'
import type { Partition, Run } from '../run.ts'
import { unpadded } from '../workload/consumer.ts'
import { eventually } from './liveness.ts'

/** Throws a Violation if a check fails. */
export async function checkFinalState(run: Run): Promise<void> {
  const { cluster, history } = run
  await eventually(run, () => backgroundWork(run))
  const contents = new Map<Partition, FetchedRecord[]>()
  for (const partition of run.partitions) {
    const { topic, index, name, trim } = partition
    const read = history.invoke('checker', name, { kind: 'final-read' })
    const records = await cluster.client.readAll(topic, index)
    read.ok({ records: unpadded(records) })
    contents.set(partition, records)
    if ((records[0]?.offset ?? Infinity) < trim.confirmed && !mayLose(topic)) {
      throw new Violation(`INV-30: records of ${name} below ${trim.confirmed} have reappeared`)
    }
  }
  const names = new Set(run.partitions.map(({ name }) => name))
  const anomalies = checkHistory(history.operations.filter(({ partition }) => names.has(partition)))
  if (anomalies.length > 0)
    throw new Violation(anomalies.slice(0, 5).map(describeAnomaly).join('\n'))
  for (const [partition, records] of contents) {
    const { copyset } = must(
      run.image.partition(partition.topic.topicId, partition.index),
      'The partition exists',
    )
    for (const id of copyset) await compareReplica(run, cluster.machine(id), partition, records)
  }
}

/** Yields the uploads and deletions that are still due. */
function* backgroundWork({ cluster, image, partitions, topics }: Run): Generator<string> {
  for (const { topic, index, name } of partitions) {
    if (topic.plan.storage !== 'tiered') continue
    for (const { broker } of cluster.running) {
      const leader = broker.partitions?.get(topic.topicId, index)
      if (leader === undefined) continue
      const archivedEnd = Math.max(leader.tier?.archivedEnd ?? 0, leader.log.logStart)
      if (archivedEnd < leader.log.active.base)
        yield `${name} is archived only below ${archivedEnd}`
    }
  }
  for (const { id, disk } of cluster.machines) {
    const paths = disk.paths()
    for (const { topicId, name } of topics.filter((topic) => topic.topicId !== '')) {
      const holders = [...(image.topicById(topicId)?.partitions.values() ?? [])].flatMap(holdersOf)
      const left = holders.includes(id) ? undefined : paths.find((path) => path.includes(topicId))
      if (left !== undefined) yield `broker ${id} keeps ${left} of ${name}`
    }
  }
}

async function compareReplica(
  run: Run,
  { id, broker }: Machine,
  { topic, index, name }: Partition,
  expected: readonly FetchedRecord[],
): Promise<void> {
  const store = must(broker.store, 'A running broker has a log store')
  const log = must(store.get({ topicId: topic.topicId, index }), 'A member has an open log')
  const reader = new PartitionReader(log, store.diskReader, store.cursor)
  const limits = { end: log.nextOffset, maxBytes: 1 << 20, atLeastOne: true }
  const local: FetchedRecord[] = []
  for (let at: number = log.localStart; at < limits.end; at = Math.max(at, log.localStart)) {
    try {
      const read = await reader.read(offset(at), limits)
      local.push(...decodeBatches(concatBytes(read.parts), at).records)
      read.release()
      at = read.bytes === 0 ? limits.end : read.nextOffset
    } catch (error) {
      // Retention may delete the segment during the read.
      if (at >= log.localStart) throw error
    }
  }
  if (log.localStart > log.logStart) run.count('archived prefix')
  if (log.segments.some((one) => one.recordCount > 0 && one.recordCount < one.end - one.base))
    run.count('compacted segment')
  // Replicas compact at different times, so only the newest record of each key must agree.
  const linesOf = (records: readonly FetchedRecord[]): string[] => {
    const kept = records.filter((one) => one.offset >= log.localStart)
    const isCompacted = topic.plan.storage === 'compacted'
    const newest = new Map(kept.map((one) => [isCompacted ? one.key : one.offset, one]))
    return [...newest.values()].map((one) => `${one.value.trimEnd()} at ${one.offset}`)
  }
  const [own, leaders] = [new Set(linesOf(local)), new Set(linesOf(expected))]
  const difference = [...own, ...leaders].find((line) => own.has(line) !== leaders.has(line))
  if (difference === undefined) return
  throw new Violation(
    `INV-22: ${name} on broker ${id} ${own.has(difference) ? 'alone has' : 'lacks'} ${difference}`,
  )
}
