// Encodes tail events. An event id holds the stream's next offset in every partition, such as
// `0:17,1:4`, so a client can resume without gaps or duplicates. Server-sent events and WebSockets
// carry the same JSON payload and differ only in framing.
import { recordJson } from '../json/records-out.ts'
import type { ReadProgress, Sink } from '../read/records.ts'
import type { BatchRecord } from '../../src/record/reader.ts'

const encoder = new TextEncoder()

/** The framing of events for one transport. All strings are ASCII. */
export interface Framing {
  /** Returns the text before and after a payload. `name` is empty for record events. */
  delimiters(id: string, name: string): readonly [string, string]
  /** Sent at the start of a stream. */
  readonly first: string
  /** Returns a message that carries only the client's position. */
  position(id: string): string
  /** Returns a heartbeat for an idle connection. */
  heartbeat(id: string): string
  /** Sent when a stream ends normally. */
  readonly last: string
}

/** Framing for text/event-stream. A normal end shortens the client's reconnect delay. */
export const SSE_FRAMING: Framing = {
  first: 'retry: 2000\n\n',
  delimiters: (id, name) => [`id: ${id}\n${name && `event: ${name}\n`}data: `, '\n\n'],
  position: (id) => `id: ${id}\n\n`,
  heartbeat: () => ':\n\n',
  last: 'retry: 100\n\n',
}

const positionMessage = (id: string): string => `{"id":"${id}"}`

/**
 * Framing for WebSockets, with one JSON object per message. Heartbeats are messages too, because
 * browsers do not expose pings.
 */
export const SOCKET_FRAMING: Framing = {
  first: '',
  delimiters: (id, name) => [`{"id":"${id}",${name && `"event":"${name}",`}"data":`, '}'],
  position: positionMessage,
  heartbeat: positionMessage,
  last: '',
}

/** Encodes an event with the JSON payload `data`. `name` is empty for record events. */
export function eventOf(framing: Framing, id: string, name: string, data: Uint8Array): Uint8Array {
  const [head, tail] = framing.delimiters(id, name)
  const bytes = new Uint8Array(head.length + data.length + tail.length)
  encoder.encodeInto(head, bytes)
  bytes.set(data, head.length)
  encoder.encodeInto(tail, bytes.subarray(head.length + data.length))
  return bytes
}

/** Encoded records of one partition, shared by all streams at the same offset. */
export class Frame {
  /** The offset at which the frame starts. */
  readonly from: number
  /** The offset at which the next frame starts. */
  readonly next: number
  readonly #id: string
  #data: Uint8Array | null
  readonly #events = new Map<Framing, Uint8Array>()

  constructor(partition: number, from: number, next: number, data: Uint8Array | null) {
    this.from = from
    this.next = next
    this.#id = idOf([{ partition, at: next }])
    this.#data = data
  }

  /** The JSON payload, or null if the frame has no records. */
  get data(): Uint8Array | null {
    return this.#data
  }

  /** Returns the event for single-partition streams. It is encoded once per framing. */
  event(framing: Framing, data: Uint8Array): Uint8Array {
    const cached = this.#events.get(framing)
    if (cached !== undefined) return cached
    const event = eventOf(framing, this.#id, '', data)
    this.#events.set(framing, event)
    // Point the payload into the event, so that it is stored only once.
    const at = framing.delimiters(this.#id, '')[0].length
    this.#data = event.subarray(at, at + data.length)
    return event
  }
}

/** Gathers records for a frame. */
export class FrameSink implements Sink {
  readonly #records: string[] = []

  record(record: BatchRecord): void {
    this.#records.push(recordJson(record))
  }

  /** Builds a frame from the collected records. */
  finish(partition: number, from: number, { nextOffset: next }: ReadProgress): Frame {
    if (this.#records.length === 0) return new Frame(partition, from, next, null)
    const records = this.#records.join(',')
    const data = `{"partition":${partition},"records":[${records}],"nextOffset":${next}}`
    return new Frame(partition, from, next, encode(data))
  }
}

/** A stream's next offset in one partition. */
export interface Position {
  readonly partition: number
  readonly at: number
}

/** Formats positions as an ASCII event id. */
export const idOf = (positions: readonly Position[]): string =>
  positions.map(({ partition, at }) => `${partition}:${at}`).join(',')

/** Encodes text as UTF-8. */
export const encode = (text: string): Uint8Array => encoder.encode(text)
