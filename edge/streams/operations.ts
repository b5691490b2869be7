// The operations on streams. routes.ts loads this file at the first request, because it brings the
// state machine of streams and the checker of their notes.
import type { Context } from 'hono'
import { callerOf } from '../auth/guard.ts'
import { missingStream } from './headers.ts'
import { statusOf } from './log/state.ts'
import type { Streams } from './log/streams.ts'
import { streamPath } from './names.ts'

export { appendToStream } from './append.ts'
export { createStream } from './create.ts'
export { Streams } from './log/streams.ts'
export { describeStream, readStream } from './read.ts'

/** Serves DELETE. */
export async function deleteStream(streams: Streams, context: Context): Promise<Response> {
  const log = await streams.open(streamPath(context.req.path))
  if (log === null) throw missingStream('absent')
  if (log.follower.state.forks.size > 0) await streams.prune(log)
  if (!(await streams.delete(log, 'live'))) {
    throw missingStream(statusOf(log.follower.state, streams.deps.clock.wallMs()))
  }
  await callerOf(context)?.changed(`Topic:${log.follower.topic.name}`, 'deleted')
  return context.body(null, 204)
}
