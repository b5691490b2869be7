// Draws the versions of an Avro record whose fields are renamed, dropped and take old names, and
// feeds some of them to a table in any order. Each value names its field.
import assert from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { FIRST_COLUMNS, type Columns } from '../../../src/services/iceberg/core/format/columns.ts'
import { evolve } from '../../../src/services/iceberg/core/rows/evolve.ts'
import { historyFor, withUsed } from '../../../src/services/iceberg/core/rows/history.ts'
import {
  columnNotes,
  columnsForRebuild,
  splitFields,
} from '../../../src/services/iceberg/core/rows/review.ts'
import { membersOf } from '../../../src/services/iceberg/core/rows/source.ts'
import { withRenamesUpTo } from '../../../src/services/iceberg/core/rows/unread.ts'
import { Subjects } from '../../../src/services/iceberg/core/rows/versions.ts'
import { vouched } from '../../../src/services/iceberg/core/rows/vouch.ts'
import { compileCodecs } from '../../../src/services/schemas/core/codec/compile.ts'
import { pick } from '../../simulator/plan.ts'
import { avro } from './support.ts'

interface Field {
  readonly id: number
  readonly name: string
  readonly aliases: readonly string[]
}
type Versions = readonly (readonly Field[])[]

/** Which of its former names a field lists. With `new`, only a renaming version lists one. */
const STYLES = ['all', 'last', 'new'] as const

function draw(random: Prng): Versions {
  const style = pick(random, STYLES)
  let count = 0
  const fresh = (): Field => ({ id: count, name: `f${count++}`, aliases: [] })
  const versions: Field[][] = [Array.from({ length: 1 + random.below(2) }, fresh)]
  // A name that is dropped and added again is one field in Avro, so only a rename frees one.
  const free = new Set<string>()
  for (let left = 2 + random.below(5); left > 0; left--) {
    const before = must(versions.at(-1), 'A version')
    const fields = before.map((one) => (style === 'new' ? { ...one, aliases: [] } : one))
    for (let changes = 1 + random.below(2); changes > 0; changes--) {
      const [choice, at] = [random.below(10), random.below(fields.length)]
      const one = must(fields[at], 'A field')
      const isSettled = before.some(({ id, name }) => id === one.id && name === one.name)
      if (choice < 5 && isSettled) {
        const aliases = [...(style === 'all' ? one.aliases : []), one.name]
        fields[at] = { id: one.id, name: fresh().name, aliases }
        free.add(one.name)
      } else if (choice < 8 && free.size > 0) {
        const name = pick(random, [...free])
        free.delete(name)
        fields.splice(random.below(fields.length + 1), 0, { ...fresh(), name })
      } else if (choice < 9) fields.push(fresh())
      else if (fields.length > 1 && isSettled) fields.splice(at, 1)
    }
    if (versions.every((other) => textOf([other]) !== textOf([fields]))) versions.push(fields)
  }
  return versions
}

const textOf = (versions: Versions): string =>
  versions
    .map(
      (fields) => `{${fields.map(({ name, aliases }) => `${name}[${aliases.join()}]`).join(' ')}}`,
    )
    .join(' ')

/** Takes the steps of the converter. Returns the table, and the fields that each column holds. */
function fill(versions: Versions, order: readonly number[], first: Columns, isBatch: boolean) {
  const sources = versions.map((fields, at) => ({
    ...avro(
      ...fields.map(
        ({ name, aliases }) => [name, 'int', aliases.length > 0 ? { aliases } : {}] as const,
      ),
    ),
    id: at + 1,
    version: at + 1,
  }))
  const subjects = new Subjects('topic', sources.toReversed())
  const used = order.map((at) => must(sources[at], 'A version'))
  const held = new Map<number, Set<unknown>>()
  let columns = first
  for (const [step, source] of used.entries()) {
    const { renames, ...ranks } = historyFor(
      subjects,
      columns,
      isBatch ? used : used.slice(0, step + 1),
    )
    const history = { ...ranks, versions: renames, compile: compileCodecs }
    const row = membersOf(compileCodecs(source).codec().shape, ranks.ownRanks)
    const next = evolve(withRenamesUpTo(history, columns, source.id), row, source.id)
    const value = must(versions[source.id - 1], 'A version').map(({ id }) => id)
    for (const [id, member] of next.feed.members ?? [])
      held.set(id, (held.get(id) ?? new Set()).add(member.pick(value)))
    columns = vouched(withUsed(next.columns, source, false), subjects)
  }
  return { columns, held }
}

function check({ columns, held }: ReturnType<typeof fill>, isComplete: boolean, story: string) {
  const warningsOf = (names: string[] | null): string[] => [
    ...splitFields(columns, names),
    ...columnNotes(columns, names),
  ]
  for (const { id, name } of columns.schema.fields) {
    const isMixed = (held.get(id)?.size ?? 0) > 1
    assert(!isMixed || warningsOf([name]).length > 0, `${name} has two fields: ${story}`)
  }
  const values = [...held.values()].flatMap((each) => [...each])
  const isSplit = new Set(values).size < values.length
  const warnings = warningsOf(null)
  assert(!isSplit || warnings.length > 0, `A field has two columns: ${story}`)
  assert(!isComplete || warnings.length === 0, `${warnings.join()}: ${story}`)
}

/**
 * Throws if a table mixes or splits fields without a warning. One that has met all versions in
 * order must need none.
 */
export function runRenameHistory(seed: number): void {
  const random = new Prng(seed)
  const versions = draw(random)
  const all = [...versions.keys()]
  const order = pick(random, [
    all,
    all.filter(() => random.chance(0.7)),
    Array.from({ length: 2 + random.below(6) }, () => pick(random, all)),
  ])
  const isBatch = random.chance(0.5)
  const story = `${textOf(versions)}, with records of ${order.map((at) => at + 1).join()}`
  const first = fill(versions, order, FIRST_COLUMNS, isBatch)
  check(first, order === all, story)
  check(fill(versions, order, columnsForRebuild(first.columns), isBatch), order === all, story)
}
