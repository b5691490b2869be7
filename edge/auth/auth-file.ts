// Follows an auth file. It compares the content, because editors, symbolic links and mounted
// secrets replace files in ways that a watch misses. A change counts once two reads agree, so a
// half-written file does not. A broken, empty or missing file leaves the last settings in force.
import { equalBytes } from '../../src/base/bytes.ts'
import { asError, UsageError } from '../../src/base/errors.ts'
import type { Cancel } from '../../src/ports/clock.ts'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import { parseAuthSettings, type LiveGuard } from './settings.ts'

const POLL_MS = 500

/** An auth file. Its functions throw errors that are fit to log. */
export interface AuthFile {
  readonly path: string
  read(): Promise<Uint8Array>
  decode(bytes: Uint8Array): Promise<{ readonly content: unknown }>
}

/** Reloads the guard whenever the file changes. */
export function followAuthFile(file: AuthFile, guard: LiveGuard, log: Telemetry['log']): Cancel {
  const { path } = file
  let seen: { readonly bytes: Uint8Array; isJudged: boolean } | null = null
  let fault: string | null = null
  const check = async (): Promise<void> => {
    const last = seen
    seen = null
    const bytes = await file.read()
    seen = last && equalBytes(last.bytes, bytes) ? last : { bytes, isJudged: false }
    if (seen !== last || seen.isJudged) return
    seen.isJudged = true
    const { content = null } = await file.decode(bytes)
    const settings = parseAuthSettings(path, content)
    if (fault === null && JSON.stringify(settings) === JSON.stringify(guard.settings)) return
    if (content === null) throw new UsageError("It is empty; write 'keys: []' to remove all keys")
    fault = null
    guard.reload(settings)
    log('info', 'auth file reloaded', { path, keys: settings.keys.length })
  }
  const failed = (error: unknown): void => {
    const reason = asError(error).message
    const effect = 'the last settings stay in force, with all their keys'
    if (reason !== fault) log('error', 'cannot reload the auth file', { path, reason, effect })
    fault = reason
  }
  let isClosed = false
  const poll = (): void =>
    void check()
      .catch(failed)
      .then(() => {
        if (!isClosed) cancel = guard.clock.after(POLL_MS, poll)
      })
  let cancel = guard.clock.after(POLL_MS, poll)
  return () => {
    isClosed = true
    cancel()
  }
}
