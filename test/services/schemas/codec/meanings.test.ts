// The natural shapes of Connect's, Debezium's and Google's types, and values that they cannot hold.
import { describe, expect, test } from 'vitest'
import type { Codec } from '../../../../src/services/schemas/core/codec/codec.ts'
import { valueToJson } from '../../../../src/services/schemas/core/codec/json-out.ts'
import { codecOf } from './support.ts'

/** Returns the JSON of the value that a table gets. */
function rowOf(codec: Codec, input: string | Uint8Array): string {
  const payload = typeof input === 'string' ? codec.fromJson(input) : input
  codec.check(payload)
  const { shape, value } = codec.read(payload)
  return valueToJson(shape, value)
}
const avroOf = (type: unknown): Codec =>
  codecOf('AVRO', { type: 'record', name: 'R', fields: [{ name: 'v', type: ['null', type] }] })
const jsonOf = (type: unknown): Codec =>
  codecOf('JSON', { type: 'object', properties: { v: { oneOf: [{ type: 'null' }, type] } } })
const DECIMAL = 'org.apache.kafka.connect.data.Decimal'

describe("Connect's and Debezium's types", () => {
  test.each([
    ['Date', 'int', '19782', '"2024-02-29"'],
    ['Date', 'int', '-719528', '"0000-01-01"'],
    ['Date', 'int', '-2147472692', '2147483647'],
    ['Date', 'int', '-2147472691', '-2147483647'],
    ['Time', 'int', '1500', '"00:00:01.500"'],
    ['MicroTime', 'long', '86400000000', '86400000000'],
    ['NanoTime', 'long', '1', '"00:00:00.000000001"'],
    ['Timestamp', 'long', '-1', '"1969-12-31T23:59:59.999"'],
    ['Timestamp', 'long', '9223372036825200000', '9223372036854775807'],
    ['MicroTimestamp', 'long', '1', '"1970-01-01T00:00:00.000001"'],
    ['MicroTimestamp', 'long', '-9223372036832400000', '-9223372036854775807'],
    ['NanoTimestamp', 'long', '9223372036854775807', '9223372036854775807000'],
    ['ZonedTimestamp', 'string', '"2030-01-01T02:00:00.5+02:00"', '"2030-01-01T00:00:00.500Z"'],
    ['ZonedTimestamp', 'string', '"1900-01-01T00:19:32+00:19:32"', '"1900-01-01T00:00:00.000Z"'],
    ['ZonedTimestamp', 'string', '"+10000-01-01T00:00:00Z"', '253402300800000000'],
    ['ZonedTimestamp', 'string', '"-0001-12-31T00:00:00Z"', '-62167305600000000'],
    ['ZonedTimestamp', 'string', '"-infinity"', '-9223372036854775807'],
    ['ZonedTimestamp', 'string', '"so\\u0000on"', 'null,"v_raw":"so\\u0000on"'],
    [
      'ZonedTimestamp',
      'string',
      '"2030-01-01T00:00:00.0000011Z"',
      '"2030-01-01T00:00:00.000001Z","v_raw":"2030-01-01T00:00:00.0000011Z"',
    ],
    ['IsoDate', 'string', '"2024-02-29Z"', '"2024-02-29"'],
    ['IsoTime', 'string', '"24:00:00Z"', '86400000000000'],
  ])('reads the %s (%s) %s', (name, type, plain, natural) => {
    const title = `io.debezium.time.${name}`
    const json = `{"v":${plain}}`
    for (const codec of [
      avroOf({ type, 'connect.name': title }),
      jsonOf({ type: type === 'string' ? type : 'integer', title }),
    ]) {
      expect(rowOf(codec, json)).toBe(`{"v":${natural}}`)
      expect(codec.toJson(codec.fromJson(json))).toBe(json)
    }
  })

  test.each([
    [4, -2, '"BNI="', '123400'],
    [3, 5, '"ew=="', '0.00123'],
    [2, 3, '"z8c="', '-12.345'],
    [64, 127, '"AA=="', '0.000000000000000000'],
  ])('reads a decimal of precision %i and scale %i', (precision, scale, plain, natural) => {
    const parameters = { scale: `${scale}`, 'connect.decimal.precision': `${precision}` }
    const connect = { 'connect.parameters': parameters, 'connect.name': DECIMAL, title: DECIMAL }
    for (const codec of [
      avroOf({ type: 'bytes', logicalType: 'decimal', precision, scale, ...connect }),
      jsonOf({ type: 'string', 'connect.type': 'bytes', ...connect }),
    ]) {
      expect(rowOf(codec, `{"v":${plain}}`)).toBe(`{"v":${natural}}`)
    }
  })

  test('widens a decimal only for a value with more digits than its precision', () => {
    const codec = avroOf({ type: 'bytes', logicalType: 'decimal', precision: 2, scale: 1 })
    const long = Uint8Array.of(2, 4, 0x30, 0x39)
    expect(rowOf(codec, long)).toBe('{"v":1234.5}')
    expect(codec.toJson(long)).toBe('{"v":1234.5}')
    expect(codec.read(long).shape).toMatchObject({ fields: [{ shape: { of: { precision: 38 } } }] })
    expect(codec.read(codec.fromJson('{"v":1}')).shape).toBe(codec.shape)
  })

  test.each([
    ['{"scale":2,"value":"z8c="}', '-123.450000000000000000'],
    ['{"scale":19,"value":"Dw=="}', '0.000000000000000002,"v_raw":"0.0000000000000000015"'],
    ['{"scale":-2147483648,"value":"AQ=="}', 'null,"v_raw":"1e2147483648"'],
  ])('reads the variable decimal %s', (plain, natural) => {
    const name = 'io.debezium.data.VariableScaleDecimal'
    const fields = [
      { name: 'scale', type: 'int' },
      { name: 'value', type: 'bytes' },
    ]
    for (const codec of [
      avroOf({ type: 'record', name, fields }),
      jsonOf({ type: 'object', title: name }),
    ]) {
      expect(rowOf(codec, `{"v":${plain}}`)).toBe(`{"v":${natural}}`)
    }
  })

  test.each([
    ['integer', 'int16', 'int'],
    ['integer', 'int64', 'long'],
    ['number', 'float32', 'float'],
    ['string', 'bytes', 'bytes'],
  ])('reads a JSON %s of the type %s', (type, connect, kind) => {
    const { shape } = codecOf('JSON', { type, 'connect.type': connect })
    expect(shape).toEqual({ kind })
  })
})

describe('well-known messages', () => {
  const FILES = ['duration', 'struct'].map((name) => `google/protobuf/${name}`)
  FILES.push(...['date', 'timeofday', 'decimal', 'money'].map((name) => `google/type/${name}`))
  const imports = [...FILES, 'confluent/type/decimal', 'confluent/meta']
    .map((path) => `import "${path}.proto";`)
    .join('')
  const meta =
    '[(confluent.field_meta) = { params: ' +
    '[{ key: "precision", value: "9" }, { value: "2", key: "scale" }] }]'

  test.each([
    ['google.protobuf.Duration v = 1', '{"seconds":-1,"nanos":-5}', '-1.000000005'],
    ['google.type.Date v = 1', '{"year":2024,"month":2,"day":29}', '"2024-02-29"'],
    ['google.type.Date v = 1', '{"month":2,"day":29}', 'null,"v_raw":"0000-02-29"'],
    [
      'repeated google.type.Date v = 1',
      '[{"year":2030}]',
      '[null],"v_raw":"[{\\"year\\":2030,\\"month\\":0,\\"day\\":0}]"',
    ],
    ['google.type.TimeOfDay v = 1', '{"hours":1,"nanos":1}', '"01:00:00.000000001"'],
    ['google.type.Decimal v = 1', '{"value":"+.25e1"}', '2.500000000000000000'],
    [
      'map<string, google.type.Money> v = 1',
      '{"a":{"currency_code":"EUR","units":-1,"nanos":-750000000}}',
      '{"a":{"currency_code":"EUR","amount":-1.750000000}}',
    ],
    [`confluent.type.Decimal v = 1 ${meta}`, '{"value":"z8c=","scale":1}', '-1234.50'],
    [
      'google.protobuf.Struct v = 1',
      '{"fields":{"a":{"list_value":{"values":[{"bool_value":false},{"number_value":1},{}]}}}}',
      '{"a":[false,1,null]}',
    ],
  ])('reads %s from %s', (field, plain, natural) => {
    const codec = codecOf('PROTOBUF', `syntax = "proto3"; ${imports} message M { ${field}; }`)
    expect(rowOf(codec, `{"v":${plain}}`)).toBe(`{"v":${natural}}`)
  })

  test('leaves another message of such a name alone', () => {
    const text = 'syntax = "proto3"; package google.type; message M { Date v = 1; }'
    const codec = codecOf('PROTOBUF', `${text} message Date { string year = 1; }`)
    expect(rowOf(codec, '{"v":{"year":"x"}}')).toBe('{"v":{"year":"x"}}')
  })
})

describe('the shape of a JSON Schema', () => {
  const [text, integer] = [{ type: 'string' }, { type: 'integer' }]
  const object = (properties: object): object => ({ type: 'object', properties })
  const [a, b] = [object({ a: text }), object({ b: integer })]

  test.each(
    [
      [{ ...a, oneOf: [{ ...b, required: ['b'] }, { required: ['c'] }] }, '{"a":"x","b":1}'],
      [{ anyOf: [a, b] }, '{"a":"x","b":1}'],
      [{ allOf: [object({ d: a }), object({ d: b })] }, '{"d":{"a":"x","b":1}}'],
      [{ ...a, if: { required: ['a'] }, then: b }, '{"a":"x","b":1}'],
      [{ ...a, dependencies: { a: b } }, '{"a":"x","b":1}'],
      [{ ...a, $ref: '#/definitions/b', definitions: { b } }, '{"a":"x","b":1}'],
      [{ type: 'object', patternProperties: { '^n': integer } }, '{"n1":1}'],
      [{ type: 'array', items: [text, integer] }, '["x",1]'],
      [object({ v: { type: ['string', 'integer', 'null'] } }), '{"v":1}'],
      [object({ next: { $ref: '#' }, a: text }), '{"next":{"a":"x"},"a":"y"}'],
      [object({ v: object({ string: text }) }), '{"v":{"string":"x"}}'],
      [object({ v: integer }), '{"v":1e3}', '{"v":1000}'],
      [
        { ...a, patternProperties: { '^n': integer } },
        '{"a":"x","n1":1}',
        '{"a":"x","additional_properties":{"n1":1}}',
      ],
      [{ anyOf: [a, b] }, '{"a":5}', '{"a":null,"b":null,"a_raw":"5"}'],
      [{ properties: { a: text } }, '[1]', '{"value":null,"value_raw":"[1]"}'],
      [object({ v: integer }), '{"v":1e19}', '{"v":null,"v_raw":"10000000000000000000"}'],
      [
        object({ v: { type: 'number' } }),
        '{"v":9007199254740993}',
        '{"v":9007199254740992,"v_raw":"9007199254740993"}',
      ],
      [object({ v: { type: 'number' } }), '{"v":1e400}', '{"v":null,"v_raw":"1e400"}'],
      [a, '{"a":"\\ud800"}', '{"a":"\ufffd","a_raw":"\\"\\\\ud800\\""}'],
    ].map(([schema, json, row = json]) => [schema, json, row]),
  )('%j keeps %s', (schema, json, row) => {
    expect(rowOf(codecOf('JSON', schema), json as string)).toBe(row)
  })

  test('has a branch for each type of a union', () => {
    const { shape } = codecOf('JSON', { oneOf: [text, { ...integer, 'connect.type': 'int32' }] })
    const branches = [{ shape: { kind: 'int' } }, { shape: { kind: 'string' } }]
    expect(shape).toMatchObject({ kind: 'union', branches })
  })
})
