// Checks what Deno's node:tls skips. If its library cannot parse a certificate, as with X.509
// version 1, Deno compares only the names along the chain, and takes the server's proof of its key
// on trust. So every certificate below the anchor must have version 3, the one encoding that its
// issuer gave it, and a valid signature. Deno checks host names, usages and constraints itself.
import { Buffer } from 'node:buffer'
import { X509Certificate, constants, verify } from 'node:crypto'
import { verifyRare } from './rare-signatures.ts'

const CHAIN_LENGTH_MAX = 16
const SEQUENCE = 0x30
const BIT_STRING = 0x03
const VERSION_3 = 'a003020102'
const RSA_PSS = '2a864886f70d01010a'
/** The extension keyUsage, up to its first eight bits. */
const KEY_USAGE = /^30..0603551d0f(?:0101..)?04..03....(..)/
const KEY_CERT_SIGN = 0x04
/** The digest of a signature, by the OID of RSA, ECDSA or RSA-PSS's parameter. Ed25519 has none. */
const DIGESTS = [
  [/2a864886f70d01010b|2a8648ce3d040302|608648016503040201/, 'sha256'],
  [/2a864886f70d01010c|2a8648ce3d040303|608648016503040202/, 'sha384'],
  [/2a864886f70d01010d|2a8648ce3d040304|608648016503040203/, 'sha512'],
  [/^300506032b6570$/, null],
] as const

interface Element {
  readonly whole: Uint8Array
  readonly content: Uint8Array
}

const hexOf = (element?: Element): string => Buffer.from(element?.whole ?? []).toString('hex')

/** Splits DER into elements of under 64 KiB. Returns none unless each length is minimal. */
function elementsOf(bytes: Uint8Array = new Uint8Array()): Element[] {
  const elements: Element[] = []
  for (let rest = bytes; rest.length > 0;) {
    const [, first = 0, second = 0, third = 0] = rest
    const length = first < 0x80 ? first : first === 0x81 ? second : second * 256 + third
    const extra = length < 0x80 ? 0 : length < 0x100 ? 1 : 2
    const end = 2 + extra + length
    if (first !== (extra === 0 ? length : 0x80 + extra) || end > rest.length) return []
    elements.push({ whole: rest.subarray(0, end), content: rest.subarray(2 + extra, end) })
    rest = rest.subarray(end)
  }
  return elements
}

/** Returns null unless the certificate has version 3, and its unsigned bytes are canonical. */
function parse(der: Uint8Array) {
  const [outer, trailer] = elementsOf(der)
  const [body, algorithm, signature, surplus] = elementsOf(outer?.content)
  if (der[0] !== SEQUENCE || trailer || surplus || !body) return null
  if (signature?.whole[0] !== BIT_STRING || signature.content[0] !== 0) return null
  const [version, , signedAlgorithm, ...fields] = elementsOf(body.content)
  const name = hexOf(algorithm)
  if (hexOf(version) !== VERSION_3 || hexOf(signedAlgorithm) !== name) return null
  const certificate = new X509Certificate(der)
  const digest = DIGESTS.find(([pattern]) => pattern.test(name))?.[1]
  const padding = name.includes(RSA_PSS) && {
    padding: constants.RSA_PKCS1_PSS_PADDING,
    saltLength: constants.RSA_PSS_SALTLEN_DIGEST,
  }
  // Deno's X509Certificate.verify lacks RSA-PSS and P-521.
  const isSignedBy = (issuer: X509Certificate): boolean => {
    if (digest === undefined || issuer.subject !== certificate.issuer) return false
    try {
      const bytes = signature.content.subarray(1)
      const rare = digest && !padding ? verifyRare(digest, body.whole, issuer, bytes) : null
      return rare ?? verify(digest, body.whole, { key: issuer.publicKey, ...padding }, bytes)
    } catch {
      // A CA of the same name can have another type of key.
      return false
    }
  }
  // Deno's `ca` ignores the key usage, and its `checkIssued` refuses valid chains.
  const extensions = elementsOf(elementsOf(fields.at(-1)?.content)[0]?.content)
  const [usage = 'ff'] = extensions.flatMap((one) => KEY_USAGE.exec(hexOf(one))?.[1] ?? [])
  const isIssuer = certificate.ca && (parseInt(usage, 16) & KEY_CERT_SIGN) !== 0
  return { certificate, isIssuer, isSignedBy }
}

/** Whether a server's chain in DER, its own certificate first, leads to one of the anchors. */
export function isSignedChain(
  chain: readonly Uint8Array[],
  anchors: readonly X509Certificate[],
  nowMs: number,
): boolean {
  const isValid = ({ validFrom, validTo }: X509Certificate): boolean =>
    Date.parse(validFrom) <= nowMs && nowMs <= Date.parse(validTo)
  const [leaf, ...others] = chain.slice(0, CHAIN_LENGTH_MAX).map(parse)
  if (!leaf || !isValid(leaf.certificate)) return false
  const reached = new Set([leaf])
  for (const { isSignedBy } of reached) {
    if (anchors.some((anchor) => isSignedBy(anchor) && isValid(anchor))) return true
    for (const other of others) {
      if (other?.isIssuer && isValid(other.certificate) && isSignedBy(other.certificate))
        reached.add(other)
    }
  }
  return anchors.some(({ raw }) => raw.equals(leaf.certificate.raw))
}
