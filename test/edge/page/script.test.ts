// Type-checks and format-checks the page's script. The build skips it because it is a string.
import { join } from 'node:path'
import * as prettier from 'prettier'
import ts from 'typescript'
import { expect, test } from 'vitest'
import { SCRIPT } from '../../../edge/page/tail.ts'

test('SCRIPT has no type errors', () => {
  const options: ts.CompilerOptions = {
    allowJs: true,
    checkJs: true,
    noEmit: true,
    strict: true,
    noImplicitAny: false,
    noUnusedLocals: true,
    target: ts.ScriptTarget.ES2024,
    module: ts.ModuleKind.ESNext,
    moduleDetection: ts.ModuleDetectionKind.Force,
    lib: ['lib.es2024.d.ts', 'lib.dom.d.ts', 'lib.dom.iterable.d.ts', 'lib.dom.asynciterable.d.ts'],
    types: [],
  }
  const name = join(import.meta.dirname, 'page.js')
  const host = ts.createCompilerHost(options)
  const read = host.getSourceFile.bind(host)
  host.getSourceFile = (path, version) =>
    path === name ? ts.createSourceFile(path, SCRIPT, version) : read(path, version)
  const program = ts.createProgram([name], options, host)
  const problems = ts.getPreEmitDiagnostics(program).map((problem) => {
    const line = SCRIPT.slice(0, problem.start ?? 0).split('\n').length
    const text = SCRIPT.split('\n')[line - 1]?.trim() ?? ''
    return `${text}: ${ts.flattenDiagnosticMessageText(problem.messageText, ' ')}`
  })
  expect(problems).toEqual([])
})

test('SCRIPT is formatted like the sources', async () => {
  const options = await prettier.resolveConfig(join(import.meta.dirname, 'page.js'))
  const formatted = await prettier.format(SCRIPT, { ...options, parser: 'babel' })
  expect(`\n${formatted}`).toBe(SCRIPT)
})
