// Launches the gateway on each runtime: as a `stratalog gateway` process on Node, Deno and Bun, and
// as a Worker in workerd. All launchers take the same options and return a URL.
import { spawn } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import type { R2Binding } from '../../../adapters/object-store/r2.ts'
import { must } from '../../../src/base/assert.ts'
import { newFolder } from '../../support/folders.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { WORKER, startWorker } from '../worker.ts'

/** The upstreams and auth settings of a test gateway. */
export interface GatewayOptions {
  /** URL of the bucket. */
  readonly store: string
  /** The bucket's credentials. */
  readonly environment: Readonly<Record<string, string>>
  /** HTTP addresses of brokers. */
  readonly brokers: readonly string[]
  /** The content of the `--auth` file, or null to allow all clients. */
  readonly auth: object | null
  /** The content of the `--endpoints` file. Its secrets are in `environment`. */
  readonly endpoints?: object
}

/** A running gateway. */
export interface Gateway {
  /** Base URL without a trailing slash. */
  readonly url: string
  stop(): Promise<void>
}

/** Starts a gateway. */
export type Start = (options: GatewayOptions) => Promise<Gateway>

/** Starts gateways concurrently and stops them all, even if one fails to start. */
export class Fleet {
  readonly #all: Promise<Gateway>[] = []

  /** Starts a gateway and returns its URL. */
  async add(start: Start, options: GatewayOptions): Promise<string> {
    const starting = start(options)
    this.#all.push(starting)
    return (await starting).url
  }

  async stop(): Promise<void> {
    const started = (await Promise.allSettled(this.#all)).filter(
      (one) => one.status === 'fulfilled',
    )
    await Promise.all(started.map(({ value }) => value.stop()))
  }
}

/** With an empty cache Deno needs 4 seconds of CPU, and a whole fleet starts at once. */
const START_MS = 120_000

async function onRuntime(
  runtime: string,
  { store, environment, brokers, auth, endpoints }: GatewayOptions,
): Promise<Gateway> {
  const folder = newFolder('store-gateway')
  const authFile = join(folder, 'auth.yaml')
  fs.writeFileSync(authFile, JSON.stringify(auth))
  const words = ['gateway', '--http', '127.0.0.1:0', '--store', store]
  if (brokers.length > 0) words.push('--brokers', brokers.join(','))
  if (auth !== null) words.push('--auth', authFile)
  if (endpoints !== undefined) {
    const file = join(folder, 'endpoints.yaml')
    fs.writeFileSync(file, JSON.stringify(endpoints))
    words.push('--endpoints', file)
  }
  const env = { ...process.env, ...environment, STRATALOG_RUNTIME: runtime }
  const child = spawn(LAUNCHER, words, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const killAtExit = (): unknown => child.kill('SIGKILL')
  process.once('exit', killAtExit)
  let said = ''
  const gone = new Promise<void>((resolve) => child.once('close', () => resolve()))
  const stop = async (): Promise<void> => {
    process.removeListener('exit', killAtExit)
    child.kill('SIGTERM')
    const hard = setTimeout(() => child.kill('SIGKILL'), 3_000)
    await gone
    clearTimeout(hard)
    fs.rmSync(folder, { recursive: true })
  }
  const url = await new Promise<string | null>((resolve) => {
    const hear = (chunk: Uint8Array): void => {
      said += String(chunk)
      const [, http] = /^ready http=(\S+)$/m.exec(said) ?? []
      if (http !== undefined) resolve(`http://${http}`)
    }
    child.stdout.on('data', hear)
    child.stderr.on('data', hear)
    setTimeout(() => resolve(null), START_MS).unref()
    void gone.then(() => resolve(null))
  })
  if (url !== null) return { url, stop }
  await stop()
  throw new Error(`The gateway did not start on ${runtime}: ${said}`)
}

const authOf = ({ auth }: GatewayOptions): string => (auth === null ? 'open' : JSON.stringify(auth))

const inWorkerd: Start = (options) => {
  const { store: STORE, environment, brokers, endpoints } = options
  return startWorker({
    ...environment,
    STORE,
    BROKERS: brokers.join(','),
    AUTH: authOf(options),
    ...(endpoints && { ENDPOINTS: JSON.stringify(endpoints) }),
  })
}

/** Starts the Worker with an R2 binding that holds a copy of the store. */
export async function workerOnR2(options: GatewayOptions): Promise<Gateway> {
  const variables = { BROKERS: options.brokers.join(','), AUTH: authOf(options) }
  const worker = await startWorker(variables, { hasBucket: true })
  const bound = await worker.miniflare.getR2Bucket(WORKER.bucket)
  const bucket = bound as unknown as R2Binding
  const store = await openObjectStore(options.store, options.environment)
  for (const { key } of (await store.list({ prefix: '', limit: 1000 })).objects) {
    await bucket.put(key, must(await store.get(key), key).bytes, {})
  }
  await store.close()
  return worker
}

/** How to start a gateway, by runtime. */
export const RUNTIMES = {
  Node: (options) => onRuntime('node', options),
  Deno: (options) => onRuntime('deno', options),
  Bun: (options) => onRuntime('bun', options),
  workerd: inWorkerd,
} satisfies Readonly<Record<string, Start>>
