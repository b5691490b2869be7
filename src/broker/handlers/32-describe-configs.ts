// DescribeConfigs returns the value and source of topic and broker settings.
// v1 sources and synonyms (KIP-226) · v3 types and documentation · v4 flexible.
//
// A broker describes only itself because static settings are local. The empty broker name selects
// the cluster-wide dynamic settings. A topic that fails to archive has an extra `tier.error` row.
import { ErrorCode } from '../../base/error-codes.ts'
import { ResourceType } from '../../cluster/decide/configs.ts'
import { automaticReplicas } from '../../cluster/decide/topics.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { NO_CONFIGS } from '../../cluster/image.ts'
import { validateTopicName } from '../../cluster/topic-name.ts'
import { SettingTypeCode } from '../../config/setting.ts'
import { ConfigSource, type ResolvedSetting, type Settings } from '../../config/settings.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  DescribeConfigsRequest,
  DescribeConfigsResource,
  DescribeConfigsResourceResult,
  DescribeConfigsResponse,
} from '../../wire/messages/32-describe-configs.ts'
import {
  describeConfigsRequest,
  describeConfigsResponse,
} from '../../wire/messages/32-describe-configs.ts'
import type { Input } from '../../wire/schema.ts'
import { brokerView, topicView } from './shared/config-sources.ts'
import { describedSetting } from '../metadata/config-view.ts'
import type { Handler } from './shared/handler.ts'
import { perResource } from './shared/access-rule.ts'
import { configRefusal } from './shared/config-access.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the DescribeConfigs handler. */
export interface DescribeConfigsDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  readonly settings: Settings
  /** Returns the topic's current archiving error, or null. */
  archivingError(topic: string): string | null
}

interface Refusal {
  readonly code: number
  readonly message: string
}

const topicRows = (
  { image, settings }: DescribeConfigsDeps,
  name: string,
): readonly ResolvedSetting[] | Refusal => {
  const fault = validateTopicName(name)
  if (fault !== null) return { code: ErrorCode.INVALID_TOPIC_EXCEPTION, message: fault }
  const topic = image().topicByName(name)
  if (topic !== undefined) return settings.describeTopic(topic.configs).map(topicView)
  const message = `The topic '${name}' does not exist.`
  return { code: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, message }
}

/** The default replication factor depends on the size of the cluster. */
function withAutomaticDefault(row: ResolvedSetting, image: ClusterImage): ResolvedSetting {
  if (row.setting.name !== 'default.replication.factor' || row.source !== ConfigSource.DEFAULT)
    return row
  const value = String(automaticReplicas(image))
  return { ...row, value, layers: row.layers.map((layer) => ({ ...layer, value })) }
}

const brokerRows = (
  { image, settings, selfId }: DescribeConfigsDeps,
  name: string,
): readonly ResolvedSetting[] | Refusal => {
  const shared = image().brokerConfigs('')
  if (name === String(selfId)) {
    const rows = settings.describeBroker({ own: image().brokerConfigs(name), shared })
    return brokerView(rows.map((row) => withAutomaticDefault(row, image())))
  }
  if (name === '') {
    return settings
      .describeBroker({ own: NO_CONFIGS, shared })
      .filter(({ setting }) => shared.has(setting.name))
      .map((row) => ({ ...row, layers: row.layers.slice(0, 1) }))
  }
  const expected = `expected ${selfId} or an empty name, but received ${name}`
  return { code: ErrorCode.INVALID_REQUEST, message: `Unexpected broker id, ${expected}` }
}

const rowsOf = (
  deps: DescribeConfigsDeps,
  { resourceType, resourceName }: DescribeConfigsResource,
): readonly ResolvedSetting[] | Refusal => {
  if (resourceType === ResourceType.TOPIC) return topicRows(deps, resourceName)
  if (resourceType === ResourceType.BROKER) return brokerRows(deps, resourceName)
  return { code: ErrorCode.INVALID_REQUEST, message: `Unsupported resource type: ${resourceType}` }
}

/**
 * Removes duplicate resources, which would let a small request produce a huge response. Entries
 * with different keys are distinct.
 */
function distinct(resources: readonly DescribeConfigsResource[]): DescribeConfigsResource[] {
  const known = new Map<string, DescribeConfigsResource>()
  for (const resource of resources) {
    const { resourceType, resourceName, configurationKeys: keys } = resource
    const key = JSON.stringify([resourceType, resourceName, keys])
    if (!known.has(key)) known.set(key, resource)
  }
  return [...known.values()]
}

/** Reports the error as a read-only default, so tools that copy settings skip it. */
const errorRow = (
  value: string,
  { includeDocumentation }: DescribeConfigsRequest,
): DescribeConfigsResourceResult => ({
  name: 'tier.error',
  value,
  readOnly: true,
  configSource: ConfigSource.DEFAULT,
  isSensitive: false,
  synonyms: [],
  configType: SettingTypeCode.string,
  documentation: includeDocumentation ? 'Why the topic is not archived at present.' : null,
})

/** Handles DescribeConfigs. */
export const describeConfigs =
  (deps: DescribeConfigsDeps): Handler<DescribeConfigsRequest, Input<DescribeConfigsResponse>> =>
  (request, { access }) => ({
    results: distinct(request.resources).map((resource) => {
      const { resourceType, resourceName, configurationKeys: keys } = resource
      const refusal = configRefusal(access, Operation.DESCRIBE_CONFIGS, resource)
      if (refusal !== null) return refusal
      const rows = rowsOf(deps, resource)
      if ('code' in rows) {
        return { errorCode: rows.code, errorMessage: rows.message, resourceType, resourceName }
      }
      const isBroker = resourceType === ResourceType.BROKER
      const configs: DescribeConfigsResourceResult[] = []
      const isWanted = (name: string): boolean =>
        keys === null || keys.length === 0 || keys.includes(name)
      const error = isBroker ? null : deps.archivingError(resourceName)
      if (error !== null && isWanted('tier.error')) configs.push(errorRow(error, request))
      for (const row of rows) {
        if (!isWanted(row.setting.name)) continue
        configs.push(
          describedSetting(row, {
            readOnly: isBroker && row.setting.dynamic !== true,
            synonyms: request.includeSynonyms,
            documentation: request.includeDocumentation,
          }),
        )
      }
      return { errorCode: ErrorCode.NONE, errorMessage: '', resourceType, resourceName, configs }
    }),
  })

/** The DescribeConfigs API. */
export const describeConfigsApi: Api = defineApi({
  key: 32,
  minVersion: 1,
  maxVersion: 4,
  request: describeConfigsRequest,
  response: describeConfigsResponse,
  access: perResource('DescribeConfigs on each topic or group, and on the cluster for brokers'),
  handler: describeConfigs,
})
