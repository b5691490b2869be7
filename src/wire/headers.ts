// Reads and writes request and response headers. Every request header starts with the API key,
// version, correlation id and client id. The client id keeps its int16 length even in the flexible
// header v2, so that a broker can parse it in any version. This file does not reject unsupported
// versions, because an ApiVersions request that is too new must still get a response.
import { equalBytes } from '../base/bytes.ts'
import { UnservedError } from '../base/errors.ts'
import type { Reader } from '../base/reader.ts'
import type { Writer } from '../base/writer.ts'
import { skipTags } from './read-plan.ts'
import type { Api } from './registry.ts'
import { apiOf, requestHeaderVersion, responseHeaderVersion } from './registry.ts'

/** A decoded request header. */
export interface RequestHeader {
  readonly api: Api
  readonly apiKey: number
  readonly apiVersion: number
  readonly correlationId: number
  /** A null client id is decoded as "". */
  readonly clientId: string
}

/** A connection's last client id. It rarely changes, so caching it saves decoding. */
export interface ClientIdCache {
  bytes: Uint8Array
  text: string
}

/** Creates an empty cache for one connection. */
export const clientIdCache = (): ClientIdCache => ({ bytes: new Uint8Array(0), text: '' })

/**
 * Reads a request header and leaves the reader at the body. Throws FormatError if the header is
 * malformed or the API key is unknown.
 */
export function readRequestHeader(reader: Reader, cache?: ClientIdCache): RequestHeader {
  const apiKey = reader.int16()
  const apiVersion = reader.int16()
  const correlationId = reader.int32()
  const api = apiOf(apiKey)
  if (api === undefined) throw new UnservedError(null, apiKey, apiVersion)
  const clientId = readClientId(reader, cache)
  if (requestHeaderVersion(api, apiVersion) === 2) skipTags(reader)
  return { api, apiKey, apiVersion, correlationId, clientId }
}

function readClientId(reader: Reader, cache: ClientIdCache | undefined): string {
  const length = reader.int16()
  if (length <= 0) return ''
  if (cache === undefined) return reader.text(length)
  const at = reader.at
  if (!equalBytes(cache.bytes, reader.raw(length))) {
    reader.at = at
    cache.bytes = new Uint8Array(reader.raw(length))
    reader.at = at
    cache.text = reader.text(length)
  }
  return cache.text
}

/** Writes a request header. */
export function writeRequestHeader(
  writer: Writer,
  api: Api,
  header: {
    readonly apiVersion: number
    readonly correlationId: number
    readonly clientId: string | null
  },
): void {
  writer.int16(api.key)
  writer.int16(header.apiVersion)
  writer.int32(header.correlationId)
  if (header.clientId === null) {
    writer.int16(-1)
  } else {
    const at = writer.reserve(2)
    const length = writer.text(header.clientId)
    const end = writer.at
    writer.at = at
    writer.int16(length)
    writer.at = end
  }
  if (requestHeaderVersion(api, header.apiVersion) === 2) writer.uvarint(0)
}

/** Writes the header of a response to a request of that API and version. */
export function writeResponseHeader(
  writer: Writer,
  api: Api,
  header: { readonly apiVersion: number; readonly correlationId: number },
): void {
  writer.int32(header.correlationId)
  if (responseHeaderVersion(api, header.apiVersion) === 1) writer.uvarint(0)
}

/** Reads a response header and leaves the reader at the body; returns the correlation id. */
export function readResponseHeader(reader: Reader, api: Api, apiVersion: number): number {
  const correlationId = reader.int32()
  if (responseHeaderVersion(api, apiVersion) === 1) skipTags(reader)
  return correlationId
}
