// What a topic's settings mean for the leader of one of its partitions, already parsed. Made from
// the topic's configuration by whoever wires the broker.
import type { Codec } from '../ports/compression.ts'
import type { BatchRules } from '../record/validate.ts'

/** A topic's parsed settings. The leader sets `nowMs` and `produceVersion` for each append. */
export interface TopicRules extends BatchRules {
  /** The topic's `compression.type`. `producer` keeps the client's codec. */
  readonly compression: Codec | 'producer'
}
