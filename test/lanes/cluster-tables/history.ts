// The history of a group of keys, and Porcupine's verdict on it. Every write has its own value, so
// a value stands for its revision. check.go has the model.
import { execFileSync } from 'node:child_process'
import { must } from '../../../src/base/assert.ts'

/** The value of a key that does not exist. */
export const NONE = ''

/** The values of some keys. */
export type Values = Readonly<Record<string, string>>

/** A request that has, or may have, taken effect. */
export interface Operation {
  readonly client: number
  readonly invokedAt: number
  readonly completedAt: number
  /** `refused` means that a condition has failed. */
  readonly outcome: 'ok' | 'refused' | 'unknown'
  readonly reads: Values
  readonly conditions: Values
  readonly writes: Values
}

/** The operations on keys that no other history has. */
export interface History {
  readonly name: string
  readonly operations: Operation[]
}

/** Returns `Ok`, `Illegal` or `Unknown` for each history. Draws illegal ones in `directory`. */
export function verdictsOf(histories: readonly History[], directory?: string): string[] {
  const checker = must(process.env['LANE_CHECKER'], 'run.sh names the checker')
  const input = histories.map(({ name, operations }) => JSON.stringify({ name, operations }))
  const output = execFileSync(checker, directory ? [directory] : [], { input: input.join('\n') })
  return String(output).trim().split('\n')
}

/** Returns a copy in which one read returns a value that had been replaced before it began. */
export function withStaleRead({ name, operations }: History): History | null {
  const writeBefore = (key: string, later?: Operation): Operation | undefined =>
    operations.findLast(
      ({ outcome, writes, completedAt }) =>
        outcome === 'ok' && Boolean(writes[key]) && completedAt < (later?.invokedAt ?? 0),
    )
  for (const [at, read] of [...operations.entries()].reverse()) {
    const [key = ''] = Object.keys(read.reads)
    const stale = writeBefore(key, writeBefore(key, read))?.writes[key]
    if (stale === undefined) continue
    return { name, operations: operations.with(at, { ...read, reads: { [key]: stale } }) }
  }
  return null
}
