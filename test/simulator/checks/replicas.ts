// Reads the local logs of replicas, past the Kafka API, and compares them with what a client read.
import { must } from '../../../src/base/assert.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { asError } from '../../../src/base/errors.ts'
import { offset } from '../../../src/base/units.ts'
import { PartitionReader } from '../../../src/log/partition/partition-reader.ts'
import { verifyReplicasRequest, verifyReplicasResponse } from '../../../src/wire/verify.ts'
import { Violation } from '../../support/violation.ts'
import { succeeded } from '../client.ts'
import type { Machine } from '../machine.ts'
import { decodeBatches } from '../records.ts'
import type { FetchedRecord } from '../records.ts'
import type { Partition, Run } from '../run.ts'
import { readCommitted } from '../workload/transactions/committed.ts'

/** A disk call of a process that dies never completes. */
const READ_MS_MAX = 5000
const SCRUB_POLL_MS = 50

/** The members of a partition's copyset that have not failed for good. */
export function membersOf(run: Run, { topic, index }: Partition): Machine[] {
  const copyset = run.image.partition(topic.topicId, index)?.copyset ?? []
  return copyset.map((id) => run.cluster.machine(id)).filter((one) => !run.lost.has(one))
}

async function readLocal(
  run: Run,
  { broker }: Machine,
  { topic, index }: Partition,
): Promise<{ records: FetchedRecord[]; start: number }> {
  const store = must(broker.store, 'A running broker has a log store')
  const log = must(store.get({ topicId: topic.topicId, index }), 'A member has an open log')
  const reader = new PartitionReader(log, store.diskReader, store.cursor)
  const limits = { end: log.nextOffset, maxBytes: 1 << 20, atLeastOne: true }
  const records: FetchedRecord[] = []
  for (let at: number = log.localStart; at < limits.end; at = Math.max(at, log.localStart)) {
    try {
      const read = await reader.read(offset(at), limits)
      const stored = concatBytes(read.parts)
      const batches = run.packs === null ? stored : await run.packs.expand(stored)
      records.push(...decodeBatches(batches, at).records)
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
  return { records, start: log.localStart }
}

/** Only a fetch shows which transactions a replica hides. Retention may cause a retry. */
async function fetchLocal(
  run: Run,
  machine: Machine,
  partition: Partition,
): ReturnType<typeof readLocal> {
  const { client } = run.cluster
  let { start } = await readLocal(run, machine, partition)
  return client.retry(async () => {
    const id = { topicId: partition.topic.topicId, index: partition.index }
    start = machine.broker.store?.get(id)?.localStart ?? start
    return {
      records: await readCommitted(client, partition, { broker: machine.id, from: start }),
      start,
    }
  })
}

/** Describes the logs on damaged disks that cannot be read from start to end. */
export async function unreadableLogs(run: Run): Promise<string[]> {
  const problems: string[] = []
  for (const partition of run.partitions) {
    for (const machine of membersOf(run, partition)) {
      if (!run.damagedHosts.has(machine.host)) continue
      const problem = await Promise.race([
        readLocal(run, machine, partition).then(() => null, asError),
        run.cluster.sleep(READ_MS_MAX).then(() => new Error('The read hangs')),
      ])
      if (problem !== null)
        problems.push(`broker ${machine.id} cannot read ${partition.name}: ${problem.message}`)
    }
  }
  return problems
}

/** Scrubs a broker as `cluster verify` does, and describes what it has found or left out. */
export async function scrubFindings({ cluster }: Run, { id }: Machine): Promise<string[]> {
  const api = { request: verifyReplicasRequest, response: verifyReplicasResponse }
  try {
    for (let scrubId = -1; ;) {
      const result = succeeded(await cluster.client.call(id, api, 0, { scrubId, topic: null }))
      const problems = [...result.findings, ...result.omissions]
      if (result.isDone) return problems.map((one) => `broker ${id} reports ${JSON.stringify(one)}`)
      scrubId = result.scrubId
      await cluster.sleep(SCRUB_POLL_MS)
    }
  } catch (error) {
    return [`broker ${id} cannot be verified: ${asError(error).message}`]
  }
}

/** Throws a Violation unless the replica on `machine` has the `expected` records. */
export async function compareReplica(
  run: Run,
  machine: Machine,
  partition: Partition,
  expected: readonly FetchedRecord[],
): Promise<void> {
  const read = run.plan.applications > 0 ? fetchLocal : readLocal
  const local = await read(run, machine, partition)
  // Replicas compact at different times, so only the current value of each key must agree.
  const linesOf = (records: readonly FetchedRecord[]): string[] => {
    const kept = records.filter((one) => one.offset >= local.start)
    const isCompacted = partition.topic.plan.storage === 'compacted'
    const newest = new Map(kept.map((one) => [isCompacted ? one.key : one.offset, one]))
    return [...newest.values()]
      .filter(({ isTombstone }) => isTombstone !== true)
      .map((one) => `${one.value.trimEnd()} at ${one.offset}`)
  }
  const [own, leaders] = [new Set(linesOf(local.records)), new Set(linesOf(expected))]
  const difference = [...own, ...leaders].find((line) => own.has(line) !== leaders.has(line))
  if (difference === undefined) return
  const verb = own.has(difference) ? 'alone has' : 'lacks'
  throw new Violation(`INV-22: ${partition.name} on broker ${machine.id} ${verb} ${difference}`)
}
