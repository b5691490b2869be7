// Handles POST, which appends to a stream, closes it, or both. The response depends only on the
// verdict from log/rules.ts. The log has ordered concurrent requests before the response is sent.
import type { Context } from 'hono'
import { readBody } from '../body.ts'
import { badRequest, ProblemError } from '../problems.ts'
import { isType, splitMessages } from './content.ts'
import { closes, missingStream, parseProducer, streamProblem, seqOf } from './headers.ts'
import { streamPath } from './names.ts'
import { offsetText } from './offsets.ts'
import { decideAppend, type AppendRequest, type Verdict } from './log/rules.ts'
import { tailOf, type StreamState } from './log/state.ts'
import type { Streams } from './log/streams.ts'

/** Handles a POST. */
export async function appendToStream(streams: Streams, context: Context): Promise<Response> {
  const { clock, compression, limits } = streams.deps
  const path = streamPath(context.req.path)
  const producer = parseProducer(context)
  const seq = seqOf(context)
  const type = context.req.header('content-type') ?? ''
  const body = await readBody(context, { compression, ...limits })
  const isEmpty = body.length === 0
  const request: AppendRequest = { type, isEmpty, producer, seq, closes: closes(context) }
  if (isEmpty && !request.closes) throw badRequest('The body is empty: send the data to append')
  if (!isEmpty && !isType(type)) throw badRequest('Content-Type is missing: send the stream’s type')
  const content = parseContent(body, type, limits.recordsMax)
  const log = await streams.find(path)
  if (log === null) throw missingStream('absent')
  const found = { verdict: { is: 'absent' } as Verdict, producers: 0 }
  const state = await log.write((before) => {
    const verdict = decideAppend(before, request, clock.wallMs())
    found.verdict = verdict
    found.producers = before.producers.size
    if (verdict.is !== 'append' || content instanceof ProblemError) return []
    return [{ note: verdict.note, messages: content }]
  })
  if (found.verdict.is === 'append' && content instanceof ProblemError) throw content
  // The retry of an evicted producer looks new, and only its sender could know better.
  if (state.producers.size < found.producers && streams.warnings.admits(clock.monotonicMs()))
    streams.deps.log?.('warn', 'a stream forgets producers', { stream: path })
  return respond(context, request, found.verdict, state)
}

/**
 * Returns the messages or the parse error. The caller reports the error only if the stream would
 * accept the append.
 */
function parseContent(
  body: Uint8Array,
  type: string,
  countMax: number,
): readonly Uint8Array[] | ProblemError {
  try {
    const messages = splitMessages(body, type, countMax)
    if (messages.length > 0 || body.length === 0) return messages
    return badRequest('The array is empty: it has no messages to append')
  } catch (error) {
    if (error instanceof ProblemError) return error
    throw error
  }
}

function respond(
  context: Context,
  { producer, isEmpty }: AppendRequest,
  verdict: Verdict,
  state: StreamState,
): Response {
  const closed = state.closed === null ? {} : { 'stream-closed': 'true' }
  const headers: Record<string, string> = {
    'stream-next-offset': offsetText(tailOf(state)),
    ...closed,
  }
  switch (verdict.is) {
    case 'append':
    case 'repeat':
      if (producer !== null) {
        const last = verdict.is === 'repeat' ? verdict.lastSeq : producer[2]
        headers['producer-epoch'] = String(producer[1])
        headers['producer-seq'] = String(last ?? producer[2])
      }
      // The status tells a producer whether the append was new (200) or a duplicate (204).
      return context.body(
        null,
        producer !== null && verdict.is === 'append' && !isEmpty ? 200 : 204,
        headers,
      )
    case 'absent':
    case 'gone':
      throw missingStream(verdict.is)
    case 'closed':
      throw streamProblem(409, 'closed', 'The stream is closed', {
        detail: 'A closed stream accepts no appends',
        headers,
      })
    case 'other-type':
      throw streamProblem(409, 'other-type', 'Content type mismatch', {
        detail: 'Content-Type differs from the stream’s type, which HEAD returns',
      })
    case 'old-seq':
      throw streamProblem(409, 'old-seq', 'Stream-Seq did not increase', {
        detail: 'Stream-Seq has to be greater than the last one, compared as text',
      })
    case 'fenced':
      throw streamProblem(403, 'fenced', 'Producer fenced by a newer epoch', {
        detail: 'Stop, or use an epoch above the Producer-Epoch of this response',
        headers: { 'producer-epoch': String(verdict.epoch) },
      })
    case 'epoch-start':
      throw badRequest('A new Producer-Epoch begins with Producer-Seq 0')
    case 'gap':
      throw streamProblem(409, 'sequence-gap', 'Earlier messages are missing', {
        detail: 'Resend the requests from Producer-Expected-Seq on',
        headers: {
          'producer-expected-seq': String(verdict.expected),
          'producer-received-seq': String(producer?.[2] ?? 0),
        },
      })
  }
}
