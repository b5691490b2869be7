// Issues test certificates into a temporary folder, and talks to TLS listeners on loopback.
import { X509Certificate, createPrivateKey } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { BasicConstraints, Certificate, Extension, id_BasicConstraints } from 'pkijs'
import type {
  CertificateRequest,
  KeyedCertificate,
} from '../../../src/manage/secure/certificates.ts'
import { issueCertificate } from '../../../src/manage/secure/certificates.ts'
import { newFolder } from '../../support/folders.ts'

export const HOST = '127.0.0.1'
export const DAY_MS = 86_400_000

/** Issues a certificate for loopback that is valid now. Without an issuer, it is a CA. */
export function issue(
  commonName: string,
  issuer: KeyedCertificate | null,
  overrides: Partial<CertificateRequest> = {},
): Promise<KeyedCertificate> {
  const validity = { notBeforeMs: Date.now() - 2 * DAY_MS, notAfterMs: Date.now() + 365 * DAY_MS }
  return issueCertificate(
    { commonName, hosts: [HOST, 'localhost'], ...validity, ...overrides },
    issuer,
  )
}

export const parsed = ({ cert }: KeyedCertificate): Certificate =>
  Certificate.fromBER(Uint8Array.from(new X509Certificate(cert).raw))

export async function signed(certificate: Certificate, key: string): Promise<string> {
  const der = createPrivateKey(key).export({ type: 'pkcs8', format: 'der' })
  const algorithm = { name: 'ECDSA', namedCurve: 'P-256' }
  const signer = await crypto.subtle.importKey('pkcs8', der, algorithm, false, ['sign'])
  await certificate.sign(signer, 'SHA-256')
  return String(new X509Certificate(new Uint8Array(certificate.toSchema().toBER())))
}

/** Returns an X.509 version 1 certificate for localhost that names `ca` but is self-signed. */
export async function forgedVersion1(ca: KeyedCertificate): Promise<KeyedCertificate> {
  const own = await issue('localhost', ca)
  const forged = parsed(own)
  forged.version = 0
  delete forged.extensions
  return { key: own.key, cert: await signed(forged, own.key) }
}

/** Issues a CA that may have further CAs below it. */
export async function authority(
  name: string,
  issuer: KeyedCertificate | null,
): Promise<KeyedCertificate> {
  const own = await issue(name, null)
  const certificate = parsed(own)
  const extnValue = new BasicConstraints({ cA: true }).toSchema().toBER()
  certificate.issuer = parsed(issuer ?? own).subject
  certificate.extensions = [
    new Extension({ extnID: id_BasicConstraints, critical: true, extnValue }),
  ]
  return { key: own.key, cert: await signed(certificate, (issuer ?? own).key) }
}

/** A temporary folder. */
export class Folder {
  readonly path: string = newFolder('tls')

  /** Writes a file and returns its path. */
  write(name: string, content: string | Uint8Array): string {
    writeFileSync(join(this.path, name), content)
    return join(this.path, name)
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true })
  }
}

/** Sends `request` and collects bytes until it has `length` of them or the socket closes. */
export function exchange(
  socket: Socket,
  request: string | Uint8Array,
  length = Infinity,
): Promise<Buffer> {
  const chunks: Buffer[] = []
  let left = length
  return new Promise((resolve) => {
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      left -= chunk.length
      if (left <= 0) socket.destroy()
    })
    socket.on('error', () => undefined)
    socket.on('close', () => resolve(Buffer.concat(chunks)))
    socket.write(request)
  })
}
