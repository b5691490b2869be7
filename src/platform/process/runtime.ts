// Names the JavaScript runtime. Deno and Bun imitate Node's modules, but not in every detail, so
// some ports choose their implementation by it.

/** The runtime of this process. */
export const RUNTIME: 'node' | 'deno' | 'bun' =
  'Deno' in globalThis ? 'deno' : 'Bun' in globalThis ? 'bun' : 'node'

/** Warns of the stores and caches among `urls` whose client libraries would use Deno's node:tls. */
export function tlsWarnings(urls: readonly (string | null)[], runtime: string = RUNTIME): string[] {
  const isRemote = urls.some((url) => url !== null && /^(s3|gs|az|rediss):/.test(url))
  if (runtime !== 'deno' || !isRemote) return []
  return [
    'Deno accepts forged X.509 version 1 certificates of cloud stores and Redis; use Node or Bun ' +
      'if the network to them is not trusted',
  ]
}
