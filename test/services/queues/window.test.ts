// The window of a share partition: directed cases, and random runs against a model that keeps one
// entry per offset. SHARE_SEEDS=N runs more seeds.
import { expect, test } from 'vitest'
import { assert } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { AcknowledgeType, type Acquired } from '../../../src/services/queues/core/delivery.ts'
import {
  OVERSHOOT_MAX,
  QueueWindow,
  UNSETTLED_MAX,
} from '../../../src/services/queues/core/window.ts'
import type {
  Claim,
  Counts,
  Offer,
  Progress,
  Rules,
} from '../../../src/services/queues/core/window.ts'
import { DeliveryState, type StateBatch } from '../../../src/services/queues/ports/state.ts'

const { GAP, ACCEPT, RELEASE, REJECT, RENEW } = AcknowledgeType
const RULES: Rules = {
  deliveriesMax: 5,
  jobDeliveriesMax: 10,
  locksMax: 100,
  hasDeadLetters: false,
}

function windowAt(
  startOffset: number,
  rules: Partial<Rules> = {},
  stateBatches: StateBatch[] = [],
) {
  const events = 'delivered accepted released rejected timedOut exhausted deleted'.split(' ')
  const counts = Object.fromEntries(events.map((name) => [name, { value: 0 }])) as Counts
  return new QueueWindow(
    { startOffset, stateBatches },
    () => ({ ...RULES, ...rules }),
    counts,
    () => undefined,
  )
}

/** A log whose batches have the offsets `[from, to)`. */
const logOf = (...batches: [number, number][]): Offer => ({
  from: 0,
  to: batches.at(-1)?.[1] ?? 0,
  batches: batches.map(([from, to]) => ({ from, to, bytes: new Uint8Array(100) })),
})

const CLAIM: Claim = {
  holder: 'a',
  expiresMs: 1000,
  recordsMax: 1000,
  bytesMax: Infinity,
  isExact: false,
  rangeRecords: Infinity,
  isFirst: true,
}
const text = ({ firstOffset, lastOffset, deliveryCount }: Acquired): string =>
  `${firstOffset}-${lastOffset}#${deliveryCount}`
const take = (window: QueueWindow, log: Offer, claim: Partial<Claim> = {}): string =>
  window
    .acquire(log, { ...CLAIM, ...claim })
    .acquired.map(text)
    .join(' ')
const say = (
  window: QueueWindow,
  type: AcknowledgeType,
  first: number,
  last: number,
  holder = 'a',
) =>
  window.acknowledge({ holder, expiresMs: 2000, isStrict: true }, [
    { firstOffset: first, lastOffset: last, type },
  ])

test('QueueWindow.acquire() takes whole batches, unless the claim is exact', () => {
  const log = logOf([0, 10], [10, 20], [20, 30], [30, 40], [40, 50], [50, 60])
  const window = windowAt(0)
  expect(take(window, log, { recordsMax: 3 })).toBe('0-9#1')
  expect(take(window, log, { recordsMax: 3, isExact: true })).toBe('10-12#1')
  expect(take(window, log, { bytesMax: 1, isFirst: false })).toBe('')
  expect(take(window, log, { bytesMax: 1 })).toBe('13-19#1')
  expect(take(window, log, { rangeRecords: 15 })).toBe('20-39#1 40-59#1')
})

test('QueueWindow.acquire() archives gaps of any size, also over a released record', () => {
  const window = windowAt(0)
  const far = 2 ** 40
  expect(take(window, logOf([5, 8], [9, 10]))).toBe('5-7#1 9-9#1')
  expect(window.start).toBe(5)
  say(window, RELEASE, 5, 7)
  say(window, GAP, 9, 9)
  expect(take(window, logOf([far, far + 2]))).toBe(`${far}-${far + 1}#1`)
  expect(window.start).toBe(far)
})

test('A consumer that never acknowledges holds one window, and each record ends at the limit', () => {
  const window = windowAt(0, { deliveriesMax: 2 })
  const log = logOf([0, 60], [60, 120], [120, 1e6])
  expect([take(window, log), window.next]).toEqual(['0-119#1', Infinity])
  window.expire(1000)
  expect(take(window, log)).toBe('0-119#2')
  window.expire(1000)
  expect(take(window, log)).toBe(`120-${120 + 99 + OVERSHOOT_MAX}#1`)
  expect(window.takeChange(true).stateBatches).toEqual([])
})

test('A reload with the start inside a batch locks no record twice (KAFKA-19954)', () => {
  const window = windowAt(5)
  const log = logOf([0, 100])
  expect(take(window, log)).toBe('5-99#1')
  say(window, ACCEPT, 5, 9)
  say(window, RELEASE, 10, 19)
  expect(take(window, log, { holder: 'b' })).toBe('10-19#2')
  expect(take(window, log, { holder: 'c' })).toBe('')
})

test('An acknowledgement after the log start moved keeps the start (KAFKA-19859)', () => {
  const window = windowAt(0)
  take(window, logOf([0, 5], [5, 15]))
  window.trim(10)
  expect([say(window, ACCEPT, 0, 4), window.start]).toEqual([true, 10])
  expect([say(window, RELEASE, 5, 12), window.start]).toEqual([true, 10])
  window.trim(50)
  window.expire(1000)
  expect([window.start, window.next]).toEqual([50, 50])
})

test('One bad record does not use up the deliveries of its batch (KAFKA-17541)', () => {
  const window = windowAt(0)
  const seen: Acquired[] = []
  while (window.start < 100) {
    const [range] = window.acquire(logOf([0, 100]), CLAIM).acquired as [Acquired]
    const isBad = range.firstOffset <= 70 && range.lastOffset >= 70
    say(window, isBad ? RELEASE : ACCEPT, range.firstOffset, range.lastOffset)
    if (isBad) seen.push(range)
  }
  expect(seen.map(text)).toEqual(['0-99#1', '0-99#2', '0-99#3', '50-99#4', '70-70#5'])
})

test('An outage delays a bounded number of jobs, and leaves the rest of the backlog alone', () => {
  const window = windowAt(0)
  while (window.next < Infinity) {
    const { acquired } = window.acquire(logOf([0, 1e6]), { ...CLAIM, isExact: true, isQueue: true })
    const released = acquired.map((range) => ({ ...range, type: RELEASE, dueMs: 5000 }))
    window.acknowledge({ holder: 'a', expiresMs: 0, isStrict: true }, released)
  }
  expect(window.count(({ state }) => state === 'delayed')).toBe(UNSETTLED_MAX)
  window.expire(5000)
  expect(take(window, logOf([0, 1e6]))).toBe(`0-${UNSETTLED_MAX - 1}#2`)
})

test('QueueWindow.acknowledge() changes nothing if one offset is not held', () => {
  const window = windowAt(0)
  take(window, logOf([0, 5]))
  take(window, logOf([0, 5], [5, 10]), { holder: 'b' })
  expect([say(window, ACCEPT, 0, 5), say(window, ACCEPT, 5, 2 ** 50, 'b')]).toEqual([false, false])
  expect([window.start, window.version]).toEqual([0, 0])
  expect([say(window, ACCEPT, 0, 4), say(window, ACCEPT, 0, 4)]).toEqual([true, false])
})

/** The durable state, merged as the share coordinator does. */
class Stored {
  startOffset = 0
  readonly #offsets = new Map<number, StateBatch>()

  merge({ startOffset, stateBatches }: Progress): void {
    this.startOffset = Math.max(this.startOffset, startOffset)
    for (const batch of stateBatches) {
      for (let at = batch.firstOffset; at <= batch.lastOffset; at++) {
        const { deliveryState = 0, deliveryCount = 0 } = this.#offsets.get(at) ?? {}
        const gain = batch.deliveryState - deliveryState || batch.deliveryCount - deliveryCount
        if (gain > 0) this.#offsets.set(at, { ...batch, firstOffset: at, lastOffset: at })
      }
    }
  }

  get batches(): StateBatch[] {
    return [...this.#offsets.values()].sort((a, b) => a.firstOffset - b.firstOffset)
  }

  isDone(at: number): boolean {
    const state = this.#offsets.get(at)?.deliveryState
    return (
      at < this.startOffset ||
      state === DeliveryState.ACKNOWLEDGED ||
      state === DeliveryState.ARCHIVED
    )
  }
}

const HOLDERS = ['a', 'b', 'c']
const LOG_END = 300

/** Drives a window at random and checks every step against the facts of each offset. */
class Model {
  readonly #prng: Prng
  readonly #rules: Rules
  readonly #log: Offer
  readonly #records = new Set<number>()
  readonly #stored = new Stored()
  readonly #locks = new Map<number, { holder: string; expiresMs: number }>()
  /** Offsets that a consumer has settled, and those among them whose write was confirmed. */
  #settled = new Set<number>()
  #confirmed = new Set<number>()
  /** Offsets that were ever accepted or got a dead letter. */
  readonly #handled = new Set<number>()
  #window: QueueWindow
  #hasFailed = false
  #nowMs = 0
  #logStart = 0

  constructor(seed: number) {
    const prng = (this.#prng = new Prng(seed))
    const [deliveriesMax, locksMax] = [2 + prng.below(5), 5 + prng.below(40)]
    this.#rules = { deliveriesMax, jobDeliveriesMax: deliveriesMax, locksMax, hasDeadLetters: true }
    this.#window = windowAt(0, this.#rules)
    const batches: [number, number][] = []
    for (let from = 0, to: number; from < LOG_END; from = to) {
      to = Math.min(LOG_END, from + 1 + prng.below(12))
      if (prng.chance(0.2)) continue
      batches.push([from, to])
      for (let at = from; at < to; at++) this.#records.add(at)
    }
    this.#log = { ...logOf(...batches), to: LOG_END }
  }

  run(): void {
    for (let step = 0; this.#stored.startOffset < LOG_END; step++) {
      assert(step < 100_000, 'Every record ends')
      const dice = this.#prng.below(100)
      if (dice < 30) this.#acquire()
      else if (dice < 65) this.#acknowledge()
      else if (dice < 75) this.#tick()
      else if (dice < 88) this.#write()
      else if (dice < 96) this.#deadLetter()
      else if (dice < 98) this.#abandon()
      else if (dice < 99) this.#reload()
      else this.#trim()
      const locked = this.#window.count(({ state }) => state === 'acquired')
      assert(locked === this.#locks.size, 'The window and the model have the same locks')
      assert(this.#window.count(() => true) - this.#gaps() < this.#rules.locksMax + 12, 'Bounded')
    }
  }

  #gaps(): number {
    return this.#window.count(({ state, deliveries }) => state === 'archived' && deliveries === 0)
  }

  #holder(): string {
    return HOLDERS[this.#prng.below(HOLDERS.length)] ?? ''
  }

  #acquire(): void {
    const lock = { holder: this.#holder(), expiresMs: this.#nowMs + 100 }
    const [recordsMax, isExact] = [1 + this.#prng.below(20), this.#prng.chance(0.5)]
    const taken = this.#window.acquire(this.#log, { ...CLAIM, ...lock, recordsMax, isExact })
    assert(!isExact || taken.records <= recordsMax, 'An exact claim is not exceeded')
    for (const { firstOffset, lastOffset, deliveryCount } of taken.acquired) {
      assert(deliveryCount <= this.#rules.deliveriesMax, 'Deliveries are limited')
      for (let at = firstOffset; at <= lastOffset; at++) {
        const batch = this.#log.batches.find(({ from, to }) => from <= at && at < to)
        assert(batch !== undefined && taken.batches.includes(batch.bytes), 'The record is sent')
        assert(!this.#locks.has(at), 'A record has one holder')
        assert(!this.#settled.has(at) && at >= this.#logStart, 'A settled record stays away')
        this.#locks.set(at, lock)
      }
    }
  }

  #acknowledge(): void {
    const prng = this.#prng
    const [firstOffset = 0, lock] = [...this.#locks][prng.below(this.#locks.size + 1)] ?? []
    const holder = lock === undefined || prng.chance(0.1) ? this.#holder() : lock.holder
    const type = [ACCEPT, ACCEPT, RELEASE, RELEASE, REJECT, RENEW][prng.below(6)] ?? ACCEPT
    const asked = Array.from({ length: 1 + prng.below(4) }, (_, i) => firstOffset + i)
    const offsets = asked.filter((at) => type === RENEW || at >= this.#logStart)
    const by = { holder, expiresMs: this.#nowMs + 100, isStrict: true }
    const lastOffset = firstOffset + asked.length - 1
    const isHeld = offsets.every((at) => this.#locks.get(at)?.holder === holder)
    const isTaken = this.#window.acknowledge(by, [{ firstOffset, lastOffset, type }])
    assert(isTaken === isHeld, 'Only the holder settles a record')
    for (const at of isTaken ? offsets : []) {
      if (type === RENEW) this.#locks.set(at, by)
      else this.#locks.delete(at)
      if (type === ACCEPT || type === REJECT) this.#settled.add(at)
      if (type === ACCEPT) this.#handled.add(at)
    }
  }

  #tick(): void {
    this.#nowMs += this.#prng.below(60)
    this.#window.expire(this.#nowMs)
    for (const [at, { expiresMs }] of this.#locks)
      if (expiresMs <= this.#nowMs) this.#locks.delete(at)
  }

  #abandon(): void {
    const holder = this.#holder()
    this.#window.abandon(holder, this.#prng.chance(0.5))
    for (const [at, lock] of this.#locks) if (lock.holder === holder) this.#locks.delete(at)
  }

  #trim(): void {
    this.#logStart = Math.min(LOG_END, this.#logStart + this.#prng.below(10))
    this.#window.trim(this.#logStart)
    for (const at of this.#locks.keys()) if (at < this.#logStart) this.#locks.delete(at)
  }

  /** A write is lost, or only its response is, or it succeeds. */
  #write(): void {
    const change = this.#window.takeChange(this.#hasFailed)
    this.#hasFailed = this.#prng.chance(0.3)
    if (!this.#hasFailed || this.#prng.chance(0.5)) this.#stored.merge(change)
    if (!this.#hasFailed) this.#confirmed = new Set(this.#settled)
    for (const at of this.#records) {
      const isLost = this.#stored.isDone(at) && !this.#handled.has(at) && at >= this.#logStart
      assert(!isLost, 'A record ends only if it was accepted, dead-lettered or deleted')
    }
  }

  #deadLetter(): void {
    for (const span of this.#window.archiving.filter(() => this.#prng.chance(0.7))) {
      for (let at = span.from; at < span.to; at++) this.#handled.add(at)
      this.#window.archive(span)
    }
  }

  #reload(): void {
    this.#window = windowAt(this.#stored.startOffset, this.#rules, this.#stored.batches)
    this.#window.trim(this.#logStart)
    this.#settled = new Set(this.#confirmed)
    this.#locks.clear()
    this.#hasFailed = false
  }
}

test('No record is lost, held twice or delivered after its confirmed acknowledgement', () => {
  for (let seed = 1; seed <= Number(process.env['SHARE_SEEDS'] ?? 60); seed++) {
    expect(() => new Model(seed).run(), `seed ${seed}`).not.toThrow()
  }
}, 600_000)
