// Chooses a file of a data directory and a way to damage it. The simulator and the lane with real
// processes share it. It draws the kind of file first, so that small and rare files get their turn,
// and it aims at bytes in use. It knows no file format, so it covers new files too.
import { must } from '../../../src/base/assert.ts'
import type { Prng } from '../../../src/base/prng.ts'
import { pick } from '../plan.ts'

const SECTOR = 512
/** Headers, footers and the last frame lie within this distance of an end. */
const EDGE_BYTES = 96
/** The broker keeps damaged bytes here and never reads them again. */
const SET_ASIDE = 'damaged/'

/** The content of a data directory at one moment, by relative path. */
export type Snapshot = ReadonlyMap<string, Uint8Array>

/** The ways to damage a file. */
export const WAYS = ['flip', 'zero', 'garble', 'truncate', 'remove', 'stale'] as const

/** Damage to one file. */
export interface Corruption {
  readonly path: string
  /** The path without ids and numbers, such as `journal/N.wal`. */
  readonly kind: string
  readonly way: (typeof WAYS)[number]
  /** The first damaged byte. */
  readonly at: number
  /** The new content. Null deletes the file. */
  readonly content: Uint8Array | null
}

const kindOf = (path: string): string =>
  path.replace(/^topics\/[^/]+\/\d+\//, 'topics/').replace(/[0-9a-f]*\d[0-9a-f]*/g, 'N')

/** The position after the last byte in which `content` differs from `earlier`, or from zeros. */
function changedEnd(content: Uint8Array, earlier: Uint8Array = new Uint8Array(0)): number {
  let end = content.length
  while (end > 0 && content[end - 1] === (earlier[end - 1] ?? 0)) end--
  return end
}

/** Draws damage to a file of `now`. Stale copies come from `earlier`. Null if all are empty. */
export function drawCorruption(prng: Prng, now: Snapshot, earlier: Snapshot): Corruption | null {
  const files = [...now]
    .map(([path, content]) => ({ path, content, kind: kindOf(path), used: changedEnd(content) }))
    .filter(({ path, used }) => used > 0 && !path.startsWith(SET_ASIDE))
  if (files.length === 0) return null
  // The records are in these files, so they count five times.
  const kinds = [...new Set(files.map(({ kind }) => kind))].flatMap((kind) =>
    /\.seg$|^journal.*\.wal$/.test(kind) ? Array<string>(5).fill(kind) : [kind],
  )
  const kind = pick(prng, kinds.sort())
  const all = files
    .filter((file) => file.kind === kind)
    .map((file) => ({ ...file, changed: changedEnd(file.content, earlier.get(file.path)) }))
  // Recent bytes are the ones that a lagging broker lacks.
  const recent = all.filter(({ changed }) => changed > 0)
  const { path, content, used, changed } = pick(
    prng,
    recent.length > 0 && prng.chance(0.7) ? recent : all,
  )
  const stale = changed > 0 ? earlier.get(path) : undefined
  const way = pick<Corruption['way']>(prng, [
    'flip',
    ...WAYS.filter((one) => one !== 'stale' || stale !== undefined),
  ])
  const near = prng.below(Math.min(EDGE_BYTES, used))
  const at = pick(prng, [near, Math.max(0, (changed || used) - 1 - near), prng.below(used)])
  const sector = at - (at % SECTOR)
  const copy = new Uint8Array(content)
  const found = { path, kind, way }
  switch (way) {
    case 'flip':
      copy[at] = must(copy[at], 'The position is in the file') ^ (1 << prng.below(8))
      return { ...found, at, content: copy }
    case 'zero':
      return { ...found, at: sector, content: copy.fill(0, sector, sector + SECTOR * (1 + near)) }
    case 'garble':
      copy.set(prng.bytes(Math.min(SECTOR, copy.length - sector)), sector)
      return { ...found, at: sector, content: copy }
    case 'truncate': {
      const size = pick(prng, [at, at, sector, 0])
      return { ...found, at: size, content: copy.subarray(0, size) }
    }
    case 'remove':
      return { ...found, at: 0, content: null }
    case 'stale':
      return { ...found, at: 0, content: must(stale, 'The file had another content') }
  }
}
