// Implements GcsApi over the JSON API. The caller supplies the HTTP client and the access tokens.
import { encodeStrictly, pathOf, queryOf, rangeHeader, responseText } from '../http/http.ts'
import type { Http, HttpResponse, HttpRequest } from '../http/http.ts'
import { FIELDS, gcsFailure, type GcsApi, type GcsObject } from './api.ts'
import { signedUrl, type GcsSigner } from './sign.ts'
import { putResumably, putWhole, type GcsUpload } from './upload.ts'

/** Location of a bucket. */
export interface GcsLocation {
  readonly bucket: string
  /** Defaults to `https://storage.googleapis.com`. */
  readonly endpoint?: string
}

/** Dependencies of the REST client. */
export interface GcsRestDeps {
  readonly http: Http
  /** Returns a valid access token, or null for anonymous access. */
  token(signal: AbortSignal): Promise<string | null>
  crc32c(bytes: Uint8Array, seed: number): number
  /** Provides the URL signer. Absent if the credentials cannot sign. */
  readonly signer?: () => Promise<GcsSigner>
}

/** Creates a GcsApi that sends its requests through `deps.http`. */
export function restApi(
  deps: GcsRestDeps,
  location: GcsLocation,
): GcsApi & { readonly send: Http['send'] } {
  const { http, signer } = deps
  const { bucket } = location
  const endpoint = (location.endpoint ?? 'https://storage.googleapis.com').replace(/\/$/, '')
  const objects = `${endpoint}/storage/v1/b/${bucket}/o`
  const urlOf = (key: string): string => `${objects}/${encodeStrictly(key)}`
  const send = async (request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> => {
    const token = await deps.token(signal)
    const authHeaders = token === null ? {} : { authorization: `Bearer ${token}` }
    const headers = { ...request.headers, ...authHeaders }
    const response = await http.send({ ...request, headers }, signal)
    // Only the parts of an upload are sent by PUT. To any other request, 308 is a redirect.
    const wantsMore = response.status === 308 && request.method === 'PUT'
    if ((response.status >= 200 && response.status < 300) || wantsMore) return response
    throw responseFailure(response)
  }
  const uploadTo = (
    key: string,
    condition: string | undefined,
    signal: AbortSignal,
  ): GcsUpload => ({
    url: `${endpoint}/upload/storage/v1/b/${bucket}/o`,
    key,
    condition: condition === undefined ? {} : { ifGenerationMatch: condition },
    send: (request, other = signal) => send(request, other),
  })
  return {
    send,
    crc32c: (bytes, seed) => deps.crc32c(bytes, seed),
    putWhole: (key, bytes, { crc32c, condition }, signal) =>
      putWhole(uploadTo(key, condition, signal), bytes, crc32c),
    putParts: (key, source, options, signal) =>
      putResumably(uploadTo(key, options.condition, signal), source, options, signal),
    get: async (key, range, signal, into) => {
      const headers = range && { range: rangeHeader(range) }
      const url = `${urlOf(key)}?alt=media`
      const request = { method: 'GET', url, headers: headers ?? {}, ...(into && { into }) } as const
      const response = await send(request, signal)
      return { bytes: response.bytes, generation: response.header('x-goog-generation') ?? '' }
    },
    head: async (key, signal) => {
      const url = `${urlOf(key)}?fields=${FIELDS}`
      const response = await send({ method: 'GET', url, headers: {} }, signal)
      return JSON.parse(responseText(response)) as GcsObject
    },
    list: async ({ prefix, cursor, limit }, signal) => {
      const query = queryOf({
        prefix,
        maxResults: limit,
        fields: `items(${FIELDS}),nextPageToken`,
        ...(cursor === undefined ? {} : { pageToken: cursor }),
      })
      const url = `${objects}?${query}`
      const response = await send({ method: 'GET', url, headers: {} }, signal)
      const page = JSON.parse(responseText(response)) as {
        readonly items?: readonly GcsObject[]
        readonly nextPageToken?: string
      }
      return { objects: page.items ?? [], next: page.nextPageToken ?? null }
    },
    delete: async (key, generation, signal) => {
      const query = generation === undefined ? '' : `?ifGenerationMatch=${generation}`
      await send({ method: 'DELETE', url: `${urlOf(key)}${query}`, headers: {} }, signal)
    },
    ...(signer !== undefined && {
      // Signed URLs address the XML API.
      sign: async (key, seconds) =>
        signedUrl(await signer(), `${endpoint}/${bucket}/${pathOf(key)}`, seconds),
    }),
    close: () => http.close(),
  }
}

/** Converts an error response to a ResponseError. */
function responseFailure(response: HttpResponse): Error {
  const message = responseText(response)
  let reason = ''
  try {
    const json = JSON.parse(message) as { error?: { errors?: readonly { reason?: unknown }[] } }
    const first = json.error?.errors?.[0]?.reason
    if (typeof first === 'string') reason = first
  } catch {
    // Errors from proxies and downloads may not be JSON.
  }
  return gcsFailure({ status: response.status, reason, message })
}
