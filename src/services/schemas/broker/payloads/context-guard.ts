// Refuses to change the context of a topic if its records would then be read with other schemas.
// The controller cannot judge that, because it knows neither the logs nor the registry.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { OperatingError, asError } from '../../../../base/errors.ts'
import type { Core } from '../../../../broker/assembly/core.ts'
import type { ClusterLog } from '../../../../broker/cluster-log/cluster-log.ts'
import {
  ConfigOperation,
  ResourceType,
  type ConfigChange,
} from '../../../../cluster/decide/configs.ts'
import { errorOutcome, type Outcome } from '../../../../cluster/decision.ts'
import type { TopicImage } from '../../../../cluster/image.ts'
import { SCHEMAS_TOPIC, isRegistryTopic } from '../../../../cluster/topic-name.ts'
import { schemaContextOf } from '../../../../config/resources/schema-rules.ts'
import { DEFAULT_PREFIX, qualified, topicPrefix } from '../../ports/contexts.ts'
import { hasRecords } from '../needs.ts'
import type { SchemaService } from '../service.ts'

const SETTING = 'confluent.schema.validation.context.name'

/** Dependencies of `contextRefusal`. */
export interface ContextGuardDeps extends Core {
  readonly log: ClusterLog
  readonly schemas: Pick<SchemaService, 'find'>
}

const prefixOf = (value: string | null | undefined): string =>
  topicPrefix(schemaContextOf(() => value ?? 'default').schemaContext)

/** Returns why the records would change their meaning, or null. */
async function faultOf(
  deps: ContextGuardDeps,
  topic: TopicImage,
  from: string,
  to: string,
): Promise<string | null> {
  if (!(await hasRecords(deps, topic))) return null
  const { schemas, settings } = deps
  const rules = settings.topic(topic.configs).schemaRules
  const isOpen = [rules?.key, rules?.value].some(
    (rule) =>
      rule &&
      rule.strategy !== 'topic' &&
      (from !== '' || (rule.isChecked && to !== DEFAULT_PREFIX)),
  )
  if (isOpen) return 'with its subject name strategy the ids cannot be compared'
  const named = (prefix: string): string[] => (prefix === '' ? [] : [qualified(prefix, '')])
  const request = { item: topic.name, query: { from: named(from), to: named(to) } }
  const found = await schemas.find<{ fault: string | null }>('SOURCE {topic}/drift', request)
  if (found === null) throw new OperatingError('retry', "upgrade the registry's leader first")
  return found.fault
}

/** Returns the reason to refuse a change of settings, or null. */
export async function contextRefusal(
  deps: ContextGuardDeps,
  { resourceType, resourceName, replace, steps = [] }: ConfigChange,
): Promise<Outcome | null> {
  const image = deps.member.image()
  const topic = image.topicByName(resourceName)
  const step = steps.find(({ name }) => name === SETTING)
  if (resourceType !== ResourceType.TOPIC || !topic || !(replace ?? step)) return null
  const entry = step?.operation === ConfigOperation.DELETE ? undefined : step
  const from = prefixOf(topic.configs.get(SETTING))
  const to = prefixOf((replace?.find(({ name }) => name === SETTING) ?? entry)?.value)
  if (from === to || !isRegistryTopic(image.topicByName(SCHEMAS_TOPIC))) return null
  const start = `Cannot change the context of ${topic.name}`
  try {
    const fault = await faultOf(deps, topic, from, to)
    const text = `${start}: it has records, and ${fault ?? ''}. Use a new topic, or delete them.`
    return fault === null ? null : errorOutcome(ErrorCode.INVALID_CONFIG, text)
  } catch (error) {
    return errorOutcome(ErrorCode.REQUEST_TIMED_OUT, `${start} now: ${asError(error).message}`)
  }
}
