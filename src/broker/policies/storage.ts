// The side of diskless topics that the request paths see. services/diskless/broker/ implements it, and loads
// with a cluster's first such topic.
import { KafkaError } from '../../base/errors.ts'
import type { PartitionImage, TopicImage } from '../../cluster/image.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { Partition, Refusal } from '../../replication/partition.ts'
import type { Identity } from '../../security/identity.ts'
import type { Manifest } from '../../tier/manifest/manifest.ts'
import type { LossQuery, LossReport, Notices } from '../../wire/cluster-admin.ts'

/** Where a topic's new batches go. A `mixed` topic stores them on disk, after placeholders. */
export type Storage = 'disk' | 'mixed' | 'bucket'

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
}

/** An acknowledged batch. */
export interface Placed {
  readonly baseOffset: number
  readonly logAppendTimeMs: number
  readonly logStartOffset: number
}

/** The error of a batch that a rule has refused. */
export class RefusedBatch extends KafkaError {
  readonly badRecordIndexes: readonly number[]

  constructor({ code, message, badRecordIndexes = [] }: Refusal) {
    super(code, message ?? 'The batch was refused')
    this.badRecordIndexes = badRecordIndexes
  }
}

/** Takes batches for any diskless partition, whichever broker leads it. */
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

/** A Kafka client, as far as its route depends on it. */
export interface Client {
  readonly clientId: string
  readonly identity: Identity
}

/** The library of a client, as its ApiVersions request has named it. */
export interface Software {
  readonly name: string
  readonly version: string
}

/**
 * librdkafka 2.4 to 2.6 and its bindings accept another leader only with a higher epoch. A stand-in
 * changes without one, so such a client would wait for a stopped broker.
 */
export const needsNewEpoch = (software: Software | undefined): boolean =>
  /(?:rdkafka|confluent-kafka-(?:go|dotnet))[ -]v?2\.[4-6]\./.test(
    `${software?.name} ${software?.version}`,
  )

/** The client of one Produce request. */
export interface Sender extends Client {
  readonly software: Software
  readonly connection: { readonly id: number }
  /** Whether a broker is live and has the client's listener. */
  readonly canReach: (id: number) => boolean
}

/** The diskless batches of one Produce request. */
export interface BucketRequest {
  /** Rejects with a KafkaError. */
  write(write: BucketWrite, transactionalId: string | null): Promise<Placed>
  /** Call it once the whole request has its result. */
  end(): void
}

/** The reason for refusing a batch whose route is no longer that of its client. */
export const REROUTED = 'Another broker serves this partition now: refresh the metadata'

/** A ListOffsets or OffsetForLeaderEpoch query on one partition. */
export interface OffsetQuery {
  readonly topic: string
  readonly index: number
  readonly currentLeaderEpoch: number
  /** A timestamp, or the leader epoch if `isEpoch`. */
  readonly wanted: number
  readonly isEpoch: boolean
  readonly version: number
  readonly isCommitted: boolean
}

/** The result of an OffsetQuery. */
export interface OffsetAnswer {
  readonly errorCode: number
  readonly timestamp: number
  readonly offset: number
  readonly leaderEpoch: number
}

/** Lets a broker of a client's zone stand in for the leader of a diskless partition. */
export interface ZoneRoutes {
  /** The zone that the client names, or null. */
  hintOf(client: Client): string | null
  /** Like `hintOf`, but null while the client must talk to the real leaders. */
  zoneOf(client: Client): string | null
  /** The broker that a zone's clients get as the leader. `canReach` tests their listener. */
  standIn(zone: string, partition: PartitionImage, canReach: (id: number) => boolean): number
  /** Whether a topic has stand-ins. */
  covers(topic: TopicImage | undefined): boolean
  /**
   * Sends the client to the real leaders if `isLasting`, or if this repeats for some seconds. With
   * a `connection`, only the repetitions on that one count.
   */
  cannotServe(client: Client, isLasting: boolean, connection?: number): void
  /** Asks the leader for a client with a zone. Returns null for any other client or topic. */
  ask(client: Client, query: OffsetQuery): Promise<OffsetAnswer> | null
  /** Whether the leader confirms that its log ends before offset `at`. */
  isBeyondEnd(partition: PartitionIdentity, at: number): Promise<boolean>
}

/** The loaded parts. */
export interface Diskless {
  readonly writer: BucketWriter
  readonly zones: ZoneRoutes
  /** Exclusive end of the offsets that a restore from `store` would find, or 0 if unknown. */
  orderedEnd(leader: Partition, store: string): number
  /** Reads the packs of a partition that this broker leads. Rejects with a KafkaError. */
  findLosses(query: LossQuery): Promise<LossReport>
  /** Starts a Kafka client's request. `isAwaited` is false for acks=0. */
  begin(sender: Sender, isAwaited: boolean): BucketRequest
  /** The producers that their requests in flight have lately held back. */
  slowProducers(): Notices['producers']
  /** Shows an archive as it would be with the records that packs have beyond it. */
  withTail(head: Manifest, store: ObjectStore): Promise<ArchiveView>
}

/** The parts before and after they have loaded. */
export interface DisklessEntrance {
  loaded(): Diskless | null
  service(): Promise<Diskless>
}

/** A manifest, and a store from which its segments can be read. */
export interface ArchiveView {
  readonly manifest: Manifest
  readonly store: ObjectStore
}
