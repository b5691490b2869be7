// Generates short-lived test certificates.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { issueCertificate } from '../../src/manage/secure/certificates.ts'

const HOUR_MS = 3_600_000

/** Writes NAME.crt and NAME.key to `folder`. Without `signed` the certificate is a CA. */
export async function makeCertificate(
  folder: string,
  name: string,
  signed?: { readonly by: string; readonly ip: string },
): Promise<void> {
  const read = (file: string): string => readFileSync(join(folder, file), 'utf8')
  const validity = { notBeforeMs: Date.now() - HOUR_MS, notAfterMs: Date.now() + HOUR_MS }
  const { cert, key } = await issueCertificate(
    { commonName: name, hosts: signed === undefined ? [] : [signed.ip], ...validity },
    signed === undefined ? null : { cert: read(`${signed.by}.crt`), key: read(`${signed.by}.key`) },
  )
  writeFileSync(join(folder, `${name}.crt`), cert)
  writeFileSync(join(folder, `${name}.key`), key)
}
