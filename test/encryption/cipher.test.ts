// The contract of the Cipher port.
import { describe, expect, test } from 'vitest'
import { createWebCipher } from '../../adapters/worker/cipher.ts'
import { hex } from '../../src/base/bytes.ts'
import { createCipher, yieldingCipher } from '../../src/platform/cipher.ts'

const params = { key: new Uint8Array(32), nonce: new Uint8Array(12), aad: new Uint8Array(0) }

describe.each([
  ['Node', createCipher()],
  ['yielding', yieldingCipher(createCipher())],
  ['WebCrypto', createWebCipher()],
])('the %s cipher', (_, cipher) => {
  test('matches case 14 of the GCM specification and case 1 of RFC 4231', async () => {
    const sealed = new Uint8Array(32)
    await cipher.encrypt(params, new Uint8Array(16), sealed)
    expect(hex(sealed)).toBe('cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919')
    expect(hex(cipher.derive(new Uint8Array(20).fill(11), Buffer.from('Hi There')))).toBe(
      'b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7',
    )
  })

  test.each([0, 5, 300_001])(
    'works in place on %i bytes, and keeps forgeries out',
    async (size) => {
      const plain = Buffer.alloc(size, 'abcdefg')
      const bytes = Buffer.concat([plain, Buffer.alloc(24)])
      const sealed = bytes.subarray(8)
      await cipher.encrypt(params, bytes.subarray(0, size), sealed)
      expect(await cipher.decrypt({ ...params, aad: Uint8Array.of(1) }, sealed, bytes)).toBe(false)
      expect(await cipher.decrypt(params, sealed.subarray(0, -1), bytes)).toBe(false)
      expect(await cipher.decrypt(params, sealed, bytes)).toBe(true)
      expect(plain.equals(bytes.subarray(0, size))).toBe(true)
    },
  )
})
