// Checks that the manual refers to files, headings and log messages that exist.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { isProduction } from '../tidy/layers.ts'
import { readTree } from '../tidy/tree.ts'

const root = new URL('../..', import.meta.url).pathname
const files = readTree(root)
const pages = new Map(
  files.filter(({ path }) => path.endsWith('.md')).map(({ path, text }) => [path, text]),
)

const captures = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, capture = '']) => capture)

const anchorsOf = (path: string): string[] =>
  captures(pages.get(path) ?? '', /^#+ (.+)$/gm).map((heading) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )

function resolves(link: string): boolean {
  const [target = '', anchor] = link.split('#')
  return anchor === undefined ? existsSync(root + target) : anchorsOf(target).includes(anchor)
}

test('messages, comments, alerts and scripts name existing pages and headings', () => {
  const pattern = String.raw`(?<![\w.]/)\bdocs/[\w/-]+\.md(#[\w-]+)?`
  const paths = [':!*.md', ':!test/golden']
  const found = execFileSync('git', ['grep', '-ohIP', pattern, '--', ...paths], { cwd: root })
  const links = String(found).trim().split('\n')
  expect(links.length).toBeGreaterThan(80)
  expect(links.filter((link) => !resolves(link))).toEqual([])
})

test('the index leads to every page, directly or through one other', () => {
  const linked = (page: string): string[] =>
    captures(pages.get(page) ?? '', /\]\(([^)#]+)/g).map((file) => join(dirname(page), file))
  const reached = linked('docs/README.md').flatMap((page) => [page, ...linked(page)])
  const manual = [...pages.keys()].filter((page) => /^docs\/.+\//.test(page))
  expect(manual.filter((page) => !reached.includes(page))).toEqual([])
})

describe.each([...pages])('%s', (page, text) => {
  test('links to existing files and headings', () => {
    const links = captures(text, /\]\((?!http)([^)]+)\)/g)
    const targets = links.map((link) => (link[0] === '#' ? page + link : join(dirname(page), link)))
    expect(targets.filter((link) => !resolves(link))).toEqual([])
  })

  test('names existing source paths', () => {
    const paths = captures(text, /`((?:src|edge|adapters|infra|test)\/[\w./-]*)`/g)
    expect(paths.filter((path) => !existsSync(root + path))).toEqual([])
  })
})

describe('the table of warnings in docs/guides/operations.md', () => {
  const source = files
    .flatMap(({ path, text }) => (isProduction(path) ? [text] : []))
    .join('\n')
    // The coordinator runtime puts its service's name before each event.
    .replaceAll(/`\$\{name\}(\.[\w.-]+)`/g, "'group$1'")
  const [, table = ''] =
    pages.get('docs/guides/operations.md')?.split('## Warnings and errors') ?? []
  const documented = captures(table, /^\|([^|]+)\|/gm).flatMap((cell) => captures(cell, /`(.+?)`/g))

  test('has every literal warning and error', () => {
    const logged = captures(source, /(?:log\('(?:warn|error)',|failing:) '([^']+)'/g)
    expect(logged.length).toBeGreaterThan(20)
    expect(logged.filter((message) => !documented.includes(message))).toEqual([])
  })

  test('has no message that the source lacks', () => {
    expect(documented.filter((message) => !source.includes(`'${message}'`))).toEqual([])
  })
})
