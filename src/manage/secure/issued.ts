// Records each client certificate in `authority`. It stays valid when its folder is handed out or
// renewed, so a revocation of the client must find it here.
import { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { createCrypto } from '../../platform/crypto.ts'
import { termsOf } from '../../security/tls/subject.ts'
import { readText } from '../text-files.ts'
import { replaceFile } from './private-files.ts'

const folderOf = (dir: string, client: string): string => join(dir, 'authority', 'issued', client)

/** No client has this name. */
const WHOLE = '.whole'

/** Notes that a new folder's record lacks no certificate. */
export const beginRecord = (dir: string): Promise<void> => replaceFile(folderOf(dir, WHOLE), '')

/** False for a folder of an older version, or of the operator. */
export const isRecordWhole = (dir: string): boolean => existsSync(folderOf(dir, WHOLE))

/** Returns the first certificate of a PEM file, or null if it has none. */
export async function firstCertificate(path: string): Promise<X509Certificate | null> {
  const text = await readText(path, 'the certificate')
  try {
    return new X509Certificate(/-----BEGIN CERTIFICATE[^]*/.exec(text)?.[0] ?? '')
  } catch {
    return null
  }
}

/** Returns the subject by which a certificate is revoked. */
export const keyOf = ({ raw }: X509Certificate): string =>
  termsOf(raw, createCrypto()).certificateKey

/** Call it before `next` is written. It records the present one too, as older versions did not. */
export async function recordIssued(dir: string, client: string, next: string): Promise<void> {
  const path = join(dir, 'clients', client, 'client.pem')
  const present = existsSync(path) ? await firstCertificate(path) : null
  for (const one of [present ?? [], new X509Certificate(next)].flat())
    await replaceFile(join(folderOf(dir, client), `${one.serialNumber}.crt`), String(one))
}

/** Returns the paths of those copies. The path of a file has none. */
export async function issuedFiles(dir: string, client: string): Promise<string[]> {
  const folder = folderOf(dir, client)
  const names = /^(?!\.)[^/\\]+$/.test(client) && existsSync(folder) ? await readdir(folder) : []
  return names.filter((name) => name.endsWith('.crt')).map((name) => join(folder, name))
}
