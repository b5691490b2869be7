// Draws the shape of one run from its seed: cluster size, settings, topics, faults and admin work.
// A profile narrows the choices. A run with few kinds of faults reaches states that a run with all
// kinds rarely does (swarm testing, Groce et al. 2012).
import { must } from '../../src/base/assert.ts'
import type { Prng } from '../../src/base/prng.ts'
import type { AckAfter } from '../../src/log/store/log-host.ts'

const CRASHES = ['kill', 'stop', 'powerCut', 'pause'] as const
const NETWORK = ['isolate', 'cutLink', 'resetLinks', 'slowNetwork', 'cutClients'] as const
const DISK = ['stallDisk', 'fillDisk', 'failDisk'] as const
const AMNESIA = ['wipe', 'olderDisk'] as const
const STORE = ['storeErrors', 'storeOutage'] as const
const MOVES = ['reassign', 'setFactor', 'elect', 'drain', 'rebalance', 'join'] as const
const TOPIC_WORK = ['configure', 'deleteRecords', 'recreateTopic', 'addPartition'] as const

/** All faults. faults/faults.ts implements them. */
export const FAULT_NAMES = [
  ...CRASHES,
  ...NETWORK,
  ...DISK,
  ...AMNESIA,
  ...STORE,
  'blackout',
  'clockJump',
  'lagAndCrash',
  'diverge',
] as const
/** The name of a fault. */
export type FaultName = (typeof FAULT_NAMES)[number]
/** All admin tasks. workload/admin.ts implements them. */
export const TASK_NAMES = [...MOVES, ...TOPIC_WORK] as const
/** The name of an admin task. */
export type TaskName = (typeof TASK_NAMES)[number]

/** A topic to create. */
export interface TopicPlan {
  readonly replicas: number
  readonly mode: 'majority' | 'strong' | 'available'
  readonly ackAfter: AckAfter
  readonly storage: 'local' | 'compacted' | 'tiered'
  readonly hasQuorumReads: boolean
}

/** The choices that a profile can fix. */
interface Choices {
  readonly brokers: number
  readonly faults: readonly FaultName[]
  readonly tasks: readonly TaskName[]
  /** Whether faults may destroy every copy of a record. */
  readonly exceedsAtlas: boolean
  readonly hasGroup: boolean
  /** The most padding in a record. */
  readonly valueBytes: number
  /** The longest pause between two faults, in session timeouts. Their durations scale with it. */
  readonly pace: number
}

const DURABLE = { mode: 'majority', ackAfter: 'fsync' } as const
const FAILOVER = [...CRASHES, 'isolate', 'lagAndCrash', 'diverge'] as const

const PROFILES = {
  swarm: {},
  everything: { faults: FAULT_NAMES, tasks: TASK_NAMES },
  failover: { brokers: 3, faults: FAILOVER, tasks: ['elect'], topic: { mode: 'majority' } },
  power: {
    brokers: 3,
    faults: ['blackout', 'powerCut', 'diverge', 'stallDisk'],
    tasks: [],
    topic: DURABLE,
  },
  amnesia: {
    faults: [...AMNESIA, 'lagAndCrash', 'powerCut'],
    tasks: [],
    topic: { mode: 'majority', replicas: 3 },
  },
  moves: {
    brokers: 5,
    faults: [...FAILOVER, 'cutLink', 'stallDisk'],
    tasks: ['reassign', 'setFactor', 'elect', 'drain'],
  },
  growth: {
    brokers: 1,
    faults: [...CRASHES, ...NETWORK],
    tasks: ['setFactor', 'reassign', 'join'],
    topic: DURABLE,
  },
  tier: {
    faults: [...FAILOVER, ...STORE, 'wipe'],
    tasks: ['reassign', 'deleteRecords'],
    topic: { storage: 'tiered' },
  },
  compaction: {
    brokers: 3,
    faults: [...FAILOVER, 'wipe', 'blackout'],
    topic: { storage: 'compacted' },
  },
  groups: { brokers: 3, faults: FAILOVER, tasks: ['elect'], hasGroup: true },
  topics: { brokers: 3, faults: [...FAILOVER, 'blackout'], tasks: TOPIC_WORK },
  reads: {
    brokers: 3,
    faults: ['isolate', 'diverge', 'pause'],
    tasks: ['elect'],
    topic: { mode: 'majority', replicas: 3, hasQuorumReads: true },
  },
  weak: {
    brokers: 3,
    faults: ['kill', 'powerCut', 'blackout', 'lagAndCrash'],
    exceedsAtlas: true,
    topic: { mode: 'majority', ackAfter: 'memory' },
  },
  storm: {
    faults: [...FAULT_NAMES, ...CRASHES],
    tasks: [...TASK_NAMES, 'deleteRecords', 'reassign'],
    pace: 0.15,
  },
  uploads: {
    brokers: 3,
    faults: ['diverge', 'isolate', 'storeOutage', 'kill'],
    tasks: [],
    valueBytes: 2000,
    topic: { mode: 'majority', storage: 'tiered' },
  },
  'lost-disks': {
    brokers: 5,
    faults: ['wipe', 'lagAndCrash'],
    exceedsAtlas: true,
    topic: { ackAfter: 'fsync' },
  },
  disaster: { faults: [...FAILOVER, 'wipe', 'blackout'], exceedsAtlas: true },
} satisfies Record<string, Partial<Choices & { topic: Partial<TopicPlan> }>>

/** The name of a profile. */
export type Profile = keyof typeof PROFILES
/** All profiles. */
export const PROFILE_NAMES = Object.keys(PROFILES) as Profile[]

/** The profile of a seed, unless the caller names one. */
export const profileOf = (seed: number): Profile =>
  must(PROFILE_NAMES[seed % PROFILE_NAMES.length], 'A seed is a natural number')

/** The shape of one run. */
export interface Plan extends Choices {
  readonly topics: readonly TopicPlan[]
  readonly settings: Readonly<Record<string, string>>
  readonly racks: number
  readonly hasGateway: boolean
  readonly sessionMs: number
  /** The longest sync of a healthy disk. */
  readonly syncMs: number
  /** The duration of the safety phase. */
  readonly faultsForMs: number
}

/** Returns a random item. */
export const pick = <T>(prng: Prng, items: readonly T[]): T =>
  must(items[prng.below(items.length)], 'There is an item to pick')

/** Returns up to `count` distinct items in random order. */
export function sample<T>(prng: Prng, items: readonly T[], count: number): T[] {
  const left = [...items]
  return items.slice(0, count).flatMap(() => left.splice(prng.below(left.length), 1))
}

/** Draws a plan. */
export function drawPlan(prng: Prng, profile: Profile): Plan {
  const { topic, ...fixed }: Partial<Choices & { topic: Partial<TopicPlan> }> = PROFILES[profile]
  const brokers = fixed.brokers ?? pick(prng, [3, 3, 3, 3, 4, 4, 5, 5, 6, 7])
  const sessionMs = pick(prng, [1500, 3000, 6000])
  const pace = fixed.pace ?? 4
  const topics = Array.from({ length: prng.between(1, 3) }, (): TopicPlan => ({
    replicas: Math.min(brokers, pick(prng, [2, 3, 3, 3, 3, 4, 5])),
    mode: pick(prng, [
      'majority',
      'majority',
      'majority',
      'strong',
      'strong',
      'available',
    ] as const),
    ackAfter: pick(prng, ['fsync', 'fsync', 'write', 'memory'] as const),
    storage: pick(prng, ['local', 'local', 'compacted', 'tiered'] as const),
    hasQuorumReads: prng.chance(0.25),
    ...topic,
  }))
  const settings = {
    'broker.session.timeout.ms': sessionMs,
    'broker.replacement.delay.ms': pick(prng, [4000, 300_000]),
    'metadata.log.max.record.bytes.between.snapshots': pick(prng, [1024, 4096, 1 << 20]),
    'log.segment.bytes': pick(prng, [2048, 8192, 32_768]),
    'journal.file.bytes': pick(prng, [16_384, 65_536]),
    'journal.files.max': pick(prng, [3, 4, 16]),
    'cache.bytes': 2 << 20,
    'log.retention.check.interval.ms': 3000,
    'log.cleaner.backoff.ms': 4000,
    'log.cleaner.dedupe.buffer.size': 65_536,
    'tier.delete.grace.ms': 20_000,
    'tier.snapshot.interval.ms': 20_000,
    'tier.scrub.interval.ms': 40_000,
    'offsets.topic.num.partitions': 1,
    'auto.create.topics.enable': false,
  }
  return {
    brokers,
    faults: sample(prng, FAULT_NAMES, prng.between(2, 8)),
    tasks: sample(prng, TASK_NAMES, prng.below(5)),
    pace,
    exceedsAtlas: false,
    hasGroup: prng.chance(0.3),
    ...fixed,
    topics,
    settings: Object.fromEntries(
      Object.entries(settings).map(([name, value]) => [name, String(value)]),
    ),
    racks: pick(prng, [0, 2, 3]),
    hasGateway: prng.chance(0.2),
    sessionMs,
    syncMs: pick(prng, [1, 4, 20]),
    faultsForMs: (2 + 5 * pace) * sessionMs,
    valueBytes: fixed.valueBytes ?? pick(prng, [1, 100, 600]),
  }
}

/** The settings of a planned topic. */
export function configsOf(topic: TopicPlan): Record<string, string> {
  const { mode, ackAfter, storage, replicas, hasQuorumReads } = topic
  return {
    'replication.mode': mode,
    'ack.after': ackAfter,
    // Broker clocks may be hours behind.
    'message.timestamp.after.max.ms': '864000000',
    ...(hasQuorumReads && mode !== 'available' && { 'read.quorum': String(replicas) }),
    ...(storage === 'compacted' && {
      'cleanup.policy': 'compact',
      'min.cleanable.dirty.ratio': '0.2',
    }),
    ...(storage === 'tiered' && {
      'remote.storage.enable': 'true',
      'local.retention.bytes': '1',
      'tier.upload.max.lag.ms': '20000',
    }),
  }
}
