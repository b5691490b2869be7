// Targets for the gateway rows: a broker's HTTP port, and a minimal Hono app as the baseline.
import { makeDirectory, removeDirectory, start } from '../process.ts'
import { ROOT, STRATALOG } from './target.ts'

/** A runtime that can serve. */
export type Runtime = 'node' | 'bun'

/** A server with an HTTP port. */
export interface HttpTarget {
  readonly http: number
  /** The port of the Kafka protocol; 0 where there is none. */
  readonly kafka: number
  readonly pid: number
  stop(): Promise<void>
}

/** Starts a broker with a topic `bench` of one partition that is acknowledged after `write`. */
export async function startBroker(parent: string, runtime: Runtime): Promise<HttpTarget> {
  const directory = makeDirectory(parent)
  const { running, match } = await start(
    [
      ...['env', `STRATALOG_RUNTIME=${runtime}`, STRATALOG, 'start', '--data-dir', directory],
      ...['--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0'],
    ],
    { ready: /ready kafka=[^\s:]+:(\d+) http=[^\s:]+:(\d+)/, cwd: ROOT },
  )
  const http = Number(match[2])
  const made = await fetch(`http://127.0.0.1:${String(http)}/v1/topics/bench`, {
    method: 'PUT',
    body: JSON.stringify({ partitions: 1, settings: { 'ack.after': 'write' } }),
  })
  if (!made.ok) throw new Error(await made.text())
  const stop = async (): Promise<void> => {
    await running.stop()
    removeDirectory(directory)
  }
  return { http, kafka: Number(match[1]), pid: running.pid, stop }
}

/** The Node flags of bin/stratalog, so that both servers run with the same engine settings. */
const NODE_FLAGS = [
  '--disable-warning=ExperimentalWarning',
  '--max-semi-space-size=16',
  '--no-allocation-site-pretenuring',
  '--max-inlined-bytecode-size-cumulative=2000',
  '--invocation-count-for-turbofan=30000',
  '--concurrent-turbofan-max-threads=1',
  '--heap-growing-percent=50',
]

/** Starts the smallest app. */
export async function startBareApp(runtime: Runtime): Promise<HttpTarget> {
  const flags = runtime === 'node' ? NODE_FLAGS : []
  const program = `${ROOT}node_modules/.bin/${runtime}`
  const { running, match } = await start([program, ...flags, 'test/bench/targets/bare-app.ts'], {
    ready: /ready (\d+)/,
    cwd: ROOT,
  })
  return { http: Number(match[1]), kafka: 0, pid: running.pid, stop: () => running.stop() }
}
