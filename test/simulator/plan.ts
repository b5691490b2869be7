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
/** Only diskless profiles have these. The collector goes on during them. */
const PARTIAL_STORE = ['archiveOutage', 'packErrors', 'storeLoss'] as const
const MOVES = ['reassign', 'setFactor', 'elect', 'drain', 'rebalance', 'join'] as const
const TOPIC_WORK = ['configure', 'deleteRecords', 'recreateTopic', 'addPartition'] as const

/** The faults that combine freely. */
const COMMON_FAULTS = [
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
/** All faults. faults/faults.ts implements them. The last ones need a profile that suits them. */
export const FAULT_NAMES = [
  ...COMMON_FAULTS,
  'damage',
  'die',
  'stayFull',
  'twin',
  'hostOutage',
  'lagAndVanish',
] as const
/** The name of a fault. */
export type FaultName = (typeof FAULT_NAMES | typeof PARTIAL_STORE)[number]
const COMMON_TASKS = [...MOVES, ...TOPIC_WORK] as const
/** All admin tasks. workload/admin.ts implements them. */
export const TASK_NAMES = [...COMMON_TASKS, 'switchPolicy'] as const
/** The name of an admin task. Only diskless profiles switch modes. */
export type TaskName = (typeof TASK_NAMES)[number] | 'switchMode'

/** A topic to create. */
export interface TopicPlan {
  readonly replicas: number
  readonly mode: 'majority' | 'strong' | 'available'
  readonly ackAfter: AckAfter
  readonly storage: 'local' | 'compacted' | 'tiered'
  readonly hasQuorumReads: boolean
  readonly minInsync?: number
  readonly isUnclean?: boolean
  /** Whether producers delete keys, and tombstones expire. It needs a compacted topic. */
  readonly hasTombstones?: boolean
  /** Whether a compacted topic is archived. */
  readonly isArchived?: boolean
  /** If absent, no record expires during a run. */
  readonly retentionMs?: number
  /** The first `storage.mode` of a tiered topic that may be diskless. */
  readonly storageMode?: 'disk' | 'bucket'
  readonly uploadLagMs?: number
}

/** The choices that a profile can fix. */
interface Choices {
  readonly brokers: number
  readonly faults: readonly FaultName[]
  readonly tasks: readonly TaskName[]
  /** Whether faults may destroy every copy of a record. */
  readonly exceedsAtlas: boolean
  readonly hasGroup: boolean
  /** The number of applications that use transactions. */
  readonly applications: number
  /** The most padding in a record. */
  readonly valueBytes: number
  /** The longest pause between two faults, in session timeouts. Their durations scale with it. */
  readonly pace: number
  /** How many machines may fail for good. */
  readonly lostMax: number
  /** The number of hosts that the brokers share, or 0 if each has its own. */
  readonly hosts: number
  /** The partitions of an additional topic with little traffic. */
  readonly widePartitions: number
  readonly racks: number
  readonly hasGateway: boolean
  readonly settings: Readonly<Record<string, string>>
}

/** A profile. Each topic takes one of `topics`, which refines `topic`. */
type Fixed = Partial<Choices & { topic: Partial<TopicPlan>; topics: readonly Partial<TopicPlan>[] }>

const DURABLE = { mode: 'majority', ackAfter: 'fsync' } as const
const FAILOVER = [...CRASHES, 'isolate', 'lagAndCrash', 'diverge'] as const
const OUTAGES = ['kill', 'stop', 'pause', 'isolate'] as const
const QUICK_SPARES = { 'broker.replacement.delay.ms': '4000' }
const TOMBSTONES = { storage: 'compacted', hasTombstones: true } as const
/** Topics that must survive the loss of one broker's files while another broker is killed. */
const REPLICATED = [
  { ...DURABLE, replicas: 3 },
  { ...DURABLE, replicas: 3 },
  { ...DURABLE, replicas: 3 },
  { ...DURABLE, replicas: 2 },
  { ...DURABLE, replicas: 3, mode: 'strong' },
  { ...DURABLE, replicas: 3, minInsync: 3 },
] as const
const TRANSACTIONS = {
  applications: 4,
  hasGroup: false,
  settings: { 'transaction.state.log.num.partitions': '2' },
  topic: { ...DURABLE, replicas: 3, hasQuorumReads: false },
  topics: [{ storage: 'local' }, { storage: 'compacted' }, TOMBSTONES, { storage: 'tiered' }],
} as const

const PROFILES = {
  swarm: {},
  everything: { faults: COMMON_FAULTS, tasks: COMMON_TASKS },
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
    faults: [...COMMON_FAULTS, ...CRASHES],
    tasks: [...COMMON_TASKS, 'deleteRecords', 'reassign'],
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
  damage: { brokers: 3, faults: ['damage'], tasks: [], pace: 2, topics: REPLICATED },
  'damage-storm': {
    faults: ['damage', 'damage', 'damage', 'damage', ...CRASHES, 'isolate', 'resetLinks'],
    tasks: ['elect', 'reassign', 'deleteRecords'],
    topics: REPLICATED,
  },
  'damage-tombstones': {
    brokers: 3,
    faults: ['damage'],
    tasks: ['elect'],
    hasGateway: false,
    pace: 2,
    topic: { ...DURABLE, ...TOMBSTONES, replicas: 3 },
  },
  tombstones: {
    faults: [...OUTAGES, ...AMNESIA],
    tasks: ['elect', 'reassign', 'switchPolicy'],
    hasGateway: false,
    topic: { ...DURABLE, ...TOMBSTONES, replicas: 3 },
  },
  retention: {
    faults: [...FAILOVER, 'wipe', 'fillDisk', 'storeOutage'],
    tasks: ['elect', 'reassign'],
    hasGateway: false,
    topic: { mode: 'majority', retentionMs: 8000 },
    topics: [{ storage: 'local' }, { storage: 'tiered' }],
  },
  'full-disk': {
    brokers: 3,
    faults: ['stayFull', ...OUTAGES],
    tasks: ['elect'],
    hasGateway: false,
    settings: { 'disk.reserve.bytes': String(64 << 20) },
    topic: { ...DURABLE, replicas: 3, storage: 'local', retentionMs: 8000, hasQuorumReads: false },
  },
  death: {
    brokers: 4,
    faults: ['die', ...OUTAGES],
    tasks: ['elect'],
    settings: QUICK_SPARES,
    topics: REPLICATED,
  },
  'two-deaths': {
    brokers: 5,
    faults: ['die', 'die', ...OUTAGES],
    tasks: [],
    lostMax: 2,
    hasGroup: false,
    topic: { ...DURABLE, replicas: 5, hasQuorumReads: false },
  },
  twins: {
    brokers: 3,
    faults: ['twin', 'twin', 'resetLinks'],
    tasks: ['elect'],
    topic: { ...DURABLE, replicas: 3 },
  },
  hosts: {
    brokers: 5,
    hosts: 3,
    racks: 0,
    faults: ['hostOutage', 'hostOutage', 'kill'],
    tasks: [],
    settings: { ...QUICK_SPARES, 'leader.imbalance.check.interval.seconds': '5' },
    topic: { ...DURABLE, replicas: 3 },
  },
  'min-insync': {
    faults: [...FAILOVER, 'wipe'],
    tasks: ['elect', 'drain', 'rebalance'],
    topic: { replicas: 3, minInsync: 3 },
    topics: [{ mode: 'majority' }, { mode: 'strong' }],
  },
  unclean: {
    brokers: 5,
    faults: [...OUTAGES, 'diverge', 'lagAndVanish', 'lagAndVanish'],
    tasks: [],
    topic: { ...DURABLE, isUnclean: true },
    topics: [{ storage: 'local' }, { storage: 'tiered' }],
  },
  transactions: {
    ...TRANSACTIONS,
    faults: [...FAILOVER, ...NETWORK, 'blackout', 'stallDisk', 'clockJump'],
    tasks: ['elect'],
  },
  'transactions-moves': {
    ...TRANSACTIONS,
    brokers: 5,
    faults: [...FAILOVER, ...AMNESIA, ...STORE],
    tasks: ['reassign', 'reassign', 'setFactor', 'drain', 'elect', 'deleteRecords'],
  },
  'transactions-damage': {
    ...TRANSACTIONS,
    brokers: 3,
    faults: ['damage'],
    tasks: ['elect'],
    pace: 2,
  },
  'transactions-storm': {
    ...TRANSACTIONS,
    faults: [...COMMON_FAULTS, ...CRASHES],
    tasks: [...MOVES, 'deleteRecords'],
    pace: 0.5,
  },
  balance: {
    brokers: 5,
    faults: [...FAILOVER, 'cutLink', 'wipe', 'storeOutage'],
    tasks: ['reassign', 'addPartition', 'join'],
    settings: {
      'auto.balance.enable': 'true',
      'auto.balance.interval.ms': '1000',
      'balance.ignored.bytes': '1',
    },
    topic: { mode: 'majority' },
  },
  wide: {
    brokers: 3,
    faults: [...OUTAGES, 'powerCut', 'wipe'],
    tasks: ['elect'],
    widePartitions: 200,
    pace: 2,
    topic: { ...DURABLE, replicas: 3, storage: 'local' },
  },
} satisfies Record<string, Fixed>

type PlainProfile = keyof typeof PROFILES
const PLAIN = Object.keys(PROFILES) as PlainProfile[]
/** Most profiles have a variant with diskless topics. The others need topics of another kind. */
const DISKLESS = PLAIN.filter((name) => !/compaction|tombstones|full-disk|wide/.test(name)).map(
  (name) => `diskless-${name}` as const,
)

/** The name of a profile. */
export type Profile = PlainProfile | `diskless-${PlainProfile}`
/** All profiles. */
export const PROFILE_NAMES: readonly Profile[] = [...PLAIN, ...DISKLESS]

const TRANSACTIONAL = PLAIN.filter((name) => name.startsWith('transactions'))
const ROTATION = PLAIN.filter(
  (name) => name !== 'wide' && name !== 'balance' && !TRANSACTIONAL.includes(name),
)
/** A wide seed costs as much as five others, and so does one with transactions. */
const SEEDS_PER_WIDE = 100
const SEEDS_PER_TRANSACTIONAL = 25
const EPOCH_MAX = 32_766

/** The profile of a seed, unless the caller names one. */
export function profileOf(seed: number): Profile {
  if (seed % SEEDS_PER_WIDE === 0) return 'wide'
  const profiles = seed % SEEDS_PER_TRANSACTIONAL === 12 ? TRANSACTIONAL : ROTATION
  return must(profiles[seed % profiles.length], 'A seed is a natural number')
}

/** The profile of a seed with diskless topics. */
export const disklessProfileOf = (seed: number): Profile =>
  must(DISKLESS[seed % DISKLESS.length], 'A seed is a natural number')

/** The shape of one run. */
export interface Plan extends Choices {
  /** Set if topics are diskless. `storeMs` is the longest request of a healthy store. */
  readonly diskless?: { readonly storeMs: number }
  readonly topics: readonly TopicPlan[]
  readonly sessionMs: number
  /** The highest epoch of a transactional producer. A low one makes overflows frequent. */
  readonly epochMax: number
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
  const plain = profile.replace(/^diskless-/, '') as PlainProfile
  const plan = drawPlainPlan(prng, plain)
  return plain === profile ? plan : withDisklessTopics(prng, plan)
}

/** Draws the broker settings for diskless topics. Short eras make the collection race uploads. */
export const drawDisklessSettings = (prng: Prng): Record<string, string> => ({
  'store.url': 's3://bucket',
  'diskless.upload.interval.ms': pick(prng, ['1', '1', '20', '250']),
  'diskless.upload.bytes': pick(prng, ['1024', '4194304']),
  'diskless.buffer.bytes': pick(prng, ['65536', '16777216']),
  'diskless.cache.bytes': pick(prng, ['65536', '16777216']),
  'diskless.collect.interval.ms': pick(prng, ['300', '1000', '3000']),
})

/** Makes the first topic and most others diskless, and adds the faults of the store. */
function withDisklessTopics(prng: Prng, plan: Plan): Plan {
  const switches = prng.chance(0.5)
  const convert = (topic: TopicPlan): TopicPlan => ({
    ...topic,
    storage: 'tiered',
    hasTombstones: false,
    isArchived: false,
    storageMode: switches && prng.chance(0.3) ? 'disk' : 'bucket',
    uploadLagMs: pick(prng, [1000, 5000, 3_600_000]),
  })
  return {
    ...plan,
    diskless: { storeMs: pick(prng, [2, 10, 80]) },
    faults: [...plan.faults, ...[...STORE, ...PARTIAL_STORE].filter(() => prng.chance(0.5))],
    tasks: switches ? [...plan.tasks, 'switchMode'] : plan.tasks,
    racks: plan.hosts > 0 ? 0 : pick(prng, [0, 2, 3, 3]),
    settings: {
      ...plan.settings,
      ...drawDisklessSettings(prng),
      ...(plan.faults.length % 2 === 1 && { 'diskless.upload.early.bytes': '1024' }),
    },
    topics: plan.topics.map((one, i) => (i === 0 || prng.chance(0.7) ? convert(one) : one)),
  }
}

function drawPlainPlan(prng: Prng, profile: PlainProfile): Plan {
  const { topic, topics: variants, ...fixed }: Fixed = PROFILES[profile]
  const brokers = fixed.brokers ?? pick(prng, [3, 3, 3, 3, 4, 4, 5, 5, 6, 7])
  const sessionMs = pick(prng, [1500, 3000, 6000])
  const pace = fixed.pace ?? 4
  const topics = Array.from(
    { length: prng.between(fixed.applications === undefined ? 1 : 2, 3) },
    (): TopicPlan => ({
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
      ...(variants !== undefined && pick(prng, variants)),
    }),
  )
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
    'log.cleaner.dedupe.buffer.size': 43_680,
    'tier.delete.grace.ms': 20_000,
    'tier.snapshot.interval.ms': 20_000,
    'tier.scrub.interval.ms': 40_000,
    'log.scrub.interval.ms': 15_000,
    'offsets.topic.num.partitions': 1,
    'auto.create.topics.enable': false,
    ...fixed.settings,
  }
  return {
    brokers,
    faults: sample(prng, COMMON_FAULTS, prng.between(2, 8)),
    tasks: sample(prng, COMMON_TASKS, prng.below(5)),
    pace,
    exceedsAtlas: false,
    lostMax: 1,
    hosts: 0,
    applications: 0,
    widePartitions: 0,
    hasGroup: prng.chance(0.3),
    ...fixed,
    settings: Object.fromEntries(
      Object.entries(settings).map(([name, value]) => [name, String(value)]),
    ),
    racks: fixed.racks ?? pick(prng, [0, 2, 3]),
    hasGateway: fixed.hasGateway ?? prng.chance(0.2),
    sessionMs,
    epochMax:
      fixed.applications === undefined ? EPOCH_MAX : pick(prng, [0, 3, 20, EPOCH_MAX, EPOCH_MAX]),
    syncMs: pick(prng, [1, 4, 20]),
    faultsForMs: (2 + 5 * pace) * sessionMs,
    valueBytes: fixed.valueBytes ?? pick(prng, [1, 100, 600]),
    topics: topics.map((one) =>
      one.storage === 'compacted' ? { ...one, isArchived: prng.chance(0.5) } : one,
    ),
  }
}

/** The settings of a planned topic. */
export function configsOf(topic: TopicPlan): Record<string, string> {
  const { mode, ackAfter, storage, replicas, hasQuorumReads, minInsync, retentionMs } = topic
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
    ...(minInsync !== undefined && { 'min.insync.replicas': String(minInsync) }),
    ...(topic.isUnclean === true && { 'unclean.leader.election.enable': 'true' }),
    ...(topic.hasTombstones === true && {
      'delete.retention.ms': '1000',
      'segment.ms': '2000',
      'min.cleanable.dirty.ratio': '0.01',
    }),
    ...(retentionMs !== undefined && { 'retention.ms': String(retentionMs) }),
    ...(topic.isArchived === true && {
      'remote.storage.enable': 'true',
      'tier.upload.max.lag.ms': '2000',
      'max.compaction.lag.ms': '10000',
    }),
    ...(storage === 'tiered' && {
      'remote.storage.enable': 'true',
      'local.retention.bytes': '1',
      'tier.upload.max.lag.ms': String(topic.uploadLagMs ?? 20_000),
    }),
    ...(topic.storageMode !== undefined && { 'storage.mode': topic.storageMode }),
  }
}
