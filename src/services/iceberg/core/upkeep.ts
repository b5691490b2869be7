// Decides which data files to drop and which to rewrite. A table follows its topic's log start
// offsets, which covers retention by time and by size, and DeleteRecords.
//
// Merges are tiered: FILES_PER_MERGE files of similar size become one, so a row is rewritten
// only a few times. Once a past day is quiet, its remaining small files are merged.
import { MiB } from '../../../base/units.ts'
import { sumOf, type DataFile } from './format/manifest.ts'

/** The facts about a data file that a writer keeps in memory. */
export type KnownFile = Omit<DataFile, 'statistics'>

/** The size of a full file before compression. It also bounds the input of one step. */
export const FILE_RAW_BYTES: number = 128 * MiB
const FILES_PER_MERGE = 8
/** Files below this size count as equally small. */
const TINY_BYTES = 32 * 1024
/** The most files that one step reads. */
const STEP_FILES_MAX = 256

/** The state that a plan depends on. */
export interface UpkeepState {
  /** Rows below these offsets must go. By partition. */
  readonly starts: readonly number[]
  readonly today: number
  /** A day is quiet if no file of it has a higher sequence number. */
  readonly quietSequence: number
  /** The URLs of files that can be dropped, but not rewritten. */
  readonly unreadable: ReadonlySet<string>
}

/** One step. Each rewrite turns files of one day and schema into at most one file. */
export interface UpkeepPlan {
  readonly drops: readonly KnownFile[]
  readonly rewrites: readonly (readonly KnownFile[])[]
}

const sizeOf = ({ origin }: KnownFile): number => origin.rawBytes
const classOf = (file: KnownFile): number =>
  Math.floor(Math.log2(Math.max(sizeOf(file) / TINY_BYTES, 1)) / Math.log2(FILES_PER_MERGE))

function groupsOf<Key>(
  files: readonly KnownFile[],
  keyOf: (file: KnownFile) => Key,
): KnownFile[][] {
  return [...Map.groupBy(files, keyOf).values()]
}

/** Returns the files of one day and schema that should become one, oldest first. */
function mergeOf(group: readonly KnownFile[], state: UpkeepState): KnownFile[] {
  const isOver = ({ day, sequence }: KnownFile): boolean =>
    (day ?? -1) < state.today && sequence <= state.quietSequence
  const small = group.filter((file) => sizeOf(file) < FILE_RAW_BYTES / 2)
  const isRipe = (files: KnownFile[]): boolean =>
    files.length >= FILES_PER_MERGE || sumOf(files, sizeOf) >= FILE_RAW_BYTES
  const chosen = small.every(isOver) ? small : (groupsOf(small, classOf).find(isRipe) ?? [])
  let bytes = 0
  return chosen
    .toSorted((a, b) => a.sequence - b.sequence)
    .filter((file, at) => (bytes += sizeOf(file)) <= FILE_RAW_BYTES && at < STEP_FILES_MAX)
}

/** Plans the next step. Both lists are empty if there is nothing to do. */
export function planUpkeep(files: readonly KnownFile[], state: UpkeepState): UpkeepPlan {
  const isGone = (partition: number, offset: number): boolean =>
    offset < (state.starts[partition] ?? 0)
  const [drops, whole, wanted]: [KnownFile[], KnownFile[], KnownFile[][]] = [[], [], []]
  for (const file of files) {
    const { offsets } = file.origin
    if (offsets.every(([partition, , last]) => isGone(partition, last))) drops.push(file)
    else if (state.unreadable.has(file.path)) continue
    else if (offsets.some(([partition, first]) => isGone(partition, first))) wanted.push([file])
    else whole.push(file)
  }
  for (const group of groupsOf(whole, ({ day, origin }) => `${day} ${origin.schemaId}`)) {
    const merge = mergeOf(group, state)
    if (merge.length > 1) wanted.push(merge)
  }
  let [bytes, count] = [0, 0]
  const rewrites = wanted.filter((some, at) => {
    bytes += sumOf(some, sizeOf)
    count += some.length
    return at === 0 || (bytes <= FILE_RAW_BYTES && count <= STEP_FILES_MAX)
  })
  return { drops, rewrites }
}
