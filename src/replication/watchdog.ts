// Finds the replicas from which a leader gets no response although their channel is open. The
// protocol retransmits nothing, so a log that does not open, a hanging disk or a bug would stall
// the exchange silently. The watchdog reports it and begins it again, with exponential backoff.
//
// It counts ticks and not time, so a pause of this process does not look like a stall.
import type { PartitionIdentity } from '../log/store/log-host.ts'
import { retry } from './core/events.ts'
import type { Core, Frozen } from './core/state.ts'
import { hasStarted, streamTo } from './core/state.ts'
import { receivesLog } from './core/takeover.ts'
import type { ReplicaHost, Stall } from './host.ts'
import { isSeeded } from './repair/seed.ts'

/** Ticks until the first retry, and between the last ones: 5 and 60 seconds. */
const PATIENCE_TICKS = 50
const PATIENCE_TICKS_MAX = 600
/** A replica that copies the archive gets this many times as long: ten minutes. */
const SEED_PATIENCE = 120

interface Wait {
  /** Whether the takeover had ended. */
  readonly isStreaming: boolean
  /** The furthest offset that the exchange has reached. */
  readonly reached: number
  ticks: number
  limit: number
}

/** The message that the leader needs next from replica `peer`, or null. */
function awaitedFrom({ state, log }: Frozen<Core>, peer: number): Stall['awaits'] | null {
  const { lead, assignment } = state
  if (lead === null || state.isBusy) return null
  if (lead.stage === 'sealing') {
    const isAsked = assignment.sealing.copyset.includes(peer)
    return isAsked && !lead.votes.some(({ from }) => from === peer) ? 'promised' : null
  }
  if (!hasStarted(state)) return lead.chosen?.from === peer ? 'append' : null
  if (!receivesLog(assignment, peer)) return null
  const stream = streamTo(state, peer)
  if (stream?.stage !== 'flowing') return 'at'
  // Acknowledgements count only from the epoch start on, which a long backfill has not reached.
  return stream.lastEpoch === log.lastEpoch && stream.ackedEnd < stream.end ? 'ack' : null
}

/** Watches the other replicas during one epoch of a leader. */
export class Watchdog {
  readonly #host: ReplicaHost
  readonly #core: Frozen<Core>
  readonly #identity: PartitionIdentity
  readonly #waits = new Map<number, Wait>()

  constructor(host: ReplicaHost, core: Frozen<Core>, identity: PartitionIdentity) {
    this.#host = host
    this.#core = core
    this.#identity = identity
  }

  /** Whether the last tick found nothing to wait for. */
  get isIdle(): boolean {
    return this.#waits.size === 0
  }

  /** Counts `ticks` ticks. A broker with many active replicas visits each less often. */
  tick(ticks: number): void {
    const { live } = this.#core.state.assignment
    for (const peer of this.#waits.keys()) if (!live.includes(peer)) this.#waits.delete(peer)
    for (const peer of live) {
      // A new channel restarts the exchange by itself.
      const isConnected = this.#host.channels.to(peer) !== undefined
      const awaited = isConnected ? awaitedFrom(this.#core, peer) : null
      if (awaited === null) this.#waits.delete(peer)
      else this.#wait(peer, awaited, this.#maySeed(peer) ? ticks / SEED_PATIENCE : ticks)
    }
  }

  /** Whether `peer` may be copying the archive. It responds only afterwards. */
  #maySeed(peer: number): boolean {
    if (streamTo(this.#core.state, peer)?.stage !== 'resetting') return false
    const log = this.#host.store.get(this.#identity)
    return log !== undefined && isSeeded(log.settings)
  }

  #wait(peer: number, awaited: Stall['awaits'], ticks: number): void {
    const { state, log } = this.#core
    const isStreaming = hasStarted(state)
    const reached = isStreaming ? (streamTo(state, peer)?.ackedEnd ?? -1) : log.end
    const wait = this.#waits.get(peer)
    if (wait === undefined || reached > wait.reached || isStreaming !== wait.isStreaming) {
      this.#waits.set(peer, { isStreaming, reached, ticks: 0, limit: PATIENCE_TICKS })
    } else if ((wait.ticks += ticks) >= wait.limit) {
      wait.ticks = 0
      wait.limit = Math.min(2 * wait.limit, PATIENCE_TICKS_MAX)
      this.#host.stalled({ ...this.#identity, broker: peer, awaits: awaited })
      retry(this.#core, peer)
    }
  }
}
