// Where the bytes are. A topic's `Storage` may say that its records are remote: any broker then
// uploads a client's batch, and the log gets only a placeholder (record/placeholder.ts). The
// storage policy does those uploads, and turns placeholders into batches again.
import { KafkaError } from '../../base/errors.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { Partition, Refusal } from '../../replication/partition.ts'
import type { RemoteBatches } from '../../replication/read/remote-batches.ts'
import type { Manifest } from '../../tier/manifest/manifest.ts'
import type { RemoteSegments } from '../../tier/remote-segments.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import type { Client, Routes, Software } from './routes.ts'

/** A client's batch on its way to the bucket. */
export interface BucketWrite extends PartitionIdentity {
  /** Borrowed for the call. */
  readonly batchView: Uint8Array
  /** The version of the Produce request. */
  readonly version: number
  /** After this monotonic time, its placeholder is no longer sent to the leader. */
  readonly deadlineMs: number
  /** The connection that waits for the response. The same holds once it has closed. */
  readonly requester?: { readonly closed: boolean } | null
  /** Whether its request has another slice, whose batches should share the upload. */
  readonly hasMore?: boolean
}

/** An acknowledged batch. */
export interface Placed {
  readonly baseOffset: number
  readonly logAppendTimeMs: number
  readonly logStartOffset: number
}

/** A batch that was not acknowledged. */
export interface Unplaced extends Required<Refusal> {
  /** Whether it was refused only because an earlier batch of its producer is missing. */
  readonly overtakes: boolean
}

/** The error of a batch that a rule has refused. */
export class RefusedBatch extends KafkaError {
  readonly badRecordIndexes: readonly number[]

  constructor({ code, message, badRecordIndexes = [] }: Refusal) {
    super(code, message ?? 'The batch was refused')
    this.badRecordIndexes = badRecordIndexes
  }
}

/** Takes batches for any partition with remote records, whichever broker leads it. */
export interface BucketWriter {
  /** Resolves when a write should wait no longer for memory. Null means now. */
  room(): Promise<void> | null
  /** Resolves when the partition's writes have ended, so that a plain batch may follow. */
  drained(to: PartitionIdentity): Promise<void> | null
  /**
   * Validates and uploads a batch, and passes its placeholder to `commit`. Those calls keep the
   * order of a partition's writes. Rejects with a KafkaError, or with the error of `commit`.
   */
  write<T>(write: BucketWrite, commit: (placeholder: Uint8Array) => Promise<T>): Promise<T>
}

/** The client of one Produce request. */
export interface Sender extends Client {
  readonly software: Software
  readonly connection: { readonly id: number }
  /** Whether a broker is live and has the client's listener. */
  readonly canReach: (id: number) => boolean
}

/** The uploads of one Produce request. */
export interface BucketRequest {
  write(write: BucketWrite, transactionalId: string | null): Promise<Placed | Unplaced>
  /** Call it once the whole request has its result. */
  end(): void
}

/** A manifest, and a store from which its segments can be read. */
export interface ArchiveView {
  readonly manifest: Manifest
  readonly store: ObjectStore
}

/** The part of a storage policy that loads with its first topic. */
export interface RemoteStorage {
  readonly writer: BucketWriter
  readonly routes: Routes
  /** Starts a Kafka client's request. `isAwaited` is false for acks=0. */
  begin(sender: Sender, isAwaited: boolean): BucketRequest
  /** Returns why a leader must not append a placeholder, or null. */
  refusal(to: Partition, placeholder: Uint8Array): Refusal | null
  /** Exclusive end of the offsets that `store` alone could bring back, or 0 if unknown. */
  recoverableEnd(leader: Partition, store: string): number
  /** Shows an archive as it would be with the remote records beyond its end. */
  withTail(head: Manifest, store: ObjectStore): Promise<ArchiveView>
}

/** The keeper of remote records. */
export interface StoragePolicy {
  /** The sides that replicas and the tier use. */
  readonly batches: RemoteBatches
  readonly segments: RemoteSegments
  loaded(): RemoteStorage | null
  load(): Promise<RemoteStorage>
  /** Whether the cluster has ever had a topic with remote records. */
  isInUse(): boolean
  /** Whether a topic is set to keep its new records remote. */
  hasTopics(): boolean
  /** Runs before this cluster takes a bucket that may hold another history's records. */
  beforeTakeover(bucket: ClaimedStore, isAdopted: boolean): Promise<void>
}
