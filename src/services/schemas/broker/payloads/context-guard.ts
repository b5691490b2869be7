// Refuses to change the context of a topic if its records would then be read with other schemas.
// The controller cannot judge that, because it knows neither the logs nor the registry.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { asError } from '../../../../base/errors.ts'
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
import { DEFAULT_PREFIX, contextOf, qualified, topicOf, topicPrefix } from '../../ports/contexts.ts'
import type { SchemaRegistry, Schemas, SchemaSource } from '../../ports/schemas.ts'
import { hasRecords } from '../needs.ts'

const SETTING = 'confluent.schema.validation.context.name'
const BROKER = { may: () => true, check: () => undefined, changed: () => Promise.resolve() }

/** Dependencies of `contextRefusal`. */
export interface ContextGuardDeps extends Core {
  readonly log: ClusterLog
  readonly schemas: SchemaRegistry & Schemas
}

const prefixOf = (value: string | null | undefined): string =>
  topicPrefix(schemaContextOf(() => value ?? 'default').schemaContext)

const contentOf = (source: SchemaSource | null): string =>
  JSON.stringify([source?.type, source?.text, source?.references])

/** Lists the versions of a subject or the subjects with a prefix, also the soft-deleted ones. */
async function list<T>(
  { schemas }: ContextGuardDeps,
  route: string,
  subject: string,
): Promise<T[]> {
  const query = { deleted: ['true'], subjectPrefix: [subject] }
  const { code, text } = await schemas.serve(
    { route, subject: route.includes('{') ? subject : '', item: '', query, body: '' },
    BROKER,
  )
  return code === 0 ? (JSON.parse(text) as T[]) : []
}

async function idsOf(deps: ContextGuardDeps, subject: string): Promise<number[]> {
  const ids: number[] = []
  for (const version of await list<number>(deps, 'GET /subjects/{subject}/versions', subject)) {
    ids.push((await deps.schemas.bySubject(subject, version, true))?.id ?? 0)
  }
  return ids
}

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
  const [before, after] = [from || topic.name, to || topic.name]
  const isOwn = (subject: string): boolean => topicOf(subject) === topic.name
  const all = (await list<string>(deps, 'GET /subjects', `:*:${topic.name}-`)).filter(isOwn)
  const within = (prefix: string): string[] =>
    all.filter((subject) => contextOf(subject) === qualified(prefix, ''))
  if (
    from !== '' &&
    within(from).length === 0 &&
    (await list(deps, 'GET /subjects', from)).length > 0
  )
    return 'its ids cannot be compared without a subject'
  // The first context that a topic names says which of its namesakes the writers have used.
  for (const subject of within(to).length > 0 ? [from, to].flatMap(within) : all) {
    for (const id of await idsOf(deps, subject)) {
      const owners = await schemas.ownersOf(id, before)
      if (!owners.some((owner) => isOwn(owner.subject))) continue
      const [a, b] = [await schemas.byId(id, before), await schemas.byId(id, after)]
      if (contentOf(a) !== contentOf(b)) return `the id ${id} would no longer name the same schema`
    }
  }
  return null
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
