// One client's event stream. The client pulls one event at a time, so nothing queues up for a slow
// client. A stream that falls behind the feed's buffer reads from the upstream until it catches up.
// This file knows nothing of HTTP and writes to an `Outlet`.
//
//   open ──client disconnects, lifetime expires, access ends, or a feed fails──▶ closed
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, isClosed } from '../../src/base/errors.ts'
import type { Bounds } from '../../src/ports/upstream.ts'
import type { Caller } from '../auth/caller.ts'
import { isUnavailable } from '../bucket/tiered-upstream.ts'
import { problemOf } from '../problems.ts'
import type { Feed } from './feed.ts'
import { encode, eventOf, idOf } from './frames.ts'
import type { Framing, Frame } from './frames.ts'

/** The destination of events, such as a ReadableStream controller. */
export interface Outlet {
  enqueue(bytes: Uint8Array): void
  /** Ends the output. `problem` is the title of the problem that ended it, if any. */
  close(problem?: string): void
}

/** A stream as its connection and its owner see it. `EventStream` describes the methods. */
export type PushStream = Pick<
  EventStream,
  'pull' | 'heartbeat' | 'review' | 'finish' | 'close' | 'sentMs'
>

/** The services that a stream needs from its owner. */
export interface StreamHost {
  /** Reads a frame that is not in the feed's buffer. */
  read(feed: Feed, from: number): Promise<Frame>
  bounds(feed: Feed): Promise<Bounds>
  now(): number
  closed(stream: EventStream): void
  /** Reports an unexpected exception. */
  failed(error: unknown): void
}

/** A stream's position in one partition. */
export interface Track {
  readonly feed: Feed
  /** The next offset that the client needs. */
  at: number
}

/** The client of a stream and its positions. */
export interface Subscription {
  readonly tracks: readonly Track[]
  /** Undefined if authentication is off. */
  readonly caller: Caller | undefined
}

/** Delivers the events of one or more partitions to one client. */
export class EventStream {
  readonly #host: StreamHost
  readonly #tracks: readonly Track[]
  readonly #unwatch: readonly (() => void)[]
  readonly #outlet: Outlet
  readonly #caller: Caller | undefined
  readonly #framing: Framing
  /** Whether the initial position has been sent. */
  #hasSentPosition = false
  /** Whether the client is waiting for the next event. */
  #hasDemand = false
  #isReading = false
  #isClosed = false
  /** After an outage has ended a feed, the offset up to which each track is still delivered. */
  #lastEnds: readonly number[] | null = null
  /** Index of the track to check first. It rotates so that no partition starves. */
  #first = 0
  /** Time of the last send, on the host's clock. */
  sentMs: number

  constructor(
    host: StreamHost,
    { tracks, caller }: Subscription,
    outlet: Outlet,
    framing: Framing,
  ) {
    this.#host = host
    this.#caller = caller
    this.#outlet = outlet
    this.#framing = framing
    this.#tracks = tracks
    this.sentMs = host.now()
    const changed = (): void => this.#deliver()
    this.#unwatch = tracks.map(({ feed }) => feed.watch(changed))
  }

  /** Requests the next event, which is sent as soon as it is available. */
  pull(): void {
    if (this.#isClosed) return
    this.#hasDemand = true
    if (this.#hasSentPosition) {
      this.#deliver()
      return
    }
    // Send the position first, so that a client can resume even before its first event.
    this.#hasSentPosition = true
    this.#send(encode(this.#framing.first + this.#framing.position(this.#id())))
  }

  /** Sends a heartbeat to a waiting client, which keeps the connection from timing out. */
  heartbeat(): void {
    if (this.#hasDemand) this.#send(encode(this.#framing.heartbeat(this.#id())))
  }

  /** Ends the stream if its access has ended, and resumes it if its throttle has passed. */
  review(): void {
    this.#caller?.confirm().then(
      () => this.#deliver(),
      (error: unknown) => this.#fail(error),
    )
  }

  /** Sends `last` unless it is empty, and ends the stream. `problem` goes to `Outlet.close`. */
  finish(last: Uint8Array = encode(this.#framing.last), problem?: string): void {
    if (this.#isClosed) return
    if (last.length > 0) this.#outlet.enqueue(last)
    this.#outlet.close(problem)
    this.close()
  }

  /** Releases the stream without writing to the outlet. Idempotent. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#hasDemand = false
    for (const unwatch of this.#unwatch) unwatch()
    this.#host.closed(this)
  }

  #send(bytes: Uint8Array): void {
    this.#hasDemand = false
    this.sentMs = this.#host.now()
    this.#outlet.enqueue(bytes)
  }

  /** Charges `bytes` and returns whether the client may receive more. Ends a revoked stream. */
  #charge(bytes: number): boolean {
    if (this.#caller === undefined) return true
    try {
      this.#caller.verify()
      return this.#caller.charge('fetch', bytes) === 0
    } catch (error) {
      this.#fail(error)
      return false
    }
  }

  /** Sends the next event if there is one and the client waits for it. */
  #deliver(): void {
    const tracks = this.#tracks
    if (!this.#hasDemand || !this.#charge(0)) return
    const failure = tracks.find(({ feed }) => feed.failure !== null)?.feed.failure ?? null
    // One partition's outage must not withhold the records that the bucket or other leaders have.
    if (failure !== null) {
      const isOutage = isUnavailable(failure) && !isClosed(failure)
      this.#lastEnds ??= tracks.map(({ feed }) => (isOutage ? feed.end : 0))
    }
    for (let i = 0; i < tracks.length; i++) {
      if (!this.#hasDemand || this.#isReading) return
      const index = (this.#first + i) % tracks.length
      const track = tracks[index] as Track
      // A client that resumes from another gateway may be ahead of this feed, and waits for it.
      while (track.at < (this.#lastEnds?.[index] ?? track.feed.end)) {
        const frame = track.feed.frameAt(track.at)
        if (frame === null) {
          void this.#catchUp(track)
          return
        }
        this.#sendFrame(track, frame)
        if (frame.data === null && !this.#isClosed) continue
        this.#first = index + 1
        return
      }
    }
    if (failure !== null) this.#fail(failure)
  }

  #sendFrame(track: Track, frame: Frame): void {
    const { next, data } = frame
    this.#charge(data?.length ?? 0)
    if (this.#isClosed) return
    track.at = next
    if (data === null) return
    this.#send(this.#tracks.length === 1 ? frame.event(this.#framing, data) : this.#event('', data))
  }

  #event(name: string, data: Uint8Array): Uint8Array {
    return eventOf(this.#framing, this.#id(), name, data)
  }

  #id(): string {
    return idOf(this.#tracks.map(({ feed, at }) => ({ partition: feed.place.partition, at })))
  }

  async #catchUp(track: Track): Promise<void> {
    this.#isReading = true
    try {
      const frame = await this.#host.read(track.feed, track.at)
      if (frame.next === track.at) this.#endForRetry()
      else if (!this.#isClosed) this.#sendFrame(track, frame)
    } catch (error) {
      const isOutOfRange =
        error instanceof KafkaError && error.code === ErrorCode.OFFSET_OUT_OF_RANGE
      if (isOutOfRange) await this.#skipGap(track).catch((cause: unknown) => this.#fail(cause))
      else this.#fail(error)
    }
    this.#isReading = false
    this.#deliver()
  }

  /** Moves to the nearest existing offset and sends a `gap` event. */
  async #skipGap(track: Track): Promise<void> {
    const { start, end } = await this.#host.bounds(track.feed)
    const from = track.at
    track.at = Math.max(start, Math.min(from, end))
    if (track.at === from) {
      this.#endForRetry()
      return
    }
    const { partition } = track.feed.place
    const gap = JSON.stringify({ partition, from, nextOffset: track.at })
    if (!this.#isClosed) this.#send(this.#event('gap', encode(gap)))
  }

  /** Ends the stream because the upstream lags the feed. The client reconnects after its delay. */
  #endForRetry(): void {
    this.finish(encode(''))
  }

  #fail(error: unknown): void {
    if (this.#isClosed) return
    const event = (data: Uint8Array): Uint8Array => this.#event('problem', data)
    endWith(this, error, event, (bug) => this.#host.failed(bug))
  }
}

/** Ends a stream with a `problem` event. A reconnecting client gets the full error response. */
export function endWith(
  stream: PushStream,
  error: unknown,
  event: (data: Uint8Array) => Uint8Array,
  failed: (bug: unknown) => void,
): void {
  const problem = problemOf(error)
  if (problem === null) failed(error)
  const internal = { type: 'internal', title: 'The request failed', status: 500, detail: '' }
  const { type, title, status, detail } = problem ?? internal
  const json = JSON.stringify({ type: `urn:stratalog:problem:${type}`, title, status, detail })
  if (isClosed(error)) stream.finish(encode(''))
  else stream.finish(event(encode(json)), title)
}
