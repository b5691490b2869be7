// Checks every JavaScript and TypeScript example of the manual against the package's types, as a
// user's strict TypeScript would. An example that needs annotations for this is a `ts` block.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { expect, test } from 'vitest'
import { fencedBlocks, type Block } from '../readme.ts'

const ROOT = join(import.meta.dirname, '../..')
const LANGUAGES = ['js', 'mjs', 'javascript', 'ts', 'typescript']
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

/** The names that the text around a fragment introduces, by page. */
const CONTEXTS: Readonly<Record<string, string>> = {
  'docs/guides/security.md': `
    import { readFileSync } from 'node:fs'
    import { Kafka } from 'kafkajs'
    declare const password: string`,
  'docs/internals/extending.md': `
    declare const broker: import('../../src/broker/broker.ts').Broker
    declare const identity: Parameters<typeof broker.security.guard.access>[0]`,
}

interface Source {
  readonly page: string
  readonly block: Block
}

/** Returns the errors of all sources, as `page:line: text`. */
function typeErrors(sources: readonly Source[]): string[] {
  // The examples lie beside this file, so they find the packages and their relative imports.
  const files = new Map(sources.map((one, at) => [join(import.meta.dirname, `${at}.ts`), one]))
  const { exports } = JSON.parse(read('package.json')) as {
    exports: Record<string, { types?: string }>
  }
  const paths: Record<string, string[]> = {}
  for (const [name, { types }] of Object.entries(exports)) {
    const source = types?.replace('dist/', '').replace('.d.ts', '.ts')
    if (source !== undefined) paths[join('stratalog', name)] = [join(ROOT, source)]
  }
  const options: ts.CompilerOptions = {
    strict: true,
    target: ts.ScriptTarget.ES2024,
    module: ts.ModuleKind.NodeNext,
    moduleDetection: ts.ModuleDetectionKind.Force,
    lib: ['lib.es2024.d.ts', 'lib.esnext.disposable.d.ts', 'lib.dom.d.ts'],
    types: ['node'],
    allowImportingTsExtensions: true,
    noEmit: true,
    paths,
  }
  const host = ts.createCompilerHost(options)
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone
  host.getCurrentDirectory = () => ROOT
  host.readFile = (path) => {
    const source = files.get(path)
    return source ? source.block.text + (CONTEXTS[source.page] ?? '') : ts.sys.readFile(path)
  }
  const program = ts.createProgram([...files.keys()], options, host)
  // The compiler checks only these files, and infers the rest on demand.
  return [...files].flatMap(([path, { page, block }]) => {
    const file = program.getSourceFile(path)
    const found = [
      ...program.getSyntacticDiagnostics(file),
      ...program.getSemanticDiagnostics(file),
    ]
    return found.map(({ start = 0, messageText }) => {
      const line = block.line + 1 + (file?.getLineAndCharacterOfPosition(start).line ?? 0)
      return `${page}:${line}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`
    })
  })
}

test('the examples of the manual have no errors in strict TypeScript', () => {
  const sources = ['README.md', ...globSync('docs/**/*.md', { cwd: ROOT })].flatMap((page) =>
    fencedBlocks(read(page))
      .filter(({ language }) => LANGUAGES.includes(language))
      .map((block) => ({ page, block })),
  )
  expect(sources.length).toBeGreaterThan(20)
  // This one shows that the package's types arrive.
  const text = "import { connect } from 'stratalog/client'\nconnect({ url: 1 })\n"
  const wrong = { page: 'wrong.md', block: { language: 'js', words: [], text, line: 0 } }
  expect(typeErrors([wrong, ...sources])).toEqual([
    expect.stringMatching(/^wrong.md:2: Type 'number' is not assignable/),
  ])
})
