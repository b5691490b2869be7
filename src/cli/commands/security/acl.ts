// `acl create | grant | list | delete` manage access control entries through Kafka's admin APIs.
// Each command prints the ACLs that it affected, also if others in the same request failed.
import { Command } from 'commander'
import { ErrorCode } from '../../../base/error-codes.ts'
import { UsageError } from '../../../base/errors.ts'
import {
  aclKey,
  Operation,
  PatternType,
  Permission,
  ResourceType,
  SUBJECT_PREFIX,
  WILDCARD,
  wireFilter,
  HOLD_PREFIX,
  PUSH_PREFIX,
} from '../../../security/acl/acl.ts'
import type { Acl, AclFilter } from '../../../security/acl/acl.ts'
import { aclText, nameOf } from '../../../security/acl/names.ts'
import { reachWarning } from '../../../manage/client/admin/access.ts'
import type { Client } from '../../../manage/client/client.ts'
import { check } from '../../../manage/client/retry.ts'
import { createAcls, deleteAcls, describeAcls } from '../../../manage/client/security-apis.ts'
import { CheckFailedError } from '../../io.ts'
import type { Io } from '../../io.ts'
import { printRows } from '../../output.ts'
import { collect, withClient, withListing } from '../common.ts'
import type { ListingFlags } from '../common.ts'
import { aclsOf, filtersOf, withPrincipals, withResources } from './acl-flags.ts'
import type { AclFlags } from './acl-flags.ts'

interface Flags extends AclFlags, ListingFlags {
  readonly dryRun?: true
  readonly force?: true
}

/** The `acl` command with its subcommands. */
export function aclCommand(io: Io): Command {
  const command = (name: string): Command =>
    withListing(withResources(withPrincipals(new Command(name))))
  const filtering = (name: string): Command =>
    command(name).option('--principal <name>', 'match both allow and deny entries', collect, [])
  return new Command('acl')
    .description('create, list and delete access control entries')
    .addCommand(
      command('create')
        .description('create an ACL for each combination of the flags, which can be repeated')
        .action((flags: Flags) => create(io, flags)),
    )
    .addCommand(
      withListing(withResources(new Command('grant')))
        .description('short for create --allow-principal')
        .argument('<principal...>')
        .action((allowPrincipal: string[], flags: Flags) =>
          create(io, { ...flags, allowPrincipal }),
        ),
    )
    .addCommand(
      filtering('list')
        .description('list the ACLs that match the flags')
        .action((flags: Flags) => list(io, flags, filtersOf(flags, 'any'))),
    )
    .addCommand(
      filtering('delete')
        .description('delete the ACLs that match the flags; exits with 3 if there are none')
        .option('--dry-run', 'list them without deleting')
        .option('--force', 'allow a filter without a principal or without a resource')
        .action((flags: Flags) => remove(io, flags)),
    )
}

async function create(io: Io, flags: Flags): Promise<void> {
  const acls = aclsOf(flags)
  await withClient(flags, io, async (client) => {
    const missing = await missingTopics(client, acls)
    const creations = acls.map((acl) => ({
      ...acl,
      resourcePatternType: acl.patternType,
      permissionType: acl.permission,
    }))
    const { results, ...reach } = await client.callAny(createAcls, { creations })
    const created = acls.filter((_, at) => results[at]?.errorCode === ErrorCode.NONE)
    if (created.length > 0) await printAcls(io, flags, created)
    await io.err.write(reachWarning(reach))
    for (const [at, acl] of acls.entries()) {
      const { errorCode = ErrorCode.UNKNOWN_SERVER_ERROR, errorMessage } = results[at] ?? {}
      check(errorCode, `Cannot create '${aclText(acl)}'`, errorMessage)
    }
    for (const name of missing) {
      await io.err.write(`note: there is no topic ${name}; the ACL applies once it is created\n`)
    }
  })
}

async function missingTopics(client: Client, acls: readonly Acl[]): Promise<string[]> {
  const names = acls
    .filter((acl) => acl.resourceType === ResourceType.TOPIC && acl.resourceName !== WILDCARD)
    .filter(
      (acl) =>
        ![SUBJECT_PREFIX, HOLD_PREFIX, PUSH_PREFIX].some((one) => acl.resourceName.startsWith(one)),
    )
    .flatMap((acl) => (acl.patternType === PatternType.LITERAL ? [acl.resourceName] : []))
  const { topics } = await client.metadata([...new Set(names)])
  return topics
    .filter(({ errorCode }) => errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    .map(({ name }) => name ?? '')
}

async function list(io: Io, flags: Flags, filters: readonly AclFilter[]): Promise<void> {
  const found: Acl[] = []
  await withClient(flags, io, async (client) => {
    for (const filter of filters) {
      const response = await client.callAny(describeAcls, wireFilter(filter))
      check(response.errorCode, 'Cannot list ACLs', response.errorMessage)
      for (const { acls, ...resource } of response.resources) {
        for (const acl of acls) found.push({ ...resource, ...acl, permission: acl.permissionType })
      }
    }
  })
  await printAcls(io, flags, found)
}

async function remove(io: Io, flags: Flags): Promise<void> {
  const filters = filtersOf(flags, 'literal')
  if (flags.dryRun) return list(io, flags, filters)
  if (!flags.force && filters.some((one) => one.principal === null || one.resourceName === null)) {
    throw new UsageError('Name a principal and a resource, or check with --dry-run and add --force')
  }
  const { filterResults, ...reach } = await withClient(flags, io, (client) =>
    client.callAny(deleteAcls, { filters: filters.map(wireFilter) }),
  )
  const matches = filterResults.flatMap(({ matchingAcls }) => matchingAcls)
  const deleted = matches
    .filter(({ errorCode }) => errorCode === ErrorCode.NONE)
    .map((acl) => ({ ...acl, permission: acl.permissionType }))
  if (deleted.length > 0) await printAcls(io, flags, deleted)
  await io.err.write(reachWarning(reach))
  for (const { errorCode, errorMessage } of [...filterResults, ...matches]) {
    check(errorCode, 'Cannot delete ACLs', errorMessage)
  }
  if (deleted.length === 0) {
    throw new CheckFailedError("No ACL matches; compare name and pattern with 'stratalog acl list'")
  }
}

function printAcls(io: Io, flags: Flags, acls: readonly Acl[]): Promise<void> {
  const rows = [...new Map(acls.map((acl) => [aclKey(acl), acl]))]
    .sort(
      ([aKey, a], [bKey, b]) => a.principal.localeCompare(b.principal) || aKey.localeCompare(bKey),
    )
    .map(([, acl]) => ({
      principal: acl.principal,
      permission: nameOf(Permission, acl.permission),
      operation: nameOf(Operation, acl.operation),
      resource: nameOf(ResourceType, acl.resourceType),
      name: acl.resourceName,
      pattern: nameOf(PatternType, acl.patternType),
      host: acl.host,
    }))
  return printRows(io, rows, { json: flags.json === true, empty: 'no ACL matches' })
}
