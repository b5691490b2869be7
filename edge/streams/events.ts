// Serves GET with live=sse. The available messages form one `data` event, followed by a `control`
// event with the next offset. Binary streams are sent in base64. A character that was split across
// two appends decodes correctly only if both are in the same event.
import type { Context } from 'hono'
import { OperatingError } from '../../src/base/errors.ts'
import { toBase64 } from '../../src/base/base64.ts'
import { callerOf } from '../auth/guard.ts'
import { problemOf } from '../problems.ts'
import { isText, joinMessages, TYPE_DEFAULT } from './content.ts'
import { cursorAfter } from './cursor.ts'
import { checkInherited } from './inherited.ts'
import { waitForChange, type WaitLimit } from './live.ts'
import { offsetText } from './offsets.ts'
import { tailOf, type StreamState } from './log/state.ts'
import type { Streams } from './log/streams.ts'
import { piecesOf, readSlice } from './log/view.ts'
import type { StreamLog } from './log/writer.ts'

/** Maximum batch bytes per event. A single larger batch is sent whole. */
const EVENT_BYTES = 256 * 1024
const LINE_ENDS = /\r\n|\r|\n/
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/**
 * Encodes one event. Line breaks in `data` cannot end it. Readers strip one leading space per line.
 */
function event(name: string, data: string): string {
  let text = `event: ${name}\n`
  for (const line of data.split(LINE_ENDS)) {
    text += line.startsWith(' ') ? `data: ${line}\n` : `data:${line}\n`
  }
  return `${text}\n`
}

/** The encoded events for a range of the stream, and the position after it. */
interface Chunk {
  readonly bytes: Uint8Array
  readonly next: number
  /** Whether the stream is closed and this is its end. */
  readonly isLast: boolean
}

/** The latest read of each stream. Most live readers are at the same position and share it. */
const lastReads = new WeakMap<StreamLog, { readonly key: string; readonly read: Promise<Chunk> }>()

/** Returns the events from `position` on. Identical reads share their bytes. */
function chunkAt(
  streams: Streams,
  log: StreamLog,
  state: StreamState,
  position: number,
  cursor: string,
): Promise<Chunk> {
  const key = [position, state.next, cursor].join(' ')
  const last = lastReads.get(log)
  if (last?.key === key) return last.read
  const read = readChunk(streams, log, state, position, cursor)
  lastReads.set(log, { key, read })
  read.catch(() => lastReads.delete(log))
  return read
}

async function readChunk(
  { deps }: Streams,
  { follower: { topic } }: StreamLog,
  state: StreamState,
  position: number,
  cursor: string,
): Promise<Chunk> {
  const type = state.created?.type ?? TYPE_DEFAULT
  const slice = await readSlice(deps, piecesOf(state, topic), position, EVENT_BYTES)
  try {
    const bytes = joinMessages(slice.messages, type)
    const data = isText(type) ? decoder.decode(bytes) : toBase64(bytes)
    const isEnd = slice.next >= tailOf(state)
    const isLast = isEnd && state.closed !== null
    const control = {
      streamNextOffset: offsetText(slice.next),
      ...(isLast ? { streamClosed: true } : { streamCursor: cursor }),
      ...(isEnd ? { upToDate: true } : {}),
    }
    const controlEvent = event('control', JSON.stringify(control))
    const text = slice.messages.length === 0 ? controlEvent : event('data', data) + controlEvent
    return { bytes: encoder.encode(text), next: slice.next, isLast }
  } finally {
    slice.release()
  }
}

/** Streams events from `from` on, for at most `limits.waitMsMax`. */
export function eventsOf(
  streams: Streams,
  log: StreamLog,
  from: number,
  context: Context,
): Response {
  const { clock, limits } = streams.deps
  if (streams.tails.open >= limits.tailsMax) {
    throw new OperatingError('retry', 'Too many event streams are open: retry later')
  }
  streams.tails.open++
  const closed = new AbortController()
  closed.signal.addEventListener('abort', () => {
    streams.tails.open--
    // The cached chunk may be large. Remaining readers fetch it again.
    lastReads.delete(log)
  })
  const waitLimit: WaitLimit = {
    endMs: clock.monotonicMs() + limits.waitMsMax,
    signal: closed.signal,
  }
  const sent = context.req.query('cursor')
  let position = from
  let isFirst = true
  const caller = callerOf(context)
  let checked: StreamState['created'] = null
  const end = (controller: ReadableStreamDefaultController): void => {
    closed.abort()
    controller.close()
  }
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      try {
        // The first pull does not wait, so a reader at the end gets `upToDate` at once.
        const state = isFirst
          ? log.follower.state
          : await waitForChange(streams, log, position, waitLimit)
        const isOver = closed.signal.aborted || clock.monotonicMs() >= waitLimit.endMs
        if (!isFirst && isOver) {
          end(controller)
          return
        }
        if (state.created !== checked) {
          await checkInherited(streams, caller, { topicId: log.follower.topic.id, state })
          checked = state.created
        }
        const cursor = cursorAfter(streams.deps, sent)
        const chunk = await chunkAt(streams, log, state, position, cursor)
        await caller?.pace(chunk.bytes.length, closed.signal)
        isFirst = false
        position = chunk.next
        controller.enqueue(chunk.bytes)
        if (chunk.isLast) end(controller)
      } catch (error) {
        // The client reconnects and then gets the problem as a normal response.
        if (problemOf(error) !== null) end(controller)
        else {
          closed.abort()
          controller.error(error)
        }
      }
    },
    cancel: () => closed.abort(),
  })
  const type = log.follower.state.created?.type ?? TYPE_DEFAULT
  return context.body(body, 200, {
    'content-type': 'text/event-stream',
    'cache-control': 'no-cache',
    ...(isText(type) ? {} : { 'stream-sse-data-encoding': 'base64' }),
  })
}
