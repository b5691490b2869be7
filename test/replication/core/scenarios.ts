// The bounds of the searches over the replication core.
import type { Scenario } from './model-controller.ts'

/** Three replicas with a fixed copyset. */
export const THREE: Omit<Scenario, 'limits'> = { replicas: 3, copysets: [[0, 1, 2]] }
/** A partition that moves between one replica and three. */
export const GROWING: Omit<Scenario, 'limits'> = { replicas: 3, copysets: [[0], [0, 1, 2]] }
/** A partition that moves between one replica and two. */
export const TWO: Omit<Scenario, 'limits'> = { replicas: 2, copysets: [[0], [0, 1]] }

const limits = { elect: 4, append: 4, break: 2, restart: 2, trim: 2, fail: 1, retry: 2, remove: 2 }
const lossy = { ...limits, lose: 3 }
const changing = [[0, 1, 2], [0, 1, 3], [1, 2, 3], [0, 1, 2, 3], [2, 3], [3]]

/** Scenarios for random walks. They are too large for an exhaustive search. */
export const WALKS: Readonly<Record<string, Scenario>> = {
  'three replicas': { ...THREE, limits },
  'lost disks': { ...THREE, limits: lossy },
  'a replaced follower': { ...THREE, replaced: 2, limits: { ...limits, replace: 1, swap: 4 } },
  'a replaced leader': { ...THREE, replaced: 0, limits: { ...limits, replace: 1, swap: 4 } },
  compaction: { ...THREE, limits: { ...limits, trim: 0, compact: 6 } },
  'compaction with lost disks': { ...THREE, limits: { ...lossy, trim: 0, compact: 6 } },
  'compaction with changing copysets': {
    replicas: 4,
    copysets: changing,
    limits: { ...lossy, trim: 1, compact: 8 },
  },
  'torn tails': { ...THREE, limits: { ...lossy, tear: 4 } },
  'torn tails that hide a loss': { ...THREE, isNew: true, limits: { ...limits, tear: 4, hide: 1 } },
  'a new partition': { ...THREE, isNew: true, limits },
  'a new partition with lost disks': { ...THREE, isNew: true, limits: lossy },
  'a sole replica that grows and shrinks': { ...GROWING, isNew: true, limits },
  'growth with lost disks': { ...GROWING, isNew: true, limits: lossy },
  'changing copysets': { replicas: 4, copysets: changing, limits },
  'changing copysets with lost disks': { replicas: 4, copysets: changing, limits: lossy },
  'strong quorums': { replicas: 4, copysets: changing, quorum: 'strong', limits: lossy },
  'five replicas': { replicas: 5, copysets: [[0, 1, 2, 3, 4]], limits: lossy },
  'losses in weak modes': { ...THREE, acceptsLoss: 'all-responded', limits: lossy },
  'accepted losses': { ...GROWING, acceptsLoss: 'always', limits: lossy },
  'available quorums': {
    ...THREE,
    quorum: 'available',
    acceptsLoss: 'always',
    allowsLoss: true,
    limits: lossy,
  },
}

const failover = { ...THREE, leaders: [1], instant: ['hold', 'pump', 'resume'] } as const
const pair = { ...TWO, instant: ['pump'] } as const
const once = { elect: 1, append: 1 }

/** Scenarios that an exhaustive search covers in less than a second each. */
export const SMALL_SEARCHES: Readonly<Record<string, Scenario>> = {
  'a failover': { ...failover, limits: once },
  'a new partition': { ...failover, isNew: true, limits: { append: 1 } },
  'a new sole replica that restarts and grows': {
    ...pair,
    isNew: true,
    limits: { ...once, restart: 1 },
  },
  'a purge during a copy': { ...TWO, limits: { append: 2, compact: 2, break: 1 } },
  'a reset that fails': { ...pair, limits: { ...once, break: 1, trim: 1, fail: 1 } },
}

/** Scenarios with up to a few million states. */
export const LARGE_SEARCHES: Readonly<Record<string, Scenario>> = {
  'a failover with slow disks': { ...failover, instant: [], limits: once },
  'a failover and a broken link': { ...failover, limits: { ...once, break: 1 } },
  'a failover and a restart': { ...failover, limits: { ...once, restart: 1 } },
  'a failover and a lost disk': { ...failover, limits: { ...once, lose: 1 } },
  'a failover and a hidden loss': { ...failover, limits: { ...once, hide: 1 } },
  'a failover and a trimmed front': { ...failover, limits: { ...once, trim: 1 } },
  'a failover and a retry': { ...failover, limits: { ...once, retry: 1 } },
  'retries during a reset': { ...pair, limits: { ...once, trim: 1, retry: 2 } },
  'a new partition and a failover': { ...failover, isNew: true, limits: once },
  'a replica that is removed and returns': { ...pair, limits: { elect: 2, append: 1, remove: 1 } },
  'growth to three replicas': {
    ...failover,
    ...GROWING,
    leaders: [0, 1],
    limits: { ...once, restart: 1 },
  },
  'three epochs with changing copysets': { ...pair, limits: { elect: 2, append: 1, trim: 1 } },
}
