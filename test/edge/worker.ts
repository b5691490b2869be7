// Runs the Worker in local workerd at a real URL. It reads its configuration from wrangler.toml, so
// the tests also validate that file.
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { tmpdir } from 'node:os'
import { Miniflare, convertV4MiniflareOptions, type V4MiniflareOptions } from 'miniflare'
import { must } from '../../src/base/assert.ts'
import { bundle } from '../../infra/release/bundle.ts'

const CONFIG = 'edge/entry/wrangler.toml'
const toml = fs.readFileSync(join(import.meta.dirname, '../..', CONFIG), 'utf8')
const setting = (name: string): string =>
  must(new RegExp(`^${name} = "(.+)"$`, 'm').exec(toml)?.[1], `${name} in ${CONFIG}`)

/** The Worker's settings from wrangler.toml. */
export const WORKER = {
  main: join(dirname(CONFIG), setting('main')),
  /** The binding of the bucket. */
  bucket: setting('binding'),
}
/** Options for the runtime. */
const RUNTIME = {
  // Outside Vitest, Miniflare would otherwise download the facts of a request from Cloudflare.
  cf: false,
  compatibilityDate: setting('compatibility_date'),
  compatibilityFlags: toml.match(/(?<=^compatibility_flags = .*")\w+(?=")/gm) ?? [],
}

/**
 * Starts Miniflare. Its disposal returns before its files are deleted, so they live in a directory
 * that `stop` removes.
 */
export function openMiniflare(options: V4MiniflareOptions): {
  readonly miniflare: Miniflare
  stop(): Promise<void>
} {
  const { TMPDIR } = process.env
  const folder = fs.mkdtempSync(join(tmpdir(), 'workerd-'))
  process.env['TMPDIR'] = folder
  const miniflare = new Miniflare(convertV4MiniflareOptions({ ...RUNTIME, ...options }))
  if (TMPDIR === undefined) delete process.env['TMPDIR']
  else process.env['TMPDIR'] = TMPDIR
  const stop = async (): Promise<void> => {
    await miniflare.dispose()
    await fs.promises.rm(folder, { recursive: true, force: true, maxRetries: 5 })
  }
  return { miniflare, stop }
}

/** A running Worker. */
export interface RunningWorker {
  /** Base URL without a trailing slash. */
  readonly url: string
  readonly miniflare: Miniflare
  stop(): Promise<void>
}

/** Bundles and starts a Worker with the given variables and, optionally, an empty bucket. */
export async function startWorker(
  variables: Readonly<Record<string, string>>,
  {
    hasBucket = false,
    main = WORKER.main,
    output,
  }: { hasBucket?: boolean; main?: string; output?: string[] } = {},
): Promise<RunningWorker> {
  const { code: script } = await bundle(main)
  const r2Buckets = hasBucket ? [WORKER.bucket] : []
  const opened = openMiniflare({
    modules: true,
    script,
    bindings: { ...variables },
    r2Buckets,
    ...(output && {
      handleStructuredLogs: ({ message }: { message: string }) => void output.push(message),
    }),
  })
  return { url: (await opened.miniflare.ready).origin, ...opened }
}
