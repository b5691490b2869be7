// Handles PUT, which creates a stream or confirms that an identical one exists. A fork shares a
// prefix of its source without copying it. The fork takes a reference on the source before it is
// created, so the source's data cannot be deleted in between.
import type { Context } from 'hono'
import { callerOf, checkAllowed } from '../auth/guard.ts'
import { readBody } from '../body.ts'
import { badRequest } from '../problems.ts'
import { isJson, isType, splitMessages, plainType, TYPE_DEFAULT } from './content.ts'
import type { Created, ForkRequest, NewEntry, Piece } from './log/entries.ts'
import { closes, parseLifetime, missingStream, streamProblem } from './headers.ts'
import { streamPath, topicOfStream } from './names.ts'
import { offsetText, parsePosition } from './offsets.ts'
import { statusOf, tailOf, type StreamState } from './log/state.ts'
import type { Streams } from './log/streams.ts'
import { cutAt, groupAt, piecesOf } from './log/view.ts'
import type { StreamLog } from './log/writer.ts'
import { checkInherited } from './inherited.ts'

/** The parsed headers of a PUT. */
interface CreateRequest {
  readonly path: string
  /** Null inherits the type of the source. */
  readonly type: string | null
  readonly ttl: number | null
  readonly expires: string | null
  readonly closed: boolean
  readonly fork: { readonly path: string; readonly at: number | null; readonly sub: number } | null
}

/** The point where a fork diverges from its source. */
interface Branch {
  readonly source: StreamLog
  readonly state: StreamState
  readonly request: ForkRequest
  readonly pieces: readonly Piece[]
  readonly base: number
}

const SUB_OFFSET = /^(?:0|[1-9]\d{0,14})$/

/** Handles a PUT. */
export async function createStream(streams: Streams, context: Context): Promise<Response> {
  const request = parseRequest(context)
  // A fork exposes its source, so the client needs read access to the source.
  if (request.fork !== null) {
    checkAllowed(context, 'read', topicOfStream(request.fork.path, streams.deps.crypto))
  }
  const body = await readBody(context, { ...streams.deps, ...streams.deps.limits })
  const existing = await streams.open(request.path)
  const nowMs = streams.deps.clock.wallMs()
  if (existing !== null && statusOf(existing.follower.state, nowMs) !== 'absent') {
    return respondToExisting(context, request, existing.follower.state, nowMs)
  }
  const branch = request.fork === null ? null : await branchOf(streams, context, request)
  const type = request.type ?? branch?.state.created?.type ?? TYPE_DEFAULT
  const messages = splitMessages(body, type, streams.deps.limits.recordsMax)
  const log = await streams.openOrCreate(request.path)
  const fork = log.follower.topic.id
  if (branch !== null) await addReference(streams, branch, fork)
  const entries = initialEntries(request, branch, type, messages)
  const result = { isNew: false }
  const state = await log.write((before) => {
    result.isNew = before.created === null
    return result.isNew ? entries : []
  })
  if (result.isNew) {
    await callerOf(context)?.changed(`Topic:${log.follower.topic.name}`, 'created')
    return respond(context, 201, state)
  }
  if (branch !== null && state.created?.source !== branch.source.follower.topic.name) {
    await streams.release(branch.source.follower.topic.name, fork)
  }
  return respondToExisting(context, request, state, nowMs)
}

function parseRequest(context: Context): CreateRequest {
  const { req } = context
  const path = streamPath(req.path)
  const from = req.header('stream-forked-from')
  const at = req.header('stream-fork-offset')
  const sub = req.header('stream-fork-sub-offset')
  if (from === undefined && (at !== undefined || sub !== undefined)) {
    throw badRequest('Stream-Fork-Offset and Stream-Fork-Sub-Offset need Stream-Forked-From')
  }
  if (sub !== undefined && !SUB_OFFSET.test(sub)) {
    throw badRequest('Stream-Fork-Sub-Offset is not a whole number without leading zeros')
  }
  const fork =
    from === undefined
      ? null
      : {
          path: streamPath(from),
          at: at === undefined ? null : parsePosition(at, 'Stream-Fork-Offset'),
          sub: Number(sub ?? 0),
        }
  const sentType = req.header('content-type') ?? ''
  const type = isType(sentType) ? sentType : fork === null ? TYPE_DEFAULT : null
  return { path, type, ...parseLifetime(context), closed: closes(context), fork }
}

/** Responds 200 if the existing stream matches the request. Throws a 409 problem otherwise. */
function respondToExisting(
  context: Context,
  request: CreateRequest,
  state: StreamState,
  nowMs: number,
): Response {
  const { created } = state
  const { fork } = request
  const isSame =
    created !== null &&
    statusOf(state, nowMs) === 'live' &&
    (request.type === null || plainType(request.type) === plainType(created.type)) &&
    isSameLifetime(request, created) &&
    request.closed === (state.closed !== null) &&
    fork?.path === created.fork?.path &&
    (fork === null || fork.at === null || fork.at === created.fork?.at) &&
    (fork?.sub ?? 0) === (created.fork?.sub ?? 0)
  if (isSame) return respond(context, 200, state)
  throw streamProblem(409, 'stream-exists', 'The stream already exists', {
    detail: 'The path belongs to a stream with other settings, or to a deleted stream with forks',
  })
}

/** Whether the lifetimes match. A fork without a lifetime inherits that of its source. */
const isSameLifetime = ({ ttl, expires, fork }: CreateRequest, created: Created): boolean =>
  (fork !== null && ttl === null && expires === null) ||
  (ttl === created.ttl && expires === created.expires)

function respond(context: Context, status: 200 | 201, state: StreamState): Response {
  return context.body(null, status, {
    'content-type': state.created?.type ?? TYPE_DEFAULT,
    'stream-next-offset': offsetText(tailOf(state)),
    ...(status === 201 ? { location: context.req.url } : {}),
    ...(state.closed === null ? {} : { 'stream-closed': 'true' }),
  })
}

/** The entries with which a stream begins. */
function initialEntries(
  { path, ttl, expires, closed, fork }: CreateRequest,
  branch: Branch | null,
  type: string,
  messages: readonly Uint8Array[],
): readonly NewEntry[] {
  const parent = branch?.state.created ?? null
  const lifetime = ttl === null && expires === null && parent !== null ? parent : { ttl, expires }
  const created: Created = {
    is: 'created',
    path,
    type,
    ttl: lifetime.ttl,
    expires: lifetime.expires,
    fork: fork === null ? null : (branch?.request ?? null),
    source: branch?.source.follower.topic.name ?? null,
    base: branch?.base ?? 0,
    pieces: branch?.pieces ?? [],
  }
  const begin: NewEntry = { note: created, messages: [] }
  if (messages.length > 0) {
    return [begin, { note: { is: 'data', ...(closed ? { closes: closed } : {}) }, messages }]
  }
  return closed ? [begin, { note: { is: 'closed' }, messages: [] }] : [begin]
}

/** Finds the place in the source where the fork begins. */
async function branchOf(
  streams: Streams,
  context: Context,
  { fork, type }: CreateRequest,
): Promise<Branch> {
  const source = fork === null ? null : await streams.open(fork.path)
  if (fork === null || source === null) throw missingStream('absent')
  const { state, topic } = source.follower
  const status = statusOf(state, streams.deps.clock.wallMs())
  if (status === 'gone') throw sourceGone()
  if (status === 'absent') throw missingStream(status)
  await checkInherited(streams, callerOf(context), { topicId: topic.id, state })
  const sourceType = state.created?.type ?? TYPE_DEFAULT
  if (type !== null && plainType(type) !== plainType(sourceType)) {
    throw streamProblem(409, 'other-type', 'Content type mismatch', {
      detail: 'A fork has the Content-Type of its source: leave the header out',
    })
  }
  const tail = tailOf(state)
  const at = fork.at ?? tail
  if (at > tail) throw badRequest('Stream-Fork-Offset is past the end of the source')
  const request = { path: fork.path, at, sub: fork.sub }
  const all = piecesOf(state, topic)
  if (fork.sub === 0) return { source, state, request, pieces: cutAt(all, at, 0), base: at }
  const group = await groupAt(streams.deps, all, at)
  const parts = isJson(sourceType) ? group?.lengths.length : group?.lengths[0]
  if (group === null || parts === undefined || fork.sub > parts) {
    throw badRequest('Stream-Fork-Sub-Offset is past the end of the append at that offset')
  }
  if (isJson(sourceType) || fork.sub === parts) {
    const end = group.position + (isJson(sourceType) ? fork.sub : 1)
    return { source, state, request, pieces: cutAt(all, end, 0), base: end }
  }
  const pieces = cutAt(all, group.position, fork.sub)
  return { source, state, request, pieces, base: group.position + 1 }
}

/** Appends the fork's reference to the source's log. Throws if the source is no longer live. */
async function addReference(streams: Streams, { source }: Branch, fork: string): Promise<void> {
  const state = await source.write((before) => {
    const isLive = statusOf(before, streams.deps.clock.wallMs()) === 'live'
    return isLive ? [{ note: { is: 'forked', by: fork }, messages: [] }] : []
  })
  if (!state.forks.has(fork)) throw sourceGone()
}

const sourceGone = (): Error =>
  streamProblem(409, 'source-gone', 'The source was deleted', {
    detail: 'Only its existing forks can still read it',
  })
