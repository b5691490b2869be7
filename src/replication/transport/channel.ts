// The replication traffic between this broker and one peer, for all partitions and in both
// directions. The messages and records of one turn leave in one frame.
//
// Flow control uses credits. A broker sends batches only within the window that its peer has
// granted. The window shrinks with the room in the peer's write cache, so a slow disk paces the
// stream instead of stopping it. Neither side stops reading, so acknowledgements and seals still
// pass. Unsent records wait in the log, not in a queue.
//
// A follower with a full disk grants no credit, but still gets the log start. It also gets a few
// records if an epoch cannot open without it, because retention runs only in an open epoch.
import { FormatError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { KiB, MiB } from '../../base/units.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { LogStore } from '../../log/store/log-store.ts'
import type { PeerChannel } from '../../peer/peers.ts'
import type { Message } from '../core/messages.ts'
import { readEntry } from './codec.ts'
import { checkMessage } from './entry-check.ts'
import { FrameBuilder } from './frame-builder.ts'

/** Maximum bytes of batches that a peer may have in flight. One batch may exceed it. */
const WINDOW_BYTES_MAX = 8 * MiB
/** The smallest grant, which is also the smallest window. */
const CREDIT_BYTES = MiB
/** Maximum bytes that `overdraw` sends without credit. They go into the peer's disk reserve. */
const OVERDRAFT_BYTES_MAX = 8 * MiB
/** A frame is sent once it has this size, so that the peer can start to work on it. */
const FRAME_BYTES = 256 * KiB
/**
 * A channel with this many unsent bytes is closed. Only a peer that has stopped reading causes it.
 */
const QUEUED_BYTES_MAX = 256 * MiB
const SLOTS_MAX = 1 << 22

/** A local replica as a channel sees it. */
export interface Endpoint {
  readonly identity: PartitionIdentity
  /** A small number that no other open replica of this broker has. */
  readonly slot: number
  readonly isClosed: boolean
  receive(from: number, message: Message): void
}

/** A stream that has something to send. */
export interface Source {
  /** Sends one portion. The source queues itself again if it has more. */
  pump(): void
}

/** Dependencies of a channel. */
export interface ChannelHost {
  readonly store: Pick<LogStore, 'clock' | 'roomBytes' | 'pressed' | 'full' | 'onRelief'>
  /** Whether this broker should not be given leadership. */
  isUnfit(): boolean
  find(identity: PartitionIdentity): Endpoint | undefined
}

/** A partition that the peer has named. */
interface Binding {
  readonly identity: PartitionIdentity
  endpoint: Endpoint | undefined
}

/** One replication connection. */
export class Channel {
  /** Whether the peer should not be given leadership. */
  isPeerUnfit = false
  readonly #channel: PeerChannel
  readonly #host: ChannelHost
  readonly #frame = new FrameBuilder()
  /** The partitions that this side has named, by slot. */
  readonly #named = new Map<number, PartitionIdentity>()
  readonly #bindings = new Map<number, Binding>()
  /** Sources in round-robin order. */
  #sources: Source[] = []
  #credit = 0
  /** Credit that the peer has received and not used. It is negative after a large batch. */
  #granted = 0
  #wasUnfit = false
  #awaitsRelief = false
  #isScheduled = false
  #isClosed = false

  constructor(channel: PeerChannel, host: ChannelHost) {
    this.#channel = channel
    this.#host = host
    this.grant()
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Adds a message to this turn's frame. */
  send({ slot, identity }: Endpoint, message: Message): void {
    if (this.#named.get(slot) !== identity) {
      this.#named.set(slot, identity)
      this.#frame.add(slot, { kind: 'bind', ...identity })
    }
    this.#frame.add(slot, message)
    this.#schedule()
  }

  /** Calls `release` once the messages sent so far have left. */
  whenWritten(release: () => void): void {
    this.#frame.whenWritten(release)
  }

  /** Uses credit, or returns unused credit if `bytes` is negative. */
  spend(bytes: number): void {
    this.#credit -= bytes
    if (bytes < 0) this.#schedule()
  }

  /** Pumps `source` at the end of this turn, or once there is credit. */
  enqueue(source: Source): void {
    this.#sources.push(source)
    if (this.#credit > 0) this.#schedule()
  }

  /** Whether the peer's disk is full and its credit is used up, so that queued sources wait. */
  get isBlocked(): boolean {
    return this.#credit <= 0 && this.isPeerUnfit
  }

  /** Pumps a queued source although there is no credit, up to a limit for the whole channel. */
  overdraw(source: Source): void {
    const at = this.#credit > -OVERDRAFT_BYTES_MAX ? this.#sources.indexOf(source) : -1
    if (at >= 0) this.#sources.splice(at, 1)[0]?.pump()
  }

  /** Delivers the entries of a received frame. Throws FormatError. */
  receive(frame: Uint8Array): void {
    const reader = new Reader(frame)
    while (reader.left > 0) {
      const entry = readEntry(reader)
      if (entry.kind === 'credit') {
        this.isPeerUnfit = entry.isUnfit
        this.spend(-entry.bytes)
      } else if (entry.kind === 'bind') {
        const { slot, topicId, index } = entry
        if (slot >= SLOTS_MAX) throw new FormatError('A peer names too many partitions')
        this.#bindings.set(slot, { identity: { topicId, index }, endpoint: undefined })
      } else {
        checkMessage(entry)
        if (entry.kind === 'append') this.#granted -= entry.parts[0]?.length ?? 0
        this.#endpoint(entry.slot)?.receive(this.#channel.peerId, entry)
      }
    }
    if (this.#owed >= CREDIT_BYTES) this.grant()
  }

  /** The credit that would fill the peer's window. */
  get #owed(): number {
    const window = Math.min(Math.floor(this.#host.store.roomBytes), WINDOW_BYTES_MAX)
    return Math.max(window, CREDIT_BYTES) - this.#granted
  }

  #endpoint(slot: number): Endpoint | undefined {
    const binding = this.#bindings.get(slot)
    if (binding === undefined) throw new FormatError('A replication entry has an unknown slot')
    if (binding.endpoint?.isClosed !== false) binding.endpoint = this.#host.find(binding.identity)
    return binding.endpoint
  }

  /** Returns credit to the peer if the log has room, and reports a change of fitness. */
  grant(): void {
    if (this.#isClosed) return
    const { store } = this.#host
    const isDue = this.#owed >= CREDIT_BYTES && !store.full
    const isPressed = isDue && store.pressed
    if (isPressed && !this.#awaitsRelief) {
      this.#awaitsRelief = true
      store.onRelief(() => {
        this.#awaitsRelief = false
        this.grant()
      })
    }
    const bytes = isDue && !isPressed ? this.#owed : 0
    const isUnfit = this.#host.isUnfit()
    if (bytes === 0 && isUnfit === this.#wasUnfit) return
    this.#granted += bytes
    this.#wasUnfit = isUnfit
    this.#frame.add(0, { kind: 'credit', bytes, isUnfit })
    this.#schedule()
  }

  close(): void {
    this.#isClosed = true
    this.#sources = []
    this.#channel.close()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#host.store.clock.turn(this.#flush)
  }

  readonly #flush = (): void => {
    const frame = this.#frame
    const sources = this.#sources
    let next = 0
    while (next < sources.length && this.#credit > 0) {
      sources[next++]?.pump()
      if (frame.bytes >= FRAME_BYTES) frame.sendTo(this.#channel)
    }
    if (next === sources.length) sources.length = 0
    else sources.splice(0, next)
    this.#isScheduled = false
    if (frame.bytes > 0) frame.sendTo(this.#channel)
    if (this.#channel.queuedBytes > QUEUED_BYTES_MAX) this.#channel.close()
  }
}
