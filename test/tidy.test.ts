// Checks the repository's layers, import cycles, widths and banned words. Each rule also runs on a
// synthetic violation to prove that it can fail.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import {
  cycleProblems,
  layerProblems,
  globalProblems,
  isProduction,
  operatorProblems,
  replicationProblems,
} from './tidy/layers.ts'
import { messageProblems } from './tidy/messages.ts'
import { loopProblems } from './tidy/loops.ts'
import { serviceProblems } from './tidy/services.ts'
import {
  headerProblems,
  pageProblems,
  shapeProblems,
  widthProblems,
  wordProblems,
} from './tidy/text.ts'
import { parse, readTree, sourceFile, type Parsed } from './tidy/tree.ts'

const files = readTree(new URL('..', import.meta.url).pathname)
const parsed = files.filter((file) => /\.tsx?$/.test(file.path)).map(parse)
const planted = (path: string, text: string): Parsed[] => [parse(sourceFile(path, text))]

describe('the tree', () => {
  test('was found', () => {
    expect(parsed.length).toBeGreaterThan(15)
  })

  test('imports only downwards, and packages only where they belong', () => {
    expect(layerProblems(parsed)).toEqual([])
  })

  test('imports each package that it depends on', () => {
    const text = readFileSync(new URL('../package.json', import.meta.url), 'utf8')
    const { dependencies } = JSON.parse(text) as { dependencies: Record<string, string> }
    const production = parsed.filter(({ file }) => isProduction(file.path))
    const imported = production.flatMap(({ imports }) => imports.map(({ specifier }) => specifier))
    const unused = Object.keys(dependencies).filter(
      (name) => !imported.some((from) => from === name || from.startsWith(`${name}/`)),
    )
    expect(unused).toEqual([])
  })

  test('reaches leaders through Partition, and the replication core through Frozen', () => {
    expect(replicationProblems(parsed)).toEqual([])
  })

  test('keeps the command line out of the operator', () => {
    expect(operatorProblems(parsed)).toEqual([])
    const text = ['cli/a.ts', 'services/b/commands/c.ts', 'manage/d.ts']
      .map((path) => `import '../../src/${path}'`)
      .join('\n')
    expect(operatorProblems(planted('infra/operator/a.ts', text))).toHaveLength(2)
  })

  test('gives all services one shape', () => {
    expect(serviceProblems(parsed)).toEqual([])
  })

  test('has no import cycles', () => {
    expect(cycleProblems(parsed)).toEqual([])
  })

  test('touches clocks, timers, randomness and the process only at the edges', () => {
    expect(globalProblems(parsed)).toEqual([])
  })

  test('has lines of bounded width', () => {
    expect(widthProblems(files)).toEqual([])
  })

  test('opens each file with a comment', () => {
    expect(headerProblems(files)).toEqual([])
  })

  test('documents exports and keeps to the style', () => {
    expect(shapeProblems(parsed)).toEqual([])
  })

  test('reads the pages of a listing in one place', () => {
    expect(pageProblems(parsed)).toEqual([])
    const text = 'store.list(options); to.list({ prefix }); x = { list: (one) => store.list(one) }'
    expect(pageProblems(planted('edge/a.ts', text))).toHaveLength(2)
  })

  test('decides by the text of a message only at the boundaries', () => {
    expect(messageProblems(parsed)).toEqual([])
  })

  test('repeats background work only in the one loop', () => {
    expect(loopProblems(parsed)).toEqual([])
    const inClass = (method: string): string[] =>
      loopProblems(planted('src/log/a.ts', `class A { ${method} }`))
    expect(inClass('go() { clock.after(1, () => work().finally(() => this.go())) }')).toHaveLength(
      1,
    )
    expect(inClass('async go() { await work(); clock.after(1, () => this.go()) }')).toHaveLength(1)
    expect(inClass('tick() { clock.after(1, () => this.tick()) }')).toEqual([])
  })

  test('holds no banned words', () => {
    expect(wordProblems(files)).toEqual([])
  })
})

describe('layerProblems()', () => {
  const problem = (path: string, text: string): string =>
    layerProblems(planted(path, text)).join('\n')

  test('refuses an import from a higher layer, a type import too', () => {
    expect(problem('src/log/a.ts', "import type { B } from '../broker/b.ts'")).toContain('layer 3')
  })

  test('refuses an import from another folder of the same layer', () => {
    expect(problem('src/raft/a.ts', "import { b } from '../wire/b.ts'")).toContain('layer 2')
  })

  test('refuses an upward dynamic import or export-from', () => {
    expect(problem('src/base/a.ts', "const b = await import('../log/b.ts')")).toContain('layer 0')
    expect(problem('src/base/a.ts', "export { b } from '../log/b.ts'")).toContain('layer 0')
  })

  test('refuses node:* and platform in pure code, and allows node:* in platform', () => {
    expect(problem('src/log/a.ts', "import { open } from 'node:fs'")).toContain('port')
    expect(problem('src/log/a.ts', "import { d } from '../platform/disk.ts'")).toContain('port')
    expect(problem('src/platform/a.ts', "import { open } from 'node:fs'")).toBe('')
  })

  test('refuses a misplaced or unlisted package', () => {
    expect(problem('src/log/a.ts', "import { z } from 'zod'")).toContain('only in')
    expect(problem('src/config/a.ts', "import x from 'left-pad'")).toContain('not in the table')
  })

  test('refuses a folder without a layer and an import without its ending', () => {
    expect(problem('src/utils/a.ts', '')).toContain('not in the layer table')
    expect(problem('src/log/a.ts', "import { b } from './b'")).toContain('.ts ending')
  })

  test('isolates the client', () => {
    expect(problem('src/client/a.ts', "import { b } from '../base/b.ts'")).toContain('only itself')
    expect(problem('edge/a.ts', "import { b } from '../src/client/b.ts'")).toContain('src/client')
    expect(problem('src/client/a.ts', "import { b } from './b.ts'")).toBe('')
  })

  test('holds each side of a service to the rules of its part', () => {
    const at = (side: string, text: string): string => problem(`src/services/a/${side}/b.ts`, text)
    expect(at('core', "import { c } from '../broker/c.ts'")).toContain('layer 6')
    expect(at('core', "import { c } from '../../d/core/c.ts'")).toContain('layer 6')
    expect(at('routes', "import { c } from '../broker/c.ts'")).toContain('may import only')
    expect(at('broker', "import { c } from '../core/c.ts'")).toBe('')
    expect(at('utils', '')).toContain('not in the layer table')
  })

  test('accepts imports downwards and within', () => {
    expect(
      problem('src/log/a.ts', "import { b } from '../base/b.ts'\nimport { c } from './c.ts'"),
    ).toBe('')
  })
})

describe('replicationProblems()', () => {
  test('refuses Leader outside its folder', () => {
    const text = "import type { Leader } from '../replication/leader.ts'"
    expect(replicationProblems(planted('src/broker/a.ts', text)).join()).toContain('use Partition')
  })

  test('refuses writable state outside the core', () => {
    const text = "import type { Core } from './core/state.ts'\nlet a: Core\nlet b: Frozen<Core>"
    const problems = replicationProblems(planted('src/replication/a.ts', text))
    expect(problems).toEqual([expect.stringContaining('a.ts:2')])
  })
})

describe('serviceProblems()', () => {
  test('refuses a service that lacks a part, has another one, or is not listed', () => {
    const paths = ['src/services/a/utils/b.ts', 'src/services/a/routes/c.ts']
    const problems = serviceProblems(paths.flatMap((path) => planted(path, '')))
    expect(problems).toContain('src/services/a lacks declaration.ts')
    expect(problems).toContain('src/services/a/utils is no part of a service')
    expect(problems).toContain('edge/gateway.ts does not list src/services/a/routes/')
  })

  test('lets the broker import only the ports of a service', () => {
    const importing = (part: string): string[] =>
      serviceProblems(planted('src/broker/a.ts', `import { b } from '../services/a/${part}/b.ts'`))
    expect(importing('core')).toEqual([expect.stringContaining('src/broker/a.ts:1')])
    expect(importing('ports')).toEqual([])
  })
})

describe('cycleProblems()', () => {
  test('finds a cycle that only types make', () => {
    const a = parse(sourceFile('src/log/a.ts', "import type { B } from './b.ts'"))
    const b = parse(sourceFile('src/log/b.ts', "import { a } from './a.ts'"))
    expect(cycleProblems([a, b]).join()).toContain('src/log/a.ts → src/log/b.ts → src/log/a.ts')
  })
})

describe('globalProblems()', () => {
  const problem = (path: string, text: string): string =>
    globalProblems(planted(path, text)).join('\n')

  test.each([
    'Date.now()',
    'new Date()',
    'performance.now()',
    'setTimeout(f, 1)',
    'setInterval(f, 1)',
    'setImmediate(f)',
    'queueMicrotask(f)',
    'process.exit()',
    'Deno.exit()',
    'Bun.gc()',
    'Buffer.from([1])',
    'globalThis.process',
    'Math.random()',
  ])('refuses %s in pure code', (use) => {
    expect(problem('src/log/a.ts', `export const x = ${use}`)).toContain('src/log/a.ts:1')
    expect(problem('src/platform/a.ts', `export const x = ${use}`)).toBe('')
  })

  test('allows the client only its listed globals', () => {
    expect(problem('src/client/a.ts', 'fetch(crypto.x, setTimeout)')).toBe('')
    expect(problem('src/client/a.ts', 'process.exit()')).toContain('banned in src/client')
    expect(problem('edge/a.ts', 'fetch(url)')).toContain('banned in edge')
  })

  test('accepts the same words as properties, comments and names of the file itself', () => {
    expect(problem('src/log/a.ts', 'x.process; y = { process: 1 } // setTimeout')).toBe('')
    expect(problem('src/log/a.ts', 'function f(process: Step) { return process.id }')).toBe('')
  })
})

describe('messageProblems()', () => {
  const problems = (text: string, allowed: string[] = []): string[] =>
    messageProblems(planted('src/log/a.ts', text), { 'src/log/a.ts': allowed })

  test.each([
    "error.message.includes('old')",
    "String(error).startsWith('Cannot')",
    '/old/.test(asError(error).message)',
    "response.errorMessage === 'old'",
    'message !== REFUSAL.message',
    "const why = error.message.replace(/^a/, ''); if (why === 'old') stop()",
    'const text = `${code} ${cause.message}`; words.some((word) => text.includes(word))',
    'switch (problem.detail) {}',
  ])('refuses %s', (text) => {
    expect(problems(`function f() { ${text} }`)).toEqual([expect.stringContaining('a.ts:1')])
  })

  test('accepts codes, rewording, and the comparison of two messages', () => {
    const text = "a.code === OLD; a.message.replace(/a/, ''); a.message === last; message === ''"
    expect(problems(text)).toEqual([])
  })

  test('accepts a match only in the listed function, which must have one', () => {
    const text = "const isOld = (message) => message.includes('old')\nconst isNew = () => true"
    expect(problems(text, ['isOld'])).toEqual([])
    expect(problems(text, ['isNew'])).toHaveLength(2)
  })
})

describe('the text rules', () => {
  const at = (path: string, text: string): ReturnType<typeof sourceFile>[] => [
    sourceFile(path, text),
  ]

  test('refuse wide lines', () => {
    expect(widthProblems(at('src/log/a.ts', 'x'.repeat(101))).join()).toContain('101 columns')
  })

  test('refuse a file without an opening comment', () => {
    expect(headerProblems(at('src/log/a.ts', 'export const a = 1\n'))).toHaveLength(1)
    expect(headerProblems(at('src/log/a.ts', '// One.\n// Two.\n'))).toHaveLength(0)
  })

  test.each([
    '// TODO later',
    '// @ts-ignore',
    "open('/tmp/x')",
    '// eslint-disable-next-line no-eval',
    '// oxlint-disable',
    '<<<<<<< HEAD',
  ])('refuse %s', (line) => {
    expect(wordProblems(at('src/log/a.ts', line))).toHaveLength(1)
  })

  test.each([
    'export default 1',
    '/** Why. */ export default function f() {}',
    'let x: any',
    'a!.b',
    'class A extends B {}',
    'export const x = 1',
  ])('refuse the shape %s', (text) => {
    expect(shapeProblems(planted('src/log/a.ts', text))).toHaveLength(1)
  })

  test('accept errors that extend and exports with a doc', () => {
    const text = '/** Why. */\nexport class AError extends Error {}\n'
    expect(shapeProblems(planted('src/log/a.ts', text))).toEqual([])
  })
})
