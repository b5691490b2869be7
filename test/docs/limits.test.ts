// Checks the settings, error names and numbers in docs/reference/limits.md against the code.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { DECODED_ELEMENTS_MAX } from '../../src/broker/kafka/connection.ts'
import { PRODUCE_ENTRIES_MAX } from '../../src/broker/kafka/produce-path.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../src/cluster/decide/topics.ts'
import { brokerSetting } from '../../src/config/broker-settings.ts'
import { Settings } from '../../src/config/settings.ts'
import { topicSetting } from '../../src/config/topic-settings.ts'
import { groupLimits } from '../../src/services/groups/broker/group-limits.ts'
import { TEXT_BYTES_MAX } from '../../src/services/groups/core/records.ts'

const text = readFileSync(new URL('../../docs/reference/limits.md', import.meta.url), 'utf8')
const rows = text
  .split('\n')
  .filter((line) => line.startsWith('| ') && !/^\| (setting|resource) \|/.test(line))
  .map((line) => line.split('|').map((cell) => cell.trim()))

test('docs/reference/limits.md names settings that exist', () => {
  const names = rows.flatMap((row) => row[1]?.match(/(?<=`)[a-z.]+(?=`)/g) ?? [])
  expect(names.length).toBeGreaterThan(10)
  for (const name of names) {
    expect([name, brokerSetting(name) ?? topicSetting(name)]).not.toEqual([name, undefined])
  }
})

test('docs/reference/limits.md names errors that exist', () => {
  const errors = rows.flatMap((row) => row[3]?.match(/(?<=`)[A-Z_]+(?=`)/g) ?? [])
  expect(errors.length).toBeGreaterThan(8)
  for (const error of errors) expect(Object.keys(ErrorCode)).toContain(error)
})

test('docs/reference/limits.md matches the fixed limits', () => {
  const groups = groupLimits(new Settings(new Map()))
  const documented = rows.flatMap((row) => (/^[\d,]+$/.test(row[2] ?? '') ? [row[2]] : []))
  const actual = [
    groups.groupsMax,
    groups.pendingJoinsMax,
    groups.queuedRecordsMax,
    TEXT_BYTES_MAX,
    PRODUCE_ENTRIES_MAX,
    DECODED_ELEMENTS_MAX,
    PARTITIONS_PER_REQUEST_MAX,
  ]
  expect(documented).toEqual(actual.map((limit) => limit.toLocaleString('en-US')))
})
