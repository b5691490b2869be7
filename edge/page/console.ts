// The console as one page. Its script and style are inline, so the first view needs one request.
// The bundle is loaded here and nowhere else, when a browser first asks for the page.
import { toBase64 } from '../../src/base/base64.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { pageOf, type Page } from './document.ts'

/** The page in the forms in which it is sent. */
export interface ConsolePage extends Page {
  /** Null if the platform compresses responses itself. */
  readonly gzip: Uint8Array<ArrayBuffer> | null
}

/** Builds the page. Throws if the bundle has not been built. */
export async function consolePage(crypto: Crypto, compresses: boolean): Promise<ConsolePage> {
  const { SCRIPT: script, STYLE: style } = await import('./bundle.js')
  const body = '<body><noscript>The console needs JavaScript. /docs describes the API.</noscript>'
  const { html, headers } = pageOf({ title: 'Stratalog', style, body, script }, crypto)
  const bytes = new TextEncoder().encode(html)
  const etag = `W/"${toBase64(crypto.sha256(bytes))}"`
  const gzip = compresses ? await gzipped(bytes) : null
  return { html, gzip, headers: { ...headers, etag, vary: 'accept, accept-encoding' } }
}

async function gzipped(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array<ArrayBuffer>> {
  const stream = new Blob([bytes]).stream().pipeThrough(new CompressionStream('gzip'))
  return new Uint8Array(await new Response(stream).arrayBuffer())
}
