// Builds the OpenAPI 3.1 document from the route table, so it always matches the served routes.
import { VERSION } from '../src/base/version.ts'
import type { ResponseSpec, Operation, Parameter, Schema } from './route.ts'
import { PROBLEM } from './schemas.ts'

/** Returns the OpenAPI document as a JSON-serializable object. */
export function openapiOf(routes: readonly Operation[]): Schema {
  const paths: Record<string, Record<string, Schema>> = {}
  for (const route of routes) {
    const path = (paths[route.path] ??= {})
    path[route.method.toLowerCase()] = operationOf(route)
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Stratalog',
      version: VERSION,
      description: 'Produce to and read from a distributed log over HTTP.',
    },
    paths,
    components: { schemas: { Problem: PROBLEM } },
  }
}

function operationOf(route: Operation): Schema {
  const pathParameters = Array.from(route.path.matchAll(/\{(\w+)\}/g), ([, name]) => {
    const schema = name === 'partition' ? { type: 'integer', minimum: 0 } : { type: 'string' }
    return { name, in: 'path', required: true, schema }
  })
  const problem = {
    'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } },
  }
  const responses: Record<string, Schema> = {}
  for (const [status, response] of Object.entries<ResponseSpec>(route.responses)) {
    const content = Number(status) >= 400 ? problem : contentOf(response.content ?? {})
    const headers = Object.entries(response.headers ?? {}).map(([name, description]) => {
      return [name, { description, schema: { type: 'string' } }] as const
    })
    responses[status] = {
      description: response.description,
      content,
      ...(headers.length === 0 ? {} : { headers: Object.fromEntries(headers) }),
    }
  }
  responses['default'] = { description: 'An RFC 9457 problem document', content: problem }
  return {
    summary: route.summary,
    parameters: [...pathParameters, ...(route.parameters ?? []).map(parameterOf)],
    ...(route.body === undefined ? {} : { requestBody: { content: contentOf(route.body) } }),
    responses,
  }
}

const parameterOf = ({ name, in: location, description, schema }: Parameter): Schema => {
  return { name, in: location, description, schema: schema ?? { type: 'string' } }
}

const contentOf = (schemas: Readonly<Record<string, Schema>>): Schema =>
  Object.fromEntries(Object.entries(schemas).map(([type, schema]) => [type, { schema }]))
