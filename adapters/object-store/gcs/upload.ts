// Uploads to Google Cloud Storage over REST. A small body is sent with its metadata in one request.
// A large body uses a resumable upload, which continues from the offset that the server confirms.
import type { ObjectSource } from '../../../src/ports/object-store.ts'
import { ResponseError } from '../shared/failure.ts'
import { queryOf, responseText, utf8 } from '../http/http.ts'
import type { HttpResponse, HttpRequest } from '../http/http.ts'
import { eachPart } from '../shared/parts.ts'
import type { GcsObject } from './api.ts'

/** The target and transport of one upload. */
export interface GcsUpload {
  readonly url: string
  readonly key: string
  /** Precondition query parameters. */
  readonly condition: Readonly<Record<string, string>>
  /** Sends a request. Pass `signal` for a request that must survive the upload's abort. */
  send(request: HttpRequest, signal?: AbortSignal): Promise<HttpResponse>
}

const TYPE = 'application/octet-stream'
const CANCEL_TIMEOUT_MS = 10_000

/** Uploads bytes in one request. Google rejects a checksum mismatch. */
export async function putWhole(
  upload: GcsUpload,
  bytes: Uint8Array,
  crc32c: string,
): Promise<GcsObject> {
  const boundary = `part-${crypto.randomUUID()}`
  const metadata = JSON.stringify({ name: upload.key, contentType: TYPE, crc32c })
  const head =
    `--${boundary}\r\ncontent-type: application/json\r\n\r\n${metadata}\r\n` +
    `--${boundary}\r\ncontent-type: ${TYPE}\r\n\r\n`
  const query = queryOf({ uploadType: 'multipart', ...upload.condition })
  const response = await upload.send({
    method: 'POST',
    url: `${upload.url}?${query}`,
    headers: { 'content-type': `multipart/related; boundary=${boundary}` },
    body: [utf8(head), bytes, utf8(`\r\n--${boundary}--\r\n`)],
  })
  return JSON.parse(responseText(response)) as GcsObject
}

/** Uploads parts sequentially and reads one part ahead. */
export async function putResumably(
  upload: GcsUpload,
  source: ObjectSource,
  options: { readonly partBytes: number; readonly onPart: (bytes: Uint8Array) => void },
  signal: AbortSignal,
): Promise<GcsObject> {
  const query = queryOf({ uploadType: 'resumable', name: upload.key, ...upload.condition })
  const started = await upload.send({
    method: 'POST',
    url: `${upload.url}?${query}`,
    headers: { 'x-upload-content-type': TYPE, 'x-upload-content-length': String(source.size) },
    body: [],
  })
  const session = started.header('location') ?? ''
  let last: HttpResponse | null = null
  const limits = { partBytes: options.partBytes, atOnce: 2, partsMax: Infinity, inOrder: true }
  try {
    await eachPart(source, limits, signal, async ({ from, bytes }) => {
      options.onPart(bytes)
      last = await sendPart(upload, session, bytes, { from, size: source.size })
    })
  } catch (error) {
    // Cancel the session with a fresh signal, since the caller's may be aborted. Ignore errors:
    // Google confirms a cancellation with 499, and sessions expire after a week anyway.
    const cancel = { method: 'DELETE', url: session, headers: {} } as const
    await upload.send(cancel, AbortSignal.timeout(CANCEL_TIMEOUT_MS)).catch(() => {})
    throw error
  }
  if (last === null) throw new ResponseError({ status: 0, code: 'NoParts' })
  return JSON.parse(responseText(last)) as GcsObject
}

/** Sends one part. If the server accepts only a prefix, resends the rest. */
async function sendPart(
  upload: GcsUpload,
  session: string,
  bytes: Uint8Array,
  { from, size }: { readonly from: number; readonly size: number },
): Promise<HttpResponse> {
  const end = from + bytes.length
  for (let at = from; ;) {
    const request = {
      method: 'PUT',
      url: session,
      headers: {
        'content-type': TYPE,
        'content-range': `bytes ${String(at)}-${String(end - 1)}/${String(size)}`,
      },
      body: [bytes.subarray(at - from)],
    } as const
    const response = await upload.send(request).catch((error: unknown) => {
      const isGone =
        error instanceof ResponseError && (error.status === 404 || error.status === 410)
      throw isGone
        ? new ResponseError({ status: error.status, code: 'NoSuchUpload' }, error)
        : error
    })
    if (response.status !== 308) return response
    const lastByte = /^bytes=0-(\d+)$/.exec(response.header('range') ?? '')?.[1]
    const next = lastByte === undefined ? 0 : Number(lastByte) + 1
    if (next === end && end < size) return response
    if (next <= at || next > end) throw new ResponseError({ status: 503, code: 'UploadStalled' })
    at = next
  }
}
