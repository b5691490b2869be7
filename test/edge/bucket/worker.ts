// A test Worker that reads an archive through one shared upstream, as a gateway does. Each response
// reports how many store requests it took.
import { waitUntil } from 'cloudflare:workers'
import { openWebBlocks, type WebCache } from '../../../adapters/cache/web-blocks.ts'
import { createScriptCompression } from '../../../adapters/compression/script.ts'
import { openFetchS3Store, type FetchS3Options } from '../../../adapters/object-store/fetch-s3.ts'
import { openR2Store, type R2Binding } from '../../../adapters/object-store/r2.ts'
import { createWebCrypto } from '../../../adapters/worker/crypto.ts'
import { createWebClock } from '../../../src/platform/web-clock.ts'
import { ArchiveUpstream } from '../../../edge/bucket/archive-upstream.ts'
import { blockMemory } from '../../../edge/bucket/block-memory.ts'
import { withSharedCache } from '../../../edge/bucket/shared-blocks.ts'

/** The bucket, as a binding or a URL. */
export interface Environment {
  readonly BUCKET?: R2Binding
  readonly S3?: FetchS3Options
}

const { fetch } = globalThis
let upstream: ArchiveUpstream | null = null
let requests = 0

/** Wraps the binding to count its requests. */
const counted = (bucket: R2Binding): R2Binding =>
  new Proxy(bucket, {
    get: (target, name) => {
      const method = Reflect.get(target, name) as (...args: unknown[]) => unknown
      return (...args: unknown[]): unknown => {
        requests++
        return method.apply(target, args)
      }
    },
  })

function open({ BUCKET, S3 }: Environment): ArchiveUpstream {
  const { default: cache } = caches as unknown as { readonly default: WebCache }
  const shared = openWebBlocks(cache, 'http://worker/v1/blocks/', waitUntil)
  const ports = {
    clock: createWebClock(),
    crypto: createWebCrypto(),

    compression: createScriptCompression(),
    cache: withSharedCache(blockMemory(16 << 20), shared, 'bucket'),
  }
  if (BUCKET !== undefined) {
    return new ArchiveUpstream({ ...ports, store: openR2Store(counted(BUCKET), 'bucket') })
  }
  if (S3 === undefined) throw new Error('No store')
  globalThis.fetch = (...args) => {
    requests++
    return fetch(...args)
  }
  return new ArchiveUpstream({ ...ports, store: openFetchS3Store(S3) })
}

const worker = {
  fetch: async (request: Request, environment: Environment): Promise<Response> => {
    const { pathname, searchParams } = new URL(request.url)
    const number = (name: string): number => Number(searchParams.get(name))
    const before = requests
    upstream ??= open(environment)
    const place = { topic: 'orders', partition: 0 }
    try {
      if (pathname === '/forget') upstream = null
      if (upstream === null) return new Response()
      if (pathname === '/topics') return Response.json(await upstream.topics())
      if (pathname === '/time') {
        return Response.json(await upstream.offsetAt(place, number('ms')))
      }
      const asked = { from: number('from'), bytesMax: number('bytesMax'), waitMs: 0 }
      const read = await upstream.read(place, asked, { signal: request.signal })
      const headers = { next: String(read.nextOffset), requests: String(requests - before) }
      return new Response(new Blob(read.parts as Uint8Array<ArrayBuffer>[]), { headers })
    } catch (error) {
      return new Response(String(error), { status: 500 })
    }
  },
}

// The Workers runtime requires a default export.
export { worker as default }
