// `user revoke | admit | revoked` and `secure revoke` end and restore access. They change the
// cluster's metadata, so no broker needs a new file or a restart.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { OperatingError, UsageError } from '../../../base/errors.ts'
import { KEY_PREFIX, userPrincipal } from '../../../security/identity.ts'
import { changeAccess, revocationsOf } from '../../../manage/client/admin/access.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus } from '../../output.ts'
import {
  firstCertificate,
  isRecordWhole,
  issuedFiles,
  keyOf,
} from '../../../manage/secure/issued.ts'
import { withBootstrap, withClient, withListing } from '../common.ts'
import type { ClientFlags, ListingFlags } from '../common.ts'

/** A provider's names and the subjects of certificates can contain colons. */
const subjectOf = (name: string): string =>
  /^(User|Certificate|Key|Role):/.test(name) ? name : userPrincipal(name)

async function revoke(io: Io, flags: ClientFlags, subject: string): Promise<void> {
  const change = { action: 'revoke', subject } as const
  const warn = (): Promise<void> =>
    io.err.write(
      `warning: ${subject} had no password, token, ACL or role; ` +
        'make sure that the logins in the audit log have exactly this name\n',
    )
  await io.err.write(await withClient(flags, io, (client) => changeAccess(client, change, warn)))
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
    .option('--password-only', 'allow a new password, and go on refusing all else')
    .action(async (name: string, flags: ClientFlags & { readonly passwordOnly?: true }) => {
      const action = flags.passwordOnly ? 'admit-password' : 'admit'
      const scope = flags.passwordOnly
        ? 'for a new password'
        : 'also with earlier certificates and keys, unless those are revoked themselves'
      const subject = subjectOf(name)
      await withClient(flags, io, async (client) => {
        if (!(await revocationsOf(client)).revoked.has(subject))
          throw new OperatingError('absent', `${subject} is not in 'stratalog user revoked'`)
        await changeAccess(client, { action, subject })
      })
      await printStatus(io, false, `admitted ${subject}, ${scope}`)
    }),
  withListing(new Command('revoked'))
    .description('list the revoked users and certificates')
    .action(async (flags: ListingFlags) => {
      const { revoked } = await withClient(flags, io, revocationsOf)
      const rows = [...revoked].map((subject) => ({ subject }))
      await printRows(io, rows, { json: flags.json === true, empty: 'nothing is revoked' })
    }),
]

/** Returns `Key:SHA256` for the first certificate of a PEM file. */
async function keyOfCertificate(path: string): Promise<string> {
  const certificate = await firstCertificate(path)
  if (certificate === null) throw new UsageError(`${path} has no certificate in PEM`)
  if (certificate.ca) throw new UsageError(`${path} begins with a CA; name a client's certificate`)
  if (certificate.subjectAltName?.match(/DNS:|IP Address:/)) {
    throw new UsageError(
      `${path} names a host, and only a new CA ends a server's certificate; ` +
        `to end its logins as a client, revoke ${keyOf(certificate)}`,
    )
  }
  return keyOf(certificate)
}

type CertificateFlags = ClientFlags & { readonly dir: string; readonly replaced?: boolean }

async function keysOf(
  io: Io,
  name: string,
  { dir, replaced }: CertificateFlags,
): Promise<string[]> {
  const path = join(dir, 'clients', name, 'client.pem')
  const issued = await Promise.all((await issuedFiles(dir, name)).map(keyOfCertificate))
  if ((issued.length > 0 || existsSync(path)) && !isRecordWhole(dir)) {
    await io.err.write(
      `warning: ${dir} may lack certificates that an older version has issued; ` +
        'revoke those by their key in the audit log, or revoke the user\n',
    )
  }
  if (!existsSync(path)) {
    if (replaced) throw new UsageError(`--replaced needs a client, and there is no ${path}`)
    return issued.length > 0
      ? issued
      : [name.startsWith(KEY_PREFIX) ? name : await keyOfCertificate(name)]
  }
  const current = await keyOfCertificate(path)
  const earlier = issued.filter((key) => key !== current)
  if (!replaced) return [current, ...earlier]
  if (earlier.length > 0) return earlier
  throw new UsageError(`${dir} has no replaced certificate of ${name}; name its file or its key`)
}

/** The subcommand of `secure`. */
export const revokeCertificateCommand = (io: Io): Command =>
  withBootstrap(new Command('revoke'))
    .description("end a client's certificates now, and leave its user's other credentials")
    .argument('<certificate>', 'a client of the folder, a PEM file, or Key:SHA256 of the audit log')
    .option('--dir <folder>', 'the folder of secure init', 'secure')
    .option('--replaced', "only the client's certificates that a renewal has replaced")
    .action(async (name: string, flags: CertificateFlags) => {
      const errors: unknown[] = []
      for (const key of await keysOf(io, name, flags))
        await revoke(io, flags, key).catch((error: unknown) => errors.push(error))
      if (errors.length > 0) throw errors[0]
    })
