// Formats a certificate's subject as Java's X500Principal.getName() does (RFC 2253). Kafka uses
// that text as the principal, so existing ACLs and mapping rules depend on its details. The text of
// OpenSSL differs in keywords and escapes. The TLS library has already verified the certificate.
// This file also reads the two neighbours of the subject: the expiry and the key.
import { hex } from '../../base/bytes.ts'
import { daysOf } from '../../base/calendar.ts'
import { FormatError } from '../../base/errors.ts'
import { findInvalidUtf8 } from '../../base/text.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { KEY_PREFIX } from '../identity.ts'

/** Other attribute types appear as their OID, with the value's encoding in hexadecimal. */
const KEYWORDS: Readonly<Record<string, string>> = {
  '2.5.4.3': 'CN',
  '2.5.4.6': 'C',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.9': 'STREET',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '0.9.2342.19200300.100.1.1': 'UID',
  '0.9.2342.19200300.100.1.25': 'DC',
}

/** UTF8String, PrintableString, T61String, IA5String, GeneralString and BMPString. */
const STRING_TAGS: readonly number[] = [0x0c, 0x13, 0x14, 0x16, 0x1b, 0x1e]
const VERSION_TAG = 0xa0
const UTC_TIME_TAG = 0x17
/** Serial number, signature algorithm and issuer precede the validity. */
const VALIDITY_INDEX = 3

/** One DER value. */
interface Element {
  readonly tag: number
  readonly encoding: Uint8Array
  readonly content: Uint8Array
}

const malformed = (): FormatError => new FormatError('The certificate is not valid DER')

function elementsOf(bytes: Uint8Array | undefined): Element[] {
  if (bytes === undefined) throw malformed()
  const elements: Element[] = []
  for (let at = 0; at < bytes.length;) {
    const [tag = 0, first = 0] = bytes.subarray(at, at + 2)
    const start = at + 2 + Math.max(0, first - 0x80)
    const long = bytes.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0)
    const end = start + (first < 0x80 ? first : long)
    const hasLongTag = (tag & 0x1f) === 0x1f
    if (hasLongTag || first === 0x80 || end > bytes.length) throw malformed()
    elements.push({ tag, encoding: bytes.subarray(at, end), content: bytes.subarray(start, end) })
    at = end
  }
  return elements
}

function oidText(bytes: Uint8Array): string {
  const arcs: bigint[] = []
  let arc = 0n
  for (const byte of bytes) {
    arc = (arc << 7n) | BigInt(byte & 0x7f)
    if (byte >= 0x80) continue
    arcs.push(arc)
    arc = 0n
  }
  const [head = 0n, ...rest] = arcs
  const root = head < 80n ? head / 40n : 2n
  return [root, head - root * 40n, ...rest].join('.')
}

const escaped = (text: string): string =>
  text
    .replaceAll(/[,=+<>#;"\\]/g, '\\$&')
    .replaceAll('\0', '\\00')
    .replaceAll(/^[ \r]+|(?<![ \r])[ \r]+$/g, (blanks) => blanks.replaceAll(/[ \r]/g, '\\$&'))

function attributeText({ content }: Element): string {
  const [type, value] = elementsOf(content)
  if (type === undefined || value === undefined) throw malformed()
  const oid = oidText(type.content)
  const keyword = KEYWORDS[oid]
  // Java replaces invalid UTF-8, which would give different subjects the same principal.
  const isText = STRING_TAGS.includes(value.tag) && findInvalidUtf8(value.content) < 0
  if (keyword === undefined || !isText) return `${keyword ?? oid}=#${hex(value.encoding)}`
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  return `${keyword}=${escaped(decoder.decode(value.content))}`
}

/** Returns the validity, the subject and the public key. */
function fieldsOf(certificate: Uint8Array): (Element | undefined)[] {
  const [signed] = elementsOf(elementsOf(certificate)[0]?.content)
  const fields = elementsOf(signed?.content)
  return fields.slice(VALIDITY_INDEX + (fields[0]?.tag === VERSION_TAG ? 1 : 0))
}

/** The parts of a certificate by which its access ends. */
export interface CertificateTerms {
  /** `Key:SHA256`. A hash of the whole would not do: its holder can alter an ECDSA signature. */
  readonly certificateKey: string
  readonly expiresAtMs: number
}

/** Reads a DER certificate. Throws FormatError. */
export function termsOf(certificate: Uint8Array, crypto: Pick<Crypto, 'sha256'>): CertificateTerms {
  const [validity, , key] = fieldsOf(certificate)
  const [, end] = elementsOf(validity?.content)
  const time = new TextDecoder().decode(end?.content)
  // RFC 5280, 4.1.2.5.
  const century = end?.tag !== UTC_TIME_TAG ? '' : time < '50' ? '20' : '19'
  const parts = /^(....)(..)(..)(..)(..)(..)Z$/.exec(century + time)?.map(Number) ?? []
  const [, year = NaN, month = 0, day = 0, hour = 0, minute = 0, second = 0] = parts
  const minutes = (daysOf(year, month, day) * 24 + hour) * 60 + minute
  const expiresAtMs = (minutes * 60 + second) * 1000 + 999
  if (key === undefined || Number.isNaN(expiresAtMs)) throw malformed()
  return { certificateKey: KEY_PREFIX + hex(crypto.sha256(key.encoding)), expiresAtMs }
}

/** Returns the subject of a DER certificate, such as `CN=alice,O=Example`. Throws FormatError. */
export function subjectOf(certificate: Uint8Array): string {
  const [, subject] = fieldsOf(certificate)
  return elementsOf(subject?.content)
    .map(({ content }) => elementsOf(content).map(attributeText).join('+'))
    .reverse()
    .join(',')
}
