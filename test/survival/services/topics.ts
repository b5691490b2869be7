// The rows of topics: ordinary, tiered, compacted and diskless ones.
import { deepStrictEqual, ok } from 'node:assert'
import type { LogRecord } from '../../../src/client/client.ts'
import type { Service } from '../table.ts'
import { TIERED, sleep, type User } from '../user.ts'

/** An event may change these itself. */
const PLACEMENT = /^(storage\.mode|remote\.storage\.enable)$/

const keyOf = ({ key }: LogRecord): string => Buffer.from(key ?? []).toString()

/** Returns all that a record has. */
export const lineOf = (record: LogRecord): string =>
  [
    `${record.partition}/${record.offset} ${keyOf(record)}=${record.text()} at ${record.timestamp}`,
    ...record.headers.map(([name, value]) => `${name}:${Buffer.from(value ?? []).toString()}`),
  ].join(' ')

/** Returns the overrides of a topic. */
export async function settingsOf(user: User, topic: string): Promise<object> {
  const { settings } = await user.call<{ settings: object }>(`GET /v1/topics/${topic}`)
  return Object.fromEntries(Object.entries(settings).filter(([name]) => !PLACEMENT.test(name)))
}

function topicRow(name: string, settings: Record<string, string>): Service {
  const isCompacted = 'cleanup.policy' in settings
  const read = async (user: User): Promise<LogRecord[]> => {
    const records = await user.records(name)
    const latest = new Map(records.map((record) => [keyOf(record), record]))
    return records.filter((one) => !isCompacted || (one.value && latest.get(keyOf(one)) === one))
  }
  return {
    keeps: `${isCompacted ? 'Latest records by key, deletions' : 'Records'}, offsets and settings`,
    topics: [name],
    async fill({ log }) {
      await log.createTopic(name, { partitions: 2, settings })
      for (const round of [1, 2, 3]) {
        const headers = { round: String(round) }
        const keys = ['ada', 'bob', 'cyd', 'dan'].slice(round - 1)
        await log.produce(
          name,
          keys.map((key) => ({ key, value: `${key}${round}`, headers })),
        )
        await sleep(isCompacted ? 1200 : 0)
      }
      await log.produce(name, [{ key: 'ada', value: null }])
    },
    read: async (user) => ({
      records: (await read(user)).map(lineOf),
      settings: await settingsOf(user, name),
    }),
    async work(user) {
      const before = await read(user)
      const key = `key${Date.now()}`
      await (await user.log.produce(name, [{ key, value: 'new' }])).committed()
      const after = await read(user)
      deepStrictEqual(after.filter((one) => keyOf(one) !== key).map(lineOf), before.map(lineOf))
      ok(after.length === before.length + 1, 'The new record is there once')
    },
  }
}

const KEPT = { 'retention.ms': '2592000000' }

/** A topic without an archive. */
export const ordinary = (): Service => topicRow('plain', KEPT)
/** A topic whose records leave the disks at once. */
export const tiered = (): Service =>
  topicRow('cold', { ...KEPT, ...TIERED, 'local.retention.ms': '1000', 'min.insync.replicas': '2' })
/** A tiered topic that is compacted often. */
export const compacted = (): Service =>
  topicRow('prices', {
    ...TIERED,
    'cleanup.policy': 'compact',
    'min.cleanable.dirty.ratio': '0.01',
  })
/** A topic whose records stay in packs. */
export const diskless = (): Service =>
  topicRow('clicks', { ...KEPT, 'storage.mode': 'bucket', 'tier.upload.max.lag.ms': '3600000' })
