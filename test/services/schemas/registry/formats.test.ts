// Tests parsing, printing and compatibility of the three schema languages.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { SchemaError } from '../../../../src/services/schemas/core/limits.ts'
import {
  parseProtobuf,
  toDescriptor,
} from '../../../../src/services/schemas/core/protobuf/parse.ts'
import {
  compareSchemas,
  parseSchema,
  printSchema,
} from '../../../../src/services/schemas/core/registry/formats.ts'
import type { Scope } from '../../../../src/services/schemas/core/protobuf/types.ts'
import type { SchemaType } from '../../../../src/services/schemas/ports/schemas.ts'

const parse = (type: SchemaType, schema: unknown) =>
  parseSchema({
    type,
    text: typeof schema === 'string' ? schema : JSON.stringify(schema),
    references: [],
  })
const reasons = (type: SchemaType, old: unknown, next: unknown, isStrict = false): string =>
  compareSchemas(
    parse(type, next),
    parse(type, old),
    { reader: 'new', writer: 'old' },
    isStrict,
  ).join('; ')

const record = (...fields: object[]) => ({ type: 'record', name: 'R', fields })
const a = (type: unknown, more = {}) => record({ name: 'a', type, ...more })
const symbols = (text: string, more = {}) => ({
  type: 'enum',
  name: 'E',
  symbols: text.split(''),
  ...more,
})
const object = (properties: object, more = {}) => ({ type: 'object', properties, ...more })
const [text, closed] = [{ type: 'string' }, { additionalProperties: false }]
const patterned = (properties: object) =>
  object(properties, { ...closed, patternProperties: { '^x': text } })
const matching = (patternProperties: object, more = {}) => ({ patternProperties, ...more })
const [X, whole] = [{ '^x_': text }, { type: 'integer' }]
const edition = (body: string, option = '') => `edition = "2023"; ${option} message M { ${body} }`
const sealed = (base: object) => ({
  $schema: 'https://json-schema.org/draft/2020-12/schema',
  allOf: [base],
  unevaluatedProperties: false,
  unevaluatedItems: false,
})
const [A, B] = [object({ a: text }), object({ b: text })]
const list = (type: string) => object({ v: { type }, next: { $ref: '#' } })
const proto = (body: string, syntax = 3) => `syntax = "proto${syntax}"; message M { ${body} }`

describe('a new schema reads old data, or the reason names the field', () => {
  test.each<[SchemaType, unknown, unknown, string]>([
    ['AVRO', a('int'), a('long'), ''],
    ['AVRO', a('long'), a('int'), "field 'a' is long in old, but int in new"],
    ['AVRO', record(), a('int', { default: 1 }), ''],
    ['AVRO', record(), a('int'), "field 'a' is missing in old, and has no valid default in new"],
    ['AVRO', record(), a('string', { default: null }), 'no valid default'],
    ['AVRO', record(), a(['string', 'null'], { default: null }), ''],
    ['AVRO', a('int'), record({ name: 'b', type: 'int', aliases: ['a'] }), ''],
    ['AVRO', a('int'), { ...a('int'), namespace: 'moved' }, ''],
    ['AVRO', a('int'), { ...a('int'), name: 'S' }, 'the schema is R in old, but S in new'],
    ['AVRO', a(['null', 'int']), a('int'), "field 'a' is null in old"],
    ['AVRO', a(symbols('AB')), a(symbols('A')), "field 'a' can be B in old"],
    ['AVRO', a(symbols('AB')), a(symbols('A', { default: 'A' })), ''],
    ['AVRO', a(['null', 'R']), a(['R', 'null', 'int']), ''],
    ['AVRO', a({ type: 'array', items: 'string' }), a({ type: 'array', items: 'int' }), "'a[]'"],
    ['JSON', object({}), object({ a: text }), ''],
    [
      'JSON',
      object({}),
      object({ a: text }, { required: ['a'] }),
      "field 'a' can be missing in old",
    ],
    ['JSON', object({ a: text }), object({}), ''],
    [
      'JSON',
      object({ a: text }, closed),
      object({}, closed),
      "field 'a' is allowed in old, but not",
    ],
    ['JSON', object({}), object({}, closed), "field '*' is allowed"],
    ['JSON', { type: 'integer' }, { type: ['number', 'null'] }, ''],
    ['JSON', { type: 'number' }, { type: 'integer' }, 'can be number in old, but must be integer'],
    ['JSON', text, { oneOf: [{ type: 'null' }, text] }, ''],
    ['JSON', { anyOf: [{ type: 'null' }, text] }, text, 'can be null'],
    ['JSON', { enum: ['a', 1] }, { enum: [1, 'b', 'a'] }, ''],
    ['JSON', { enum: ['a', 'b'] }, { const: 'a' }, 'can be "b" in old'],
    ['JSON', { const: 'a' }, { const: 'a', enum: ['b'] }, 'can be "a" in old'],
    ['JSON', sealed(object({ a: text })), sealed(object({ a: text, b: text })), ''],
    ['JSON', sealed(object({ a: text, b: text })), sealed(object({ a: text })), "'b'"],
    ['JSON', sealed({ anyOf: [A, B] }), sealed({ anyOf: [B, object({}), A] }), ''],
    ['JSON', sealed({ anyOf: [A, B] }), sealed({ anyOf: [A, object({})] }), "'b'"],
    ['JSON', sealed({ prefixItems: [text, text] }), sealed({ prefixItems: [text] }), '[1]'],
    ['JSON', { maxLength: 5 }, { maxLength: 4 }, 'has maxLength 5 in old, but has maxLength 4'],
    ['JSON', { exclusiveMinimum: 0 }, { minimum: 0 }, ''],
    ['JSON', { minimum: 0 }, { exclusiveMinimum: 0 }, 'exclusiveMinimum'],
    ['JSON', text, { ...text, pattern: '(a+)+$' }, 'has no pattern in old'],
    ['JSON', list('integer'), list('number'), ''],
    ['JSON', list('number'), list('string'), "field 'v' can be number"],
    ['JSON', patterned({ a: text }), patterned({}), "field 'a' is allowed in old"],
    ['JSON', patterned({ x1: text }), patterned({}), ''],
    ['JSON', patterned({}), patterned({ x1: text, a: text }), ''],
    ['JSON', patterned({}), patterned({ x1: { maxLength: 1 } }), "field 'x1' has no maxLength"],
    ['JSON', object({ x1: {} }, closed), patterned({ x1: {} }), "field 'x1' can be null"],
    ['JSON', matching(X, closed), matching({ ...X, _id$: whole }, closed), "'_id$' can be string"],
    ['JSON', matching(X), matching({ ...X, '^xy?_n': whole }), 'can be string'],
    ['JSON', matching(X), matching({ ...X, '^y_|n': whole }), 'can be string'],
    ['JSON', matching(X, closed), matching({ ...X, '^xy_.+': whole }, closed), ''],
    ['JSON', matching(X), matching(X, { properties: { x_n: whole } }), "field 'x_n' can be string"],
    ['JSON', matching(X), matching(X, { properties: { n: whole } }), ''],
    ['JSON', { required: ['a'], type: 'object' }, A, "field 'a' can be null"],
    ['JSON', { items: [text] }, { items: text }, "field '[]'"],
    ['PROTOBUF', proto('int32 a = 1;'), proto('uint64 b = 1; string c = 2;'), ''],
    [
      'PROTOBUF',
      proto('int32 a = 1;'),
      proto('string a = 1;'),
      "field 'M.a' is int32 in old, but string",
    ],
    ['PROTOBUF', proto('repeated int32 a = 1;'), proto('int32 a = 1;'), 'is repeated int32'],
    ['PROTOBUF', proto('map<string, M> a = 1;'), proto('map<string, M> b = 1;'), ''],
    ['PROTOBUF', proto('map<string, M> a = 1;'), proto('map<int32, M> a = 1;'), 'key'],
    ['PROTOBUF', proto('message N {}'), proto(''), 'has the message M.N in old'],
    ['PROTOBUF', proto('bool a = 1;'), proto('oneof o { bool a = 1; bool b = 2; }'), ''],
    [
      'PROTOBUF',
      proto('bool a = 1; bool b = 2;'),
      proto('oneof o { bool a = 1; bool b = 2; }'),
      'shares a oneof',
    ],
    ['PROTOBUF', proto('', 2), proto('required bool a = 1;', 2), "field 'M.a' can be missing"],
    [
      'PROTOBUF',
      proto('extensions 5; extend M { optional string a = 5; }', 2),
      proto('extensions 5; extend M { optional double a = 5; }', 2),
      "field 'M.a' is string in old, but double in new",
    ],
    [
      'PROTOBUF',
      proto('extensions 5; extend M { optional string a = 5; }', 2),
      proto('optional string a = 5;', 2),
      '',
    ],
    [
      'PROTOBUF',
      edition('M a = 1;'),
      edition('M a = 1;', 'option features.message_encoding = DELIMITED;'),
      "field 'M.a' is M in old, but delimited M in new",
    ],
    [
      'PROTOBUF',
      proto('optional group A = 1 {}', 2),
      edition('message A {} A a = 1 [features.message_encoding = DELIMITED];'),
      '',
    ],
    [
      'PROTOBUF',
      edition('map<string, M> a = 1; bool b = 2;'),
      edition('map<string, M> a = 1; bool b = 2;', 'option features.message_encoding = DELIMITED;'),
      '',
    ],
    [
      'PROTOBUF',
      edition(''),
      edition('bool a = 1 [features.field_presence = LEGACY_REQUIRED];'),
      "field 'M.a' can be missing",
    ],
    [
      'PROTOBUF',
      proto('required bool a = 1;', 2),
      edition('bool a = 1 [features = { field_presence: LEGACY_REQUIRED }];'),
      '',
    ],
  ])('%s %j to %j', (type, old, next, reason) => {
    if (reason === '') expect(reasons(type, old, next)).toBe('')
    else expect(reasons(type, old, next)).toContain(reason)
    expect(reasons(type, next, next, true)).toBe('')
  })

  test('each side follows its own draft in the siblings of $ref and in prefixItems', () => {
    const draft = (name: string, schema: object) => ({
      $schema: `https://json-schema.org/${name}/schema`,
      ...schema,
    })
    const drafts = (schema: object) =>
      ['draft-07', 'draft/2019-09', 'draft/2020-12'].map((name) => draft(name, schema))
    const fits = (schema: object): string[] =>
      drafts(schema).map((old) =>
        drafts(schema)
          .map((next) => (reasons('JSON', old, next) === '' ? 'y' : 'n'))
          .join(''),
      )
    const [$defs, $ref] = [{ text }, '#/$defs/text']
    for (const sibling of [{ maxLength: 1 }, { allOf: [{ maxLength: 1 }] }])
      expect(fits(object({ a: { $ref, ...sibling } }, { $defs }))).toEqual(['ynn', 'yyy', 'yyy'])
    expect(fits({ $defs, contains: { $ref, maxLength: 1 } })).toEqual(['ynn', 'nyy', 'nyy'])
    expect(fits({ prefixItems: [text] })).toEqual(['yyn', 'yyn', 'yyy'])
    expect(fits({ prefixItems: [{}], items: text })).toEqual(['yyy', 'yyy', 'nny'])
    expect(fits({ prefixItems: [{}], items: [text] })).toEqual(['yyy', 'yyy', 'yyy'])
    const hidden = object({ a: { $ref, maxLength: 1 } }, { $defs })
    expect(reasons('JSON', hidden, object({ a: { ...text, maxLength: 1 } }))).toContain('maxLength')
  })

  test('the strict policy refuses another scale or unit in Avro', () => {
    const decimal = (scale: number, precision = 9) =>
      a({ type: 'bytes', logicalType: 'decimal', precision, scale })
    const time = (unit: string) => a({ type: 'long', logicalType: `timestamp-${unit}` })
    expect(reasons('AVRO', decimal(2), decimal(4), true)).toContain('scale 2 in old')
    expect(reasons('AVRO', time('millis'), time('micros'), true)).toContain('millis in old')
    expect(reasons('AVRO', decimal(2), decimal(2, 12), true)).toBe('')
    expect(reasons('AVRO', decimal(2), decimal(4))).toBe('')
  })

  test('the strict policy refuses a new property of an open object', () => {
    expect(reasons('JSON', object({}), object({ a: text }), true)).toContain(
      "field 'a' can be null",
    )
  })
})

describe('printSchema()', () => {
  test('prints Avro as Java does, with exact numbers', () => {
    const given = `{"fields": [{"z": 1, "default": 9223372036854775807, "type": {"type": "long"},
      "name": "n", "b": 2}, {"name": "r", "type": ["null", "x.R"]}],
      "name": "x.R", "type": "record"}`
    const printed = (extras: string): string =>
      '{"type":"record","name":"R","namespace":"x","fields":[{"name":"n","type":"long",' +
      `"default":9223372036854775807,${extras}},{"name":"r","type":["null","R"]}]}`
    expect(printSchema(parse('AVRO', given), false)).toBe(printed('"z":1,"b":2'))
    expect(printSchema(parse('AVRO', given), true)).toBe(printed('"b":2,"z":1'))
  })

  test('sorts the keys of JSON Schema only to normalize', () => {
    const parsed = parse('JSON', '{"type": "object", "title": "a \\" b", "2": 1.0}')
    expect(printSchema(parsed, false)).toBe('{"type":"object","title":"a \\" b","2":1.0}')
    expect(printSchema(parsed, true)).toBe('{"2":1.0,"title":"a \\" b","type":"object"}')
  })

  test.each(['orders', 'legacy'])('prints %s.proto and its descriptor alike', (name) => {
    const source = readFileSync(
      new URL(`../../../lanes/registry/${name}.proto`, import.meta.url),
      'utf8',
    )
    const printed = printSchema(parse('PROTOBUF', source), false)
    const descriptor = toDescriptor(parseProtobuf({ text: source, references: [] }))
    expect(printSchema(parse('PROTOBUF', descriptor), false)).toBe(printed)
    expect(printSchema(parse('PROTOBUF', printed), false)).toBe(printed)
    const normal = printSchema(parse('PROTOBUF', source), true)
    expect(printSchema(parse('PROTOBUF', normal), true)).toBe(normal)
  })
})

describe('parseSchema()', () => {
  const nested = (open: string, middle: string, close: string): string =>
    open.repeat(10_000) + middle + close.repeat(10_000)

  test.each<[SchemaType, unknown, string]>([
    ['AVRO', nested('{"type":"array","items":', '"int"', '}'), 'nested deeper'],
    ['JSON', nested('{"not":', '{}', '}'), 'nested deeper'],
    ['PROTOBUF', nested('message M {', '', '}'), 'nested too deeply'],
    ['PROTOBUF', `option (a) = ${nested('{a:', '1', '}')};`, 'nested too deeply'],
    ['AVRO', a('Missing'), 'field a: the type "Missing" is not defined'],
    ['AVRO', a(['int', 'int']), 'has int twice'],
    ['JSON', { properties: { a: { type: 'text' } } }, '#/properties/a/type must be a type'],
    ['JSON', { $ref: 'other.json' }, 'is not defined'],
    ['JSON', { $ref: '#/$defs/a', $defs: { a: { $ref: '#' } } }, 'cycle of references'],
    ['PROTOBUF', proto('bool a = 0;'), 'M.a has the invalid number 0'],
    ['PROTOBUF', proto('bool a = 19000;'), 'invalid number'],
    ['PROTOBUF', proto('reserved 1 to 3; bool a = 2;'), 'reserved number'],
    ['PROTOBUF', proto('\nbool a 1;'), 'line 2: expected "="'],
    ['PROTOBUF', 'import "a.proto";', 'has no reference'],
  ])('refuses bad %s: case %#', (type, schema, reason) => {
    expect(() => parse(type, schema)).toThrow(reason)
  })

  test('throws only SchemaError for damaged text and descriptors', () => {
    const source = readFileSync(
      new URL('../../../lanes/registry/orders.proto', import.meta.url),
      'utf8',
    )
    const bytes = Buffer.from(
      toDescriptor(parseProtobuf({ text: source, references: [] })),
      'base64',
    )
    const originals: [SchemaType, Buffer, BufferEncoding][] = [
      ['PROTOBUF', bytes, 'base64'],
      ['PROTOBUF', Buffer.from(source), 'utf8'],
      [
        'AVRO',
        Buffer.from(JSON.stringify(a([symbols('AB'), { type: 'map', values: 'R' }]))),
        'utf8',
      ],
      ['JSON', Buffer.from(JSON.stringify(list('string'))), 'utf8'],
    ]
    for (const [type, original, encoding] of originals) {
      for (let at = 0; at < original.length; at += 5) {
        const damaged = original.map((byte, index) =>
          index === at ? byte ^ (1 << (at % 7)) : byte,
        )
        try {
          const parsed = parse(type, Buffer.from(damaged).toString(encoding))
          compareSchemas(parsed, parsed, { reader: '', writer: printSchema(parsed, true) })
        } catch (error) {
          expect(error).toBeInstanceOf(SchemaError)
        }
      }
    }
  })

  test('gives up on a comparison that would take exponential time', () => {
    const choice = { anyOf: [{ minimum: 1 }, { minimum: 2 }] }
    const bomb = { allOf: Array.from({ length: 40 }, () => choice) }
    expect(() => reasons('JSON', bomb, { minimum: 0 })).toThrow('too complex')
  })
})

test('the stored text of Protobuf keeps the order of messages and groups', () => {
  const group = (name: string, number: number) => `optional group ${name} = ${number} {}`
  const namesIn = ({ messages }: Scope): unknown[] =>
    messages.map((message) => [message.name, namesIn(message)])
  for (const body of [
    `message M { message A {} ${group('G', 1)} message B {} }`,
    `message M { ${group('G', 2)} message A {} ${group('H', 1)} }`,
    `message M { message A {} oneof o { int32 a = 3; group G = 1 {} } message B {} }`,
    `message M { message A {} ${group('G', 1)} map<int32, int32> m = 2; }`,
    `message M { extensions 1 to 9; } extend M { ${group('G', 1)} } message A {}`,
    `message M { extensions 5; message A {} extend M { ${group('G', 5)} } ${group('H', 1)} }`,
  ]) {
    const read = (text: string) => parseProtobuf({ text, references: [] })
    for (const text of [body, toDescriptor(read(body))]) {
      for (const isNormal of [false, true]) {
        const stored = printSchema(parse('PROTOBUF', text), isNormal)
        expect(namesIn(read(stored).file), body).toEqual(namesIn(read(body).file))
        expect(printSchema(parse('PROTOBUF', stored), isNormal)).toBe(stored)
      }
    }
  }
})
