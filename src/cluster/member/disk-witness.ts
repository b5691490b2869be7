// Exposes a broker that returns with a snapshot of its disk. To the broker itself, a snapshot of a
// running disk looks like a power failure. So every broker keeps raising a counter on its disk and
// reports each durable value to the voters. Admission rejects a disk whose counter is behind.
import type { AddressBook } from './address-book.ts'
import type { MemberContext } from './context.ts'
import type { BrokerProcess } from './member-state.ts'
import { isOlder } from './member-state.ts'
import { REPORT_RUN } from './methods.ts'
import type { Quorum } from './quorum.ts'
import { voterIds } from './quorum.ts'

/** A snapshot that is taken this close to a crash passes for the current disk. */
const INTERVAL_MS = 2000

/** Sends this broker's reports and records those of its peers. */
export class DiskWitness {
  readonly #context: MemberContext
  readonly #book: AddressBook
  readonly #quorum: Quorum
  #dueMs = 0
  #isWriting = false

  constructor(context: MemberContext, book: AddressBook, quorum: Quorum) {
    this.#context = context
    this.#book = book
    this.#quorum = quorum
  }

  start(): void {
    this.#context.peers.handle(REPORT_RUN, (sender, from) => {
      if (sender.id === from) this.#record(sender)
      return {}
    })
  }

  tick(): void {
    const nowMs = this.#context.clock.monotonicMs()
    if (this.#isWriting || nowMs < this.#dueMs || !this.#isRegistered(this.#book.self)) return
    this.#dueMs = nowMs + INTERVAL_MS
    this.#isWriting = true
    const reported = this.#book.advanceRun().then(() => this.#context.background(this.#report()))
    this.#context.background(reported.finally(() => (this.#isWriting = false)))
  }

  /** Exposes every snapshot from before the call. Resolves once the voters have responded. */
  async finish(): Promise<void> {
    await this.#book.advanceRun()
    await this.#report()
  }

  #report(): Promise<unknown> {
    const { options, peers } = this.#context
    const others = voterIds(this.#quorum.driver.members).filter((id) => id !== options.nodeId)
    return peers.callAll(REPORT_RUN, others, this.#book.self, { timeoutMs: INTERVAL_MS })
  }

  #record(sender: BrokerProcess): void {
    // A late report of a previous process must not replace what its successor has said.
    if (!this.#isRegistered(sender) || isOlder(sender, this.#book.peer(sender.id))) return
    this.#book.witness(sender)
  }

  #isRegistered({ id, incarnation }: BrokerProcess): boolean {
    return this.#quorum.node.image().broker(id)?.incarnation === incarnation
  }
}
