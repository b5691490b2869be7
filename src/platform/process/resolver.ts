// Shortens Node's start. For each import, its resolver examines the file, its real path and its
// package, which takes a third of the time that a broker needs to load. Our own files name each
// other exactly, so they need none of that. This file imports nothing of ours.
import * as module from 'node:module'

const IS_NODE = !('Deno' in globalThis || 'Bun' in globalThis)
const ROOT = new URL('../../../', import.meta.url).href
/** A clone runs the sources, and a package their compiled form. */
const [EXTENSION, FORMAT] = import.meta.url.endsWith('.ts')
  ? ['.ts', 'module-typescript']
  : ['.js', 'module']

/** The imports of one feature end within this time. */
const SAVE_MS = 200

let saving: ReturnType<typeof setTimeout> | null = null

/**
 * Writes this thread's compile cache soon. Node writes it only at a clean exit, so a broker that
 * has always been killed would take twice as long to start again.
 */
export function saveCompiledCode(): void {
  if (!IS_NODE) return
  saving ??= setTimeout(() => {
    saving = null
    ;(module as { flushCompileCache?: () => void }).flushCompileCache?.()
  }, SAVE_MS).unref()
}

/** Takes over the imports of this thread from now on. Does nothing on Deno, Bun and Node 22. */
export function resolveOwnImports(): void {
  if (!IS_NODE || parseInt(process.versions.node) < 24) return
  module.registerHooks({
    resolve(specifier, context, next) {
      const { parentURL = '' } = context
      const isOwn =
        specifier.startsWith('.') && specifier.endsWith(EXTENSION) && parentURL.startsWith(ROOT)
      if (!isOwn) return next(specifier, context)
      saveCompiledCode()
      return { url: new URL(specifier, parentURL).href, format: FORMAT, shortCircuit: true }
    },
  })
}
