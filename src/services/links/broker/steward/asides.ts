// Saves the records that a failover or a reversal removes from a topic, before it does. They go to
// a topic of their own, such as `orders.unmirrored-1`, which keeps them until the user deletes it.
//
// An attempt that fails leaves a part of them there, so the next one makes that topic anew. It can
// do so only while the original is as it was.
import { allowsHistory } from '../../../../cluster/decide/features.ts'
import { QUEUE_TOPIC } from '../../../../cluster/decide/internal-topics.ts'
import { isLockedTopic } from '../../../../cluster/decide/keeping.ts'
import type { ClusterImage } from '../../../../cluster/image.ts'
import type { TopicChange } from '../../../../cluster/links/decide.ts'
import { linksOf, roleOf, type Link } from '../../../../cluster/links/state.ts'
import { erasOf, orderedWriters, savedWriters } from '../../../../cluster/links/writers.ts'
import { pushesOf } from '../../../../cluster/pushes.ts'
import { TOPIC_NAME_LENGTH_MAX, collisionKey } from '../../../../cluster/topic-name.ts'
import type { Era } from '../../../schemas/ports/origins.ts'
import { savedAcls } from '../../core/acls.ts'
import { NO_ROLE, asIn, type Linked } from '../../core/plan.ts'
import { about } from '../../core/status.ts'
import type { TopicOutcome } from '../../ports/links.ts'
import type { LinkDeps } from '../context.ts'
import type { FoundTail } from '../copy/endings.ts'
import { commitAll, later } from '../tasks.ts'
import { alterAcls } from './acls.ts'
import type { StewardDeps } from './tracker.ts'

const SETTINGS = Object.entries({
  'ack.after': 'fsync',
  'cleanup.policy': 'delete',
  'max.message.bytes': 2 ** 31 - 1,
  'message.timestamp.after.max.ms': Number.MAX_SAFE_INTEGER,
  'message.timestamp.before.max.ms': Number.MAX_SAFE_INTEGER,
  'message.timestamp.type': 'CreateTime',
  'retention.bytes': -1,
  'retention.ms': -1,
}).map(([name, value]) => ({ name, value: String(value) }))

/** The saved records of a tiered topic are in the bucket too, so a restore keeps them. */
const TIERED = [...SETTINGS, { name: 'remote.storage.enable', value: 'true' }]

/** A topic with the records that it will lose. */
export interface Truncation extends Linked {
  readonly tails: readonly FoundTail[]
  readonly outcome: TopicOutcome
}

/** The tails of one topic, the eras of its writers, and the topic that gets its records. */
interface Saving {
  readonly requests: readonly FoundTail[]
  readonly eras: readonly Era[]
  readonly condition: TopicChange
}

const isWhole = ({ isExact, offset }: FoundTail): boolean => isExact && offset === 0

/** Marks the topic with the records of one truncation. It stands in the place of a source's id. */
const markOf = ({ topic, role }: Linked): string => `${topic.id}/${role.generation}`

const summaryOf = ({ topicId, partition, end, records }: FoundTail): string =>
  [topicId, partition, end, records].join()

/**
 * Describes the truncation of a topic whose partitions have these ends, apart from their `tails`.
 */
export function truncationOf(
  image: ClusterImage,
  linked: Linked,
  {
    ends,
    tails,
    word,
  }: { ends: readonly number[]; tails: readonly FoundTail[]; word: 'cut' | 'unmirrored' },
): Truncation {
  const { name } = linked.topic
  const savedRecords = tails.reduce((sum, { records }) => sum + records, 0)
  const shortened = new Map(tails.map(({ partition, end }) => [partition, end]))
  const savedTo = savedRecords === 0 ? null : freeName(image, linked, word)
  const outcome = {
    name,
    ends: ends.map((end, at) => shortened.get(at) ?? end),
    savedRecords,
    savedTo,
  }
  return { ...linked, tails, outcome }
}

function freeName(image: ClusterImage, linked: Linked, word: string): string {
  const { name: full, id } = linked.topic
  const isLong = full.length + 2 * word.length + 8 > TOPIC_NAME_LENGTH_MAX
  const stem = (isLong ? `${full.substring(0, 150)}-${id}` : full).replace(/^__/, '')
  for (let number = linked.role.generation + 1; ; number++) {
    const name = `${stem}.${word}-${number}`
    const isOurs = roleOf(image, image.topicByName(name)?.id ?? '')?.sourceId === markOf(linked)
    if (isOurs || !image.state.lookalikes.has(collisionKey(name) ?? name)) return name
  }
}

/** The sentences on topics that lose records. Gateways let caches keep archived ranges. */
export const truncationWarnings = (
  { settings, member }: LinkDeps,
  truncations: readonly Truncation[],
): string[] => [
  ...about(
    'These pushes never send the records that are saved aside, and their receivers may lack them',
    pushesOf(member.image()).flatMap(({ name, topic }) =>
      truncations.some((one) => one.topic.name === topic && one.outcome.savedRecords > 0)
        ? name
        : [],
    ),
  ),
  ...about(
    'If an HTTP cache stands before the gateways, purge it. It may hold removed records of',
    truncations.flatMap(({ topic, outcome }) =>
      outcome.savedRecords > 0 && settings.topic(topic.configs).isArchiving ? topic.name : [],
    ),
  ),
  ...about(
    'Records leave a locked topic, and their copies have no lock. To protect them, set ' +
      "retention.ms and run 'stratalog topic lock NAME --retention 10y' on",
    truncations.flatMap(({ topic, outcome }) =>
      isLockedTopic(topic.configs) ? (outcome.savedTo ?? []) : [],
    ),
  ),
]

/** Kafka Streams trusts its local state up to an offset, which the changelog may have lost. */
export const streamsWarnings = (truncations: readonly Truncation[]): string[] =>
  about(
    'Kafka Streams may keep lost records in its local state. Empty its state.dir before it reads',
    truncations.flatMap(({ topic: { name } }) => (name.endsWith('-changelog') ? name : [])),
  )

/**
 * Resolves once the records are durable, to conditions for the change that truncates them. If that
 * change is delayed until the next attempt has emptied their topics, it must fail.
 */
export async function saveTails(
  deps: StewardDeps,
  { name, revision }: Link,
  truncations: readonly Truncation[],
): Promise<TopicChange[]> {
  const losing = truncations.flatMap((one) =>
    one.outcome.savedTo === null ? [] : { ...one, aside: one.outcome.savedTo },
  )
  if (losing.length === 0) return []
  const acls = [...deps.member.image().security.acls.values()]
  const guards = losing.flatMap(({ topic, aside: saved }) => {
    const original = topic.configs.get(QUEUE_TOPIC) ?? topic.name
    return savedAcls(acls, { original, saved }, deps.authorizer.policy.allowsIfNoAcl)
  })
  await alterAcls(deps, 'createAcls', guards)
  const topics = losing.flatMap((one) => [
    { name: one.topic.name, id: one.topic.id, before: one.role },
    {
      ...asIn(deps.member.image(), one.aside),
      removes: true,
      partitions: 1,
      configs: deps.settings.topic(one.topic.configs).isArchiving ? TIERED : SETTINGS,
      role: {
        ...NO_ROLE,
        sourceId: markOf(one),
        writers: savedWriters(deps.member.image().clusterId, one.role, one.tails),
      },
    },
  ])
  const stewardEpoch = deps.epoch()
  await commitAll(deps, { name, revision, stewardEpoch, topics })
  const image = deps.member.image()
  if (deps.epoch() !== stewardEpoch) throw later('The steward has moved')
  if (linksOf(image).get(name)?.revision !== revision) throw later('The link has changed')
  const savings = losing.map(({ role, tails, aside }): Saving => {
    const condition = asIn(image, aside)
    const requests = tails.map((tail) => ({ ...tail, saveTo: condition.id ?? '' }))
    return { condition, requests, eras: erasOf(role, image.clusterId) }
  })
  // An older broker cannot save a part of a partition.
  const splits = allowsHistory(image, deps.settings.broker.finalizesFeatures)
  const { mixed = [], plain = [] } = Object.groupBy(savings, ({ eras, requests }) =>
    splits && eras.length > 1 && requests.every(isWhole) ? 'mixed' : 'plain',
  )
  const requests = plain.flatMap((one) => one.requests)
  // A late compaction or another leader may change a tail. The cut must be the saved one.
  const saved = new Set((await deps.endings.tails(requests)).map(summaryOf))
  if (!requests.every((tail) => saved.has(summaryOf(tail)))) throw later('A log has changed')
  const changes = plain.map(({ condition }) => condition)
  for (const one of mixed) changes.push(await saveByEra(deps, one))
  return changes
}

/** Keeps the records of each writer together, so that each cluster can still decode its own. */
async function saveByEra(
  { endings, member }: StewardDeps,
  { condition, requests, eras }: Saving,
): Promise<TopicChange> {
  const parts: { era: Era; records: number }[] = []
  const missing = new Map(requests.map(({ partition, records }) => [partition, records]))
  for (const [at, era] of eras.entries()) {
    const spans = requests.flatMap((request) => {
      const from = eras[at - 1]?.ends?.[request.partition] ?? 0
      const to = era.ends && (era.ends[request.partition] ?? 0)
      return from < (to ?? Infinity) ? { ...request, from, offset: from, to } : []
    })
    const saved = await endings.tails(spans)
    for (const { partition, records } of saved)
      missing.set(partition, (missing.get(partition) ?? 0) - records)
    parts.push({ era, records: saved.reduce((sum, { records }) => sum + records, 0) })
  }
  if ([...missing.values()].some((records) => records !== 0)) throw later('A log has changed')
  const writers = orderedWriters(member.image().clusterId, parts)
  return { ...condition, role: { ...(condition.before ?? NO_ROLE), writers } }
}
