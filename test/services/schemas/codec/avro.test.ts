// The Avro codec, against avsc and against hostile bytes.
import avro from 'avsc'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { TOO_COSTLY, codecOf, faultOf } from './support.ts'

const record = (fields: Record<string, unknown>, name = 'R'): object => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
})
const logical = (type: string, logicalType: string, rest = {}): object => ({
  type,
  logicalType,
  ...rest,
})
const again = (schema: unknown, json: string): string => {
  const codec = codecOf('AVRO', schema)
  return codec.toJson(codec.fromJson(json))
}

const ORDER = record({
  id: 'long',
  count: 'int',
  name: ['null', 'string'],
  price: 'double',
  paid: 'boolean',
  state: { type: 'enum', name: 'State', symbols: ['NEW', 'DONE'] },
  tags: { type: 'map', values: 'int' },
  items: {
    type: 'array',
    items: record({ sku: 'string', extra: ['int', 'null', 'string'] }, 'Item'),
  },
})
const text = fc.string({ unit: 'grapheme', maxLength: 40 })
const orders = fc.record({
  id: fc.integer({ min: -(2 ** 52), max: 2 ** 52 }),
  count: fc.integer(),
  name: fc.option(text),
  price: fc.double({ noNaN: true, noDefaultInfinity: true }).map((price) => price + 0),
  paid: fc.boolean(),
  state: fc.constantFrom('NEW', 'DONE'),
  tags: fc.dictionary(fc.stringMatching(/^[a-z]{1,4}$/), fc.integer()),
  items: fc.array(fc.record({ sku: text, extra: fc.oneof(fc.integer(), text, fc.constant(null)) })),
})

describe('the Avro codec', () => {
  const codec = codecOf('AVRO', ORDER)
  const reference = avro.Type.forSchema(ORDER as avro.Schema)

  test('writes the bytes that avsc writes, and reads them', async () => {
    await fc.assert(
      fc.property(orders, (order) => {
        const bytes = new Uint8Array(reference.toBuffer(order))
        expect(codec.fromJson(JSON.stringify(order))).toEqual(bytes)
        expect(JSON.parse(codec.toJson(bytes))).toEqual(JSON.parse(JSON.stringify(order)))
      }),
    )
  })

  test('throws only PayloadError for damaged bytes', async () => {
    await fc.assert(
      fc.property(orders, fc.nat(), fc.nat(255), (order, at, byte) => {
        const bytes = new Uint8Array(reference.toBuffer(order))
        expect(faultOf(() => codec.check(bytes.subarray(0, at % bytes.length)))).not.toBe('')
        bytes[at % bytes.length] = byte
        faultOf(() => codec.toJson(bytes))
      }),
    )
  })

  test('keeps all 64 bits of a long', async () => {
    const long = codecOf('AVRO', 'long')
    expect([...long.fromJson('-9223372036854775808')]).toEqual([...Array<number>(9).fill(255), 1])
    await fc.assert(
      fc.property(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), fc.nat(63), (full, shift) => {
        const value = full >> BigInt(shift)
        expect(long.decode(long.fromJson(String(value)))).toBe(value)
      }),
    )
    expect(again(record({ a: 'long' }), '{"a":9007199254740993}')).toBe('{"a":9007199254740993}')
    expect(faultOf(() => long.fromJson('9223372036854775808'))).toBe(
      'must be an integer of 64 bits',
    )
    expect(faultOf(() => long.fromJson('1.0000000000000000001'))).toBe('must be an integer')
  })

  test.each([
    [logical('int', 'date'), '"2024-02-29"', 19_782],
    [logical('int', 'time-millis'), '"00:00:01.500"', 1500n],
    [logical('long', 'timestamp-millis'), '"1969-12-31T23:59:59.999Z"', -1n],
    [logical('long', 'timestamp-nanos'), '"1970-01-01T00:00:00.000000001Z"', 1n],
    [logical('long', 'local-timestamp-micros'), '"1970-01-02T00:00:00.000"', 86_400_000_000n],
    [logical('long', 'timestamp-millis'), '9223372036854775807', 2n ** 63n - 1n],
    [
      logical('bytes', 'decimal', { precision: 22, scale: 2 }),
      '-12345678901234567890.05',
      -1234567890123456789005n,
    ],
    [logical('fixed', 'decimal', { name: 'D', size: 4, precision: 9, scale: 3 }), '0.128', 128n],
    [logical('bytes', 'decimal', { precision: 1, scale: 2 }), '"AQI="', Uint8Array.of(1, 2)],
    ['float', '0.1', Math.fround(0.1)],
    ['double', '"NaN"', NaN],
    [['int', 'long'], '{"long":1}', [1, 1n]],
    [['string', 'double'], '{"double":"NaN"}', [1, NaN]],
  ])('maps %j to %s', (schema, json, value) => {
    const typed = codecOf('AVRO', schema)
    expect(typed.decode(typed.fromJson(json))).toEqual(value)
    expect(again(schema, json)).toBe(json)
  })

  test('writes timestamps as JavaScript does', async () => {
    const schema = logical('long', 'timestamp-millis')
    const dates = fc.date({
      min: new Date('0000-01-01Z'),
      max: new Date('9999-12-31'),
      noInvalidDate: true,
    })
    await fc.assert(
      fc.property(dates, (date) => {
        expect(again(schema, String(date.getTime()))).toBe(JSON.stringify(date))
        expect(again(schema, JSON.stringify(date))).toBe(JSON.stringify(date))
      }),
    )
    expect(again(schema, '"2030-01-01T02:00:00+02:30"')).toBe('"2029-12-31T23:30:00.000Z"')
    expect(faultOf(() => again(schema, '"2030-02-30T00:00:00Z"'))).toContain('must be a timestamp')
  })

  test("fills in defaults, and reads Avro's wrapped unions", () => {
    const fields = [
      { name: 'a', type: ['null', 'string'], default: 'second' },
      {
        name: 'b',
        type: logical('bytes', 'decimal', { precision: 4, scale: 1 }),
        default: '\u00ff',
      },
      {
        name: 'c',
        type: { type: 'array', items: record({ d: 'long' }, 'In') },
        default: [{ d: 2 ** 53 }],
      },
    ]
    const schema = { type: 'record', name: 'R', fields }
    expect(again(schema, '{}')).toBe('{"a":"second","b":-0.1,"c":[{"d":9007199254740992}]}')
    expect(again(schema, '{"a":{"string":"x"},"c":[]}')).toBe('{"a":"x","b":-0.1,"c":[]}')
  })

  test.each([
    [{ items: [{ sku: 'a' }, { sku: 1 }] }, 'field items[1].sku must be a string'],
    [{ id: undefined }, 'field id is missing'],
    [{ colour: 1 }, 'field colour is not in the schema'],
    [{ state: 'OLD' }, 'field state must be one of NEW, DONE'],
    [{ count: 2 ** 31 }, 'field count must be an integer of 32 bits'],
    [{ tags: { a: 'x' } }, 'field tags.a must be an integer'],
  ])('names the field of %j', (change, message) => {
    const order = { id: 1, count: 1, price: 1, paid: true, state: 'NEW', tags: {}, items: [] }
    expect(faultOf(() => codec.fromJson(JSON.stringify({ ...order, ...change })))).toBe(message)
  })

  test.each([
    [{ type: 'array', items: 'null' }, [0x80, 0xb4, 0x89, 0x13, 0], TOO_COSTLY],
    ['string', [4, 0xc3, 0x28], 'is not valid UTF-8'],
    ['string', [0xfe, 0xff, 0xff, 0xff, 0x0f], 'is cut off'],
    ['string', [1], 'has a negative length'],
    ['int', [0x80, 0x80, 0x80, 0x80, 0x10], 'has a number of more than 32 bits'],
    ['long', [...Array<number>(9).fill(255), 2], 'has a number of more than 64 bits'],
    ['boolean', [2], 'must be true or false'],
    ['int', [0, 0], 'has 1 bytes after its end'],
    [['null', 'int'], [4], 'has no branch 2 in its union'],
    [record({ next: ['null', 'R'] }), Array<number>(10_000).fill(2), 'is nested over 100 deep'],
    [record({ next: 'R' }), [], 'is nested over 100 deep'],
  ])('refuses hostile bytes for %j', (schema, bytes, message) => {
    expect(faultOf(() => codecOf('AVRO', schema).check(Uint8Array.from(bytes)))).toContain(message)
  })

  test('refuses a record that doubles 40 times without taking a byte', () => {
    let schema = record({ a: 'null' }, 'R0')
    for (let n = 1; n < 40; n++) schema = record({ a: schema, b: `R${n - 1}` }, `R${n}`)
    expect(faultOf(() => codecOf('AVRO', schema).check(new Uint8Array(0)))).toContain(TOO_COSTLY)
  })

  test('refuses JSON that two recursive branches would try in every combination', () => {
    const schema = record({ x: ['A', record({ x: ['A', 'B'] }, 'B')] }, 'A')
    const json = `${'{"x":'.repeat(60)}1${'}'.repeat(60)}`
    expect(faultOf(() => again(schema, json))).toContain(TOO_COSTLY)
    expect(faultOf(() => again(schema, '['.repeat(10_000)))).toBe('is nested over 100 deep')
  })
})

test('a default takes the first branch of a union that it fits', () => {
  const filled = (type: unknown, value: unknown): string =>
    again({ type: 'record', name: 'T', fields: [{ name: 'a', type, default: value }] }, '{}')
  const records = [record({ f: { type: 'array', items: 'int' } }, 'A'), record({ f: 'null' }, 'B')]
  expect(filled(records, { f: null })).toBe('{"a":{"B":{"f":null}}}')
  expect(filled(['null', 'double'], 'NaN')).toBe('{"a":"NaN"}')
  const fixed = { type: 'fixed', name: 'F', size: 1 }
  expect(faultOf(() => filled(fixed, 'ab'))).toContain('its default is not 1 bytes')
})

test('a record whose only field is named like a branch keeps its branch', () => {
  const codec = codecOf('AVRO', ['string', record({ string: 'string' })])
  const bytes = Uint8Array.of(2, 2, 97)
  expect(codec.fromJson(codec.toJson(bytes))).toEqual(bytes)
})

test('a type that two references define differently is in doubt', () => {
  const references = [1, 2].map((size) => ({
    name: 'F',
    text: JSON.stringify({ type: 'fixed', name: 'F', size }),
  }))
  expect(codecOf('AVRO', 'F', references).doubt).toBe('twice')
  expect(codecOf('AVRO', 'int', references).doubt).toBeUndefined()
  const grown = [['A'], ['A', 'B']].map((symbols) => ({
    name: 'E',
    text: JSON.stringify({ type: 'enum', name: 'E', symbols }),
  }))
  expect(codecOf('AVRO', 'E', grown).doubt).toBeUndefined()
})
