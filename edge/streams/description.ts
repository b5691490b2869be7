// Describes the stream routes for the OpenAPI document and /docs. Stream paths contain slashes, so
// routes.ts serves them outside the route table. A test checks that both files agree.
import { EVENTS_TYPE } from '../media-types.ts'
import type { ResponseSpec, Operation, Parameter } from '../route.ts'
import { STREAMS_AT } from './names.ts'

const path = `${STREAMS_AT}{path}`
const BYTES = { type: 'string', description: 'Messages; in a JSON stream each value is one.' }

const header = (name: string, what: string): Parameter => ({
  name,
  in: 'header',
  description: what,
})

const CLOSES = header('Stream-Closed', 'true closes the stream')
const PRODUCER: readonly Parameter[] = [
  header('Producer-Id', 'Id of an idempotent producer'),
  header('Producer-Epoch', 'A higher epoch fences older producers with the same id'),
  header('Producer-Seq', 'Number of this request, from 0'),
]

const NEXT = { 'Stream-Next-Offset': 'Offset for the next read' }
const IS_CLOSED = { 'Stream-Closed': 'true if the stream is closed' }
const LIFETIME = {
  'Stream-TTL': 'Idle seconds after which the stream expires',
  'Stream-Expires-At': 'Expiry time',
}
const APPENDED = {
  ...NEXT,
  ...IS_CLOSED,
  'Producer-Epoch': 'The epoch of the request',
  'Producer-Seq': 'The last appended sequence number',
}
const READ = {
  ...NEXT,
  ...IS_CLOSED,
  'Stream-Up-To-Date': 'true if the response reaches the current end',
  'Stream-Cursor': 'Cursor for the next live read',
}

const MISSING: Readonly<Record<number, ResponseSpec>> = {
  404: { description: 'The stream does not exist' },
  410: { description: 'The stream was deleted but still has forks' },
}

/** All operations on streams. */
export const STREAM_OPERATIONS: readonly Operation[] = [
  {
    method: 'PUT',
    path,
    summary: 'Create a stream if it does not exist',
    parameters: [
      header('Stream-TTL', 'Idle seconds after which the stream expires'),
      header('Stream-Expires-At', 'Expiry time instead of a TTL, such as 2030-01-31T12:00:00Z'),
      CLOSES,
      header('Stream-Forked-From', 'Path of the stream to fork'),
      header('Stream-Fork-Offset', 'Offset at which to fork; defaults to the end of the source'),
      header(
        'Stream-Fork-Sub-Offset',
        'Bytes, or JSON messages, to keep of the append at that offset',
      ),
    ],
    body: { '*/*': { ...BYTES, description: 'Initial content. Its type becomes the stream’s.' } },
    responses: {
      200: { description: 'An identical stream exists', headers: { ...NEXT, ...IS_CLOSED } },
      201: {
        description: 'The stream was created',
        headers: { Location: 'Its URL', ...NEXT, ...IS_CLOSED },
      },
      409: { description: 'A stream with other settings exists' },
    },
  },
  {
    method: 'POST',
    path,
    summary: 'Append to a stream, close it, or both',
    parameters: [
      CLOSES,
      header('Stream-Seq', 'Has to be greater than the last one, compared as text'),
      ...PRODUCER,
    ],
    body: { '*/*': BYTES },
    responses: {
      200: { description: 'An idempotent producer appended new data', headers: APPENDED },
      204: { description: 'The data was appended, or is a duplicate', headers: APPENDED },
      403: { description: 'Producer fenced by a newer epoch' },
      ...MISSING,
      409: {
        description: 'The stream is closed, has another type, or lacks earlier messages',
        headers: {
          'Producer-Expected-Seq': 'The expected sequence number',
          'Producer-Received-Seq': 'The received sequence number',
        },
      },
    },
  },
  {
    method: 'GET',
    path,
    summary: 'Read a stream from an offset on',
    parameters: [
      { name: 'offset', in: 'query', description: 'Stream-Next-Offset of a response, -1 or now' },
      {
        name: 'live',
        in: 'query',
        description: 'Wait for new messages with a long poll or server-sent events',
        schema: { enum: ['long-poll', 'sse'] },
      },
      { name: 'cursor', in: 'query', description: 'Stream-Cursor of the previous live read' },
      header('If-None-Match', 'ETag of the cached response'),
    ],
    responses: {
      200: {
        description: 'Messages, up to the response size limit',
        content: {
          '*/*': BYTES,
          [EVENTS_TYPE]: { type: 'string', description: 'Events data and control.' },
        },
        headers: { ...READ, 'Stream-SSE-Data-Encoding': 'base64, where events carry bytes' },
      },
      204: { description: 'With live=long-poll: no message arrived in time', headers: READ },
      304: { description: 'Not modified' },
      ...MISSING,
    },
  },
  {
    method: 'HEAD',
    path,
    summary: 'Get the metadata and end offset of a stream',
    responses: {
      200: { description: 'The stream exists', headers: { ...NEXT, ...IS_CLOSED, ...LIFETIME } },
      ...MISSING,
    },
  },
  {
    method: 'DELETE',
    path,
    summary: 'Delete a stream',
    responses: { 204: { description: 'The stream was deleted' }, ...MISSING },
  },
]
