// Finds the ignored Kafka settings whose absence changes the meaning of the remaining ones. The
// worst case is a file that describes one node of several: each node would found a cluster of its
// own, and clients would write to unrelated logs. A broker refuses that only with a new data
// directory, because an existing cluster must keep starting.
import { isLoopback } from '../../peer/internal-listener.ts'
import { namesCluster, type BrokerSettings } from '../broker-values.ts'
import { listItems } from '../setting.ts'

/** The settings as they were written, including the ignored ones. */
export type Written = ReadonlyMap<string, { readonly value: string }>

const DEFAULT_BUILDER =
  'org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder'
const ANY_PEERS = 'give every broker the same cluster.peers (--peer), or cluster.join (--join)'
const REPLICA_COUNTS = [
  'default.replication.factor',
  'offsets.topic.replication.factor',
  'transaction.state.log.replication.factor',
  'min.insync.replicas',
]

const textOf = (written: Written, name: string): string => written.get(name)?.value.trim() ?? ''
const portOf = (address: string): string => address.slice(address.lastIndexOf(':'))
const hostOf = (address: string): string =>
  address.replace(/^.*:\/\/|:\d+$/g, '').replaceAll(/[[\]]/g, '')

/** Returns this node's controller listeners, as bound and as advertised. */
function ownControllers(written: Written): string[] {
  const names = listItems(textOf(written, 'controller.listener.names').toUpperCase())
  return ['listeners', 'advertised.listeners']
    .flatMap((setting) => listItems(textOf(written, setting)))
    .filter((item) => names.includes(item.slice(0, item.indexOf(':')).toUpperCase()))
}

/** Returns why the settings belong to a cluster of several nodes, and the remedy. */
function otherNodes(written: Written, nodeId: number): string | null {
  const list = (name: string): readonly string[] => listItems(textOf(written, name))
  const roles = list('process.roles')
  if (roles.join() === 'controller') {
    return (
      'Setting process.roles describes a dedicated controller, but every node stores records ' +
      `here: start only the brokers, and ${ANY_PEERS}`
    )
  }
  const voters = list('controller.quorum.voters')
  const isOwn = (voter: string): boolean => Number.parseInt(voter) === nodeId
  if (!voters.every(isOwn)) {
    const remedy =
      voters.some(isOwn) && roles.join() !== 'broker'
        ? `set cluster.peers=${voters.join()} (--peer) on each of them`
        : ANY_PEERS
    return `Setting controller.quorum.voters names other nodes, but does not join them: ${remedy}`
  }
  const servers = list('controller.quorum.bootstrap.servers')
  const ports = ownControllers(written).map(portOf)
  const isForeign = (server: string): boolean =>
    roles.join() === 'broker' || (ports.length > 0 && !ports.includes(portOf(server)))
  if (servers.length > 1 || servers.some(isForeign)) {
    return (
      'Setting controller.quorum.bootstrap.servers names other nodes, but does not join them: ' +
      ANY_PEERS
    )
  }
  const count = REPLICA_COUNTS.find((name) => Number(textOf(written, name)) > 1)
  if (count === undefined || sharedCoordinator(written) === null) return null
  return (
    `Setting ${count} needs several brokers, but ${sharedCoordinator(written)} does not join ` +
    `them: ${ANY_PEERS}`
  )
}

/** Returns the setting that names a service through which other nodes may have joined. */
function sharedCoordinator(written: Written): string | null {
  if (textOf(written, 'zookeeper.connect') !== '') return 'zookeeper.connect'
  const setting = 'controller.quorum.bootstrap.servers'
  const isRemote = (server: string): boolean => !isLoopback(hostOf(server))
  return listItems(textOf(written, setting)).some(isRemote) ? setting : null
}

/** Returns why the broker must not found a cluster of its own, or null. */
export function foundingFault(written: Written, values: BrokerSettings): string | null {
  // An empty cluster.peers states that the broker is meant to be alone.
  if (namesCluster(values) || written.has('cluster.peers')) return null
  const reason = otherNodes(written, values.nodeId)
  return reason && `${reason}. For a cluster of this broker alone, add --set cluster.peers=`
}

/** Returns advice for an ignored setting whose usual reason would hide a consequence, or null. */
export function consequenceOf(
  name: string,
  written: Written,
  values: BrokerSettings,
): string | null {
  const value = textOf(written, name)
  if (value === '') return null
  if (name === sharedCoordinator(written) && !namesCluster(values)) {
    return `this broker forms a cluster of its own; if there are others, ${ANY_PEERS}`
  }
  if (name.endsWith('principal.builder.class') && value !== DEFAULT_BUILDER) {
    return (
      'a principal is the SASL user or the certificate subject, so check super.users, the ACLs ' +
      'and ssl.principal.mapping.rules'
    )
  }
  if (name.endsWith('sasl.server.callback.handler.class')) {
    return (
      'its checks do not run; passwords are those of "stratalog user list", and tokens ' +
      'follow sasl.oauthbearer.*'
    )
  }
  if (name === 'remote.log.storage.manager.class.name' && values.storeUrl === null) {
    return 'tiered topics are archived inside data.dir until store.url names their bucket'
  }
  if (name.endsWith('.policy.class.name')) return 'its policy is not enforced; use ACLs'
  return null
}
