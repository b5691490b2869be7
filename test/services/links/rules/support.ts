// Backups, ACLs and the way home, for the tests of the rules.
import {
  Operation,
  PatternType,
  Permission,
  ResourceType,
} from '../../../../src/security/acl/acl.ts'
import type { Acl } from '../../../../src/security/acl/acl.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { brokerOf, end, reverse } from '../regions.ts'

export const GUARDED = {
  brokers: 1,
  settings: { 'authorizer.class.name': 'StandardAuthorizer', 'super.users': 'User:ANONYMOUS' },
}

/** The audit log is a topic of each cluster's own. */
export const AUDITED = { ...GUARDED, settings: { ...GUARDED.settings, 'audit.log.enable': 'true' } }

/** The link's user is no super user here, and may use whatever has no ACL. */
export const OPEN = {
  brokers: 1,
  settings: {
    'authorizer.class.name': 'StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  },
}

export const imageOf = (cluster: SimCluster) => brokerOf(cluster).member.image()

/** Copies the disk of a single broker, and returns the function that starts it from that copy. */
export function backUp(cluster: SimCluster): () => Promise<void> {
  const machine = cluster.machine(1)
  const copy = machine.disk.copy()
  return () => {
    machine.wipe()
    machine.disk = copy
    return machine.start()
  }
}

/** Parses `alice:orders`. A final `-` makes the name a prefix, and a first `!` denies. */
export function aclOf(text: string): Acl {
  const [user, resourceName = ''] = text.replace('!', '').split(':')
  return {
    host: '*',
    operation: Operation.READ,
    permission: Permission[text.startsWith('!') ? 'DENY' : 'ALLOW'],
    resourceType: ResourceType.TOPIC,
    resourceName,
    patternType: PatternType[resourceName.endsWith('-') ? 'PREFIXED' : 'LITERAL'],
    principal: `User:${user}`,
  }
}

export const grant = (cluster: SimCluster, ...acls: string[]): Promise<unknown> =>
  brokerOf(cluster).member.controller.createAcls(acls.map(aclOf))
export const revoke = (cluster: SimCluster, acl: string): Promise<unknown> =>
  brokerOf(cluster).member.controller.deleteAcls([aclOf(acl)])
export const aclsOf = (cluster: SimCluster): string[] =>
  Array.from(
    imageOf(cluster).security.acls.values(),
    ({ permission, principal, resourceName }) =>
      `${permission === Permission.DENY ? '!' : ''}${principal.substring(5)}:${resourceName}`,
  ).sort()

/** Kafka's rule: some ACL allows it, and none denies it. */
export function mayRead(
  cluster: SimCluster,
  user: string,
  name: string,
  type: number = ResourceType.TOPIC,
) {
  const matching = [...imageOf(cluster).security.acls.values()].filter(
    (acl) =>
      acl.resourceType === type &&
      [`User:${user}`, 'User:*'].includes(acl.principal) &&
      (acl.patternType === PatternType.PREFIXED
        ? name.startsWith(acl.resourceName)
        : [name, '*'].includes(acl.resourceName)),
  )
  return matching.length > 0 && matching.every((acl) => acl.permission === Permission.ALLOW)
}

/** From a west that has taken over, through the east, back to the first direction. */
export async function goHome(
  east: SimCluster,
  west: SimCluster,
  away = async (): Promise<void> => {},
) {
  const { cutover } = await reverse(east, west)
  await away()
  await end(east, 'promote')
  await reverse(west, east)
  await west.sleep(6000)
  return cutover?.warnings ?? []
}
