// `role assign | unassign | list` manage the members of roles. A role needs no creation: it is the
// principal `Role:NAME`, and the `acl` commands manage its rights.
import { Command } from 'commander'
import { ROLE_PREFIX } from '../../../security/acl/acl.ts'
import { reachWarning } from '../../../manage/client/admin/access.ts'
import type { Client } from '../../../manage/client/client.ts'
import { check } from '../../../manage/client/retry.ts'
import { alterRoles, describeRoles } from '../../../manage/client/security-apis.ts'
import { CheckFailedError } from '../../io.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus } from '../../output.ts'
import { withBootstrap, withClient, withListing } from '../common.ts'
import type { ClientFlags, ListingFlags } from '../common.ts'
import { principal } from './principal.ts'

/** The `role` command with its subcommands. */
export function roleCommand(io: Io): Command {
  return new Command('role')
    .description('assign users to roles; an ACL for the principal Role:NAME gives a role rights')
    .addCommand(changeCommand(io, 'assign').description('add users to a role'))
    .addCommand(changeCommand(io, 'unassign').description('remove users from a role'))
    .addCommand(listCommand(io))
}

function changeCommand(io: Io, verb: 'assign' | 'unassign'): Command {
  const isMember = verb === 'assign'
  return withBootstrap(new Command(verb))
    .argument('<role>')
    .requiredOption('--principal <name...>', 'alice or User:alice')
    .action(async (name: string, flags: ClientFlags & { readonly principal: string[] }) => {
      const role = name.startsWith(ROLE_PREFIX) ? name.slice(ROLE_PREFIX.length) : name
      const users = flags.principal.map(principal)
      await withClient(flags, io, async (client) => {
        // A misspelled name must not look like a successful revocation.
        const members = isMember ? users : ((await membersByRole(client)).get(role) ?? [])
        const stranger = users.find((user) => !members.includes(user))
        if (stranger !== undefined) {
          throw new CheckFailedError(`${stranger} is not in role ${role}; nothing was changed`)
        }
        for (const user of users) {
          const changes = [{ role, principal: user, isMember }]
          const { results, ...reach } = await client.callAny(alterRoles, { changes })
          const change = `${user} ${isMember ? 'to' : 'from'} role ${role}`
          for (const one of results)
            check(one.errorCode, `Cannot ${verb} ${change}`, one.errorMessage)
          await printStatus(io, false, `${verb}ed ${change}`)
          await io.err.write(reachWarning(reach))
        }
      })
    })
}

async function membersByRole(client: Client): Promise<ReadonlyMap<string, string[]>> {
  const { errorCode, errorMessage, members } = await client.callAny(describeRoles, {})
  check(errorCode, 'Cannot list roles', errorMessage)
  const groups = [...Map.groupBy(members, ({ role }) => role)]
  return new Map(groups.map(([role, group]) => [role, group.map((one) => one.principal).sort()]))
}

function listCommand(io: Io): Command {
  return withListing(new Command('list'))
    .description('list roles and their members')
    .action(async (flags: ListingFlags) => {
      const roles = await withClient(flags, io, membersByRole)
      const rows = [...roles].map(([role, members]) => ({ role, members }))
      rows.sort((a, b) => a.role.localeCompare(b.role))
      await printRows(io, rows, { json: flags.json === true, empty: 'no role has members' })
    })
}
