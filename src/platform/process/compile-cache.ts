// Saves Node's compile cache while the process runs. Node itself writes it only at a clean exit, so
// a broker that has always been killed would take twice as long to start again.
import * as module from 'node:module'
import { RUNTIME } from './runtime.ts'

/** The imports of one feature end within this time. */
const SAVE_MS = 200

let saving: ReturnType<typeof setTimeout> | null = null

/** Writes this thread's cache soon. Deno and Bun have their own caches. */
export function saveCompiledCode(): void {
  if (RUNTIME !== 'node') return
  saving ??= setTimeout(() => {
    saving = null
    ;(module as { flushCompileCache?: () => void }).flushCompileCache?.()
  }, SAVE_MS).unref()
}
