// Looks for the controller while a running broker hears none or has not caught up. The controller
// may not know this broker or its address yet, so the broker keeps introducing itself. If that
// takes long, the log tells the operator what to do.
import { OperatingError, asError } from '../../base/errors.ts'
import { HEARTBEAT_TICKS, SESSION_TICKS } from '../metadata-node.ts'
import { LogLimiter } from '../../flow/log-limiter.ts'
import type { AddressBook } from './address-book.ts'
import type { MemberContext } from './context.ts'
import type { Discovery, LogState } from './discovery.ts'
import { REMIND_MS, quorumAdvice } from './discovery.ts'
import type { Quorum } from './quorum.ts'
import { voterIds } from './quorum.ts'

/** A search that takes longer than this is logged and slows down. An election is shorter. */
const PATIENCE_TICKS = 2 * SESSION_TICKS

/** The search of one broker. */
export class ControllerSearch {
  readonly #context: MemberContext
  readonly #book: AddressBook
  readonly #quorum: Quorum
  readonly #discovery: Discovery
  #ticks = 0
  #reminders: LogLimiter | null = null
  #isGreeting = false
  #reasons: readonly string[] = []

  constructor(context: MemberContext, book: AddressBook, quorum: Quorum, discovery: Discovery) {
    this.#context = context
    this.#book = book
    this.#quorum = quorum
    this.#discovery = discovery
  }

  tick(isCaughtUp: boolean): void {
    const { clock, telemetry } = this.#context
    const { driver, leaderId } = this.#quorum
    if (isCaughtUp && leaderId !== -1) {
      this.#ticks = 0
      this.#reminders = null
      return
    }
    const { lastIndex } = driver.position
    const log = {
      voters: voterIds(driver.members),
      term: driver.leadership.term,
      lastIndex,
      isRunning: true,
    }
    const isOverdue = this.#ticks >= PATIENCE_TICKS
    const isDue = this.#ticks % (isOverdue ? SESSION_TICKS : HEARTBEAT_TICKS) === 0
    this.#ticks += 1
    if (isDue && !this.#isGreeting && (isOverdue || !isCaughtUp))
      this.#context.background(this.#greet(log))
    this.#reminders ??= new LogLimiter({ windowMs: REMIND_MS })
    if (!isOverdue || !this.#reminders.admits(clock.monotonicMs())) return
    if (driver.isStalled) {
      telemetry.log('error', 'cannot write the metadata log', {
        advice: 'check the disk: it is full or hangs',
      })
    } else if (leaderId === -1) {
      telemetry.log('warn', 'no controller', {
        reasons: this.#reasons,
        lastIndex,
        advice: quorumAdvice(log),
      })
    } else telemetry.log('info', 'catching up with the metadata log', { lastIndex })
  }

  async #greet(log: LogState): Promise<void> {
    this.#isGreeting = true
    try {
      const { welcomes, errors } = await this.#discovery.greet(log)
      this.#reasons = errors.map(({ message }) => message)
      if (!welcomes.some(({ isDiskStale }) => isDiskStale)) return
      await this.#book.update({ discardsLog: true })
      const text =
        'The data directory is an older copy: restart this broker to rebuild its metadata'
      this.#context.fail(new OperatingError('fenced', text))
    } catch (error) {
      this.#context.fail(asError(error))
    } finally {
      this.#isGreeting = false
    }
  }
}
