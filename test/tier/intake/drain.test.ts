// The drain appends intake records exactly once and in order, and writes accurate receipts,
// wherever it is interrupted.
import { describe, expect, it } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import { offset } from '../../../src/base/units.ts'
import { PRODUCERS_MAX } from '../../../src/log/state/partition-state.ts'
import { Producers } from '../../../src/log/state/producers.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import type { Appended } from '../../../src/ports/upstream.ts'
import * as header from '../../../src/record/header.ts'
import { markInDoubt } from '../../../src/record/named-producers.ts'
import { Drain } from '../../../src/tier/intake/drain.ts'
import { Inbox } from '../../../src/tier/intake/inbox.ts'
import { intakeKey } from '../../../src/tier/intake/intake-keys.ts'
import { encodeIntake, type IntakeBatch } from '../../../src/tier/intake/intake-object.ts'
import { crypto, makeBatch } from '../../log/batches.ts'
import { wrapped } from '../../support/stores.ts'
import { ORDERS } from '../support.ts'

const { topicId } = ORDERS
/** More than the last requests of a producer that a log remembers. */
const OBJECTS = 12

/** A fake partition that deduplicates by producer sequence like a real log. */
class Log {
  readonly batches: Uint8Array[] = []
  readonly #producers = new Producers({ producersMax: PRODUCERS_MAX, expirationMs: 1e9 })
  #end = 0
  refusal: Error | null = null

  append(batch: Uint8Array): Appended {
    if (this.refusal !== null) throw this.refusal
    const fields = {
      producerId: header.producerId(batch, 0),
      producerEpoch: header.producerEpoch(batch, 0),
      baseSequence: header.baseSequence(batch, 0),
      lastOffsetDelta: header.lastOffsetDelta(batch, 0),
      transactional: false,
      maxTimestamp: 1_000,
    }
    const { code, duplicate, baseOffset, endOffset } = this.#producers.check(fields, false)
    if (code !== 0) throw new KafkaError(code, 'The log refuses it')
    if (duplicate) return { baseOffset, endOffset, isDuplicate: true }
    const base = this.#end
    this.#end += fields.lastOffsetDelta + 1
    this.#producers.update(fields, offset(base), 0)
    this.batches.push(batch)
    return { baseOffset: base, endOffset: this.#end, isDuplicate: false }
  }
}

interface Fixture {
  readonly store: ObjectStore
  readonly log: Log
  readonly isOurs: { value: boolean }
  readonly inbox: Inbox
  /** A drain over `store`, or over one of its own. */
  drain(over?: ObjectStore): Drain
  nowMs: number
}

function bed(): Fixture {
  const log = new Log()
  const isOurs = { value: true }
  let drawn = 0
  const bytes = (count: number): Uint8Array => new Uint8Array(count).fill(++drawn)
  const made: Fixture = {
    isOurs,
    nowMs: 1_700_000_000_000,
    store: openMemoryStore({ nowMs: () => made.nowMs }),
    log,
    get inbox(): Inbox {
      return inbox
    },
    drain: (over = made.store) =>
      new Drain({
        store: over,
        clock,
        crypto,
        isOurs: () => Promise.resolve(isOurs.value),
        append: (id, { bytes: batch }) => {
          if (id !== topicId) throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_ID, 'There is none')
          return Promise.resolve(log.append(batch))
        },
      }),
  }
  // The batching timer never fires.
  const clock = { wallMs: () => made.nowMs, after: () => () => undefined }
  const inbox = new Inbox({ store: made.store, clock, crypto: { ...crypto, randomBytes: bytes } })
  return made
}

const batch = (producerId: number, sequence = 0, count = 1): IntakeBatch => ({
  partition: 0,
  bytes: makeBatch({ base: 0, producerId, producerEpoch: 0, sequence, count }),
})

/** `store` of a process that dies at its operation `at`, before or after that has had effect. */
function dying(store: ObjectStore, at: number, isAfter: boolean): ObjectStore {
  let count = 0
  const once = async <T>(operation: () => Promise<T>): Promise<T> => {
    const isLast = count++ >= at
    if (isLast && !isAfter) throw new OperatingError('closed', 'The process has died')
    const result = await operation()
    if (isLast) throw new OperatingError('closed', 'The process has died')
    return result
  }
  return wrapped(store, once)
}

describe('Drain', () => {
  it('keeps one order among the ids that a topic had before and after a restore', async () => {
    const { store, log, inbox } = bed()
    const former = 'ffffffff-ffff-4fff-8fff-ffffffffffff'
    const producers = Array.from({ length: OBJECTS }, (_, at) => at + 1)
    for (const id of producers) await inbox.put(id > OBJECTS / 2 ? topicId : former, [batch(id)])
    await new Drain({
      store,
      crypto,
      clock: { wallMs: () => 0 },
      isOurs: () => Promise.resolve(true),
      present: () => topicId,
      append: (_, { bytes }) => Promise.resolve(log.append(bytes)),
    }).round()
    expect(log.batches.map((one) => header.producerId(one, 0))).toEqual(producers)
  })

  it('appends once, in order and with receipts, wherever it is interrupted', async () => {
    for (const isAfter of [false, true]) {
      // One listing, three operations for each object, and one that removes them all.
      for (let at = 0; at < 1 + OBJECTS * 3 + 1; at++) {
        const { store, log, inbox, drain } = bed()
        const receipts: string[] = []
        for (let i = 0; i < OBJECTS; i++)
          receipts.push(await inbox.put(topicId, [batch(7, i), batch(8 + i)]))
        await expect(drain(dying(store, at, isAfter)).round()).rejects.toThrow('died')
        await drain().round()
        expect(log.batches.length).toBe(2 * OBJECTS)
        const ofSeven = log.batches.filter((one) => header.producerId(one, 0) === 7)
        expect(ofSeven.map((one) => header.baseSequence(one, 0))).toEqual(
          Array.from({ length: OBJECTS }, (_, i) => i),
        )
        for (const [i, receipt] of receipts.entries()) {
          expect(await inbox.status(receipt)).toEqual({
            state: 'committed',
            partitions: [
              { partition: 0, baseOffset: 2 * i, endOffset: 2 * i + 1 },
              { partition: 0, baseOffset: 2 * i + 1, endOffset: 2 * i + 2 },
            ],
          })
        }
        expect(await drain().round()).toEqual({ committed: 0, rejected: 0, left: 0 })
      }
    }
  })

  it('completes the requests of one object independently, across interruptions', async () => {
    const counts = { objects: 0 }
    for (const isAfter of [false, true]) {
      for (let at = 0; at < 16; at++) {
        const { store, log, inbox, drain } = bed()
        log.append(batch(1).bytes)
        log.append(makeBatch({ base: 0, producerId: 2, producerEpoch: 1, sequence: 0, count: 1 }))
        // The first goes alone; the others wait for it and go together. One has a gap before it.
        const several = [batch(6), batch(1, 2), batch(2), batch(3), batch(3, 1), batch(4)]
        const receipts = await Promise.all(several.map((one) => inbox.put(topicId, [one])))
        counts.objects = (await store.list({ prefix: 'intake/', limit: 10 })).objects.length
        await drain(dying(store, at, isAfter))
          .round()
          .catch(() => undefined)
        await drain().round()
        const states = async (): Promise<unknown[]> =>
          Promise.all(receipts.map(async (one) => (await inbox.status(one))?.state))
        const [committed, rejected] = ['committed', 'rejected']
        const others = [rejected, committed, committed, committed]
        expect(await states()).toEqual([committed, 'pending', ...others])
        // While one request is deferred, the others drop out of the log's deduplication window.
        for (let seq = 2; seq < 12; seq++) log.append(batch(3, seq).bytes)
        log.append(batch(1, 1).bytes)
        expect(await drain().round()).toEqual({ committed: 1, rejected: 0, left: 0 })
        expect(await states()).toEqual([committed, committed, ...others])
        const ofThree = log.batches.filter((one) => header.producerId(one, 0) === 3)
        expect(ofThree.length).toBe(12)
      }
    }
    expect(counts.objects).toBe(2)
  })

  const down = (): Promise<never> => Promise.reject(new OperatingError('retry', 'It is down'))

  it('repeats no more requests than the log remembers', async () => {
    const { store, log, inbox, drain } = bed()
    const length = PRODUCERS_MAX + 1000
    await Promise.all(Array.from({ length }, (_, id) => inbox.put(topicId, [batch(id)])))
    await expect(drain({ ...wrapped(store), put: down }).round()).rejects.toThrow('down')
    await drain().round()
    expect(log.batches.length).toBe(length)
  })

  it.each(['put', 'delete'])('appends once to a busy log while each %s fails', async (method) => {
    const { store, log, inbox, drain } = bed()
    await inbox.put(topicId, [batch(0)])
    const failing = drain({ ...wrapped(store), [method]: down })
    await expect(failing.round()).rejects.toThrow('down')
    for (let id = 1; id <= PRODUCERS_MAX; id++) log.append(batch(id).bytes)
    await expect(failing.round()).rejects.toThrow('down')
    expect(log.batches.length).toBe(PRODUCERS_MAX + 1)
  })

  it('searches the log after a start, a takeover and an unconfirmed append, and only then', async () => {
    const { store, inbox } = bed()
    let [tenure, searches, isLost] = [0, 0, false]
    const drain = new Drain({
      store,
      crypto,
      clock: { wallMs: () => 0 },
      isOurs: () => Promise.resolve(true),
      tenure: () => tenure,
      append: () =>
        isLost ? down() : Promise.resolve({ baseOffset: 0, endOffset: 1, isDuplicate: false }),
      findAppended: () => {
        searches++
        return Promise.resolve(new Map())
      },
    })
    const searchesOfRound = async (): Promise<number> => {
      searches = 0
      await inbox.put(topicId, [batch(1)])
      await drain.round()
      return searches
    }
    expect([await searchesOfRound(), await searchesOfRound()]).toEqual([1, 0])
    tenure++
    expect([await searchesOfRound(), await searchesOfRound()]).toEqual([1, 0])
    isLost = true
    expect(await searchesOfRound()).toBe(0)
    isLost = false
    expect([await searchesOfRound(), await searchesOfRound()]).toEqual([1, 0])
  })

  it('searches the log after an outage of the store, whose objects may be late copies', async () => {
    const { store, inbox } = bed()
    let [searches, isDown] = [0, false]
    const drain = new Drain({
      store: { ...wrapped(store), list: (...call) => (isDown ? down() : store.list(...call)) },
      crypto,
      clock: { wallMs: () => 0 },
      isOurs: () => Promise.resolve(true),
      append: () => Promise.resolve({ baseOffset: 0, endOffset: 1, isDuplicate: false }),
      findAppended: () => {
        searches++
        return Promise.resolve(new Map())
      },
    })
    await inbox.put(topicId, [batch(1)])
    await drain.round()
    isDown = true
    await expect(drain.round()).rejects.toThrow('down')
    isDown = false
    await inbox.put(topicId, [batch(2)])
    await drain.round()
    expect(searches).toBe(2)
  })

  it('searches for a batch in doubt, and for retries only in and after a backlog', async () => {
    const { store, inbox, nowMs } = bed()
    const searches = new Set<string>()
    const finder = (name: string) => () => {
      searches.add(name)
      return Promise.resolve(new Map<IntakeBatch, Appended>())
    }
    const drain = new Drain({
      store,
      crypto,
      clock: { wallMs: () => nowMs },
      isOurs: () => Promise.resolve(true),
      append: () => Promise.resolve({ baseOffset: 0, endOffset: 1, isDuplicate: false }),
      findAppended: finder('doubt'),
      retryFinder: () => Promise.resolve(finder('retries')),
    })
    const searchesOf = async (request: IntakeBatch[]): Promise<string[]> => {
      searches.clear()
      await inbox.put(topicId, request)
      await drain.round()
      return [...searches]
    }
    await searchesOf([batch(1)])
    expect(await searchesOf([batch(2)])).toEqual([])
    const doubtful = batch(3)
    markInDoubt(doubtful.bytes)
    expect(await searchesOf([doubtful])).toEqual(['doubt'])
    const backlog = Array.from({ length: 2000 }, (_, at) => batch(10 + at))
    expect(await searchesOf(backlog)).toEqual(['retries'])
    expect(await searchesOf([batch(4)])).toEqual(['retries'])
  })

  it('writes damaged receipts again', async () => {
    const { store, inbox, drain } = bed()
    await Promise.all([1, 2, 3].map((id) => inbox.put(topicId, [batch(id)])))
    for (const { key } of (await store.list({ prefix: 'intake/', limit: 10 })).objects)
      await store.put(key.replace('intake', 'receipts'), Uint8Array.of(0))
    expect(await drain().round()).toEqual({ committed: 3, rejected: 0, left: 0 })
  })

  it('drains a topic although the objects of others cannot be read', async () => {
    const { store, log, inbox, drain } = bed()
    for (const digit of 'abcde') await inbox.put(digit.repeat(8) + topicId.substring(8), [batch(1)])
    await inbox.put(topicId, [batch(1)])
    const get: ObjectStore['get'] = (key) => (key.includes(topicId) ? store.get(key) : down())
    await expect(drain({ ...wrapped(store), get }).round()).rejects.toThrow('down')
    expect(log.batches.length).toBe(1)
  })

  it('keeps all objects while the topic is unavailable', async () => {
    const { log, inbox, drain } = bed()
    const receipts = [await inbox.put(topicId, [batch(1)]), await inbox.put(topicId, [batch(2)])]
    for (const refusal of [
      new OperatingError('retry', 'No broker answers'),
      new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'Another leads'),
    ]) {
      log.refusal = refusal
      expect(await drain().round()).toEqual({ committed: 0, rejected: 0, left: 2 })
    }
    expect(await inbox.status(receipts[1] ?? '')).toEqual({ state: 'pending' })
    log.refusal = null
    expect(await drain().round()).toEqual({ committed: 2, rejected: 0, left: 0 })
  })

  it('defers a producer with a sequence gap without blocking others', async () => {
    const made = bed()
    const { log, inbox, drain } = made
    log.append(batch(1, 0).bytes)
    await inbox.put(topicId, [batch(1, 2)])
    await inbox.put(topicId, [batch(1, 3)])
    await inbox.put(topicId, [batch(2)])
    expect(await drain().round()).toEqual({ committed: 1, rejected: 0, left: 2 })
    made.nowMs += 2_000
    await inbox.put(topicId, [batch(1, 1)])
    await drain().round()
    await drain().round()
    const ofOne = log.batches.filter((one) => header.producerId(one, 0) === 1)
    expect(ofOne.map((one) => header.baseSequence(one, 0))).toEqual([0, 1, 2, 3])
  })

  it('quarantines rejected records and reports the reason', async () => {
    const { store, inbox, drain, log } = bed()
    const gone = '11111111-2222-4333-8444-555555555555'
    const unknown = await inbox.put(gone, [batch(1)])
    const nameless = await inbox.put(topicId, [batch(-1)])
    log.refusal = new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, 'It is too large')
    const large = await inbox.put(topicId, [batch(3)])
    expect(await drain().round()).toEqual({ committed: 0, rejected: 3, left: 0 })
    expect(await inbox.status(unknown)).toMatchObject({ state: 'rejected', why: 'There is none' })
    expect(await inbox.status(large)).toMatchObject({ code: ErrorCode.MESSAGE_TOO_LARGE })
    expect(await inbox.status(nameless)).toMatchObject({ code: ErrorCode.CORRUPT_MESSAGE })
    const kept = await store.list({ prefix: 'rejected/', limit: 10 })
    expect(kept.objects.length).toBe(3)
  })

  it('does not let an unavailable topic starve the others', async () => {
    const { store, log, inbox } = bed()
    const stuck = topicId.replace(/^../, '00')
    const bytes = encodeIntake(crypto, { topicId: stuck, madeMs: 1, requests: [[batch(1)]] })
    for (let count = 0; count < 10_000; count++) {
      const name = { topicId: stuck, madeMs: 1, count, nonce: '0'.repeat(32) }
      await store.put(intakeKey(name), bytes)
    }
    await inbox.put(topicId, [batch(2)])
    const drain = new Drain({
      store,
      clock: { wallMs: () => 1 },
      crypto,
      isOurs: () => Promise.resolve(true),
      append: (id, { bytes }) => {
        if (id === stuck) return Promise.reject(new OperatingError('retry', 'Its disk is damaged'))
        return Promise.resolve(log.append(bytes))
      },
    })
    await drain.round()
    expect(await drain.round()).toMatchObject({ committed: 1 })
    // The next round returns to the skipped topic.
    expect(await drain.round()).toMatchObject({ left: 10_000 })
  })

  it('reports how much of a rejected request was appended', async () => {
    const { inbox, drain, log } = bed()
    log.append(makeBatch({ base: 0, producerId: 2, producerEpoch: 1, sequence: 0, count: 1 }))
    const receipt = await inbox.put(topicId, [batch(1, 0, 3), batch(2)])
    await drain().round()
    expect(await inbox.status(receipt)).toMatchObject({
      state: 'rejected',
      code: ErrorCode.INVALID_PRODUCER_EPOCH,
      why: 'The log refuses it; 3 other records of the request were appended',
    })
  })

  it('rejects a request only when none of its batches can be retried', async () => {
    const { store, inbox, log } = bed()
    let isAway = true
    const drain = new Drain({
      store,
      clock: { wallMs: () => 1 },
      crypto,
      isOurs: () => Promise.resolve(true),
      append: (_, { partition, bytes }) => {
        const large = new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, 'It is too large')
        if (partition === 0) return Promise.reject(large)
        if (isAway) return Promise.reject(new OperatingError('retry', 'Its leader is away'))
        return Promise.resolve(log.append(bytes))
      },
    })
    const receipt = await inbox.put(topicId, [batch(1), { ...batch(2), partition: 1 }])
    expect(await drain.round()).toEqual({ committed: 0, rejected: 0, left: 1 })
    isAway = false
    expect(await drain.round()).toEqual({ committed: 0, rejected: 1, left: 0 })
    const why = 'It is too large; 1 other records of the request were appended'
    expect(await inbox.status(receipt)).toMatchObject({ why })
  })

  it('does not drain a bucket that has a new owner', async () => {
    const { isOurs, inbox, drain, log } = bed()
    const receipt = await inbox.put(topicId, [batch(1)])
    isOurs.value = false
    await drain().round()
    expect(log.batches).toEqual([])
    expect(await inbox.status(receipt)).toEqual({ state: 'pending' })
  })

  it('deletes old receipts', async () => {
    const made = bed()
    const { inbox, drain } = made
    const receipt = await inbox.put(topicId, [batch(1)])
    await drain().round()
    expect(await drain().expireReceipts(made.nowMs)).toBe(0)
    expect(await drain().expireReceipts(made.nowMs + 1)).toBe(1)
    expect(await inbox.status(receipt)).toBeNull()
  })
})

describe('Inbox', () => {
  it('returns null for unknown receipts', async () => {
    const { inbox } = bed()
    const receipt = await inbox.put(topicId, [batch(1)])
    expect(await inbox.status(receipt)).toEqual({ state: 'pending' })
    for (const wrong of [
      receipt.replace(/.-0$/, (last) => (last === '0-0' ? '1-0' : '0-0')),
      receipt.replace('.', '/'),
      `../${receipt}`,
      '',
      'constructor',
    ]) {
      expect(await inbox.status(wrong)).toBeNull()
    }
  })

  it('generates ascending names when the clock steps back', async () => {
    const made = bed()
    const first = await made.inbox.put(topicId, [batch(1)])
    made.nowMs -= 60_000
    const second = await made.inbox.put(topicId, [batch(2)])
    expect(second > first).toBe(true)
  })

  it('batches requests that arrive during an upload', async () => {
    const { store, inbox, drain, log } = bed()
    const count = async (): Promise<number> =>
      (await store.list({ prefix: 'intake/', limit: 100 })).objects.length
    await Promise.all(Array.from({ length: 50 }, (_, i) => inbox.put(topicId, [batch(i)])))
    expect(await count()).toBe(2)
    // The log deduplicates five batches per producer, so an object holds at most four.
    await Promise.all(Array.from({ length: 9 }, (_, i) => inbox.put(topicId, [batch(99, i)])))
    expect(await count()).toBe(2 + 1 + 2)
    // Batches for the same partition have an object of their own.
    const split = [batch(200), batch(201)]
    await Promise.all([[batch(202)], split, [batch(203)]].map((one) => inbox.put(topicId, one)))
    expect(await count()).toBe(5 + 3)
    await drain().round()
    expect(log.batches.length).toBe(50 + 9 + 4)
  })

  it('fails every request of a failed upload', async () => {
    const made = bed()
    const put = made.store.put.bind(made.store)
    made.store.put = () => Promise.reject(new OperatingError('retry', 'The store is away'))
    const puts = Array.from({ length: 5 }, (_, i) => made.inbox.put(topicId, [batch(i)]))
    for (const one of await Promise.allSettled(puts)) expect(one.status).toBe('rejected')
    made.store.put = put
    expect(await made.inbox.put(topicId, [batch(9)])).toMatch(/-0$/)
  })
})
