// Runs `stratalog` as a child process and reports when it is ready and how it ends. A broker child
// is tied to this process by its standard input. See lifeline.ts.
import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/** The built files are one folder deeper than the sources. */
const ROOT = import.meta.url.endsWith('.ts') ? '../../../' : '../../../../'
const LAUNCHER = fileURLToPath(new URL(`${ROOT}bin/stratalog`, import.meta.url))

/** A started child. */
export interface Child {
  readonly process: ChildProcess
  /** Resolves with true at the `ready` line, or with false if the child ends before it. */
  readonly ready: Promise<boolean>
  /** Resolves with the exit code, or with the name of the signal or error that ended it. */
  readonly ended: Promise<number | string>
  /** Asks a child that was started with `--supervised` to stop cleanly. */
  stop(): void
}

/** Starts a child. `log` is the file descriptor for its standard error. */
export function startChild(args: readonly string[], log: number | 'inherit' = 'inherit'): Child {
  const child = spawn(LAUNCHER, args, { stdio: ['pipe', 'pipe', log] })
  const ended = new Promise<number | string>((resolve) => {
    child.on('error', (error) => resolve(error.message))
    child.on('exit', (code, signal) => resolve(code ?? String(signal)))
  })
  const ready = new Promise<boolean>((resolve) => {
    // The `ready` line is the only output.
    child.stdout?.on('data', () => resolve(true))
    void ended.then(() => resolve(false))
  })
  // A write fails if the child has already ended, which `ended` reports.
  child.stdin?.on('error', () => undefined)
  return { process: child, ready, ended, stop: () => void child.stdin?.write('stop\n') }
}
