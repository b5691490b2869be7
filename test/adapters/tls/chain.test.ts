// The encodings that a server on OpenSSL cannot send. runtimes.test.ts has the other cases.
import { X509Certificate } from 'node:crypto'
import { expect, test } from 'vitest'
import { isSignedChain } from '../../../adapters/tls/chain.ts'
import { DAY_MS, issue } from '../../security/tls/support.ts'

const ca = await issue('ca', null)
const anchors = [new X509Certificate(ca.cert)]
const { raw } = new X509Certificate((await issue('server', ca)).cert)

/** The guard refuses on an exception too. */
function accepts(der: Uint8Array, nowMs = Date.now()): boolean {
  try {
    return isSignedChain([der], anchors, nowMs)
  } catch {
    return false
  }
}

test('isSignedChain() takes a certificate only in its own encoding and time', () => {
  expect(accepts(raw)).toBe(true)
  expect(accepts(raw, Date.now() + 400 * DAY_MS)).toBe(false)
  const trailed = Buffer.concat([raw, Buffer.of(5, 0)])
  const extended = Buffer.from(trailed)
  extended.writeUInt16BE(raw.readUInt16BE(2) + 2, 2)
  const padded = Buffer.concat([Buffer.of(0x30, 0x83, 0), raw.subarray(2)])
  const flipped = [...raw.keys()].map((at) => raw.map((byte, i) => (i === at ? byte ^ 1 : byte)))
  const changed = [trailed, extended, padded, raw.subarray(0, -1), ...flipped]
  expect(changed.filter((der) => accepts(der))).toEqual([])
  expect(isSignedChain([], anchors, Date.now())).toBe(false)
})
