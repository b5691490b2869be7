// Gives the same random records, many late, to Kafka Streams and to a processor. Each record
// must cause the same results in both. The comparison allows for these habits of Streams:
//
// - It repeats some updates, and withdraws a session whose bounds stay the same.
// - It emits a final session 1 ms before it stops adding to it. No time falls on that edge here.
// - It may emit an unmatched record later, and each side of its join forgets by its own time.
// - After a record beyond the grace, a sliding window may lack records that it has accepted.
// - At a key's first record, it withdraws the initial total from a group. Rules.java prevents that.
//
// tables.ts has the cases whose result is a table.
import { execFileSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { Prng } from '../../../src/base/prng.ts'
import { processor, testDriver } from '../../../src/process/process.ts'
import { changesOf, tableCaseOf, tablesOf } from './tables.ts'

const WINDOWS = ['tumbling', 'hopping', 'sliding', 'session'] as const
const JOINS = ['inner', 'left', 'outer'] as const
const KINDS = [
  ...WINDOWS.flatMap((type) => (['updates', 'final'] as const).map((emit) => ({ type, emit }))),
  ...JOINS.map((type) => ({ type, emit: 'updates' as const })),
]
const isJoin = (type: string): type is (typeof JOINS)[number] => JOINS.some((one) => one === type)

function caseOf(seed: number) {
  const prng = new Prng(seed)
  const { type, emit } = KINDS[seed % KINDS.length] as (typeof KINDS)[number]
  const a = 2 + prng.below(15)
  const b = type === 'tumbling' ? a : 1 + prng.below(isJoin(type) ? 15 : a)
  const tick = type === 'session' && emit === 'final' ? 2 : 1
  const graceMs = prng.below(3) * 6 + ((a + 1) % tick)
  const isOrderly = Math.floor(seed / KINDS.length) % 2 === 0
  let time = 1000
  const records = Array.from({ length: 100 }, () => ({
    topic: isJoin(type) && prng.chance(0.5) ? 'right' : 'left',
    key: `k${prng.below(3)}`,
    timestamp:
      (time += prng.below(8)) - (prng.chance(0.4) ? prng.below(isOrderly ? graceMs + 1 : 45) : 0),
  }))
  const timed = records.map((one) => ({ ...one, timestamp: one.timestamp * tick }))
  const bothSides = (timestamp: number) =>
    ['left', 'right'].map((topic) => ({ topic, key: topic, timestamp }))
  const joined = [
    ...timed.flatMap((one) => [...bothSides(one.timestamp), one]),
    ...bothSides(2 * time),
  ]
  return { seed, type, emit, a, b, graceMs, isOrderly, records: isJoin(type) ? joined : timed }
}

function ours({ type, emit, a, b, graceMs, records }: ReturnType<typeof caseOf>): string[][] {
  const app = processor({ name: 'rules' })
  const left = app.from<number>('left')
  const results: string[] = []
  if (isJoin(type)) {
    left
      .join('j', app.from<number>('right'), { type, beforeMs: a, afterMs: b, graceMs })
      .forEach(({ key, value }) => results.push(`${key}=${value.left}+${value.right}`))
  } else {
    const size =
      type === 'session'
        ? { type, gapMs: a }
        : type === 'hopping'
          ? { type, sizeMs: a, everyMs: b }
          : { type, sizeMs: a }
    left
      .window({ ...size, graceMs, emit })
      .count('n')
      .forEach(({ key, window, value }) =>
        results.push(`${key}@${window.start}-${window.end}=${value}`),
      )
  }
  const driver = testDriver(app)
  return records.map(({ topic, key, timestamp }) => {
    driver.send(topic, { key, timestamp, value: timestamp })
    return results.splice(0)
  })
}

const { values } = parseArgs({ options: { cases: { type: 'string', default: '220' } } })
const cases = Array.from({ length: Number(values.cases) }, (_, seed) => caseOf(seed))
const tableCases = cases.map(({ seed }) => tableCaseOf(seed))
const input = [...cases, ...tableCases].map(({ type, a, b, graceMs, emit, records }) =>
  [type, a, b, graceMs, emit, ...records.map((one) => Object.values(one).join())].join(' '),
)
const work = process.env['WORK'] ?? ''
if (work === '') throw new Error('Set WORK to an empty directory, as run.sh does')
const flags = [
  '-XX:TieredStopAtLevel=1',
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=error',
  `-Djava.io.tmpdir=${work}`,
]
const options = { input: input.join('\n'), encoding: 'utf8', maxBuffer: 1 << 30 } as const
const lines = execFileSync('java', [...flags, 'Rules', `${work}/state`], options).split('\n')
const nextResults = (count: number): string[][] =>
  lines.splice(0, count).map((line): string[] => line.match(/\S+/g) ?? [])

/** Returns one line for each record. A join adds one for the records that never found a partner. */
function normalized(type: string, results: string[][]): string[] {
  if (!isJoin(type)) {
    const lastOf = (all: string[]) => new Map(all.map((one) => [one.split('=')[0], one])).values()
    return results.map((all) => [...lastOf(all)].sort().join(' '))
  }
  const pairs = results.map((all) => all.filter((one) => !one.includes('null')))
  const matched = pairs
    .flat()
    .flatMap((one) => [one.replace(/=\d+/, '=null'), one.replace(/\d+$/, 'null')])
  const alone = results.flat().filter((one) => /^k.*null/.test(one) && !matched.includes(one))
  return [...pairs, alone].map((all) => all.sort().join(' '))
}

function isPartOf(part: string, whole = ''): boolean {
  const countsOf = (line: string) =>
    new Map([...line.matchAll(/(\S+)=(\d+)/g)].map(([, window, count]) => [window, Number(count)]))
  return [...countsOf(part)].every(([window, count]) => count <= (countsOf(whole).get(window) ?? 0))
}

let failed = 0
for (const one of cases) {
  const { records, ...rest } = one
  const theirs = normalized(one.type, nextResults(records.length))
  const mine = normalized(one.type, ours(one))
  const at = mine.findIndex((line, index) => line !== theirs[index])
  if (at < 0) continue
  if (
    one.type === 'sliding' &&
    !one.isOrderly &&
    theirs.every((line, index) => isPartOf(line, mine[index]))
  ) {
    console.log(`note  Streams counts less in a sliding window of seed ${one.seed}`)
    continue
  }
  failed++
  const last = records
    .slice(0, at + 1)
    .filter(({ key, topic }) => key !== topic)
    .slice(-14)
  console.log(
    'FAIL ',
    JSON.stringify(rest),
    last.map((r) => `${r.topic[0]}:${r.key}:${r.timestamp}`).join(' '),
  )
  console.log(`      ours: ${mine[at]}\n      Streams: ${theirs[at]}`)
}
for (const one of tableCases) {
  const { records, ...rest } = one
  const theirs = tablesOf(nextResults(records.length))
  const mine = tablesOf(changesOf(one))
  const at = mine.findIndex((line, index) => line !== theirs[index])
  if (at < 0) continue
  failed++
  const last = records.slice(0, at + 1).slice(-14)
  const texts = last.map(({ topic, key, value }) => `${topic[0]}:${key}=${value}`)
  console.log('FAIL ', JSON.stringify(rest), texts.join(' '))
  console.log(`      ours: ${mine[at]}\n      Streams: ${theirs[at]}`)
}
console.log(`${input.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = Number(failed > 0)
