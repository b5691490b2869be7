// The table of retry policies. A caller picks one by what it waits for, and adds its own deadline
// or number of attempts. backoff.ts runs a policy for one call, and loop.ts for background work.
// Each policy is a separate export, so a bundle holds only those that it uses.
import type { RetryPolicy } from './backoff.ts'

/** A request waits for another request, which ends within milliseconds. */
export const TURN_RETRY: RetryPolicy = { firstMs: 2, waitMsMax: 100 }
/** A request waits for a new leader or controller. The cap adds to the time of a failover. */
export const FAILOVER_RETRY: RetryPolicy = { firstMs: 5, waitMsMax: 200 }
/** Brokers wait for each other, or for each other's locks. */
export const PEER_RETRY: RetryPolicy = { firstMs: 10, waitMsMax: 250 }
/** A client, or a broker in that role, repeats a whole request. */
export const CLIENT_RETRY: RetryPolicy = { firstMs: 50, waitMsMax: 1_000 }
/** Background work that readers wait for, such as a link's fetch or a queue's state. */
export const SERVICE_RETRY: RetryPolicy = { firstMs: 100, waitMsMax: 2_000 }
/** The repair of a damaged segment waits for a sound copy. */
export const REPAIR_RETRY: RetryPolicy = { firstMs: 250, waitMsMax: 8_000 }
/** The load of a service's code waits for a free file descriptor. */
export const LOAD_RETRY: RetryPolicy = { firstMs: 250, waitMsMax: 8_000 }
/** A small request to a bucket, which must succeed soon after an outage. */
export const BUCKET_RETRY: RetryPolicy = { firstMs: 500, waitMsMax: 5_000 }
/** A commit to an Iceberg table, which reads the table's state again. */
export const COMMIT_RETRY: RetryPolicy = { firstMs: 500, waitMsMax: 30_000 }
/** An upload or a claim. Thousands of partitions may fail together. */
export const ARCHIVE_RETRY: RetryPolicy = { firstMs: 1_000, waitMsMax: 60_000 }

/** The fixed pauses of work that does not count its failures, by what the failure delays. */
export const RETRY_MS = {
  /** A client's request, while its leader opens. */
  request: 50,
  /** The start of a broker, or a truncation. */
  start: 250,
  /** A write in the background, such as a checkpoint. */
  write: 500,
  /** One step of a replica, an index, a transaction or the audit log. */
  step: 1_000,
  /** The first use of a partition or a topic. Each attempt is expensive. */
  open: 5_000,
  /** Compaction or a scrub, which no client waits for. */
  upkeep: 60_000,
} as const

/** The attempts of work that loses a race, reads the new state and starts again without a pause. */
export const RACE_ATTEMPTS_MAX = 8
