// The work that one broker asks of another for a push. Tasks check no rights, and can be repeated.
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { decodeValues, encodeValues } from '../../../cluster/member/forward/plain-data.ts'
import { PUSH_GROUPS } from '../../../cluster/pushes.ts'
import { OFFSETS_TOPIC } from '../../../cluster/topic-name.ts'
import { partitionFor } from '../../../coordinator/hash.ts'
import type { QueuePartitionKey } from '../../queues/ports/state.ts'
import type { PushStatus } from '../ports/pushes.ts'
import { RUN_TASK, type PushDeps } from './context.ts'

/** The undelivered part of one partition. */
export interface Backlog {
  readonly start: number
  readonly end: number
  /** An estimate of its size. */
  readonly bytes: number
  /** The time of its first batch, or null if it has no record. */
  readonly oldestMs: number | null
  /** Why it cannot be read, or null. */
  readonly trouble: string | null
}

/** Dead jobs in their topic, each as the name of its record and its own offset. */
export interface ReplayedJobs {
  readonly topicId: string
  /** The end of that topic before the replay. */
  readonly end: number
  readonly jobs: readonly (readonly [record: string, offset: number])[]
}

/** The tasks by name. */
export interface Tasks {
  /** At the owner: measures a push anew. */
  describe(input: { name: string }): Promise<PushStatus>
  /** At the owner: ends each of these jobs once its record is settled again. */
  replay(input: ReplayedJobs & { name: string }): Promise<null>
  /** At any broker: the pushes that it runs, as last measured. */
  list(input: null): Promise<PushStatus[]>
  /** At the owner: deletes the group and the progress of a push that still has `revision`. */
  forget(input: { name: string; topic: string; revision: number }): Promise<null>
  /** At the owner, which then has the latest target: ends the waits of the failed records. */
  hurry(input: { name: string; endsOrder: boolean }): Promise<null>
  /** At a partition's leader: makes sure that no crash reuses an offset below the result. */
  pin(input: Target & { end: number }): Promise<number>
  /** At a partition's leader: ends the waits in its memory, with `endsOrder` also for keys. */
  wake(input: QueuePartitionKey & { endsOrder: boolean }): Promise<null>
  /** At a partition's leader. It reads the first batch unless its time is known. */
  measure(input: QueuePartitionKey & { from: number; oldestMs: number | null }): Promise<Backlog>
}

/** The partition whose leader runs a push. That broker also coordinates the push's group. */
export function homeOf(image: ClusterImage, name: string): Target {
  const { id: topicId = '', partitions } = image.topicByName(OFFSETS_TOPIC) ?? {}
  return { topicId, partition: partitionFor(PUSH_GROUPS + name, partitions?.size ?? 1) }
}

/** Runs a task on a partition's leader, or on a push's owner once it has this metadata. */
export async function runTask<Name extends keyof Tasks>(
  { log, member }: PushDeps,
  at: Target | string,
  name: Name,
  input: Parameters<Tasks[Name]>[0],
): Promise<Awaited<ReturnType<Tasks[Name]>>> {
  const image = member.image()
  const [target, version] = typeof at === 'string' ? [homeOf(image, at), image.version] : [at, 0]
  const task = { body: encodeValues([name, input, version]) }
  const { body } = await log.atLeader(target, RUN_TASK, task, 'query')
  return decodeValues(body)[0] as Awaited<ReturnType<Tasks[Name]>>
}

/** Returns a failure of the environment, and throws a bug. */
export function expected(error: unknown): KafkaError | OperatingError {
  if (error instanceof KafkaError || error instanceof OperatingError) return error
  throw error
}
