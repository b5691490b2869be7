// Collects the project's own files for a release. Types are replaced by spaces instead of being
// compiled away, so a stack trace has the lines and columns of the source.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { join, relative } from 'node:path'
import { BUNDLE } from '../console/build.ts'
import type { Entry } from './tar.ts'

const SOURCE_FOLDERS = ['src', 'adapters', 'edge']
const COPIED_FOLDERS = ['docs', 'infra/systemd', 'infra/monitoring']
/** Other files in those folders could be an operator's keys or passwords. */
const COPIED_KINDS = /\.(md|png|svg|service|timer|conf|yaml|json)$/
const COPIED_FILES = [
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'LICENSE',
  'README.md',
  'SECURITY.md',
  'adapters/README.md',
  'bin/stratalog',
  'deno.json',
  'package.json',
]
const RELATIVE_IMPORT = /(\b(?:from|import)[\s(]+'\.\.?\/[^']+)\.ts'/g

/** Lists the regular files below `root`/`folder`, relative to `root`. Hidden files are left out. */
export function listFiles(root: string, folder: string): string[] {
  if (!existsSync(join(root, folder))) return []
  return readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => relative(root, join(file.parentPath, file.name)))
    .filter((path) => !path.includes('/.'))
    .sort()
}

/** Reads a file as an entry with the same path. */
export function readEntry(root: string, path: string): Entry {
  const file = join(root, path)
  return { path, bytes: readFileSync(file), executable: (statSync(file).mode & 0o100) !== 0 }
}

/** Converts a module to JavaScript that imports JavaScript. */
export function toJavaScript(source: string): string {
  return stripTypeScriptTypes(source).replace(RELATIVE_IMPORT, "$1.js'")
}

/** Returns the program in the layout of the npm package, with documentation and service files. */
export function projectEntries(root: string): Entry[] {
  const modules = SOURCE_FOLDERS.flatMap((folder) => listFiles(root, folder))
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.d.ts'))
    .filter((path) => !path.startsWith('edge/console/'))
    .map((path) => ({
      path: `dist/${path.replace(/\.ts$/, '.js')}`,
      bytes: Buffer.from(toJavaScript(readFileSync(join(root, path), 'utf8'))),
    }))
  const found = COPIED_FOLDERS.flatMap((folder) => listFiles(root, folder))
  const copied = [...COPIED_FILES, ...found.filter((path) => COPIED_KINDS.test(path))]
  const bundle = { ...readEntry(root, BUNDLE), path: `dist/${BUNDLE}` }
  return [...modules, bundle, ...copied.map((path) => readEntry(root, path))]
}
