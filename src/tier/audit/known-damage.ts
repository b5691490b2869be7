// Remembers what the scrubber has found in one archive, so that `topic describe`, `cluster status`
// and `doctor` show it. The next scrub may be a day away, so this also notices a repair: the
// manifest no longer names the object, or somebody has written it again. It reads no segment. The
// next scrub reports an object again if that write has not helped.
//
// The object `scrub/damage` passes the findings on to the next leader. It exists only while there
// are any. Inside the envelope of object-envelope.ts: JSON of [key, Write or null][]
import { crc32c } from '../../base/crc32c.ts'
import { OperatingError, isDamage } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ObjectInfo, ObjectStore } from '../../ports/object-store.ts'
import { damageKey } from '../keys.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { decodeEnvelope, encodeEnvelope, type EnvelopeFormat } from '../object-envelope.ts'
import { isReferenced, type LoadPage } from '../read/locate.ts'
import { unlessDamaged } from '../read/page-cache.ts'
import type { PartitionArchive } from '../upload/partition-archive.ts'
import { isCold } from './ledger.ts'
import type { AuditFinding } from './report.ts'

/** The archive in one store. */
interface Place {
  readonly name: string
  readonly store: ObjectStore
  readonly archive: PartitionArchive
  readonly loadPage: LoadPage
}

/** The state of a damaged object. Its id is empty if the object is missing. */
interface Write {
  readonly id: string
  readonly storageClass: string
}

const FORMAT: EnvelopeFormat = { name: 'a list of damage', magic: 0x53545344, version: 1 } // "STSD"
const MISSING: Write = { id: '', storageClass: '' }
const NONE = '[]'
const CHECK_MS = 20_000
/** Later scrubs report the rest again. */
const KEYS_MAX = 16

const writeOf = (info: ObjectInfo | null): Write =>
  info === null
    ? MISSING
    : { id: `${info.token} ${info.modifiedMs}`, storageClass: info.storageClass ?? '' }

/** A move to a cold class may be a copy, which keeps the damage. */
function isRewritten(before: Write, now: Write): boolean {
  const isMoved = before.id !== '' && isCold(now) && now.storageClass !== before.storageClass
  return now.id !== '' && now.id !== before.id && !isMoved
}

/** The missing and damaged objects of one archive. */
export class KnownDamage {
  readonly #clock: Clock
  readonly #place: Place
  /** The write of each object that is damaged, or null before a check. */
  readonly #writes = new Map<string, Write | null>()
  /** The JSON in the store, or null while that of an earlier leader is unread. */
  #saved: string | null
  /** The keys that the present scrub has reported. */
  readonly #found = new Set<string>()
  /** Why the head is unusable, or null. */
  #headFault: string | null = null
  #dueMs = -Infinity

  constructor(clock: Clock, place: Place) {
    this.#clock = clock
    this.#place = place
    this.#saved = place.archive.owner.epoch === 0 ? NONE : null
  }

  /** Describes the damage, or is null. */
  get text(): string | null {
    const [key] = this.#writes.keys()
    if (this.#headFault !== null || key === undefined) return this.#headFault
    return (
      `The archive of ${this.#place.name} has a missing or damaged object, ${key}; ` +
      `'stratalog tier verify ${this.#place.archive.owner.topicName} --store URL' lists all`
    )
  }

  /** Whether `check` has work. */
  get isDue(): boolean {
    const hasHead = (this.#place.archive.manifest?.sequence ?? 0) > 0
    const mayBeSaved = this.#saved === null ? hasHead : this.#saved !== NONE
    return (this.#isKnown || mayBeSaved) && this.#dueMs <= this.#clock.monotonicMs()
  }

  get #isKnown(): boolean {
    return this.#writes.size > 0 || this.#headFault !== null
  }

  /** Takes a finding of a scrub. */
  add({ key, fault }: AuditFinding): void {
    if (!this.#writes.has(key)) {
      if (this.#writes.size >= KEYS_MAX) return
      this.#writes.set(key, fault === 'missing' ? MISSING : null)
      this.#dueMs = -Infinity
    }
    this.#found.add(key)
  }

  /** Ends a scrub, and forgets what that has not found again. */
  endScrub(): void {
    for (const key of this.#writes.keys()) if (!this.#found.has(key)) this.#writes.delete(key)
    this.#found.clear()
  }

  /** Forgets an object that this leader has repaired. */
  delete(key: string): void {
    this.#writes.delete(key)
  }

  /** Rereads the head like `PartitionArchive.refresh`, and notes whether it is unusable. */
  async readHead(): Promise<Manifest> {
    try {
      const manifest = await this.#place.archive.refresh()
      this.#headFault = null
      return manifest
    } catch (error) {
      if (error instanceof OperatingError && error.kind === 'corrupt')
        this.#headFault = error.message
      throw error
    }
  }

  /** Forgets what has been repaired, and saves the rest. The next check follows a failure. */
  async check(): Promise<void> {
    this.#dueMs = this.#clock.monotonicMs() + CHECK_MS
    try {
      this.#saved ??= await this.#load()
      if (this.#isKnown) await this.#forgetRepaired()
      await this.#save()
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
    }
  }

  async #forgetRepaired(): Promise<void> {
    const { store, loadPage } = this.#place
    const manifest = await this.readHead()
    for (const [key, before] of this.#writes) {
      const isNamed = await unlessDamaged(isReferenced(manifest, key, loadPage), true)
      const write = writeOf(isNamed ? await store.head(key) : null)
      if (!isNamed || isRewritten(before ?? write, write)) this.#writes.delete(key)
      else if (this.#writes.has(key)) this.#writes.set(key, write)
    }
  }

  /** Adds the findings of earlier leaders, and returns the stored JSON. */
  async #load(): Promise<string> {
    const { store, archive } = this.#place
    const found = await store.get(damageKey(archive.owner))
    if (found === null) return NONE
    try {
      const from = decodeEnvelope({ crc32c }, FORMAT, found.bytes)
      const json = from.text(from.left)
      for (const [key, write] of JSON.parse(json) as [string, Write | null][])
        if (!this.#writes.has(key)) this.#writes.set(key, write)
      return json
    } catch (error) {
      if (isDamage(error) || error instanceof SyntaxError) return ''
      throw error
    }
  }

  async #save(): Promise<void> {
    const { store, archive } = this.#place
    const [key, json] = [damageKey(archive.owner), JSON.stringify([...this.#writes])]
    if (json === this.#saved) return
    const text = new TextEncoder().encode(json)
    const bytes = encodeEnvelope({ crc32c }, FORMAT, text.length, (to) => to.raw(text))
    await (json === NONE ? store.delete([key]) : store.put(key, bytes))
    this.#saved = json
  }
}
