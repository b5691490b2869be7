// Generates short-lived test certificates with the openssl command.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

/** Writes NAME.crt and NAME.key to `folder`. Without `signed` the certificate is a CA. */
export function makeCertificate(
  folder: string,
  name: string,
  signed?: { readonly by: string; readonly ip: string },
): void {
  const path = (file: string): string => join(folder, file)
  const args = ['req', '-x509', '-nodes', '-days', '1', '-subj', `/CN=${name}`]
  args.push('-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1')
  args.push('-keyout', path(`${name}.key`), '-out', path(`${name}.crt`))
  if (signed !== undefined) {
    args.push('-CA', path(`${signed.by}.crt`), '-CAkey', path(`${signed.by}.key`))
    args.push('-addext', `subjectAltName=IP:${signed.ip}`, '-addext', 'basicConstraints=CA:FALSE')
  }
  execFileSync('openssl', args, { stdio: 'pipe' })
}
