// Tests that the OpenAPI document lists exactly the gateway's /v1 routes and the registry's.
import { expect, test } from 'vitest'
import { jsonOf, openGateway } from './support.ts'

interface Operation {
  readonly parameters: readonly { readonly name: string; readonly in: string }[]
  readonly responses: Readonly<Record<string, { readonly headers?: object }>>
}

test('/openapi.json has all paths, with their parameters', async () => {
  const { app, get } = await openGateway()
  const document = await jsonOf<{
    openapi: string
    paths: Record<string, Record<string, Operation>>
  }>(await get('/openapi.json'))
  expect(document.openapi).toBe('3.1.0')
  const documented = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
  )
  const served = app.routes
    .map(({ method, path }) => `${method} ${path.replaceAll(/:(\w+)(?:\{.*)?/g, '{$1}')}`)
    .filter((route) => / \/(v1\/(?!stream\/)|iceberg|subjects|schemas|co|mode)/.test(route))
    // The registry's aliases are not listed.
    .filter((route) => !/\/contexts\/|\/$/.test(route))
  const stream = /^\w+ \/v1\/stream\//
  expect(documented.filter((route) => !stream.test(route)).sort()).toEqual(served.sort())
  for (const [path, methods] of Object.entries(document.paths)) {
    const names = Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => name)
    for (const { parameters, responses } of Object.values(methods)) {
      const inPath = parameters.filter((parameter) => parameter.in === 'path')
      expect(inPath.map(({ name }) => name)).toEqual(names)
      expect(responses).toHaveProperty('default')
    }
  }
})

test('/openapi.json has the methods and all headers of streams', async () => {
  const { app, get } = await openGateway()
  const { paths } = await jsonOf<{ paths: Record<string, Record<string, Operation>> }>(
    await get('/openapi.json'),
  )
  const operations = paths['/v1/stream/{path}'] ?? {}
  // The CORS preflight lists every header of the protocol.
  const asked = await app.request('/v1/stream/a', { method: 'OPTIONS' })
  const listed = (name: string): string[] =>
    (asked.headers.get(name) ?? '').toLowerCase().split(', ').sort()
  const methods = listed('access-control-allow-methods').filter((name) => name !== 'options')
  expect(Object.keys(operations).sort()).toEqual(methods)
  const isOwn = (name: string): boolean => /^(stream|producer)-/.test(name)
  const sent = Object.values(operations).flatMap(({ parameters }) =>
    parameters.flatMap((one) => (one.in === 'header' ? one.name.toLowerCase() : [])),
  )
  const seen = Object.values(operations).flatMap(({ responses }) =>
    Object.values(responses).flatMap(({ headers = {} }) => Object.keys(headers)),
  )
  const own = (names: readonly string[]): string[] =>
    [...new Set(names.map((name) => name.toLowerCase()))].filter(isOwn).sort()
  expect(own(sent)).toEqual(own(listed('access-control-allow-headers')))
  expect(own(seen)).toEqual(own(listed('access-control-expose-headers')))
})
