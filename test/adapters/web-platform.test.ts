// Runs the Clock and Crypto contracts against the implementations for Workers.
import { expect, test } from 'vitest'
import { createWebCrypto } from '../../adapters/worker/crypto.ts'
import { createWebClock } from '../../src/platform/web-clock.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { clockContract } from '../contract/clock.ts'
import { cryptoContract } from '../contract/crypto.ts'

cryptoContract('web', createWebCrypto)
clockContract('the web clock', () => ({ clock: createWebClock(), run: (promise) => promise }))

test('createWebCrypto().sha256() agrees with the platform at every length about a block', () => {
  const [web, platform] = [createWebCrypto(), createCrypto()]
  const bytes = platform.randomBytes(300)
  for (let length = 0; length <= 300; length++) {
    expect(web.sha256(bytes.subarray(0, length))).toEqual(
      platform.sha256(bytes.subarray(0, length)),
    )
  }
})

test('createWebCrypto().randomBytes() can exceed the getRandomValues limit', () => {
  const bytes = createWebCrypto().randomBytes(200_000)
  expect(bytes.subarray(199_900).some((byte) => byte !== 0)).toBe(true)
})
