// Starts the S3 server for the tier rows and measures the plain SDK against it as a baseline.
import { start, run } from '../process.ts'
import { ROOT } from '../targets/target.ts'

/** Credentials that the test server accepts. */
export const KEYS = { accessKeyId: 'access-for-tests', secretAccessKey: 'secret-for-tests' }

const NODE = [process.execPath, '--disable-warning=ExperimentalWarning']

/** A running S3 server. */
export interface BenchStore {
  readonly url: string
  readonly endpoint: string
  stop(): Promise<void>
}

/** Starts an S3 server that delays each response by `delayMs`. */
export async function startStore(delayMs: number): Promise<BenchStore> {
  const script = 'test/bench/tier/store-process.ts'
  const { running, match } = await start(
    [...NODE, '--max-old-space-size=8192', script, '--delay', String(delayMs)],
    { ready: /ready endpoint=(\S+)/, cwd: ROOT },
  )
  const endpoint = match[1] ?? ''
  // The broker takes its credentials from the environment that it is started with.
  process.env['AWS_ACCESS_KEY_ID'] = KEYS.accessKeyId
  process.env['AWS_SECRET_ACCESS_KEY'] = KEYS.secretAccessKey
  const url = `s3://bucket?endpoint=${endpoint}&region=us-east-1&pathStyle=true`
  return { url, endpoint, stop: () => running.stop() }
}

/** The SDK baseline, in MB/s and CPU seconds per 100 MB. */
export interface SdkFigures {
  readonly mbPerS: number
  readonly cpuPer100Mb: number
}

/** Writes or reads `mib` MiB in 64 MiB objects with the plain SDK, in a child process. */
export async function measureSdkBaseline(
  store: BenchStore,
  what: 'write' | 'read',
  mib: number,
): Promise<SdkFigures> {
  const words = ['test/bench/tier/sdk-process.ts', store.endpoint, what, String(mib)]
  return JSON.parse(await run([...NODE, ...words], ROOT)) as SdkFigures
}
