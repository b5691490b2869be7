// Tests the per-principal token buckets: bursts, debt, eviction and shared counters.
import { describe, expect, it } from 'vitest'
import { Quotas } from '../../../edge/auth/quota.ts'
import { problemOf } from '../../../edge/problems.ts'

const LIMITS = { requestsPerSecond: 10, bytesPerSecond: 1_000, burstSeconds: 2, principalsMax: 3 }

describe('Quotas.spend()', () => {
  let nowMs = 0
  const quotas = (): Quotas => new Quotas({ monotonicMs: () => nowMs }, LIMITS)
  const spend = async (from: Quotas, name: string, bytes: number): Promise<string> => {
    try {
      await from.spend(name, bytes)
      return 'ok'
    } catch (error) {
      const { status, headers } = problemOf(error) ?? { status: 500 }
      return `${String(status)} ${headers?.['retry-after'] ?? ''}`
    }
  }

  it('lets a burst pass and then the rate', async () => {
    const one = quotas()
    for (let i = 0; i < 20; i++) expect(await spend(one, 'ada', 1)).toBe('ok')
    expect(await spend(one, 'ada', 1)).toBe('429 1')
    expect(await spend(one, 'bob', 1)).toBe('ok')
    nowMs += 100
    expect(await spend(one, 'ada', 1)).toBe('ok')
    expect(await spend(one, 'ada', 1)).toBe('429 1')
  })

  it('accepts an oversized request and delays later ones', async () => {
    const one = quotas()
    expect(await spend(one, 'ada', 12_000)).toBe('ok')
    expect(await spend(one, 'ada', 0)).toBe('429 10')
    nowMs += 10_000
    expect(await spend(one, 'ada', 0)).toBe('ok')
  })

  it('bounds the tracked principals and evicts idle ones', async () => {
    const one = quotas()
    for (const name of ['a', 'b', 'c', 'd']) expect(await spend(one, name, 1)).toBe('ok')
    expect(one.size).toBe(3)
    nowMs += 2_001
    expect(await spend(one, 'd', 1)).toBe('ok')
    expect(one.size).toBe(1)
  })

  it('gives all further principals one allowance', async () => {
    const one = quotas()
    for (const name of ['a', 'b', 'c', 'd']) expect(await spend(one, name, 12_000)).toBe('ok')
    expect([await spend(one, 'd', 0), await spend(one, 'e', 0)]).toEqual(['429 10', '429 10'])
  })

  it('evicts a principal once its debt is repaid', async () => {
    const one = quotas()
    for (const name of ['a', 'b', 'c']) expect(await spend(one, name, 12_000)).toBe('ok')
    nowMs += 11_000
    expect(await spend(one, 'd', 1)).toBe('ok')
    expect(one.size).toBe(3)
    nowMs += 1_001
    expect(await spend(one, 'd', 1)).toBe('ok')
    expect(await spend(one, 'e', 1)).toBe('ok')
    expect(one.size).toBe(2)
  })

  it('enforces one limit if the other is unset', async () => {
    const one = new Quotas({ monotonicMs: () => nowMs }, { ...LIMITS, requestsPerSecond: Infinity })
    expect(await spend(one, 'ada', 3_000)).toBe('ok')
    expect(await spend(one, 'ada', 0)).toBe('429 1')
    nowMs += 1_000
    expect(await spend(one, 'ada', 0)).toBe('ok')
  })

  it('uses the shared counters and falls back to local ones', async () => {
    let wait: number | null = 0
    const clock = { monotonicMs: () => nowMs }
    const one = new Quotas(clock, LIMITS, { spend: () => Promise.resolve(wait) })
    for (let i = 0; i < 50; i++) expect(await spend(one, 'ada', 1)).toBe('ok')
    wait = 7
    expect(await spend(one, 'ada', 1)).toBe('429 7')
    wait = null
    for (let i = 0; i < 20; i++) expect(await spend(one, 'ada', 1)).toBe('ok')
    expect(await spend(one, 'ada', 1)).toBe('429 1')
  })
})
