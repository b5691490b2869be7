// Cloudflare R2 through a Worker binding, which needs no credentials and cannot sign URLs.
// Single-request puts carry a SHA-256 that R2 verifies. Multipart completion takes no condition, so
// the adapter checks the object just before it. R2 discards unfinished uploads after a week and
// allows about one write per second to a key.
import { OperatingError, asError } from '../../src/base/errors.ts'
import type {
  GetOptions,
  ListOptions,
  ObjectBytes,
  ObjectInfo,
  ObjectPage,
  ObjectSource,
  ObjectStore,
  PutCondition,
  PutOptions,
  PutResult,
  StoreCall,
  StoreTraits,
} from '../../src/ports/object-store.ts'
import { Calls } from './shared/calls.ts'
import { storeError, ResponseError, hasErrorClass } from './shared/failure.ts'
import { assertKey, assertListing, isEmptyRange } from './shared/keys.ts'
import { eachPart, sendBody } from './shared/parts.ts'

/** The subset of `R2Object` that this adapter uses. */
export interface R2Info {
  readonly key: string
  readonly size: number
  readonly etag: string
  readonly uploaded: Date
}

/** Conditions of a put. */
export interface R2Conditions {
  readonly etagMatches?: string
  readonly etagDoesNotMatch?: string
}

/** The subset of `R2MultipartUpload` that this adapter uses. */
export interface R2Upload {
  uploadPart(number: number, bytes: Uint8Array): Promise<R2UploadedPart>
  complete(parts: R2UploadedPart[]): Promise<R2Info>
  abort(): Promise<void>
}

/** An uploaded part. */
export interface R2UploadedPart {
  readonly partNumber: number
  readonly etag: string
}

/** The subset of `R2Bucket` that this adapter uses. */
export interface R2Binding {
  /** Returns null if a condition fails. */
  put(
    key: string,
    bytes: Uint8Array,
    options: { readonly onlyIf?: R2Conditions; readonly sha256?: Uint8Array },
  ): Promise<R2Info | null>
  get(
    key: string,
    options?: { readonly range?: { readonly offset: number; readonly length: number } },
  ): Promise<(R2Info & { arrayBuffer(): Promise<ArrayBuffer> }) | null>
  head(key: string): Promise<R2Info | null>
  list(options: {
    readonly prefix: string
    readonly limit: number
    readonly cursor?: string
  }): Promise<{ readonly objects: R2Info[]; readonly truncated: boolean; readonly cursor?: string }>
  delete(keys: string[]): Promise<void>
  createMultipartUpload(key: string): Promise<R2Upload>
}

const PARTS = { partBytes: 8 << 20, atOnce: 2, partsMax: 10_000 }
const KEYS_PER_DELETE = 1_000
const REWRITE_MS = 1_000

/** Creates an ObjectStore for a bound bucket. `name` appears in messages. */
export function openR2Store(bucket: R2Binding, name: string): ObjectStore {
  return new R2Store(bucket, name)
}

class R2Store implements ObjectStore {
  readonly traits: StoreTraits
  readonly #bucket: R2Binding
  readonly #calls = new Calls()

  constructor(bucket: R2Binding, name: string) {
    this.#bucket = bucket
    this.traits = {
      kind: 'r2',
      url: `r2://${name}`,
      createsOnlyIfAbsent: true,
      swapsByToken: true,
      rewriteMs: REWRITE_MS,
    }
  }

  put(key: string, body: Uint8Array | ObjectSource, options: PutOptions = {}): Promise<PutResult> {
    assertKey(key)
    return this.#run('write', key, options, async (signal) => {
      const { condition } = options
      // The binding has no checksums for multipart uploads.
      let checked = false
      const info = await sendBody(body, PARTS.partBytes, signal, {
        whole: async (bytes) => {
          checked = true
          return this.#bucket.put(key, bytes, {
            sha256: await sha256(bytes),
            ...(condition && { onlyIf: conditionsOf(condition) }),
          })
        },
        parts: (source) => this.#putParts(key, source, condition, signal),
      }).catch((error: unknown) => {
        if (condition !== undefined && hasErrorClass(mapError(error), 'lost')) return null
        throw error
      })
      if (info !== null) return { outcome: 'ok', token: info.etag, checked }
      return { outcome: condition?.kind === 'absent' ? 'exists' : 'conflict' }
    })
  }

  get(key: string, options: GetOptions = {}): Promise<ObjectBytes | null> {
    assertKey(key)
    return this.#run('read', key, options, async () => {
      const { range } = options
      if (range === undefined) return bytesOf(await this.#bucket.get(key))
      let rangeError: Error | null = null
      if (!isEmptyRange(range)) {
        const rangeOptions = { range: { offset: range.from, length: range.to - range.from } }
        try {
          return await bytesOf(await this.#bucket.get(key, rangeOptions))
        } catch (error) {
          rangeError = asError(error)
        }
      }
      // R2 rejects a range that starts past the end, and may reject one that ends past it.
      const info = await this.#bucket.head(key)
      if (info === null) return null
      if (rangeError !== null && range.to <= info.size) throw rangeError
      if (isEmptyRange(range) || range.from >= info.size) {
        return { bytes: new Uint8Array(0), token: info.etag }
      }
      const length = Math.min(range.to, info.size) - range.from
      return bytesOf(await this.#bucket.get(key, { range: { offset: range.from, length } }))
    })
  }

  head(key: string, call?: StoreCall): Promise<ObjectInfo | null> {
    assertKey(key)
    return this.#run('read', key, call, async () => {
      const info = await this.#bucket.head(key)
      return info && infoOf(info)
    })
  }

  list(options: ListOptions): Promise<ObjectPage> {
    assertListing(options)
    const { prefix, cursor, limit } = options
    return this.#run('list', prefix, options, async () => {
      const from = cursor === undefined ? {} : { cursor }
      const page = await this.#bucket.list({ prefix, limit, ...from })
      const objects = page.objects.map((info) => ({ key: info.key, ...infoOf(info) }))
      return { objects, next: page.truncated ? (page.cursor ?? null) : null }
    })
  }

  delete(keys: readonly string[], call?: StoreCall): Promise<void> {
    for (const key of keys) assertKey(key)
    return this.#run('delete', keys[0] ?? '', call, async (signal) => {
      for (let at = 0; at < keys.length; at += KEYS_PER_DELETE) {
        if (signal.aborted) throw signal.reason
        await this.#bucket.delete(keys.slice(at, at + KEYS_PER_DELETE))
      }
    })
  }

  close(): Promise<void> {
    return this.#calls.close()
  }

  #run<T>(
    action: 'write' | 'read' | 'list' | 'delete',
    key: string,
    call: StoreCall | undefined,
    task: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const words = {
      url: this.traits.url,
      bucket: 'bucket',
      credentials: 'check the binding of the Worker',
      permission: { ...BINDING, sign: '' },
    } as const
    return this.#calls.run(`${action} ${this.traits.url}/${key}`, call, (signal) =>
      task(signal).catch((error: unknown) => {
        throw storeError(
          words,
          action,
          key,
          error instanceof OperatingError ? error : mapError(error),
        )
      }),
    )
  }

  async #putParts(
    key: string,
    source: ObjectSource,
    condition: PutCondition | undefined,
    signal: AbortSignal,
  ): Promise<R2Info | null> {
    const upload = await this.#bucket.createMultipartUpload(key)
    try {
      const parts: R2UploadedPart[] = []
      await eachPart(source, PARTS, signal, async ({ index, bytes }) => {
        parts[index] = await upload.uploadPart(index + 1, bytes)
      })
      const found = condition === undefined ? null : await this.#bucket.head(key)
      const holds = condition?.kind === 'match' ? found?.etag === condition.token : found === null
      if (holds) return await upload.complete(parts)
      await upload.abort()
      return null
    } catch (error) {
      await upload.abort().catch(() => {})
      throw error
    }
  }
}

const BINDING = {
  write: 'a binding to it',
  read: 'a binding to it',
  list: 'a binding to it',
  delete: 'a binding to it',
} as const

const infoOf = ({ size, etag, uploaded }: R2Info): ObjectInfo => ({
  size,
  token: etag,
  modifiedMs: uploaded.getTime(),
})

const conditionsOf = (condition: PutCondition): R2Conditions =>
  condition.kind === 'absent' ? { etagDoesNotMatch: '*' } : { etagMatches: condition.token }

async function bytesOf(
  object: (R2Info & { arrayBuffer(): Promise<ArrayBuffer> }) | null,
): Promise<ObjectBytes | null> {
  if (object === null) return null
  return { bytes: new Uint8Array(await object.arrayBuffer()), token: object.etag }
}

async function sha256(bytes: Uint8Array): Promise<Uint8Array> {
  const digest = await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)
  return new Uint8Array(digest)
}

/** Maps an R2 error by its trailing number: `put: The specified bucket does not exist. (10006)`. */
function mapError(error: unknown): unknown {
  const number = / \((\d{5,6})\)$/.exec(error instanceof Error ? error.message : '')?.[1]
  const known = number === undefined ? undefined : CODES[number]
  if (known === undefined) return error
  const [status, code] = known
  return new ResponseError({ status, code }, error)
}

/** The equivalent S3 status and code for each R2 error number. */
const CODES: Readonly<Record<string, readonly [number, string]>> = {
  10001: [500, 'InternalError'],
  10002: [401, 'Unauthorized'],
  10003: [403, 'AccessDenied'],
  10005: [400, 'InvalidBucketName'],
  10006: [404, 'NoSuchBucket'],
  10007: [404, 'NoSuchKey'],
  10011: [400, 'EntityTooSmall'],
  10013: [400, 'IncompleteBody'],
  10014: [400, 'InvalidDigest'],
  10020: [400, 'InvalidObjectName'],
  10024: [404, 'NoSuchUpload'],
  10025: [400, 'InvalidPart'],
  10031: [412, 'PreconditionFailed'],
  10037: [400, 'BadDigest'],
  10039: [416, 'InvalidRange'],
  10042: [403, 'NotEntitled'],
  10043: [503, 'ServiceUnavailable'],
  10048: [400, 'InvalidPart'],
  10054: [400, 'ClientDisconnect'],
  10058: [429, 'TooManyRequests'],
  10069: [403, 'ObjectLockedByBucketPolicy'],
  100100: [400, 'EntityTooLarge'],
}
