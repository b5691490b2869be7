// Keeps a producer's requests in order when a gateway's failover has spread them over the intakes
// of several stores, which are drained independently. The log would take a later request as the
// producer's first, or report a gap, and acknowledged records would be rejected.
//
// A store's first request that continues a producer therefore waits while another store has an
// older object of its topic. From then on the log knows the producer, and its sequences keep the
// order. Gateways' clocks differ, so the wait also ends if the other store makes no progress.
// The log then takes only producers that it knows, until that store answers and has caught up.
import { OperatingError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import * as header from '../../record/header.ts'
import { listAll } from '../bucket/bulk-operations.ts'
import { INTAKE_PREFIX, parseIntakeKey } from './intake-keys.ts'
import type { ReadIntake } from './waves.ts'

/** How long an object waits for an older one that stays in another store. */
const HOLD_MS = 60_000
/** A gap is final only after this time without a change, in which held objects have their turn. */
const GAP_MS: number = 2 * HOLD_MS
/** Maximum number of remembered producers of a topic. A full table is cleared. */
const PRODUCERS_MAX = 10_000
/** Stand for the oldest key of a store that does not answer, and of an empty one. */
const [UNKNOWN, NONE] = ['', '~']

/** The other stores' intakes of one topic, at one moment. */
export interface OtherIntakes {
  /** Returns the objects before the first that must wait for an older one. */
  admit(wave: readonly ReadIntake[]): ReadIntake[]
  /** Whether the first requests of the object's producers may be in another store. */
  mayPrecede(object: ReadIntake): boolean
  /** Whether a gap before the object may still be filled. */
  mayFill(object: ReadIntake): boolean
}

interface TopicState {
  /** The oldest key of each other store, and the wall time of their last change. */
  readonly keys: string
  readonly sinceMs: number
  readonly admitted: Set<string>
}

/** Names the producers whose batches in the object depend on earlier requests. */
const continuedProducers = ({ requests }: ReadIntake): string[] =>
  (requests ?? []).flat().flatMap(({ partition, bytes }) => {
    const epoch = header.producerEpoch(bytes, 0)
    if (epoch <= 0 && header.baseSequence(bytes, 0) <= 0) return []
    return `${partition}/${header.producerId(bytes, 0)}/${epoch}`
  })

/** Whether a batch of the object depends on an earlier request of its producer. */
export const continuesProducer = (object: ReadIntake): boolean =>
  continuedProducers(object).length > 0

/** Compares one store's intake with those of the others. */
export class StoreOrder {
  readonly #others: readonly ObjectStore[]
  readonly #clock: Pick<Clock, 'wallMs'>
  readonly #seen = new Map<string, TopicState>()

  constructor(others: readonly ObjectStore[], clock: Pick<Clock, 'wallMs'>) {
    this.#others = others
    this.#clock = clock
  }

  /** Lists the other intakes. It must follow the listing of this one, to miss no older object. */
  async look(topicId: string): Promise<OtherIntakes> {
    const oldest = await Promise.all(this.#others.map((store) => oldestKey(store, topicId)))
    const [keys, nowMs] = [oldest.join(), this.#clock.wallMs()]
    const seen = this.#seen.get(topicId)
    const sinceMs = seen?.keys === keys ? Math.min(seen.sinceMs, nowMs) : nowMs
    const admitted = seen?.admitted ?? new Set()
    this.#seen.set(topicId, { keys, sinceMs, admitted })
    const quietMs = nowMs - sinceMs
    const isBehind = (object: ReadIntake): boolean =>
      quietMs < HOLD_MS && oldest.some((key) => key !== UNKNOWN && key < object.key)
    return {
      admit: (wave) => {
        const objects: ReadIntake[] = []
        for (const object of wave) {
          const fresh = continuedProducers(object).filter((name) => !admitted.has(name))
          if (fresh.length > 0 && isBehind(object)) break
          if (admitted.size >= PRODUCERS_MAX) admitted.clear()
          for (const name of fresh) admitted.add(name)
          objects.push(object)
        }
        return objects
      },
      mayPrecede: (object) => oldest.some((key) => key < object.key),
      mayFill: (object) => quietMs < GAP_MS || oldest.some((key) => key < object.key),
    }
  }

  /** Forgets the topics that no longer wait. */
  keep(topicIds: { has(topicId: string): boolean }): void {
    for (const topicId of this.#seen.keys()) if (!topicIds.has(topicId)) this.#seen.delete(topicId)
  }
}

async function oldestKey(store: ObjectStore, topicId: string): Promise<string> {
  try {
    for await (const { key } of listAll(store, `${INTAKE_PREFIX}${topicId}/`)) {
      if (parseIntakeKey(key) !== null) return key
    }
    return NONE
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error
    return UNKNOWN
  }
}
