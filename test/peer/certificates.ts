// Generates short-lived test certificates.
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import forge from 'node-forge'

const HOUR_MS = 3_600_000
/** The tag of an IP address among alternative names. */
const IP_ADDRESS = 7

/** Writes NAME.crt and NAME.key to `folder`. Without `signed` the certificate is a CA. */
export function makeCertificate(
  folder: string,
  name: string,
  signed?: { readonly by: string; readonly ip: string },
): void {
  const { pki, md } = forge
  const { publicKey, privateKey } = generateKeyPairSync('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  })
  writeFileSync(join(folder, `${name}.key`), privateKey)
  const issuer = signed?.by ?? name
  const certificate = pki.createCertificate()
  certificate.publicKey = pki.publicKeyFromPem(publicKey)
  certificate.serialNumber = `01${randomBytes(8).toString('hex')}`
  certificate.validity.notBefore = new Date(Date.now() - HOUR_MS)
  certificate.validity.notAfter = new Date(Date.now() + HOUR_MS)
  certificate.setSubject([{ name: 'commonName', value: name }])
  certificate.setIssuer([{ name: 'commonName', value: issuer }])
  certificate.setExtensions([
    signed === undefined
      ? { name: 'basicConstraints', cA: true }
      : { name: 'subjectAltName', altNames: [{ type: IP_ADDRESS, ip: signed.ip }] },
  ])
  const issuerKey = pki.privateKeyFromPem(readFileSync(join(folder, `${issuer}.key`), 'utf8'))
  certificate.sign(issuerKey, md.sha256.create())
  writeFileSync(join(folder, `${name}.crt`), pki.certificateToPem(certificate))
}
