// The cases of rules.ts whose result is a table: regrouping, `where` and `joinRows`. Rules.java has
// the same programs. The table is compared after each record, so a repeated value or a redundant
// tombstone is no difference. A value is a key and a digit, such as `k1:7`. The key `-` means none.
import { Prng } from '../../../src/base/prng.ts'
import { processor, testDriver, type Stream, type Window } from '../../../src/process/process.ts'

const FOLDS = ['count', 'reduce', 'aggregate']
const KINDS = [
  ...['table', 'total', 'window', 'filtered', 'joined'].flatMap((source) =>
    FOLDS.map((fold) => `regroup-${source}-${fold}`),
  ),
  ...['table', 'total'].map((source) => `where-${source}`),
  ...['inner', 'left', 'outer'].map((type) => `key-${type}`),
  ...['inner', 'left'].flatMap((type) => [`foreign-${type}`, `foreign-${type}-self`]),
]

/** A program of `KINDS` with its input. The three numbers describe a hopping window. */
export interface TableCase {
  readonly seed: number
  readonly type: string
  readonly a: number
  readonly b: number
  readonly graceMs: number
  readonly emit: 'updates'
  readonly records: readonly Change[]
}

interface Change {
  readonly topic: string
  readonly key: string
  readonly timestamp: number
  readonly value: string | null
}

/** Returns random changes of a few rows, with deletions and with timestamps out of order. */
export function tableCaseOf(seed: number): TableCase {
  const prng = new Prng(seed)
  const type = KINDS[seed % KINDS.length] ?? ''
  const hasRight = /^(key|foreign)-[a-z]+$|joined/.test(type)
  const mayDelete = !/total|window/.test(type)
  const [keys, a] = [2 + prng.below(6), 2 + prng.below(15)]
  let time = 1000
  const records = Array.from({ length: 100 }, (): Change => {
    const value = `${prng.chance(0.15) ? '-' : `k${prng.below(keys)}`}:${prng.below(4)}`
    return {
      topic: hasRight && prng.chance(0.4) ? 'right' : 'left',
      key: `k${prng.below(keys)}`,
      timestamp: (time += prng.below(4)) - (prng.chance(0.3) ? prng.below(30) : 0),
      value: mayDelete && prng.chance(0.25) ? null : value,
    }
  })
  const [b, graceMs] = [1 + prng.below(a), prng.below(3) * 6]
  return { seed, type, a, b, graceMs, emit: 'updates', records }
}

const keyIn = (value: string): string => value.substring(0, value.indexOf(':'))
const digitIn = (value: string): number => Number(value.at(-1))
const isEven = ({ value }: { value: string }): boolean => digitIn(value) % 2 === 0

/** The aggregate lists its digits, and so shows whether subtracting precedes adding. */
function regrouped<W>(rows: Stream<string | null, W>, fold: string): Stream<unknown> {
  const digits = rows
    .groupBy(({ value }) => keyIn(value ?? ''))
    .map(({ value }) => digitIn(value ?? ''))
  if (fold === 'count') return digits.count('groups')
  if (fold === 'reduce')
    return digits.reduce(
      'groups',
      (total, digit) => total + digit,
      (total, digit) => total - digit,
    )
  return digits.aggregate('groups', {
    initial: () => '#',
    add: (total, { value }) => total + value,
    subtract: (total, { value }) => total.replace(`${value}`, ''),
  })
}

function programOf(app: ReturnType<typeof processor>, one: TableCase): Stream<unknown> {
  const [kind, variant = '', detail = ''] = one.type.split('-')
  const table = (topic: string): Stream<string | null> => app.table(topic, { format: 'text' })
  const asRow = ({ value }: { value: number }): string => `k${(value >> 1) % 3}:${value % 10}`
  const joined = (type: string, isForeign: boolean): Stream<string | null> => {
    const left = table('left')
    const foreignKey = ({ value }: { value: string }): string | null =>
      value.startsWith('-') ? null : keyIn(value)
    return left
      .joinRows('pairs', detail === 'self' ? left : table('right'), {
        type: type as 'outer',
        ...(isForeign && { foreignKey }),
      })
      .map(({ value }) => value && `${value.left}+${value.right}`)
  }
  const rows = (): Stream<string | null> => {
    if (variant === 'total') return app.from('left').count('totals').map(asRow)
    if (variant === 'joined') return joined('inner', true)
    return variant === 'filtered' ? table('left').where(isEven) : table('left')
  }
  const windows = (): Stream<string | null, Window> =>
    app
      .from('left')
      .window({ type: 'hopping', sizeMs: one.a, everyMs: one.b, graceMs: one.graceMs })
      .count('totals')
      .map(asRow)
  if (kind === 'where') return rows().where(isEven)
  if (kind !== 'regroup') return joined(variant, kind === 'foreign')
  return variant === 'window' ? regrouped(windows(), detail) : regrouped(rows(), detail)
}

/** Returns the changes that each record causes, as `KEY=VALUE`. A warning is an error. */
export function changesOf(one: TableCase): string[][] {
  const onWarning = (text: string): never => {
    throw new Error(`${one.type} warns: ${text}`)
  }
  const app = processor({ name: 'rules', onWarning })
  const results: string[] = []
  programOf(app, one).forEach(({ key, value }) => results.push(`${key}=${String(value)}`))
  const driver = testDriver(app)
  return one.records.map(({ topic, ...record }) => {
    driver.send(topic, record)
    return results.splice(0)
  })
}

/** Returns the whole table after each record's changes, in one line. */
export function tablesOf(changes: readonly string[][]): string[] {
  const rows = new Map<string, string>()
  return changes.map((all) => {
    for (const change of all) rows.set(change.substring(0, change.indexOf('=')), change)
    return [...rows.values()]
      .filter((row) => !row.endsWith('=null'))
      .sort()
      .join(' ')
  })
}
