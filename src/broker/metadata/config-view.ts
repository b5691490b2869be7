// How settings look in DescribeConfigs and CreateTopics answers, and what the controller is told
// about them. Both read the same layers as the broker itself.
import type { ControllerPolicy } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { ResolvedSetting, Settings } from '../../config/settings.ts'
import { brokerConfigFault, listDefault } from '../../config/settings.ts'
import { SettingTypeCode } from '../../config/setting.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { DescribeConfigsResourceResult } from '../../wire/messages/32-describe-configs.ts'

/** One setting as Kafka describes it. A secret has no value. */
export const describedSetting = (
  resolved: ResolvedSetting,
  options: {
    readonly readOnly: boolean
    readonly synonyms: boolean
    readonly documentation: boolean
  },
): DescribeConfigsResourceResult => {
  const { setting, source, layers } = resolved
  const isSensitive = setting.type === 'password'
  const shown = (value: string | null): string | null => (isSensitive ? null : value)
  const note = setting.noEffect === undefined ? '' : ` Has no effect: ${setting.noEffect}`
  return {
    name: setting.name,
    value: shown(resolved.value),
    readOnly: options.readOnly,
    configSource: source,
    isSensitive,
    synonyms: options.synonyms
      ? layers.map((layer) => ({
          name: layer.name,
          value: shown(layer.value),
          source: layer.source,
        }))
      : [],
    configType: SettingTypeCode[setting.type],
    documentation: options.documentation ? setting.doc + note : null,
  }
}

/** Topics named one by one whose settings are told at a start. */
const TOLD_MAX = 20

/**
 * Tells which stored settings are refused when they are set today: earlier versions took them. They
 * hold as their nearest valid reading.
 */
export const tellOldSettings = (
  image: ClusterImage,
  settings: Settings,
  telemetry: Pick<Telemetry, 'log'>,
): void => {
  const event = 'stored setting is not valid today: its nearest valid reading holds'
  let count = 0
  for (const { name: topic, configs } of image.allTopics()) {
    const [about] = settings.topicFaults(configs)
    if (about !== undefined && ++count <= TOLD_MAX) telemetry.log('warn', event, { topic, about })
  }
  if (count > TOLD_MAX) telemetry.log('warn', event, { topics: count })
  for (const broker of ['', String(settings.broker.nodeId)]) {
    const about = brokerConfigFault(image.brokerConfigs(broker))
    if (about !== null) telemetry.log('warn', event, { broker, about })
  }
}

/** What the controller needs to know about settings. */
export const controllerPolicy = (
  settings: Settings,
  newTopicId: () => string,
): ControllerPolicy => ({
  newTopicId,
  topicDefaults: () => ({
    partitions: settings.broker.defaultPartitions,
    replicas: settings.broker.defaultReplicas,
  }),
  topicConfigFault: (configs, _, before) => settings.topicFault(configs, before),
  brokerConfigFault: (_, configs, before) => brokerConfigFault(configs, before),
  listDefault,
  quorum: (configs, replicas) => settings.quorum(configs, replicas),
})
