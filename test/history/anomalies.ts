// The anomalies that the checker knows. The definitions follow Jepsen's Kafka workload.

/** The anomalies, each with the invariant that it breaks. */
export const ANOMALIES = {
  /** An acknowledged or polled record is missing from the final read. */
  lost: 'INV-20',
  /** A partition with records has no final read, so losses would go unnoticed. */
  unread: 'INV-80',
  /** The final read has a value of a deleted key, and lacks the tombstone. */
  resurrected: 'INV-21',
  /** One value has two offsets. */
  duplicate: 'INV-40',
  /** One offset has two values. */
  'inconsistent-offsets': 'INV-22',
  /** A client read a value whose send failed or whose transaction did not commit. */
  'aborted-read': 'INV-27',
  /** A client read a value that was never sent. */
  phantom: 'INV-33',
  'non-monotonic-send': 'INV-40',
  'non-monotonic-poll': 'INV-73',
  /** A poll jumped over a record. */
  skipped: 'INV-23',
  /** A record precedes one that was visible before it was sent. */
  'real-time-order': 'INV-24',
  'watermark-regress': 'INV-30',
  /** A group's offset is older than an acknowledged commit. */
  'lost-commit': 'INV-50',
  /** A group's offset was never committed. */
  'phantom-commit': 'INV-50',
  /** Only a part of a transaction took effect. */
  torn: 'INV-42',
  /** A commit was acknowledged, and no part of the transaction took effect. */
  'lost-transaction': 'INV-42',
  /** A group has the offset of a transaction that did not commit. */
  'aborted-offset': 'INV-42',
  /** A group lacks the offset of a transaction that has committed. */
  'lost-offset': 'INV-42',
  /** A client saw a part of a transaction before its commit was requested. */
  'premature-read': 'INV-42',
  /** Transactions have read each other's records, or one has read its own (G1c). */
  cycle: 'INV-42',
  /** A producer committed after its successor had started. */
  'fenced-commit': 'INV-43',
  /** A transaction held the last stable offset back for longer than its timeout. */
  blocked: 'INV-44',
} as const

/** One finding of the checker. */
export interface Anomaly {
  readonly kind: keyof typeof ANOMALIES
  readonly partition: string
  readonly detail: string
}
