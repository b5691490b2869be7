// A test Worker that exposes its block cache over HTTP. It stores a request body under the
// request's path and responds once the write has finished.
import { waitUntil } from 'cloudflare:workers'
import { openWebBlocks, type WebCache } from '../../../adapters/cache/web-blocks.ts'

const worker = {
  fetch: async (request: Request): Promise<Response> => {
    const { default: cache } = caches as unknown as { readonly default: WebCache }
    const blocks = openWebBlocks(cache, 'https://gateway.example/v1/blocks/', waitUntil)
    const key = decodeURIComponent(new URL(request.url).pathname.slice(1))
    if (request.method === 'GET') {
      const found = await blocks.get(key)
      return new Response(found as Uint8Array<ArrayBuffer> | null, { status: found ? 200 : 404 })
    }
    const bytes = new Uint8Array(await request.arrayBuffer())
    await new Promise<void>((resolve) => blocks.put(key, bytes, resolve))
    return new Response(null, { status: 204 })
  },
}

// Workers are found by their default export.
export { worker as default }
