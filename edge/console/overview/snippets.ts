// The lines with which common clients connect to this cluster.
import type { BrokerListener } from '../../../src/ports/admin/cluster.ts'
import { clientSettings } from '../../../src/security/client-settings.ts'

const BOOTSTRAP_MAX = 3

/** The lines for each client, by its name. `http` is the console's own URL. */
export function snippetsOf(
  listeners: readonly BrokerListener[],
  http: string,
  hasLogin: boolean,
): Record<string, string> {
  const protocol = listeners[0]?.protocol
  const bootstrap = listeners
    .filter((listener) => listener.protocol === protocol)
    .slice(0, BOOTSTRAP_MAX)
    .map(({ address }) => address)
  const login = hasLogin ? ' -u USER' : ''
  const curl = [
    `curl${login} ${http}v1/topics/hello/records --json '{"value": "Hello"}'`,
    `curl${login} -N '${http}v1/topics/hello/tail?from=start'`,
  ]
  const all = { ...(bootstrap.length > 0 && kafkaLines(bootstrap, protocol)), curl }
  return Object.fromEntries(Object.entries(all).map(([name, lines]) => [name, lines.join('\n')]))
}

function kafkaLines(bootstrap: string[], protocol?: string | null): Record<string, string[]> {
  const ca = 'ca.crt'
  if (protocol === 'SASL_SSL') return clientSettings({ bootstrap, ca, user: 'USER' })
  if (protocol === 'SSL') return clientSettings({ bootstrap, ca, pem: 'client.pem' })
  const servers = bootstrap.join(',')
  const properties = [`bootstrap.servers=${servers}`]
  if (protocol !== 'PLAINTEXT') {
    return { Properties: [...properties, `security.protocol=${protocol ?? ''}`] }
  }
  const [first] = bootstrap
  const quoted = bootstrap.map((address) => JSON.stringify(address)).join(', ')
  return {
    kcat: [`echo Hello | kcat -b ${first} -t hello -P`, `kcat -b ${first} -t hello -C -e`],
    Java: properties,
    librdkafka: properties,
    KafkaJS: [`const kafka = new Kafka({ brokers: [${quoted}] })`],
    'franz-go': [`client, err := kgo.NewClient(kgo.SeedBrokers(${quoted}))`],
  }
}
