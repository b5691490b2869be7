// The Google Cloud Storage requests that store.ts needs. rest.ts implements them. An error response
// throws the ResponseError built by `gcsFailure`.
import type { ObjectSource } from '../../../src/ports/object-store.ts'
import { ResponseError } from '../shared/failure.ts'
import type { ReadTarget } from '../http/http.ts'
import type { LoadKeeper } from '../shared/keeper.ts'

/** The fields of the JSON API's object resource that the store requests. */
export interface GcsObject {
  readonly name: string
  readonly size?: string | number
  readonly generation: string | number
  /** A lock or a mark changes `updated`, but not this. */
  readonly timeCreated?: string
  readonly storageClass?: string
  /** The CRC-32C computed by the service, big-endian in base64. */
  readonly crc32c?: string
}

/** The fields that a listing or a head request selects. */
export const FIELDS = 'name,size,generation,timeCreated,storageClass,crc32c'

/** The generation to match. '0' requires an absent object, and undefined is unconditional. */
export type GcsCondition = string | undefined

/** A GCS client. Aborting the signal rejects a call, although the server may still apply it. */
export interface GcsApi {
  readonly keeper?: LoadKeeper
  /** CRC-32C of bytes, continued from `seed`. */
  crc32c(bytes: Uint8Array, seed: number): number
  /** Uploads an object in one request. The service rejects a checksum mismatch. */
  putWhole(
    key: string,
    bytes: Uint8Array,
    options: { readonly crc32c: string; readonly condition: GcsCondition },
    signal: AbortSignal,
  ): Promise<GcsObject>
  /**
   * Uploads a source part by part, in order. Calls `onPart` before sending each part. Cancels the
   * upload on failure.
   */
  putParts(
    key: string,
    source: ObjectSource,
    options: {
      readonly partBytes: number
      readonly condition: GcsCondition
      readonly onPart: (bytes: Uint8Array) => void
    },
    signal: AbortSignal,
  ): Promise<GcsObject>
  /** Reads `[from, to)`, clamped to the object's size, or the whole object if there is no range. */
  get(
    key: string,
    range: { readonly from: number; readonly to: number } | undefined,
    signal: AbortSignal,
    into?: ReadTarget,
  ): Promise<{ readonly bytes: Uint8Array; readonly generation: string }>
  head(key: string, signal: AbortSignal): Promise<GcsObject>
  list(
    page: { readonly prefix: string; readonly cursor: string | undefined; readonly limit: number },
    signal: AbortSignal,
  ): Promise<{ readonly objects: readonly GcsObject[]; readonly next: string | null }>
  /** Deletes an object. If `generation` is set, deletes only that generation. */
  delete(key: string, generation: GcsCondition, signal: AbortSignal): Promise<void>
  /** Signs a read URL. Absent if the credentials cannot sign. */
  sign?(key: string, seconds: number): Promise<string>
  close(): void
}

/**
 * Converts a GCS error response. Only the message text distinguishes a missing bucket from a
 * missing object, and a checksum mismatch from other bad requests.
 */
export function gcsFailure(response: {
  readonly status: number
  readonly reason: string
  readonly message: string
}): ResponseError {
  const { status, reason, message } = response
  const isBucket = status === 404 && /bucket (\S+ )?(does not exist|not found)/i.test(message)
  const isAltered = status === 400 && /crc32c\b.*match/is.test(message)
  const code = isBucket ? 'NoSuchBucket' : isAltered ? 'ChecksumMismatch' : reason
  return new ResponseError({ status, code })
}
