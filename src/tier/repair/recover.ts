// The manifest of one partition, made anew from the segments that lie in the bucket: for when an
// older version of it has come back, or it is missing or damaged. Segment objects tell everything
// about themselves, so what was archived since the older version is found by its key, read, and
// named again. What the older version names and is there is taken over without being read.
//
// Several objects may have the same offsets: small segments and the one that they were merged into,
// or what a leader had uploaded that was deposed at that moment. What the manifest names stays. Of
// the others the newest epoch counts, and in it the segment with records that reaches furthest.
//
// Nothing is changed but by the last request, which replaces the head that was looked at and no
// other. What is cut short before leaves objects that nobody names.
import { must } from '../../base/assert.ts'
import { equalBytes } from '../../base/bytes.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { leaderEpoch, offset, type Offset } from '../../base/units.ts'
import { readFooter } from '../../log/segment/sealed-segment.ts'
import type { EpochStart } from '../../log/state/lineage.ts'
import type { ObjectBytes } from '../../ports/object-store.ts'
import { listAll } from '../audit/listing.ts'
import { headKey, parseKey, partitionPrefix, type SegmentName } from '../keys.ts'
import { trimmed, withLineage } from '../manifest/change.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import { archiveBase, archiveEnd, emptyManifest, type Manifest } from '../manifest/manifest.ts'
import { ObjectFile } from '../read/object-file.ts'
import { PageCache } from '../read/pages.ts'
import { PartitionArchive, readHead, type ArchiveOwner } from '../upload/partition-archive.ts'
import { SegmentObject } from '../upload/segment-object.ts'
import { putGaps, type MendPorts } from './gaps.ts'
import { readTrailer, type OffsetRange } from './survey.ts'

const PAGES_BYTES = 1 << 24
const NONE = new Uint8Array(0)

/** What can be recovered of a partition. */
export interface Recovery {
  readonly owner: ArchiveOwner
  /** The manifest that is there; null when it is missing or damaged. */
  readonly before: Manifest | null
  /** The head that was looked at, readable or not; null when there was none. */
  readonly head: ObjectBytes | null
  /** Every segment that is there, in order. */
  readonly entries: readonly SegmentEntry[]
  /** Those of them that the manifest does not name. */
  readonly adopted: readonly SegmentEntry[]
  /** Offsets that are named, or lie between segments, and that no object has. */
  readonly lost: readonly OffsetRange[]
}

/** A segment object as it is listed; `entry` once that is known, `end` null if it is none. */
interface Candidate {
  readonly key: string
  readonly name: SegmentName
  entry: SegmentEntry | null
  end: Offset | null
  recordCount: number
  /** Whether the manifest names it, in this life of the cluster. */
  readonly isNamed: boolean
}

/** Makes manifests of what lies in a bucket. */
export class Recoveries {
  readonly #ports: MendPorts
  readonly #pages: PageCache
  /** How often the cluster has been restored. */
  readonly #generation: number

  constructor(ports: MendPorts, generation: number) {
    this.#ports = ports
    this.#pages = new PageCache(ports.crypto, PAGES_BYTES)
    this.#generation = generation
  }

  /**
   * Looks at what is there of the partition; null when its manifest is whole, or there is nothing.
   * Writes nothing. `told` hears of each segment that was read.
   */
  async plan(owner: ArchiveOwner, told: (entry: SegmentEntry) => void): Promise<Recovery | null> {
    const { store } = this.#ports
    const object = await store.get(headKey(owner))
    const before = object === null ? null : this.#readHead(owner, object.bytes)
    const known = before === null ? new Map<string, SegmentEntry>() : await this.#named(before)
    const candidates: Candidate[] = []
    for await (const { key, size } of listAll(store, `${partitionPrefix(owner)}seg/`)) {
      const parsed = parseKey(key)
      if (parsed?.kind !== 'segment') continue
      const entry = known.get(key) ?? null
      if (entry !== null && entry.objectBytes !== size) continue
      const isNamed = entry !== null && before?.generation === this.#generation
      const { end = null, recordCount = 0 } = entry ?? {}
      candidates.push({ key, name: parsed.name, entry, end, recordCount, isNamed })
    }
    if (object === null && candidates.length === 0) return null
    const adopted: SegmentEntry[] = []
    const logStart = before?.logStart ?? offset(0)
    const { entries, lost } = await this.#chain(owner, candidates, logStart, (entry) => {
      adopted.push(entry)
      told(entry)
    })
    if (before !== null) lost.push(...lostAround(before, entries, adopted))
    if (before !== null && adopted.length + lost.length === 0) return null
    return { owner, before, head: object, entries, adopted, lost }
  }

  /**
   * Writes the manifest of `recovery`, with a declared gap for what is lost between segments. What
   * is lost at the end is left out: a leader that still has it archives it again. `nowMs` is wall
   * time. Throws `retry` when the head is not the one that `plan` has seen.
   */
  async write(recovery: Recovery, nowMs: number): Promise<void> {
    const { store, crypto } = this.#ports
    const { owner, before, head } = recovery
    const replaced = new OperatingError(
      'retry',
      `Cannot recover ${owner.topicName}-${owner.partition}: its manifest was replaced while ` +
        'segments were read; nothing was changed; run tier recover again',
    )
    // A store that makes tokens of the bytes gives a head that rots the token of the good one.
    const now = await store.get(headKey(owner))
    const isSame = equalBytes(now?.bytes ?? NONE, head?.bytes ?? NONE)
    if (!isSame || now?.token !== head?.token) throw replaced
    const end = recovery.entries.at(-1)?.end ?? offset(0)
    const entries = [...recovery.entries]
    for (const range of recovery.lost) {
      if (range.from >= end) continue
      // Should the lost object come back, it is of the same epoch or a newer one, and counts.
      const epoch = entries.findLast((entry) => entry.end <= range.from)?.epoch ?? leaderEpoch(0)
      entries.push(...(await putGaps(this.#ports, { ...owner, epoch }, range)))
      entries.sort((a, b) => a.base - b.base)
    }
    const epochs = [owner.epoch, before?.writerEpoch ?? 0, ...entries.map(({ epoch }) => epoch)]
    const writerEpoch = leaderEpoch(epochs.reduce((most, one) => Math.max(most, one)))
    const archive = new PartitionArchive(
      { store, crypto, pages: this.#pages, generation: () => this.#generation },
      { ...owner, epoch: writerEpoch },
    )
    const old = before ?? { ...emptyManifest(owner, owner.topicName), nonce: '' }
    const next = {
      ...old,
      ...{ pages: [], entries, writerEpoch, generation: this.#generation },
      // A leader that knows a newer version takes none with a lower number. Every replacement
      // counts one up, so a number made of the time is above all that were given before.
      sequence: Math.max(old.sequence, nowMs) + 1,
    }
    const logStart = offset(Math.max(old.logStart, entries[0]?.base ?? 0))
    const { manifest } = trimmed(withLineage(next, await this.#lineageOf(recovery)), logStart)
    if (!(await archive.replaceHead(head?.token ?? null, manifest))) throw replaced
  }

  #readHead(owner: ArchiveOwner, bytes: Uint8Array): Manifest | null {
    try {
      return readHead(this.#ports.crypto, headKey(owner), owner, bytes)
    } catch (error) {
      if (error instanceof OperatingError && error.kind === 'corrupt') return null
      throw error
    }
  }

  /** Segments that the manifest names, by key, as far as its pages can be read. */
  async #named(manifest: Manifest): Promise<Map<string, SegmentEntry>> {
    const known = new Map<string, SegmentEntry>()
    const add = (entry: SegmentEntry): unknown => known.set(entryKey(manifest, entry), entry)
    for (const ref of manifest.pages) {
      try {
        const page = await this.#pages.load(this.#ports.store, manifest, ref)
        page.entries().forEach(add)
      } catch (error) {
        const isGone = error instanceof OperatingError && ['absent', 'corrupt'].includes(error.kind)
        if (!isGone) throw error
      }
    }
    manifest.entries.forEach(add)
    return known
  }

  /** Segments that follow each other, and what is missing between them. */
  async #chain(
    owner: ArchiveOwner,
    candidates: readonly Candidate[],
    logStart: Offset,
    adopted: (entry: SegmentEntry) => void,
  ): Promise<{ readonly entries: SegmentEntry[]; readonly lost: OffsetRange[] }> {
    const entries: SegmentEntry[] = []
    const lost: OffsetRange[] = []
    const waiting = [...candidates].sort((a, b) => a.name.base - b.name.base)
    let near: Candidate[] = []
    let next = 0
    // Retention has passed what lies below the log start, whether it is still there or not.
    for (let at = offset(Math.max(waiting[0]?.name.base ?? 0, logStart)); ;) {
      for (let one = waiting[next]; one !== undefined && one.name.base <= at; one = waiting[next]) {
        if (one.end === null) await this.#measure(one)
        near.push(one)
        next++
      }
      near = near.filter(({ end }) => end !== null && end > at)
      const best = near.reduce<Candidate | null>(better, null)
      if (best !== null) {
        const isNew = best.entry === null
        best.entry ??= await this.#adopt(owner, best)
        const { entry } = best
        if (entry === null) {
          best.end = null
          continue
        }
        if (isNew) adopted(entry)
        // The first one may begin below the log start, and stays as it is.
        entries.push(entries.length === 0 ? entry : { ...entry, base: at })
        at = entry.end
        continue
      }
      const behind = waiting[next]
      if (behind === undefined) return { entries, lost }
      lost.push({ from: at, to: behind.name.base })
      at = behind.name.base
    }
  }

  /** Reads from its footer which offsets a segment has; `end` stays null if it is no whole one. */
  async #measure(one: Candidate): Promise<void> {
    const { crypto, store } = this.#ports
    try {
      const { endOffset, recordCount } = await readFooter(crypto, new ObjectFile(store, one.key))
      one.end = endOffset
      one.recordCount = recordCount
    } catch (error) {
      if (!isDamage(error)) throw error
    }
  }

  /** What a manifest may say of a segment, once every byte was read; null when it is damaged. */
  async #adopt(owner: ArchiveOwner, { key, name }: Candidate): Promise<SegmentEntry | null> {
    const { crypto, store } = this.#ports
    try {
      const object = await SegmentObject.open(crypto, new ObjectFile(store, key))
      await object.complete()
      const entry = object.entry({ ...name, epoch: leaderEpoch(name.epoch) })
      return entryKey(owner, entry) === key ? entry : null
    } catch (error) {
      if (isDamage(error)) return null
      throw error
    }
  }

  /** The epochs that the manifest knows, and behind them those that adopted segments know. */
  async #lineageOf({ owner, before, adopted }: Recovery): Promise<EpochStart[]> {
    const { crypto, store } = this.#ports
    const known: EpochStart[] = [...(before?.lineage ?? [])]
    for (const entry of adopted) {
      const trailer = await readTrailer(crypto, { store, identity: owner, entry })
      for (const one of trailer?.lineage.entries() ?? []) {
        const last = known.at(-1)
        const isNewer = last === undefined || one.epoch > last.epoch
        if (isNewer && one.start >= (last?.start ?? 0)) known.push(one)
      }
    }
    return known
  }
}

/** Which of two segments with the same offsets counts. */
function better(one: Candidate | null, other: Candidate): Candidate {
  if (one === null) return other
  const ranks = [rankOf(one), rankOf(other)] as const
  const first = ranks[0].findIndex((rank, i) => rank !== ranks[1][i])
  return first < 0 || must(ranks[0][first], 'A rank') > must(ranks[1][first], 'A rank')
    ? one
    : other
}

/** What a segment is chosen by, the weightiest first; more is better. */
const rankOf = ({ isNamed, name, recordCount, end, entry }: Candidate): readonly number[] => [
  Number(isNamed),
  name.epoch,
  Number(recordCount > 0),
  must(end, 'An end'),
  recordCount,
  Number(entry !== null),
]

/**
 * What `before` names at its start and at its end, and no segment has. With newer segments about it
 * is an older manifest, whose start retention may have passed since.
 */
function lostAround(
  before: Manifest,
  entries: readonly SegmentEntry[],
  adopted: readonly SegmentEntry[],
): OffsetRange[] {
  const from = offset(Math.max(archiveBase(before), before.logStart))
  const to = archiveEnd(before)
  const first = entries[0]?.base ?? to
  const end = entries.at(-1)?.end ?? to
  const lost: OffsetRange[] = []
  if (adopted.length === 0 && first > from) lost.push({ from, to: first })
  if (end < to) lost.push({ from: end, to })
  return lost
}

const isDamage = (error: unknown): boolean =>
  error instanceof FormatError ||
  (error instanceof OperatingError && (error.kind === 'corrupt' || error.kind === 'absent'))
