// Tests the block cache on the Workers Cache API.
import { expect, it } from 'vitest'
import { openWebBlocks } from '../../../adapters/cache/web-blocks.ts'
import { SHARED_BLOCK_BYTES_MAX } from '../../../src/ports/shared-cache.ts'
import { keptBlocksContract, type KeptBlocksFixture } from '../../contract/kept-blocks.ts'
import { openMiniflare } from '../../edge/worker.ts'
import { bundle } from '../../../infra/release/bundle.ts'

const code = bundle('test/adapters/cache/web-blocks-worker.ts')

keptBlocksContract('The Cache API in workerd', async (): Promise<KeptBlocksFixture> => {
  const script = (await code).code
  const opened = openMiniflare({ modules: true, script })
  const worker = opened.miniflare
  const urlOf = (key: string): string => `http://worker/${encodeURIComponent(key)}`
  const puts: Promise<void>[] = []
  return {
    cache: {
      get: async (key) => {
        const answer = await worker.dispatchFetch(urlOf(key))
        const bytes = new Uint8Array(await answer.arrayBuffer())
        return answer.status === 200 ? bytes : null
      },
      put: (key, bytes, done) => {
        const body = Uint8Array.from(bytes)
        const sent = worker.dispatchFetch(urlOf(key), { method: 'PUT', body })
        puts.push(sent.then(({ status }) => (expect(status).toBe(204), done?.())))
      },
    },
    run: (promise) => promise,
    idle: async () => void (await Promise.all(puts)),
    close: () => opened.stop(),
  }
})

it('openWebBlocks() misses and releases buffers while the cache fails', async () => {
  const fails = (): Promise<never> => Promise.reject(new Error('no cache here'))
  const kept: Promise<unknown>[] = []
  const cache = { match: fails, put: fails }
  const blocks = openWebBlocks(cache, 'https://gateway.example/', (work) => kept.push(work))
  expect(await blocks.get('k#0')).toBe(null)
  let done = 0
  blocks.put('k#0', new Uint8Array(5), () => done++)
  await Promise.all(kept)
  expect([kept.length, done]).toEqual([1, 1])
})

it('openWebBlocks() treats an empty or oversized block as a miss', async () => {
  for (const length of [0, SHARED_BLOCK_BYTES_MAX + 1]) {
    const match = (): Promise<Response> => Promise.resolve(new Response(new Uint8Array(length)))
    const put = (): Promise<void> => Promise.resolve()
    const blocks = openWebBlocks({ match, put }, 'https://gateway.example/', () => undefined)
    expect(await blocks.get('k#0')).toBe(null)
  }
})
