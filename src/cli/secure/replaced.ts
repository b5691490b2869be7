// Remembers the client certificates that a renewal or a new CA has replaced. Their copies stay
// valid until they expire, so a revocation of the client must find them.
import { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { readText } from '../text-files.ts'
import { replaceFile } from './private-files.ts'

const folderOf = (dir: string, client: string): string => join(dir, 'authority', 'replaced', client)

/** Returns the first certificate of a PEM file, or null if it has none. */
export async function firstCertificate(path: string): Promise<X509Certificate | null> {
  const text = await readText(path, 'the certificate')
  try {
    return new X509Certificate(/-----BEGIN CERTIFICATE[^]*/.exec(text)?.[0] ?? '')
  } catch {
    return null
  }
}

/** Copies a client's certificate, without its key. Call it before the file is overwritten. */
export async function keepReplaced(dir: string, client: string): Promise<void> {
  const path = join(dir, 'clients', client, 'client.pem')
  const old = existsSync(path) ? await firstCertificate(path) : null
  if (old) await replaceFile(join(folderOf(dir, client), `${old.serialNumber}.crt`), String(old))
}

/** Returns the paths of those copies. */
export async function replacedFiles(dir: string, client: string): Promise<string[]> {
  const folder = folderOf(dir, client)
  const names = existsSync(folder) ? await readdir(folder) : []
  return names.filter((name) => name.endsWith('.crt')).map((name) => join(folder, name))
}
