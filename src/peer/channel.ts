// One internal connection, from its handshake to its close.
//
//   handshaking ──agreement──▶ open ──▶ closed
//   handshaking ──rejection, malformed bytes, deadline──▶ closed
//
// A channel counts silence in ticks instead of elapsed time. A pause of this process delays the
// ticks too, so it is not mistaken for the peer's silence.
import { FormatError, OperatingError } from '../base/errors.ts'
import { KiB } from '../base/units.ts'
import type { Connection, ConnectionHandler } from '../ports/network.ts'
import type { FrameWriter } from './frames.ts'
import { FRAME_BYTES_MAX, FrameReader, PING } from './frames.ts'
import type { Agreement, HandshakeOptions } from './handshake.ts'
import { Handshake } from './handshake.ts'
import type { CloseCause, ChannelHandler, PeerChannel } from './peers.ts'
import { ANONYMOUS, type PeerProcess } from './processes.ts'

/** The interval between calls of `Channel.tick`. */
export const TICK_MS = 1000
/** A channel closes after this many whole ticks of silence, or of handshaking. */
const SILENT_TICKS_MAX = 3
const HANDSHAKE_FRAME_BYTES_MAX = KiB

/** Describes how a channel ended. */
export interface ChannelEnd {
  readonly cause: CloseCause
  readonly wasOpen: boolean
  /** The handshake's rejection, or the error in a malformed frame. */
  readonly fault: OperatingError | FormatError | null
}

/** Receives a channel's changes of state. */
export interface ChannelOwner {
  /** Returns the channel's handler, or null to close it. */
  agreed(channel: Channel, agreement: Agreement): ChannelHandler | null
  /** Called exactly once, after the handler's `onClose`. */
  ended(channel: Channel, end: ChannelEnd): void
}

/** A connection to another broker. */
export class Channel implements PeerChannel, ConnectionHandler {
  peerId = -1
  version = -1
  /** The peer's cluster at the time of the handshake. */
  clusterId: string | null = null
  /** The peer's process at the time of the handshake. */
  process: PeerProcess = ANONYMOUS
  kind = ''
  readonly #connection: Connection
  readonly #writer: FrameWriter
  readonly #reader = new FrameReader(HANDSHAKE_FRAME_BYTES_MAX, (frame) => this.#onFrame(frame))
  readonly #handshake: Handshake
  readonly #owner: ChannelOwner
  #handler: ChannelHandler | null = null
  #silentTicks = 0
  /** Set once the channel is closing. */
  #cause: CloseCause | null = null
  #fault: ChannelEnd['fault'] = null

  constructor(
    connection: Connection,
    writer: FrameWriter,
    handshake: Omit<HandshakeOptions, 'send'>,
    owner: ChannelOwner,
  ) {
    this.#connection = connection
    this.#writer = writer
    this.#handshake = new Handshake({ ...handshake, send: (frame) => this.send([frame]) })
    this.#owner = owner
  }

  /** Begins the handshake. */
  start(): void {
    this.#handshake.start()
  }

  get queuedBytes(): number {
    return this.#connection.queuedBytes
  }

  send(parts: readonly Uint8Array[], written?: () => void): void {
    this.#connection.write(this.#writer.frame(parts), written)
  }

  close(): void {
    this.#cause ??= 'local'
    this.#connection.destroy()
  }

  /** Pings the peer, or closes the channel if the peer has been silent for too long. */
  tick(): void {
    if (++this.#silentTicks > SILENT_TICKS_MAX) {
      this.#cause ??= 'silent'
      this.close()
    } else if (this.#handler !== null) {
      if (this.queuedBytes === 0) this.#connection.write(PING)
      this.#reader.trim()
    }
  }

  onBytes(view: Uint8Array): void {
    try {
      this.#reader.push(view)
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      if (this.#cause === null) this.#fault = error
      this.close()
    }
    // A stranger cannot extend the handshake's deadline by sending slowly.
    if (this.#handler !== null) this.#silentTicks = 0
  }

  receiveInto(): Uint8Array | null {
    return this.#cause === null ? this.#reader.receiveInto() : null
  }

  onDrain(): void {
    // Senders use `written` instead.
  }

  onClose(): void {
    const cause = (this.#cause ??= 'reset')
    this.#handler?.onClose(cause)
    this.#owner.ended(this, { cause, wasOpen: this.#handler !== null, fault: this.#fault })
  }

  #onFrame(frame: Uint8Array): void {
    if (this.#cause !== null) return
    if (this.#handler === null) this.#stepHandshake(frame)
    else this.#handler.onFrame(frame)
  }

  #stepHandshake(frame: Uint8Array): void {
    const outcome = this.#handshake.step(frame)
    if (outcome === null) return
    if (outcome instanceof OperatingError) this.#fault = outcome
    else {
      this.peerId = outcome.theirs.nodeId
      this.clusterId = outcome.theirs.clusterId
      this.process = outcome.theirs
      this.kind = outcome.channel
      this.version = outcome.version
      this.#handler = this.#owner.agreed(this, outcome)
    }
    if (this.#handler !== null) this.#reader.bytesMax = FRAME_BYTES_MAX
    else {
      // Flush the last message, from which the other side learns the reason.
      this.#cause = 'local'
      this.#connection.end()
    }
  }
}
