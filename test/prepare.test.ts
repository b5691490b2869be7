// Tests npm's prepare script. It must build the package for git installs, and succeed when only the
// package files exist, as in a container image layer.
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, expect, test } from 'vitest'
import { testFolder } from './support/scratch.ts'

const repository = fileURLToPath(new URL('..', import.meta.url))
let folder = ''

beforeEach(() => {
  folder = testFolder()
  const text = fs.readFileSync(join(repository, 'package.json'), 'utf8')
  const { type, scripts } = JSON.parse(text) as { type: string; scripts: Record<string, string> }
  const build = 'node -e "fs.mkdirSync(\'dist\')"'
  const console = 'node -e "fs.mkdirSync(\'console\'); process.exit(1)"'
  const json = { name: 'p', type, scripts: { prepare: scripts['prepare'], build, console } }
  fs.writeFileSync(join(folder, 'package.json'), JSON.stringify(json))
})

const prepare = (from: string): { readonly status: number | null; readonly built: boolean } => {
  const { status } = spawnSync('npm', ['--prefix', folder, 'run', 'prepare'], { cwd: from })
  return { status, built: fs.existsSync(join(folder, 'dist')) }
}

test('npm ci succeeds where there are only the package files', () => {
  expect(prepare(folder)).toEqual({ status: 0, built: false })
  expect(prepare(tmpdir())).toEqual({ status: 0, built: false })
})

test('npm ci from another directory builds only with the development dependencies', () => {
  fs.cpSync(join(repository, 'infra/prepare.js'), join(folder, 'infra/prepare.js'))
  expect(prepare(tmpdir())).toEqual({ status: 0, built: false })
  fs.mkdirSync(join(folder, 'node_modules/typescript'), { recursive: true })
  expect(fs.readdirSync(folder)).not.toContain('console')
  expect(prepare(folder)).toEqual({ status: 0, built: false })
  expect(fs.readdirSync(folder)).toContain('console')
  expect(prepare(tmpdir())).toEqual({ status: 0, built: true })
})
