// The Upstream contract. It runs against a broker both in process and over HTTP. The fixture must
// disable topic auto-creation and keep the default topic settings.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Batches, Place, Upstream } from '../../src/ports/upstream.ts'
import type { BatchOptions } from '../../src/record/builder.ts'
import * as header from '../../src/record/header.ts'
import { NOW, altered, build, readAll, utf8 } from '../record/support.ts'

/** One upstream under test. */
export interface UpstreamFixture {
  readonly upstream: Upstream
  /** Stops the broker behind it. */
  stop(): Promise<void>
  close(): Promise<void>
}

const batchOf = (values: readonly string[], options: BatchOptions = {}): Uint8Array =>
  build(
    values.map((value, i) => ({ timestampMs: NOW + i * 1000, key: null, value: utf8(value) })),
    options,
  )

/** Returns the offset and value of each record, and releases the batches. */
export function consumeRecords({ parts, release }: Batches): [number, string][] {
  const records: [number, string][] = []
  for (const part of parts) {
    for (let at = 0; at < part.length; at += header.batchLength(part, at)) {
      const batch = Uint8Array.from(part.subarray(at, at + header.batchLength(part, at)))
      for (const { offset, value } of readAll(batch)) {
        records.push([offset, new TextDecoder().decode(value ?? new Uint8Array(0))])
      }
    }
  }
  release()
  return records
}

const kafka = (code: number): unknown => expect.objectContaining({ name: 'KafkaError', code })
const operating = (...kinds: string[]): unknown =>
  expect.objectContaining({
    name: 'OperatingError',
    kind: expect.stringMatching(new RegExp(`^(${kinds.join('|')})$`)) as unknown,
  })

const READ = { from: 0, bytesMax: 1_000_000, waitMs: 0 }
const LONG = { ...READ, waitMs: 30_000 }

/** Declares the suite for one implementation. */
export const upstreamContract = (name: string, make: () => Promise<UpstreamFixture>): void => {
  describe(`${name} satisfies the Upstream contract`, () => {
    let rig: UpstreamFixture
    let upstream: Upstream
    const orders: Place = { topic: 'orders', partition: 0 }

    beforeEach(async () => {
      rig = await make()
      upstream = rig.upstream
      await upstream.createTopic({ name: 'orders', partitions: 2, settings: {} })
    })
    afterEach(() => rig.close())

    it('topics() lists topics by name with their overridden settings', async () => {
      const settings = { 'retention.ms': '1000' }
      const made = await upstream.createTopic({ name: 'a', partitions: 3, settings })
      expect({ ...made, replicas: undefined, placement: undefined }).toEqual({
        id: expect.any(String) as unknown,
        name: 'a',
        partitions: 3,
        settings,
      })
      const all = await upstream.topics()
      expect(all.map(({ name }) => name)).toEqual(['a', 'orders'])
      expect(all[0]).toEqual({ ...made, placement: undefined })
      expect(await upstream.topic('a')).toEqual(made)
      expect(await upstream.topic('b')).toBe(null)
    })

    it('createTopic() rejects invalid topics with the right code', async () => {
      const refused = (name: string, more: object = {}): Promise<unknown> =>
        upstream.createTopic({ name, settings: {}, ...more })
      await expect(refused('orders')).rejects.toEqual(kafka(ErrorCode.TOPIC_ALREADY_EXISTS))
      await expect(refused('x', { partitions: 0 })).rejects.toBeInstanceOf(KafkaError)
      await expect(refused('x', { settings: { 'retention.ms': 'ever' } })).rejects.toEqual(
        kafka(ErrorCode.INVALID_CONFIG),
      )
      await expect(refused('__consumer_offsets')).rejects.toBeInstanceOf(KafkaError)
      expect(await upstream.topic('x')).toBe(null)
    })

    it('autoCreateTopic() returns only existing topics if auto-creation is off', async () => {
      expect(await upstream.autoCreateTopic('x')).toBe(null)
      expect(await upstream.topic('x')).toBe(null)
      expect(await upstream.autoCreateTopic('orders')).toEqual(await upstream.topic('orders'))
    })

    it('a recreated topic has a new id and no old records', async () => {
      const first = await upstream.topic('orders')
      await upstream.append(orders, batchOf(['old']))
      await upstream.deleteTopic('orders')
      expect(await upstream.topic('orders')).toBe(null)
      const unknown = kafka(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
      await expect(upstream.deleteTopic('orders')).rejects.toEqual(unknown)
      const second = await upstream.createTopic({ name: 'orders', settings: {} })
      expect(second.id).not.toBe(first?.id)
      const late = upstream.append({ ...orders, expectedId: first?.id }, batchOf(['late']))
      await expect(late).rejects.toEqual(unknown)
      expect(await upstream.bounds(orders)).toEqual({ start: 0, end: 0 })
    })

    it('append() returns offsets, and the records are readable immediately', async () => {
      const first = await upstream.append(orders, batchOf(['a', 'b']))
      expect(first).toEqual({ baseOffset: 0, endOffset: 2, isDuplicate: false })
      const second = await upstream.append(orders, batchOf(['c']))
      expect(second).toEqual({ baseOffset: 2, endOffset: 3, isDuplicate: false })
      expect(await upstream.bounds(orders)).toEqual({ start: 0, end: 3 })
      const batches = await upstream.read(orders, READ)
      expect(batches).toMatchObject({ start: 0, end: 3, nextOffset: 3 })
      expect(consumeRecords(batches)).toEqual([
        [0, 'a'],
        [1, 'b'],
        [2, 'c'],
      ])
      expect(await upstream.bounds({ ...orders, partition: 1 })).toEqual({ start: 0, end: 0 })
    })

    it('append() returns the original offsets for a duplicate', async () => {
      const producer = { producerId: 7, producerEpoch: 0 }
      const batch = batchOf(['a', 'b'], { ...producer, baseSequence: 0 })
      const asSent = Uint8Array.from(batch)
      const first = await upstream.append(orders, batch)
      expect(batch).toEqual(asSent)
      await upstream.append(orders, batchOf(['c'], { ...producer, baseSequence: 2 }))
      expect(await upstream.append(orders, batch)).toEqual({ ...first, isDuplicate: true })
      expect((await upstream.bounds(orders)).end).toBe(3)
      const gap = batchOf(['e'], { ...producer, baseSequence: 4 })
      await expect(upstream.append(orders, gap)).rejects.toEqual(
        kafka(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER),
      )
      await upstream.append(
        orders,
        batchOf(['f'], { ...producer, producerEpoch: 1, baseSequence: 0 }),
      )
      await expect(upstream.append(orders, gap)).rejects.toEqual(
        kafka(ErrorCode.INVALID_PRODUCER_EPOCH),
      )
    })

    it('append() rejects a malformed batch and appends nothing', async () => {
      const valid = batchOf(['a'])
      const corrupt = Uint8Array.from(valid)
      corrupt[corrupt.length - 1] = (corrupt.at(-1) ?? 0) ^ 1
      await expect(upstream.append(orders, corrupt)).rejects.toEqual(
        kafka(ErrorCode.CORRUPT_MESSAGE),
      )
      const two = new Uint8Array(2 * valid.length)
      two.set(valid)
      two.set(valid, valid.length)
      const control = altered(valid, (view) => view.setInt16(header.Field.attributes, 0x20))
      for (const bytes of [two, control, valid.subarray(0, 65), utf8('[{"value":1}]')]) {
        await expect(upstream.append(orders, bytes)).rejects.toBeInstanceOf(KafkaError)
      }
      expect((await upstream.bounds(orders)).end).toBe(0)
    })

    it('operations on an unknown topic or partition are rejected', async () => {
      const unknown = kafka(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
      for (const nowhere of [
        { topic: 'none', partition: 0 },
        { topic: 'orders', partition: 2 },
      ]) {
        await expect(upstream.append(nowhere, batchOf(['a']))).rejects.toEqual(unknown)
        await expect(upstream.read(nowhere, LONG)).rejects.toEqual(unknown)
        await expect(upstream.bounds(nowhere)).rejects.toEqual(unknown)
        await expect(upstream.offsetAt(nowhere, 0)).rejects.toEqual(unknown)
      }
    })

    it('read() returns whole batches within bytesMax, and always the first', async () => {
      const large = 'x'.repeat(5_000)
      for (const value of ['a', large, 'b', 'c']) {
        await upstream.append(orders, batchOf([value, `${value}!`]))
      }
      const small = { ...READ, bytesMax: 1_000 }
      const first = await upstream.read(orders, small)
      expect(first.nextOffset).toBe(2)
      expect(consumeRecords(first)).toHaveLength(2)
      const second = await upstream.read(orders, { ...small, from: 2 })
      expect(second.nextOffset).toBe(4)
      expect(consumeRecords(second)[0]).toEqual([2, large])
      // A read from the middle of a batch returns the whole batch.
      const third = await upstream.read(orders, { ...small, from: 5 })
      expect(third.nextOffset).toBe(8)
      expect(consumeRecords(third).map(([offset]) => offset)).toEqual([4, 5, 6, 7])
    })

    it('read() is empty at the end and rejected beyond it', async () => {
      await upstream.append(orders, batchOf(['a']))
      const atEnd = await upstream.read(orders, { ...READ, from: 1 })
      expect(atEnd).toMatchObject({ parts: [], nextOffset: 1, start: 0, end: 1 })
      atEnd.release()
      await expect(upstream.read(orders, { ...LONG, from: 2 })).rejects.toEqual(
        kafka(ErrorCode.OFFSET_OUT_OF_RANGE),
      )
      const waited = await upstream.read(orders, { ...READ, from: 1, waitMs: 30 })
      expect(waited).toMatchObject({ parts: [], nextOffset: 1 })
      waited.release()
    })

    it('read() waits for the first batch', async () => {
      let isSettled = false
      const reading = upstream.read(orders, LONG).finally(() => {
        isSettled = true
      })
      await upstream.append({ ...orders, partition: 1 }, batchOf(['elsewhere']))
      expect(isSettled).toBe(false)
      await upstream.append(orders, batchOf(['a']))
      expect(consumeRecords(await reading)).toEqual([[0, 'a']])
    })

    it('read() ends when it is aborted or the topic is deleted', async () => {
      const abort = new AbortController()
      const aborted = upstream.read(orders, LONG, { signal: abort.signal })
      const waiting = upstream.read(orders, LONG)
      const outcomes = Promise.allSettled([aborted, waiting])
      await upstream.bounds(orders)
      abort.abort()
      await expect(aborted).rejects.toEqual(operating('closed'))
      await expect(upstream.read(orders, LONG, { signal: abort.signal })).rejects.toEqual(
        operating('closed'),
      )
      await upstream.deleteTopic('orders')
      await expect(waiting).rejects.toEqual(kafka(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
      await outcomes
    })

    it('offsetAt() finds the first record at or after a time, or the end', async () => {
      await upstream.append(orders, batchOf(['a', 'b', 'c']))
      const at = (ms: number): Promise<number> => upstream.offsetAt(orders, ms)
      expect(await at(0)).toBe(0)
      expect(await at(NOW + 1)).toBe(1)
      expect(await at(NOW + 2000)).toBe(2)
      expect(await at(NOW + 2001)).toBe(3)
    })

    it('groupOffsets() returns committed offsets by topic and partition', async () => {
      const group = 'shop/ü 100%?'
      expect(await upstream.groupOffsets(group, null)).toEqual([])
      await upstream.createTopic({ name: 'a', settings: {} })
      await upstream.append(orders, batchOf(['a', 'b', 'c']))
      const first = { ...orders, offset: 2, metadata: 'é' }
      const second = { topic: 'orders', partition: 1, offset: 0, metadata: '' }
      const other = { topic: 'a', partition: 0, offset: 7, metadata: '' }
      await upstream.commitOffsets(group, [second, first, other])
      const expected = [
        { ...first, end: 3 },
        { ...second, end: 0 },
      ]
      expect(await upstream.groupOffsets(group, 'orders')).toEqual(expected)
      expect(await upstream.groupOffsets(group, null)).toEqual([{ ...other, end: 0 }, ...expected])
      expect(await upstream.groupOffsets('other', null)).toEqual([])
      await upstream.commitOffsets(group, [{ ...first, offset: 1 }])
      expect((await upstream.groupOffsets(group, 'orders'))[0]?.offset).toBe(1)
    })

    it('commitOffsets() commits nothing where a partition does not exist', async () => {
      const unknown = kafka(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
      const good = { ...orders, offset: 1, metadata: '' }
      for (const bad of [
        { ...good, partition: 2 },
        { ...good, topic: 'none' },
      ]) {
        await expect(upstream.commitOffsets('g', [good, bad])).rejects.toEqual(unknown)
      }
      expect(await upstream.groupOffsets('g', 'orders')).toEqual([])
      await expect(upstream.groupOffsets('g', 'none')).rejects.toEqual(unknown)
    })

    it('new and waiting calls fail when the broker stops', async () => {
      const waiting = upstream.read(orders, LONG)
      const outcome = waiting.then(
        () => null,
        (error: unknown) => error,
      )
      await upstream.bounds(orders)
      await rig.stop()
      expect(await outcome).toEqual(operating('closed', 'retry'))
      expect(await outcome).toBeInstanceOf(OperatingError)
      await expect(upstream.topics()).rejects.toEqual(operating('closed', 'retry'))
      await expect(upstream.append(orders, batchOf(['a']))).rejects.toEqual(
        operating('closed', 'retry', 'fenced'),
      )
    })
  })
}
