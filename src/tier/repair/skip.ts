// Lost records of one partition, skipped on an operator's word. Nothing brings them back; readers
// who come to them go on behind. The damaged segment is replaced by one in which the lost offsets
// are declared, and everything else is as it was. A leader may go on to archive meanwhile: it finds
// its manifest replaced and takes that. The damaged object is an orphan then.
import { assert } from '../../base/assert.ts'
import { hex } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import { offset, type Offset } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import type { Producers } from '../../log/state/producers.ts'
import { segmentKey } from '../keys.ts'
import { withSegments } from '../manifest/change.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { archiveBase, archiveEnd, type Manifest } from '../manifest/manifest.ts'
import type { SegmentPlace } from '../read/blocks.ts'
import { locateOffset, type LoadPage } from '../read/locate.ts'
import { PageCache } from '../read/pages.ts'
import { PartitionArchive } from '../upload/partition-archive.ts'
import { putSegment } from '../upload/put-object.ts'
import { SegmentObject } from '../upload/segment-object.ts'
import { putGaps, type MendPorts } from './gaps.ts'
import { readTrailer, surveySegment, type OffsetRange, type Survey } from './survey.ts'
import { withoutLost } from './without-lost.ts'

const PAGES_BYTES = 1 << 24

/** A segment with records that are lost. */
export interface DamagedSegment {
  readonly entry: SegmentEntry
  readonly survey: Survey
}

/** The damaged segments of one partition. */
export class LostRecords {
  readonly #ports: MendPorts
  readonly #manifest: Manifest
  readonly #pages: PageCache

  constructor(ports: MendPorts, manifest: Manifest) {
    this.#ports = ports
    this.#manifest = manifest
    this.#pages = new PageCache(ports.crypto, PAGES_BYTES)
  }

  /**
   * Segments with offsets in `[from, to)` that have lost records. `told` hears of each segment that
   * was read. Throws `corrupt` or `absent` when a page of the manifest is damaged.
   */
  async *find(
    { from, to }: OffsetRange,
    told: (entry: SegmentEntry) => void,
  ): AsyncGenerator<DamagedSegment, void, undefined> {
    const manifest = this.#manifest
    const end = Math.min(to, archiveEnd(manifest))
    for (let at = Math.max(from, archiveBase(manifest)); at < end;) {
      const entry = await locateOffset(manifest, offset(at), this.#loadPage)
      if (entry === null) return
      const survey = await surveySegment(this.#ports.crypto, this.#placeOf(entry))
      told(entry)
      if (survey.lost.length > 0) yield { entry, survey }
      at = entry.end
    }
  }

  /**
   * Declares offsets from the archive's end on, which a broker has neither archived nor on its
   * disk. Throws `retry` when the archive ends elsewhere by now.
   */
  async skipBehind(range: OffsetRange): Promise<void> {
    const end = archiveEnd(this.#manifest)
    assert(range.from === end, 'What is declared follows the archive')
    const producers = (await this.#producersBefore(end)) ?? undefined
    const { writerEpoch: epoch } = this.#manifest
    const gaps = await putGaps(this.#ports, { ...this.#manifest, epoch }, range, producers)
    let isOurs = false
    await this.#archive().change((now) => {
      isOurs = archiveEnd(now) === end
      return isOurs ? withSegments(now, gaps) : null
    })
    if (!isOurs) throw this.#changed(range)
  }

  #changed(range: OffsetRange): OperatingError {
    const { topicName, partition } = this.#manifest
    return new OperatingError(
      'retry',
      `Cannot skip offsets ${rangeText(range)} of ${topicName}-${partition}: its manifest was ` +
        'changed meanwhile; ask with --dry-run what is lost now',
    )
  }

  #archive(): PartitionArchive {
    const { store, crypto } = this.#ports
    const { writerEpoch: epoch, generation } = this.#manifest
    const deps = { store, crypto, pages: this.#pages, generation: () => generation }
    return new PartitionArchive(deps, { ...this.#manifest, epoch })
  }

  /** Replaces a damaged segment. Throws `retry` when the manifest names it no more. */
  async skip({ entry, survey }: DamagedSegment): Promise<void> {
    const { store, crypto } = this.#ports
    const manifest = this.#manifest
    const { lineage } = manifest
    // A recovery prefers the damaged segment, should it come back whole.
    const { epoch } = entry
    const place = this.#placeOf(entry)
    const producersBefore = survey.trailer === null ? await this.#producersBefore(entry.base) : null
    const around = { lineage, producersBefore }
    const file = await withoutLost(this.#ports, place, survey, around)
    const object = await SegmentObject.open(crypto, file)
    const nonce = hex(crypto.randomBytes(8))
    const key = segmentKey(manifest, { base: object.footer.baseOffset, epoch, nonce })
    const slots = new Semaphore({ unitsMax: 1, waitersMax: 0 })
    await putSegment({ store, crypto, slots }, { key, object })
    const named = object.entry({ epoch, nonce, base: entry.base })
    if (!(await this.#archive().replaceSegment(entry, named)))
      throw this.#changed(entryRange(entry))
  }

  /** Producers at the end of the segment that ends at `base`, as far as that can be read. */
  async #producersBefore(base: Offset): Promise<Producers | null> {
    if (base <= archiveBase(this.#manifest)) return null
    const before = await locateOffset(this.#manifest, offset(base - 1), this.#loadPage)
    if (before === null) return null
    return (await readTrailer(this.#ports.crypto, this.#placeOf(before)))?.producers ?? null
  }

  #placeOf(entry: SegmentEntry): SegmentPlace {
    return { store: this.#ports.store, identity: this.#manifest, entry }
  }

  readonly #loadPage: LoadPage = (ref) => this.#pages.load(this.#ports.store, this.#manifest, ref)
}

const entryRange = ({ base, end }: SegmentEntry): OffsetRange => ({ from: base, to: end })

/** Throws `refused` unless `asked` are exactly the ranges that are lost. */
export function checkAsked(asked: readonly OffsetRange[], lost: readonly OffsetRange[]): void {
  const has = (list: readonly OffsetRange[], one: OffsetRange): boolean =>
    list.some(({ from, to }) => from === one.from && to === one.to)
  const unasked = lost.find((one) => !has(asked, one))
  const sound = asked.find((one) => !has(lost, one))
  if (unasked === undefined && sound === undefined) return
  const text =
    lost.length === 0
      ? 'all records there can be read'
      : `lost are offsets ${lost.map(rangeText).join(' and ')}, and those have to be named`
  throw new OperatingError(
    'refused',
    `Cannot skip offsets ${asked.map(rangeText).join(' and ')}: ${text}`,
  )
}

/** A range as people read and write it, both ends included: `7-9`. */
export const rangeText = ({ from, to }: { readonly from: Offset; readonly to: Offset }): string =>
  `${String(from)}-${String(to - 1)}`
