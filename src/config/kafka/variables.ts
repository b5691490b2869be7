// Reads the variables with which the images of Apache Kafka and Confluent (`KAFKA_NUM_PARTITIONS`)
// and of Bitnami (`KAFKA_CFG_NUM_PARTITIONS`) configure a broker. Applications use the same prefix
// for their clients, so the variables apply only on request. Otherwise they cause a warning.
// Messages never quote a value.
import { brokerSetting } from '../broker-settings.ts'
import { RENAMED } from './from-kafka.ts'
import { ignoredReason } from './names.ts'
import { isProviderSetting } from './providers.ts'

/** The setting that applies the variables. */
export const KAFKA_VARIABLES = 'kafka.environment.enable'

/** Matches the variables that Kubernetes injects for a service, after their prefix. */
export const KUBERNETES: RegExp =
  /(^|_)(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP)(_\w+)?)?)$/

/** Variables of the JVM and the start scripts. */
const JVM = /^KAFKA_(\w*OPTS|VERSION|HOME|\w*LOG4J_\w+|JMX_\w+)$/

const USERS =
  'list the users in listener.name.NAME.plain.sasl.jaas.config, or use "stratalog user create NAME"'

const ALIASES: Readonly<Record<string, string>> = {
  CLUSTER_ID: 'cluster.id',
  KAFKA_KRAFT_CLUSTER_ID: 'cluster.id',
}

/** A variable that holds a setting. */
export interface KafkaVariable {
  readonly variable: string
  readonly name: string
  readonly value: string
}

/** One underscore stands for a dot, two for an underscore and three for a hyphen. */
function settingOf(variable: string): string {
  const name = variable
    .replace(/^KAFKA_(CFG_)?/, '')
    .toLowerCase()
    .replace(/_{1,3}/g, ({ length }) => '._-'.charAt(length - 1))
    .replace(/\.scram\.sha\.(\d+)\./, '.scram-sha-$1.')
  return variable.startsWith('KAFKA_CFG_')
    ? name.replace(/^(listener\.name\.sasl)\.(ssl|plaintext)\./, '$1_$2.')
    : name
}

const isKnown = (name: string): boolean =>
  brokerSetting(name) !== undefined ||
  RENAMED.includes(name) ||
  isProviderSetting(name) ||
  ignoredReason(name) !== null

/** Returns the variables to apply, and warnings about the others. */
export function kafkaVariables(
  environment: Readonly<Record<string, string | undefined>>,
  isEnabled: boolean,
): { readonly settings: readonly KafkaVariable[]; readonly warnings: readonly string[] } {
  const known: KafkaVariable[] = []
  const warnings: string[] = []
  for (const [variable, value] of Object.entries(environment)) {
    const isKafka = variable.startsWith('KAFKA_') || (isEnabled && variable === 'CLUSTER_ID')
    if (value === undefined || !isKafka) continue
    const name = ALIASES[variable] ?? settingOf(variable)
    if (isKnown(name)) known.push({ variable, name, value })
    else if (variable === 'KAFKA_CLIENT_USERS') {
      warnings.push(`Variable ${variable} creates no users: ${USERS}`)
    } else if (value.includes('java.security.auth.login.config')) {
      warnings.push(`The JAAS file in ${variable} is not read: ${USERS}`)
    } else if (JVM.test(variable) || KUBERNETES.test(variable)) continue
    else if (isEnabled || variable.startsWith('KAFKA_CFG_')) {
      warnings.push(`Variable ${variable} is ignored: it names no setting`)
    }
  }
  if (isEnabled || known.length === 0) return { settings: known, warnings }
  const ignored =
    `The broker ignores ${known.map(({ variable }) => variable).join(', ')}: set ` +
    `${KAFKA_VARIABLES}=true to apply such variables, or use the prefix STRATALOG_`
  return { settings: [], warnings: [ignored, ...warnings] }
}
