// Who may append. A WritePolicy closes whole topics by the metadata, and a check judges one batch.
// append/admission.ts applies the checks to every client's batch, by whichever way it has come.
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import type { Partition, Refusal, TopicRules } from '../../replication/partition.ts'

/** The part of a leader's rules that says who may write. */
export type WriteRules = Pick<TopicRules, 'readOnly' | 'copied'>

/** A service's rule for whole topics. It depends on the metadata alone. */
export interface WritePolicy {
  /** Returns the rules that the service sets for a topic, or null if it sets none. */
  rulesOf(image: ClusterImage, topicId: string): WriteRules | null
  /** Returns the ids of the topics whose rules a change of the metadata may have changed. */
  changedBy(delta: ImageDelta): Iterable<string>
}

/** A partition as any broker knows it. */
export type Recipient = Pick<Partition, 'topicId' | 'index' | 'rules'>

/** A service's rule for batches. `batchView` is not validated yet, and is borrowed. */
export interface AppendCheck {
  /**
   * Starts to load the facts that `refusal` needs, or returns null if none are missing. The promise
   * resolves in bounded time, even if loading fails. The same batch must then get null.
   */
  prepare(partition: Partition, batchView: Uint8Array): Promise<unknown> | null
  /** Decides in the turn of the append. If facts are missing, it returns a retriable error. */
  refusal(partition: Partition, batchView: Uint8Array, isFromIntake?: boolean): Refusal | null
  /** Applies the rule to a draft. Rejects with a KafkaError, or is null if it does not apply. */
  judge(topic: TopicImage, draft: Draft): Promise<unknown> | null
  /** Applies the rule to a batch whose leader will see only its placeholder, or is null. */
  inspect?(to: Recipient, batch: Uint8Array): Promise<Refusal | null> | null
}

/** A client's records, from which a leader will build its own batch. */
export interface Draft {
  /** Returns the records as a batch. */
  batch(): Uint8Array
  /** Whether the leader adds values that the draft lacks, such as the sum of an increment. */
  readonly hasIncrements: boolean
}

/** Like AppendCheck, for a transactional batch with its transactional id and Produce version. */
export interface TransactionCheck {
  prepare(to: Partition, batch: Uint8Array, id: string, version: number): Promise<unknown> | null
  refusal(to: Partition, batch: Uint8Array, id: string, version: number): Refusal | null
}
