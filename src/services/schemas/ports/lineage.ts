// The history of a subject, as tables and queries need it to follow a field through its names. The
// registry records how each schema has left a subject, and that record outlives the schema.
//
//   live                                         kept
//   deleted while a later version was live       as that version
//   deleted while only earlier ones were live    withdrawn
//   deleted as the last live version             kept, and unknown once the subject starts again
//   deleted by an import or an earlier release   unknown

const RANK_STEP = 2 ** -12

/** Whether the subject's live versions descend from a schema. */
export type Standing = 'kept' | 'withdrawn' | 'unknown'

/** A schema that a subject has or had. */
export interface Ancestor {
  readonly id: number
  /** Its first version. A permanent deletion can free the number for another schema. */
  readonly version: number
  /** It rises with the versions and never changes, so tables can store it. */
  readonly rank: number
  readonly standing: Standing
}

/** Lists each id once, oldest first. Its rank is the id, unless an older one has a higher rank. */
export function ranked(
  versions: readonly (Pick<Ancestor, 'id' | 'version'> & { readonly rank?: number })[],
  standingOf: (id: number) => Standing,
): Ancestor[] {
  const all = new Map<number, Ancestor>()
  let last = 0
  for (const { id, version, rank: known } of versions.toSorted((a, b) => a.version - b.version)) {
    if (id <= 0 || all.has(id)) continue
    const rank = known ?? Math.max(id, last + RANK_STEP)
    all.set(id, { id, version, rank, standing: standingOf(id) })
    last = Math.max(last, rank)
  }
  return [...all.values()]
}
