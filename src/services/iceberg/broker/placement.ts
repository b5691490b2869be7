// Decides which store holds a topic's tables. They can have rows that the log lacks, so a move
// copies them. Only a disabled setting deletes them.
//
//   list both stores ▶ copy ▶ mark the new one ▶ hide the other ▶ empty it
//
// The last step waits for the snapshot retention, because queries may still read those files.
import { OperatingError } from '../../../base/errors.ts'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../cluster/decide/features.ts'
import { icebergMark, icebergMove } from '../../../cluster/iceberg-rules.ts'
import { MAIN_STORE } from '../../../config/broker-values.ts'
import type { ObjectStore, StoreCall } from '../../../ports/object-store.ts'
import { firstObjects, hasObjects, listUnordered } from '../../../tier/bucket/bulk-operations.ts'
import { icebergPrefix } from '../../../tier/keys.ts'
import { TABLES, icebergHeadKey } from '../core/head.ts'
import { TableWriter, type RebuildRequest, type WriterDeps } from '../core/writer.ts'
import type { IcebergDeps } from './context.ts'

/** Lets `signal` cancel every request to a store. */
function abortable(store: ObjectStore, signal: AbortSignal): ObjectStore {
  const call: StoreCall = { signal }
  return {
    traits: store.traits,
    put: (key, body, options) => store.put(key, body, { ...options, ...call }),
    get: (key, options) => store.get(key, { ...options, ...call }),
    head: (key) => store.head(key, call),
    list: (options) => store.list({ ...options, ...call }),
    delete: (keys) => store.delete(keys, call),
    dropUploads: async (prefix, beforeMs) =>
      (await store.dropUploads?.(prefix, beforeMs, call)) ?? 0,
    close: () => Promise.resolve(),
  }
}

/** By store: the wall time at which the tables have left it, 0 for never, or null during a move. */
type Departures = Record<string, number | null>

/** The store of one topic's tables. */
export class Placement {
  readonly #deps: IcebergDeps
  readonly #topicId: string
  readonly #signal: AbortSignal

  constructor(deps: IcebergDeps, topicId: string, signal: AbortSignal) {
    this.#deps = deps
    this.#topicId = topicId
    this.#signal = signal
  }

  /** The store that may hold objects of the tables, or null. */
  get marked(): string | null {
    return this.#deps.member.image().property(icebergMark(this.#topicId)) ?? null
  }

  /** The store that should hold the tables, or null. */
  get wanted(): string | null {
    const configs = this.#deps.member.image().topicById(this.#topicId)?.configs
    const values = configs && this.#deps.settings.topic(configs)
    return values?.iceberg === undefined ? null : (values.stores[0] ?? this.marked ?? MAIN_STORE)
  }

  /** Whether a move has begun, and a second store may show the tables. */
  get isMoving(): boolean {
    return Object.values(this.#departures).includes(null)
  }

  /** False while the marked store has the files of an earlier stay, which a sweep would delete. */
  get maySweep(): boolean {
    return !Object.hasOwn(this.#departures, this.marked ?? '')
  }

  get #listed(): string | null {
    return this.#deps.member.image().property(icebergMove(this.#topicId)) ?? null
  }

  get #departures(): Departures {
    return JSON.parse(this.#listed ?? '{}') as Departures
  }

  /** Brings the tables to the wanted store. A lossy rebuild gives up lost or damaged ones. */
  async move(rebuild: RebuildRequest, retentionMs: number): Promise<void> {
    const { marked, wanted } = this
    await this.clean(retentionMs)
    if (marked === wanted) return
    if (marked !== null && wanted === null) await this.#empty(marked, () => this.wanted !== null)
    const isGone = rebuild.mayLose && !this.#exists(marked)
    if (marked !== null && wanted !== null && !isGone) await this.#copy(marked, wanted, rebuild)
    if (this.wanted === wanted) await this.#set(icebergMark, marked, wanted)
  }

  /** Hides the tables in the stores that they have left, and deletes them after `retentionMs`. */
  async clean(retentionMs: number): Promise<void> {
    const { clock } = this.#deps.ports
    const [listed, isMoving] = [this.#listed, this.isMoving]
    const rest: Departures = {}
    for (const [name, leftMs] of Object.entries(this.#departures)) {
      if (!this.#exists(name)) continue
      const isNeeded = (): boolean => this.marked === name || this.#listed !== listed
      const isOver = leftMs === 0 || (leftMs === null ? 0 : clock.wallMs() - leftMs) >= retentionMs
      if (isOver || isMoving) await this.#empty(name, isNeeded, isOver ? '' : 'aside/')
      if (!isOver) rest[name] = leftMs ?? Math.ceil(clock.wallMs())
    }
    const text = Object.keys(rest).length === 0 ? null : JSON.stringify(rest)
    if (text !== listed) await this.#set(icebergMove, listed, text)
  }

  #exists(name: string | null): boolean {
    return this.#deps.tiering?.tier.stores.some((store) => store.name === name) === true
  }

  async #copy(marked: string, wanted: string, rebuild: RebuildRequest): Promise<void> {
    const [listed, departures] = [
      this.#listed,
      { [wanted]: 0, ...this.#departures, [marked]: null },
    ]
    const [{ store: from }, deps] = [this.#open(marked), this.writerDeps(wanted)]
    const prefix = icebergPrefix(this.#topicId)
    const isTaken = (await deps.store.head(icebergHeadKey(this.#topicId))) !== null
    if (isTaken || (await hasObjects(deps.store, `${prefix}aside/`))) {
      const text = `The store ${wanted} has another table of this topic under ${prefix}`
      throw new OperatingError(
        'refused',
        `${text}: remove that, or put ${marked} first in tier.stores`,
      )
    }
    await this.#set(icebergMove, listed, JSON.stringify(departures))
    for await (const { key } of listUnordered(from, `${prefix}aside/`)) {
      const found = await from.get(key)
      if (found !== null) await deps.store.put(key, found.bytes)
    }
    await TableWriter.copy(from, deps, rebuild)
  }

  async #set(nameOf: typeof icebergMark, from: string | null, to: string | null): Promise<void> {
    const { log, member } = this.#deps
    const name = nameOf(this.#topicId)
    await member.controller.setProperty(name, from, to)
    await log.fresh.catchUp()
    this.#signal.throwIfAborted()
    if ((member.image().property(name) ?? null) !== to)
      throw new OperatingError('fenced', 'Another broker moves the Iceberg table')
  }

  /** Returns what a writer needs. Throws unless the store may take plaintext now. */
  writerDeps(name: string): WriterDeps {
    const { store, confirm } = this.#open(name)
    if (typeof store.traits.encryption?.activeKeyId === 'string') {
      const text = `${store.traits.url} is encrypted, and engines read only plaintext`
      throw new OperatingError('refused', `${text}: set iceberg.enable=false`)
    }
    // An older broker would take URLs with another host for those of a moved bucket.
    const image = this.#deps.member.image()
    const namesHost = image.isAlone || hasLevel(image, CONSISTENCY_LEVEL)
    const traits = namesHost ? store.traits : { ...store.traits, host: undefined }
    return { ...this.#deps.ports, store: { ...store, traits }, topicId: this.#topicId, confirm }
  }

  #open(name: string): Pick<WriterDeps, 'store' | 'confirm'> {
    const bucket = this.#deps.tiering?.tier.stores.find((store) => store.name === name)
    if (bucket === undefined) throw new OperatingError('refused', `There is no store ${name}`)
    const unusable = (): OperatingError =>
      new OperatingError(
        'retry',
        bucket.hold ?? bucket.fault ?? `The store ${name} is not claimed yet`,
      )
    if (!bucket.claimed || bucket.hold !== null) throw unusable()
    return {
      store: abortable(bucket.storeOf(this.#topicId), this.#signal),
      async confirm() {
        if (!(await bucket.confirm())) throw unusable()
      },
    }
  }

  /** Deletes the objects by which readers find the tables, and all in `folder`. */
  async #empty(name: string, isNeeded: () => boolean, folder = ''): Promise<void> {
    if (isNeeded()) return
    const { store, confirm } = this.#open(name)
    const prefix = icebergPrefix(this.#topicId)
    const hints = TABLES.map((table) => `${prefix}${table}/metadata/version-hint.text`)
    // Readers must lose the head first. A listing counts only if no new table can be in it.
    for (let keys = [icebergHeadKey(this.#topicId), ...hints]; keys.length > 0;) {
      await Promise.all([confirm(), this.#deps.log.fresh.catchUp()])
      if (isNeeded()) return
      await store.delete(keys)
      const objects = await firstObjects(store, prefix + folder, 1000)
      keys = objects.map(({ key }) => key)
    }
  }
}
