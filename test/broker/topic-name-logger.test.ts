// Tests that log lines with topic ids or object keys get topic names.
import { expect, test } from 'vitest'
import { withTopicNames } from '../../src/broker/telemetry/topic-name-logger.ts'
import { SimTelemetry } from '../sim/telemetry.ts'

const ID = '3f2504e0-4f89-41d3-9a0c-0305e82c3301'
const KEY = `3f/${ID}/2/seg/00000000000000000017-4-0123456789abcdef.seg`

test.each([
  [
    { topicId: ID, partition: 2 },
    { topic: 'orders', partition: 2 },
  ],
  [
    { reason: `Cannot get ${KEY}: it is gone` },
    { topic: 'orders', partition: 2, offset: 17, reason: `Cannot get ${KEY}: it is gone` },
  ],
  [
    { reason: `Cannot get 3f/${ID}/0/head` },
    { topic: 'orders', partition: 0, reason: `Cannot get 3f/${ID}/0/head` },
  ],
  [{ topicId: 'gone' }, { topicId: 'gone' }],
  [
    { topic: 'a', reason: KEY },
    { topic: 'a', reason: KEY },
  ],
  [undefined, undefined],
])('namingTopics() logs %j as %j', (fields, expected) => {
  const lines: unknown[] = []
  const inner = new SimTelemetry((_level, _event, logFields) => void lines.push(logFields))
  const telemetry = withTopicNames(inner, (id) => (id === ID ? 'orders' : undefined))
  telemetry.log('info', 'an event', fields)
  expect(lines).toEqual([expected])
})
