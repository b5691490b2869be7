// Serves the HTML pages: the console at `/` and the API reference at `/docs`. The pages contain no
// log data and are public. Their API calls are authorized like those of any client. Each page is
// built on its first request.
import type { Context, Hono } from 'hono'
import { accepts } from 'hono/accepts'
import { VERSION } from '../../src/base/version.ts'
import type { GatewayDeps } from '../deps.ts'
import { consolePage, type ConsolePage } from '../page/console.ts'
import { docsPage } from '../page/docs.ts'
import type { Page } from '../page/document.ts'
import { ProblemError } from '../problems.ts'
import type { Operation } from '../route.ts'

const INDEX = {
  name: 'stratalog',
  version: VERSION,
  paths: {
    '/v1/topics': 'All topics',
    '/openapi.json': 'API description in OpenAPI 3.1',
    '/docs': 'API reference in HTML',
  },
}

/** Registers the pages with the app. `/docs` documents `routes`. */
export function mountPages(app: Hono, routes: readonly Operation[], deps: GatewayDeps): void {
  let page: ConsolePage | null = null
  let docs: Page | null = null
  app.get('/', async (context) => {
    const supports = ['application/json', 'text/html']
    const type = accepts(context, { header: 'Accept', supports, default: 'application/json' })
    if (type !== 'text/html') return context.json(INDEX, 200, { vary: 'accept' })
    // Cloudflare compresses a Worker's responses, and would compress gzip again.
    page ??= await consolePage(deps.crypto, deps.isolated !== true).catch(notBuilt)
    return sendConsole(context, page)
  })
  app.get('/docs', (context) => {
    docs ??= docsPage(routes, deps.crypto)
    return context.body(docs.html, 200, { ...docs.headers })
  })
}

function sendConsole(context: Context, { html, gzip, headers }: ConsolePage): Response {
  if (context.req.header('if-none-match') === headers['etag']) {
    return context.body(null, 304, { ...headers })
  }
  const encoding = accepts(context, { header: 'Accept-Encoding', supports: ['gzip'], default: '' })
  if (gzip === null || encoding !== 'gzip') return context.body(html, 200, { ...headers })
  return context.body(gzip, 200, { ...headers, 'content-encoding': 'gzip' })
}

function notBuilt(cause: unknown): never {
  const detail = "Run 'npm ci' in the checkout, with the development dependencies, and restart."
  const title = 'The console is not built'
  throw new ProblemError({ status: 501, type: 'not-built', title, detail }, cause)
}
