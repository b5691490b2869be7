// Renders /docs from the same route table as /openapi.json. The page needs no script. All content
// is in collapsed sections, where the browser's search finds it.
import { VERSION } from '../../src/base/version.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ResponseSpec, Operation, Parameter, Schema } from '../route.ts'
import { STREAMS_AT } from '../streams/names.ts'
import { DOCS_STYLE } from './docs-style.ts'
import { pageOf, type Page } from './document.ts'
import { schemaText } from './schema-text.ts'
import { STYLE } from './style.ts'

const ESCAPES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
}

const escaped = (text: string): string =>
  text.replaceAll(/[&<>"]/g, (char) => ESCAPES[char] ?? char)

/** Renders the page for `routes`. */
export function docsPage(routes: readonly Operation[], crypto: Crypto): Page {
  const body = `
<header>
  <h1 class="brand">Stratalog <small>${VERSION}</small></h1>
  <a href=".">Console</a>
  <a href="openapi.json">openapi.json</a>
</header>
<main>
  <h2>HTTP API</h2>
  <p>
    A failed request returns a problem (<a href="https://www.rfc-editor.org/rfc/rfc9457">RFC
    9457</a>) that says what to do. Paths under <code>${escaped(STREAMS_AT)}</code> speak the
    <a href="https://github.com/durable-streams/durable-streams">Durable Streams</a> protocol.
  </p>
  ${routes.map(section).join('')}
</main>`
  return pageOf(
    { title: 'Stratalog: HTTP API', style: STYLE + DOCS_STYLE, body, script: null },
    crypto,
  )
}

function section(route: Operation): string {
  const { method, path, summary, parameters = [], body = {}, responses } = route
  const id = `${method} ${path}`.toLowerCase().replaceAll(/[^a-z]+/g, '-')
  const parts = [
    parameters.length === 0
      ? ''
      : `<h3>Parameters</h3><dl>${parameters.map(parameterHtml).join('')}</dl>`,
    contents('Body', body),
    '<h3>Responses</h3>',
    `<dl>${Object.entries<ResponseSpec>(responses).map(responseHtml).join('')}</dl>`,
  ]
  return `
<details id="${id}">
  <summary>
    <b class="${method.toLowerCase()}">${method}</b>
    <code>${pathText(path)}</code>
    <span>${escaped(summary)}</span>
  </summary>
  ${parts.join('\n')}
</details>`
}

/** Marks the parameters of a path and allows line breaks at its slashes. */
const pathText = (path: string): string =>
  escaped(path)
    .replaceAll('/', '<wbr>/')
    .replaceAll(/\{\w+\}/g, '<i>$&</i>')

const parameterHtml = ({ name, in: place, description, schema }: Parameter): string => {
  const type = place === 'header' ? 'header' : schemaText(schema ?? { type: 'string' })
  return `<dt><code>${escaped(name)}</code> <small>${escaped(type)}</small></dt>
<dd>${escaped(description)}</dd>`
}

function responseHtml([status, { description, content = {}, headers = {} }]: [
  string,
  ResponseSpec,
]): string {
  const all = Object.entries(headers).map(([name, description]) =>
    parameterHtml({ name, in: 'header', description }),
  )
  const list = all.length === 0 ? '' : `<dl>${all.join('')}</dl>`
  const details = escaped(description) + contents('', content) + list
  return `<dt><code>${status}</code></dt><dd>${details}</dd>`
}

function contents(title: string, schemas: Readonly<Record<string, Schema>>): string {
  const all = Object.entries(schemas).map(
    ([type, schema]) =>
      `<figure><figcaption>${escaped(type)}</figcaption>` +
      `<pre>${escaped(schemaText(schema))}</pre></figure>`,
  )
  return (title === '' || all.length === 0 ? '' : `<h3>${title}</h3>`) + all.join('')
}
