// The topics and tables of a restore drill, and the random choices of a seed. Each topic has its
// own record size and upload lag, so the partitions reach the bucket at different paces.
//
//   orders ──billing──▶ invoices ──shipping──▶ shipments     jobs ──workers──▶ results
//                   └─▶ ledger (compacted)                   events, scratch (not tiered)
//   tables: accounts, locks (not tiered)
import type { Prng } from '../../../src/base/prng.ts'
import { pick } from '../plan.ts'
import { call, persist, type DrillFixture } from './fixture.ts'

/** The default, with which the bucket keeps past archives. */
const NO_LAG = '9223372036854775807'

/** The partitions of each topic and table. */
export const PARTITIONS = [0, 1, 2]
/** The topics that are archived, without the table `accounts`. */
export const TIERED = [
  'orders',
  'invoices',
  'ledger',
  'shipments',
  'jobs',
  'results',
  'events',
] as const
/** The topics that are no tables. */
export const TOPICS = [...TIERED, 'scratch'] as const
/** The name of such a topic. */
export type Topic = (typeof TOPICS)[number]

/** The exactly-once stages by their groups. */
export const STAGES = {
  billing: { input: 'orders', output: 'invoices' },
  shipping: { input: 'invoices', output: 'shipments' },
} as const
/** The group of a stage. */
export type Stage = keyof typeof STAGES

/** The values that a fixture lets a seed choose from. */
export interface Scale {
  readonly recordBytes: readonly number[]
  readonly segmentBytes: readonly number[]
  readonly uploadLagsMs: readonly number[]
  readonly snapshotIntervalsMs: readonly number[]
  /** The longest pause of a client between two steps. */
  readonly pausesMs: readonly number[]
}

/** The choices of one seed. */
export interface Layout {
  readonly brokers: number
  readonly brokerSettings: Readonly<Record<string, string>>
  readonly topicSettings: Readonly<Record<string, Readonly<Record<string, string>>>>
  readonly recordBytes: Readonly<Record<string, number>>
  /** The topics that no transaction writes. */
  readonly plain: readonly Topic[]
  readonly pauseMs: number
  /** The longest upload lag, one snapshot interval and one check of the tier. */
  readonly cutAgeMsMax: number
}

const CHECK_MS = 250
/** A transaction waits for several uploads, and holds back the archives of its other topics. */
const DISKLESS_TRANSACTION_MS = 1000

/** Draws a layout. */
export function drawLayout(prng: Prng, scale: Scale): Layout {
  const snapshotMs = pick(prng, scale.snapshotIntervalsMs)
  const lagsMs = [...TIERED, 'accounts'].map((name) => ({
    name,
    lagMs: pick(prng, scale.uploadLagsMs),
  }))
  const settingsOf = (name: string, lagMs: number): Record<string, string> => ({
    'remote.storage.enable': 'true',
    'tier.upload.max.lag.ms': String(lagMs),
    ...(name === 'ledger' && { 'cleanup.policy': 'compact' }),
    ...(name === 'ledger' || name === 'accounts'
      ? {
          'min.cleanable.dirty.ratio': '0.01',
          'max.compaction.lag.ms': pick(prng, ['1000', '3000', NO_LAG]),
        }
      : prng.chance(0.3) && { 'local.retention.ms': '1000' }),
  })
  const optional = (['orders', 'results'] as const).filter(() => prng.chance(0.6))
  return {
    brokers: pick(prng, [1, 3]),
    brokerSettings: {
      'log.segment.bytes': String(pick(prng, scale.segmentBytes)),
      'log.cleaner.backoff.ms': '500',
      'log.retention.check.interval.ms': '1000',
      'tier.check.interval.ms': String(CHECK_MS),
      'tier.snapshot.interval.ms': String(snapshotMs),
    },
    topicSettings: Object.fromEntries(
      lagsMs.map(({ name, lagMs }) => [name, settingsOf(name, lagMs)]),
    ),
    recordBytes: Object.fromEntries(TOPICS.map((name) => [name, pick(prng, scale.recordBytes)])),
    plain: ['jobs', 'events', 'scratch', ...optional],
    pauseMs: pick(prng, scale.pausesMs),
    cutAgeMsMax: Math.max(...lagsMs.map(({ lagMs }) => lagMs)) + snapshotMs + CHECK_MS,
  }
}

/** Makes most topics diskless. Their archives lag so far that a cut needs the order objects. */
export function withDiskless(prng: Prng, layout: Layout): Layout {
  const topicSettings = { ...layout.topicSettings }
  for (const name of TIERED.filter((one) => one !== 'ledger' && prng.chance(0.8))) {
    const own = { 'storage.mode': 'bucket', 'tier.upload.max.lag.ms': '10000' }
    topicSettings[name] = { ...topicSettings[name], ...own }
  }
  const snapshotMs = Number(layout.brokerSettings['tier.snapshot.interval.ms'])
  return {
    ...layout,
    topicSettings,
    brokerSettings: {
      ...layout.brokerSettings,
      'store.url': 's3://bucket',
      'diskless.collect.interval.ms': '2000',
    },
    cutAgeMsMax: Math.max(layout.cutAgeMsMax, 2 * snapshotMs) + DISKLESS_TRANSACTION_MS,
  }
}

/** Creates the topics and tables, and waits until the bucket knows them. */
export async function create(
  site: DrillFixture,
  { brokers, topicSettings }: Layout,
): Promise<void> {
  const paths = [...TOPICS.map((name) => `topics/${name}`), 'tables/accounts', 'tables/locks']
  for (const path of paths) {
    const settings = topicSettings[path.split('/')[1] ?? ''] ?? {}
    const body = { partitions: PARTITIONS.length, replicas: brokers, settings }
    await persist(site, () => call(site.http, `PUT ${path}`, body))
  }
  await persist(site, () => site.withBucket((http) => call(http, 'GET topics/locks')))
}

/** The key in the ledger that an order overwrites. An order's id is `PARTITION-NUMBER`. */
export function latestKeyOf(id: string): string {
  const [partition, number] = id.split('-')
  return `latest-${partition}-${Number(number) % 3}`
}
