// The S3 requests that store.ts needs. ../s3.ts implements them with the AWS SDK, and
// ../fetch-s3.ts with aws4fetch. ETags are unquoted, except that `ifMatch` is sent verbatim. An
// error response throws a ResponseError.
import type { ReadTarget } from '../http/http.ts'

/** HTTP preconditions for PutObject and CompleteMultipartUpload. */
export interface S3Conditions {
  readonly ifNoneMatch?: '*'
  /** An ETag, quoted or not as the server requires. */
  readonly ifMatch?: string
}

/** Object metadata. */
export interface S3Head {
  readonly size: number
  readonly etag: string
  readonly modifiedMs: number
}

/** One object of a listing. */
export interface S3Listed extends S3Head {
  readonly key: string
}

/** An incomplete multipart upload. */
export interface S3Upload {
  readonly key: string
  readonly uploadId: string
  readonly begunMs: number
}

/** Identifies a multipart upload. */
export interface S3UploadId {
  readonly key: string
  readonly uploadId: string
}

/** The result of UploadPart. */
export interface S3PutPart {
  readonly etag: string
  /** The part's CRC-32C in base64, if the server verified it. */
  readonly crc32c?: string
}

/** An uploaded part. Numbers start at 1. */
export interface S3Part extends S3PutPart {
  readonly number: number
}

/** Parameters for one page of a listing. */
export interface S3Listing {
  readonly prefix: string
  /** The continuation token from the previous page. */
  readonly cursor: string | undefined
  readonly limit: number
}

/** The position at which a listing of uploads continues. */
export interface S3UploadMarker {
  readonly key: string
  readonly uploadId: string
}

/** An S3 client. Aborting the signal cancels a request. */
export interface S3Api {
  put(
    key: string,
    bytes: Uint8Array,
    conditions: S3Conditions,
    signal: AbortSignal,
  ): Promise<string>
  /** `range` is an HTTP Range value such as `bytes=0-9`. */
  get(
    key: string,
    range: string | undefined,
    signal: AbortSignal,
    into?: ReadTarget,
  ): Promise<{ readonly bytes: Uint8Array; readonly etag: string }>
  head(key: string, signal: AbortSignal): Promise<S3Head>
  list(
    listing: S3Listing,
    signal: AbortSignal,
  ): Promise<{ readonly objects: readonly S3Listed[]; readonly next: string | null }>
  deleteOne(key: string, signal: AbortSignal): Promise<void>
  /** Deletes at most 1,000 keys. Throws the first failure. */
  deleteMany(keys: readonly string[], signal: AbortSignal): Promise<void>
  beginUpload(key: string, signal: AbortSignal): Promise<string>
  putPart(
    upload: S3UploadId,
    number: number,
    bytes: Uint8Array,
    signal: AbortSignal,
  ): Promise<S3PutPart>
  /** Returns the object's ETag, or '' if the server omits it. */
  completeUpload(
    upload: S3UploadId,
    parts: readonly S3Part[],
    conditions: S3Conditions,
    signal: AbortSignal,
  ): Promise<string>
  abortUpload(upload: S3UploadId, signal: AbortSignal): Promise<void>
  listUploads(
    prefix: string,
    marker: S3UploadMarker | null,
    signal: AbortSignal,
  ): Promise<{ readonly uploads: readonly S3Upload[]; readonly next: S3UploadMarker | null }>
  sign(key: string, ttlSeconds: number): Promise<string>
  close(): void
}
