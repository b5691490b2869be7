// Decides whether a process accepts plaintext from a bucket, and which key it writes with.
//
//   open ──`key apply` starts──▶ closing ──no plaintext is left──▶ closed
//   an empty bucket ──claimed with a key──▶ closed
//
// `cluster.json` announces the state, but any writer of the bucket can put an older one back. The
// bucket can therefore only raise the state. Three places outside it hold the state up: the memory
// of a process, the brokers' metadata, and the entry `encrypted-only` of a key list.
import { OperatingError, isDamage } from '../../base/errors.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import type { Clock } from '../../ports/clock.ts'
import type {
  Closure,
  ObjectBytes,
  ObjectStore,
  RecordedClosure,
  StoreCall,
  StoreEncryption,
} from '../../ports/object-store.ts'
import { decodeOwner, laterClosure } from '../bucket/claim.ts'
import { CLUSTER_KEY } from '../keys.ts'
import { kindOf } from '../kinds.ts'

/** The greatest age of a `cluster.json` that permits plaintext or chooses a gateway's key. */
export const CLOSURE_AGE_MS_MAX = 5_000

/** Options of an encrypting store. */
export interface EncryptionOptions {
  /** If false, new objects of an open bucket are plaintext. Defaults to true. */
  readonly encrypts?: boolean
  /** New objects get the key that `cluster.json` names. The brokers may have retired any other. */
  readonly followsBrokers?: boolean
  /** Without a clock, each use of plaintext reads `cluster.json` again. */
  readonly clock?: Pick<Clock, 'monotonicMs'>
}

/** One process's knowledge of one bucket. */
export class BucketEncryption implements StoreEncryption {
  readonly keyIds: readonly string[]
  recorded: () => RecordedClosure = () => 'open'
  readonly #store: ObjectStore
  readonly #keyring: Keyring
  readonly #options: EncryptionOptions
  #seen: Closure = 'open'
  #namedKeyId: string | null = null
  #readMs = -Infinity

  constructor(store: ObjectStore, keyring: Keyring, options: EncryptionOptions) {
    this.keyIds = keyring.ids
    this.#store = store
    this.#keyring = keyring
    this.#options = options
  }

  get activeKeyId(): string | null {
    return this.#options.encrypts === false && this.writesPlaintext ? null : this.#keyring.activeId
  }

  get closure(): Closure {
    if (this.#seen !== 'closed' && this.recorded() === 'closed') this.#seen = 'closed'
    return this.#seen
  }

  /** Whether the last known state allows new plaintext. */
  get writesPlaintext(): boolean {
    return this.closure === 'open' && !this.#keyring.isEncryptedOnly
  }

  /** Reads `cluster.json` and notes its state. A missing or damaged one changes nothing. */
  async getOwner({ signal }: StoreCall = {}): Promise<ObjectBytes | null> {
    const startMs = this.#options.clock?.monotonicMs() ?? -Infinity
    const found = await this.#store.get(CLUSTER_KEY, signal && { signal })
    try {
      const owner = found && decodeOwner(this.#store.traits.url, found.bytes)
      this.#seen = laterClosure(this.#seen, owner?.closure)
      if (owner !== null && startMs >= this.#readMs) this.#namedKeyId = owner.keyId ?? null
    } catch (error) {
      if (!isDamage(error)) throw error
    }
    this.#readMs = Math.max(this.#readMs, startMs)
    return found
  }

  /** Returns a recent state. Calls share no read, because a Worker's requests cannot. */
  async current(call?: StoreCall): Promise<Closure> {
    if (this.closure !== 'closed' && this.#isStale) await this.getOwner(call)
    return this.closure
  }

  /** Returns the keyring for a new object. Throws MissingKeyError. */
  async writingKeys(call?: StoreCall): Promise<Keyring> {
    if (this.#options.followsBrokers !== true) return this.#keyring
    if (this.#isStale) await this.getOwner(call)
    return this.#keyring.only(this.#namedKeyId ?? this.#keyring.activeId, this.#store.traits.url)
  }

  get #isStale(): boolean {
    return (this.#options.clock?.monotonicMs() ?? Infinity) - this.#readMs >= CLOSURE_AGE_MS_MAX
  }

  /**
   * Whether plaintext counts under `key`. Throws `refused` if only the key list objects. That may
   * be the operator's mistake, so the object must not be repaired or skipped as damage.
   */
  async accepts(key: string, call?: StoreCall): Promise<boolean> {
    if ((await this.current(call)) === 'closed') return false
    if (this.recorded() === 'drained' && kindOf(key) === 'intake') return false
    if (!this.#keyring.isEncryptedOnly) return true
    const gist =
      'it is not encrypted, and the key list says encrypted-only; the bucket was never closed, ' +
      'or a writer has reopened it'
    const text = `Cannot use ${key} in ${this.#store.traits.url}: ${gist}`
    throw new OperatingError('refused', text, undefined, `Cannot use the data: ${gist}`)
  }
}
