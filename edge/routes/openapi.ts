// Serves the OpenAPI document, which is built on the first request.
import { JSON_TYPE } from '../media-types.ts'
import { openapiOf } from '../openapi.ts'
import type { Operation, Route } from '../route.ts'

/** The route that describes `routes`. */
export function openapiRoute(routes: readonly Operation[]): Route {
  let document: string | null = null
  return {
    method: 'GET',
    path: '/openapi.json',
    summary: 'This document',
    responses: {
      200: { description: 'OpenAPI 3.1', content: { [JSON_TYPE]: { type: 'object' } } },
    },
    handle: (context) => {
      document ??= JSON.stringify(openapiOf(routes))
      return context.body(document, 200, { 'content-type': JSON_TYPE })
    },
  }
}
