// The gateway's side of the intake. While no broker is reachable, it writes records to the bucket
// as immutable objects. It also looks up their receipts.
import { hex } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { firstObjects } from '../bucket/bulk-operations.ts'
import { RequestBatcher } from './request-batcher.ts'
import {
  INTAKE_PREFIX,
  intakeKey,
  parseReceipt,
  receiptKey,
  receiptOf,
  type IntakeName,
  parseIntakeKey,
} from './intake-keys.ts'
import { encodeIntake, type IntakeRequest } from './intake-object.ts'
import { decodeReceipts, receiptAt, type Receipt } from './receipt.ts'

/** Dependencies of Inbox. */
export interface InboxDeps {
  readonly store: ObjectStore
  readonly clock: Pick<Clock, 'wallMs' | 'after'>
  readonly crypto: Pick<Crypto, 'crc32c' | 'randomBytes'>
  /** Writes one object per request, for runtimes in which requests cannot await each other. */
  readonly isolated?: boolean
  /** Throws unless brokers can drain what this process writes to the store. */
  readonly checkDrained?: () => Promise<void>
  /** Called after each write. */
  readonly onStored?: () => void
}

/** The intake as a gateway uses it. */
export type IntakeStore = Pick<Inbox, 'put' | 'waitingSince' | 'status'>

const NONCE_BYTES = 16
/** The largest difference between the clocks of gateways that `after` compensates. */
const SKEW_MS_MAX = 300_000

/** The time of a request that follows the object `after`, whose gateway has its own clock. */
export const timeAfter = (after: IntakeName | undefined, nowMs: number): number =>
  after !== undefined && after.madeMs < nowMs + SKEW_MS_MAX
    ? Math.max(nowMs, after.madeMs + 1)
    : nowMs

/** Stores records until a broker drains them. */
export class Inbox {
  readonly #deps: InboxDeps
  readonly #batcher: RequestBatcher
  /** The last timestamp used. It keeps names ascending if the clock steps back. */
  #lastMs = 0
  #count = 0

  constructor(deps: InboxDeps) {
    this.#deps = deps
    this.#batcher = new RequestBatcher(deps.clock, (topicId, requests) =>
      this.#put(topicId, requests),
    )
  }

  /**
   * Durably stores a request's batches in order and returns the receipt id. Every batch needs a
   * producer id for deduplication. Throws `fenced` if the outcome is unknown, `refused` if the
   * store rejects the write, and `retry` if too many bytes are in flight. The drain takes the
   * request after the object `after`, even if that one's gateway has a faster clock.
   */
  async put(topicId: string, request: IntakeRequest, after?: IntakeName): Promise<string> {
    if (after !== undefined)
      this.#lastMs = Math.max(this.#lastMs, timeAfter(after, this.#deps.clock.wallMs()))
    if (this.#deps.isolated !== true) return receiptOf(await this.#batcher.add(topicId, request))
    return receiptOf({ name: await this.#put(topicId, [request]), index: 0 })
  }

  /** The time of the topic's first undrained object up to `last`, or null. Throws like a store. */
  async waitingSince(topicId: string, last?: IntakeName): Promise<number | null> {
    const [first] = await firstObjects(this.#deps.store, `${INTAKE_PREFIX}${topicId}/`, 1)
    if (first === undefined || (last !== undefined && first.key > intakeKey(last))) return null
    return parseIntakeKey(first.key)?.madeMs ?? 0
  }

  /** Whether the object is undrained, or null if it is unknown here. Store errors propagate. */
  async isPending(name: IntakeName): Promise<boolean | null> {
    const { store } = this.#deps
    if ((await store.head(intakeKey(name))) !== null) return true
    return (await store.head(receiptKey(name))) === null ? null : false
  }

  /** Looks up a receipt. Returns null if it is unknown or has expired. See `checkDrained`. */
  async status(receipt: string): Promise<Receipt | null> {
    const place = parseReceipt(receipt)
    if (place === null) return null
    const { name, index } = place
    const { store } = this.#deps
    const readReceipt = async (): Promise<Receipt | null> => {
      const found = await store.get(receiptKey(name))
      return found === null ? null : receiptAt(decodeReceipts(found.bytes), index)
    }
    // The drain writes the receipt before deleting the object. If both seem absent, it may have run
    // between the two reads, so read the receipt again.
    const stored = await readReceipt()
    if (stored !== null) return stored
    if ((await store.head(intakeKey(name))) === null) return readReceipt()
    await this.#deps.checkDrained?.()
    return { state: 'pending' }
  }

  async #put(topicId: string, requests: readonly IntakeRequest[]): Promise<IntakeName> {
    const { store, crypto } = this.#deps
    const name = this.#nextName(topicId)
    const body = encodeIntake(crypto, { topicId, madeMs: name.madeMs, requests })
    const put = (): Promise<unknown> =>
      store.put(intakeKey(name), body, { condition: { kind: 'absent' } })
    await this.#deps.checkDrained?.()
    // A put without a response may have succeeded. Keys are unique, so one retry settles it. The
    // object is stored whether the retry creates it or finds it.
    await put().catch((error: unknown) => {
      if (!(error instanceof OperatingError) || error.kind === 'refused') throw error
      return put().catch((cause: unknown) => {
        const text = 'The object store may have taken the records, but did not answer'
        throw new OperatingError('fenced', text, cause)
      })
    })
    this.#deps.onStored?.()
    return name
  }

  #nextName(topicId: string): IntakeName {
    const { clock, crypto } = this.#deps
    const madeMs = Math.max(clock.wallMs(), this.#lastMs)
    this.#lastMs = madeMs
    if (madeMs >= 1e13) throw new OperatingError('refused', 'The clock is centuries off; set it')
    return { topicId, madeMs, count: this.#count++, nonce: hex(crypto.randomBytes(NONCE_BYTES)) }
  }
}
