// Contexts: their ids, references and settings, and the parts of a broker that look up ids.
import { expect, test } from 'vitest'
import {
  encodeRecord,
  type Encoded,
} from '../../../../src/services/schemas/core/registry/records.ts'
import { ORDERS, HttpFixture } from '../../../edge/cluster/fixture.ts'
import { VALIDATED, register, send, textOf } from '../payloads/support.ts'
import { avro, compacted, openRegistry, purge } from './support.ts'

const named = (name: string) => avro([], name)
const record = (name: string) => ({ type: 'record', name: 'R', fields: [{ name, type: 'long' }] })

test('an id is that of the context that the request names, also after a takeover', async () => {
  const log = Object.entries({ s: 'A', ':.eu:t': 'B', ':.eu:u': 'B', ':.us:u': 'C' }).map(
    ([subject, name]) =>
      encodeRecord(JSON.stringify({ keytype: 'SCHEMA', subject, version: 1, magic: 1 }), {
        subject,
        version: 1,
        id: 1,
        ...named(name),
      }),
  )
  const api = openRegistry(log)
  for (const [path, expected] of Object.entries({
    '/schemas/ids/1': named('A'),
    '/schemas/ids/1?subject=other': named('A'),
    '/schemas/ids/1?subject=:.eu:t': { ...named('B'), subject: ':.eu:t' },
    '/schemas/ids/1?subject=t': named('B'),
    '/contexts/.us/schemas/ids/1': named('C'),
    '/contexts/us/subjects/u/versions/1': named('C'),
    '/schemas/ids/1?subject=u': { code: 40403 },
    '/schemas/ids/1?subject=:.none:': { code: 40403 },
    '/schemas/ids/0x1': { code: 40403 },
    '/contexts/./schemas/ids/1?subject=t': named('A'),
    '/contexts/.eu/schemas/ids/1/subjects': [':.eu:t', ':.eu:u'],
    '/contexts': ['.', '.eu', '.us'],
    '/subjects': [':.eu:t', ':.eu:u', ':.us:u', 's'],
    '/subjects?subjectPrefix=:*:u': [':.eu:u', ':.us:u'],
    '/contexts/.us/subjects': [':.us:u'],
    '/schemas': [{ subject: 's' }],
    '/contexts/a:b/subjects': { code: 400 },
  })) {
    expect(await api(`GET ${path}`), path).toMatchObject(expected)
  }
})

test('a context issues no id twice, even if a gap lost the whole context', async () => {
  const log: Encoded[] = []
  const api = openRegistry(log)
  expect(await api('POST /subjects/s/versions', named('A'))).toMatchObject({ id: 1 })
  expect(await api('POST /subjects/:.eu:s/versions', named('B'))).toMatchObject({ id: 1 })
  expect(await api('POST /subjects/:.eu:t/versions', named('A'))).toMatchObject({ id: 2 })
  await purge(api, ':.eu:t')
  const next = (subject: string, gap = 0) =>
    openRegistry(compacted(log), gap)(`POST /subjects/${subject}/versions`, named('C'))
  expect(await next(':.eu:u')).toMatchObject({ id: 3 })
  expect(await next('u')).toMatchObject({ id: 2 })
  expect(await next(':.eu:u', 1e9)).toMatchObject({ id: 1_000_003 })
  expect(await next(':.lost:u', 1e9)).toMatchObject({ id: 1_000_001 })
})

test('a reference stays in its context unless it names another', async () => {
  const api = openRegistry()
  const user = (subject: string) => ({
    ...avro([{ name: 'a', type: 'Base' }]),
    references: [{ name: 'Base', subject, version: 1 }],
  })
  await api('POST /subjects/base/versions', named('Base'))
  expect(await api('POST /subjects/:.eu:s/versions', user('base'))).toMatchObject({ code: 42201 })
  await api('POST /subjects/:.eu:base/versions', named('Base'))
  const own = await api('POST /subjects/:.eu:s/versions', user('base'))
  expect(await api('POST /subjects/:.eu:s', user(':.eu:base'))).toMatchObject({ id: own.id })
  expect(await api('GET /subjects/:.eu:s/versions/1?referenceFormat=qualified')).toMatchObject(
    user(':.eu:base'),
  )
  expect((await api('POST /subjects/s/versions', user('base'))).guid).not.toBe(own.guid)
  await api('POST /subjects/:.us:s/versions', user(':.eu:base'))
  await purge(api, ':.eu:s')
  expect((await api('DELETE /subjects/:.eu:base')).message).toContain('1 of the context .us')
})

test('a subject has the settings of its context, and then the global ones', async () => {
  const api = openRegistry()
  await api('PUT /config', { compatibility: 'NONE' })
  await api('PUT /contexts/.eu/config', { compatibility: 'FULL' })
  await api('PUT /config/:.__GLOBAL:', { compatibility: 'FORWARD' })
  for (const [subject, level] of Object.entries({
    s: 'NONE',
    ':.eu:s': 'FULL',
    ':.us:s': 'FORWARD',
  })) {
    expect(await api(`GET /config/${subject}?defaultToGlobal=true`)).toEqual({
      compatibilityLevel: level,
    })
  }
  await api('POST /subjects/s/versions', avro())
  await api('PUT /mode/:.eu:', { mode: 'IMPORT' })
  expect(await api('POST /subjects/:.eu:s/versions', { ...named('B'), id: 1 })).toMatchObject({
    id: 1,
  })
  expect(await api('POST /subjects/t/versions', named('C'))).toMatchObject({ id: 2 })
})

test('validation and conversions use the context of the topic', () =>
  HttpFixture.run(
    async (stage, cluster) => {
      const http = stage.standalone()
      await register(http, 'orders-value', record('cents'))
      await register(http, ':.eu:orders-value', record('euros'))
      await register(http, '%3A.us%3Avisits-value', record('seconds'))
      await cluster.client.createTopic('visits', {})
      const post = (path: string, body: object) => send(http, `${path}/records?partition=0`, body)
      const read = (path: string) =>
        textOf(http(`${path}/partitions/0/records?format=ndjson&decode=true`))
      expect(await post(ORDERS, { value: { cents: 7 } })).toMatchObject({ status: 422 })
      expect(await post(ORDERS, { value: { euros: 7 } })).toMatchObject({ status: 200 })
      const raw = {
        headers: { 'content-type': 'application/octet-stream' },
        body: Uint8Array.of(0, 0, 0, 0, 1, 14),
      }
      await send(http, '/v1/topics/visits/records?partition=0', '', raw)
      expect(await read(ORDERS)).toBe('{"euros":7}\n')
      expect(await read('/v1/topics/visits')).toBe('{"seconds":7}\n')
      for (const root of ['', '/contexts/.eu']) {
        const path = `${root}/compatibility/subjects/orders-value/versions/?verbose=true`
        const schema = JSON.stringify(record('euros'))
        expect(await send(http, path, { schema })).toMatchObject({ is_compatible: root !== '' })
      }
    },
    { ...VALIDATED, 'confluent.schema.validation.context.name': '.eu' },
  ))
