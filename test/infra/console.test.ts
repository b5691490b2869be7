// Tests when the console's bundle is built, on a console of one file.
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { buildConsole, BUNDLE } from '../../infra/console/build.ts'
import { newFolder } from '../support/folders.ts'

const repository = join(import.meta.dirname, '../..')
let root = ''

function put(path: string, text: string): void {
  fs.mkdirSync(dirname(join(root, path)), { recursive: true })
  fs.writeFileSync(join(root, path), text)
}
const bundle = (): string => fs.readFileSync(join(root, BUNDLE), 'utf8')

beforeEach(() => {
  root = fs.realpathSync(newFolder('console'))
  for (const path of ['bin/stratalog', 'infra/console/build.ts', 'deno.json']) {
    fs.cpSync(join(repository, path), join(root, path))
  }
  fs.symlinkSync(join(repository, 'node_modules'), join(root, 'node_modules'))
  fs.mkdirSync(join(root, 'edge/page'), { recursive: true })
  put('package.json', '{"type":"module"}')
  put('src/cli/main.ts', "console.log('started')")
  put('src/word.ts', "export const word = 'first'")
  put('edge/console/main.tsx', "import { word } from '../../src/word.ts'\nalert(word)")
})
afterEach(() => fs.rmSync(root, { recursive: true }))

function start(runtime: string): { stdout: string; stderr: string } {
  const env = { PATH: `${dirname(process.execPath)}:/usr/bin:/bin`, STRATALOG_RUNTIME: runtime }
  const options = { env: { ...env, HOME: root }, encoding: 'utf8' } as const
  const { stdout, stderr } = spawnSync(join(root, 'bin/stratalog'), ['start'], options)
  return { stdout, stderr }
}

test('buildConsole() builds again only after an input has changed', async () => {
  expect([await buildConsole(root), await buildConsole(root)]).toEqual([true, false])
  put('src/word.ts', "export const word = 'second</script><!--'")
  expect(await buildConsole(root)).toBe(true)
  expect(bundle()).toContain('second')
  expect(bundle()).not.toMatch(/<\/script|<!--/)
  put('edge/console/new.css', '/* A comment. */\n.new {\n  top: 0;\n}\n')
  expect([await buildConsole(root), await buildConsole(root)]).toEqual([true, false])
  expect(bundle()).toContain('.new{top: 0;}')
})

test.each(['node', 'deno', 'bun'])('a start on %s replaces a stale bundle', (runtime) => {
  put(BUNDLE, 'stale')
  fs.utimesSync(join(root, BUNDLE), 0, 0)
  expect(start(runtime)).toEqual({ stdout: 'started\n', stderr: '' })
  expect(bundle()).toContain('first')
})

test('a start without the development dependencies says so, and goes on', () => {
  fs.unlinkSync(join(root, 'node_modules'))
  expect(start('node')).toEqual({ stdout: 'started\n', stderr: expect.stringContaining('npm ci') })
})
