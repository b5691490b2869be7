// The object store driver for Google Cloud Storage, on brokers and in Workers. An object's token is
// its generation.
//
// A small body goes in one request with a CRC-32C that Google verifies. A large body uses a
// resumable upload. The driver then checks the CRC-32C that Google reports and deletes the object
// on a mismatch. Google discards unfinished uploads after a week and allows about one write per
// second to a key.
import type {
  GetOptions,
  ListOptions,
  ObjectBytes,
  ObjectInfo,
  ObjectPage,
  ObjectSource,
  ObjectStore,
  PutCondition,
  PutResult,
  StoreTraits,
} from '../../../src/ports/object-store.ts'
import { deleteEach } from '../shared/deletes.ts'
import {
  classField,
  nullIfMissing,
  storeFromDriver,
  type PutTarget,
  type StoreDriver,
} from '../shared/driver.ts'
import {
  ResponseError,
  hasErrorClass,
  type StoreAction,
  type ErrorHints,
} from '../shared/failure.ts'
import { crcBase64, millisOf, type ReadTarget } from '../http/http.ts'
import { sendBody } from '../shared/parts.ts'
import type { GcsApi, GcsObject } from './api.ts'

/** Upload options of a GCS store. */
export interface GcsStoreOptions {
  /** Part size, a multiple of 1 MiB. Defaults to 8 MiB. */
  readonly partBytes?: number
}

const REWRITE_MS = 1_000
const SIGN_SECONDS_MAX = 604_800

/** Creates an ObjectStore for one bucket. */
export function gcsStore(api: GcsApi, bucket: string, options: GcsStoreOptions): ObjectStore {
  return storeFromDriver(new GcsDriver(api, bucket, options), api.keeper)
}

class GcsDriver implements StoreDriver {
  readonly traits: StoreTraits
  readonly hints: ErrorHints
  readonly sign?: (key: string, ttlMs: number) => Promise<string>
  readonly #api: GcsApi
  readonly #partBytes: number

  constructor(api: GcsApi, bucket: string, options: GcsStoreOptions) {
    const url = `gs://${bucket}`
    this.#api = api
    const sign = api.sign?.bind(api)
    if (sign !== undefined) {
      this.sign = (key, ttlMs) =>
        sign(key, Math.min(Math.max(1, Math.ceil(ttlMs / 1000)), SIGN_SECONDS_MAX))
    }
    this.#partBytes = options.partBytes ?? 8 << 20
    this.hints = {
      url,
      bucket: 'bucket',
      credentials: 'check GOOGLE_APPLICATION_CREDENTIALS or the service account',
      permission: {
        write: 'storage.objects.create and storage.objects.delete on the bucket',
        read: 'storage.objects.get on the bucket',
        list: 'storage.objects.list on the bucket',
        delete: 'storage.objects.delete on the bucket',
        sign: 'iam.serviceAccounts.signBlob on its service account',
      },
    }
    const conditions = { createsOnlyIfAbsent: true, swapsByToken: true }
    this.traits = { kind: 'gcs', url, ...conditions, rewriteMs: REWRITE_MS }
  }

  async put(body: Uint8Array | ObjectSource, target: PutTarget): Promise<PutResult> {
    const { condition, signal } = target
    if (condition?.kind === 'match' && !/^[1-9]\d*$/.test(condition.token)) {
      return { outcome: 'conflict' }
    }
    const generation = await sendBody(body, this.#partBytes, signal, {
      whole: (bytes) => this.#putWhole(bytes, target),
      parts: (source) => this.#putParts(source, target),
    })
    return { outcome: 'ok', token: generation, checked: true }
  }

  isConditionFailure(error: unknown): boolean {
    return hasErrorClass(error, 'lost')
  }

  /** Maps a 404 from a put or a listing to NoSuchBucket, since neither needs an existing object. */
  refineError(action: StoreAction, error: unknown): unknown {
    const isBucket =
      error instanceof ResponseError && error.status === 404 && error.code === 'notFound'
    if (!isBucket || action === 'read' || action === 'delete') return error
    return new ResponseError({ status: 404, code: 'NoSuchBucket' }, error)
  }

  async get(
    key: string,
    range: GetOptions['range'],
    signal: AbortSignal,
    into?: ReadTarget,
  ): Promise<ObjectBytes> {
    const { bytes, generation } = await this.#api.get(key, range, signal, into)
    return { bytes, token: generation }
  }

  head(key: string, signal: AbortSignal): Promise<ObjectInfo | null> {
    return this.#api.head(key, signal).then(infoOf, nullIfMissing)
  }

  async list({ prefix, cursor, limit }: ListOptions, signal: AbortSignal): Promise<ObjectPage> {
    const { objects, next } = await this.#api.list({ prefix, cursor, limit }, signal)
    return { objects: objects.map((object) => ({ key: object.name, ...infoOf(object) })), next }
  }

  async delete(keys: readonly string[], signal: AbortSignal): Promise<void> {
    await deleteEach(keys, (key) => this.#api.delete(key, undefined, signal).catch(nullIfMissing))
  }

  close(): void {
    this.#api.close()
  }

  async #putWhole(bytes: Uint8Array, { key, condition, signal }: PutTarget): Promise<string> {
    const crc32c = crcBase64(this.#api.crc32c(bytes, 0))
    const options = { crc32c, condition: generationOf(condition) }
    return this.#verify(key, await this.#api.putWhole(key, bytes, options, signal), crc32c)
  }

  async #putParts(source: ObjectSource, { key, condition, signal }: PutTarget): Promise<string> {
    let crc = 0
    const options = {
      partBytes: this.#partBytes,
      condition: generationOf(condition),
      onPart: (bytes: Uint8Array) => {
        crc = this.#api.crc32c(bytes, crc)
      },
    }
    const object = await this.#api.putParts(key, source, options, signal)
    return this.#verify(key, object, crcBase64(crc))
  }

  /**
   * Returns the object's generation. On a checksum mismatch, deletes that generation and throws.
   */
  async #verify(key: string, object: GcsObject, crc32c: string): Promise<string> {
    const generation = String(object.generation)
    if (object.crc32c === crc32c) return generation
    await this.#api.delete(key, generation, AbortSignal.timeout(10_000)).catch(() => {})
    throw new ResponseError({ status: 0, code: 'ChecksumMismatch' })
  }
}

/** Converts an object resource. */
export const infoOf = (object: GcsObject): ObjectInfo => ({
  size: Number(object.size ?? 0),
  token: String(object.generation),
  modifiedMs: millisOf(object.timeCreated),
  ...classField(object.storageClass),
  // A move to another class changes the generation.
  ...(object.crc32c !== undefined && { checksum: object.crc32c }),
})

const generationOf = (condition: PutCondition | undefined): string | undefined =>
  condition?.kind === 'absent' ? '0' : condition?.token
