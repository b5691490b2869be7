// Serves the HTML pages: a live record viewer at `/` and the API reference at `/docs`. The pages
// contain no log data and are public. Their API calls are authorized like those of any client. Each
// page is built on its first request.
import type { Context, Hono } from 'hono'
import { accepts } from 'hono/accepts'
import { VERSION } from '../../src/base/version.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { docsPage } from '../page/docs.ts'
import type { Page } from '../page/document.ts'
import { tailPage } from '../page/tail.ts'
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
export function mountPages(app: Hono, routes: readonly Operation[], crypto: Crypto): void {
  let tail: Page | null = null
  let docs: Page | null = null
  const send = (context: Context, { html, headers }: Page): Response =>
    context.body(html, 200, { ...headers })
  app.get('/', (context) => {
    const supports = ['application/json', 'text/html']
    const type = accepts(context, { header: 'Accept', supports, default: 'application/json' })
    if (type === 'text/html') return send(context, (tail ??= tailPage(crypto)))
    return context.json(INDEX, 200, { vary: 'accept' })
  })
  app.get('/docs', (context) => send(context, (docs ??= docsPage(routes, crypto))))
}
