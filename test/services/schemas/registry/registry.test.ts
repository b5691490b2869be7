// Tests the registry's API and its log, without a broker.
import { expect, test } from 'vitest'
import {
  encodeRecord,
  type Encoded,
} from '../../../../src/services/schemas/core/registry/records.ts'
import { avro, compacted, openRegistry, purge } from './support.ts'

const field = (type: string, more = {}) => [{ name: 'a', type, ...more }]
const REGISTER = 'POST /subjects/s/versions'

test('equal schemas share an id, and a repetition adds no version', async () => {
  const api = openRegistry()
  const first = await api(REGISTER, avro())
  expect(first).toMatchObject({ id: 1, version: 1 })
  expect(await api(REGISTER, { schema: ' {"name":"R","fields":[],"type":"record"}' })).toEqual(
    first,
  )
  expect(await api('POST /subjects/t/versions', avro())).toMatchObject({ id: 1 })
  expect(await api('GET /schemas/ids/1/subjects')).toEqual(['s', 't'])
  expect(await api(`GET /schemas/guids/${first.guid}`)).toMatchObject(avro())
  expect(await api('GET /schemas?offset=1')).toMatchObject([{ subject: 't', ...avro() }])
})

test.each([
  ['NONE', [true, true, true]],
  ['BACKWARD', [true, false, true]],
  ['BACKWARD_TRANSITIVE', [true, false, false]],
  ['FORWARD', [false, true, true]],
  ['FORWARD_TRANSITIVE', [false, true, true]],
  ['FULL', [false, false, true]],
  ['FULL_TRANSITIVE', [false, false, false]],
])('the level %s', async (compatibility, expected) => {
  const api = openRegistry()
  for (const fields of [[], field('long', { default: 0 })]) await api(REGISTER, avro(fields))
  await api('PUT /config/s', { compatibility })
  const candidates = [field('double', { default: 0 }), field('int', { default: 0 }), field('long')]
  for (const [index, fields] of candidates.entries()) {
    const result = await api('POST /compatibility/subjects/s/versions', avro(fields))
    expect(result).toEqual({ is_compatible: expected[index] })
  }
})

test('a deletion is soft first, and references hold it back', async () => {
  const api = openRegistry()
  await api('POST /subjects/base/versions', avro([], 'Base'))
  const references = [{ name: 'Base', subject: 'base', version: -1 }]
  await api(REGISTER, { ...avro(field('Base')), references })
  const codes = async (...requests: string[]) => {
    const found = []
    for (const request of requests) found.push((await api(request)).code ?? 0)
    return found
  }
  const [soft, hard] = ['DELETE /subjects/s', 'DELETE /subjects/s?permanent=true']
  expect(await api('GET /subjects/base/versions/1/referencedby')).toEqual([2])
  expect(await codes('DELETE /subjects/base', hard, soft, soft)).toEqual([42206, 40405, 0, 40404])
  expect(await codes('GET /subjects/s/versions', 'GET /schemas/ids/2')).toEqual([40401, 0])
  const base = 'DELETE /subjects/base/versions/1'
  expect(await codes(base, base, `${base}?permanent=true`)).toEqual([0, 40406, 42206])
  expect(await codes(hard, 'GET /schemas/ids/2', `${base}?permanent=true`)).toEqual([0, 40403, 0])
})

test('a version counts how often its schema has left the subject', async () => {
  const api = openRegistry()
  await api('POST /subjects/holder/versions', avro())
  for (const departures of [undefined, 1, 2]) {
    await api(REGISTER, avro())
    const latest: object = await api('GET /subjects/s/versions/latest?departures=true')
    expect({ departures: undefined, ...latest }).toMatchObject({ id: 1, version: 1, departures })
    for (const query of ['', '?permanent=true']) await api(`DELETE /subjects/s${query}`)
  }
})

test('no prefix of the log, compacted or not, frees an id', async () => {
  const log: Encoded[] = []
  const api = openRegistry(log)
  await api(REGISTER, avro())
  await api(REGISTER, avro(field('int', { default: 0 })))
  await purge(api, 's')
  for (let end = 2; end <= log.length; end++) {
    const next = openRegistry(compacted(log.slice(0, end)))
    expect(await next('POST /subjects/t/versions', avro([], 'New'))).toMatchObject({ id: 3 })
    await next('PUT /mode?force=true', { mode: 'IMPORT' })
    expect(await next(REGISTER, { ...avro([], 'Other'), id: 2 })).toMatchObject({ code: 42205 })
  }
})

test('modes: read-only refuses changes, and an import keeps ids and versions', async () => {
  const api = openRegistry()
  await api(REGISTER, avro())
  await api('PUT /mode/s', { mode: 'READONLY' })
  expect(await api(REGISTER, avro())).toMatchObject({ id: 1 })
  expect(await api('DELETE /subjects/s')).toMatchObject({ code: 42205 })
  const imported = { ...avro([], 'Old'), id: 100_001, version: 7 }
  expect(await api('POST /subjects/t/versions', imported)).toMatchObject({ code: 42205 })
  expect(await api('PUT /mode', { mode: 'IMPORT' })).toMatchObject({ code: 42205 })
  await api('PUT /mode/t', { mode: 'IMPORT' })
  for (const _ of [1, 2])
    expect(await api('POST /subjects/t/versions', imported)).toMatchObject(imported)
  expect(await api('POST /subjects/u/versions', avro([], 'New'))).toMatchObject({ id: 100_002 })
})

test("another registry's deleted schemas stay deleted, whatever the order of its keys", async () => {
  const foreign = (subject: string, id: number, isGone = false): Encoded =>
    encodeRecord(
      JSON.stringify({ subject, version: 1, magic: 1, keytype: 'SCHEMA' }),
      isGone
        ? null
        : { subject, version: 1, id, deleted: false, schema: `{"type": "int", "n": ${id}}` },
    )
  const log = [foreign('s', 4), foreign('t', 9), foreign('t', 9, true), encodeRecord('junk', {})]
  const api = openRegistry(log)
  expect(await api('POST /subjects/s', { schema: '{"n":4,"type":"int"}' })).toMatchObject({ id: 4 })
  await purge(api, 's')
  const next = openRegistry(compacted(log))
  expect(await next('GET /subjects?deleted=true')).toEqual([])
  expect(await next(REGISTER, avro())).toMatchObject({ id: 10 })
})

test('lists are filtered by a part of the subject before they are paged', async () => {
  const api = openRegistry()
  for (const subject of ['a-key', 'b-Value', 'c-value']) {
    await api(`POST /subjects/${subject}/versions`, avro())
  }
  expect(await api('GET /subjects?subjectContains=vaL')).toEqual(['b-Value', 'c-value'])
  expect(await api('GET /schemas?subjectContains=val&offset=1')).toMatchObject([
    { subject: 'c-value' },
  ])
})

test('a huge schema, a cycle of references and a bad subject are refused', async () => {
  const member = (subject: string, id: number, other: string): Encoded =>
    encodeRecord(JSON.stringify({ keytype: 'SCHEMA', subject, version: 1, magic: 1 }), {
      ...{ subject, version: 1, id, schema: '"int"' },
      references: [{ name: other, subject: other, version: 1 }],
    })
  const api = openRegistry([member('a', 1, 'b'), member('b', 2, 'a')])
  const referring = (subject: string) => ({
    ...avro(),
    references: [{ name: 'n', subject, version: 1 }],
  })
  expect((await api(REGISTER, referring('a'))).message).toContain('cycle of references')
  expect((await api(REGISTER, referring('s'))).message).toContain('does not exist')
  for (const length of [1e6, 1e7]) {
    expect(await api(REGISTER, { schema: ' '.repeat(length) })).toMatchObject({ code: 42209 })
  }
  const metadata = { properties: { a: ' '.repeat(64_000) } }
  expect(await api(REGISTER, { ...avro(), metadata })).toMatchObject({ code: 42209 })
  expect(await api('POST /subjects/:.__GLOBAL:s/versions', avro())).toMatchObject({ code: 42208 })
})

test('metadata is inherited, and starts a new compatibility group', async () => {
  const api = openRegistry()
  const major = (value: string) => ({ metadata: { properties: { major: value } } })
  await api('PUT /config', { compatibilityGroup: 'major' })
  await api(REGISTER, { ...avro(), ...major('1') })
  expect(await api(REGISTER, avro(field('int')))).toMatchObject({ code: 409 })
  expect(await api(REGISTER, { ...avro(field('int')), ...major('2') })).toMatchObject({ id: 2 })
  expect(await api(REGISTER, avro(field('long')))).toMatchObject(major('2'))
  expect(await api('GET /subjects/s/metadata?key=major&value=1')).toMatchObject({ version: 1 })
})

test('an import keeps Avro names that a new schema may not have', async () => {
  const api = openRegistry()
  const old = avro([{ name: 'my-col', type: 'int' }], 'My-Row')
  expect(await api(REGISTER, old)).toMatchObject({ code: 42201 })
  await api('PUT /mode/s', { mode: 'IMPORT' })
  expect(await api(REGISTER, { ...old, id: 9, version: 1 })).toMatchObject({ id: 9 })
  await api('PUT /mode/s', { mode: 'READWRITE' })
  expect(await api('POST /subjects/s', old)).toMatchObject({ id: 9 })
  expect(await api(REGISTER, old)).toMatchObject({ id: 9 })
  const next = avro([{ name: 'my-col', type: 'long' }], 'My-Row')
  for (const route of [REGISTER, 'POST /compatibility/subjects/s/versions']) {
    expect(await api(route, next)).toMatchObject({ code: 42201 })
  }
})

test.each([
  ['confluent/type/variant', 'confluent.type.Variant a = 1;'],
  ['google/type/localized_text', 'google.type.LocalizedText a = 1;'],
  ['google/protobuf/cpp_features', 'string a = 1 [features.(pb.cpp).string_type = CORD];'],
  ['google/protobuf/java_features', 'string a = 1 [features.(pb.java).utf8_validation = VERIFY];'],
  ['google/protobuf/go_features', 'option features.(pb.go).api_level = API_OPAQUE;'],
])('%s needs no reference, as text or in a descriptor', async (path, body) => {
  const api = openRegistry()
  const schema = `edition = "2023"; import "${path}.proto"; message M { ${body} }`
  expect(await api(REGISTER, { schemaType: 'PROTOBUF', schema })).toMatchObject({ id: 1 })
  const stored = await api('GET /subjects/s/versions/1?format=serialized')
  const again = await api(REGISTER, { schemaType: 'PROTOBUF', schema: stored.schema })
  expect(again).toMatchObject({ id: 1 })
})

test("a member of a oneof may be optional, as .NET's serializer has written it", async () => {
  const api = openRegistry()
  const proto = (label: string) => ({
    schemaType: 'PROTOBUF',
    schema: `syntax = "proto3"; message A { oneof _t { ${label} int32 t = 6; } }`,
  })
  expect(await api(REGISTER, proto('optional'))).toMatchObject({ id: 1 })
  expect(await api(REGISTER, proto(''))).toMatchObject({ id: 1 })
  expect(await api(REGISTER, proto('repeated'))).toMatchObject({ code: 42201 })
})

test("edition 2024's export and local stay in the text and in the descriptor", async () => {
  const api = openRegistry()
  const schema = 'edition = "2024"; export message A { local enum local { Z = 0; } local a = 1; }'
  expect(await api(REGISTER, { schemaType: 'PROTOBUF', schema })).toMatchObject({ id: 1 })
  const stored = await api('GET /subjects/s/versions/1?format=serialized')
  await api('POST /subjects/t/versions', { schemaType: 'PROTOBUF', schema: stored.schema })
  const { schema: text } = await api('GET /subjects/t/versions/1')
  expect(text).toMatch(/export message A [^]* local enum local /)
})

const to = (name: string, version = 1) => ({ name, subject: name, version })

test('a GUID covers the schemas that its references name', async () => {
  const guidWith = async (type: string): Promise<string> => {
    const api = openRegistry()
    await api('POST /subjects/A/versions', avro(field(type), 'A'))
    return (await api(REGISTER, { ...avro(field('A')), references: [to('A')] })).guid
  }
  expect(await guidWith('int')).toBe(await guidWith('int'))
  expect(await guidWith('int')).not.toBe(await guidWith('long'))
})

test('a new Avro schema uses no type to which its references give two encodings', async () => {
  const api = openRegistry()
  for (const fields of [field('int'), field('int', { doc: 'a', default: 1 }), field('double')])
    await api('POST /subjects/A/versions', avro(fields, 'A'))
  await api('POST /subjects/B/versions', { ...avro(field('A'), 'B'), references: [to('A')] })
  const using = (version: number) =>
    api(REGISTER, { ...avro(field('A')), references: [to('A', version), to('B')] })
  expect((await using(3)).message).toContain('define A in two ways')
  expect(await using(2)).toMatchObject({ version: 1 })
})

test('the newest version of a file counts, in any order of the references', async () => {
  const api = openRegistry()
  const register = (subject: string, schema: string, references: object[] = []) =>
    api(`POST /subjects/${subject}/versions`, { schemaType: 'PROTOBUF', schema, references })
  await register('a', 'message A {}')
  await register('a', 'message A {} message New {}')
  await register('b', 'import "a"; message B {}', [to('a')])
  const schema = 'import "a"; import "b"; message M { optional New n = 1; }'
  expect(await register('s', schema, [to('a', 2), to('b')])).toMatchObject({ version: 1 })
  expect(await register('t', schema, [to('b'), to('a', 2)])).toMatchObject({ version: 1 })
})
