// Writes and reads the records of a consumer group in Kafka's formats. A member has three records,
// and exists only if it has its profile. membership.ts decides their order.
import {
  consumerGroupCurrentMemberAssignmentValue as progressValue,
  consumerGroupMemberMetadataValue as profileValue,
  consumerGroupMetadataValue as groupValue,
  consumerGroupRegularExpressionValue as patternValue,
  consumerGroupTargetAssignmentMemberValue as targetValue,
  consumerGroupTargetAssignmentMetadataValue as targetEpochValue,
} from '../../../../wire/messages/internal/consumer-group.ts'
import type {
  ConsumerGroupMemberMetadataValue,
  TopicPartitions,
} from '../../../../wire/messages/internal/consumer-group.ts'
import type { Assignment } from '../assignors/assignor.ts'
import type { GroupHost } from '../modern/types.ts'
import { hold } from './reconcile.ts'
import type { Draft, Holdings, Progress } from './reconcile.ts'
import type { Resolution } from './subscriptions.ts'

/** The record types. */
export const Type = {
  GROUP: 3,
  PROFILE: 5,
  TARGET_EPOCH: 6,
  TARGET: 7,
  PROGRESS: 8,
  PATTERN: 16,
} as const

/** The facts that a member has sent about itself. */
export type Profile = Readonly<ConsumerGroupMemberMetadataValue>

/** The epochs of a group. */
export interface Epochs {
  /** Rises with each change of members, subscriptions or topics. */
  epoch: number
  /** The hash of the topics in the target assignment. */
  topicsHash: number
  /** The group epoch for which the target assignment was computed. */
  targetEpoch: number
  /** Wall time of that computation, or 0. */
  assignedMs: number
}

/** The state in a group's records. */
export interface Stored {
  readonly epochs: Epochs
  readonly profiles: ReadonlyMap<string, Profile>
  readonly targets: ReadonlyMap<string, Assignment>
  readonly progress: ReadonlyMap<string, Progress>
  readonly patterns: ReadonlyMap<string, Resolution>
}

/** Lists holdings by topic, with ascending partitions. */
export const listHoldings = (holdings: Holdings): TopicPartitions[] =>
  Array.from(holdings, ([topicId, epochs]) => {
    const partitions = [...epochs.keys()].sort((a, b) => a - b)
    return { topicId, partitions, assignmentEpochs: partitions.map((one) => epochs.get(one) ?? 0) }
  })

/** The writer of one group's records. */
export class Records {
  readonly #host: GroupHost

  constructor(host: GroupHost) {
    this.#host = host
  }

  putEpoch({ epoch, topicsHash }: Epochs): void {
    this.#host.put(Type.GROUP, null, groupValue, { epoch, metadataHash: topicsHash })
  }

  putTargetEpoch({ targetEpoch, assignedMs }: Epochs): void {
    const value = { assignmentEpoch: targetEpoch, assignmentTimestamp: assignedMs }
    this.#host.put(Type.TARGET_EPOCH, null, targetEpochValue, value)
  }

  putProfile(memberId: string, profile: Profile): void {
    this.#host.put(Type.PROFILE, memberId, profileValue, profile)
  }

  putTarget(memberId: string, target: Assignment): void {
    const topicPartitions = Array.from(target, ([topicId, partitions]) => ({ topicId, partitions }))
    this.#host.put(Type.TARGET, memberId, targetValue, { topicPartitions })
  }

  putProgress(memberId: string, progress: Progress): void {
    this.#host.put(Type.PROGRESS, memberId, progressValue, {
      memberEpoch: progress.epoch,
      previousMemberEpoch: progress.previousEpoch,
      state: progress.state,
      assignedPartitions: listHoldings(progress.assigned),
      partitionsPendingRevocation: listHoldings(progress.revoking),
    })
  }

  putPattern(pattern: string, resolution: Resolution): void {
    this.#host.put(Type.PATTERN, pattern, patternValue, resolution)
  }

  deleteMember(memberId: string): void {
    for (const type of [Type.PROFILE, Type.PROGRESS, Type.TARGET]) this.#host.delete(type, memberId)
  }

  /** Reads the group. A new one starts in epoch 1, as in Kafka, because 0 means a join. */
  read(): Stored {
    const host = this.#host
    const group = host.read(Type.GROUP, groupValue).get('')
    const target = host.read(Type.TARGET_EPOCH, targetEpochValue).get('')
    return {
      epochs: {
        epoch: group?.epoch ?? 1,
        topicsHash: group?.metadataHash ?? 0,
        targetEpoch: target?.assignmentEpoch ?? 1,
        assignedMs: target?.assignmentTimestamp ?? 0,
      },
      profiles: host.read(Type.PROFILE, profileValue),
      targets: mapValues(host.read(Type.TARGET, targetValue), ({ topicPartitions }) => {
        return new Map(topicPartitions.map(({ topicId, partitions }) => [topicId, partitions]))
      }),
      progress: mapValues(host.read(Type.PROGRESS, progressValue), (value) => ({
        epoch: value.memberEpoch,
        previousEpoch: value.previousMemberEpoch,
        state: value.state,
        assigned: holdingsOf(value.assignedPartitions, value.memberEpoch),
        revoking: holdingsOf(value.partitionsPendingRevocation, value.memberEpoch),
      })),
      patterns: mapValues(host.read(Type.PATTERN, patternValue), (one) => ({
        ...one,
        version: -1,
      })),
    }
  }
}

const mapValues = <A, B>(map: ReadonlyMap<string, A>, convert: (value: A) => B): Map<string, B> =>
  new Map(Array.from(map, ([name, value]) => [name, convert(value)]))

function holdingsOf(topics: readonly TopicPartitions[], memberEpoch: number): Holdings {
  const holdings: Draft = new Map()
  for (const { topicId, partitions, assignmentEpochs } of topics) {
    for (const [at, partition] of partitions.entries()) {
      hold(holdings, topicId, partition, assignmentEpochs?.[at] ?? Math.max(0, memberEpoch))
    }
  }
  return holdings
}
