// Admin is the one way to inspect and change a cluster for a client. It acts for one principal in
// one request. Each operation checks the principal's rights, validates its input, calls the
// controller or this broker's coordinator, and audits its changes. Callers only translate.
//
// An operation on several resources returns one outcome for each. An operation that is refused or
// fails as a whole throws a KafkaError.
import type { Rights } from '../../security/acl/guard.ts'
import { NO_AUDIT } from '../../security/audit/audit-event.ts'
import { anonymousIdentity } from '../../security/identity.ts'
import { AnyGroupAdmin } from '../../services/groups/broker/admin/coordinated.ts'
import { GroupAdmin } from '../../services/groups/broker/admin/groups.ts'
import { QueueGroupAdmin } from '../../services/queues/broker/admin.ts'
import { TransactionAdmin } from '../../services/transactions/broker/admin/coordinated.ts'
import { AclAdmin } from './acls.ts'
import { remembering, type AdminDeps } from './actor.ts'
import { ClusterAdmin } from './cluster.ts'
import { PartitionAdmin } from './partitions.ts'
import { QuotaAdmin } from './quotas.ts'
import { SettingAdmin } from './settings.ts'
import { TokenAdmin } from './tokens.ts'
import { TopicAdmin } from './topics.ts'
import { UserAdmin } from './users.ts'

/** The operations of one principal, by subject. */
export interface Admin {
  readonly topics: TopicAdmin
  readonly partitions: PartitionAdmin
  readonly settings: SettingAdmin
  readonly groups: GroupAdmin
  readonly queueGroups: QueueGroupAdmin
  readonly anyGroups: AnyGroupAdmin
  readonly transactions: TransactionAdmin
  readonly users: UserAdmin
  readonly tokens: TokenAdmin
  readonly acls: AclAdmin
  readonly quotas: QuotaAdmin
  readonly cluster: ClusterAdmin
}

/** Returns the Admin of one request. `rights` names the principal and the audited action. */
export function adminFor(deps: AdminDeps, rights: Rights): Admin {
  const access = remembering(rights)
  const actor = { ...deps, access, controller: deps.controllerFor(access) }
  return {
    topics: new TopicAdmin(actor),
    partitions: new PartitionAdmin(actor),
    settings: new SettingAdmin(actor),
    groups: new GroupAdmin(actor),
    queueGroups: new QueueGroupAdmin(actor),
    anyGroups: new AnyGroupAdmin(actor),
    transactions: new TransactionAdmin(actor),
    users: new UserAdmin(actor),
    tokens: new TokenAdmin(actor),
    acls: new AclAdmin(actor),
    quotas: new QuotaAdmin(actor),
    cluster: new ClusterAdmin(actor),
  }
}

const ALL_RIGHTS: Rights = {
  identity: anonymousIdentity({ host: '', listener: '' }),
  action: '',
  isEnabled: false,
  allows: () => true,
  check: () => true,
  denial: () => null,
  record: () => undefined,
}

/**
 * Returns the topic operations behind the Upstream port. They check and audit nothing. The gateway
 * has done both before it calls the port, because it also runs outside of brokers.
 */
export const upstreamAdmin = (
  deps: Pick<AdminDeps, 'controller' | 'image' | 'settings' | 'telemetry'>,
): TopicAdmin => new TopicAdmin({ ...deps, audit: NO_AUDIT, access: ALL_RIGHTS })
