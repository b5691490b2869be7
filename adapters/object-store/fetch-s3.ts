// S3 for Workers, without Node APIs. aws4fetch signs requests, fetch sends them, and shared/xml.ts
// parses responses. Every request carries the SHA-256 of its body, which the server verifies.
import { AwsClient } from 'aws4fetch'
import { hex } from '../../src/base/bytes.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { S3Api, S3Conditions, S3PutPart } from './s3/api.ts'
import { Session } from './s3/session.ts'
import { s3Store, type S3StoreOptions } from './s3/store.ts'
import { ResponseError } from './shared/failure.ts'
import { fetchHttp } from './http/fetch-http.ts'
import {
  bareEtag,
  base64,
  millisOf,
  pathOf,
  queryOf,
  responseText,
  utf8,
  type HttpResponse,
  type HttpRequest,
} from './http/http.ts'
import { childrenOf, escapeXml, parseXml, textOf, type XmlElement } from './shared/xml.ts'

/** Location, credentials and upload options of a bucket. */
export interface FetchS3Options extends S3StoreOptions {
  readonly bucket: string
  readonly region: string
  /** URL of an S3-compatible server. Implies path-style addressing. */
  readonly endpoint?: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string
  /** Expiry of the session token, if known. */
  readonly expiration?: Date
}

/** Opens a bucket without sending a request. */
export function openFetchS3Store(options: FetchS3Options): ObjectStore {
  return s3Store(new FetchApi(options), options.bucket, {
    ...options,
    credentials: 'check the access key and its secret',
  })
}

class FetchApi implements S3Api {
  readonly #client: AwsClient
  readonly #base: string
  readonly #http = fetchHttp()
  readonly #session: Session

  constructor(options: FetchS3Options) {
    const { accessKeyId, secretAccessKey, sessionToken, region, bucket } = options
    this.#session = new Session(() => Promise.resolve(options))
    this.#client = new AwsClient({
      accessKeyId,
      secretAccessKey,
      region,
      service: 's3',
      retries: 0,
      ...(sessionToken === undefined ? {} : { sessionToken }),
    })
    this.#base =
      options.endpoint === undefined
        ? `https://${bucket}.s3.${region}.amazonaws.com`
        : `${options.endpoint.replace(/\/$/, '')}/${bucket}`
  }

  async put(
    key: string,
    bytes: Uint8Array,
    conditions: S3Conditions,
    signal: AbortSignal,
  ): Promise<string> {
    const headers = { 'content-type': 'application/octet-stream', ...headersOf(conditions) }
    const request = { method: 'PUT', url: this.#url(key), headers, body: [bytes] } as const
    return etagOf(await this.#send(request, signal))
  }

  async get(
    key: string,
    range: string | undefined,
    signal: AbortSignal,
  ): Promise<{ readonly bytes: Uint8Array; readonly etag: string }> {
    const headers = range === undefined ? {} : { range }
    const response = await this.#send({ method: 'GET', url: this.#url(key), headers }, signal)
    return { bytes: response.bytes, etag: etagOf(response) }
  }

  async head(
    key: string,
    signal: AbortSignal,
  ): Promise<{ readonly size: number; readonly etag: string; readonly modifiedMs: number }> {
    const response = await this.#send({ method: 'HEAD', url: this.#url(key), headers: {} }, signal)
    return {
      size: Number(response.header('content-length') ?? 0),
      etag: etagOf(response),
      modifiedMs: millisOf(response.header('last-modified')),
    }
  }

  async list(
    listing: { readonly prefix: string; readonly cursor: string | undefined; limit: number },
    signal: AbortSignal,
  ): ReturnType<S3Api['list']> {
    const { prefix, cursor, limit } = listing
    const query = {
      'list-type': 2,
      'max-keys': limit,
      prefix,
      ...(cursor === undefined ? {} : { 'continuation-token': cursor }),
    }
    const root = await this.#requestXml(
      { method: 'GET', url: this.#url('', query), headers: {} },
      signal,
    )
    const objects = childrenOf(root, 'Contents').map((found) => ({
      key: textOf(found, 'Key'),
      size: Number(textOf(found, 'Size')),
      etag: bareEtag(textOf(found, 'ETag')),
      modifiedMs: millisOf(textOf(found, 'LastModified')),
    }))
    const next = textOf(root, 'NextContinuationToken')
    return { objects, next: textOf(root, 'IsTruncated') === 'true' && next !== '' ? next : null }
  }

  async deleteOne(key: string, signal: AbortSignal): Promise<void> {
    await this.#send({ method: 'DELETE', url: this.#url(key), headers: {} }, signal)
  }

  async deleteMany(keys: readonly string[], signal: AbortSignal): Promise<void> {
    const named = keys.map((key) => `<Object><Key>${escapeXml(key)}</Key></Object>`).join('')
    const body = utf8(`<Delete><Quiet>true</Quiet>${named}</Delete>`)
    // DeleteObjects requires a checksum. Use SHA-256, because standard WebCrypto has no MD5.
    const checksum = base64(new Uint8Array(await crypto.subtle.digest('SHA-256', body)))
    const headers = {
      'content-type': 'application/xml',
      'x-amz-checksum-sha256': checksum,
      'x-amz-sdk-checksum-algorithm': 'SHA256',
    }
    const url = this.#url('', { delete: '' })
    const root = await this.#requestXml({ method: 'POST', url, headers, body: [body] }, signal)
    const codes = childrenOf(root, 'Error').map((failed) => textOf(failed, 'Code'))
    const code = codes.find((candidate) => candidate !== 'NoSuchKey')
    if (code === undefined) return
    throw new ResponseError({ status: code === 'AccessDenied' ? 403 : 500, code })
  }

  async beginUpload(key: string, signal: AbortSignal): Promise<string> {
    const headers = { 'content-type': 'application/octet-stream' }
    const url = this.#url(key, { uploads: '' })
    const root = await this.#requestXml({ method: 'POST', url, headers, body: [utf8('')] }, signal)
    return textOf(root, 'UploadId')
  }

  async putPart(
    { key, uploadId }: { readonly key: string; readonly uploadId: string },
    number: number,
    bytes: Uint8Array,
    signal: AbortSignal,
  ): Promise<S3PutPart> {
    const url = this.#url(key, { partNumber: number, uploadId })
    const response = await this.#send({ method: 'PUT', url, headers: {}, body: [bytes] }, signal)
    return { etag: etagOf(response) }
  }

  async completeUpload(
    { key, uploadId }: { readonly key: string; readonly uploadId: string },
    parts: readonly { readonly number: number; readonly etag: string }[],
    conditions: S3Conditions,
    signal: AbortSignal,
  ): Promise<string> {
    const listed = parts.map(({ number, etag }) => {
      return `<Part><PartNumber>${String(number)}</PartNumber><ETag>"${etag}"</ETag></Part>`
    })
    const xml = `<CompleteMultipartUpload>${listed.join('')}</CompleteMultipartUpload>`
    const headers = { 'content-type': 'application/xml', ...headersOf(conditions) }
    const url = this.#url(key, { uploadId })
    const root = await this.#requestXml({ method: 'POST', url, headers, body: [utf8(xml)] }, signal)
    return bareEtag(textOf(root, 'ETag'))
  }

  async abortUpload(
    { key, uploadId }: { readonly key: string; readonly uploadId: string },
    signal: AbortSignal,
  ): Promise<void> {
    await this.#send({ method: 'DELETE', url: this.#url(key, { uploadId }), headers: {} }, signal)
  }

  async listUploads(
    prefix: string,
    marker: { readonly key: string; readonly uploadId: string } | null,
    signal: AbortSignal,
  ): ReturnType<S3Api['listUploads']> {
    const from = marker && { 'key-marker': marker.key, 'upload-id-marker': marker.uploadId }
    const url = this.#url('', { uploads: '', prefix, ...from })
    const root = await this.#requestXml({ method: 'GET', url, headers: {} }, signal)
    const uploads = childrenOf(root, 'Upload').map((upload) => ({
      key: textOf(upload, 'Key'),
      uploadId: textOf(upload, 'UploadId'),
      begunMs: millisOf(textOf(upload, 'Initiated')),
    }))
    const key = textOf(root, 'NextKeyMarker')
    const uploadId = textOf(root, 'NextUploadIdMarker')
    const hasMore = textOf(root, 'IsTruncated') === 'true' && key !== ''
    return { uploads, next: hasMore ? { key, uploadId } : null }
  }

  async sign(key: string, ttlSeconds: number): Promise<string> {
    const seconds = await this.#session.seconds(ttlSeconds)
    const url = this.#url(key, { 'X-Amz-Expires': seconds })
    const signed = await this.#client.sign(url, { method: 'GET', aws: { signQuery: true } })
    return signed.url
  }

  close(): void {
    this.#http.close()
  }

  #url(key: string, query: Readonly<Record<string, string | number>> = {}): string {
    const base = key === '' ? this.#base : `${this.#base}/${pathOf(key)}`
    return Object.keys(query).length === 0 ? base : `${base}?${queryOf(query)}`
  }

  async #send(request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    const { method, url, body } = request
    const [bytes = new Uint8Array(0)] = body ?? []
    const digest = await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)
    const checksum = { 'x-amz-content-sha256': hex(new Uint8Array(digest)) }
    // Pass the signer only the hash, so that it does not copy the body.
    const signed = await this.#client.sign(url, {
      method,
      headers: { ...request.headers, ...checksum },
    })
    const headers = Object.fromEntries(signed.headers)
    const response = await this.#http.send({ ...request, headers }, signal)
    if (response.status >= 200 && response.status < 300) return response
    throw new ResponseError({ status: response.status, code: codeOf(response) })
  }

  /** Sends a request and parses its XML response. S3 can report an error inside a 200 response. */
  async #requestXml(request: HttpRequest, signal: AbortSignal): Promise<XmlElement> {
    const root = parseXml(responseText(await this.#send(request, signal)))
    if (root.name !== 'Error') return root
    throw new ResponseError({ status: 500, code: textOf(root, 'Code') })
  }
}

const etagOf = (response: HttpResponse): string => bareEtag(response.header('etag'))

const headersOf = ({ ifNoneMatch, ifMatch }: S3Conditions): Readonly<Record<string, string>> => ({
  ...(ifNoneMatch && { 'if-none-match': ifNoneMatch }),
  ...(ifMatch && { 'if-match': ifMatch }),
})

/** Extracts the XML error code. Returns '' if there is none, as for HEAD or a proxy's error. */
function codeOf(response: HttpResponse): string {
  try {
    const code = textOf(parseXml(responseText(response)), 'Code')
    return /^Unknown(Error)?$/.test(code) ? '' : code
  } catch {
    return ''
  }
}
