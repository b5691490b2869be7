// Decides which store holds a topic's tables, and deletes them from a store that should not. Tables
// hold nothing that the log lacks, so a move or a disabled setting simply deletes them.
import { OperatingError } from '../../../base/errors.ts'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../cluster/decide/features.ts'
import { icebergMark } from '../../../cluster/iceberg-rules.ts'
import { MAIN_STORE } from '../../../config/broker-values.ts'
import type { ObjectStore, StoreCall } from '../../../ports/object-store.ts'
import { firstObjects } from '../../../tier/bucket/bulk-operations.ts'
import { icebergPrefix } from '../../../tier/keys.ts'
import { icebergHeadKey } from '../core/head.ts'
import type { WriterDeps } from '../core/writer.ts'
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

  /** Empties the marked store, and marks the wanted one. */
  async move(): Promise<void> {
    const { log, member } = this.#deps
    const { marked } = this
    if (marked !== null) await this.#empty(marked)
    await member.controller.setProperty(icebergMark(this.#topicId), marked, this.wanted)
    await log.fresh.catchUp()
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
      new OperatingError('retry', bucket.hold ?? `The store ${name} is not claimed yet`)
    if (!bucket.claimed || bucket.hold !== null) throw unusable()
    return {
      store: abortable(bucket.storeOf(this.#topicId), this.#signal),
      async confirm() {
        if (!(await bucket.confirm())) throw unusable()
      },
    }
  }

  async #empty(name: string): Promise<void> {
    const { store, confirm } = this.#open(name)
    // Readers must lose the head first. A listing counts only if no new table can be in it.
    for (let keys = [icebergHeadKey(this.#topicId)]; keys.length > 0;) {
      await Promise.all([confirm(), this.#deps.log.fresh.catchUp()])
      if (this.wanted === name) return
      await store.delete(keys)
      const objects = await firstObjects(store, icebergPrefix(this.#topicId), 1000)
      keys = objects.map(({ key }) => key)
    }
  }
}
