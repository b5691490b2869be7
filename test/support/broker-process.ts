// Runs a broker as a child process, for tests that need signals, limits or another runtime.
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { LAUNCHER } from './launcher.ts'

const START_MS = 60_000

/** A running broker process. */
export interface BrokerProcess {
  readonly bootstrap: string
  readonly http: string
  readonly child: ChildProcess
  /** Returns the standard error output so far. */
  said(): string
  /** Sends the signal; resolves with the exit code, or null, once the process has ended. */
  end(signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null>
}

/** Starts a broker on free ports. Rejects with its output if it exits instead. */
export function startProcess(
  dataDir: string,
  options: {
    files?: number | null
    flags?: readonly string[]
    program?: string
    env?: object
  } = {},
): Promise<BrokerProcess> {
  const { files = null, flags = [], program = LAUNCHER } = options
  const words = ['start', '--data-dir', dataDir, '--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0']
  const limit = files === null ? '' : `ulimit -n ${String(files)} && `
  const command = ['-c', `${limit}exec "$0" "$@"`, program, ...words, ...flags]
  const env = { ...process.env, ...options.env }
  const child = spawn('bash', command, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  let out = ''
  let err = ''
  child.stderr.on('data', (chunk: Uint8Array) => (err += String(chunk)))
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve))
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      child.kill('SIGKILL')
      reject(new Error(`no ready line in time: ${out}${err}`))
    }, START_MS)
    void ended.then((code) => {
      clearTimeout(timer)
      reject(new Error(`the broker ended with ${String(code)}: ${err}`))
    })
    child.stdout.on('data', (chunk: Uint8Array) => {
      out += String(chunk)
      const line = /^ready kafka=(\S+) http=(\S+)$/m.exec(out)
      if (line?.[1] === undefined || line[2] === undefined) return
      clearTimeout(timer)
      const end = (signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> => {
        child.kill(signal)
        return ended
      }
      resolve({ bootstrap: line[1], http: line[2], child, said: () => err, end })
    })
  })
}
