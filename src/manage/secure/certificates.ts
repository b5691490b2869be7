// Issues X.509 certificates with ECDSA P-256 keys. They carry the extensions that RFC 5280
// requires, so strict verifiers accept them. PKI.js encodes them and the runtime signs them.
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { BitString, Integer, OctetString, Utf8String } from 'asn1js'
import * as pki from 'pkijs'

/** A certificate and its private key, both in PEM. */
export interface KeyedCertificate {
  readonly cert: string
  readonly key: string
}

/** The contents of a certificate. */
export interface CertificateRequest {
  readonly commonName: string
  /** The DNS names and IP addresses of a server. Without any, only a client can use it. */
  readonly hosts: readonly string[]
  /** Keeps a server from using the certificate as a client. */
  readonly isServerOnly?: boolean
  readonly notBeforeMs: number
  readonly notAfterMs: number
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256' }
const COMMON_NAME = '2.5.4.3'
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'
const DNS_NAME = 2
const IP_ADDRESS = 7
const DIGITAL_SIGNATURE = { valueHex: Uint8Array.of(0x80), unusedBits: 7 }
const SIGN_CERTIFICATES_AND_CRLS = { valueHex: Uint8Array.of(0x06), unusedBits: 1 }

/** Generates a key and certifies it. Without an issuer, the result is a self-signed CA. */
export async function issueCertificate(
  request: CertificateRequest,
  issuer: KeyedCertificate | null,
): Promise<KeyedCertificate> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
  const name = new Utf8String({ value: request.commonName })
  const certificate = new pki.Certificate({
    version: 2,
    // The first byte keeps the number positive and its encoding minimal.
    serialNumber: new Integer({ valueHex: Uint8Array.of(1, ...randomBytes(16)) }),
    subject: new pki.RelativeDistinguishedNames({
      typesAndValues: [new pki.AttributeTypeAndValue({ type: COMMON_NAME, value: name })],
    }),
    notBefore: time(request.notBeforeMs),
    notAfter: time(request.notAfterMs),
  })
  await certificate.subjectPublicKeyInfo.importKey(keys.publicKey)
  const parent =
    issuer === null
      ? certificate
      : pki.Certificate.fromBER(new Uint8Array(new X509Certificate(issuer.cert).raw))
  certificate.issuer = parent.subject
  const parentId = new pki.AuthorityKeyIdentifier({ keyIdentifier: await keyId(parent) })
  certificate.extensions = [
    ...(issuer === null ? authorityExtensions() : leafExtensions(request)),
    extension(pki.id_SubjectKeyIdentifier, await keyId(certificate)),
    extension(pki.id_AuthorityKeyIdentifier, parentId.toSchema()),
  ]
  await certificate.sign(issuer === null ? keys.privateKey : await signingKey(issuer), 'SHA-256')
  return {
    cert: pem('CERTIFICATE', certificate.toSchema().toBER()),
    key: pem('PRIVATE KEY', await crypto.subtle.exportKey('pkcs8', keys.privateKey)),
  }
}

function authorityExtensions(): pki.Extension[] {
  const constraints = new pki.BasicConstraints({ cA: true, pathLenConstraint: 0 })
  return [
    extension(pki.id_BasicConstraints, constraints.toSchema(), true),
    extension(pki.id_KeyUsage, new BitString(SIGN_CERTIFICATES_AND_CRLS), true),
  ]
}

function leafExtensions({ hosts, isServerOnly = false }: CertificateRequest): pki.Extension[] {
  // Brokers dial each other, so a server is also a client.
  const keyPurposes = [
    ...(hosts.length > 0 ? [SERVER_AUTH] : []),
    ...(isServerOnly ? [] : [CLIENT_AUTH]),
  ]
  const names = new pki.GeneralNames({ names: hosts.map(alternativeName) })
  return [
    extension(pki.id_BasicConstraints, new pki.BasicConstraints().toSchema(), true),
    extension(pki.id_KeyUsage, new BitString(DIGITAL_SIGNATURE), true),
    extension(pki.id_ExtKeyUsage, new pki.ExtKeyUsage({ keyPurposes }).toSchema()),
    ...(hosts.length > 0 ? [extension(pki.id_SubjectAltName, names.toSchema())] : []),
  ]
}

const extension = (id: string, value: { toBER(): ArrayBuffer }, critical = false): pki.Extension =>
  new pki.Extension({ extnID: id, critical, extnValue: value.toBER() })

const keyId = async (certificate: pki.Certificate): Promise<OctetString> =>
  new OctetString({ valueHex: await certificate.getKeyHash() })

const alternativeName = (host: string): pki.GeneralName =>
  isIP(host) === 0
    ? new pki.GeneralName({ type: DNS_NAME, value: host })
    : new pki.GeneralName({ type: IP_ADDRESS, value: new OctetString({ valueHex: ipBytes(host) }) })

function ipBytes(address: string): Uint8Array {
  if (isIP(address) === 4) return Uint8Array.from(address.split('.'), Number)
  // The URL parser rewrites an embedded IPv4 address in hexadecimal.
  const [head = '', tail = ''] = new URL(`http://[${address}]`).hostname
    .slice(1, -1)
    .split('::')
    .map((half) => half.replaceAll(/(\w+):?/g, (_, group: string) => group.padStart(4, '0')))
  return Buffer.from(head.padEnd(32 - tail.length, '0') + tail, 'hex')
}

/** RFC 5280 requires whole seconds, and another encoding from the year 2050 on. */
function time(ms: number): pki.Time {
  const value = new Date(ms - (ms % 1000))
  const { UTCTime, GeneralizedTime } = pki.TimeType
  return new pki.Time({ type: value.getUTCFullYear() < 2050 ? UTCTime : GeneralizedTime, value })
}

function signingKey({ key }: KeyedCertificate): Promise<CryptoKey> {
  const der = new Uint8Array(createPrivateKey(key).export({ type: 'pkcs8', format: 'der' }))
  return crypto.subtle.importKey('pkcs8', der, ALGORITHM, false, ['sign'])
}

function pem(label: string, der: ArrayBuffer): string {
  const lines = Buffer.from(der)
    .toString('base64')
    .replaceAll(/.{1,64}/g, '$&\n')
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
}
