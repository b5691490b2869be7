// `user create | update | list | delete` manage SCRAM users. The client salts each password, so the
// broker never receives it. A user gets both mechanisms, and an update replaces both.
import { randomBytes } from 'node:crypto'
import { Command, Option } from 'commander'
import { ErrorCode } from '../../../base/error-codes.ts'
import { OperatingError, UsageError, asError } from '../../../base/errors.ts'
import { createHashing } from '../../../platform/hashing.ts'
import { userPrincipal } from '../../../security/identity.ts'
import { ITERATIONS_MIN, SALT_BYTES, saltPassword } from '../../../security/sasl/scram.ts'
import { SCRAM_MECHANISMS, scramMechanism } from '../../../security/sasl/scram.ts'
import { userNameProblem } from '../../../security/sasl/user-name.ts'
import { UserCondition } from '../../../wire/users.ts'
import { changeAccess, reachWarning, revocationsOf } from '../../../manage/client/admin/access.ts'
import type { Client } from '../../../manage/client/client.ts'
import { check, retrying } from '../../../manage/client/retry.ts'
import {
  alterUserScramCredentials,
  describeUserScramCredentials,
} from '../../../manage/client/security-apis.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus } from '../../output.ts'
import { resolveTarget } from '../../profile.ts'
import { randomSecret, writeSecret } from '../../../manage/secure/private-files.ts'
import { commandLine } from '../../../manage/shell.ts'
import { readSecret } from '../../../manage/text-files.ts'
import { withBootstrap, withClient, withListing } from '../common.ts'
import type { ClientFlags, ListingFlags } from '../common.ts'
import { revocationCommands } from './revoke.ts'

interface PasswordFlags extends ClientFlags {
  readonly newPasswordFile?: string
  readonly savePassword?: string
  readonly disconnect?: true
}

const WITHOUT_PASSWORD = ", or 'stratalog user revoke NAME' for one without a password"
const HEIR =
  'warning: a revoked user had this name; its ACLs and roles apply, and only this password works\n'
const STILL_CONNECTED =
  'note: open Kafka connections and delegation tokens go on; after a leak, use --disconnect\n'

/** The `user` command with its subcommands. */
export function userCommand(io: Io): Command {
  const command = new Command('user')
    .description('create, update, list, delete and revoke users')
    .addCommand(passwordCommand(io, 'create').description('create a user with a random password'))
    .addCommand(
      passwordCommand(io, 'update')
        .description("replace a user's password")
        .option('--disconnect', "also end the user's Kafka connections and delegation tokens"),
    )
    .addCommand(listCommand(io))
    .addCommand(deleteCommand(io))
  for (const more of revocationCommands(io)) command.addCommand(more)
  return command
}

function passwordCommand(io: Io, verb: 'create' | 'update'): Command {
  const save = new Option('--save-password <file>', 'write the password to this new file')
  return withBootstrap(new Command(verb))
    .argument('<name>')
    .option('--new-password-file <file>', 'read the password instead of generating one')
    .addOption(save.conflicts('newPasswordFile'))
    .action(async (name: string, flags: PasswordFlags) => {
      const problem = userNameProblem(name)
      if (problem !== null) throw new UsageError(problem)
      if (verb === 'create' && name.startsWith('User:')) {
        throw new UsageError("Give the user's name without the prefix User:")
      }
      const { newPasswordFile: file, savePassword } = flags
      const password =
        file === undefined ? randomSecret() : await readSecret(file, '--new-password-file')
      await withClient(flags, io, async (client) => {
        const exists = (await mechanismsOf(client, name)).length > 0
        if (verb === 'update' && !exists) throw noSuchUser(name)
        if (verb === 'create' && exists) {
          const update = commandLine('stratalog', 'user', 'update', name)
          throw new OperatingError(
            'refused',
            `User ${name} exists; change the password with: ${update}`,
          )
        }
        // Deliver the password first, because a request that fails may still take effect.
        if (savePassword !== undefined) await writeSecret(savePassword, password)
        else if (file === undefined) await io.out.write(`password: ${password}\n`)
        const warning = await setPassword(client, name, password, verb === 'create')
        const change = { action: 'disconnect', subject: userPrincipal(name) } as const
        if (flags.disconnect) await io.err.write(await changeAccess(client, change))
        else if (exists) await io.err.write(warning + STILL_CONNECTED)
        else if ((await revocationsOf(client)).revoked.has(change.subject)) await io.err.write(HEIR)
      })
      await printStatus(io, false, `${verb}d user ${name}`)
    })
}

/**
 * A request may name a user only once. The default mechanism changes last. Returns a line of
 * warning if a broker may still accept the old password.
 */
async function setPassword(
  client: Client,
  name: string,
  password: string,
  isNew: boolean,
): Promise<string> {
  let warning = ''
  for (const [at, mechanism] of SCRAM_MECHANISMS.toReversed().entries()) {
    const condition = isNew && at === 0 ? UserCondition.ABSENT : UserCondition.PRESENT
    const salting = { salt: randomBytes(SALT_BYTES), iterations: ITERATIONS_MIN }
    const saltedPassword = await saltPassword(createHashing(), mechanism, password, salting)
    const upsertions = [{ name, mechanism: mechanism.code, saltedPassword, ...salting }]
    await retrying(client.stopped, async () => {
      const body = { upsertions, condition }
      const { results, ...reach } = await client.callAny(alterUserScramCredentials, body)
      for (const { errorCode, errorMessage } of results) {
        check(errorCode, `Cannot set the ${mechanism.name} password of ${name}`, errorMessage)
      }
      warning = reachWarning(reach) || warning
    })
  }
  return warning
}

async function mechanismsOf(client: Client, name: string): Promise<number[]> {
  const response = await client.callAny(describeUserScramCredentials, { users: [{ name }] })
  for (const { errorCode, errorMessage } of [response, ...response.results]) {
    if (errorCode === ErrorCode.RESOURCE_NOT_FOUND) return []
    check(errorCode, `Cannot look up user ${name}`, errorMessage)
  }
  return response.results.flatMap((user) => user.credentialInfos.map((info) => info.mechanism))
}

const mechanismName = (code: number): string => scramMechanism(code)?.name ?? 'unknown'

const noSuchUser = (name: string, more = ''): OperatingError =>
  new OperatingError('absent', `There is no user ${name}; see 'stratalog user list'${more}`)

function listCommand(io: Io): Command {
  return withListing(new Command('list'))
    .description('list the users that have a password')
    .action(async (flags: ListingFlags) => {
      const response = await withClient(flags, io, (client) =>
        client.callAny(describeUserScramCredentials, { users: null }),
      )
      check(response.errorCode, 'Cannot list users', response.errorMessage)
      const rows = response.results.map(({ user, credentialInfos }) => ({
        user,
        mechanisms: credentialInfos.map((info) => mechanismName(info.mechanism)).sort(),
      }))
      rows.sort((a, b) => a.user.localeCompare(b.user))
      await printRows(io, rows, { json: flags.json === true, empty: 'there are no users' })
    })
}

function deleteCommand(io: Io): Command {
  return withBootstrap(new Command('delete'))
    .description('delete and revoke a user that has a password; ACLs and roles remain')
    .argument('<name>')
    .option('--password-only', "leave the user's certificates, provider and API keys in force")
    .action(async (name: string, flags: ClientFlags & { readonly passwordOnly?: true }) => {
      const keepsAccess = flags.passwordOnly === true
      const target = await resolveTarget(flags)
      const login = await target.security.login?.()
      if (login !== undefined && 'user' in login && login.user === name) {
        throw new UsageError(`Deleting ${name} would lock you out; log in as another administrator`)
      }
      await withClient(target, io, async (client) => {
        const mechanisms = await mechanismsOf(client, name)
        if (mechanisms.length === 0) throw noSuchUser(name, WITHOUT_PASSWORD)
        let warning = ''
        // The broker keeps the last credential of the last super user. Make that the default one.
        for (const mechanism of mechanisms.sort((a, b) => b - a)) {
          const deletions = [{ name, mechanism }]
          const credential = `the ${mechanismName(mechanism)} password of ${name}`
          const { results, ...reach } = await client.callAny(alterUserScramCredentials, {
            deletions,
            keepsAccess,
          })
          for (const one of results) check(one.errorCode, `Cannot delete ${name}`, one.errorMessage)
          await printStatus(io, false, `deleted ${credential}`)
          warning = reachWarning(reach)
        }
        await io.err.write(keepsAccess ? warning : await confirmRevoked(client, name))
      })
    })
}

/** The deletion has revoked the user, unless a broker is old or isolated. Returns that warning. */
const confirmRevoked = (client: Client, name: string): Promise<string> =>
  changeAccess(client, { action: 'disconnect', subject: userPrincipal(name) }).catch(
    (error: unknown) =>
      `warning: connections, tokens and certificates may go on. ${asError(error).message}\n`,
  )
