// Decides which brokers are alive. Raft's heartbeats double as session heartbeats. Only a reply
// counts for the controller, because it proves that both directions work. Time is counted in ticks,
// and a pause of this process is a single tick, so it is never mistaken for a peer's silence.
import { HEARTBEAT_TICKS, SESSION_TICKS } from '../metadata-node.ts'

/** Ticks in which a deposed controller must respond to its successor. */
const DEPOSED_GRACE_TICKS = HEARTBEAT_TICKS + 1

/** The silence of each peer, as one broker observes it. */
export class Sessions {
  #now = 0
  /** The tick at which this broker last became controller. */
  #since = 0
  readonly #heard = new Map<number, number>()
  readonly #down = new Set<number>()

  /** Ticks since the start. */
  get now(): number {
    return this.#now
  }

  tick(): void {
    this.#now += 1
  }

  /** Renews the session of a broker. */
  heard(id: number): void {
    this.#heard.set(id, this.#now)
    this.#down.delete(id)
  }

  /** Records whether the process of a broker is known to be dead. */
  setDown(id: number, isDown: boolean): void {
    if (isDown) this.#down.add(id)
    else this.#down.delete(id)
  }

  /**
   * Gives every broker a new session when this one becomes controller. The exception is `deposed`,
   * whose failure caused the election. It is -1 after a transfer.
   */
  takeOver(deposed: number): void {
    const heard = this.#heard.get(deposed)
    this.#heard.clear()
    this.#since = this.#now
    if (heard === undefined) return
    this.#heard.set(deposed, Math.min(heard, this.#now - SESSION_TICKS + DEPOSED_GRACE_TICKS))
  }

  silentTicks(id: number): number {
    return this.#now - (this.#heard.get(id) ?? this.#since)
  }

  isDown(id: number): boolean {
    return this.#down.has(id)
  }

  /** Whether a broker is dead or has been silent for a whole session. */
  hasExpired(id: number): boolean {
    return this.isDown(id) || this.silentTicks(id) >= SESSION_TICKS
  }

  /** Whether a broker has responded within half a session. */
  isResponsive(id: number): boolean {
    return this.#heard.has(id) && !this.isDown(id) && this.silentTicks(id) <= SESSION_TICKS / 2
  }
}
