// `user revoke | admit | revoked` and `secure revoke` end and restore access. They change the
// cluster's metadata, so no broker needs a new file or a restart.
import { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { OperatingError, UsageError } from '../../../base/errors.ts'
import { createCrypto } from '../../../platform/crypto.ts'
import { KEY_PREFIX, userPrincipal } from '../../../security/identity.ts'
import { termsOf } from '../../../security/tls/subject.ts'
import { changeAccess, revokedSubjects } from '../../client/access.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus } from '../../output.ts'
import { readText } from '../../text-files.ts'
import { withBootstrap, withClient, withListing } from '../common.ts'
import type { ClientFlags, ListingFlags } from '../common.ts'

/** A provider's names and the subjects of certificates can contain colons. */
const subjectOf = (name: string): string =>
  /^(User|Key|Role):/.test(name) ? name : userPrincipal(name)

async function revoke(io: Io, flags: ClientFlags, subject: string): Promise<void> {
  const change = { action: 'revoke', subject } as const
  await io.err.write(await withClient(flags, io, (client) => changeAccess(client, change)))
  await printStatus(io, false, `revoked ${subject}`)
}

/** The subcommands of `user`. */
export const revocationCommands = (io: Io): Command[] => [
  withBootstrap(new Command('revoke'))
    .description("end a user's access now, whatever the credential; ACLs and roles remain")
    .argument('<name>', 'as in the ACLs')
    .action((name: string, flags: ClientFlags) => revoke(io, flags, subjectOf(name))),
  withBootstrap(new Command('admit'))
    .description("accept a revoked user's certificates, API keys and provider again")
    .argument('<name>', 'a user, or Key:SHA256')
    .action(async (name: string, flags: ClientFlags) => {
      const subject = subjectOf(name)
      await withClient(flags, io, async (client) => {
        if (!(await revokedSubjects(client)).includes(subject))
          throw new OperatingError('absent', `${subject} is not in 'stratalog user revoked'`)
        await changeAccess(client, { action: 'admit', subject })
      })
      await printStatus(io, false, `admitted ${subject}, also with earlier certificates and keys`)
    }),
  withListing(new Command('revoked'))
    .description('list the revoked users and certificates')
    .action(async (flags: ListingFlags) => {
      const rows = (await withClient(flags, io, revokedSubjects)).map((subject) => ({ subject }))
      await printRows(io, rows, { json: flags.json === true, empty: 'nothing is revoked' })
    }),
]

/** Returns `Key:SHA256` for the first certificate of a PEM file. */
export async function keyOfCertificate(path: string): Promise<string> {
  const text = await readText(path, 'the certificate')
  let certificate: X509Certificate
  try {
    certificate = new X509Certificate(/-----BEGIN CERTIFICATE[^]*/.exec(text)?.[0] ?? '')
  } catch {
    throw new UsageError(`${path} has no certificate in PEM`)
  }
  if (certificate.ca) throw new UsageError(`${path} begins with a CA; name a client's certificate`)
  return termsOf(certificate.raw, createCrypto()).certificateKey
}

/** The subcommand of `secure`. */
export const revokeCertificateCommand = (io: Io): Command =>
  withBootstrap(new Command('revoke'))
    .description("end one client certificate now, and leave its user's other credentials")
    .argument('<certificate>', 'a client of the folder, a PEM file, or Key:SHA256 of the audit log')
    .option('--dir <folder>', 'the folder of secure init', 'secure')
    .action(async (name: string, flags: ClientFlags & { readonly dir: string }) => {
      if (name.startsWith(KEY_PREFIX)) return revoke(io, flags, name)
      const issued = join(flags.dir, 'clients', name, 'client.pem')
      return revoke(io, flags, await keyOfCertificate(existsSync(issued) ? issued : name))
    })
