// Tests JSON and NDJSON in the encodings that editors, shells and Windows produce. Unambiguous
// encodings are accepted. Others are rejected before any record is stored.
import { describe, expect, test } from 'vitest'
import { JSON_BODY, LINES_BODY, RECORDS, jsonOf, openGateway } from './support.ts'
import type { TestGateway } from './support.ts'

const ENVELOPED = `${RECORDS}?envelope=true`
const latin1 = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0))
const utf16 = (text: string) => Uint8Array.from(Buffer.from(`\ufeff${text}`, 'utf16le'))
const utf16be = (text: string) => Uint8Array.from(Buffer.from(utf16(text)).swap16())

const valuesOf = async ({ get }: TestGateway): Promise<readonly unknown[]> =>
  (await jsonOf(await get('/v1/topics/t/partitions/0/records'))).records.map(({ value }) => value)

describe('text in an unambiguous encoding', () => {
  const record = '{"value":"grün"}'
  test.each([
    ['JSON with a mark', RECORDS, JSON_BODY, `\ufeff${record}`, ['grün']],
    ['JSON in UTF-16', RECORDS, JSON_BODY, utf16(record), ['grün']],
    ['JSON in UTF-16, big-endian', RECORDS, JSON_BODY, utf16be(record), ['grün']],
    ['JSON with CR LF', RECORDS, JSON_BODY, `[\r\n${record}\r\n]\r\n`, ['grün']],
    ['lines with a mark', RECORDS, LINES_BODY, `\ufeff1\n2\n`, ['1', '2']],
    ['lines with CR LF', RECORDS, LINES_BODY, '1\r\n\r\n2\r\n3', ['1', '2', '3']],
    ['lines in UTF-16 with CR LF', RECORDS, LINES_BODY, utf16('"ü"\r\n2\r\n'), ['"ü"', '2']],
    [
      'records in lines',
      ENVELOPED,
      LINES_BODY,
      `\ufeff${record}\r\n${record}\r\n`,
      ['grün', 'grün'],
    ],
    ['records in lines of UTF-16', ENVELOPED, LINES_BODY, utf16(`${record}\r\n`), ['grün']],
  ])('%s is read', async (_, path, type, body, values) => {
    const gateway = await openGateway()
    await jsonOf(await gateway.post(path, body, type))
    expect(await valuesOf(gateway)).toEqual(values)
  })

  test('any other type keeps every byte', async () => {
    const gateway = await openGateway()
    const body = latin1('\xff\xfegr\xfcn\r\n')
    await jsonOf(await gateway.post(RECORDS, body, { 'content-type': 'text/csv' }))
    const answer = await gateway.get('/v1/topics/t/partitions/0/records?format=raw')
    expect(new Uint8Array(await answer.arrayBuffer())).toEqual(body)
  })
})

describe('text in an ambiguous encoding', () => {
  const wrong = '{"value":"gr\xfcn\\n"}'
  test.each([
    ['JSON in Latin-1', RECORDS, JSON_BODY, latin1(wrong), 12, 'byte 12 is FC'],
    ['lines in Latin-1', RECORDS, LINES_BODY, latin1(`{}\n${wrong}`), 15, 'byte 15 is FC'],
    ['records in lines', ENVELOPED, LINES_BODY, latin1(`{}\n${wrong}`), 15, 'byte 15 is FC'],
    ['a name in Latin-1', RECORDS, JSON_BODY, latin1('{"\xfc":1}'), 2, 'byte 2 is FC'],
    ['a long body', RECORDS, LINES_BODY, latin1(`${'x\n'.repeat(50_000)}\xfc`), 100_000, 'is FC'],
    ['UTF-16 without a mark', RECORDS, JSON_BODY, utf16('{}').subarray(2), 1, 'UTF-16'],
    ['lines of it', RECORDS, LINES_BODY, utf16('{}').subarray(2), 1, 'UTF-16'],
    ['a letter that ends early', RECORDS, JSON_BODY, latin1('"\xe2\x82'), 1, 'byte 1 is E2'],
  ])('%s is rejected with its position', async (_, path, type, body, position, detail) => {
    const gateway = await openGateway()
    const problem = await jsonOf(await gateway.post(path, body, type), 400)
    expect(problem).toMatchObject({ position })
    expect(problem.detail).toMatch(detail)
    expect(await valuesOf(gateway)).toEqual([])
  })

  test.each([
    [`${RECORDS}?key=gr%FCn`, 400],
    [`${RECORDS}?key=gr%C3%BCn`, 200],
    [`${RECORDS}?key=100%`, 200],
    ['/v1/topics/gr%FCn/records', 400],
  ])('%%-escapes of %s are answered with %i', async (path, status) => {
    const gateway = await openGateway()
    expect((await gateway.post(path, '1', LINES_BODY)).status).toBe(status)
  })
})

test.each([
  ['PUT', '/v1/topics/x', '{"settings":{"\xfc":"1"}}'],
  ['PUT', '/v1/groups/g/offsets', '[{"topic":"\xfc"}]'],
])('%s %s applies the same encoding check', async (method, path, body) => {
  const { app } = await openGateway()
  const answer = await app.request(path, { method, body: latin1(body), headers: JSON_BODY })
  expect((await jsonOf(answer, 400)).detail).toMatch('FC')
})

describe('NDJSON', () => {
  test.each([
    ['blank lines', '\n1\n  \n\t\r\n2\n ', ['1', '2']],
    ['CR line ends', '{"a":1}\r{"a":2}\r', ['{"a":1}', '{"a":2}']],
    ['CR line ends and blank lines', '\ufeffa\r\r \rb', ['a', 'b']],
    ['mixed line ends', '1\r2\n3\r\n{}\r[]\r\r\n', ['1', '2', '3', '{}', '[]']],
    ['a CR within text', '10%\r20%\ndone\n', ['10%\r20%', 'done']],
    ['a CR within a value', '{"a":\r1}\n2\n', ['{"a":\r1}', '2']],
    ['spaces around a value', ' 1 \n\t{} \n', [' 1 ', '\t{} ']],
    ['lines that are not JSON', '[INFO] up\n{oops\nplain\n', ['[INFO] up', '{oops', 'plain']],
    ['an array on each line', '[1,2]\n[3]\n', ['[1,2]', '[3]']],
    ['a value with text after it', '[1] a\n{} b\n', ['[1] a', '{} b']],
  ])('with %s is stored line by line', async (_, body, values) => {
    const gateway = await openGateway()
    await jsonOf(await gateway.post(RECORDS, body, LINES_BODY))
    expect(await valuesOf(gateway)).toEqual(values)
  })

  test('with records accepts the same line ends', async () => {
    const gateway = await openGateway()
    await jsonOf(await gateway.post(ENVELOPED, '{"value":"a"}\r \r{"value":"b"}\r', LINES_BODY))
    expect(await valuesOf(gateway)).toEqual(['a', 'b'])
  })

  const indented = JSON.stringify({ value: { page: '/' } }, null, 2)
  test.each([
    ['an indented object', indented, 0],
    ['an indented array', JSON.stringify([{ value: 1 }, { value: 2 }], null, '\t'), 0],
    ['an array with an element on each line', '[{"value":1},\n{"value":2}]\n', 0],
    ['a closing bracket on its own line', '{"value":{}\n}', 0],
    ['a sequence of indented objects', `${indented}\n${indented}\n`, 0],
    ['an indented object after a line', `{}\n${indented}`, 3],
    ['indentation with CR LF and a mark', `\ufeff${indented.replaceAll('\n', '\r\n')}`, 3],
    ['indentation with CR', indented.replaceAll('\n', '\r'), 0],
  ])('rejects %s and names application/json', async (_, body, position) => {
    const gateway = await openGateway()
    for (const path of [RECORDS, ENVELOPED]) {
      const problem = await jsonOf(await gateway.post(path, body, LINES_BODY), 400)
      expect(problem).toMatchObject({ position })
      expect(problem.detail).toMatch('application/json')
    }
    expect(await valuesOf(gateway)).toEqual([])
  })
})

describe('a time', () => {
  const timed = (timestamp: string): string => JSON.stringify({ timestamp })

  test.each([
    ['2026-01-06 12:30:00Z', 0],
    ['2026-01-06t12:30z', 0],
    ['2026-01-06T13:30:00+0100', 0],
    ['2026-01-06 13:30:00+01', 0],
    ['2026-01-06 13:30:00 +0100', 0],
    ['2026-01-06 12:00:00-0030', 0],
    ['2026-01-06 18:00:00.123456+05:30', 123],
    ['2026-01-06 12:30:00,5 UTC', 500],
  ])('%s is read in records and in URLs', async (text, ms) => {
    const gateway = await openGateway()
    const timestamp = Date.UTC(2026, 0, 6, 12, 30, 0, ms)
    await jsonOf(await gateway.post(RECORDS, timed(text), JSON_BODY))
    for (const from of [encodeURIComponent(text), text]) {
      const response = await gateway.get(`/v1/archive/t?from=${from}&to=${timestamp + 1}`)
      expect(await jsonOf(response)).toMatchObject({ timestamp })
    }
  })

  test.each(['2026-01-06 12:30:00', '2026-01-06 12:30+010', '2026-01-06 12:30 CET', '06/01/2026'])(
    '%s is rejected as ambiguous',
    async (text) => {
      const gateway = await openGateway()
      const problem = await jsonOf(await gateway.post(RECORDS, timed(text), JSON_BODY), 400)
      expect(problem.detail).toMatch('with a zone')
    },
  )
})
