// Tests the amounts that the Topics views read and show.
import { expect, test } from 'vitest'
import { amountOf, shortensRetention, valueOf } from '../../../edge/console/topics/amounts.ts'

test.each([
  ['retention.ms', ' 1.5 h ', '5400000'],
  ['segment.bytes', '2GiB', '2147483648'],
  ['retention.ms', '-1', '-1'],
  ['retention.ms', '9223372036854775807', '9223372036854775807'],
  ['retention.ms', '5 m', '5 m'],
  ['retention.ms', '2 GiB', '2 GiB'],
  ['min.insync.replicas', '2 d', '2 d'],
])('valueOf(%s, %j) is %j', (name, text, value) => expect(valueOf(name, text)).toBe(value))

test.each([
  ['segment.bytes', '1073741824', '1 GiB'],
  ['retention.ms', '-1', 'unlimited'],
  ['local.retention.ms', '-2', null],
  ['read.quorum', '5000', null],
])('amountOf(%s, %s) is %j', (name, value, text) => expect(amountOf(name, value)).toBe(text))

test.each([
  ['retention.ms', '-1', '5', true],
  ['retention.bytes', '10', '9', true],
  ['retention.ms', '5', '-1', false],
  ['local.retention.ms', '10', '9', false],
  ['cleanup.policy', 'delete', 'compact', true],
  ['cleanup.policy', 'compact,delete', 'compact', false],
])('shortensRetention(%s, %s, %s) is %s', (name, before, after, isShorter) =>
  expect(shortensRetention(name, before, after)).toBe(isShorter),
)
