// Tests access to the web pages and their security headers.
import { createHash } from 'node:crypto'
import { gunzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { schemaText } from '../../../edge/page/schema-text.ts'
import { startBroker } from '../../../src/main.ts'
import { jsonOf, openGateway } from '../support.ts'

const BROWSER = { accept: 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8' }

const hashOf = (text: string): string =>
  `'sha256-${createHash('sha256').update(text).digest('base64')}'`

/** Parses the Content-Security-Policy by directive. */
function policyOf(response: Response): Map<string, string> {
  const policy = response.headers.get('content-security-policy') ?? ''
  return new Map(
    policy.split('; ').map((part) => {
      const [name = '', ...values] = part.split(' ')
      return [name, values.join(' ')]
    }),
  )
}

const between = (html: string, start: string, end: string): string =>
  html.split(start)[1]?.split(end)[0] ?? ''

test('/ is a page for browsers and JSON for all others', async () => {
  const { get } = await openGateway()
  const page = await get('/', BROWSER)
  expect(page.headers.get('content-type')).toBe('text/html; charset=utf-8')
  expect(page.headers.get('vary')).toBe('accept, accept-encoding')
  for (const headers of [{}, { accept: '*/*' }, { accept: 'application/json' }]) {
    const response = await get('/', headers)
    expect(response.headers.get('vary')).toBe('accept')
    expect(await jsonOf(response)).toMatchObject({ name: 'stratalog' })
  }
})

test('the policy of / lets its own style and script run, and nothing else', async () => {
  const { get } = await openGateway()
  const response = await get('/', BROWSER)
  const policy = policyOf(response)
  const html = await response.text()
  expect(policy.get('default-src')).toBe("'none'")
  expect(policy.get('script-src')).toBe(
    hashOf(between(html, '<script type="module">', '</script>')),
  )
  expect(policy.get('style-src')).toBe(hashOf(between(html, '<style>', '</style>')))
  expect(policy.get('connect-src')).toBe("'self'")
  expect(policy.get('frame-ancestors')).toBe("'none'")
  expect(policy.get('require-trusted-types-for')).toBe("'script'")
  expect(html.split('</script')).toHaveLength(2)
  const markup = html.replace(between(html, '<script type="module">', '</script>'), '')
  expect(markup.split('<script')).toHaveLength(2)
  expect(markup).not.toMatch(/ (style|on\w+)=|https?:\/\/(?!www\.w3\.org\/2000\/svg)/)
})

test("the console's script and style take at most 150 KB compressed", async () => {
  const { get } = await openGateway()
  const response = await get('/', { ...BROWSER, 'accept-encoding': 'br, gzip' })
  expect(response.headers.get('content-encoding')).toBe('gzip')
  const bytes = await response.bytes()
  expect(bytes.length).toBeLessThan(150_000)
  const plain = await get('/', { ...BROWSER, 'accept-encoding': 'gzip;q=0' })
  expect(gunzipSync(bytes).toString()).toBe(await plain.text())
})

test('/docs explains every operation of /openapi.json, without a script', async () => {
  const { get } = await openGateway()
  const response = await get('/docs')
  expect(policyOf(response).get('script-src')).toBe("'none'")
  const html = await response.text()
  const { paths } = await jsonOf<{ paths: Record<string, Record<string, { summary: string }>> }>(
    await get('/openapi.json'),
  )
  const summaries = Object.values(paths).flatMap((path) => Object.values(path))
  expect(summaries.length).toBeGreaterThan(5)
  for (const { summary } of summaries) expect(html).toContain(`<span>${summary}</span>`)
  expect(html.split('<details')).toHaveLength(summaries.length + 1)
})

test('the port of a broker has the same page at /, and its own JSON', async () => {
  const broker = await startBroker({ memory: true })
  try {
    const url = `http://${broker.http.host}:${broker.http.port}/`
    const page = await fetch(url, { headers: BROWSER })
    expect(page.headers.get('content-type')).toBe('text/html; charset=utf-8')
    expect(page.headers.get('vary')).toBe('accept, accept-encoding')
    expect(await page.text()).toContain('<title>Stratalog</title>')
    const others = await fetch(url)
    expect(others.headers.get('vary')).toBe('accept')
    expect(await others.json()).toMatchObject({
      nodeId: 1,
      paths: { '/healthz': expect.any(String) },
    })
  } finally {
    await broker.close()
  }
})

test('schemaText() writes schemas as types', () => {
  const place = { type: 'integer', description: 'Where.' }
  const pair = { type: 'array', items: { oneOf: [{ type: 'string' }, { type: 'null' }] } }
  const schema = { type: 'object', properties: { place, pair }, required: ['place'] }
  expect(schemaText(schema)).toBe('{\n  place: integer  // Where.\n  pair?: (string | null)[]\n}')
  expect(schemaText({ enum: ['a', 'b'] })).toBe('"a" | "b"')
  expect(schemaText({})).toBe('any')
})
