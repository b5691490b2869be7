// The check of Protobuf, the conversion of JSON and the splitting. The lane `otlp` compares every
// field with the Collector's decoder.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { JsonReader } from '../../../../edge/json/json-reader.ts'
import { concatBytes, hex } from '../../../../src/base/bytes.ts'
import { TooLargeError } from '../../../../src/base/errors.ts'
import { fromJson } from '../../../../src/services/endpoints/core/otlp/json.ts'
import { REQUESTS, messageOf } from '../../../../src/services/endpoints/core/otlp/messages.ts'
import {
  PayloadError,
  check,
  split,
} from '../../../../src/services/endpoints/core/otlp/protobuf.ts'
import { rowsOf } from '../../../../src/services/endpoints/core/otlp/rows.ts'
import { Fields, encodeMessage } from '../../../../src/services/schemas/core/protobuf/wire.ts'
import { attribute, bytesOf, line, linesOf, requestOf, convert } from './support.ts'

describe('fromJson()', () => {
  test.each([
    [
      'LogRecord',
      '{"traceId":"5B8EFFF798038103d269b633813fc60c"}',
      '4a10 5b8efff798038103d269b633813fc60c',
    ],
    ['Span', '{"parentSpanId":"","kind":2}', '2200 3002'],
    ['LogRecord', '{"timeUnixNano":"1544712660300000001"}', '09 01eb3af5faeb6f15'],
    ['LogRecord', '{"timeUnixNano":1544712660300000001}', '09 01eb3af5faeb6f15'],
    ['LogRecord', '{"time_unix_nano":1.544712660300000001e18}', '09 01eb3af5faeb6f15'],
    ['LogRecord', '{"flags":4294967295,"body":null,"later":{"a":[1]}}', '45 ffffffff'],
    ['AnyValue', '{"intValue":"-9223372036854775808"}', '18 80808080808080808001'],
    ['AnyValue', '{"intValue":9007199254740993}', '18 8180808080808010'],
    ['AnyValue', '{"intValue":0}', '1800'],
    ['AnyValue', '{"boolValue":false}', '1000'],
    ['AnyValue', '{"doubleValue":"-Infinity"}', '21 000000000000f0ff'],
    ['AnyValue', '{"doubleValue":-0}', '21 0000000000000080'],
    ['AnyValue', '{"bytesValue":"AP8="}', '3a02 00ff'],
    ['AnyValue', '{"stringValue":"\\u00e9\\ud83d"}', '0a05 c3a9efbfbd'],
    ['Buckets', '{"offset":-2,"bucketCounts":["1",300]}', '0803 1203 01ac02'],
  ])('writes the %s %s', (name, text, bytes) => {
    expect(hex(convert(messageOf(name), text))).toBe(hex(bytesOf(bytes)))
  })

  test('writes NaN', () => {
    expect(
      Buffer.from(convert(messageOf('AnyValue'), '{"doubleValue":"NaN"}')).readDoubleLE(1),
    ).toBeNaN()
  })

  test.each([0, 127, 128, 16_383, 16_384])('writes the length of a text of %i bytes', (length) => {
    const text = 'x'.repeat(length)
    const pair = convert(
      messageOf('KeyValue'),
      JSON.stringify({ key: 'k', value: { stringValue: text } }),
    )
    expect(hex(pair)).toBe(hex(attribute('k', text)))
  })

  test.each([
    ['{"traceId":"W47/95gDgQPSabYzgT/GDA=="}', 'traceId must be an id in hexadecimal'],
    ['{"severityNumber":"SEVERITY_NUMBER_INFO"}', 'severityNumber must be an integer'],
    ['{"timeUnixNano":-1}', 'timeUnixNano must be in the range of fixed64'],
    ['{"flags":4294967296}', 'flags must be in the range of fixed32'],
    ['{"body":{"intValue":"9223372036854775808"}}', 'body.intValue must be in the range of int64'],
    ['{"body":{"intValue":1.5}}', 'body.intValue must be an integer'],
    ['{"body":{"intValue":1e999999999}}', 'body.intValue must be an integer'],
    ['{"body":{"doubleValue":1e999}}', 'body.doubleValue must be a number'],
    ['{"body":{"doubleValue":""}}', 'body.doubleValue must be a number'],
    ['{"body":{"boolValue":1}}', 'body.boolValue must be a boolean'],
    ['{"body":{"bytesValue":"!"}}', 'body.bytesValue must be base64'],
    ['{"severityText":7}', 'severityText must be a string'],
    ['{"attributes":{}}', 'An array is expected'],
    ['{} {}', 'Unexpected data'],
    [`{"body":${'{"arrayValue":{"values":['.repeat(9999)}`, 'nested over 200 deep'],
  ])('refuses case %#', (text, reason) => {
    expect(() => convert(messageOf('LogRecord'), text)).toThrow(reason)
  })

  test.each([
    ['LogRecord', `{"attributes":[${'{"key":"k"},'.repeat(12_000)}{}]}`],
    ['LogRecord', `{${'"flags":12345678,'.repeat(9000)}"body":{}}`],
    ['LogRecord', `{"later":{"a":[${'"0123456789",'.repeat(11_000)}1]}}`],
    ['Buckets', `{"bucketCounts":[${'12345678901,'.repeat(12_000)}1]}`],
  ])('pauses within the long text of case %#', (name, text) => {
    expect([...fromJson(messageOf(name), new JsonReader(Buffer.from(text)), 1e6)]).toHaveLength(2)
  })

  test('bounds its result, which can be four times the text', () => {
    const text = `{"bucketCounts":[${'0,'.repeat(200)}0]}`
    expect(() => convert(messageOf('HistogramPoint'), text, 1000)).toThrow(TooLargeError)
  })
})

describe('check()', () => {
  test.each([
    ['LogRecord', 'f8 06 01  fa 06 01 ff  1a 01 ff  4a 00', 'unknown fields, Latin-1, an empty id'],
    ['HistogramPoint', `31 ${'00'.repeat(8)} 32 10 ${'00'.repeat(16)}`, 'single and packed counts'],
  ])('accepts the %s %s: %s', (name, bytes) => {
    expect(() => check(messageOf(name), bytesOf(bytes))).not.toThrow()
  })

  test.each([
    ['LogRecord', '4a 02 0102', 'traceId must have 16 bytes'],
    ['LogRecord', `52 10 ${'01'.repeat(16)}`, 'spanId must have 8 bytes'],
    ['LogRecord', '08 01', 'timeUnixNano has the wrong wire type'],
    ['LogRecord', '12 01 01', 'severityNumber has the wrong wire type'],
    ['LogRecord', '2a 02 0a 05 0000000000', 'body.stringValue is cut off'],
    ['LogRecord', '1a 80 80 80 80 10', 'severityText is cut off'],
    ['LogRecord', `10 ${'ff'.repeat(10)} 01`, 'more than 64 bits'],
    ['LogRecord', '00 00', 'invalid field number'],
    ['LogRecord', '90 80 80 80 10 01', 'invalid field number'],
    ['LogRecord', 'fb 06 fc 06', 'unsupported wire type 3'],
    ['HistogramPoint', '32 03 000000', 'bucketCounts is cut off'],
    ['ResourceLogs', 'c2 3e 01 ff', 'deprecatedScopeLogs is cut off'],
  ])('refuses the %s %s', (name, bytes, reason) => {
    expect(() => check(messageOf(name), bytesOf(bytes))).toThrow(reason)
  })

  test('bounds the nesting and the number of items and fields', () => {
    let value = new Uint8Array()
    for (let depth = 0; depth < 50; depth++)
      value = encodeMessage({ 5: encodeMessage({ 1: value }) })
    expect(() => check(messageOf('AnyValue'), value)).toThrow('nested over 100 deep')
    expect(() => check(REQUESTS.logs, bytesOf('0a00'.repeat(250_001)))).toThrow(TooLargeError)
    const fields = Buffer.alloc(4_000_002, '7800', 'hex')
    expect(() => check(REQUESTS.logs, fields)).toThrow(TooLargeError)
  })

  test('accepts only damaged requests that can be split and turned into rows', () => {
    const request = requestOf([line('one', 5), concatBytes([line('two'), bytesOf('4a00 1011')])])
    for (let bit = 0; bit < request.length * 8; bit++) {
      const damaged = request.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte))
      try {
        check(REQUESTS.logs, damaged)
      } catch (error) {
        expect(error).toBeInstanceOf(PayloadError)
        continue
      }
      for (const part of split(REQUESTS.logs, damaged, 70)) {
        if (typeof part !== 'number') check(REQUESTS.logs, part)
      }
      Array.from(rowsOf('logs', damaged, { schemaId: 1, room: 1000, nowMs: 1 }))
    }
  })
})

describe('split()', () => {
  const parts = (signal: 'logs' | 'metrics', request: Uint8Array, room: number) => {
    const all = [...split(REQUESTS[signal], request, room)]
    const fitting = all.filter((part) => typeof part !== 'number')
    expect(fitting.filter((part) => part.length > room)).toEqual([])
    return { fitting, rejected: all.filter((part) => typeof part === 'number') }
  }

  test('leaves room for the longest tag and length', () => {
    const scopes = (length: number): Uint8Array[] =>
      [length, 100].map((bytes) => encodeMessage({ 2: line('x'.repeat(bytes)) }))
    for (let spare = 20; spare < 32; spare++) {
      const request = encodeMessage({ 1: encodeMessage({ 1000: scopes(2_200_000) }) })
      const { fitting, rejected } = parts('logs', request, 2_200_000 + spare)
      expect(fitting.length + rejected.length).toBe(2)
    }
  })

  test('keeps every item that fits, in order and with its resource and unknown fields', async () => {
    const lengths = fc.array(fc.array(fc.oneof(fc.nat(150), fc.constant(400)), { minLength: 1 }))
    const unknown = bytesOf('f8 06 07')
    const holds = (resources: number[][]): void => {
      const texts = resources.map((all, at) => all.map((length, n) => `${at} ${n} `.padEnd(length)))
      const own = texts.map((all, at) =>
        requestOf(
          all.map((text) => line(text)),
          String(at),
        ),
      )
      const { fitting, rejected } = parts('logs', concatBytes([unknown, ...own]), 300)
      expect(fitting.flatMap(linesOf)).toEqual(texts.flat().filter(({ length }) => length < 400))
      expect(rejected).toEqual(texts.flat().flatMap(({ length }) => (length < 400 ? [] : [1])))
      for (const part of fitting.map((bytes) => new Fields(bytes))) {
        expect(part.int(111)).toBe(7)
        for (const resource of part.all.get(1) ?? []) {
          const name = new Fields(resource).messages(1)[0]?.messages(1)[0]?.messages(2)[0]?.text(1)
          const lines = linesOf(encodeMessage({ 1: resource as Uint8Array }))
          expect(lines.filter((text) => !text.startsWith(`${name} `))).toEqual([])
        }
      }
    }
    await fc.assert(fc.property(lengths, holds), { numRuns: 30 })
  })

  test('splits a metric by its data points, and never gives it two gauges', () => {
    const points = Array.from({ length: 21 }, () => bytesOf('4001'))
    const request = requestOf([encodeMessage({ 1: 'orders', 5: encodeMessage({ 1: points }) })])
    for (let room = 80; room < request.length; room++) {
      const metrics = [1, 2, 2].reduce(
        (all, number) => all.flatMap((one) => one.messages(number)),
        parts('metrics', request, room).fitting.map((part) => new Fields(part)),
      )
      const gauges = metrics.flatMap((metric) => metric.messages(5))
      expect(metrics.map((metric) => metric.text(1))).toEqual(gauges.map(() => 'orders'))
      expect(gauges.flatMap((gauge) => gauge.messages(1))).toHaveLength(21)
    }
  })

  test('counts the items of a resource that is too large, and reports one without items', () => {
    const large = 'x'.repeat(200)
    expect(parts('logs', requestOf([line('a'), line('b')], large), 100).rejected).toEqual([1, 1])
    expect(parts('logs', requestOf([], large), 100)).toEqual({ fitting: [], rejected: [0] })
  })
})
