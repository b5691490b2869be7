// Runs test servers as child processes. Picks a free port, waits for the server to listen, and
// cleans up its process and files even if the test run dies first.
import { spawn, type ChildProcess } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { listens } from '../support/ports.ts'

const READY_MS = 30_000

/** A running server process. */
export interface Child {
  stop(): Promise<void>
}

/** A running object store server. */
export interface StoreServer {
  /** The URL of an empty bucket, for `openObjectStore()`. */
  readonly url: string
  /** Credentials, as the provider's environment variables. */
  readonly environment: Readonly<Record<string, string>>
  /** Invalid credentials. Absent if the server does not authenticate. */
  readonly wrongEnvironment?: Readonly<Record<string, string>>
  stop(): Promise<void>
}

/** Starts a server and waits for `port`. A startup error includes the server's last output. */
export async function startChild(
  command: readonly [string, ...string[]],
  options: {
    readonly port: number
    readonly environment?: Readonly<Record<string, string>>
    readonly directory?: string
  },
): Promise<Child> {
  const [program, ...parameters] = command
  const child = spawn(program, parameters, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...options.environment },
    ...(options.directory === undefined ? {} : { cwd: options.directory }),
  })
  let said = ''
  const hear = (chunk: Uint8Array): void => {
    said = (said + String(chunk)).slice(-4000)
  }
  child.stdout.on('data', hear)
  child.stderr.on('data', hear)
  child.once('error', (error) => hear(new TextEncoder().encode(String(error))))
  const killAtExit = (): unknown => child.kill('SIGKILL')
  process.once('exit', killAtExit)
  const stop = async (): Promise<void> => {
    process.removeListener('exit', killAtExit)
    await end(child)
  }
  for (const deadline = Date.now() + READY_MS; ;) {
    if (await listens(options.port)) return { stop }
    if (child.exitCode !== null || child.pid === undefined || Date.now() > deadline) {
      await stop()
      throw new Error(`${program} did not start: ${said}`)
    }
    await sleep(25)
  }
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined) return
  const gone = new Promise((resolve) => child.once('exit', resolve))
  child.kill('SIGTERM')
  const hard = setTimeout(() => child.kill('SIGKILL'), 3_000)
  await gone
  clearTimeout(hard)
}
