import { readFileSync } from 'node:fs'
import { Ajv } from 'ajv'
import { expect, test } from 'vitest'
import { GENERATED } from '../../../infra/codegen/resources.ts'
import { parseDocuments } from '../../../src/cli/apply/documents.ts'
import { wantedBy } from '../../../src/manage/apply/items.ts'
import { faultText, type Resource, resourceOf } from '../../../src/manage/apply/resource.ts'
import { GUIDE, resource, rule } from './samples.ts'

const fixed = () => Promise.resolve('text')
const valuesOf = (text: string) =>
  parseDocuments(text, '', { owner: '' }).documents.map(({ value }) => value)

async function read(text: string) {
  const { documents, faults } = parseDocuments(text, 'a.yaml', { owner: 'a' })
  const resources: Resource[] = []
  for (const { value, origin } of documents) {
    const result = resourceOf(value, origin) ?? []
    if (Array.isArray(result)) faults.push(...result)
    else resources.push(result)
  }
  const wanted = await wantedBy(
    resources,
    { text: fixed, secret: fixed, newPassword: fixed },
    async () => [await fixed()],
  )
  const items = wanted.items.map(({ type, name, fields }) => ({ type, name, fields }))
  return { items, faults: [...faults, ...wanted.faults].map(faultText).join('\n') }
}

test.each(
  Object.entries({
    'joined files with marks and CRLF': GUIDE.replaceAll('apiV', '\ufeffapiV').replaceAll(
      '\n',
      '\r\n',
    ),
    'empty documents and comments': `---\n# none\n---\n${GUIDE}...\n---\n`,
    "Kubernetes' own Role": `apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\n---\n${GUIDE}`,
    'a JSON array with tabs': JSON.stringify(valuesOf(GUIDE), null, '\t'),
    'a List': JSON.stringify({ apiVersion: 'v1', kind: 'List', items: valuesOf(GUIDE) }),
    'obsolete settings': GUIDE.replace(
      'retention.ms:',
      'message.format.version: 3.0-IV1, message.downconversion.enable: true, $&',
    ),
    'anchors and merges': GUIDE.replace('partitions: 6', '<<: [&a { partitions: 6 }, *a]'),
  }),
)('%s change nothing', async (_, text) => {
  expect(await read(text)).toEqual({ items: (await read(GUIDE)).items, faults: '' })
})

test('a number keeps all its digits', async () => {
  const { items } = await read(GUIDE.replace('2592000000', '9223372036854775806'))
  expect(items[0]?.fields['retention.ms']).toBe('9223372036854775806')
})

const topic = resource('KafkaTopic', 'a.b')
test.each([
  [
    ':7: spec.partitons: unknown field; did you mean partitions?',
    resource('Topic', 'a', { partitons: 1 }),
  ],
  [
    ':8: spec.config.retension.ms: unknown setting; did you mean retention.ms?',
    resource('Topic', 'a', { config: { 'retension.ms': 1 } }),
  ],
  ['Invalid value 7d', resource('Topic', 'a', { config: { 'retention.ms': '7d' } })],
  [
    ':12: spec.acls[0].operations[0]: use All',
    resource('User', 'a', { acls: [rule('a', 'Raed')] }),
  ],
  ['no effect', resource('User', 'a', { acls: [{ ...rule('a*', 'Read'), type: 'deny' }] })],
  [':3: kind: unknown kind; did you mean KafkaTopic?', topic.replace('Topic', 'Topik')],
  [':3: kind: unknown kind', topic.replace('Kafka', 'Ｋａｆｋａ')],
  [':2: apiVersion: use', resource('Topic', 'a').replace('stratalog', 'stratolog')],
  [':5: metadata.name: expected text', topic.replace('a.b', '007')],
  [':11: metadata.name: a.yaml:2 already declares topic a.b', topic + resource('Table', 'a_b')],
  ['spec.ttlMs: this number is too large', resource('Table', 'a', { ttlMs: 2n ** 63n - 1n })],
  ['expected a number; remove the quotes', resource('Topic', 'a', { partitions: '3' })],
  ['put a line with --- between resources', topic + topic.replace('---', '')],
  ['partitions: unknown field; indent it below spec', `${topic}partitions: 3`],
  ['is internal', resource('Topic', '__consumer_offsets')],
  [':7: invalid YAML or JSON: Map keys must be unique', `${topic}spec: {}`],
  ['invalid YAML', '&a [*a]'],
  ['a secret does not belong here', resource('User', 'a', { password: 'hunter2' })],
  ['invalid YAML', 'password: *hunter2'],
  ['invalid YAML', 'password: !hunter2'],
  ['invalid YAML', 'password: |hunter2'],
])('a mistake is reported as "%s"', async (message, text) => {
  const { faults } = await read(text)
  expect(faults).toContain(message)
  expect(faults).not.toContain('hunter2')
})

test.each(Object.entries(GENERATED))('%s is current', (path, generate) => {
  expect(readFileSync(path, 'utf8'), "Run 'npm run docs'").toBe(generate())
})

test('the JSON Schema accepts the examples, and refuses a misspelt field', () => {
  const schema = JSON.parse(readFileSync('docs/reference/resources.schema.json', 'utf8'))
  const isValid = new Ajv({ strict: false }).compile(schema)
  expect(valuesOf(GUIDE).filter((one) => !isValid(one))).toEqual([])
  expect(isValid(valuesOf(resource('Topic', 'a', { partitons: 1 }))[0])).toBe(false)
})
