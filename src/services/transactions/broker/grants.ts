// The partitions of this broker to which each producer may write, as its coordinator confirmed.
// A grant lasts until a marker of its transaction arrives, or until the partition's epoch changes.
//
// Confirmations and markers can overtake each other, and in version 1 their epochs are equal. Both
// therefore carry the coordinator's stamp, which rises with each decision. A marker voids the
// confirmations with a lower stamp, even those in flight (KAFKA-14884). A marker whose stamp is not
// above that of the grant is a late copy, and would end the wrong transaction.
import { Cache } from '../../../base/collections/cache.ts'
import type { Session } from './methods.ts'

/** Maximum producers with a grant. One that is evicted is verified again. */
const GRANTS_MAX = 50_000

/** A partition in one leader epoch. */
export interface Led {
  readonly topicId: string
  readonly index: number
  readonly leaderEpoch: number
}

/** A producer's claim to write. With `adds`, a write adds its partition to the transaction. */
export interface Claim extends Session {
  readonly adds: boolean
}

interface Grant {
  readonly claim: Claim
  readonly stamp: number
  readonly partitions: Set<string>
}

/** A confirmation in flight. */
export interface Watch {
  /** Ends the watch. Returns false if a marker has voided the confirmation. */
  grant(stamp: number, partitions: readonly Led[]): boolean
}

const keyOf = ({ topicId, index, leaderEpoch }: Led): string => `${topicId}/${index}/${leaderEpoch}`

/** A producer that switches to version 2 must not join its last transaction (KAFKA-18227). */
const covers = (granted: Claim, claim: Claim): boolean =>
  granted.producerEpoch === claim.producerEpoch &&
  granted.transactionalId === claim.transactionalId &&
  (granted.adds || !claim.adds)

/** The grants of one broker, by producer id. */
export class Grants {
  readonly #grants = new Cache<number, Grant>({ entriesMax: GRANTS_MAX })
  /** For each producer with confirmations in flight, their number and its highest marker. */
  readonly #watched = new Map<number, { count: number; stamp: number }>()

  /** Whether the producer may write to the partition now. */
  allows(claim: Claim, partition: Led): boolean {
    const grant = this.#grants.get(claim.producerId)
    if (grant === undefined || !covers(grant.claim, claim)) return false
    return grant.partitions.has(keyOf(partition))
  }

  /** Call this before the coordinator is asked, and `grant` after any outcome. */
  watch(claim: Claim): Watch {
    const { producerId } = claim
    const watched = this.#watched.get(producerId) ?? { count: 0, stamp: -1 }
    this.#watched.set(producerId, watched)
    watched.count++
    const grant = (stamp: number, partitions: readonly Led[]): boolean => {
      if (--watched.count === 0) this.#watched.delete(producerId)
      if (stamp < watched.stamp) return false
      if (partitions.length > 0) this.#add(claim, stamp, partitions)
      return true
    }
    return { grant }
  }

  #add(claim: Claim, stamp: number, led: readonly Led[]): void {
    const known = this.#grants.get(claim.producerId)
    const isSame = known !== undefined && covers(known.claim, claim)
    if (known !== undefined && !isSame && known.stamp > stamp) return
    const partitions = isSame ? known.partitions : new Set<string>()
    for (const partition of led) partitions.add(keyOf(partition))
    const newest = Math.max(stamp, known?.stamp ?? stamp)
    this.#grants.set(claim.producerId, {
      claim: isSame ? known.claim : claim,
      stamp: newest,
      partitions,
    })
  }

  /** Call this in the turn in which a marker is written. Returns false if it must be dropped. */
  end(producerId: number, stamp: number): boolean {
    if (stamp <= (this.#grants.get(producerId)?.stamp ?? -Infinity)) return false
    this.#grants.delete(producerId)
    const watched = this.#watched.get(producerId)
    if (watched !== undefined) watched.stamp = Math.max(watched.stamp, stamp)
    return true
  }
}
