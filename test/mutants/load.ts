// Loads a module with deliberate bugs, to check that a test detects them. The loader edits the
// source text while it bundles the module in memory, so it writes no files. The bundle has its own
// copy of every source file. Its classes therefore fail `instanceof` checks against the originals.
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { compileFunction } from 'node:vm'
import { rolldown } from 'rolldown'

const ROOT = resolve(import.meta.dirname, '../..')

/** One replacement in a source file. */
export interface Edit {
  /** Path relative to the repository root. */
  readonly file: string
  /** Literal text that must occur exactly once in the file. */
  readonly find: string
  readonly replace: string
}

/** The edits that introduce one bug. They are applied in order. */
export type Mutant = readonly Edit[]

/**
 * Returns the exports of `entry`, a path relative to the repository root, with `mutant` applied.
 * Throws if a pattern does not match exactly once or if `entry` does not import an edited file.
 * `packages` stand in for the installed ones of their names.
 */
export async function loadMutant<Module>(
  entry: string,
  mutant: Mutant,
  packages: Readonly<Record<string, unknown>> = {},
): Promise<Module> {
  const unapplied = new Set(mutant)
  const transform = (source: string, path: string): string => {
    const edits = mutant.filter(({ file }) => resolve(ROOT, file) === path)
    for (const edit of edits) unapplied.delete(edit)
    // CommonJS has no top-level await, so the loader waits instead.
    return edits.reduce(applyEdit, source).replace(/^await (.*)$/m, '__pending.push($1)')
  }
  const build = await rolldown({
    input: resolve(ROOT, entry),
    platform: 'node',
    // Packages may load files relative to their own location.
    external: /^[^./]/,
    // The removal of dead code, here and in the minifier, would double the time.
    treeshake: false,
    plugins: [{ name: 'mutant', transform }],
  })
  const { output } = await build
    .generate({ format: 'cjs', strict: true, codeSplitting: false, minify: false })
    .finally(() => build.close())
  const [missed] = unapplied
  if (missed !== undefined) {
    throw new Error(`Cannot mutate ${missed.file}: ${entry} does not import it`)
  }
  const exports = {}
  const pending: Promise<unknown>[] = []
  const run = compileFunction(output[0].code, ['exports', 'require', '__filename', '__pending'], {
    filename: 'mutant.cjs',
  })
  const installed = createRequire(import.meta.url)
  Reflect.apply(run, undefined, [
    exports,
    (name: string): unknown => packages[name] ?? installed(name),
    resolve(ROOT, entry),
    pending,
  ])
  await Promise.all(pending)
  return exports as Module
}

function applyEdit(source: string, { file, find, replace }: Edit): string {
  const parts = source.split(find)
  const matches = parts.length - 1
  if (matches !== 1) {
    throw new Error(`Cannot mutate ${file}: "${find}" matches ${matches} times. Update the mutant.`)
  }
  return parts.join(replace)
}
