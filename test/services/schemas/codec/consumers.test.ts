// Stored records read as Confluent's deserializers and Google's libraries read them.
// Validation still refuses those that break their schema.
import { describe, expect, test } from 'vitest'
import { codecOf, faultOf, rowOf } from './support.ts'

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const record = (type: unknown): object => ({
  type: 'record',
  name: 'R',
  fields: [{ name: 'v', type }],
})

describe('Avro', () => {
  const decimal = { type: 'bytes', logicalType: 'decimal', precision: 10, scale: 2 }

  test.each([
    [decimal, [0x04, 0xd2], '12.34'],
    [{ ...decimal, precision: 20 }, [0x06, 0x00, 0x39], '3932.73'],
    [decimal, [0x00, 0x02, 0x05], '5.17'],
    [decimal, [0x00], '0.00'],
    [{ type: 'bytes', logicalType: 'other' }, [0x04, 0x05], '"BAU="'],
  ])('bytes as the whole schema have no length: %j %j', (schema, bytes, json) => {
    const [codec, payload] = [codecOf('AVRO', schema), Uint8Array.from(bytes)]
    codec.check(payload)
    expect([rowOf(codec, payload), codec.toJson(payload)]).toEqual([json, json])
    expect(codec.fromJson(json)).toEqual(payload)
  })

  test('a decimal with a length, as 0.3.0 encoded it, is read if only that fits', () => {
    const [codec, payload] = [codecOf('AVRO', { ...decimal, precision: 5 }), Uint8Array.of(4, 2, 5)]
    codec.check(payload)
    expect([rowOf(codec, payload), codec.toJson(payload)]).toEqual(['5.17', '5.17'])
  })

  test.each([
    [decimal, [0x04, 0x02, 0x05], '2626.61', '5.17'],
    [decimal, [0x02, 0x05], '5.17', '0.05'],
    [{ type: 'bytes', logicalType: 'other' }, [0x02, 0x05], '"AgU="', '"BQ=="'],
  ])('bytes that fit with and without a length show both: %j %j', (schema, bytes, bare, sized) => {
    const [codec, payload] = [codecOf('AVRO', schema), Uint8Array.from(bytes)]
    const both = `${bare}, or ${sized} if it starts with a length, as release 0.3.0 encoded it`
    codec.check(payload)
    expect(JSON.parse(rowOf(codec, payload))).toEqual({ value: null, value_raw: both })
    expect(faultOf(() => codec.toJson(payload))).toBe(`is ${both}; set schema.avro.decimal.form`)
  })

  test.each([4, 10])('no decimal of %i digits is misread, whoever encoded it', (precision) => {
    const codec = codecOf('AVRO', { ...decimal, precision, scale: 0 })
    const sized = codecOf('AVRO', record({ ...decimal, precision, scale: 0 }))
    for (let value = -9999; value <= 9999; value += 7) {
      expect(codec.toJson(codec.fromJson(`${value}`))).toBe(`${value}`)
      const released = sized.fromJson(`{"v":${value}}`)
      for (const payload of [released, released.subarray(1)]) {
        expect(rowOf(codec, payload)).toMatch(new RegExp(`^${value}$|null.*[" ]${value}[, ]`))
      }
    }
  })

  test("Connect's decimal as the whole schema needs no logical type", () => {
    const codec = codecOf('AVRO', {
      type: 'bytes',
      'connect.name': 'org.apache.kafka.connect.data.Decimal',
      'connect.parameters': { scale: '2' },
    })
    expect(rowOf(codec, Uint8Array.of(2, 5))).toBe('5.17')
  })

  test('zeros after the value are padding, and other bytes are a fault', () => {
    const [codec, padded] = [codecOf('AVRO', record('int')), Uint8Array.of(2, 0, 0, 0)]
    expect([rowOf(codec, padded), codec.toJson(padded)]).toEqual(['{"v":1}', '{"v":1}'])
    expect(faultOf(() => codec.check(padded))).toBe('has 3 bytes after its end')
    expect(faultOf(() => codec.read(Uint8Array.of(2, 0, 1, 0)))).toBe('has 3 bytes after its end')
  })

  test.each(['', '9a70215f229f432b982441e4c4a97ec3', '{9A70215F-229F-432B-9824-41E4C4A97EC3}'])(
    'the UUID "%s" keeps its text',
    (text) => {
      const codec = codecOf('AVRO', { type: 'string', logicalType: 'uuid' })
      const payload = Uint8Array.of(2 * text.length, ...bytesOf(text))
      expect([rowOf(codec, payload), codec.toJson(payload)]).toEqual([`"${text}"`, `"${text}"`])
      expect(faultOf(() => codec.check(payload))).toBe('must be a UUID')
    },
  )
})

describe('Protobuf', () => {
  const proto2 = (body: string, rest = '') =>
    codecOf('PROTOBUF', `syntax = "proto2"; message M { ${body} } enum E { A = 1; B = 2; } ${rest}`)
  const NOTHING = new Uint8Array(0)

  test.each([
    ['int32', '-0x10', '-16'],
    ['sint64', '-9223372036854775808', '-9223372036854775808'],
    ['uint64', '18446744073709551615', '18446744073709551615'],
    ['fixed32', '010', '8'],
    ['bool', 'true', 'true'],
    ['bool', 'false', 'false'],
    ['float', '0.1', '0.1'],
    ['double', '-inf', '"-Infinity"'],
    ['double', 'nan', '"NaN"'],
    ['double', '1e3', '1000'],
    ['string', '"é\\n"', '"é\\n"'],
    ['bytes', '"\\377a"', '"/2E="'],
    ['E', 'B', '"B"'],
    ['E', 'C', 'null'],
    ['int32', '4294967296', 'null'],
  ])('an absent %s with the default %s is %s in a row', (type, fallback, json) => {
    const codec = proto2(`optional ${type} v = 1 [default = ${fallback}];`)
    expect(rowOf(codec, NOTHING)).toBe(`{"v":${json}}`)
    expect(codec.toJson(NOTHING)).toBe('{"v":null}')
    expect(codec.fromJson('{}')).toEqual(NOTHING)
  })

  test('a default fills nested messages, but no other member of a oneof', () => {
    const codec = proto2(
      'repeated N n = 1; optional N none = 2; ' +
        'oneof o { int32 a = 3 [default = 3]; int32 b = 4; }',
      'message N { optional int32 x = 1 [default = 7]; optional int32 y = 2; }',
    )
    expect(rowOf(codec, codec.fromJson('{"n":[{},{"x":0}],"b":1}'))).toBe(
      '{"n":[{"x":7,"y":null},{"x":0,"y":null}],"none":null,"a":null,"b":1}',
    )
    const edition = 'edition = "2023"; message M { int32 v = 1 [default = 5]; }'
    expect(rowOf(codecOf('PROTOBUF', edition), NOTHING)).toBe('{"v":5}')
  })

  test('an unknown number of a closed enum is its digits', () => {
    const [codec, payload] = [proto2('optional E v = 1 [default = A];'), Uint8Array.of(8, 9)]
    expect([rowOf(codec, payload), codec.toJson(payload)]).toEqual(['{"v":"9"}', '{"v":"9"}'])
    expect(faultOf(() => codec.check(payload))).toBe('field v must be one of A, B')
    expect(faultOf(() => codec.fromJson('{"v":9}'))).toBe('field v must be one of A, B')
  })

  const known = codecOf(
    'PROTOBUF',
    `syntax = "proto3";
    import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
    message M { google.protobuf.Timestamp at = 1; google.protobuf.Int32Value count = 2;
      map<string, N> named = 3; map<string, google.protobuf.Int32Value> counts = 4; }
    message N { int32 n = 1; }`,
  )

  test('a Timestamp or a wrapper that occurs twice is merged', () => {
    const first = known.fromJson('{"at":"1969-11-14T22:13:20.5Z","count":5}')
    const merged = (json: string): unknown =>
      JSON.parse(rowOf(known, Buffer.concat([first, known.fromJson(json)])))
    expect(merged('{"at":"1970-01-01T00:00:00.000005Z","count":0}')).toMatchObject({
      at: '1969-11-14T22:13:20.000005Z',
      count: 5,
    })
    expect(merged('{"at":"2030-01-01T00:00:00Z","count":6}')).toMatchObject({
      at: '2030-01-01T00:00:00.500Z',
      count: 6,
    })
  })

  test('an entry without its value has the empty message, so JSON cannot make it null', () => {
    const payload = Uint8Array.of(0x1a, 3, 0x0a, 1, 0x6b, 0x22, 3, 0x0a, 1, 0x6b)
    expect(rowOf(known, payload)).toContain('"named":{"k":{"n":0}},"counts":{"k":0}')
    expect(faultOf(() => known.fromJson('{"counts":{"k":null}}'))).toBe(
      'field counts.k must be an integer',
    )
  })

  test('a number for a Timestamp is refused if it could count seconds or microseconds', () => {
    for (const count of [1767261600, 1767261600000, 1767261600000000, -1]) {
      expect(faultOf(() => known.fromJson(`{"at":${count}}`))).toBe(
        'field at must be a timestamp like 2030-01-31T23:59:59Z, because a number has no unit',
      )
    }
    expect(known.toJson(known.fromJson('{"at":1767261600000000000}'))).toContain('2026-01-01T10')
    expect(known.toJson(known.fromJson('{"at":0}'))).toContain('1970-01-01T00')
  })

  test('an extension that the schema declares is a field', () => {
    const codec = proto2(
      'optional int32 n = 1; extensions 100 to 200;',
      'extend M { optional int32 tip = 100; } message O { extend M { repeated E n = 101; } }',
    )
    const payload = Uint8Array.of(8, 5, 0xa0, 6, 7, 0xa8, 6, 2)
    const json = '{"n":5,"tip":7,"[O.n]":["B"]}'
    expect([rowOf(codec, payload), codec.toJson(payload)]).toEqual([json, json])
    expect(codec.fromJson(json)).toEqual(payload)
    expect(codec.fromJson('{"n":5,"[tip]":7,"[O.n]":["B"]}')).toEqual(payload)
  })
})

describe('JSON Schema', () => {
  const of = (v: object) => codecOf('JSON', { type: 'object', properties: { v } })
  const text = { type: 'string' }

  test.each([
    ['^.{1,2048}$', 'a'.repeat(2048), 'a'.repeat(2049)],
    ['^[\\s\\S]{0,65535}$', 'a\n', 'a'.repeat(65_536)],
    ['^\\p{Script=Greek}+$', 'α', 'a'],
    ['^\\p{IsLatin}\\P{IsLatin}$', 'éα', 'éa'],
    ['\\A\\d+\\z', '12', '12\n'],
    ['\\A\\\\A\\Z', '\\A\n', 'A'],
    ['^\\p{Alnum}[\\p{Punct}\\h]\\P{XDigit}$', 'a\tg', 'a-f'],
    ['(?s)^a.b$', 'a\nb', 'ab'],
    ['^\\uD83D\\uDE00$', '😀', 'a'],
  ])('the pattern %s works', (pattern, valid, invalid) => {
    const codec = codecOf('JSON', { pattern })
    const check = (json: string) => faultOf(() => codec.check(bytesOf(JSON.stringify(json))))
    expect(check(valid)).toBe('')
    expect(check(invalid)).toContain('must match pattern')
  })

  test.each([
    [{ ...text, pattern: '(a)\\1' }, 'the pattern (a)\\1 is not supported'],
    [{ ...text, pattern: 'a{200001}' }, 'repeats too much'],
    [{ ...text, $dynamicRef: '#a' }, '$dynamicRef is not supported'],
    [{ ...text, pattern: 'b' }, 'must match pattern'],
    [{ ...text, oneOf: [{ pattern: 'a' }, { pattern: 'b' }] }, ''],
    [{ ...text, not: { pattern: 'b' } }, ''],
    [{ ...text, if: { pattern: 'b' }, then: false }, ''],
  ])('a read needs no pattern: %j', (schema, verdict) => {
    const [codec, json] = [of(schema), '{"v":"aa"}']
    expect([rowOf(codec, bytesOf(json)), codec.toJson(bytesOf(json))]).toEqual([json, json])
    const fault = faultOf(() => codec.check(bytesOf(json)))
    expect(verdict === '' ? fault === '' : fault.includes(verdict), fault).toBe(true)
    expect(faultOf(() => codec.read(bytesOf('{"v":1}')))).toBe('field v must be string')
  })

  test('a read keeps the members that only a pattern allows', () => {
    const patternProperties = { '^(a)\\1': { type: 'integer' } }
    const codec = of({ type: 'object', patternProperties, additionalProperties: false })
    expect(rowOf(codec, bytesOf('{"v":{"aa":1}}'))).toBe('{"v":{"aa":1}}')
  })

  test('a read skips a byte order mark', () => {
    const [codec, payload] = [of(text), bytesOf('\ufeff{"v":"a"}')]
    expect([rowOf(codec, payload), codec.toJson(payload)]).toEqual(['{"v":"a"}', '{"v":"a"}'])
  })

  const DECIMAL = {
    title: 'org.apache.kafka.connect.data.Decimal',
    'connect.type': 'bytes',
    'connect.parameters': { scale: '2' },
  }

  test.each([
    [{ 'connect.type': 'float64' }, '"NaN"', '"NaN"'],
    [{ 'connect.type': 'float32' }, '"-Infinity"', '"-Infinity"'],
    [{ 'connect.type': 'float64' }, '"many"', 'null,"v_raw":"\\"many\\""'],
    [DECIMAL, '"BNI="', '12.34'],
  ])("Connect's number %j can be the string %s", (connect, json, row) => {
    const codec = of({ oneOf: [{ type: 'null' }, { type: 'number', ...connect }] })
    const payload = bytesOf(`{"v":${json}}`)
    expect(rowOf(codec, payload)).toBe(`{"v":${row}}`)
    expect(faultOf(() => codec.check(payload))).toBe('field v must be number')
  })
})
