// Exposes a broker that returns with a snapshot of its disk. To the broker itself, a snapshot of a
// running disk looks like a power cut. So every broker keeps raising a counter on its disk and
// reports each durable value to the voters. Admission rejects a disk whose counter is behind.
import type { AddressBook } from './address-book.ts'
import type { MemberContext } from './context.ts'
import type { BrokerProcess } from './member-state.ts'
import { isOlder } from './member-state.ts'
import { REPORT_RUN } from './methods.ts'
import type { Quorum } from './quorum.ts'
import { voterIds } from './quorum.ts'

/** A snapshot that is taken this close to the end of a process passes for the current disk. */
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
    this.#context.background(this.#report().finally(() => (this.#isWriting = false)))
  }

  async #report(): Promise<void> {
    const { clock, options, peers } = this.#context
    await this.#book.advanceRun()
    const limits = { deadlineMs: clock.monotonicMs() + INTERVAL_MS }
    for (const id of voterIds(this.#quorum.driver.members)) {
      if (id === options.nodeId) continue
      this.#context.background(peers.call(REPORT_RUN, id, this.#book.self, limits))
    }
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
