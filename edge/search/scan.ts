// Searches partitions in ascending order, so one partition and offset describe the position of a
// search of any width. A partition's range is fixed shortly before the scan reaches it.
//
// A scan holds two reads and one decompressed batch. It works in short steps, and rests after a
// step if other requests have used the thread. The upstream omits aborted records.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { FormatError, KafkaError, OperatingError } from '../../src/base/errors.ts'
import { nextTurn } from '../../src/base/slices.ts'
import { MiB } from '../../src/base/units.ts'
import { sleep } from '../../src/flow/backoff.ts'
import type { Call } from '../../src/ports/upstream.ts'
import * as header from '../../src/record/header.ts'
import { readBatch, type BatchRecord } from '../../src/record/reader.ts'
import { recordsSection } from '../../src/record/section.ts'
import { resolveRange, skipping, timesOf } from '../archive/range.ts'
import type { Range, RequestedRange, Skip } from '../archive/range.ts'
import type { Caller } from '../auth/caller.ts'
import type { GatewayDeps } from '../deps.ts'
import { recordJson } from '../json/records-out.ts'
import type { Matcher } from './matcher.ts'
import { PREVIEW_BYTES, type Progress, type SearchLine, type Skipped } from './messages.ts'

const READ_BYTES = MiB
/** The decompressed bytes of one step. A larger batch is one step. */
const STEP_BYTES = 256 * 1024
/** A turn of the event loop that takes longer has served other requests. */
const IDLE_TURN_MS = 0.25
/** A rest lasts twice as long as its steps. Timers would prolong a shorter one. */
const REST_MS = { min: 2, max: 50 }
const PROGRESS_MS = 200
/** Partitions whose range is looked up ahead of the scan. */
const LOOKUPS_MAX = 4
const PREVIEW_HEADERS = 64

/** A parsed search request. */
export interface Search {
  readonly topic: string
  /** In ascending order. */
  readonly partitions: readonly number[]
  readonly range: RequestedRange
  readonly resume: { readonly partition: number; readonly offset: number } | null
  readonly matcher: Matcher
  readonly hitsMax: number
  readonly call: Call & { readonly signal: AbortSignal }
  readonly caller: Caller | undefined
}

interface Read {
  readonly parts: readonly Uint8Array[]
  readonly next: number
  /** Whether retention has removed the offsets before `next`. */
  readonly isDeleted?: boolean
}

/** Formats one line of the response. */
export const lineOf = (line: SearchLine): string => `${JSON.stringify(line)}\n`

/** Marks a prefetch as handled. Its failure still reaches whoever awaits it. */
function ahead<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined)
  return promise
}

/** One search. */
export class Scan {
  readonly #deps: GatewayDeps
  readonly #search: Search
  /** The index of the current partition, its range, and the first offset that is not searched. */
  #index = 0
  #range = { partition: 0, from: 0, to: 0 }
  #at = 0
  #counts = { records: 0, bytes: 0, isArchiveEnd: false }
  #hits = 0
  /** Lines that are not sent yet. */
  #text = ''
  readonly #buffers: Uint8Array[] = []
  #copies = 0
  #stepBytes = 0
  #owedMs = 0
  #reportedMs = -Infinity

  constructor(deps: GatewayDeps, search: Search) {
    this.#deps = deps
    this.#search = search
  }

  /** Yields whole lines, at least one each time. Propagates the errors of upstream and caller. */
  async *lines(): AsyncGenerator<string, void, undefined> {
    const { partitions, resume } = this.#search
    const first = partitions.filter((partition) => partition < (resume?.partition ?? 0)).length
    const lookups: Promise<Range>[] = []
    for (this.#index = first; this.#index < partitions.length; this.#index++) {
      const unresolved = partitions.slice(this.#index + lookups.length, this.#index + LOOKUPS_MAX)
      lookups.push(...unresolved.map((partition) => ahead(this.#resolve(partition))))
      yield* this.#partition(await (lookups.shift() as Promise<Range>))
      if (this.#hits >= this.#search.hitsMax) break
    }
    yield this.#text + lineOf({ end: this.#progress() })
  }

  #resolve(partition: number): Promise<Range> {
    const { topic, range, call } = this.#search
    // Late records can follow the first one that reaches `to`, so only offsets end the scan.
    const requested = { ...range, to: null, fromOffset: null }
    return resolveRange(this.#deps.upstream, { topic, partition }, requested, call)
  }

  async *#partition(range: Range): AsyncGenerator<string, void, undefined> {
    const { resume, caller, call, hitsMax } = this.#search
    const { partition, searchEnd: to } = range
    const from = Math.max(range.from, this.#search.range.fromOffset ?? 0)
    this.#range = { partition, from, to }
    this.#counts.isArchiveEnd ||= range.isSearchCut
    // Offset 0 stands for the start. After a later one, a read finds out what retention has taken.
    this.#at = resume?.partition === partition && resume.offset > 0 ? resume.offset : from
    const place = { topic: this.#search.topic, partition }
    const skip = skipping(this.#deps.upstream, place, timesOf(this.#search.range))
    const readFrom = (at: number): Promise<Read> | null =>
      at < to ? ahead(this.#read(at, skip)) : null
    let pending = readFrom(this.#at)
    yield* this.#step(0)
    while (pending !== null) {
      const { parts, next, isDeleted = false }: Read = await pending
      const bytes = parts.reduce((sum, { length }) => sum + length, 0)
      await caller?.pace(bytes, call.signal)
      pending = readFrom(next)
      if (isDeleted) this.#skip(Math.min(next, to), 'deleted')
      let beganMs = this.#deps.clock.monotonicMs()
      for (const batch of batchesOf(parts, to)) {
        this.#searchBatch(batch)
        if (this.#hits >= hitsMax) return
        if (this.#stepBytes < STEP_BYTES) continue
        yield* this.#step(this.#deps.clock.monotonicMs() - beganMs)
        beganMs = this.#deps.clock.monotonicMs()
      }
      this.#at = Math.min(next, to)
      yield* this.#step(this.#deps.clock.monotonicMs() - beganMs)
    }
  }

  /** Reads whole batches. They are copied, so a slow client cannot pin the upstream's buffers. */
  async #read(from: number, skip: Skip): Promise<Read> {
    const { upstream } = this.#deps
    const { topic, call } = this.#search
    const { partition, to } = this.#range
    const place = { topic, partition }
    try {
      const next = await skip(from, call)
      if (next > from) return { parts: [], next }
      const batches = await upstream.read(place, { from, bytesMax: READ_BYTES, waitMs: 0 }, call)
      const parts = this.#copy(batches.parts)
      batches.release()
      if (batches.nextOffset > from) return { parts, next: batches.nextOffset }
      // Compaction may have removed the rest of the range.
      if (batches.end >= to) return { parts, next: to }
      throw new OperatingError('retry', `Partition ${partition} ends before offset ${to}: retry`)
    } catch (error) {
      if (!(error instanceof KafkaError) || error.code !== ErrorCode.OFFSET_OUT_OF_RANGE)
        throw error
      const { start } = await upstream.bounds(place, call)
      if (start <= from) throw error
      return { parts: [], next: start, isDeleted: true }
    }
  }

  /** Two buffers take turns, because a new one for each read keeps the garbage collector busy. */
  #copy(parts: readonly Uint8Array[]): Uint8Array[] {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0)
    if (bytes === 0 || bytes > READ_BYTES) return parts.map((part) => new Uint8Array(part))
    const buffer = (this.#buffers[this.#copies++ % 2] ??= new Uint8Array(READ_BYTES))
    let at = 0
    return parts.map((part) => {
      buffer.set(part, at)
      return buffer.subarray(at, (at += part.length))
    })
  }

  #searchBatch(batch: Uint8Array): void {
    const next = Math.min(header.nextOffset(batch, 0), this.#range.to)
    this.#counts.bytes += batch.length
    this.#stepBytes += batch.length
    try {
      if (!header.isControl(batch, 0)) this.#searchRecords(batch, next)
      if (this.#hits < this.#search.hitsMax) this.#at = Math.max(this.#at, next)
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      this.#stepBytes += STEP_BYTES
      this.#skip(next, 'unreadable')
    }
  }

  #searchRecords(batch: Uint8Array, next: number): void {
    const { matcher, range, hitsMax } = this.#search
    const { compression, limits } = this.#deps
    const source = { compression, decompressedMax: limits.decompressedBytesMax }
    const section = recordsSection(batch, 0, source)
    if (section.bytes !== batch) this.#stepBytes += section.bytes.length
    if (!matcher.mayMatch(section.bytes.subarray(section.from, section.end))) {
      this.#counts.records += Math.min(section.count, Math.max(next - this.#at, 0))
      return
    }
    for (const record of readBatch(batch, 0, source, section)) {
      const { offset, timestampMs } = record
      if (offset < this.#at || offset >= next) continue
      this.#at = offset + 1
      this.#counts.records++
      const isInTime =
        timestampMs >= (range.from ?? -Infinity) && timestampMs < (range.to ?? Infinity)
      if (!isInTime || !matcher.matches(record)) continue
      this.#text += hitLine(this.#range.partition, record)
      if (++this.#hits >= hitsMax) return
    }
  }

  #skip(to: number, reason: Skipped['reason']): void {
    const { partition } = this.#range
    this.#text += lineOf({ skipped: { partition, from: this.#at, to, reason } })
    this.#at = to
  }

  /** Sends what a step of `workMs` has found, and lets other requests run. */
  async *#step(workMs: number): AsyncGenerator<string, void, undefined> {
    const { clock } = this.#deps
    const { caller, call } = this.#search
    const isDue = clock.monotonicMs() - this.#reportedMs >= PROGRESS_MS
    if (isDue || this.#text !== '') {
      await caller?.confirm()
      const text = this.#text + lineOf({ progress: this.#progress() })
      this.#text = ''
      this.#reportedMs = clock.monotonicMs()
      yield text
    }
    this.#stepBytes = 0
    const turnMs = clock.monotonicMs()
    await nextTurn(clock)
    const isBusy = clock.monotonicMs() - turnMs > IDLE_TURN_MS
    if (isBusy) this.#owedMs += 2 * workMs
    if (this.#owedMs >= REST_MS.min) {
      await sleep(clock, Math.min(this.#owedMs, REST_MS.max), call.signal)
      this.#owedMs = 0
    }
    call.signal.throwIfAborted()
  }

  #progress(): Progress {
    const { partitions } = this.#search
    const { partition, from, to } = this.#range
    const isInside = this.#at < to
    const following = partitions[this.#index + 1]
    if (!isInside && following === undefined) return { next: null, share: 1, ...this.#counts }
    const part = isInside ? Math.max(this.#at - from, 0) / Math.max(to - from, 1) : 1
    const next = isInside ? `${partition}:${this.#at}` : `${following}:0`
    return { next, share: (this.#index + part) / partitions.length, ...this.#counts }
  }
}

/** Yields the batches that start before the offset `to`. */
function* batchesOf(parts: readonly Uint8Array[], to: number): Generator<Uint8Array, void> {
  for (const part of parts) {
    for (let at = 0; at < part.length && header.baseOffset(part, at) < to;) {
      const batch = part.subarray(at, at + header.batchLength(part, at))
      at += batch.length
      yield batch
    }
  }
}

/** Formats a hit, with only the start of a large record. */
function hitLine(partition: number, record: BatchRecord): string {
  let isCut = record.headers.length > PREVIEW_HEADERS
  const cut = (bytes: Uint8Array, bytesMax = PREVIEW_BYTES): Uint8Array => {
    if (bytes.length <= bytesMax) return bytes
    isCut = true
    let end = bytesMax
    // Text that ends inside a character would pass for binary data.
    while (end > Math.max(bytesMax - 3, 0) && (bytes[end] as number) >> 6 === 2) end--
    return bytes.subarray(0, end)
  }
  const kept = record.headers.slice(0, PREVIEW_HEADERS)
  const share = Math.floor(PREVIEW_BYTES / 2 / kept.length)
  const preview = {
    ...record,
    key: record.key && cut(record.key),
    value: record.value && cut(record.value),
    headers: kept.map(({ key, value }) => ({
      key: cut(key, share),
      value: value && cut(value, share),
    })),
  }
  const members = `"partition":${partition},${isCut ? '"isCut":true,' : ''}`
  return `{"hit":${recordJson(preview, members)}}\n`
}
