// The packs that the brokers of a zone share in memory. A pack's nonce names its keeper in each
// zone. The keeper fetches it whole and once, and its neighbours ask the keeper. An uploader draws
// a nonce that names itself, so its own zone fetches nothing.
//
// Readers that lag by more than the cache would fetch each pack again for each partition. After a
// few loads of one pack, they therefore fetch only their own bytes.
import { hex } from '../../../base/bytes.ts'
import { Cache } from '../../../base/collections/cache.ts'
import { isDamage } from '../../../base/errors.ts'
import { KiB } from '../../../base/units.ts'
import { isBucketless } from '../../../cluster/decide/bucketless.ts'
import { Semaphore } from '../../../flow/semaphore.ts'
import type { Counter } from '../../../ports/telemetry.ts'
import type { PackId, Pointer } from '../../../record/placeholder.ts'
import { holdsSpan, type PackSource, type Reading, type Span } from '../core/pack.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { READ_PACK } from './methods.ts'
import type { PackStores } from './pack-stores.ts'

/** A keeper takes a pack into its memory at most this often. */
const LOADS_MAX = 2
const REMEMBERED_PACKS_MAX = 65_536
/** For the archive, a span of this size is worth a request of its own. */
const OWN_REQUEST_BYTES = 128 * KiB
/** The memory of an entry besides its bytes. */
const ENTRY_BYTES = 256
const WHOLE_READS_MAX = 16
const SPAN_READS_MAX = 64
const WAITERS_MAX = 10_000
const DRAWS_MAX = 1000
const WRITTEN_OFF_MAX = 1_000_000

type Range = Omit<Span, 'pointers'>

/** The packs as one broker reads them. */
export class PackCache implements PackSource {
  readonly #broker: Shared
  readonly #stores: PackStores
  /** Whole packs by nonce, and spans by nonce and range. */
  readonly #cached: Cache<string, Uint8Array>
  readonly #fetching = new Map<string, Promise<Uint8Array>>()
  readonly #loads = new Cache<string, number>({ entriesMax: REMEMBERED_PACKS_MAX })
  readonly #writtenOff = new Cache<string, true>({ entriesMax: WRITTEN_OFF_MAX })
  readonly #wholeReads = new Semaphore({ unitsMax: WHOLE_READS_MAX, waitersMax: WAITERS_MAX })
  readonly #spanReads = new Semaphore({ unitsMax: SPAN_READS_MAX, waitersMax: WAITERS_MAX })
  readonly #reads: Readonly<Record<'memory' | 'zone' | 'store', Counter>>
  readonly #misses: Counter

  constructor(broker: Shared, stores: PackStores) {
    const { telemetry } = broker.ports
    this.#broker = broker
    this.#stores = stores
    this.#cached = new Cache({
      sizeMax: broker.settings.read.number('diskless.cache.bytes'),
      sizeOf: (bytes) => bytes.length + ENTRY_BYTES,
    })
    const counter = (source: string): Counter =>
      telemetry.counter(
        'stratalog_diskless_reads_total',
        'Reads from packs, by source: memory, another broker of the zone, or the store.',
        { source },
      )
    this.#reads = { memory: counter('memory'), zone: counter('zone'), store: counter('store') }
    this.#misses = telemetry.counter(
      'stratalog_diskless_cache_misses_total',
      'Store requests for consumers whose pack had left the cache.',
    )
    telemetry.gauge('stratalog_diskless_cache_bytes', 'Bytes of packs in memory.', () => {
      return this.#cached.size
    })
    broker.member.peers.handle(READ_PACK, async (request) => ({
      bytes: (await this.#readKept(request, request)) ?? new Uint8Array(0),
    }))
  }

  /** Draws the nonce of a pack that this broker will keep. */
  newNonce(): string {
    const { ports, member } = this.#broker
    for (let draw = 1; ; draw++) {
      const nonce = hex(ports.crypto.randomBytes(8))
      if (draw === DRAWS_MAX || this.#keeperOf(nonce) === member.peers.selfId) return nonce
    }
  }

  /** Keeps a pack that this broker has uploaded. */
  add({ nonce }: PackId, bytes: Uint8Array): void {
    this.#loads.set(nonce, 1)
    this.#cached.set(nonce, bytes)
  }

  has({ nonce }: PackId): boolean {
    return this.#cached.peek(nonce) !== undefined
  }

  /** Lets the archive leave out lost records. See losses.ts. */
  writeOff({ nonce, position }: Pointer): void {
    this.#writtenOff.set(`${nonce} ${position}`, true)
  }

  isWrittenOff({ nonce, position }: Pointer): boolean {
    return this.#writtenOff.peek(`${nonce} ${position}`) === true
  }

  async read(span: Span, reading: Reading): Promise<Uint8Array> {
    const { selfId } = this.#broker.member.peers
    const keeper = this.has(span) ? selfId : this.#keeperOf(span.nonce)
    const kept = keeper === selfId ? await this.#readKept(span, reading) : null
    if (kept !== null && holdsSpan(this.#broker.ports.crypto, span, kept)) return kept
    const fetch = (): Promise<Uint8Array> =>
      this.#spanReads.with(1, () => this.#fetchSpan(span, reading, keeper))
    // A fetch that has stopped waiting relies on the cache for its next attempt.
    if (reading.isArchiving === true) return fetch()
    return this.#once(`${span.nonce} ${span.from} ${span.to}`, fetch)
  }

  async #fetchSpan(span: Span, reading: Reading, keeper: number): Promise<Uint8Array> {
    const { member, ports } = this.#broker
    const { topicId, isArchiving = false } = reading
    if (keeper !== member.peers.selfId) {
      const request = { ...span, topicId, isArchiving }
      const response = await member.peers.tryCall(READ_PACK, keeper, request)
      if (response !== null && holdsSpan(ports.crypto, span, response.bytes)) {
        this.#reads.zone.value++
        return response.bytes
      }
    }
    this.#reads.store.value++
    if (!isArchiving) this.#misses.value++
    const bytes = await this.#stores.getSpan(topicId, span)
    // A decrypted span is a view of whole chunks.
    return bytes.buffer.byteLength > 2 * bytes.length ? new Uint8Array(bytes) : bytes
  }

  /** Reads from the whole pack. Returns null if that is not worth a load, or is damaged. */
  async #readKept(range: Range, { topicId, isArchiving }: Reading): Promise<Uint8Array | null> {
    const { nonce, from, to } = range
    const loads = this.#loads.get(nonce) ?? 0
    const isWorthLoad = loads < LOADS_MAX && (!isArchiving || to - from < OWN_REQUEST_BYTES)
    if (!isWorthLoad && !this.has(range) && !this.#fetching.has(nonce)) return null
    const load = async (): Promise<Uint8Array> => {
      this.#reads.store.value++
      const bytes = await this.#stores.getWhole(topicId, range)
      this.#loads.set(nonce, loads + 1)
      return bytes
    }
    try {
      const whole = await this.#once(nonce, () => this.#wholeReads.with(1, load))
      return whole.subarray(from, to)
    } catch (error) {
      if (!isDamage(error)) throw error
      this.#loads.set(nonce, LOADS_MAX)
      return null
    }
  }

  /** Returns cached bytes. Concurrent readers share one call of `fetch`. */
  #once(name: string, fetch: () => Promise<Uint8Array>): Uint8Array | Promise<Uint8Array> {
    const known = this.#cached.get(name) ?? this.#fetching.get(name)
    if (known !== undefined) {
      this.#reads.memory.value++
      return known
    }
    const fetching = fetch()
      .then((bytes) => {
        this.#cached.set(name, bytes)
        return bytes
      })
      .finally(() => this.#fetching.delete(name))
    this.#fetching.set(name, fetching)
    return fetching
  }

  /** Brokers without a rack may be in any zone, so each keeps its own packs. */
  #keeperOf(nonce: string): number {
    const { member, settings } = this.#broker
    const { rack, nodeId } = settings.broker
    const image = member.image()
    const mayKeep = (id: number): boolean => id === nodeId || !isBucketless(image, id)
    const zone = image
      .liveBrokers()
      .filter((one) => rack !== null && one.rack === rack && mayKeep(one.id))
    return zone[parseInt(nonce.substring(0, 8), 16) % zone.length]?.id ?? nodeId
  }
}
