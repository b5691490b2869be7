// The rights that a group's dead-letter settings need (KIP-1191). Brokers write dead letters with
// their own authority, so AlterConfigs on a group must not be enough to direct them.
//
// Naming the topic needs Write on it. Copying sends whatever the group consumes to that topic, now
// or later, so it needs Read on every topic. A copying group's topic changes only with that right.
import { ConfigOperation, ResourceType as ConfigType } from '../../../cluster/decide/configs.ts'
import type { ConfigChange } from '../../../cluster/decide/configs.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { scopedConfigs } from '../../../cluster/scopes.ts'
import { isInternalTopic } from '../../../cluster/topic-name.ts'
import { javaTrim } from '../../../config/setting.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Denial, Rights } from '../../../security/acl/guard.ts'

const TOPIC = 'errors.deadletterqueue.topic.name'
const COPY = 'errors.deadletterqueue.copy.record.enable'

/** Returns the values that a change gives to a setting of a group. */
function valuesOf({ resourceType, replace, steps = [] }: ConfigChange, name: string): string[] {
  if (resourceType !== ConfigType.GROUP) return []
  return [...(replace ?? []), ...steps.filter((step) => step.operation !== ConfigOperation.DELETE)]
    .flatMap((entry) => (entry.name === name ? [javaTrim(entry.value ?? '')] : []))
    .filter((value) => value !== '')
}

const keeps = ({ replace, steps = [] }: ConfigChange, name: string): boolean =>
  replace === undefined && !steps.some((step) => step.name === name)

/** Only an ACL for all topics matches '*'. The existing names find the exceptions from it. */
const unreadableTopic = (access: Rights, image: ClusterImage): string | undefined =>
  ['*', ...image.topicNames()].find(
    (name) => !isInternalTopic(name) && !access.allows(Operation.READ, ResourceType.TOPIC, name),
  )

/** Returns why a change of settings is refused, or null. */
export function deadLetterDenial(
  access: Rights,
  image: ClusterImage,
  change: ConfigChange,
): Denial | null {
  const stored = scopedConfigs(image, 'group', change.resourceName)
  const topics = valuesOf(change, TOPIC)
  const copies =
    valuesOf(change, COPY).some((value) => value.toLowerCase() !== 'false') ||
    (topics.length > 0 && keeps(change, COPY) && stored.get(COPY) === 'true')
  if (copies && keeps(change, TOPIC)) topics.push(stored.get(TOPIC) ?? '')
  for (const topic of topics.filter((name) => name !== '')) {
    const denial = access.denial(Operation.WRITE, ResourceType.TOPIC, topic)
    if (denial !== null) return { ...denial, errorMessage: needs(TOPIC, 'Write on that topic') }
  }
  const unreadable = copies ? unreadableTopic(access, image) : undefined
  if (unreadable === undefined) return null
  const denial = access.denial(Operation.READ, ResourceType.TOPIC, unreadable)
  return denial && { ...denial, errorMessage: needs(COPY, 'Read on all topics') }
}

const needs = (setting: string, right: string): string =>
  `Authorization failed: ${setting} needs ${right}.`

/**
 * Makes a new topic from a user who may not copy also turn copying off. Another user may have just
 * turned it on, which this broker's image does not show yet.
 */
export function withoutUnseenCopy(
  access: Rights,
  image: ClusterImage,
  change: ConfigChange,
): ConfigChange {
  const mayRedirect = valuesOf(change, TOPIC).length > 0 && keeps(change, COPY)
  if (!mayRedirect || unreadableTopic(access, image) === undefined) return change
  const off = { name: COPY, operation: ConfigOperation.DELETE, value: null }
  return { ...change, steps: [...(change.steps ?? []), off] }
}
