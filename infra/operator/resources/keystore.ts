// Writes a key and its certificate as PKCS12 (RFC 7292), with AES-256 and SHA-256. Those are the
// defaults of today's Java and OpenSSL. The certificate is public, so it is not encrypted.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { BmpString, OctetString } from 'asn1js'
import * as pki from 'pkijs'
import type { KeyedCertificate } from '../../../src/manage/secure/certificates.ts'

const KEY_BAG = '1.2.840.113549.1.12.10.1.2'
const CERTIFICATE_BAG = '1.2.840.113549.1.12.10.1.3'
const FRIENDLY_NAME = '1.2.840.113549.1.9.20'
const LOCAL_KEY_ID = '1.2.840.113549.1.9.21'
/** The password is random and lies beside the file, so stretching it would gain nothing. */
const MAC_ITERATIONS = 2

/** Returns a keystore with one entry. The password opens both the store and the key. */
export async function keystoreOf(
  { cert, key }: KeyedCertificate,
  { alias, password }: { readonly alias: string; readonly password: string },
): Promise<Buffer> {
  const cipher = { cipher: 'aes-256-cbc', passphrase: password }
  const shrouded = createPrivateKey(key).export({ type: 'pkcs8', format: 'der', ...cipher })
  const parsedValue = pki.Certificate.fromBER(new Uint8Array(new X509Certificate(cert).raw))
  // Java pairs a key with its certificate by these.
  const bagAttributes = Object.entries({
    [FRIENDLY_NAME]: new BmpString({ value: alias }),
    [LOCAL_KEY_ID]: new OctetString({ valueHex: await parsedValue.getKeyHash() }),
  }).map(([type, value]) => new pki.Attribute({ type, values: [value] }))
  const safeBags = Object.entries({
    [KEY_BAG]: pki.PKCS8ShroudedKeyBag.fromBER(new Uint8Array(shrouded)),
    [CERTIFICATE_BAG]: new pki.CertBag({ parsedValue }),
  }).map(([bagId, bagValue]) => new pki.SafeBag({ bagId, bagValue, bagAttributes }))
  const safeContents = [{ privacyMode: 0, value: new pki.SafeContents({ safeBags }) }]
  const authenticatedSafe = new pki.AuthenticatedSafe({ parsedValue: { safeContents } })
  await authenticatedSafe.makeInternalValues({ safeContents: [{}] })
  const store = new pki.PFX({ parsedValue: { integrityMode: 0, authenticatedSafe } })
  await store.makeInternalValues({
    password: new TextEncoder().encode(password).buffer,
    iterations: MAC_ITERATIONS,
    pbkdf2HashAlgorithm: 'SHA-256',
    hmacHashAlgorithm: 'SHA-256',
  })
  return Buffer.from(store.toSchema().toBER())
}
