// Compares setting validation with Kafka's results, recorded in kafka-values.tsv.
import * as fs from 'node:fs'
import { describe, expect, test } from 'vitest'
import { brokerSetting } from '../../src/config/broker-settings.ts'
import { loadSettings } from '../../src/config/load.ts'
import { canonical } from '../../src/config/setting.ts'
import { Settings } from '../../src/config/settings.ts'
import { TOPIC_SETTINGS, topicSetting } from '../../src/config/topic-settings.ts'

const map = (entries: Record<string, string>) => new Map(Object.entries(entries))

interface Row {
  readonly kind: string
  readonly name: string
  readonly taken: readonly string[]
  readonly refused: readonly string[]
}

const list = (text: string | undefined): string[] => JSON.parse(text ?? '[]') as string[]

/** Accepted and rejected values. The last two columns list the differences from Kafka. */
const rows: Row[] = fs
  .readFileSync(new URL('kafka-values.tsv', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => line !== '' && !line.startsWith('#'))
  .map((line) => {
    const [kind = '', name = '', both, none, onlyKafka, onlyHere] = line.split('\t')
    return {
      kind,
      name,
      taken: [...list(both), ...list(onlyHere)],
      refused: [...list(none), ...list(onlyKafka)],
    }
  })

describe('setting validation matches Kafka', () => {
  test.each(rows.filter(({ kind }) => kind === 'topic'))('topic $name', ({ name, ...row }) => {
    const accepts = (value: string) => new Settings().topicFault(map({ [name]: value })) === null
    expect(row.taken.filter((value) => !accepts(value))).toEqual([])
    expect(row.refused.filter(accepts)).toEqual([])
  })

  test.each(rows.filter(({ kind }) => kind === 'broker'))('broker $name', ({ name, ...row }) => {
    const accepts = (value: string): boolean => {
      try {
        const flags = [`${name}=${value}`, 'network.unauthenticated.allow=true']
        const noEffect = `Setting ${name} has no effect (`
        return loadSettings({ flags }).warnings.every((warning) => warning.startsWith(noEffect))
      } catch {
        return false
      }
    }
    expect(row.taken.filter((value) => !accepts(value))).toEqual([])
    expect(row.refused.filter(accepts)).toEqual([])
  })

  test('the table has every topic setting of Kafka', () => {
    const covered = new Set(rows.filter(({ kind }) => kind === 'topic').map(({ name }) => name))
    const own = new RegExp(
      '^(tier|table|queue|schema|confluent|iceberg)\\.|quorum$|' +
        '^(ack.after|flush.bytes|replication.mode|write.caching|remote.storage|storage.mode)',
    )
    // The table comes from Kafka 4.3, and these settings from 4.4.
    covered.add('errors.deadletterqueue.group.enable').add('max.decompressed.message.bytes')
    covered.add('remote.copy.lag.ms').add('remote.copy.lag.bytes')
    const missing = TOPIC_SETTINGS.filter(({ name }) => !covered.has(name) && !own.test(name))
    expect(missing.map(({ name }) => name)).toEqual([])
  })
})

const TIERED = 'remote.storage.enable=true'
const clashes: readonly (readonly [own: string, broker: string, taken: boolean])[] = [
  ['min.compaction.lag.ms=100 max.compaction.lag.ms=50', '', false],
  ['min.compaction.lag.ms=100 max.compaction.lag.ms=100', '', true],
  ['min.compaction.lag.ms=100', 'log.cleaner.max.compaction.lag.ms=50', false],
  ['max.compaction.lag.ms=50', 'log.cleaner.min.compaction.lag.ms=100', false],
  [TIERED, '', true],
  [TIERED, 'remote.log.storage.system.enable=false', false],
  // Kafka tiers no compacted topic.
  [`${TIERED} cleanup.policy=compact`, '', true],
  [`${TIERED} cleanup.policy=delete,compact`, '', true],
  [`${TIERED} cleanup.policy=`, '', true],
  [TIERED, 'log.cleanup.policy=compact', true],
  [`${TIERED} cleanup.policy=delete`, 'log.cleanup.policy=compact', true],
  [`${TIERED} retention.ms=100 local.retention.ms=101`, '', false],
  [`${TIERED} retention.ms=100 local.retention.ms=100`, '', true],
  [`${TIERED} retention.ms=100 local.retention.ms=-1`, '', false],
  [`${TIERED} retention.ms=-1 local.retention.ms=-1`, '', true],
  [`${TIERED} retention.ms=-1 local.retention.ms=100`, '', true],
  [`${TIERED} local.retention.ms=604800001`, '', false],
  [`${TIERED} local.retention.ms=200`, 'log.retention.ms=100', false],
  [`${TIERED} retention.ms=100`, 'log.local.retention.ms=200', false],
  ['retention.ms=100 local.retention.ms=101', '', true],
  [`${TIERED} retention.bytes=100 local.retention.bytes=101`, '', false],
  [`${TIERED} retention.bytes=100 local.retention.bytes=-1`, '', false],
  [`${TIERED} retention.bytes=-5 local.retention.bytes=100`, '', true],
  [`${TIERED} remote.log.copy.disable=true retention.ms=100 local.retention.ms=50`, '', false],
  [`${TIERED} remote.log.copy.disable=true retention.ms=100 local.retention.ms=100`, '', true],
  [`${TIERED} remote.log.copy.disable=true retention.ms=100`, '', true],
  [
    `${TIERED} remote.log.copy.disable=true retention.bytes=100 local.retention.bytes=50`,
    '',
    false,
  ],
  // Kafka rejects these two. Programs written for 0.1.0 pause uploads this way.
  [`${TIERED} remote.log.copy.disable=true local.retention.bytes=1`, '', true],
  [`${TIERED} remote.log.copy.disable=true retention.ms=-1 local.retention.ms=50`, '', true],
  ['remote.log.copy.disable=true retention.ms=100 local.retention.ms=50', '', true],
]

const settingsOf = (text: string): Map<string, string> =>
  new Map(
    text
      .split(' ')
      .filter((one) => one !== '')
      .map((one) => [one.slice(0, one.indexOf('=')), one.slice(one.indexOf('=') + 1)]),
  )

test.each(clashes)('%s with broker settings "%s" is valid: %s', (own, broker, taken) => {
  const fault = new Settings(settingsOf(broker)).topicFault(settingsOf(own))
  expect(fault === null, String(fault)).toBe(taken)
})

test.each([
  ['retention.ms', ' 007 ', '7'],
  ['retention.ms', '+7', '7'],
  ['retention.ms', '-0', '0'],
  ['retention.bytes', '-7', '-7'],
  ['preallocate', ' TRUE', 'true'],
  ['compression.type', ' zstd ', 'zstd'],
  ['cleanup.policy', 'delete , compact,delete', 'delete,compact'],
  ['cleanup.policy', 'compact,', 'compact'],
  ['min.cleanable.dirty.ratio', '.5', '0.5'],
  ['min.cleanable.dirty.ratio', '1', '1.0'],
  ['min.cleanable.dirty.ratio', '0', '0.0'],
  ['min.cleanable.dirty.ratio', '1e-5', '1.0E-5'],
  ['min.cleanable.dirty.ratio', '0.25f', '0.25'],
  ['leader.replication.throttled.replicas', '0:1 , 1:2,0:1', '0:1,1:2,0:1'],
])('%s=%s is described as Kafka does: %s', (name, value, described) => {
  const setting = topicSetting(name)
  if (setting === undefined) throw new Error('absent')
  expect(new Settings().resolveTopic(setting, map({ [name]: value })).value).toBe(described)
})

test('out-of-range numbers that Kafka accepts are clamped', () => {
  const { broker } = new Settings(
    map({
      'connections.max.idle.ms': '-9',
      'group.initial.rebalance.delay.ms': '-1',
      'offsets.topic.segment.bytes': '7',
      'queued.max.request.bytes': '-1',
    }),
  )
  expect(broker).toMatchObject({
    connectionIdleMaxMs: -1,
    groupInitialRebalanceDelayMs: 0,
    offsetsSegmentBytes: 1_048_576,
    queuedRequestBytesMax: 67_108_864,
  })
  expect(new Settings(map({ 'log.retention.hours': '-5' })).topic(map({})).retentionMs).toBe(-5)
  const rate = brokerSetting('log.cleaner.io.max.bytes.per.second')
  if (rate !== undefined) expect(canonical(rate, rate.default ?? '')).toBe('1.7976931348623157E308')
})

describe('values that earlier versions accepted', () => {
  test.each([
    ['log.cleanup.policy=compact,', 'log.cleanup.policy', 'compact'],
    ['log.cleanup.policy=,delete,,compact', 'log.cleanup.policy', 'delete,compact'],
    ['tier.stores=main,', 'tier.stores', 'main'],
    ['log.retention.ms=0', 'log.retention.ms', '1'],
    ['max.connections.per.ip=0', 'max.connections.per.ip', '1'],
    ['log.retention.minutes=+00', 'log.retention.minutes', '1'],
    ['log.cleaner.backoff.ms=\u00a07', 'log.cleaner.backoff.ms', '7'],
    ['log.cleaner.enable=\u00a0False', 'log.cleaner.enable', 'false'],
    ['log.cleaner.min.cleanable.ratio=0x1', 'log.cleaner.min.cleanable.ratio', '1.0'],
  ])('%s starts, with a warning', (flag, name, value) => {
    const { values, warnings } = loadSettings({ flags: [flag] })
    expect(values.get(name)).toBe(value)
    expect(warnings).toEqual([expect.stringContaining(`it is read as ${value}`)])
  })

  test.each([
    'remote.log.storage.system.enable=yes',
    'log.cleaner.enable=',
    'log.cleaner.enable=on',
    'log.cleaner.min.cleanable.ratio=',
    'log.cleaner.min.cleanable.ratio=half',
    'tier.stores=main,main',
    'log.cleanup.policy=compact,shred,',
    'log.message.timestamp.type=createtime',
    'num.partitions=0',
    'log.retention.ms=',
  ])('%s remains invalid', (flag) => {
    expect(() => loadSettings({ flags: [flag] })).toThrow('Invalid value')
  })

  test('a minimum compaction lag above the maximum only warns', () => {
    const flags = [100, 50].map(
      (ms, i) => `log.cleaner.${['min', 'max'][i]}.compaction.lag.ms=${ms}`,
    )
    const { values, warnings } = loadSettings({ flags })
    expect(warnings).toEqual([expect.stringContaining('both are read as 100')])
    expect(new Settings(values).topic(map({}))).toMatchObject({
      minCompactionLagMs: 100,
      maxCompactionLagMs: 100,
    })
  })

  test('have their nearest valid meaning in topics that were stored with them', () => {
    const stored = map({
      'cleanup.policy': 'compact,',
      'min.compaction.lag.ms': '100',
      'max.compaction.lag.ms': '50',
      'retention.ms': '100',
      'local.retention.ms': '-1',
    })
    expect(new Settings().topic(stored)).toMatchObject({
      isCompacting: true,
      isDeleting: false,
      maxCompactionLagMs: 100,
      localRetentionMs: 100,
    })
  })

  test('do not block other changes, but new invalid values are rejected', () => {
    const lags = { 'min.compaction.lag.ms': '100', 'max.compaction.lag.ms': '50' }
    const stored = map({ 'cleanup.policy': 'compact,', ...lags })
    const settings = new Settings()
    const change = (more: Record<string, string>) =>
      settings.topicFault(new Map([...stored, ...map(more)]), stored)
    expect(change({ 'retention.ms': '5' })).toBeNull()
    expect(change({ 'retention.ms': 'x' })).toMatch('whole number')
    expect(change({ 'max.compaction.lag.ms': '60' })).toMatch('larger than')
    expect(change({ 'max.compaction.lag.ms': '100' })).toBeNull()
  })
})
