// Packs in the broker's stores. An upload goes to each store of its topics, and counts once
// `tier.ack.stores` of them have it. A read tries one store after the other, and writes a good copy
// over those that were missing or damaged.
//
// A key is never used for other bytes, so a put may be repeated, and may arrive late. Clients
// wait for these requests, so a slow one is repeated within two seconds, as S3's guidance says.
import { equalLongBytes } from '../../../base/bytes.ts'
import { OperatingError } from '../../../base/errors.ts'
import { free } from '../../../base/free.ts'
import { eraIn } from '../../../cluster/decide/storage-mode.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { RESTORES_PROPERTY } from '../../../cluster/topic-name.ts'
import { sleep } from '../../../flow/backoff.ts'
import { FailureLog } from '../../../flow/failure-log.ts'
import type { Counter } from '../../../ports/telemetry.ts'
import type { PackId } from '../../../record/placeholder.ts'
import { isLoss } from '../core/expand.ts'
import { encodePack, holdsSpan, isWholePack, packKey, type Span } from '../core/pack.ts'
import type { PartitionTier } from '../../../tier/partition-tier.ts'
import { withDeadlines } from '../../../tier/store/deadlines.ts'
import { Hedging, type HedgeOptions, type Start } from '../../../tier/store/hedging.ts'
import type { ClaimedStore } from '../../../tier/tier-store.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'

/** The time for an upload. It leaves room for a second attempt, and ends before clients give up. */
const UPLOAD_MS = 15_000
/** A broker that has just started waits this long for its claim, which challenges the mark. */
const CLAIM_MS = 5_000
const CLAIM_POLL_MS = 25
/** The time for a read while another store may have the pack. */
const FAILOVER_MS = 3_000
const READ_MS = 20_000
/** A store whose read has failed is asked last for this long. */
const SUSPECT_MS = 30_000
/** A store that is slow for all requests gets at most a quarter more of them. */
const HEDGE: HedgeOptions = { firstMs: 2_000, leastMs: 1_000, mostMs: 2_000, shareMax: 0.25 }
/** A request that takes this long, with its repetition, casts doubt on the way to the store. */
const DOUBT_MS = 4_000
/** Larger than a packet, so that a path that drops full packets fails it. */
const PROBE_BYTES = 4096

const REMEDY =
  'restore it, or skip its records: "stratalog tier skip TOPIC --partition N --store URL ' +
  '--bootstrap HOST:PORT --dry-run" lists them'

/** The stores of a topic's packs. */
export interface Destination {
  readonly stores: readonly ClaimedStore[]
  readonly acks: number
  /** Equal for equal destinations. */
  readonly name: string
}

/** The number of restores, which names the cluster's life in the keys of packs. */
export const restoresIn = (image: ClusterImage): number =>
  Number(image.property(RESTORES_PROPERTY) ?? 0)

/** The name of a partition's primary store, or null until its leader has found that. */
export function primaryOf(tier: PartitionTier | null): string | null {
  const [primary] = tier?.archive.manifest ? tier.manifests() : []
  return primary?.store ?? null
}

/** A hold on a cloud's bucket is a broker's outage. A folder may really be this broker's own. */
export const isWritable = ({ claimed, hold, store }: ClaimedStore): boolean =>
  claimed && (hold === null || store.traits.kind !== 'file')

/** Uploads, reads and repairs packs. */
export class PackStores {
  /** Hears of each request that has failed or is slow. */
  onTrouble: (bucket: ClaimedStore) => void = () => undefined
  readonly #broker: Shared
  readonly #all: readonly ClaimedStore[]
  readonly #failures: FailureLog
  readonly #repaired: Counter
  readonly #sendingBytes = new Map<ClaimedStore, number>()
  readonly #sendingBytesMax: number
  readonly #suspectUntilMs = new Map<ClaimedStore, number>()
  /** By operation and store. */
  readonly #hedgings = new Map<string, Hedging>()
  #isClosed = false

  constructor(broker: Shared) {
    const { telemetry, clock } = broker.ports
    this.#broker = broker
    this.#all = broker.tiering?.tier.stores ?? []
    this.#sendingBytesMax = 2 * broker.settings.read.number('diskless.buffer.bytes')
    const events = { failing: 'cannot upload a pack', recovered: 'packs are uploaded again' }
    this.#failures = new FailureLog(telemetry, clock, events)
    this.#repaired = telemetry.counter(
      'stratalog_diskless_repaired_packs_total',
      'Missing or damaged packs that were restored from another store.',
    )
  }

  /**
   * A topic that lists no store keeps its archive where it is. Only leaders know that place. Other
   * brokers use the first store, and order-writer.ts fetches their packs from there.
   */
  destinationOf(topicId: string): Destination {
    const { stores: names, ackStores } = this.#settingsOf(topicId)
    const acks = Math.min(ackStores, Math.max(names.length, 1))
    const stores = this.#named(names.length > 0 ? names : [this.#placeOf(topicId)])
    return { stores, acks, name: `${acks} ${stores.map(({ name }) => name).join()}` }
  }

  /** The stores in a topic's `tier.stores` that this broker has. */
  listedFor(topicId: string): ClaimedStore[] {
    return this.#named(this.#settingsOf(topicId).stores)
  }

  #settingsOf(topicId: string): { stores: readonly string[]; ackStores: number } {
    const { member, settings } = this.#broker
    const configs = member.image().topicById(topicId)?.configs
    return configs ? settings.topic(configs) : { stores: [], ackStores: 1 }
  }

  #named(names: readonly (string | undefined)[]): ClaimedStore[] {
    return names.flatMap((name) => this.#all.filter((one) => one.name === name))
  }

  #placeOf(topicId: string): string | undefined {
    const replicas = this.#all.length > 1 ? this.#broker.partitions.byId(topicId)?.replicas : []
    const tier = replicas?.find((replica) => replica?.leader?.tier)?.leader?.tier ?? null
    return primaryOf(tier) ?? this.#all[0]?.name
  }

  /** Resolves once enough stores have the pack. Throws an OperatingError. */
  put({ stores, acks }: Destination, pack: PackId, bytes: Uint8Array): Promise<void> {
    let [missing, spare] = [acks, stores.length - acks]
    return new Promise((resolve, reject) => {
      if (spare < 0) return reject(new OperatingError('refused', 'this broker lacks its store'))
      for (const bucket of stores) {
        const sending = this.#putInto(bucket, pack, bytes).then((error) => {
          if (error === null && --missing === 0) resolve()
          if (error !== null && --spare < 0) reject(error)
        })
        this.#broker.supervisor.watch('upload a pack', sending.catch(reject))
      }
    })
  }

  /**
   * Returns the failure, or null. A slow secondary store misses packs before it can use up the
   * memory.
   */
  async #putInto(bucket: ClaimedStore, pack: PackId, bytes: Uint8Array): Promise<Error | null> {
    const sending = (): number => this.#sendingBytes.get(bucket) ?? 0
    const isBehind = sending() > this.#sendingBytesMax
    this.#sendingBytes.set(bucket, sending() + bytes.length)
    try {
      // Batches that wait for a lost store would fill the buffer that all topics share.
      if (bucket.outage !== null) throw new OperatingError('retry', bucket.outage)
      if (isBehind) throw new OperatingError('retry', `store ${bucket.name} is too slow`)
      await this.send(bucket, this.#keyOf(pack), bytes)
      this.#failures.clear(bucket)
      return null
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      if (!this.#isClosed) this.#failures.report(bucket, error, { store: bucket.name })
      return error
    } finally {
      this.#sendingBytes.set(bucket, sending() - bytes.length)
    }
  }

  /** Uploads one object and makes sure of its bytes. Throws an OperatingError. */
  async send(bucket: ClaimedStore, key: string, bytes: Uint8Array): Promise<void> {
    const { clock } = this.#broker.ports
    const startedMs = clock.monotonicMs()
    while (!isWritable(bucket)) {
      if (this.#isClosed || clock.monotonicMs() - startedMs >= CLAIM_MS) {
        this.onTrouble(bucket)
        const unclaimed = `this cluster has not claimed ${bucket.store.traits.url}: see the log`
        throw new OperatingError('retry', bucket.hold ?? unclaimed)
      }
      await sleep(clock, CLAIM_POLL_MS)
    }
    const store = withDeadlines(bucket.store, clock, () => startedMs + UPLOAD_MS)
    const result = await this.#hedged(bucket, 'put', bytes.length, (signal) =>
      store.put(key, bytes, { signal }),
    )
    if (result.outcome === 'ok' && result.checked) return
    const found = await this.#hedged(bucket, 'get', bytes.length, (signal) =>
      store.get(key, { signal }),
    )
    if (found === null || !equalLongBytes(found.bytes, bytes))
      throw new OperatingError('retry', `the stored bytes of ${key} differ from the upload`)
    free(found.bytes)
  }

  /**
   * Like `send`, for an object that no client waits for. A pause of this broker can use up the
   * time, so only a second timeout counts against the store.
   */
  async sendPatiently(bucket: ClaimedStore, key: string, bytes: Uint8Array): Promise<void> {
    const { clock } = this.#broker.ports
    const dueMs = clock.monotonicMs() + UPLOAD_MS
    try {
      await this.send(bucket, key, bytes)
    } catch (error) {
      const isLate = error instanceof OperatingError && clock.monotonicMs() >= dueMs
      // A restore may have taken the bucket during the pause.
      if (!isLate || this.#isClosed || !(await bucket.confirm())) throw error
      await this.send(bucket, key, bytes)
    }
  }

  /** Writes and reads a pack without batches, which the collector deletes. Returns the failure. */
  async probe(bucket: ClaimedStore): Promise<string | null> {
    const { member, ports } = this.#broker
    const nonce = member.peers.selfId.toString(16).padStart(16, '0')
    const isEncrypted = typeof bucket.store.traits.encryption?.activeKeyId === 'string'
    const key = this.#keyOf({ era: eraIn(member.image()), nonce, isEncrypted })
    const dueMs = ports.clock.monotonicMs() + UPLOAD_MS
    try {
      await this.send(bucket, key, encodePack(ports.crypto, [new Uint8Array(PROBE_BYTES)]))
      await withDeadlines(bucket.store, ports.clock, () => dueMs).get(key)
      return null
    } catch (error) {
      if (error instanceof OperatingError) return error.message
      throw error
    }
  }

  /** Runs a request, and a second one beside it if it is slow. `size` is -1 if it is unknown. */
  async #hedged<T>(
    bucket: ClaimedStore,
    operation: 'put' | 'get',
    size: number,
    start: Start<T>,
  ): Promise<T> {
    const cancel = this.#broker.ports.clock.after(DOUBT_MS, () => this.onTrouble(bucket))
    try {
      return await this.#hedgingOf(bucket, operation).run(size, new AbortController().signal, start)
    } catch (error) {
      this.onTrouble(bucket)
      throw error
    } finally {
      cancel()
    }
  }

  #hedgingOf({ name }: ClaimedStore, operation: string): Hedging {
    const known = this.#hedgings.get(`${operation} ${name}`)
    if (known !== undefined) return known
    const { clock, telemetry } = this.#broker.ports
    const hedges = telemetry.counter(
      'stratalog_diskless_repeated_requests_total',
      'Slow requests for packs that got a second one beside them, by store and operation.',
      { store: name, operation },
    )
    const hedging = new Hedging(clock, HEDGE, { hedges, hedgesWon: { value: 0 } })
    this.#hedgings.set(`${operation} ${name}`, hedging)
    return hedging
  }

  /** Returns a whole pack without damage. Throws like `PackSource.read`. */
  async getWhole(topicId: string, pack: PackId): Promise<Uint8Array> {
    const { ports, supervisor } = this.#broker
    const { bytes, lacking } = await this.#get(topicId, pack, null)
    const repair = async (bucket: ClaimedStore): Promise<void> => {
      if ((await this.#putInto(bucket, pack, bytes)) !== null) return
      this.#repaired.value++
      ports.telemetry.log('info', 'pack repaired', { key: this.#keyOf(pack), store: bucket.name })
    }
    for (const bucket of lacking) supervisor.watch('repair a pack', repair(bucket))
    return bytes
  }

  /** See `PackSource.read`. The rest of the pack may be damaged. */
  async getSpan(topicId: string, span: Span): Promise<Uint8Array> {
    const { bytes, lacking } = await this.#get(topicId, span, span)
    if (lacking.length > 0) await this.getWhole(topicId, span).catch(() => undefined)
    return bytes
  }

  /** `lacking` are the stores of the topic that were asked first, and had no good copy. */
  async #get(
    topicId: string,
    pack: PackId,
    span: Span | null,
  ): Promise<{ readonly bytes: Uint8Array; readonly lacking: readonly ClaimedStore[] }> {
    const { clock, crypto } = this.#broker.ports
    const key = this.#keyOf(pack)
    const { stores: listed } = this.destinationOf(topicId)
    const rank = (one: ClaimedStore): number =>
      Number((this.#suspectUntilMs.get(one) ?? 0) > clock.monotonicMs())
    // The topic may have had other stores at the time of the upload.
    const buckets = [...new Set([...listed, ...this.#all])].sort((a, b) => rank(a) - rank(b))
    const lacking: ClaimedStore[] = []
    let failure = new OperatingError('absent', `${key} is missing; ${REMEDY}`)
    for (const bucket of buckets) {
      const hasOther = listed.length > 1 && bucket !== buckets.at(-1)
      const dueMs = clock.monotonicMs() + (hasOther ? FAILOVER_MS : READ_MS)
      const store = withDeadlines(bucket.storeOf(topicId), clock, () => dueMs)
      try {
        const range = span && { range: { from: span.from, to: span.to } }
        const found = await this.#hedged(bucket, 'get', span ? span.to - span.from : -1, (signal) =>
          store.get(key, { ...range, signal }),
        )
        const isGood = (bytes: Uint8Array): boolean =>
          span ? holdsSpan(crypto, span, bytes) : isWholePack(crypto, bytes)
        if (found !== null && isGood(found.bytes)) return { bytes: found.bytes, lacking }
        if (listed.includes(bucket)) lacking.push(bucket)
        if (found !== null && isLoss(failure))
          failure = new OperatingError('corrupt', `${key} is damaged; ${REMEDY}`)
      } catch (error) {
        if (!(error instanceof OperatingError)) throw error
        this.#suspectUntilMs.set(bucket, clock.monotonicMs() + SUSPECT_MS)
        failure = error
      }
    }
    throw failure
  }

  #keyOf(pack: PackId): string {
    return packKey(restoresIn(this.#broker.member.image()), pack)
  }

  close(): void {
    this.#isClosed = true
  }
}
