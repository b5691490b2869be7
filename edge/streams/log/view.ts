// Reads a stream as one sequence of messages: first the pieces inherited by a fork, then its own
// log. Positions are continuous across pieces, so an offset from the source is valid in the fork.
// Reads stop at the end of the given state.
import type { GatewayDeps } from '../../deps.ts'
import { ProblemError } from '../../problems.ts'
import { assert } from '../../../src/base/assert.ts'
import { entriesAt, isOfStream, producerOf, type Piece } from './entries.ts'
import { batchesIn, PARTITION, sectionSource } from './follower.ts'
import { tailOf, type StreamState } from './state.ts'
import type { Batches, TopicInfo } from '../../../src/ports/upstream.ts'
import { RecordCursor } from '../../../src/record/cursor.ts'
import * as header from '../../../src/record/header.ts'
import { recordsSection, type SectionSource } from '../../../src/record/section.ts'

/** A range of messages. */
export interface Slice {
  /** Views that are valid until `release`. */
  readonly messages: readonly Uint8Array[]
  /** The position after the range. */
  readonly next: number
  /** Releases the memory of the messages. Call it exactly once. */
  release(): void
}

/** All parts of a stream, its own log last. */
export function piecesOf(state: StreamState, topic: TopicInfo): readonly Piece[] {
  assert(state.created !== null, 'Only a stream that was created can be read')
  const { base, pieces } = state.created
  const own = { topic: topic.name, topicId: topic.id, base, end: tailOf(state), bytes: 0 }
  return [...pieces, own]
}

/** Truncates the pieces at position `end`, plus `bytes` of the message there. */
export function cutAt(pieces: readonly Piece[], end: number, bytes: number): readonly Piece[] {
  const kept = pieces.filter(({ base }) => base < end || (base === end && bytes > 0))
  return kept.map((piece) => (piece.end < end ? piece : { ...piece, end, bytes }))
}

/** Adds the batch's messages that are inside the piece and at or after `from`. */
function collectMessages(
  messages: Uint8Array[],
  piece: Piece,
  from: number,
  batch: readonly [Uint8Array, number],
  source: SectionSource,
): void {
  const cursor = new RecordCursor(recordsSection(...batch, source))
  const base = piece.base + header.baseOffset(...batch)
  while (cursor.next()) {
    const position = base + cursor.offsetDelta
    if (position < from || position > piece.end) continue
    // Control entries have no value.
    const message = cursor.value()
    if (message === null) continue
    if (position < piece.end) messages.push(message)
    else if (piece.bytes > 0) messages.push(message.subarray(0, piece.bytes))
  }
}

/**
 * Reads messages from `position` on, at least one if any exist. Only the last batch may exceed
 * `bytesMax`.
 */
export async function readSlice(
  deps: GatewayDeps,
  pieces: readonly Piece[],
  position: number,
  bytesMax: number,
): Promise<Slice> {
  const source = sectionSource(deps)
  const messages: Uint8Array[] = []
  const reads: Batches[] = []
  const release = (): void => {
    for (const read of reads.splice(0)) read.release()
  }
  let next = position
  let bytes = 0
  try {
    for (const piece of pieces) {
      const producer = producerOf(piece.topicId, deps.crypto)
      // A part of a message takes a position of its own.
      const end = piece.end + (piece.bytes > 0 ? 1 : 0)
      next = Math.max(next, piece.base)
      while (next < end) {
        if (messages.length > 0 && bytes >= bytesMax) return { messages, next, release }
        const read = await deps.upstream.read(
          { topic: piece.topic, partition: PARTITION },
          { from: next - piece.base, bytesMax: Math.max(1, bytesMax - bytes), waitMs: 0 },
        )
        reads.push(read)
        const known = messages.length
        if (read.parts.length === 0) throw dataDeleted()
        for (const batch of batchesIn(read)) {
          if (isOfStream(...batch, producer)) collectMessages(messages, piece, next, batch, source)
        }
        // Release a read without messages at once.
        if (messages.length === known) reads.pop()?.release()
        else for (const part of read.parts) bytes += part.length
        next = Math.min(end, piece.base + read.nextOffset)
      }
    }
    return { messages, next, release }
  } catch (error) {
    release()
    throw error
  }
}

/** The visible messages of one append. */
export interface Group {
  /** Position of the first message. */
  readonly position: number
  /** Length of each message, in bytes. */
  readonly lengths: readonly number[]
}

/** Returns the first group at or after `position`, or null. */
export async function groupAt(
  deps: GatewayDeps,
  pieces: readonly Piece[],
  position: number,
): Promise<Group | null> {
  const source = sectionSource(deps)
  for (const piece of pieces) {
    const producer = producerOf(piece.topicId, deps.crypto)
    const place = { topic: piece.topic, partition: PARTITION }
    const end = piece.end + (piece.bytes > 0 ? 1 : 0)
    let next = Math.max(position, piece.base)
    while (next < end) {
      const request = { from: next - piece.base, bytesMax: 1, waitMs: 0 }
      const read = await deps.upstream.read(place, request)
      try {
        if (read.parts.length === 0) throw dataDeleted()
        for (const batch of batchesIn(read)) {
          for (const entry of entriesAt(...batch, producer, source)) {
            const first = Math.max(next, piece.base + entry.offset)
            const shown = Math.min(end, piece.base + entry.end) - first
            if (entry.messages.length === 0 || shown <= 0) continue
            const lengths = entry.messages.map((message) => message.length)
            const from = first - piece.base - entry.offset
            const part = lengths.slice(from, from + shown)
            if (first + shown > piece.end) part[shown - 1] = piece.bytes
            return { position: first, lengths: part }
          }
        }
        next = piece.base + read.nextOffset
      } finally {
        read.release()
      }
    }
  }
  return null
}

const dataDeleted = (): ProblemError =>
  new ProblemError({
    status: 410,
    type: 'gone',
    title: 'The data is gone',
    detail: 'The data at this offset was deleted: continue from the end with offset=now',
  })
