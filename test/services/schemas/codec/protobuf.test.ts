// The Protobuf codec and the framing, against protobufjs and against hostile bytes.
import * as fc from 'fast-check'
import protobuf from 'protobufjs'
import { describe, expect, test } from 'vitest'
import { compileCodecs } from '../../../../src/services/schemas/core/codec/compile.ts'
import {
  prefixOf,
  schemaKeyOf,
  unframe,
} from '../../../../src/services/schemas/core/codec/framing.ts'
import { TOO_COSTLY, codecOf, faultOf } from './support.ts'

const SCALARS = `syntax = "proto3";
message All {
  int32 a = 1; int64 b = 2; uint32 c = 3; uint64 d = 4; sint32 e = 5; sint64 f = 6;
  fixed32 g = 7; fixed64 h = 8; sfixed32 i = 9; sfixed64 j = 10; bool k = 11; double l = 12;
  string m = 13; bytes n = 14; repeated sint32 o = 15; map<int32, string> p = 16;
  repeated Inner q = 17; Kind r = 536870911;
  message Inner { optional string s = 1; }
  enum Kind { NONE = 0; SOME = -1; }
}`
const signed = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String)
const unsigned = fc.bigInt(0n, 2n ** 64n - 1n).map(String)
const word = fc.integer({ min: 0, max: 2 ** 32 - 1 })
const text = fc.string({ unit: 'grapheme' })
const messages = fc.record({
  ...{ a: fc.integer(), b: signed, c: word, d: unsigned, e: fc.integer(), f: signed, g: word },
  ...{ h: unsigned, i: fc.integer(), j: signed, k: fc.boolean(), m: text },
  l: fc.integer().map((value) => value / 8),
  n: fc.uint8Array().map((bytes) => Buffer.from(bytes).toString('base64')),
  o: fc.array(fc.integer()),
  p: fc.dictionary(fc.integer().map(String), text),
  q: fc.array(fc.record({ s: text })),
  r: fc.constantFrom('NONE', 'SOME'),
})

const EVENT = `syntax = "proto3";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message Event {
  google.protobuf.Timestamp seen_at = 1;
  google.protobuf.Int64Value count = 2;
  oneof by { string user = 3; int32 robot = 4; }
  Event cause = 5;
  map<string, Event> others = 6;
}`

describe('the Protobuf codec', () => {
  const codec = codecOf('PROTOBUF', SCALARS)
  const reference = protobuf.parse(SCALARS, { keepCase: true }).root.lookupType('All')
  const encode = (message: object): Uint8Array =>
    new Uint8Array(reference.encode(reference.fromObject(message)).finish())
  const event = codecOf('PROTOBUF', EVENT)

  test('reads what protobufjs writes, and the reverse', async () => {
    const options = { longs: String, bytes: String, enums: String, defaults: true }
    await fc.assert(
      fc.property(messages, (message) => {
        const json = codec.toJson(encode(message))
        expect(JSON.parse(json.replaceAll(/(?<=[{,]"[bdfhj]":)-?\d+/g, '"$&"'))).toEqual(message)
        expect(reference.toObject(reference.decode(codec.fromJson(json)), options)).toEqual(message)
      }),
    )
  })

  test('throws only PayloadError for damaged bytes', async () => {
    await fc.assert(
      fc.property(messages, fc.nat(), fc.nat(255), (message, at, byte) => {
        const bytes = encode(message)
        bytes[at % bytes.length] = byte
        faultOf(() => codec.toJson(bytes))
      }),
    )
  })

  test('omits zeros, but keeps presence and well-known types', () => {
    expect(codec.fromJson('{"a":0,"m":"","n":"","o":[],"r":"NONE"}')).toHaveLength(0)
    const json = '{"seenAt":"1969-12-31T23:59:59.000000001Z","count":0,"robot":0}'
    expect(event.toJson(event.fromJson(json))).toBe(
      '{"seen_at":"1969-12-31T23:59:59.000000001Z","count":0,' +
        '"user":null,"robot":0,"cause":null,"others":{}}',
    )
  })

  test('merges a repeated message, keeps the last of a oneof and skips unknown fields', () => {
    const halves = ['{"user":"a","cause":{"count":1}}', '{"robot":2,"cause":{"user":"b"}}']
    const bytes = Buffer.concat([
      ...halves.map(event.fromJson),
      Uint8Array.of(0x78, 1, 0x7b, 8, 1, 0x7c),
    ])
    expect(JSON.parse(event.toJson(bytes))).toMatchObject({
      user: null,
      robot: 2,
      cause: { count: 1, user: 'b' },
    })
  })

  test('follows proto2 in required fields, closed enums, groups and packing', () => {
    const old = codecOf(
      'PROTOBUF',
      'syntax = "proto2"; message M { required int32 a = 1; optional E e = 2; ' +
        'repeated int32 r = 3; optional group G = 4 { optional int32 x = 1; } ' +
        'enum E { ONE = 1; } }',
    )
    const bytes = old.fromJson('{"a":0,"r":[1,2],"g":{"x":1}}')
    expect([...bytes]).toEqual([8, 0, 24, 1, 24, 2, 35, 8, 1, 36])
    expect(old.toJson(bytes)).toBe('{"a":0,"e":null,"r":[1,2],"g":{"x":1}}')
    expect(faultOf(() => old.check(new Uint8Array(0)))).toBe('field a is missing')
    expect(faultOf(() => old.check(Uint8Array.of(8, 0, 16, 2)))).toBe('field e must be one of ONE')
  })

  test.each([
    [codec, '{"c":-1}', 'field c must be an unsigned integer of 32 bits'],
    [codec, '{"d":18446744073709551616}', 'field d must be an unsigned integer of 64 bits'],
    [codec, '{"q":[{"s":"a"},{"t":1}]}', 'field q[1].t is not in the schema'],
    [codec, '{"r":"MANY"}', 'field r must be one of NONE, SOME'],
    [event, '{"user":"a","robot":1}', 'field robot is in a oneof with user'],
  ])('names the field of bad JSON (%#)', (typed, json, message) => {
    expect(faultOf(() => typed.fromJson(json))).toBe(message)
  })

  test.each([
    [[0, 0], 'has a malformed tag'],
    [[10, 0], 'field a has the wrong wire type'],
    [[106, 2, 0xc3, 0x28], 'field m is not valid UTF-8'],
    [[122, 0xff, 0xff, 0xff, 0xff, 7], 'field o[0] is cut off'],
    [Array.from({ length: 20_000 }, (_, at) => (at % 2 ? 1 : 0xa3)), 'is nested over 100 deep'],
  ])('refuses hostile bytes (%#)', (bytes, message) => {
    expect(faultOf(() => codec.check(Uint8Array.from(bytes)))).toBe(message)
  })

  test('refuses empty messages that stand for millions of zeros', () => {
    const fields = Array.from({ length: 2000 }, (_, at) => `int32 f${at} = ${at + 2};`).join('')
    const wide = codecOf('PROTOBUF', `syntax = "proto3"; message M { repeated M m = 1; ${fields} }`)
    const bytes = Uint8Array.from({ length: 20_000 }, (_, at) => (at % 2 ? 0 : 10))
    expect(faultOf(() => wide.check(bytes))).toContain(TOO_COSTLY)
  })
})

describe('the framing', () => {
  const text =
    'syntax = "proto3"; package p; message A {} ' +
    'message B { map<int32, int32> m = 1; message C { int32 c = 1; } }'
  const codecs = compileCodecs({ type: 'PROTOBUF', text, references: [] })
  const jsonOf = (bytes: number[], header: number[] | null): string => {
    const { codec, payloadView } = unframe(
      codecs,
      Uint8Array.from(bytes),
      header && Uint8Array.from(header),
    )
    return codec.toJson(payloadView)
  }

  test('names a nested message without counting the entries of maps', () => {
    expect([...prefixOf(258, codecs.indexesOf('p.B.C'))]).toEqual([0, 0, 0, 1, 2, 4, 2, 0])
    expect([...prefixOf(1, codecs.indexesOf('A'))]).toEqual([0, 0, 0, 0, 1, 0])
    expect(jsonOf([0, 0, 0, 1, 2, 4, 2, 0, 8, 7], null)).toBe('{"c":7}')
    expect(faultOf(() => jsonOf([0, 0, 0, 1, 2, 2, 18], null))).toContain('message [9]')
    expect(faultOf(() => jsonOf([0, 0, 0, 1, 2, 0xfe, 0xff, 0x7f], null))).toContain('malformed')
  })

  test('prefers a GUID in the header', () => {
    const header = [1, ...Array<number>(16).fill(0xab), 4, 2, 0]
    expect(schemaKeyOf(Uint8Array.of(8, 7), Uint8Array.from(header))).toBe(
      'abababab-abab-abab-abab-abababababab',
    )
    expect(jsonOf([8, 7], header)).toBe('{"c":7}')
    expect(faultOf(() => schemaKeyOf(Uint8Array.of(0, 0), null))).toContain('does not start')
  })
})

test('empty bytes stay present where a field has presence', () => {
  const codec = codecOf(
    'PROTOBUF',
    `syntax = "proto3"; import "google/protobuf/wrappers.proto";
    message M { google.protobuf.BytesValue a = 1; optional bytes b = 2; bytes c = 3; }`,
  )
  expect([...codec.fromJson('{"a":"","b":"","c":""}')]).toEqual([10, 0, 18, 0])
})
