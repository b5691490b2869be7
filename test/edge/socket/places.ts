// Starts the servers that can serve a tail: a broker, a standalone gateway on each runtime, and a
// Worker.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { startWorker } from '../worker.ts'

/** A running server. */
export interface Place {
  /** Base URL without a trailing slash. */
  readonly url: string
  /** Stops the server gracefully. Idempotent. Throws if the shutdown is not clean. */
  end(): Promise<void>
}

/** The kinds of servers. */
export const PLACES = ['broker', 'node', 'deno', 'bun', 'worker'] as const

/** A broker in this process. */
export async function openBroker(): Promise<Place> {
  const broker: RunningBroker = await startBroker({ memory: true })
  return { url: `http://${broker.http.host}:${broker.http.port}`, end: () => broker.close() }
}

/** Starts a server of the given kind in front of `broker`. */
export function openPlace(kind: (typeof PLACES)[number], broker: Place): Promise<Place> {
  if (kind === 'broker') return openBroker()
  return kind === 'worker' ? openWorker(broker) : openGateway(kind, broker)
}

async function openGateway(runtime: string, { url: brokers }: Place): Promise<Place> {
  const words = ['gateway', '--http', '127.0.0.1:0', '--brokers', brokers]
  const env = { ...process.env, STRATALOG_RUNTIME: runtime }
  const child = spawn(LAUNCHER, words, { env, stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(child, 'close')
  const [ready] = (await once(child.stdout, 'data')) as [Uint8Array]
  const url = `http://${/http=(\S+)/.exec(String(ready))?.[1] ?? ''}`
  const end = async (): Promise<void> => {
    child.kill('SIGTERM')
    const [code] = (await ended) as [number | null]
    if (code !== 0) throw new Error(`The gateway on ${runtime} ended with ${String(code)}`)
  }
  return { url, end }
}

async function openWorker({ url: brokers }: Place): Promise<Place> {
  const { url, stop } = await startWorker({ BROKERS: brokers, AUTH: 'open' })
  return { url, end: stop }
}
