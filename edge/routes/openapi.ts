// Serves the OpenAPI document, which is built on the first request.
import type { Hono } from 'hono'
import { JSON_TYPE } from '../media-types.ts'
import { openapiOf } from '../openapi.ts'
import type { Operation } from '../route.ts'

/** Registers the public document that describes `routes`. */
export function mountOpenapi(app: Hono, routes: readonly Operation[]): void {
  let document: string | null = null
  app.get('/openapi.json', (context) => {
    document ??= JSON.stringify(openapiOf(routes))
    return context.body(document, 200, { 'content-type': JSON_TYPE })
  })
}
