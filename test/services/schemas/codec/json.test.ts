// The codec of JSON Schema: its translation for Ajv, its shapes, and schemas made to burn CPU.
import { Ajv } from 'ajv'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { compileSearch } from '../../../../src/base/regex/search.ts'
import { TOO_COSTLY, codecOf, faultOf } from './support.ts'

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const fault = (schema: unknown, json: unknown): string =>
  faultOf(() => codecOf('JSON', schema).check(bytesOf(JSON.stringify(json))))
const DRAFT_4 = 'http://json-schema.org/draft-04/schema#'
const DRAFT_2020 = 'https://json-schema.org/draft/2020-12/schema'

describe('the JSON Schema codec', () => {
  test('agrees with plain Ajv on draft 7', async () => {
    const small = fc.constantFrom(null, true, 0, 1, 2.5, '', 'a', 'ab')
    const names = fc.constantFrom('a', 'b', 'c')
    const { value, schema } = fc.letrec((tie) => {
      const sub = tie('schema')
      const list = fc.array(sub, { minLength: 1, maxLength: 2 })
      const keywords = [
        { type: fc.constantFrom('string', 'integer', 'object', 'array', 'null') },
        { enum: fc.array(tie('value'), { minLength: 1, maxLength: 1 }), const: small },
        { minimum: fc.nat(2), maxLength: fc.nat(2), pattern: fc.constantFrom('^a', 'b$') },
        { items: fc.oneof(sub, list), additionalItems: sub, uniqueItems: fc.boolean() },
        {
          properties: fc.dictionary(names, sub),
          additionalProperties: sub,
          required: fc.uniqueArray(names),
        },
        {
          dependencies: fc.dictionary(names, fc.oneof(sub, fc.uniqueArray(names))),
          propertyNames: sub,
        },
        { anyOf: list, oneOf: list, not: sub },
        { if: sub, then: sub, else: sub },
      ].map((model) => fc.record(model as object, { requiredKeys: [] }))
      const values = [fc.array(tie('value'), { maxLength: 3 }), fc.dictionary(names, tie('value'))]
      return {
        value: fc.oneof({ maxDepth: 2 }, small, ...values),
        schema: fc.oneof({ maxDepth: 2 }, fc.boolean(), ...keywords),
      }
    })
    const ajv = new Ajv({ strict: false, validateSchema: false, meta: false })
    const plain = (json: unknown): object => JSON.parse(JSON.stringify(json)) as object
    await fc.assert(
      fc.property(schema, fc.array(value, { minLength: 10 }), (made, values) => {
        const [codec, reference] = [codecOf('JSON', made), ajv.compile(plain(made))]
        for (const json of values) {
          const bytes = bytesOf(JSON.stringify(json))
          expect(faultOf(() => codec.check(bytes)) === '').toBe(reference(plain(json)))
        }
      }),
      { numRuns: 60, seed: 1 },
    )
  })

  test.each([
    [
      { properties: { a: { items: { required: ['b c'] } } } },
      { a: [{}] },
      'field a[0].b c is missing',
    ],
    [{ additionalProperties: false }, { x: 1 }, 'field x is not in the schema'],
    [{ additionalProperties: { type: 'string' } }, { 'a-b': 1 }, 'field a-b must be string'],
    [{ oneOf: [{ type: 'null' }, { type: 'number', minimum: 3 }] }, 1, 'must be >= 3'],
    [{ required: ['constructor'] }, {}, 'field constructor is missing'],
    [{ $async: true, nullable: true, type: 'string' }, null, 'must be string'],
    [{ $schema: DRAFT_4, id: 'urn:a', minimum: 1, exclusiveMinimum: true }, 1, 'must be > 1'],
    [
      { $schema: DRAFT_2020, prefixItems: [true], unevaluatedItems: false },
      [1, 2],
      'must not have more than 1 items',
    ],
    [
      { $schema: DRAFT_2020, if: { properties: { a: true } }, unevaluatedProperties: false },
      { a: 1 },
      '',
    ],
    [{ enum: [{ a: 1, b: 2 }] }, { b: 2, a: 1 }, ''],
    [{ multipleOf: 0.01, 'connect.index': 0, format: 'none' }, 0.07, ''],
    [{ $ref: '#/definitions/a', type: 'null', definitions: { a: true } }, 1, ''],
  ])('judges %j on %j', (schema, json, message) => {
    expect(fault(schema, json)).toBe(message)
  })

  const has = (name: string, schema: unknown = true) => ({ properties: { [name]: schema } })
  const [card, sealed] = [has('kind', { const: 'card' }), { unevaluatedProperties: false }]
  const extended = { if: card, then: has('pan'), patternProperties: { '^x-': { type: 'string' } } }
  const one = { contains: { const: 1 } }
  test.each<[object, unknown, string]>([
    [extended, { kind: 'cash', 'x-a': '' }, ''],
    [extended, { kind: 'cash', 'x-a': 1 }, 'field x-a must be string'],
    [{ ...extended, ...has('kind'), ...sealed }, { kind: 'cash', 'x-a': '' }, ''],
    [{ ...has('a'), dependentSchemas: { b: has('c') }, ...sealed }, { a: 1 }, ''],
    [{ if: card, ...sealed }, { kind: 'cash' }, 'field kind is not in the schema'],
    [{ anyOf: [card, {}], ...sealed }, { valueOf: 1 }, 'field valueOf is not in the schema'],
    [{ anyOf: [{ items: { type: 'null' } }, {}], unevaluatedItems: false }, [null, null], ''],
    [{ if: { prefixItems: [true] }, unevaluatedItems: false }, [1], ''],
    [{ items: one }, [[1], []], 'must not have fewer than 1 items'],
    [{ prefixItems: [{}], ...one }, [], 'must not have fewer than 1 items'],
    [{ prefixItems: [true, true, {}], uniqueItems: true }, [1, 1], 'must not have duplicate items'],
    [{ allOf: [one], unevaluatedItems: false }, [1, 2], 'is not supported'],
  ])('applies every keyword of %j to %j', (schema, json, message) => {
    const found = fault({ $schema: DRAFT_2020, ...schema }, json)
    expect(message === '' ? found : found.slice(-message.length)).toBe(message)
  })

  test('decodes to a shape, with exact integers and across references', () => {
    const properties = {
      id: { type: 'integer' },
      user: { oneOf: [{ type: 'null' }, { $ref: 'user.json' }] },
      tags: { type: 'object', additionalProperties: { type: 'number' } },
      rest: {},
    }
    const user = { allOf: [{ properties: { name: { type: ['string', 'null'] } } }] }
    const references = [{ name: 'user.json', text: JSON.stringify(user) }]
    const codec = codecOf('JSON', { type: 'object', properties, required: ['id'] }, references)
    const json =
      '{"id":9007199254740993,"user":{"name":"a"},"tags":{"x":1},' +
      '"rest":[12345678901234567890],"more":1}'
    expect(codec.read(bytesOf(json)).value).toEqual([
      9007199254740993n,
      ['a'],
      new Map([['x', 1]]),
      '[12345678901234567890]',
      new Map([['more', '1']]),
    ])
    expect(codec.toJson(codec.fromJson(json))).toBe(json)
  })

  test('is not slowed by patterns that make other engines backtrack', () => {
    for (const pattern of ['^(a+)+$', '(a|aa)*b', '^(.*a){20}$']) {
      expect(fault({ pattern }, `${'a'.repeat(1000)}!`)).toContain('must match pattern')
    }
    expect(fault({ pattern: '(?=.*(?=.*(?=.*b)))' }, 'a'.repeat(5000))).toBe(TOO_COSTLY)
    expect(fault({ pattern: '(a)\\1' }, 'aa')).toContain('is not supported')
  })

  test('limits the memory of all patterns together', () => {
    const schemaOf = (pattern: (n: number) => string): object => ({
      allOf: Array.from({ length: 60 }, (_, n) => ({ pattern: pattern(n) })),
    })
    const [distinct, equal] = [schemaOf((n) => `a{4000}${n}`), schemaOf(() => 'a{4000}')]
    expect(fault(distinct, '')).toContain('its patterns repeat too much')
    expect(codecOf('JSON', equal).patternStates?.()).toBeLessThan(5000)
  })

  test('ends references that double 40 times or never end', () => {
    const twice = (n: number): object => ({ $ref: `#/definitions/${n + 1}` })
    const definitions = Object.fromEntries(
      Array.from({ length: 41 }, (_, n) => [n, n < 40 && { anyOf: [twice(n), twice(n)] }]),
    )
    expect(fault({ ...twice(-1), definitions }, 1)).toBe(TOO_COSTLY)
    expect(fault({ allOf: [{ $ref: '#' }] }, 1)).toMatch(/without an end|too long/)
  })

  test('compares 50,000 items in linear time', () => {
    const items = Array.from({ length: 50_000 }, (_, id) => ({ id }))
    expect(fault({ uniqueItems: true }, items)).toBe('')
    expect(fault({ uniqueItems: true }, [...items, { id: 7 }])).toContain('duplicate')
  })
})

describe('compileSearch()', () => {
  test("agrees with the engine's own search", async () => {
    const { pattern } = fc.letrec<{ pattern: string }>((tie) => ({
      pattern: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom(
          'a',
          'b',
          '.',
          '[^a]',
          '\\w',
          '\\u{1F600}',
          '\\p{L}',
          '^',
          '$',
          '\\b',
          '\\B',
        ),
        fc
          .tuple(tie('pattern'), fc.constantFrom('', '', '|'), tie('pattern'))
          .map((parts) => parts.join('')),
        fc
          .tuple(tie('pattern'), fc.constantFrom('*', '+?', '?', '{2}', '{1,2}'))
          .map(([inner, times]) => `(${inner})${times}`),
        fc
          .tuple(fc.constantFrom('=', '!', '<=', '<!'), tie('pattern'))
          .map(([kind, inner]) => `(?${kind}${inner})`),
      ),
    }))
    const texts = fc.array(fc.string({ unit: fc.constantFrom('a', 'b', ' ', 'é'), maxLength: 5 }))
    await fc.assert(
      fc.property(pattern, texts, (source, samples) => {
        const [search, engine] = [compileSearch(source, () => undefined), new RegExp(source, 'u')]
        expect(samples.map(search)).toEqual(samples.map((sample) => engine.test(sample)))
      }),
      { numRuns: 500 },
    )
    expect(compileSearch('^[\\w-.]+(?<=a.).$', () => undefined)('-a.😀')).toBe(true)
  })
})
