// Tests quota precedence, the sharing of buckets and the bounds of ClientQuotas.
import { expect, test } from 'vitest'
import {
  BUCKETS_MAX,
  ClientQuotas,
  THROTTLE_MS_MAX,
} from '../../../src/security/quota/client-quotas.ts'
import type { Quota, QuotaEntity } from '../../../src/security/quota/quota.ts'

/** The levels in the order of Kafka's documentation. */
const LEVELS: readonly QuotaEntity[] = [
  { user: 'u', clientId: 'c' },
  { user: 'u', clientId: null },
  { user: 'u' },
  { user: null, clientId: 'c' },
  { user: null, clientId: null },
  { user: null },
  { clientId: 'c' },
  { clientId: null },
]

const quota = (entity: QuotaEntity, value = 1000, key = 'producer_byte_rate'): Quota => ({
  entity,
  key,
  value,
})

function bed(all: readonly Quota[], burstMs = 0) {
  const state = { nowMs: 0, all: new Set(all) }
  return {
    state,
    quotas: new ClientQuotas({
      clock: { monotonicMs: () => state.nowMs },
      quotas: () => state.all,
      burstMs,
    }),
  }
}

test('The first level wins in each of the 256 combinations, separately for each key', () => {
  for (let mask = 0; mask < 256; mask++) {
    const set = LEVELS.map((entity, at) => quota(entity, at + 1)).filter(
      (_, at) => (mask >> at) % 2 === 1,
    )
    const { quotas } = bed([
      quota({ user: 'u', clientId: 'c' }, 99, 'consumer_byte_rate'),
      quota({ user: 'u', clientId: 'other' }),
      ...set,
    ])
    expect(quotas.limit('produce', 'u', 'c')).toBe(set[0]?.value ?? Infinity)
  }
})

test.each(LEVELS)('Clients share the quota of %j only across the part that it lacks', (entity) => {
  const { quotas } = bed([quota(entity)])
  expect(quotas.charge('produce', 'u', 'c', 500)).toBe(500)
  expect(quotas.charge('produce', 'other', 'c', 0)).toBe('user' in entity ? 0 : 500)
  expect(quotas.charge('produce', 'u', 'other', 0)).toBe('clientId' in entity ? 0 : 500)
})

test('Idle time earns one burst, and only a change of its quota resets a bucket', () => {
  const { quotas, state } = bed([quota({ user: 'u' })], 10_000)
  expect(quotas.charge('produce', 'u', '', 10_000)).toBe(0)
  state.nowMs = 1e6
  expect(quotas.charge('produce', 'u', '', 10_500)).toBe(500)
  state.all = new Set([quota({ user: 'u' }), quota({ user: 'v' })])
  expect(quotas.charge('produce', 'u', '', 0)).toBe(500)
  expect(quotas.charge('produce', 'u', '', 1e12)).toBe(THROTTLE_MS_MAX)
  state.all = new Set([quota({ user: 'u' }, 2000)])
  expect(quotas.charge('produce', 'u', '', 0)).toBe(0)
})

test('Request time is a percentage of one thread and throttles for at most a second', () => {
  const { quotas } = bed([quota({ user: 'u' }, 5, 'request_percentage')])
  expect(quotas.charge('request', 'u', '', 10)).toBe(200)
  expect(quotas.charge('request', 'u', '', 1000)).toBe(1000)
})

test('Many client ids neither grow the state nor evict a debt', () => {
  const { quotas, state } = bed([quota({ clientId: null })])
  quotas.charge('produce', 'u', 'debtor', 30_000)
  for (let i = 1; i < BUCKETS_MAX + 100; i++) quotas.charge('produce', 'u', String(i), 1)
  expect(quotas.bucketCount).toBe(BUCKETS_MAX + 1)
  expect(quotas.charge('produce', 'u', 'new', 0)).toBe(100)
  state.nowMs = 10_000
  expect(quotas.charge('produce', 'u', 'debtor', 0)).toBe(20_000)
  expect(quotas.bucketCount).toBe(1)
})
