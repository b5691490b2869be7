// A real Redis for the tests of this lane, on a free port and with nothing on any disk.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { freePort } from '../../support/ports.ts'

/** A running Redis server. */
export interface RedisServer {
  readonly port: number
  /** Runs redis-cli and returns its output. */
  cli(...args: readonly string[]): string
  /** `SIGSTOP` makes the server hang with its port open. */
  kill(signal: 'SIGSTOP' | 'SIGCONT'): void
  stop(): Promise<void>
}

/** Starts redis-server with extra `flags`. */
export async function startRedis(flags: readonly string[] = []): Promise<RedisServer> {
  const port = await freePort()
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no']
  const child = spawn('redis-server', [...args, ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(child, 'exit')
  let output = ''
  await new Promise<void>((resolve, reject) => {
    child.stdout.on('data', (data: Uint8Array) => {
      output += String(data)
      if (output.includes('Ready to accept connections')) resolve()
    })
    void ended.then(() => reject(new Error(`redis-server has ended: ${output}`)))
  })
  return {
    port,
    cli: (...command) =>
      execFileSync('redis-cli', ['-p', String(port), ...command], { encoding: 'utf8' }).trim(),
    kill: (signal) => void child.kill(signal),
    stop: async () => {
      child.kill('SIGKILL')
      await ended
    },
  }
}
