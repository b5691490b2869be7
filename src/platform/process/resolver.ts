// Shortens Node's start. For each import, its resolver examines the file, its real path and its
// package, which takes a third of the time that a broker needs to load. Our own files name each
// other exactly, so they need none of that.
import * as module from 'node:module'
import { saveCompiledCode } from './compile-cache.ts'
import { RUNTIME } from './runtime.ts'

const ROOT = new URL('../../../', import.meta.url).href
/** A clone runs the sources, and a package their compiled form. */
const [EXTENSION, FORMAT] = import.meta.url.endsWith('.ts')
  ? ['.ts', 'module-typescript']
  : ['.js', 'module']

/** Takes over the imports of this thread from now on. Does nothing on Deno and Bun. */
export function resolveOwnImports(): void {
  if (RUNTIME !== 'node') return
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
