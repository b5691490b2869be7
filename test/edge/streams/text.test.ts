// Tests parsing of stream names, offsets, times and JSON messages.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { joinMessages, splitMessages } from '../../../edge/streams/content.ts'
import { cursorAfter } from '../../../edge/streams/cursor.ts'
import { isStreamTopic, streamPath, topicOfStream } from '../../../edge/streams/names.ts'
import { offsetText, parsePosition } from '../../../edge/streams/offsets.ts'
import { timeOf, ttlSeconds } from '../../../edge/streams/times.ts'
import { collisionKey, validateTopicName } from '../../../src/cluster/topic-name.ts'
import { utf8 } from '../../record/support.ts'
import { ports } from './support.ts'

const text = new TextDecoder()

test('topicOfStream() gives each path a legal name of its own', async () => {
  const nameOf = (path: string): string => topicOfStream(path, ports.crypto)
  expect(nameOf('chat/42_é')).toBe('stream.chat.2f42.5f.c3.a9')
  const long = fc.string({ minLength: 80, maxLength: 300 })
  const path = fc.oneof(fc.string({ minLength: 1 }), fc.string({ unit: 'binary' }), long)
  const pair = fc.tuple(path, path).filter(([a, b]) => a !== '' && a.isWellFormed() && a !== b)
  await fc.assert(
    fc.property(pair, ([one, other]) => {
      const name = nameOf(one)
      expect([validateTopicName(name), isStreamTopic(name)]).toEqual([null, true])
      if (other.isWellFormed()) expect(collisionKey(nameOf(other))).not.toBe(collisionKey(name))
    }),
  )
})

test.each([
  '/v1/stream/',
  '/v1/stream/%',
  '/v1/stream/%ff',
  '/v1/topics/a',
  `/v1/stream/${'a'.repeat(3000)}`,
])('streamPath() refuses %.40s', (path) => {
  expect(() => streamPath(path)).toThrow()
})

test('streamPath() leaves the paths of subscriptions alone', () => {
  expect(() => streamPath('/v1/stream/__ds/subscriptions/a')).toThrow('not served')
  expect(streamPath('/v1/stream/a%2Fb%20c')).toBe('a/b c')
})

test('offsets are in the order of their text', async () => {
  const position = fc.nat({ max: Number.MAX_SAFE_INTEGER })
  await fc.assert(
    fc.property(position, position, (a, b) => {
      expect(offsetText(a) < offsetText(b)).toBe(a < b)
      expect(parsePosition(offsetText(a), 'offset')).toBe(a)
    }),
  )
  for (const bad of ['', '1', '-1_0', '0x10', `${offsetText(1)} `]) {
    expect(() => parsePosition(bad, 'offset')).toThrow('not an offset')
  }
})

test('timeOf() reads RFC 3339 as the runtime does, and nothing else', async () => {
  const noInvalidDate = true
  const [min, max] = [new Date('0001-01-01'), new Date('9999-12-31')]
  await fc.assert(
    fc.property(fc.date({ min, max, noInvalidDate }), (date) => {
      expect(timeOf(date.toISOString())).toBe(date.getTime())
    }),
  )
  expect(timeOf('2024-02-29t01:30:00.5+01:30')).toBe(Date.UTC(2024, 1, 29, 0, 0, 0, 500))
  const bad = ['2023-02-29T00:00:00Z', '2024-13-01T00:00:00Z', '2024-01-01T24:00:00Z', '2024-01-01']
  expect([...bad, 'tomorrow', ''].map(timeOf)).toEqual([null, null, null, null, null, null])
  expect(['0', '3600', '+1', '01', '1.0', '1e3', ''].map(ttlSeconds)).toEqual([
    0,
    3600,
    ...Array<null>(5).fill(null),
  ])
})

test('splitMessages() takes one level of an array apart and keeps every byte of its elements', async () => {
  const apart = (json: string): string[] =>
    splitMessages(utf8(json), 'application/json', 10).map((message) => text.decode(message))
  expect(apart(' [1.0, "a,]\\"[" ,[2,3] ,{"b":[4,5]}, 12345678901234567890] ')).toEqual([
    '1.0',
    '"a,]\\"["',
    '[2,3]',
    '{"b":[4,5]}',
    '12345678901234567890',
  ])
  expect([apart('[]'), apart('[ ]'), apart('{"a":1}')]).toEqual([[], [], ['{"a":1}']])
  expect(() => apart('[1,]')).toThrow('not valid JSON')
  // Between other messages a byte order mark would make the stream unreadable.
  expect([apart('\ufeff[1]'), apart('\ufeff2')]).toEqual([['1'], ['2']])
  await fc.assert(
    fc.property(fc.array(fc.jsonValue()), fc.nat(2), (values, space) => {
      const parts = splitMessages(utf8(JSON.stringify(values, null, space)), 'application/json', 10)
      expect(parts).toHaveLength(values.length)
      expect(JSON.parse(text.decode(joinMessages(parts, 'application/json')))).toEqual(
        JSON.parse(JSON.stringify(values)),
      )
    }),
  )
})

test('cursorAfter() advances from the client cursor', () => {
  const now = Number(cursorAfter(ports, undefined))
  for (const sent of [now, now + 5]) {
    expect(Number(cursorAfter(ports, String(sent)))).toBeGreaterThan(sent)
  }
  expect(Number(cursorAfter(ports, 'x'))).toBeLessThanOrEqual(now + 1)
})
