// Checks that the generated pages are current, and that they omit no setting or metric.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { REFERENCE, referencePage } from '../../infra/codegen/reference.ts'
import { BROKER_SETTINGS } from '../../src/config/broker-settings.ts'
import { GROUP_SETTINGS } from '../../src/config/resources/group-settings.ts'
import { TOPIC_SETTINGS } from '../../src/config/topic-settings.ts'
import { readTree } from '../tidy/tree.ts'

const root = new URL('../..', import.meta.url).pathname
const read = (path: string): string => readFileSync(root + path, 'utf8')

test.each(Object.keys(REFERENCE))('%s is current', { timeout: 120_000 }, async (path) => {
  expect(read(path), "Run 'npm run docs'").toBe(await referencePage(path))
})

test('the reference names every setting', () => {
  const page = read('docs/reference/settings.md')
  const names = [...BROKER_SETTINGS, ...TOPIC_SETTINGS, ...GROUP_SETTINGS].map(({ name }) => name)
  expect(names.filter((name) => !page.includes(`\`${name}\``))).toEqual([])
})

test('the manual names exactly the metrics that exist, and lists each once', () => {
  const pattern = /\b(?:stratalog|process)_[a-z0-9_]*[a-z0-9]\b/g
  const files = readTree(root)
  const registered = files
    .filter(({ path }) => /^(src|edge)\//.test(path))
    .flatMap(({ text }) => text.match(/(?<=')(?:stratalog|process)_\w+(?=')/g) ?? [])
  const listed = read('docs/reference/metrics.md').match(/(?<=^- `)\w+/gm) ?? []
  expect(listed.toSorted()).toEqual([...new Set(registered)].sort())
  const named = files
    .filter(({ path }) => path.startsWith('docs/'))
    .flatMap(({ text }) => text.match(pattern) ?? [])
  expect(named.filter((name) => !registered.includes(name))).toEqual([])
})
