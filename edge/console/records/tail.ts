// Follows partitions of one topic. It tracks their offsets, reconnects when a stream ends, and
// holds while the list has enough records ahead of its view.
//
//   opening ──connected──▶ reading ──connection lost──▶ waiting ──connected──▶ reading
//   any ──stop()──▶ paused ──start()──▶ opening          any ──refused──▶ failed
import { forEachConcurrent } from '../../../src/flow/for-each.ts'
import type { Bounds } from '../../../src/ports/upstream.ts'
import type { LogRecord } from '../../search/messages.ts'
import { api, ApiError, url } from '../app/api.ts'
import { pause } from '../app/hooks.ts'
import { lengthOf, Rows } from './rows.ts'
import type { Selection } from './selection.ts'
import { linesOf, persist } from './stream.ts'

/** Maximum partitions of one stream. */
export const PARTITIONS_MAX = 256
/** Partitions whose bounds are shown and kept up to date. */
export const BARS_MAX = 24
/** Earlier records that are shown with the latest, and the characters that they may take. */
const RECENT = { records: 200, length: 16_000_000 }
const BOUNDS_MS = 2_000
/** Reconnect delay. The gateway ends streams before a proxy would time out. */
const AGAIN_MS = 100
const REQUESTS_MAX = 4
const REQUEST_MS_MAX = 30_000

/** A partition with the next offset to read. */
export interface Track {
  readonly partition: number
  bounds: Bounds
  at: number
  /** The offsets after `bounds.end` that an open transaction holds back. */
  held?: number
}

interface TailEvent {
  readonly partition: number
  readonly records: readonly Omit<LogRecord, 'partition'>[]
  readonly from: number
  readonly nextOffset: number
}

/** One tail. It calls `changed` after every change of its fields. */
export class Tail {
  readonly rows: Rows = new Rows()
  state: 'opening' | 'reading' | 'waiting' | 'paused' | 'failed' = 'opening'
  error: ApiError | undefined
  /** Something that the person should know about the records. */
  note: readonly [title: string, text: string] | null = null
  tracks: readonly Track[] = []
  /** New records per second. */
  rate = 0
  readonly #selection: Selection
  readonly #changed: () => void
  #stop = new AbortController()
  #wake = (): void => undefined
  #taken = 0
  /** The characters that recent records may still take, or null once none may be skipped. */
  #recentLength: number | null

  constructor(selection: Selection, changed: () => void) {
    this.#selection = selection
    this.#changed = changed
    this.rows.isFollowing = selection.start.kind === 'end'
    this.#recentLength = this.rows.isFollowing ? RECENT.length : null
  }

  /** Offsets between the tail and the ends of its partitions, as far as they are known. */
  get behind(): number {
    return this.tracks.reduce((sum, { bounds, at }) => sum + Math.max(0, bounds.end - at), 0)
  }

  /** Whether the tail lags by at most one second of records. */
  get isLive(): boolean {
    return this.state === 'reading' && this.behind <= this.rate
  }

  /** Starts, or continues where it stopped. */
  start(): void {
    this.#stop.abort()
    const stop = (this.#stop = new AbortController())
    this.#enter('opening')
    const follow = async (): Promise<void> => {
      if (this.tracks.length === 0) await this.#open(stop.signal)
      while (!stop.signal.aborted) {
        await this.#read(stop.signal)
        await pause(AGAIN_MS, stop.signal)
      }
    }
    void this.#watch(stop.signal)
    void persist(stop.signal, follow, (error) => {
      if (!error.isTransient) stop.abort()
      this.#enter(error.isTransient ? 'waiting' : 'failed', error)
    })
  }

  stop(): void {
    this.#stop.abort()
    this.#wake()
    this.#recentLength = null
    this.#enter('paused')
  }

  /** Makes a holding tail check for room again. */
  wake(): void {
    this.#wake()
  }

  #enter(state: Tail['state'], error?: ApiError): void {
    this.state = state
    this.error = error
    this.rate = state === 'reading' ? this.rate : 0
    this.#changed()
  }

  #get<T>(partition: number, rest: string, signal: AbortSignal): Promise<T> {
    const path = url`/v1/topics/${this.#selection.topic}/partitions/${partition}` + rest
    const timeout = AbortSignal.timeout(REQUEST_MS_MAX)
    return api<T>(path, { signal: AbortSignal.any([signal, timeout]) }).catch((error: unknown) => {
      throw timeout.aborted ? new ApiError(0, { title: 'The server does not answer' }) : error
    })
  }

  async #open(signal: AbortSignal): Promise<void> {
    const { partition: only, partitions, start } = this.#selection
    const all = only === null ? [...Array(Math.min(partitions, PARTITIONS_MAX)).keys()] : [only]
    const tracks: Track[] = []
    await forEachConcurrent(all.entries(), REQUESTS_MAX, async ([index, partition]) => {
      const bounds = await this.#get<Bounds>(partition, '', signal)
      let at = start.kind === 'end' ? bounds.end - Math.ceil(RECENT.records / all.length) : 0
      if (start.kind === 'offset') at = start.at
      if (start.kind === 'time') {
        at = (await this.#get<{ offset: number }>(partition, `/offset?time=${start.at}`, signal))
          .offset
      }
      tracks[index] = { partition, bounds, at: Math.min(Math.max(at, bounds.start), bounds.end) }
    })
    signal.throwIfAborted()
    if (start.kind === 'offset' && tracks.every(({ at }) => at !== start.at)) {
      this.note = [`Offset ${start.at} is not there`, 'These are the nearest records to it.']
    }
    this.tracks = tracks
  }

  /** Reads one stream to its end. */
  async #read(signal: AbortSignal): Promise<void> {
    const { topic, decode } = this.#selection
    const query = {
      partitions: this.tracks.map(({ partition }) => partition).join(),
      from: this.tracks.map(({ partition, at }) => `${partition}:${at}`).join(),
      decode: decode || null,
    }
    let name = ''
    for await (const line of linesOf(url`/v1/topics/${topic}/tail`, query, signal)) {
      if (this.state !== 'reading') this.#enter('reading')
      if (line === '' || line.startsWith('event: ')) name = line.slice(7)
      if (!line.startsWith('data: ')) continue
      const data = JSON.parse(line.slice(6)) as TailEvent & Record<string, unknown>
      // A stream ends with its token, and the session may have a newer one.
      if (name === 'problem' && String(data['type']).endsWith('unauthenticated')) return
      // The next request gets the real status.
      if (name === 'problem') throw new ApiError(503, data)
      this.#take(name, data)
      if (this.#skipsRecent()) return
      while (!this.rows.hasRoom && !signal.aborted) {
        await new Promise<void>((resolve) => (this.#wake = resolve))
      }
    }
  }

  #take(name: string, { partition, records, from, nextOffset }: TailEvent): void {
    if (name === 'gap') {
      const range = `Offsets ${from} to ${nextOffset - 1} of partition ${partition}`
      this.note = ['Some records are missing', `${range} are gone.`]
    } else {
      const added = records.map((record) => ({ partition, ...record }))
      // Catch-up reads would distort the rate.
      if (this.isLive) this.#taken += added.length
      for (const record of added) if (this.#recentLength) this.#recentLength -= lengthOf(record)
      // Earlier records arrive one partition after the other.
      this.rows.add(added, { byTime: !this.isLive })
    }
    const track = this.tracks.find((one) => one.partition === partition)
    if (track !== undefined) track.at = nextOffset
    if (this.isLive) this.#recentLength = null
    this.#changed()
  }

  /** Moves to the last records if the recent ones are large. They could take gigabytes. */
  #skipsRecent(): boolean {
    if (this.#recentLength === null || this.#recentLength > 0) return false
    this.#recentLength = null
    if (this.tracks.every(({ bounds, at }) => at >= bounds.end - 1)) return false
    for (const track of this.tracks) track.at = Math.max(track.bounds.start, track.bounds.end - 1)
    this.rows.clear()
    const advice = 'Choose an offset or a time to see earlier ones.'
    this.note = ['These records are large', `The list starts at the last one. ${advice}`]
    return true
  }

  /** Keeps the bounds and the rate up to date. The stream reports failures. */
  async #watch(signal: AbortSignal): Promise<void> {
    for (let sinceMs = performance.now(); !signal.aborted;) {
      const before = this.tracks.map(({ at }) => at)
      await pause(BOUNDS_MS, signal)
      if (this.state !== 'reading' || signal.aborted) continue
      this.rate = Math.round((this.#taken * 1_000) / (performance.now() - sinceMs))
      this.#taken = 0
      sinceMs = performance.now()
      const isStuck = (track: Track, index: number): boolean =>
        track.at === before[index] && track.at < track.bounds.end && this.rows.hasRoom
      const stuck = this.tracks.filter(isStuck).slice(0, BARS_MAX)
      const watched = this.tracks.slice(0, BARS_MAX).entries()
      await forEachConcurrent(watched, REQUESTS_MAX, ([index, track]) =>
        this.#measure(track, track.at === before[index], signal),
      ).catch(() => undefined)
      await forEachConcurrent(stuck, 1, (track) => this.#crossMarkers(track, signal)).catch(
        () => undefined,
      )
      this.#changed()
    }
  }

  /** A partition that seems idle may be waiting for a transaction. */
  async #measure(track: Track, isIdle: boolean, signal: AbortSignal): Promise<void> {
    const get = (rest: string): Promise<Bounds> => this.#get(track.partition, rest, signal)
    const all = isIdle ? await get('?isolation=read_uncommitted') : undefined
    track.bounds = all?.end === track.bounds.end ? all : await get('')
    track.held = Math.max(0, (all?.end ?? 0) - track.bounds.end)
  }

  /** A stream sends no event for markers and aborted records, which would count as lag forever. */
  async #crossMarkers(track: Track, signal: AbortSignal): Promise<void> {
    const { at, partition } = track
    const read = await this.#get<TailEvent>(partition, `/records?offset=${at}&limit=1`, signal)
    if (read.records.length === 0 && track.at === at) track.at = read.nextOffset
  }
}
