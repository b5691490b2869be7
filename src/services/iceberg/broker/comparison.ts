// Compares a rebuilt table with the one that it is to replace. Each row must still exist, with
// the same values (core/lasting.ts). Only a dead letter may become something else.
//
// It reads all files of both, a few in each round, so the table stays current meanwhile. The last
// round also compares the rows that have come since the first.
import type { Columns } from '../core/format/columns.ts'
import { columnsOf, nextOffsetsOf } from '../core/format/metadata.ts'
import type { JobRunner } from '../core/jobs.ts'
import { addDigest, type Digest, type DigestJob } from '../core/parquet/digest.ts'
import { keyOfPath } from '../core/reader.ts'
import { reaches } from '../core/rollback.ts'
import { differences } from '../core/lasting.ts'
import type { Place } from '../core/table.ts'
import { FILE_RAW_BYTES, type KnownFile } from '../core/upkeep.ts'
import type { Tables } from '../core/writer.ts'

/** The id of `kafka_offset`, which each row has. */
const OFFSET_ID = 2
/** A smaller file counts as this, because of its request. */
const FILE_BYTES_MIN = FILE_RAW_BYTES / 256
const NAMES_MAX = 10

const overlap = (a: KnownFile, b: KnownFile): boolean =>
  a.origin.offsets.some(([partition, first, last]) =>
    b.origin.offsets.some(
      (other) => other[0] === partition && other[1] <= last && other[2] >= first,
    ),
  )

type Range = Required<Pick<DigestJob, 'starts' | 'ends'>>
type Side = 'old' | 'oldLetters' | 'next' | 'nextLetters'

/** The comparison of one range of offsets. */
interface Pass {
  readonly range: Range
  readonly columns: Readonly<Record<'old' | 'next', Columns>>
  /** The files of both sides when it began. */
  readonly paths: readonly string[]
  readonly letters: readonly KnownFile[]
  readonly due: { readonly file: KnownFile; readonly side: Side }[]
  readonly sums: Readonly<Record<Side, Digest>>
}

const pathsOf = (...sides: Tables[]): string[] =>
  sides
    .flatMap((side) => [...side.topics.files, ...side.dead_letters.files])
    .map(({ path }) => path)

function listed(names: readonly string[]): string {
  const rest = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''
  return `the column${names.length > 1 ? 's' : ''} ${names.slice(0, NAMES_MAX).join(', ')}${rest}`
}

function passOf(old: Tables, next: Tables, starts: readonly number[]): Pass {
  const due = ({ files }: Tables['topics'], side: Side): Pass['due'] =>
    files.filter((file) => reaches(file, starts)).map((file) => ({ file, side }))
  return {
    range: { starts, ends: nextOffsetsOf(old.topics.metadata) },
    columns: { old: columnsOf(old.topics.metadata), next: columnsOf(next.topics.metadata) },
    paths: pathsOf(old, next),
    letters: old.dead_letters.files.filter((file) => reaches(file, starts)),
    // The old dead letters are read first, so they are known to be whole when they are used again.
    due: [
      ...due(next.dead_letters, 'nextLetters'),
      ...due(next.topics, 'next'),
      ...due(old.topics, 'old'),
      ...due(old.dead_letters, 'oldLetters'),
    ],
    sums: { old: new Map(), oldLetters: new Map(), next: new Map(), nextLetters: new Map() },
  }
}

function lossIn({ sums: { old, oldLetters, next, nextLetters }, columns }: Pass): string | null {
  const countOf = (digest: Digest, id = OFFSET_ID): number => digest.get(id)?.[0] ?? 0
  const rows = countOf(old) - countOf(next)
  const lost = Math.max(rows, rows + countOf(oldLetters) - countOf(nextLetters) - countOf(next, 0))
  if (lost > 0)
    return `it would lose ${lost} row${lost > 1 ? 's' : ''} that the log lacks or cannot decode`
  const { changed, converted } = differences(
    { columns: columns.old, sums: old },
    { columns: columns.next, sums: next },
  )
  if (changed.length > 0) return `it would change values of ${listed(changed)}`
  if (converted.length === 0) return null
  return `it would round values of ${listed(converted)}, or turn them into JSON text`
}

/** The verdict if a file of the rebuilt table is damaged. */
export const SPOILT = 'spoilt'

/** One comparison. It goes on after a failure, and starts again if either side loses a file. */
export class Comparison {
  /** That of the rebuilt table. */
  readonly uuid: string
  readonly #place: Place
  readonly #jobs: JobRunner
  #pass: Pass | undefined

  constructor(uuid: string, place: Place, jobs: JobRunner) {
    this.uuid = uuid
    this.#place = place
    this.#jobs = jobs
  }

  /**
   * Returns undefined if files are left, null if nothing would be lost, or else a clause. `next`
   * must have reached the end of `old`. Rows below `starts` are due for deletion anyway.
   */
  async step(
    old: Tables,
    next: Tables,
    starts: readonly number[],
  ): Promise<string | null | undefined> {
    const paths = new Set(pathsOf(old, next))
    if (this.#pass?.paths.every((path) => paths.has(path)) === false) this.#pass = undefined
    const first = (this.#pass ??= passOf(old, next, starts))
    const loss = await this.#compare(first, FILE_RAW_BYTES)
    if (loss !== null) return loss
    const from = starts.map((start, at) => Math.max(start, first.range.ends[at] ?? 0))
    return this.#compare(passOf(old, next, from), Infinity)
  }

  async #compare(pass: Pass, bytesMax: number): Promise<string | null | undefined> {
    const { store, topicId } = this.#place
    for (let bytes = 0; bytes < bytesMax; pass.due.pop()) {
      const { file, side } = pass.due.at(-1) ?? {}
      if (file === undefined || side === undefined) return lossIn(pass)
      const letters = side === 'next' ? pass.letters.filter((one) => overlap(file, one)) : []
      const views: Uint8Array[] = []
      for (const { path } of [file, ...letters])
        views.push((await store.get(keyOfPath(topicId, path)))?.bytes ?? new Uint8Array(0))
      const job = { kind: 'digest', checksum: file.origin.crc32c, ...pass.range } as const
      const found = await this.#jobs.run(job, views)
      if (found === null && side.startsWith('next')) return SPOILT
      if (found === null) return `it cannot compare the damaged ${keyOfPath(topicId, file.path)}`
      addDigest(pass.sums[side], found)
      bytes += Math.max(file.origin.rawBytes, FILE_BYTES_MIN)
    }
    return undefined
  }
}
