// Warns of the changes that concern stored records. It goes by the topics' settings, and reads no
// record, so a topic may be named although none of its records has the schema.
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { SCHEMAS_TOPIC, SPENT_IDS_PROPERTY, hasUserRecords } from '../../../cluster/topic-name.ts'
import { UNCOMMITTED } from '../../../ports/upstream.ts'
import { contextOf, qualified, topicOf, topicPrefix } from '../ports/contexts.ts'
import { validates } from '../ports/payloads.ts'
import type { RegistryClient } from '../ports/schemas.ts'

const NAMES_MAX = 20

/** Whether any partition of a topic has a record. */
export async function hasRecords(
  { log }: Pick<Shared, 'log'>,
  topic: TopicImage,
): Promise<boolean> {
  for (const partition of topic.partitions.keys()) {
    const { start, end } = await log.bounds({ topic: topic.name, partition }, UNCOMMITTED)
    if (start < end) return true
  }
  return false
}

/** Returns a sentence if an import can reuse the ids of a deleted registry. */
export function importWarning({ member, ports }: Shared, isChange: boolean): string | undefined {
  if (member.image().property(SPENT_IDS_PROPERTY) === undefined) return undefined
  if (isChange) ports.telemetry.log('warn', 'an import can reuse the ids of a deleted registry', {})
  return (
    `An earlier ${SCHEMAS_TOPIC} was deleted. Its records get the imported schemas of their ids. ` +
    'Delete those records, unless this import has the same schemas.'
  )
}

/** Returns a sentence on the topics that may need a subject's schemas. `subjects` are all. */
export async function deletionWarning(
  deps: Shared,
  subject: string,
  client: RegistryClient,
  subjects: readonly string[],
): Promise<string | undefined> {
  const context = contextOf(subject)
  const withSubjects = new Set(subjects.map(topicOf))
  const uses = ({ name, configs }: TopicImage): boolean => {
    if (!client.may('readSubject', `${context}${name}-value`)) return false
    const { schemaContext, schemaRules: rules } = deps.settings.topic(configs)
    if (schemaContext !== undefined && qualified(topicPrefix(schemaContext), '') !== context)
      return false
    if (topicOf(subject) !== null) return topicOf(subject) === name
    const isByRecord = [rules?.key, rules?.value].some((rule) => rule?.strategy === 'record')
    if (isByRecord || subject.startsWith(`${name}-`, context.length)) return true
    // Producers choose their strategy, whatever the settings say.
    return (
      name !== SCHEMAS_TOPIC &&
      hasUserRecords(name) &&
      !validates((setting) => configs.get(setting)) &&
      !withSubjects.has(name)
    )
  }
  const names: string[] = []
  for (const topic of [...deps.member.image().allTopics()].filter(uses)) {
    if (names.length === NAMES_MAX) names.push('further topics')
    if (names.length > NAMES_MAX) break
    if (await hasRecords(deps, topic).catch(() => true)) names.push(topic.name)
  }
  if (names.length === 0) return undefined
  const fields = { subject, topics: names.join() }
  deps.ports.telemetry.log('warn', 'a schema that records may need is deleted', fields)
  return (
    `The records of ${names.join(', ')} may need a schema that is now deleted. ` +
    'They cannot be decoded until you import it under its id.'
  )
}
