// Defines how a stream is stored in its topic. Each request is one entry. A data entry has one
// record per message. A control entry is one record without key and value.
//
// The `stream` header of an entry's first record holds its note as JSON, or is empty for plain
// data. The `gateway` header of a batch's first record holds a nonce and the offset of the last
// summary. Records from Kafka clients count as plain data.
import { assert } from '../../../src/base/assert.ts'
import { equalBytes } from '../../../src/base/bytes.ts'
import type { NewRecord } from '../../../src/record/builder.ts'
import { RecordCursor } from '../../../src/record/cursor.ts'
import * as header from '../../../src/record/header.ts'
import { recordsSection, type SectionSource } from '../../../src/record/section.ts'
import type { Crypto } from '../../../src/ports/crypto.ts'
import { isNote } from './note-shape.ts'

/** The values of `Producer-Id`, `Producer-Epoch` and `Producer-Seq`. */
export type ProducerMark = readonly [id: string, epoch: number, seq: number]

/** A prefix of a topic's log that forms part of a stream. */
export interface Piece {
  readonly topic: string
  readonly topicId: string
  /** Position of the record at offset 0. */
  readonly base: number
  /** Exclusive end, a position. */
  readonly end: number
  /** Bytes of the message at `end` that belong to the piece too. */
  readonly bytes: number
}

/** The fork parameters of a PUT. They are stored to recognise a retry. */
export interface ForkRequest {
  readonly path: string
  readonly at: number
  readonly sub: number
}

/** The creation parameters of a stream. */
export interface Created {
  readonly is: 'created'
  readonly path: string
  readonly type: string
  /** Idle seconds until expiry, or null. */
  readonly ttl: number | null
  /** Expiry time in RFC 3339 as the client sent it, or null. */
  readonly expires: string | null
  readonly fork: ForkRequest | null
  /** Topic of the source stream, on which this fork holds a reference. */
  readonly source: string | null
  /** Position of the record at offset 0 of the stream's own topic. */
  readonly base: number
  /** The inherited pieces in order. Empty unless the stream is a fork. */
  readonly pieces: readonly Piece[]
}

/** The note of a data entry. */
export interface Data {
  readonly is: 'data'
  readonly producer?: ProducerMark
  readonly seq?: string
  /** Whether this append closes the stream. */
  readonly closes?: true
}

/** The kind and metadata of an entry. */
export type Note =
  | Created
  | Data
  | { readonly is: 'closed'; readonly producer?: ProducerMark }
  /** Renews the TTL. Only streams with a TTL have this entry. */
  | { readonly is: 'read' }
  | { readonly is: 'forked' | 'released'; readonly by: string }
  | { readonly is: 'deleted' }
  /** A snapshot of the state, which saves readers a replay of earlier entries. */
  | { readonly is: 'summary'; readonly of: unknown }

/** An entry to be written. Only data has messages. */
export interface NewEntry {
  readonly note: Note
  readonly messages: readonly Uint8Array[]
}

/** A stored entry that occupies `[offset, end)`. */
export interface Entry extends NewEntry {
  readonly offset: number
  readonly end: number
  readonly timestampMs: number
  /** Bytes of its records. */
  readonly bytes: number
}

/** The content of a batch's `gateway` header. */
export interface BatchNote {
  /** Unique per batch. The writer finds its batch by it after a lost acknowledgement. */
  readonly nonce: string
  /** Offset of the last summary that its writer knew of; -1 for none. */
  readonly summary: number
}

/** First producer id of gateways. Kafka producer ids count up from 0. */
const GATEWAY_IDS = 2 ** 52
const PLAIN: Note = { is: 'data' }
const encoder = new TextEncoder()
const decoder = new TextDecoder()
const STREAM_KEY = encoder.encode('stream')
const GATEWAY_KEY = encoder.encode('gateway')

/**
 * Returns the producer id that all gateways use for a topic. They share one sequence, so the log
 * accepts a batch only if its writer has seen all earlier batches. The id depends on the topic id,
 * so readers can ignore late batches for a deleted topic of the same name.
 */
export function producerOf(topicId: string, crypto: Pick<Crypto, 'sha256'>): number {
  let id = 0
  for (const byte of crypto.sha256(encoder.encode(topicId)).subarray(0, 6)) id = id * 256 + byte
  return GATEWAY_IDS + id
}

/** The records of an entry; `batch` for the first entry of a batch. */
export function recordsOf(
  entry: NewEntry,
  timestampMs: number,
  batch: BatchNote | null,
): NewRecord[] {
  const { note, messages } = entry
  assert((note.is === 'data') === messages.length > 0, 'Exactly the data entries have messages')
  const isPlain = note.is === 'data' && Object.keys(note).length === 1
  const value = encoder.encode(isPlain ? '' : JSON.stringify(note))
  const headers = [{ key: STREAM_KEY, value }]
  if (batch !== null) {
    const text = `${batch.nonce} ${String(batch.summary)}`
    headers.push({ key: GATEWAY_KEY, value: encoder.encode(text) })
  }
  const [first = null, ...others] = messages
  const rest = others.map((message) => ({ timestampMs, key: null, value: message }))
  return [{ timestampMs, key: null, value: first, headers }, ...rest]
}

/** Parses the `gateway` header. Returns null unless a gateway wrote the batch for this stream. */
export function batchNoteAt(
  bytes: Uint8Array,
  at: number,
  producer: number,
  source: SectionSource,
): BatchNote | null {
  if (header.producerId(bytes, at) !== producer) return null
  const cursor = new RecordCursor(recordsSection(bytes, at, source))
  if (!cursor.next()) return null
  const value = cursor.headers().find(({ key }) => equalBytes(key, GATEWAY_KEY))?.value
  const [nonce = '', summary = '-1'] = decoder.decode(value ?? new Uint8Array()).split(' ')
  return { nonce, summary: /^\d{1,15}$/.test(summary) ? Number(summary) : -1 }
}

/**
 * Whether the batch belongs to the stream. Transaction markers and batches for a deleted topic of
 * the same name do not.
 */
export function isOfStream(bytes: Uint8Array, at: number, producer: number): boolean {
  const writer = header.producerId(bytes, at)
  return (writer === producer || writer < GATEWAY_IDS) && !header.isControl(bytes, at)
}

/**
 * Yields the entries of the batch at `at`. Their messages are views of it. A malformed note counts
 * as plain data.
 */
export function* entriesAt(
  bytes: Uint8Array,
  at: number,
  producer: number,
  source: SectionSource,
): Generator<Entry, void, undefined> {
  if (!isOfStream(bytes, at, producer)) return
  const writer = header.producerId(bytes, at)
  const cursor = new RecordCursor(recordsSection(bytes, at, source))
  const base = header.baseOffset(bytes, at)
  const appendedMs =
    header.timestampType(bytes, at) === 'append' ? header.maxTimestamp(bytes, at) : -1
  const baseMs = header.baseTimestamp(bytes, at)
  let open: (Entry & { end: number; bytes: number; messages: Uint8Array[] }) | null = null
  while (cursor.next()) {
    const offset = base + cursor.offsetDelta
    const hasNote = writer === producer && cursor.headerCount > 0
    const value = cursor.value()
    const bytes = cursor.recordEnd - cursor.recordAt
    if (open !== null && writer === producer && !hasNote) {
      open.messages.push(value ?? new Uint8Array())
      open.end = offset + 1
      open.bytes += bytes
      continue
    }
    if (open !== null) yield open
    const timestampMs = appendedMs < 0 ? baseMs + cursor.timestampDelta : appendedMs
    const note = hasNote ? parseNote(cursor) : PLAIN
    const messages = value === null ? [] : [value]
    open = { note, messages, offset, end: offset + 1, timestampMs, bytes }
  }
  if (open !== null) yield open
}

function parseNote(cursor: RecordCursor): Note {
  const value = cursor.headers().find(({ key }) => equalBytes(key, STREAM_KEY))?.value
  if (value === undefined || value === null || value.length === 0) return PLAIN
  try {
    const note: unknown = JSON.parse(decoder.decode(value))
    return isNote(note) ? (note as Note) : PLAIN
  } catch {
    return PLAIN
  }
}
