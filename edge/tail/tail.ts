// Manages tail streams: their start offsets, their shared feeds and their lifetimes. A stream of
// server-sent events ends within a minute, the limit of most proxies. A WebSocket ends within an
// hour. Clients then reconnect with their last event id. One timer serves all streams.
import type { Context } from 'hono'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Cancel } from '../../src/ports/clock.ts'
import { UNCOMMITTED, type Call, type Place } from '../../src/ports/upstream.ts'
import type { ServerHooks } from '../../src/ports/web-socket.ts'
import { Semaphore } from '../../src/flow/semaphore.ts'
import { callerOf } from '../auth/guard.ts'
import type { GatewayDeps } from '../deps.ts'
import { EVENTS_TYPE, streamHeaders } from '../media-types.ts'
import { badRequest } from '../problems.ts'
import { parseTime, parseUnsigned } from '../query.ts'
import { isolationOf } from '../read/isolation.ts'
import type { ReaderDeps } from '../read/records.ts'
import { UNCONFIRMED } from '../read/unconfirmed.ts'
import type { CachedTopic, TopicCache } from '../topic-cache.ts'
import { Feed, readFrame } from './feed.ts'
import { SSE_FRAMING, SOCKET_FRAMING } from './frames.ts'
import type { Framing } from './frames.ts'
import { upgradeToSocket, isSocketUpgrade, socketHandler } from './socket.ts'
import { EventStream } from './stream.ts'
import type { Outlet, PushStream, StreamHost, Track } from './stream.ts'

/** Maximum partitions per stream. */
const PARTITIONS_MAX = 256
/** Maximum concurrent catch-up reads. */
const READS_MAX = 32
/** Total size of the frame buffers, divided equally among the feeds. */
const BUFFER_BYTES_MAX = 64 * 1024 * 1024
const TICK_MS = 1_000
const HEARTBEAT_MS = 15_000
/** How long an unwatched feed stays open, in case its clients reconnect. */
const IDLE_MS = 3_000
/** Stream lifetimes are jittered over this range to spread out reconnects. */
const LIFETIME_MS_MIN = 45_000
const LIFETIME_MS_MAX = 54_000
/**
 * Lifetime of a stream that a Worker serves from the archive alone. Polling would exhaust the
 * subrequest limit, so the client picks up new records by reconnecting.
 */
const FROZEN_LIFETIME_MS = 20_000
/** WebSockets live this many times longer, so their clients reauthenticate about once an hour. */
const SOCKET_LIFETIME_FACTOR = 60

const HEADERS = streamHeaders(EVENTS_TYPE)

/** Creates a stream, which must call `closed` when it ends. */
export type Opener = (
  outlet: Outlet,
  framing: Framing,
  closed: (stream: PushStream) => void,
) => PushStream

/** Owns the tail streams and feeds of one gateway. */
export class Tail {
  readonly #deps: GatewayDeps
  readonly #topics: TopicCache
  readonly #reader: ReaderDeps
  readonly #opening = new Map<string, Promise<Feed>>()
  readonly #feeds = new Map<string, Feed>()
  /** The open streams and their monotonic expiry times. */
  readonly #streams = new Map<PushStream, number>()
  readonly #reads: Semaphore
  readonly #host: StreamHost
  #tick: Cancel | null = null

  constructor(deps: GatewayDeps, topics: TopicCache) {
    this.#deps = deps
    this.#topics = topics
    const { upstream, compression, limits, clock } = deps
    this.#reader = { upstream, clock, compression, decompressedMax: limits.decompressedBytesMax }
    this.#reads = new Semaphore({ unitsMax: READS_MAX, waitersMax: limits.tailsMax })
    this.#host = {
      read: (feed, from) =>
        this.#reads.with(1, () => readFrame(this.#reader, feed, { from, to: feed.end })),
      bounds: ({ place, call }) => upstream.bounds(place, call),
      now: () => clock.monotonicMs(),
      closed: (stream) => void this.#streams.delete(stream),
      failed: (error) => deps.failed(error, 'GET', 'tail'),
    }
  }

  /** Responds with server-sent events, or upgrades to a WebSocket. */
  async handle(context: Context): Promise<Response> {
    const found = await this.#topics.find(context.req.param('topic') ?? '')
    const partitions = found.selectPartitions(
      context.req.query('partitions') ?? 'all',
      PARTITIONS_MAX,
    )
    const topic = await this.#topics.requirePartition(Math.max(...partitions), found)
    const tracks = await this.#tracks(topic, partitions, context)
    const subscription = { tracks, caller: callerOf(context) }
    const open: Opener = (outlet, framing) =>
      new EventStream(this.#host, subscription, outlet, framing)
    const isFrozen = tracks.some(({ feed }) => feed.isFrozen)
    // A stream's headers can leave before the middleware sees them.
    if (this.#deps.isUnconfirmed?.() === true) context.header(UNCONFIRMED, 'true')
    return this.serve(context, open, isFrozen)
  }

  /** Serves a stream of any source, within the limit and the lifetime of tails. */
  serve(context: Context, opener: Opener, isFrozen = false): Response {
    if (this.#streams.size >= this.#deps.limits.tailsMax) {
      throw new OperatingError(
        'retry',
        'Too many streams are open: retry later or use another gateway',
      )
    }
    // A HEAD response has no body, so a stream would never be consumed.
    if (context.req.method === 'HEAD') return context.body(null, 200, HEADERS)
    const framing = isSocketUpgrade(context) ? SOCKET_FRAMING : SSE_FRAMING
    const open = (outlet: Outlet): PushStream => {
      const stream = opener(outlet, framing, (closed) => this.#streams.delete(closed))
      const lifetimeMs = this.#lifetimeMs(framing, isFrozen)
      this.#streams.set(stream, this.#host.now() + lifetimeMs)
      this.#tick ??= this.#deps.clock.after(TICK_MS, this.#onTick)
      return stream
    }
    if (framing === SOCKET_FRAMING) return upgradeToSocket(context, socketHandler(open))
    const { startStream } = (context.env ?? {}) as ServerHooks
    if (startStream === undefined) return context.body(readableOf(open), 200, HEADERS)
    const { headers } = context.body(null, 200, HEADERS)
    return startStream(headers, socketHandler(open))
  }

  #lifetimeMs(framing: Framing, isFrozen: boolean): number {
    const { isolated = false, crypto } = this.#deps
    // A Worker's subrequest limit also applies after a WebSocket upgrade.
    const factor = framing === SOCKET_FRAMING && !isolated ? SOCKET_LIFETIME_FACTOR : 1
    const lifetimeMs = isFrozen
      ? FROZEN_LIFETIME_MS
      : LIFETIME_MS_MIN + (LIFETIME_MS_MAX - LIFETIME_MS_MIN) * crypto.random()
    return factor * lifetimeMs
  }

  async #tracks(
    topic: CachedTopic,
    partitions: readonly number[],
    context: Context,
  ): Promise<Track[]> {
    const last = context.req.header('last-event-id') ?? context.req.query('lastEventId') ?? ''
    const from = context.req.query('from') ?? 'end'
    const positions = parsePositions(last) ?? parsePositions(from)
    if (last !== '' && positions === null)
      throw badRequest('Last-Event-ID must look like 0:17,1:4.')
    const timeMs = parseTime(from)
    if (positions === null && from !== 'end' && from !== 'start' && timeMs === null) {
      throw badRequest("'from' must be start, end, a time, or offsets like 0:17,1:4.")
    }
    const call = isolationOf(context)
    return Promise.all(
      partitions.map(async (partition) => {
        const feed = await this.#feed(topic, partition, call)
        const at = positions?.get(partition)
        if (at !== undefined) return { feed, at: await this.#checkOffset(feed, at) }
        if (from === 'start') return { feed, at: (await this.#host.bounds(feed)).start }
        if (timeMs === null || positions !== null) return { feed, at: feed.end }
        const found = await this.#deps.upstream.offsetAt(feed.place, timeMs, call)
        return { feed, at: Math.min(found, feed.end) }
      }),
    )
  }

  /** Returns `at`, or throws OFFSET_OUT_OF_RANGE if it is past the end of the partition. */
  async #checkOffset(feed: Feed, at: number): Promise<number> {
    if (at <= feed.end) return at
    // An offset behind an open transaction exists, and the stream waits for it.
    const { end, isArchiveEnd = false } = await this.#deps.upstream.bounds(feed.place, UNCOMMITTED)
    // Without brokers the true end is unknown. Accept the offset, so the client keeps reconnecting.
    if (at <= end || isArchiveEnd) return at
    throw new KafkaError(
      ErrorCode.OFFSET_OUT_OF_RANGE,
      `Partition ${feed.place.partition} ends before offset ${at}: use from=start or from=end.`,
    )
  }

  /** Returns the partition's feed, opening it on first use. */
  async #feed(topic: CachedTopic, partition: number, call: Call): Promise<Feed> {
    const name = `${topic.info.id}/${partition}/${call.isolation ?? ''}`
    const existing = this.#feeds.get(name)
    if (existing !== undefined) {
      existing.idleSinceMs = -1
      return existing
    }
    const opening = this.#opening.get(name)
    if (opening !== undefined) return opening
    const opened = this.#follow({ topic: topic.info.name, partition }, call, name)
    this.#opening.set(name, opened)
    try {
      return await opened
    } finally {
      this.#opening.delete(name)
    }
  }

  async #follow(place: Place, call: Call, name: string): Promise<Feed> {
    const { end, isArchiveEnd = false } = await this.#deps.upstream.bounds(place, call)
    const feed = new Feed(this.#reader, place, call, () => BUFFER_BYTES_MAX / this.#feeds.size)
    const { isolated = false } = this.#deps
    this.#feeds.set(name, feed)
    this.#tick ??= this.#deps.clock.after(TICK_MS, this.#onTick)
    if (isolated && isArchiveEnd) {
      feed.freeze(end)
      return feed
    }
    void feed.follow(end).then(() => {
      if (this.#feeds.get(name) === feed) this.#feeds.delete(name)
    })
    return feed
  }

  /** Ends expired and revoked streams, sends heartbeats and closes idle feeds. */
  readonly #onTick = (): void => {
    const now = this.#host.now()
    for (const [stream, untilMs] of this.#streams) {
      if (now >= untilMs) stream.finish()
      else if (now - stream.sentMs >= HEARTBEAT_MS) stream.heartbeat()
      stream.review()
    }
    for (const [name, feed] of this.#feeds) {
      if (feed.isWatched) feed.idleSinceMs = -1
      else if (feed.idleSinceMs < 0) feed.idleSinceMs = now
      else if (now - feed.idleSinceMs >= IDLE_MS) {
        this.#feeds.delete(name)
        feed.close()
      }
    }
    const isIdle = this.#streams.size === 0 && this.#feeds.size === 0
    this.#tick = isIdle ? null : this.#deps.clock.after(TICK_MS, this.#onTick)
  }
}

function readableOf(open: (outlet: Outlet) => PushStream): ReadableStream<Uint8Array> {
  let stream: PushStream | null = null
  const start = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    stream = open(controller)
  }
  const source = { start, pull: () => stream?.pull(), cancel: () => stream?.close() }
  return new ReadableStream<Uint8Array>(source, { highWaterMark: 0 })
}

/** Parses `0:17,1:4` into offsets by partition. Returns null if the text is malformed. */
function parsePositions(text: string): Map<number, number> | null {
  const positions = new Map<number, number>()
  for (const part of text.split(',')) {
    const [partition = '', at = '', ...rest] = part.split(':')
    const pair = [parseUnsigned(partition), parseUnsigned(at)] as const
    if (pair[0] === null || pair[1] === null || rest.length > 0) return null
    positions.set(pair[0], pair[1])
  }
  return positions
}
