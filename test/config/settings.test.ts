// Tests the setting tables and the resolution of broker and topic values.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { BROKER_SETTINGS, brokerSetting } from '../../src/config/broker-settings.ts'
import { LONG_MAX, canonical, settingFault } from '../../src/config/setting.ts'
import {
  brokerConfigFault,
  ConfigSource,
  listDefault,
  Settings,
} from '../../src/config/settings.ts'
import { TOPIC_SETTINGS, topicSetting } from '../../src/config/topic-settings.ts'
import { quorumOf } from '../../src/config/topic-values.ts'

const NONE = new Map<string, string>()
const map = (entries: Record<string, string>) => new Map(Object.entries(entries))
const topicConfigFault = (configs: ReadonlyMap<string, string>) =>
  new Settings().topicFault(configs)

/** Every topic setting of Kafka 4.4, with its default. */
const KAFKA: Record<string, string> = {
  'cleanup.policy': 'delete',
  'compression.gzip.level': '-1',
  'compression.lz4.level': '9',
  'compression.type': 'producer',
  'compression.zstd.level': '3',
  'delete.retention.ms': '86400000',
  'file.delete.delay.ms': '60000',
  'flush.messages': LONG_MAX,
  'follower.replication.throttled.replicas': '',
  'index.interval.bytes': '4096',
  'leader.replication.throttled.replicas': '',
  'local.retention.bytes': '-2',
  'local.retention.ms': '-2',
  'max.compaction.lag.ms': LONG_MAX,
  'max.decompressed.message.bytes': '2147483639',
  'max.message.bytes': '1048588',
  'message.timestamp.after.max.ms': '3600000',
  'message.timestamp.before.max.ms': LONG_MAX,
  'message.timestamp.type': 'CreateTime',
  'min.cleanable.dirty.ratio': '0.5',
  'min.compaction.lag.ms': '0',
  'min.insync.replicas': '1',
  preallocate: 'false',
  'remote.copy.lag.bytes': '-1',
  'remote.copy.lag.ms': '0',
  'remote.log.copy.disable': 'false',
  'remote.log.delete.on.disable': 'false',
  'remote.storage.enable': 'false',
  'retention.bytes': '-1',
  'retention.ms': '604800000',
  'segment.bytes': '1073741824',
  'segment.index.bytes': '10485760',
  'segment.jitter.ms': '0',
  'segment.ms': '604800000',
  'unclean.leader.election.enable': 'false',
}

describe('the tables of settings', () => {
  it("have every topic setting of Kafka with Kafka's default [A5]", () => {
    const settings = new Settings()
    for (const [name, value] of Object.entries(KAFKA)) {
      const setting = topicSetting(name)
      expect(setting?.default, name).toBe(value)
      if (setting !== undefined)
        expect(settings.resolveTopic(setting, NONE).value, name).toBe(value)
    }
    // Kafka's default, Long.MAX_VALUE, would leave ack.after=memory without any flush.
    expect(topicSetting('flush.ms')?.default).toBe('100')
  })

  it('give each setting a unique name, a description and a valid default', () => {
    for (const table of [TOPIC_SETTINGS, BROKER_SETTINGS]) {
      expect(new Set(table.map(({ name }) => name)).size).toBe(table.length)
      for (const setting of table) {
        expect(setting.doc, setting.name).toMatch(/^[A-Z].*\.$/)
        if (setting.noEffect !== undefined) expect(setting.noEffect).toMatch(/\.$/)
        if (setting.default !== null) expect(settingFault(setting, setting.default)).toBeNull()
      }
    }
    for (const { name, synonyms } of TOPIC_SETTINGS) {
      for (const synonym of synonyms ?? []) {
        expect(brokerSetting(synonym.name), `${name}: ${synonym.name}`).toBeDefined()
      }
    }
  })
})

describe('settingFault()', () => {
  const fault = (name: string, value: string) => topicConfigFault(map({ [name]: value }))

  it('enforces inclusive bounds', () => {
    expect(fault('retention.ms', '-1')).toBeNull()
    expect(fault('retention.ms', LONG_MAX)).toBeNull()
    expect(fault('retention.ms', '9223372036854775808')).toMatch('does not fit type long')
    expect(fault('retention.ms', '-2')).toMatch('at least -1')
    expect(fault('retention.ms', '1.5')).toMatch('not a whole number')
    expect(fault('retention.ms', '')).toMatch('not a whole number')
    expect(fault('segment.bytes', '1048575')).toMatch('at least 1048576')
    expect(fault('segment.bytes', '2147483648')).toMatch('does not fit type int')
    expect(fault('min.cleanable.dirty.ratio', '1.01')).toMatch('at most 1')
    expect(fault('min.cleanable.dirty.ratio', 'half')).toMatch('not a number')
    expect(fault('compression.gzip.level', '0')).toMatch('-1 or 1 to 9')
    expect(fault('cleanup.policy', 'compact, delete')).toBeNull()
    expect(fault('tier.stores', 'main,main')).toMatch('twice')
    expect(fault('cleanup.policy', 'shred')).toMatch('delete, compact')
    expect(fault('message.timestamp.type', 'createtime')).toMatch('one of CreateTime')
    expect(fault('preallocate', 'TRUE')).toBeNull()
    expect(fault('preallocate', 'yes')).toMatch('true or false')
    expect(fault('leader.replication.throttled.replicas', '0:1,1:2')).toBeNull()
    expect(fault('leader.replication.throttled.replicas', '0-1')).toMatch('pairs')
  })

  it('rejects unsupported values with a reason', () => {
    expect(fault('remote.log.delete.on.disable', 'true')).toMatch('stays readable')
    expect(fault('remote.log.delete.on.disable', 'false')).toBeNull()
    expect(fault('unclean.leader.election.enable', 'true')).toBeNull()
  })

  it('answers an unknown name with the nearest one', () => {
    expect(fault('retention.hours', '1')).toBe(
      'Unknown topic config name: retention.hours (did you mean retention.bytes?)',
    )
    expect(fault('retnetion.ms', '1')).toMatch('did you mean retention.ms?')
    expect(fault('zzz', '1')).toBe('Unknown topic config name: zzz')
  })

  it('never throws, whatever the text', async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom(...TOPIC_SETTINGS, ...BROKER_SETTINGS),
        fc.string(),
        (s, text) => {
          const wrong = settingFault(s, text)
          expect(wrong === null || wrong.includes(s.name)).toBe(true)
        },
      ),
    )
  })
})

describe('a value that passes its check', () => {
  const rows = [...TOPIC_SETTINGS, ...BROKER_SETTINGS]
  const parts = ['\0', '\b', '\x0e', '\x1f', ' ', '\t', '\u00a0', ',', '-', '+', '0', '3', '.', 'e']
  const words = ['true', 'false', 'compact', 'delete', '0:1', 'main', 'memory', 'zstd', 'A://h:1']
  const texts = fc.array(fc.constantFrom(...parts, ...words), { maxLength: 6 })

  it.each([
    ['num.partitions', '3\0', { defaultPartitions: 3 }],
    ['log.cleaner.io.buffer.load.factor', '\b0.5\x1f', { compactionMapLoadFactor: 0.5 }],
  ])('means the same to the broker: %s=%j', (name, value, meant) => {
    expect(brokerConfigFault(map({ [name]: value }))).toBeNull()
    const settings = new Settings()
    settings.setDynamic({ own: NONE, shared: map({ [name]: value }) })
    expect(settings.broker).toMatchObject(meant)
  })

  it.each([
    ['retention.ms', '5\0', { retentionMs: 5 }],
    ['write.caching', 'true\0', { ackAfter: 'memory' }],
    ['cleanup.policy', 'compact\0', { isCompacting: true, isDeleting: false }],
    ['cleanup.policy', 'delete\x0e,\0compact', { isCompacting: true, isDeleting: true }],
  ])('means the same to a topic: %s=%j', (name, value, meant) => {
    const configs = map({ [name]: value })
    expect(topicConfigFault(configs)).toBeNull()
    expect(new Settings().topic(configs)).toMatchObject(meant)
  })

  it('has a stable canonical form', async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...rows), texts, (setting, some) => {
        const value = some.join('')
        if (settingFault(setting, value) !== null) return
        const text = canonical(setting, value)
        expect(text).not.toBeNull()
        expect(settingFault(setting, text ?? '')).toBeNull()
        expect(canonical(setting, text ?? '')).toBe(text)
      }),
      { numRuns: 5000 },
    )
  })
})

describe('a stored value that no version can read', () => {
  it('counts as not set, whatever it is', () => {
    const shared = map({ 'num.partitions': 'many', 'log.retention.ms': '', 'ack.after': 'x' })
    const settings = new Settings(map({ 'num.partitions': '4' }))
    settings.setDynamic({ own: map({ 'num.partitions': '1e99' }), shared })
    expect(settings.broker.defaultPartitions).toBe(4)
    const stored = map({ 'segment.bytes': '?', 'replication.mode': 'most', preallocate: '' })
    expect(settings.topic(stored)).toMatchObject({
      segmentBytes: 1_073_741_824,
      retentionMs: 604_800_000,
      replicationMode: 'majority',
    })
    expect(settings.topicFaults(stored)).toHaveLength(3)
  })

  it('never throws', async () => {
    const any = fc.dictionary(
      fc
        .constantFrom(...TOPIC_SETTINGS, ...BROKER_SETTINGS.filter((row) => row.dynamic))
        .map(({ name }) => name),
      fc.oneof(fc.string(), fc.string({ unit: 'binary' })),
    )
    await fc.assert(
      fc.property(any, any, (shared, own) => {
        const settings = new Settings()
        settings.setDynamic({ own: NONE, shared: map(shared) })
        expect(settings.broker.defaultPartitions).toBeGreaterThan(0)
        expect(settings.quorum(map(own), 3).write).toBeGreaterThan(0)
        settings.topicFaults(map(own))
      }),
    )
  })
})

it('reads a list and a number of a megabyte in linear time', () => {
  const policy = topicSetting('cleanup.policy')
  const ratio = topicSetting('min.cleanable.dirty.ratio')
  if (policy === undefined || ratio === undefined) throw new Error('absent')
  expect(settingFault(policy, `delete${' '.repeat(1_000_000)}x`)).toMatch('among')
  expect(settingFault(ratio, `${'1'.repeat(1_000_000)}x`)).toMatch('not a number')
}, 5000)

describe('Settings.topic()', () => {
  it('returns typed values, cached per map', () => {
    const settings = new Settings()
    const configs = map({ 'retention.ms': '5', 'cleanup.policy': 'compact,delete' })
    const values = settings.topic(configs)
    expect(values).toMatchObject({ retentionMs: 5, isCompacting: true, isDeleting: true })
    expect(settings.topic(configs)).toBe(values)
    expect(settings.topic(NONE)).toMatchObject({
      ackAfter: 'fsync',
      retentionMs: 604_800_000,
      segmentMs: 604_800_000,
      timestampBeforeMaxMs: Number.MAX_SAFE_INTEGER,
      replicationMode: 'majority',
    })
  })

  it('takes write.caching=true for ack.after=memory, and refuses a contradiction', () => {
    const ackAfter = (configs: Record<string, string>) =>
      new Settings().topic(map(configs)).ackAfter
    expect(ackAfter({ 'write.caching': 'true' })).toBe('memory')
    expect(ackAfter({ 'write.caching': 'false' })).toBe('fsync')
    expect(ackAfter({ 'ack.after': 'write' })).toBe('write')
    const both = (ack: string, caching: string) =>
      topicConfigFault(map({ 'ack.after': ack, 'write.caching': caching }))
    expect(both('memory', 'true')).toBeNull()
    expect(both('fsync', 'false')).toBeNull()
    expect(both('fsync', 'true')).toMatch('contradicts')
    expect(both('memory', 'false')).toMatch('contradicts')
  })

  it('follows the broker: dynamic before static, small units before large ones', () => {
    const settings = new Settings(map({ 'log.retention.hours': '2' }))
    expect(settings.topic(NONE).retentionMs).toBe(7_200_000)
    const minutes = new Settings(map({ 'log.retention.hours': '2', 'log.retention.minutes': '3' }))
    expect(minutes.topic(NONE).retentionMs).toBe(180_000)
    settings.setDynamic({ own: NONE, shared: map({ 'log.retention.ms': '7' }) })
    expect(settings.topic(NONE).retentionMs).toBe(7)
    settings.setDynamic({ own: map({ 'log.retention.ms': '8' }), shared: NONE })
    expect(settings.topic(NONE).retentionMs).toBe(8)
    expect(settings.topic(map({ 'retention.ms': '9' })).retentionMs).toBe(9)
    expect(new Settings(map({ 'log.retention.hours': '-1' })).topic(NONE).retentionMs).toBe(-1)
  })

  it('lists all layers in order of precedence [A5]', () => {
    const settings = new Settings(map({ 'message.max.bytes': '5' }))
    const setting = topicSetting('max.message.bytes')
    if (setting === undefined) throw new Error('absent')
    const { value, source, layers } = settings.resolveTopic(
      setting,
      map({ 'max.message.bytes': '9' }),
    )
    expect([value, source]).toEqual(['9', ConfigSource.DYNAMIC_TOPIC])
    expect(layers).toEqual([
      { name: 'max.message.bytes', value: '9', source: 1 },
      { name: 'message.max.bytes', value: '5', source: 4 },
      { name: 'message.max.bytes', value: '1048588', source: 5 },
    ])
  })
})

describe('quorumOf()', () => {
  it('keeps W + R > N except for available [INV-26]', async () => {
    const mode = fc.constantFrom('majority' as const, 'strong' as const)
    const replicas = fc.integer({ min: 1, max: 9 })
    await fc.assert(
      fc.property(mode, replicas, fc.integer({ min: 1, max: 12 }), (replicationMode, n, least) => {
        const { write, seal } = quorumOf(
          { writeQuorum: -1, replicationMode, minInsyncReplicas: least },
          n,
        )
        expect(write + seal).toBe(n + 1)
        expect(write).toBeGreaterThanOrEqual(Math.min(least, n))
        expect(seal).toBeGreaterThanOrEqual(1)
      }),
    )
    const three = (replicationMode: 'majority' | 'strong' | 'available') =>
      quorumOf({ writeQuorum: -1, replicationMode, minInsyncReplicas: 1 }, 3)
    expect(three('majority')).toEqual({ write: 2, seal: 2 })
    expect(three('strong')).toEqual({ write: 3, seal: 1 })
    expect(three('available')).toEqual({ write: 1, seal: 1 })
  })
})

describe('brokerConfigFault()', () => {
  it('lets only dynamic settings be altered', () => {
    expect(brokerConfigFault(map({ 'log.retention.ms': '5' }))).toBeNull()
    expect(brokerConfigFault(map({ 'log.retention.ms': 'x' }))).toMatch('whole number')
    expect(brokerConfigFault(map({ 'node.id': '5' }))).toMatch('cannot be altered')
    expect(brokerConfigFault(map({ 'ssl.key.password': 'x' }))).not.toBeNull()
    expect(brokerConfigFault(map({ 'num.io.treads': '5' }))).not.toBeNull()
    expect(brokerConfigFault(map({ nonsense: '5' }))).toMatch('Unknown broker config name')
  })
})

describe('listDefault()', () => {
  it('distinguishes lists from other settings', () => {
    expect(listDefault('topic', 'cleanup.policy')).toBe('delete')
    expect(listDefault('topic', 'retention.ms')).toBeNull()
    expect(listDefault('topic', 'nonsense')).toBeNull()
    expect(listDefault('broker', 'log.cleanup.policy')).toBe('delete')
  })
})
