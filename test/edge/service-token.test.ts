import { expect, test, vi } from 'vitest'
import { withServiceToken } from '../../edge/entry/service-token.ts'
import type { Fetch } from '../../edge/upstream/discovery.ts'

const HALF = { BROKERS: 'https://a.test,https://b.test/', CF_ACCESS_CLIENT_ID: 'id' }

test('withServiceToken() shows the token only to the configured brokers', async () => {
  const inner = vi.fn<Fetch>()
  const send = withServiceToken(inner, { ...HALF, CF_ACCESS_CLIENT_SECRET: 'secret' })
  await send('https://b.test/healthz', { headers: { authorization: 'own' } })
  const { headers, redirect } = inner.mock.lastCall?.[1] ?? {}
  expect([...new Headers(headers).values(), redirect]).toEqual(['own', 'id', 'secret', 'manual'])
  await send('https://b.test:9392/healthz', {})
  expect(inner.mock.lastCall?.[1]).toEqual({})
})

test('withServiceToken() names the missing half of a token', () => {
  expect(() => withServiceToken(vi.fn(), HALF)).toThrow('CF_ACCESS_CLIENT_SECRET is missing')
})
