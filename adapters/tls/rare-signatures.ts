// Verifies the signatures that Deno's TLS accepts and its node:crypto cannot check: RSA above 4096
// bits, and P-521 with SHA-256.
import { Buffer } from 'node:buffer'
import { createHash, type X509Certificate } from 'node:crypto'
import { pow } from '@noble/curves/abstract/modular.js'
import { p521 } from '@noble/curves/nist.js'

/** The prefix of each digest in PKCS #1 v1.5, from RFC 8017, section 9.2. */
const DIGEST_INFO = {
  sha256: '3031300d060960864801650304020105000420',
  sha384: '3041300d060960864801650304020205000430',
  sha512: '3051300d060960864801650304020305000440',
}
const NATIVE_BITS_MAX = 4096
/** Deno's TLS refuses longer keys. */
const BITS_MAX = 8192

/** Returns null for a signature that node:crypto can check. */
export function verifyRare(
  digest: keyof typeof DIGEST_INFO,
  data: Uint8Array,
  issuer: X509Certificate,
  signature: Uint8Array,
): boolean | null {
  const { bits = 0, modulus, exponent, nistCurve, pubkey } = issuer.toLegacyObject()
  const hash = createHash(digest).update(data).digest()
  if (nistCurve === 'P-521' && digest === 'sha256' && pubkey)
    return p521.verify(signature, hash, pubkey, { format: 'der', prehash: false, lowS: false })
  if (!modulus || !exponent || bits <= NATIVE_BITS_MAX || bits > BITS_MAX) return null
  const [n, s] = [BigInt(`0x${modulus}`), BigInt(`0x${Buffer.from(signature).toString('hex')}`)]
  if (signature.length !== Math.ceil(bits / 8) || s >= n) return false
  // The whole block is built and compared, so nothing of the signature is parsed.
  const block = `00${DIGEST_INFO[digest]}${hash.toString('hex')}`
  return (
    pow(s, BigInt(exponent), n) === BigInt(`0x01${block.padStart(2 * signature.length - 4, 'f')}`)
  )
}
