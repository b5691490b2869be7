// Expands the flags of the `acl` commands into ACLs or filters: every combination of principal,
// host, resource and operation. The flags have the names that kafka-acls and rpk use.
import type { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import {
  CLUSTER_NAME,
  Operation,
  PatternType,
  Permission,
  ResourceType,
  SUBJECT_PREFIX,
  WILDCARD,
} from '../../../security/acl/acl.ts'
import type { Acl, AclFilter } from '../../../security/acl/acl.ts'
import { codeOf, nameOf } from '../../../security/acl/names.ts'
import type { Codes } from '../../../security/acl/names.ts'
import { whyUnmatchable } from '../../../security/acl/validation.ts'
import { collect } from '../common.ts'
import { anyPrincipal } from './principal.ts'

/** The flags that describe or select ACLs. */
export interface AclFlags {
  readonly principal?: readonly string[]
  readonly allowPrincipal?: readonly string[]
  readonly denyPrincipal?: readonly string[]
  readonly host: readonly string[]
  readonly topic: readonly string[]
  readonly subject?: readonly string[]
  readonly group: readonly string[]
  readonly transactionalId: readonly string[]
  readonly delegationToken: readonly string[]
  readonly userPrincipal: readonly string[]
  readonly cluster?: true
  readonly resourcePatternType?: string
  readonly operation: readonly string[]
  readonly producer?: true
  readonly consumer?: true
}

type Bundle = Readonly<Record<number, readonly number[]>>

const PRODUCER: Bundle = {
  [ResourceType.TOPIC]: [Operation.WRITE, Operation.DESCRIBE, Operation.CREATE],
  [ResourceType.TRANSACTIONAL_ID]: [Operation.WRITE, Operation.DESCRIBE],
}
const CONSUMER: Bundle = {
  [ResourceType.TOPIC]: [Operation.READ, Operation.DESCRIBE],
  [ResourceType.GROUP]: [Operation.READ],
}

/** Adds the flags for principals. */
export const withPrincipals = (command: Command): Command =>
  command
    .option('--allow-principal <name>', "alice, User:alice, Role:readers or '*'", collect, [])
    .option('--deny-principal <name>', 'the same for a denial, which always wins', collect, [])

/** Adds the flags for resources, operations and hosts. */
export const withResources = (command: Command): Command =>
  command
    .option('--topic <name>', "a topic, or '*' for all", collect, [])
    .option('--subject <name>', 'a subject of the schema registry', collect, [])
    .option('--group <name>', 'a consumer group', collect, [])
    .option('--cluster', 'the cluster')
    .option('--transactional-id <id>', 'a transactional id', collect, [])
    .option('--delegation-token <id>', 'a delegation token', collect, [])
    .option('--user-principal <name>', 'the owner of delegation tokens', collect, [])
    .option('--resource-pattern-type <type>', 'literal or prefixed; in a filter also any or match')
    .option('--operation <name,...>', 'read, write, create, describe, all and others', collect, [])
    .option('--producer', 'write, describe and create on the topics')
    .option('--consumer', 'read and describe on the topics, read on the groups')
    .option('--host <ip>', 'client address (default: all)', collect, [])

/** Returns the filters that the flags describe. An omitted flag matches everything. */
export function filtersOf(flags: AclFlags, defaultPattern: 'literal' | 'any'): AclFilter[] {
  const subjects = orElse<Pick<AclFilter, 'principal' | 'permission'>>(
    (
      [
        [flags.principal, Permission.ANY],
        [flags.allowPrincipal, Permission.ALLOW],
        [flags.denyPrincipal, Permission.DENY],
      ] as const
    ).flatMap(([names = [], permission]) =>
      names.map((name) => ({ principal: anyPrincipal(name), permission })),
    ),
    { principal: null, permission: Permission.ANY },
  )
  const hosts = orElse<string | null>(flags.host, null)
  return resourcesOf(flags).flatMap((resource) => {
    const pattern =
      flags.resourcePatternType ?? (resource.resourceName === null ? 'any' : defaultPattern)
    const patternType = code(PatternType, pattern, '--resource-pattern-type')
    return operationsOf(flags, resource.resourceType).flatMap((operation) =>
      subjects.flatMap((subject) =>
        hosts.map((host) => ({ ...resource, ...subject, patternType, operation, host })),
      ),
    )
  })
}

/** Returns the ACLs that the flags describe. Throws UsageError if a part is missing. */
export function aclsOf(flags: AclFlags): Acl[] {
  if (flags.consumer && (flags.topic.length === 0 || flags.group.length === 0)) {
    throw new UsageError(
      '--consumer requires --topic and --group; without a group, use --operation read',
    )
  }
  return filtersOf(flags, 'literal').map(({ principal: name, resourceName, host, ...codes }) => {
    if (name === null) throw new UsageError('An ACL needs --allow-principal or --deny-principal')
    if (resourceName === null)
      throw new UsageError('An ACL needs a resource, such as --topic, --group or --cluster')
    if (codes.operation === Operation.ANY)
      throw new UsageError('An ACL needs --operation, --producer or --consumer')
    if (codes.patternType !== PatternType.LITERAL && codes.patternType !== PatternType.PREFIXED) {
      throw new UsageError('The --resource-pattern-type of a new ACL is literal or prefixed')
    }
    if (codes.resourceType === ResourceType.TOPIC && resourceName.includes(',')) {
      throw new UsageError('--topic takes one name; repeat the flag for several')
    }
    const acl = { ...codes, principal: name, resourceName, host: host ?? WILDCARD }
    const problem = whyUnmatchable(acl)
    if (problem !== null) throw new UsageError(problem)
    return acl
  })
}

type Resource = Pick<AclFilter, 'resourceType' | 'resourceName'>

function resourcesOf(flags: AclFlags): readonly Resource[] {
  const named = (resourceType: number, names: readonly string[]): Resource[] =>
    names.map((resourceName) => ({ resourceType, resourceName }))
  const owners = flags.userPrincipal.map((name) => (name === WILDCARD ? name : anyPrincipal(name)))
  const subjects = (flags.subject ?? []).map((name) => SUBJECT_PREFIX + name)
  const resources = [
    ...named(ResourceType.TOPIC, flags.topic),
    ...named(ResourceType.TOPIC, subjects),
    ...named(ResourceType.GROUP, flags.group),
    ...named(ResourceType.CLUSTER, flags.cluster ? [CLUSTER_NAME] : []),
    ...named(ResourceType.TRANSACTIONAL_ID, flags.transactionalId),
    ...named(ResourceType.DELEGATION_TOKEN, flags.delegationToken),
    ...named(ResourceType.USER, owners),
  ]
  return orElse(resources, { resourceType: ResourceType.ANY, resourceName: null })
}

function operationsOf(flags: AclFlags, resourceType: number): readonly number[] {
  const bundles = [...(flags.producer ? [PRODUCER] : []), ...(flags.consumer ? [CONSUMER] : [])]
  const names = flags.operation.flatMap((list) => list.split(','))
  const operations = new Set([
    ...names.map((name) => code(Operation, name, '--operation')),
    ...bundles.flatMap((bundle) => bundle[resourceType] ?? []),
  ])
  if (bundles.length > 0 && operations.size === 0) {
    throw new UsageError(
      '--producer applies to --topic and --transactional-id, --consumer to --topic and --group',
    )
  }
  return orElse([...operations], Operation.ANY)
}

function code(codes: Codes, text: string, flag: string): number {
  const found = codeOf(codes, text)
  if (found !== null) return found
  const names = Object.values(codes).map((value) => nameOf(codes, value))
  throw new UsageError(`${flag} takes ${names.join(', ')}; not '${text}'`)
}

const orElse = <Item>(items: readonly Item[], fallback: Item): readonly Item[] =>
  items.length > 0 ? items : [fallback]
