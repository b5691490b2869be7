// Checks that the history of one key is linearizable. Revisions give the order of its versions, so
// no search is needed: each step must find at least the newest version of all steps that ended
// before it began. An absent key has no revision, so it counts as half a step after that version.
import { ABSENT } from '../../../src/services/tables/ports/tables.ts'

/** A read or a write of one key. Times are those of a clock without faults. */
export interface Step {
  readonly invokedAt: number
  readonly completedAt: number
  /** A failed condition is a `read` without a value. */
  readonly kind: 'read' | 'put' | 'delete'
  /** The revision that it read or wrote. Null if the outcome of a write is unknown. */
  readonly revision: number | null
  /** Each put has its own. */
  readonly value?: string | undefined
  readonly ifRevision?: number | undefined
  /** The earliest time at which any broker may take this put for expired. */
  readonly expiresAt?: number | undefined
}

/** Returns the first violation, or null. */
export function violationOf(history: readonly Step[]): string | null {
  const seen = history.filter(({ kind, value }) => kind === 'read' && value !== undefined)
  const writes = history
    .filter(({ kind }) => kind !== 'read')
    .map((write) => {
      const read = seen.find(({ value }) => value === write.value)
      return { ...write, revision: write.revision ?? read?.revision ?? null }
    })
  const fault = (rule: string, step: Step): string => `${rule}: ${JSON.stringify(step)}`
  for (const read of seen) {
    const write = writes.find(({ value }) => value === read.value)
    if (write?.revision !== read.revision || write.invokedAt > read.completedAt) {
      return fault('A read finds a version that was not written', read)
    }
  }
  /** Whether the key may have been absent at some time after version `from` and before `step`. */
  const mayVanish = (from: number, step: Step): boolean =>
    !writes.some(({ kind, revision }) => kind === 'put' && revision === from) ||
    writes.some(
      ({ kind, revision, invokedAt, expiresAt = Infinity }) =>
        (revision ?? from) >= from &&
        (kind === 'delete' ? invokedAt : expiresAt) <= step.completedAt,
    )
  /** Whether a put with an unknown outcome may have followed version `from` before `step`. */
  const mayFollow = (from: number, step: Step): boolean =>
    writes.some(
      ({ kind, revision, invokedAt, ifRevision = ABSENT }) =>
        kind === 'put' &&
        revision === null &&
        invokedAt <= step.completedAt &&
        (ifRevision === ABSENT || ifRevision >= from),
    )
  for (const write of writes) {
    const { revision, ifRevision } = write
    if (revision === null || revision === ABSENT) continue
    const others = writes.filter((other) => other !== write).map((other) => other.revision ?? -1)
    if (others.includes(revision)) return fault('Two writes have one revision', write)
    const previous = Math.max(ABSENT, ...others.filter((other) => other < revision))
    if (ifRevision === undefined) continue
    // A failed condition tells the revision of a put, but not which put it was.
    const isUnnamed = previous < ifRevision && ifRevision < revision && mayFollow(previous, write)
    const holds =
      ifRevision === ABSENT ? mayVanish(previous, write) : previous === ifRevision || isUnnamed
    if (!holds) return fault('A write ignores its condition', write)
  }
  const placed: { completedAt: number; position: number }[] = []
  for (const step of history.toSorted((a, b) => a.invokedAt - b.invokedAt)) {
    const { kind, revision, invokedAt, completedAt } = step
    if (revision === null) continue
    const earlier = placed.filter((one) => one.completedAt < invokedAt)
    const floor = Math.max(ABSENT, ...earlier.map(({ position }) => position))
    if (revision === ABSENT ? !mayVanish(floor, step) : revision < floor) {
      return fault(`A ${kind} misses version ${floor}`, step)
    }
    placed.push({ completedAt, position: revision === ABSENT ? Math.floor(floor) + 0.5 : revision })
  }
  return null
}
