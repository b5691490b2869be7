// Runs a few seeds of the whole product, and tests the checker that its features share.
// PRODUCT_SEEDS=1,2,3 runs other seeds, and `npm run soak -- --kind product` fresh ones.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { PRODUCT_MUTANTS } from '../../mutants/product.ts'
import { Book, type Write } from './book.ts'
import { simulateProduct } from './simulation.ts'

const SEEDS = process.env['PRODUCT_SEEDS']?.split(',').map(Number) ?? [5, 6, 7, 8, 13, 28]
const TIMEOUT_MS = 300_000
/** Each feature has checked something, and has met the states that it is there for. */
const EXPECTED = [
  ...['checked transactional records', 'checked JSON records', 'checked gateway records'],
  ...['checked overwrites', 'checked elements', 'checked table operations', 'checked commits'],
  ...['checked jobs', 'checked rows', 'checked settings', 'checked archived records'],
  ...['record in the intake', 'key in the intake', 'failed job', 'dead job', 'evicted segment'],
  ...['aborts by hand', 'reuses sequence', 'stalls request', 'loses response'],
  ...['schema', 'strike', 'restore'],
]

test('The whole product keeps its promises', { timeout: SEEDS.length * TIMEOUT_MS }, async () => {
  const seen = new Set<string>()
  for (const seed of SEEDS) {
    const { violation, counts } = await simulateProduct(seed)
    expect(violation, `npm run soak -- --kind product --replay ${seed}`).toBeNull()
    for (const [event, count] of Object.entries(counts)) if (count > 0) seen.add(event)
  }
  if (!('PRODUCT_SEEDS' in process.env))
    expect(EXPECTED.filter((one) => !seen.has(one))).toEqual([])
})

test('A seed gives the same trace twice', { timeout: TIMEOUT_MS }, async () => {
  expect(await simulateProduct(6)).toEqual(await simulateProduct(6))
})

test.each<[Write['fate'], string, string[]]>([
  ['promised', 'w0.0 w0.1', []],
  ['promised', 'w0.0', ['Lost write']],
  ['promised', 'w0.0 w0.1 w0.1', ['Repeated write']],
  ['promised', 'w0.0 w0.1 other', ['Foreign write']],
  ['unknown', 'w0.1', ['Torn write']],
  ['partial', 'w0.1', []],
  ['refused', 'w0.1', ['Refused write']],
])('Book.problems() judges a write that is %s and has left %s', (fate, found, kinds) => {
  const book = new Book('topic', () => 0)
  book.begin(2, fate)
  expect([...book.problems(found.split(' '))].map((text) => text.split(':')[0])).toEqual(kinds)
})

test('Every product mutant still matches the source', () => {
  const outdated = Object.entries(PRODUCT_MUTANTS).filter(
    ([, { edits }]) =>
      edits.length === 0 ||
      edits.some(({ file, find }) => readFileSync(file, 'utf8').split(find).length !== 2),
  )
  expect(outdated.map(([name]) => name)).toEqual([])
})
