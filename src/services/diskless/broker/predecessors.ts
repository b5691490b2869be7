// A partition accepts any sequence from a producer that it does not know. A new producer may change
// brokers while the former one still uploads its first batch, and the second batch would overtake
// it. A leader therefore asks all brokers before it lets such a producer start above sequence 0.
import * as header from '../../../record/header.ts'
import { isSuccessor } from '../../../record/placeholder.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { FIND_PREDECESSOR } from './methods.ts'
import type { Writer } from './writer.ts'

const startsLate = ({ log }: Partition, placeholder: Uint8Array): boolean =>
  header.baseSequence(placeholder, 0) > 0 &&
  header.isIdempotent(placeholder) &&
  !log.state.producers.has(header.uncheckedProducerId(placeholder, 0))

/** Both sides of that question on one broker. */
export class Predecessors {
  readonly #broker: Shared
  /** For each placeholder that was asked about, whether an earlier batch may exist. */
  readonly #answers = new WeakMap<Uint8Array, boolean>()

  constructor(broker: Shared, writer: Writer) {
    this.#broker = broker
    broker.member.peers.handle(FIND_PREDECESSOR, (request) => ({
      isFound: writer.hasPredecessor(request, request.placeholder),
    }))
  }

  /** Resolves once `isAwaited` can decide. Returns null if it already can. */
  prepare(to: Partition, placeholder: Uint8Array): Promise<unknown> | null {
    if (!startsLate(to, placeholder)) return null
    if (isSuccessor(placeholder) || this.#answers.has(placeholder)) return null
    const request = { topicId: to.topicId, index: to.index, placeholder }
    const { member } = this.#broker
    const ids = Array.from(member.image().liveBrokers(), ({ id }) => id)
    return member.peers.callAll(FIND_PREDECESSOR, ids, request).then(({ responses }) => {
      const mayExist = ids.some((id) => responses.get(id)?.isFound !== false)
      this.#answers.set(placeholder, mayExist)
    })
  }

  /** Whether an earlier batch of the placeholder's producer must come first. */
  isAwaited(to: Partition, placeholder: Uint8Array): boolean {
    return startsLate(to, placeholder) && this.#answers.get(placeholder) === true
  }
}
