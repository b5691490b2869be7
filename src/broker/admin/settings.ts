// Describes and changes the settings of topics, brokers, loggers, groups and client metrics
// subscriptions. A broker describes only itself, because static settings are local. The empty
// broker name selects the cluster-wide dynamic settings.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ChangedConfigs, ConfigChange } from '../../cluster/decide/configs.ts'
import { ResourceType as ConfigType, SCOPES } from '../../cluster/decide/configs.ts'
import { automaticReplicas } from '../../cluster/decide/topics.ts'
import { deadJobsRefusal } from '../../cluster/decide/internal-topics.ts'
import { errorOutcome, OK, type ConfigEntry, type Outcome } from '../../cluster/decision.ts'
import { holdsOf } from '../../cluster/holds.ts'
import { NO_CONFIGS, type ClusterImage } from '../../cluster/image.ts'
import { scopedConfigs, scopedNames } from '../../cluster/scopes.ts'
import { validateTopicName } from '../../cluster/topic-name.ts'
import { writeRefusal } from '../../cluster/links/state.ts'
import { brokerSetting } from '../../config/broker-settings.ts'
import { newNoEffectWarnings } from '../../config/kafka/no-effect.ts'
import { groupSetting } from '../../config/resources/group-settings.ts'
import { subscriptionSetting } from '../../config/resources/subscriptions.ts'
import { SettingTypeCode } from '../../config/setting.ts'
import { ConfigSource, type ResolvedSetting } from '../../config/settings.ts'
import { topicSetting } from '../../config/topic-settings.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import { HOLD_STATUS } from '../../services/holds/ports/holds.ts'
import {
  deadLetterDenial,
  withoutUnseenCopy,
} from '../../services/queues/broker/dead-letter-rights.ts'
import { describedSetting, type DescribedSetting } from '../metadata/config-view.ts'
import { demand, record, refusal, resultsOf, splitByAccess, takeBy, type Actor } from './actor.ts'
import { brokerView, topicView } from './config-sources.ts'
import { alterLoggers, describeLoggers } from './loggers.ts'

/** A resource that has settings. Its type codes differ from those of ACLs. */
export type ConfigResource = Pick<ConfigChange, 'resourceType' | 'resourceName'>

const CONFIG_TYPES: readonly number[] = Object.values(ConfigType)

/** The ACL types of resources. All others belong to the cluster. */
const ACL_TYPES: ReadonlyMap<number, number> = new Map([
  [ConfigType.TOPIC, ResourceType.TOPIC],
  [ConfigType.GROUP, ResourceType.GROUP],
])

/** The names of resource types in the audit log. All others are brokers. */
const AUDITED_TYPES: ReadonlyMap<number, string> = new Map([
  [ConfigType.TOPIC, 'Topic'],
  [ConfigType.GROUP, 'Group'],
  [ConfigType.CLIENT_METRICS, 'ClientMetrics'],
  [ConfigType.BROKER_LOGGER, 'BrokerLogger'],
])

const isLogger = ({ resourceType }: ConfigResource): boolean =>
  resourceType === ConfigType.BROKER_LOGGER

/** Shows the value of a setting only if the change succeeded and the setting holds no secret. */
export const auditedSettings = (configs: readonly ConfigEntry[], code: number): object[] =>
  configs.map((config) => {
    const { name } = config
    const setting =
      topicSetting(name) ?? brokerSetting(name) ?? groupSetting(name) ?? subscriptionSetting(name)
    const isShown = code === ErrorCode.NONE && setting !== undefined && setting.type !== 'password'
    return isShown ? config : { ...config, value: '[hidden]' }
  })

/** Logs the first of a request's warnings. Kafka's responses have no room for one. */
export function logNoEffect({ telemetry }: Actor<'telemetry'>, warnings: readonly string[]): void {
  const [about] = warnings
  if (about !== undefined)
    telemetry.log('warn', 'stored setting has no effect', { about, count: warnings.length })
}

/** Returns the warnings for the values that a stored change has set. */
function noEffectOf({ resourceType, resourceName: name, ...change }: ConfigChange): string[] {
  if (!ACL_TYPES.has(resourceType)) return []
  const set = [...(change.replace ?? []), ...(change.steps ?? [])].filter(({ value }) => value)
  const kind = resourceType === ConfigType.TOPIC ? 'topic' : 'group'
  return newNoEffectWarnings(
    { kind, name },
    set.map((one) => one.name),
  )
}

/** The default replication factor depends on the size of the cluster. */
function withAutomaticDefault(row: ResolvedSetting, image: ClusterImage): ResolvedSetting {
  if (row.setting.name !== 'default.replication.factor' || row.source !== ConfigSource.DEFAULT)
    return row
  const value = String(automaticReplicas(image))
  return { ...row, value, layers: row.layers.map((layer) => ({ ...layer, value })) }
}

/** Reports a state as a read-only default, so tools that copy settings skip it. */
const stateRow = (name: string, value: string, documentation: string | null): DescribedSetting => ({
  name,
  value,
  readOnly: true,
  configSource: ConfigSource.DEFAULT,
  isSensitive: false,
  synonyms: [],
  configType: SettingTypeCode.string,
  documentation,
})

const resourceOf = ({ resourceType, resourceName }: ConfigResource): ConfigResource => ({
  resourceType,
  resourceName,
})

/** Returns the result for a topic that only the brokers change, or null. */
function reserved(change: ConfigChange): ChangedConfigs | null {
  const outcome = deadJobsRefusal(change.resourceName)
  return change.resourceType === ConfigType.TOPIC
    ? outcome && { ...resourceOf(change), ...outcome }
    : null
}

/** The operations on settings. */
export class SettingAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /** Lists resources by type. No type selects all. Needs DescribeConfigs on the cluster. */
  resources(types: readonly number[] = []): ConfigResource[] {
    demand(this.#actor, Operation.DESCRIBE_CONFIGS)
    const image = this.#actor.image()
    return [...new Set(types.length === 0 ? CONFIG_TYPES : types)].flatMap((resourceType) => {
      if (!CONFIG_TYPES.includes(resourceType))
        throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `Unknown type ${resourceType}.`)
      const named = (name: string | number) => ({ resourceType, resourceName: String(name) })
      if (resourceType === ConfigType.TOPIC) return image.topicNames().map(named)
      const scope = SCOPES.get(resourceType)?.scope
      if (scope !== undefined) return scopedNames(image, scope).map(named)
      return image.brokers().map(({ id }) => named(id))
    })
  }

  /**
   * Returns the settings with the given names, or all if there are none. A topic that fails to
   * archive has an extra `tier.error` row, and a rebuild shows in `iceberg.status`. Needs
   * DescribeConfigs on the resource.
   */
  describe(
    resource: ConfigResource,
    names: readonly string[] = [],
    { synonyms = false, documentation = false, overridesOnly = false } = {},
  ): Outcome & { readonly configs?: readonly DescribedSetting[] } {
    const rows =
      this.#refusal(Operation.DESCRIBE_CONFIGS, resource) ?? this.#rows(resource, overridesOnly)
    if ('code' in rows) return rows
    const isBroker = resource.resourceType === ConfigType.BROKER
    const isWanted = (name: string): boolean => names.length === 0 || names.includes(name)
    const configs = rows
      .filter(({ setting }) => isWanted(setting.name))
      .map((row) => {
        const readOnly = isBroker && row.setting.dynamic !== true
        return describedSetting(row, { readOnly, synonyms, documentation })
      })
    if (resource.resourceType !== ConfigType.TOPIC || overridesOnly) return { ...OK, configs }
    const { archivingError, icebergStatus, offlineStatus, tierWarning } = this.#actor
    const image = this.#actor.image()
    const linkStatus = (topic: string) => writeRefusal(image, image.topicByName(topic)?.id ?? '')
    const holdStatus = (topic: string) => (holdsOf(image, topic).length > 0 ? 'held' : null)
    for (const [name, read, text] of [
      [HOLD_STATUS, holdStatus, 'Whether a hold keeps all records of the topic.'],
      ['iceberg.status', icebergStatus, 'The need for a rebuild of the table, or its progress.'],
      ['link.status', linkStatus, 'The link that makes the topic read-only.'],
      ['tier.error', archivingError, 'Why the topic is not archived at present.'],
      ['tier.warning', tierWarning, 'Why the stores or the cold class do not fit.'],
      ['tier.offline', offlineStatus, 'The offline records that a reader waits for.'],
    ] as const) {
      const value = isWanted(name) ? (read?.(resource.resourceName) ?? null) : null
      if (value !== null) configs.unshift(stateRow(name, value, documentation ? text : null))
    }
    return { ...OK, configs }
  }

  /** Returns one outcome per resource. Needs AlterConfigs on each, and more for dead letters. */
  async alter(changes: readonly ConfigChange[], validateOnly = false): Promise<ChangedConfigs[]> {
    const { controller, access } = this.#actor
    const image = this.#actor.image()
    const { allowed, refused } = splitByAccess(
      changes,
      (change) =>
        this.#refusal(Operation.ALTER_CONFIGS, change) ??
        refusal(resourceOf(change), deadLetterDenial(access, image, change)) ??
        reserved(change),
    )
    const stored = allowed
      .filter((change) => !isLogger(change))
      .map((change) => withoutUnseenCopy(access, image, change))
    const decided =
      stored.length === 0
        ? []
        : await resultsOf(controller.alterConfigs(stored, validateOnly), stored.map(resourceOf))
    const local = allowed.filter(isLogger).map((change) => ({
      ...resourceOf(change),
      ...alterLoggers(this.#actor, change, validateOnly),
    }))
    const results = [...decided, ...local, ...refused]
    if (validateOnly) return results
    const keyOf = (one: ConfigResource): string => `${one.resourceType}/${one.resourceName}`
    const done = new Set(decided.filter(({ code }) => code === ErrorCode.NONE).map(keyOf))
    logNoEffect(this.#actor, stored.filter((one) => done.has(keyOf(one))).flatMap(noEffectOf))
    const asked = takeBy(changes, keyOf)
    await record(this.#actor, () =>
      results.map(({ resourceType, resourceName, code }) => {
        const { replace = [], steps = [] } = asked(`${resourceType}/${resourceName}`)[0] ?? {}
        const configs = replace.concat(
          steps.map(({ name, operation, value }) => ({ name, configOperation: operation, value })),
        )
        const isLevel = resourceType === ConfigType.BROKER_LOGGER && code === ErrorCode.NONE
        const content = isLevel ? configs : auditedSettings(configs, code)
        return [`${AUDITED_TYPES.get(resourceType) ?? 'Broker'}:${resourceName}`, code, content]
      }),
    )
    return results
  }

  #refusal(operation: number, resource: ConfigResource): ChangedConfigs | null {
    const { access } = this.#actor
    const type = ACL_TYPES.get(resource.resourceType)
    const denial =
      type === undefined
        ? access.denial(operation, ResourceType.CLUSTER)
        : access.denial(operation, type, resource.resourceName)
    return refusal(resourceOf(resource), denial)
  }

  #rows(
    { resourceType, resourceName: name }: ConfigResource,
    overridesOnly: boolean,
  ): ResolvedSetting[] | Outcome {
    const { settings, selfId } = this.#actor
    const image = this.#actor.image()
    if (resourceType === ConfigType.TOPIC) {
      const fault = validateTopicName(name)
      if (fault !== null) return errorOutcome(ErrorCode.INVALID_TOPIC_EXCEPTION, fault)
      const topic = image.topicByName(name)
      if (topic !== undefined && overridesOnly) {
        const own = [...topic.configs.keys()].flatMap((key) => topicSetting(key) ?? [])
        return own.map((setting) => topicView(settings.resolveTopic(setting, topic.configs)))
      }
      if (topic !== undefined) return settings.describeTopic(topic.configs).map(topicView)
      const message = `The topic '${name}' does not exist.`
      return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, message)
    }
    if (resourceType === ConfigType.BROKER_LOGGER) return describeLoggers(this.#actor, name)
    if (resourceType === ConfigType.GROUP || resourceType === ConfigType.CLIENT_METRICS) {
      if (name === '') return errorOutcome(ErrorCode.INVALID_REQUEST, 'The name is empty.')
      return resourceType === ConfigType.GROUP
        ? settings.describeGroup(scopedConfigs(image, 'group', name))
        : settings.describeSubscription(scopedConfigs(image, 'client-metrics', name))
    }
    if (resourceType !== ConfigType.BROKER)
      return errorOutcome(ErrorCode.INVALID_REQUEST, `Unsupported resource type: ${resourceType}`)
    const shared = image.brokerConfigs('')
    if (name === String(selfId)) {
      const rows = settings.describeBroker({ own: image.brokerConfigs(name), shared })
      return brokerView(rows.map((row) => withAutomaticDefault(row, image)))
    }
    if (name === '') {
      return settings
        .describeBroker({ own: NO_CONFIGS, shared })
        .filter(({ setting }) => shared.has(setting.name))
        .map((row) => ({ ...row, layers: row.layers.slice(0, 1) }))
    }
    const expected = `expected ${selfId} or an empty name, but received ${name}`
    return errorOutcome(ErrorCode.INVALID_REQUEST, `Unexpected broker id, ${expected}`)
  }
}
