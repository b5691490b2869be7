// Adapts the broker's settings for DescribeConfigs and CreateTopics responses and for the
// controller's validation. Also warns about invalid stored settings.
import { ErrorCode } from '../../base/error-codes.ts'
import { redactUrls } from '../../base/redact.ts'
import { errorOutcome, OK, type ControllerPolicy, type Outcome } from '../../cluster/decision.ts'
import type { ClusterImage, ConfigMap } from '../../cluster/image.ts'
import type { Scope } from '../../cluster/scopes.ts'
import { subscriptionSetting } from '../../config/resources/subscriptions.ts'
import type { ResolvedSetting, Settings } from '../../config/settings.ts'
import { brokerConfigFault, listDefault } from '../../config/settings.ts'
import { storedNoEffectWarnings } from '../../config/kafka/no-effect.ts'
import { administrationRules } from '../../config/security/authorization.ts'
import { rowsOf, settingFault, SettingTypeCode } from '../../config/setting.ts'
import { topicSetting } from '../../config/topic-settings.ts'
import { quorumFault } from '../../config/topic-values.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { CONNECTION_RATE } from '../../security/quota/quota.ts'
import type { DescribeConfigsResourceResult } from '../../wire/messages/32-describe-configs.ts'

/** A setting as clients see it, with its value and sources. */
export type DescribedSetting = DescribeConfigsResourceResult

/** Converts a setting to Kafka's format. Secret values become null. */
export const describedSetting = (
  resolved: ResolvedSetting,
  options: {
    readonly readOnly: boolean
    readonly synonyms: boolean
    readonly documentation: boolean
  },
): DescribedSetting => {
  const { setting, source, layers } = resolved
  const isSensitive = setting.type === 'password'
  const redact = (value: string | null): string | null =>
    isSensitive ? null : value && redactUrls(value)
  const note = setting.noEffect === undefined ? '' : ` Has no effect: ${setting.noEffect}`
  return {
    name: setting.name,
    value: redact(resolved.value),
    readOnly: options.readOnly,
    configSource: source,
    isSensitive,
    synonyms: options.synonyms
      ? layers.map((layer) => ({
          name: layer.name,
          value: redact(layer.value),
          source: layer.source,
        }))
      : [],
    configType: SettingTypeCode[setting.type],
    documentation: options.documentation ? setting.doc + note : null,
  }
}

/** Maximum topics that get their own warning at startup. */
const WARNINGS_MAX = 20

/**
 * Warns about stored settings that an earlier version accepted and this one rejects. The broker
 * uses the nearest valid value.
 */
export const warnInvalidSettings = (
  image: ClusterImage,
  settings: Settings,
  telemetry: Pick<Telemetry, 'log'>,
): void => {
  const event = 'stored setting is invalid; using the nearest valid value'
  let count = 0
  for (const { name: topic, configs } of image.allTopics()) {
    const [about] = settings.topicFaults(configs)
    if (about !== undefined && ++count <= WARNINGS_MAX)
      telemetry.log('warn', event, { topic, about })
  }
  if (count > WARNINGS_MAX) telemetry.log('warn', event, { topics: count })
  for (const about of storedNoEffectWarnings(image, settings.broker.nodeId)) {
    telemetry.log('warn', 'stored setting has no effect', { about })
  }
  for (const broker of ['', String(settings.broker.nodeId)]) {
    const about = brokerConfigFault(image.brokerConfigs(broker))
    if (about !== null) telemetry.log('warn', event, { broker, about })
  }
}

const IP_QUOTA = rowsOf('int')(CONNECTION_RATE, null, 'New connections per second.', { min: 1 })

/** Validates the settings of a group, a subscription or an address, with Kafka's error codes. */
function validateScoped(
  settings: Settings,
  scope: Scope,
  configs: ConfigMap,
  before: ConfigMap,
): Outcome {
  if (scope === 'group') {
    const fault = settings.groupFault(configs, before)
    return fault === null ? OK : errorOutcome(ErrorCode.INVALID_CONFIG, fault)
  }
  for (const [name, value] of configs) {
    const setting = scope === 'ip' ? IP_QUOTA : subscriptionSetting(name)
    const fault =
      setting?.name === name
        ? settingFault(setting, value)
        : `Unknown ${scope} config name: ${name}`
    const code = setting?.type === 'list' ? ErrorCode.INVALID_CONFIG : ErrorCode.INVALID_REQUEST
    if (fault !== null) return errorOutcome(code, fault)
  }
  return OK
}

/** Returns the controller's topic defaults and setting validators. */
export const controllerPolicy = (
  settings: Settings,
  newTopicId: () => string,
): ControllerPolicy => ({
  newTopicId,
  cluster: () => ({
    defaultPartitions: settings.broker.defaultPartitions,
    defaultReplicas: settings.broker.defaultReplicas,
    offsetsReplicas: settings.broker.offsetsReplicas,
    transactionsReplicas: settings.broker.transactionsReplicas,
    scatterWidth: settings.broker.scatterWidth,
    balancesLeaders: settings.broker.balancesLeaders,
    leaderCheckIntervalMs: settings.broker.leaderCheckIntervalMs,
    finalizesFeatures: settings.broker.finalizesFeatures,
    votersMax: settings.broker.votersMax,
    spreadDelayMs: Math.min(
      settings.broker.replacementDelayMs,
      settings.broker.leaderCheckIntervalMs,
    ),
    spreadMovesMax: settings.broker.spreadMovesMax,
    store: settings.broker.usesStore
      ? settings.broker.storeUrl === null
        ? 'local'
        : 'given'
      : undefined,
    defaultsToBucket: settings.read.text('default.storage.mode') === 'bucket',
  }),
  administration: () => administrationRules(settings.read),
  inheritsAckFrom: (configs, brokerSetting) =>
    !configs.has('ack.after') &&
    (topicSetting('ack.after')?.synonyms ?? []).some(({ name }) => name === brokerSetting),
  validateTopicConfig: (configs, replicas, before) =>
    settings.topicFault(configs, before) ??
    (configs.size === 0 ? null : quorumFault(settings.topic(configs), replicas)),
  validateBrokerConfig: (_, configs, before) => brokerConfigFault(configs, before),
  validateScopedConfig: (...resource) => validateScoped(settings, ...resource),
  listDefault,
  replication: (configs) => settings.topic(configs),
  quorum: (configs, replicas) => settings.quorum(configs, replicas),
})
