// Turns the topics of a former source into mirrors of the cluster that has taken them over.
// core/rejoin.ts decides which records stay, and core/followed.ts which settings.
import { assert } from '../../../../base/assert.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { controllerPolicy } from '../../../../broker/metadata/config-view.ts'
import type { Outcome } from '../../../../cluster/decision.ts'
import { deepEqual } from '../../../../cluster/image-delta.ts'
import type { TopicImage } from '../../../../cluster/image.ts'
import { type TopicChange, topicRefusal } from '../../../../cluster/links/decide.ts'
import { inheritedRetryId } from '../../../../cluster/links/retries.ts'
import { isCopy, roleOf, type Link } from '../../../../cluster/links/state.ts'
import { SCHEMAS_TOPIC } from '../../../../cluster/topic-name.ts'
import { describeSettings, rejoinedSettings, type Rejoined } from '../../core/followed.ts'
import { UNINFORMED } from '../../core/handover.ts'
import {
  NO_ROLE,
  asIn,
  isSaved,
  mirrorRole,
  type Rejoin,
  type SourceTopic,
} from '../../core/plan.ts'
import { renewalCause } from '../../core/rejoin.ts'
import { about } from '../../core/status.ts'
import type { Cutover } from '../../ports/links.ts'
import type { Compaction } from '../../ports/source.ts'
import type { LinkDeps } from '../context.ts'
import type { Endings, FoundTail, TailRequest } from '../copy/endings.ts'
import { At, type SourceCluster } from '../source/cluster.ts'
import { commitAll, later, orNull } from '../tasks.ts'
import { streamsWarnings, truncationWarnings, truncationOf, saveTails } from './asides.ts'
import type { Truncation } from './asides.ts'
import type { StewardDeps } from './tracker.ts'

type Deps = LinkDeps & { readonly endings: Endings }

/** The plan for one topic. */
interface Planned extends Truncation, Rejoin {
  /** Why the topic is saved whole and copied anew, or null. */
  readonly renewal: string | null
  readonly settings: Rejoined
}

/** Asks for the records beyond the shared part, or for all. */
const tailRequests = ({ topic, parting }: Rejoin, isWhole: boolean): TailRequest[] =>
  Array.from(topic.partitions.keys(), (partition) => {
    const [from = 0, offset = 0] = isWhole
      ? []
      : [parting.stables, parting.ends].map((all) => all[partition])
    return { topicId: topic.id, partition, from, offset, isExact: true }
  })

/** How far the new source has purged each partition. */
async function purgesOf(
  source: SourceCluster,
  { name, id: topicId }: SourceTopic,
): Promise<number[]> {
  const [{ partitions = [] } = {}] = (await source.metadata([name])).topics
  const purges: number[] = []
  const asking = Array.from(
    Map.groupBy(partitions, ({ leaderId }) => leaderId),
    async ([id, led]) => {
      const asked = led.map(({ partitionIndex: partition, leaderEpoch: epoch }) => ({
        topicId,
        partition,
        epoch,
      }))
      const connection = await source.at(source.brokers.get(id))
      const all = await source.ask<(Compaction | null)[]>(
        { action: 'compaction', partitions: asked },
        connection,
      )
      for (const [at, { partition }] of asked.entries()) {
        const purgedTo = all[at]?.purgedTo
        if (purgedTo === undefined) throw later(`${name}-${partition} has no leader at the source`)
        purges[partition] = purgedTo
      }
    },
  )
  await Promise.all(asking)
  return purges
}

/** Without a retention only a request moves a log's start, as when retried jobs are done. */
async function hasDeleted(
  { log, settings }: Deps,
  cluster: SourceCluster,
  { id: topicId, configs, partitions }: TopicImage,
  source: SourceTopic,
): Promise<boolean> {
  const { retentionMs, retentionBytes } = settings.topic(configs)
  if (retentionMs >= 0 || retentionBytes >= 0) return false
  const own = await Promise.all(
    Array.from(partitions.keys(), (partition) => log.bounds({ topicId, partition })),
  )
  if (own.every(({ start }) => start === 0)) return false
  return (await startsOf(cluster, source)).some((start, at) => start < (own[at]?.start ?? 0))
}

async function renewalOf(
  deps: Deps,
  cluster: SourceCluster,
  { topic, source, parting }: Rejoin,
  tails: readonly FoundTail[],
): Promise<string | null> {
  if (source === null) return null
  const { endings, settings } = deps
  const isSourceCompacting = source.settings?.['cleanup.policy']?.includes('compact') === true
  const isCompacting = isSourceCompacting || settings.topic(topic.configs).isCompacting
  const cleaned = isCompacting ? await endings.cleaned(topic) : []
  const purges = isCompacting ? await purgesOf(cluster, source) : []
  return renewalCause({
    parting,
    hasMorePartitions: topic.partitions.size > source.partitions,
    hasDeleted: await hasDeleted(deps, cluster, topic, source),
    isSourceCompacting,
    partitions: cleaned.map((cleanedTo, at) => {
      const tailEnd = tails.find(({ partition }) => partition === at)?.end ?? null
      return { cleanedTo, tailEnd, purgedTo: purges[at] ?? 0 }
    }),
  })
}

async function planOne(
  deps: Deps,
  cluster: SourceCluster,
  rejoin: Rejoin,
  own: readonly FoundTail[],
): Promise<Planned> {
  const { topic, source, parting } = rejoin
  const image = deps.member.image()
  const role = roleOf(image, topic.id) ?? NO_ROLE
  const renewal = await renewalOf(deps, cluster, rejoin, own)
  const tails = renewal === null ? own : await deps.endings.tails(tailRequests(rejoin, true))
  const here = {
    configs: topic.configs,
    role,
    ...describeSettings(deps.settings, topic.configs, role),
  }
  return {
    ...rejoin,
    ...truncationOf(image, { topic, role }, { ends: parting.ends, tails, word: 'unmirrored' }),
    renewal,
    settings: rejoinedSettings(here, source),
  }
}

/** Sentences on the topics and groups that stay as they are, while these tails are taken back. */
function strayWarnings(
  { member }: Deps,
  rejoins: readonly Rejoin[],
  tails: readonly FoundTail[],
): string[] {
  const image = member.image()
  const byId = new Map(rejoins.map((one) => [one.topic.id, one]))
  const others = [...image.allTopics()].flatMap(({ id, name }) => {
    const role = roleOf(image, id)
    const isSystem = name.startsWith('__') || name === SCHEMAS_TOPIC
    return byId.has(id) || isSystem || isCopy(role) || isSaved(role) ? [] : name
  })
  const reused = tails.flatMap(({ topicId, partition, offset }) => {
    const one = byId.get(topicId)
    return one && (one.parting.nexts[partition] ?? 0) <= offset ? one.topic.name : []
  })
  return [
    ...about(
      'Transactions are taken back, but keep any records that they have written to',
      tails.some(({ hasCommits }) => hasCommits) ? others : [],
    ),
    ...about(
      'New records take the offsets of removed ones. Reset the groups that the link leaves out in',
      [...new Set(reused)],
    ),
  ]
}

/** Finds the records and the settings that only this cluster has. It changes nothing. */
export async function planRejoins(
  deps: Deps,
  source: SourceCluster,
  rejoins: readonly Rejoin[],
  isHome: boolean | undefined,
): Promise<{ readonly cutover: Cutover; readonly planned: readonly Planned[] }> {
  const { endings, tiering } = deps
  const all = await endings.tails(rejoins.flatMap((one) => tailRequests(one, false)))
  const found = Map.groupBy(all, ({ topicId }) => topicId)
  const planned: Planned[] = []
  for (const one of rejoins)
    planned.push(await planOne(deps, source, one, found.get(one.topic.id) ?? []))
  const waiting = tiering && (await orNull(tiering.waitingTopics()))
  const where = (holds: (one: Planned) => boolean): string[] =>
    planned.filter(holds).map(({ topic }) => topic.name)
  const registry = planned.find(({ topic }) => topic.name === SCHEMAS_TOPIC)
  const warnings = [
    ...where(({ topic }) => waiting?.has(topic.id) === true).map(
      (name) =>
        `Records of ${name} wait in the intake. A mirror rejects them, and the bucket keeps them ` +
        'under rejected/',
    ),
    ...planned.flatMap(({ topic, renewal }) =>
      renewal === null
        ? []
        : `${topic.name} is saved whole and copied anew, because ${renewal}. ` +
          'Groups that only this cluster has lose their offsets in it',
    ),
    ...about(
      'Schemas that only this cluster has leave its registry. Their records cannot be decoded ' +
        `until you import them from ${registry?.outcome.savedTo} under their ids. The subjects`,
      all.flatMap(({ subjects = [] }) => subjects),
    ),
    ...truncationWarnings(deps, planned),
    ...strayWarnings(deps, rejoins, all),
    ...streamsWarnings(planned.filter(({ outcome }) => outcome.savedRecords > 0)),
    ...about(
      'The new source has deleted these topics',
      where((one) => one.source === null),
    ),
    ...about(
      'These settings differ in the new source, and stay as they are here',
      planned.flatMap(({ topic, settings }) =>
        settings.kept.map((name) => `${name} of ${topic.name}`),
      ),
    ),
    ...about(
      'These mirrors keep less than their source. To protect all of it, raise here',
      (isHome ? planned : []).flatMap(({ topic, settings }) =>
        settings.shorter.map((name) => `${name} of ${topic.name}`),
      ),
    ),
  ]
  const topics = planned.map(({ outcome }) => outcome)
  return { planned, cutover: { cutMs: null, lagRecords: null, lagSeconds: null, topics, warnings } }
}

/** Returns the changes that stop the writes to these topics. */
export const freezing = (
  { member }: LinkDeps,
  link: string,
  rejoins: readonly Rejoin[],
): TopicChange[] =>
  rejoins.flatMap(({ topic, source, sourceId, parting }) => {
    const current = asIn(member.image(), topic.name)
    if (current.before?.state === 'frozen' && current.before.link === link) return []
    const { generation, originalId = topic.id, own, implied } = current.before ?? NO_ROLE
    const followed = source?.settings ?? Object.fromEntries(topic.configs)
    const retryId = inheritedRetryId(current.before ?? undefined) ?? topic.id
    const kept = { generation, originalId, own, implied, retryId, sourceRetryId: retryId }
    const role = {
      ...NO_ROLE,
      ...kept,
      state: 'frozen',
      link,
      sourceId,
      parting,
      followed,
    } as const
    return { ...current, id: topic.id, role }
  })

/** A new copy begins at the source's log start. */
async function startsOf(
  source: SourceCluster,
  { name, partitions }: SourceTopic,
): Promise<number[]> {
  const found = await source.offsets((await source.metadata([name])).topics, At.start)
  return Array.from({ length: partitions }, (_, at) => {
    const start = found.get(name)?.[at] ?? -1
    if (start < 0) throw later(`${name}-${at} has no leader at the source`)
    return start
  })
}

async function mirroring(
  { ports }: Deps,
  cluster: SourceCluster,
  link: Link,
  planned: Planned,
): Promise<TopicChange> {
  const { topic, role: before, source, sourceId, parting, tails, renewal, settings } = planned
  const { name, id, partitions } = topic
  // A deleted heir stands for a source that has no more than the shared records.
  const gone = { name, id: sourceId, partitions: partitions.size, settings: null }
  const theirs = source ?? { ...gone, role: { ...before, state: 'writable' } as const }
  const change = {
    name,
    id,
    before,
    partitions: theirs.partitions,
    savedTo: planned.outcome.savedTo,
  }
  const role = { ...mirrorRole(link, theirs, parting.atMs), ...settings.role, parting }
  if (source === null && (before.isStranded ?? parting.isUnproven))
    Object.assign(role, { isStranded: true })
  if (renewal === null) {
    const rewinds = tails.map(({ partition, end }) => [partition, end] as const)
    return { ...change, configs: settings.changes, role, rewinds }
  }
  assert(
    tails.every(({ offset }) => offset === 0),
    'A topic is saved whole before it is removed',
  )
  const anew = { sinceMs: ports.clock.wallMs(), starts: await startsOf(cluster, theirs) }
  return { ...change, removes: true, configs: settings.all, role: { ...role, ...anew } }
}

/** Freezes the topics, saves their own records, and makes them mirrors. */
export async function rejoin(
  deps: StewardDeps,
  source: SourceCluster,
  link: Link,
  rejoins: readonly Rejoin[],
): Promise<void> {
  const { name, revision } = link
  await commitAll(deps, { name, revision, topics: freezing(deps, name, rejoins) })
  const { isAway = true, isUninformed } = deps.notebook.of('inheritance', link) ?? {}
  const { cutover, planned } = await planRejoins(deps, source, rejoins, !isAway)
  if (planned.some(({ role }) => role.state !== 'frozen')) return
  // Each attempt saves the tails anew, so a topic that would be refused must not get that far.
  const policy = controllerPolicy(deps.settings, () => deps.ports.crypto.uuid())
  const accepted: Planned[] = []
  const topics: TopicChange[] = []
  const refusals: Outcome[] = []
  for (const one of planned) {
    const change = await mirroring(deps, source, link, one)
    const refusal = one.outcome.savedTo && topicRefusal(deps.member.image(), policy, change)
    if (refusal) {
      refusals.push(refusal)
      continue
    }
    accepted.push(one)
    topics.push(change)
  }
  const saved = await saveTails(deps, link, accepted)
  const first = isUninformed === true ? [UNINFORMED] : []
  const { topics: earlier = [], warnings = first } = link.cutover ?? {}
  // The link is stored even if a topic is refused. A repetition must leave it as it is, because
  // each change restarts this step at once, and the refusal would never become its problem.
  const added = cutover.topics.filter((one) => !earlier.some((known) => deepEqual(known, one)))
  const isRepeated = link.cutover !== null && cutover.topics.length > 0 && added.length === 0
  const result = {
    ...cutover,
    topics: [...earlier, ...added],
    warnings: [...warnings, ...cutover.warnings],
  }
  const createdMs = link.cutover === null ? deps.ports.clock.wallMs() : link.createdMs
  await commitAll(deps, {
    name,
    revision,
    stewardEpoch: deps.epoch(),
    ...(!isRepeated && { link: { ...link, createdMs, cutover: result } }),
    topics: [...topics, ...saved],
  })
  for (const { code, message } of refusals) throw new KafkaError(code, message ?? '')
}
