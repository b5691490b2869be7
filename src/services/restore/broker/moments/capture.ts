// Reads one moment of a running cluster. The order makes it consistent:
//
//   queues ▶ hold commits ▶ groups ▶ partitions ▶ release commits ▶ check the leaders
//
// A worker writes its output before it settles a job or commits an offset, so the partitions that
// are read afterwards have that output. A transaction's offsets and records appear with its commit
// markers, and none is written during the hold. Only commits wait, usually for milliseconds.
import { OperatingError } from '../../../../base/errors.ts'
import { partitionKey } from '../../../../base/partition-key.ts'
import type { ClusterImage, TopicImage } from '../../../../cluster/image.ts'
import { TRANSACTIONS_TOPIC, hasUserRecords } from '../../../../cluster/topic-name.ts'
import type { GroupState } from '../../../../tier/bucket/snapshot.ts'
import { topicSettingsOf } from '../../../../broker/partitions/topic-rules.ts'
import { coordinatorEpochs, type MomentDeps } from './context.ts'
import type { CompactionLimit, Report } from './methods.ts'
import type { Participants } from './participant.ts'

/** A moment before it is adapted to a store. */
export interface Capture {
  readonly atMs: number
  readonly topics: readonly Pick<TopicImage, 'id' | 'name' | 'partitions'>[]
  /** By `keyOf`. Only a partition that is not archived, or is omitted, may be missing. */
  readonly reports: ReadonlyMap<string, Report>
  readonly groups: readonly GroupState[]
}

type CaptureDeps = Pick<
  MomentDeps,
  'member' | 'ports' | 'settings' | 'coordinators' | 'queueStates' | 'log'
> & { readonly omitsLeaderless?: boolean }

const unavailable = (reason: string): OperatingError =>
  new OperatingError('retry', `Cannot record a moment: ${reason}`)

/** Throws `retry` if a leader or coordinator is unavailable, or changes meanwhile. */
export async function capture(
  deps: CaptureDeps,
  brokers: Participants,
  limits: readonly CompactionLimit[],
): Promise<Capture> {
  const { member, coordinators, ports } = deps
  const image = member.image()
  const epochs = coordinatorEpochs(image)
  const queues = await deps.queueStates.archive(() =>
    Promise.reject(unavailable('a coordinator of queues is unavailable')),
  )
  const read = async (): Promise<Capture> => {
    const collected = await coordinators.collect()
    if (collected.includes(null)) throw unavailable('a coordinator of groups is unavailable')
    const groups = [...collected.flatMap((records) => records ?? []), ...queues]
    const reports = await readReports(image, brokers)
    const topics = checkedTopics(deps, member.image(), reports)
    return { atMs: Math.floor(ports.clock.wallMs()), topics, reports, groups }
  }
  // The first reading fails without a hold if a broker is unavailable, and opens idle partitions.
  let captured = await read()
  const shards = image.topicByName(TRANSACTIONS_TOPIC)?.partitions.values()
  if (shards !== undefined) {
    const holders = [...new Set(Array.from(shards, ({ leader }) => leader))]
    const token = ports.crypto.random()
    const others = image.liveBrokers().filter(({ id }) => !holders.includes(id))
    const allHold = async (
      call: (id: number) => ReturnType<Participants['hold']>,
    ): Promise<boolean> =>
      (await Promise.all(holders.map(call))).every((response) => response?.isHeld === true)
    let isHeld = await allHold((id) => brokers.hold(id, { token, epochs }))
    try {
      if (isHeld) captured = await read()
    } finally {
      isHeld = (await allHold((id) => brokers.release(id, { token, limits }))) && isHeld
    }
    if (!isHeld) throw unavailable('a transaction or its coordinator is slow')
    await Promise.all(others.map(({ id }) => brokers.release(id, { token, limits })))
  }
  // A deposed leader may have responded. Its successor needs a change of the metadata first.
  await deps.log.fresh.catchUp()
  if (coordinatorEpochs(member.image()) !== epochs) throw unavailable('a coordinator has moved')
  return { ...captured, topics: checkedTopics(deps, member.image(), captured.reports) }
}

async function readReports(
  image: ClusterImage,
  brokers: Participants,
): Promise<Map<string, Report>> {
  const responses = await Promise.all(image.liveBrokers().map(({ id }) => brokers.read(id, {})))
  const reports = responses.flatMap((response) => response?.reports ?? [])
  // The latest epoch wins.
  reports.sort((a, b) => a.epoch - b.epoch)
  return new Map(reports.map((report) => [partitionKey(report.topicId, report.index), report]))
}

/** Returns the users' topics. Throws unless the current leader has reported each archived one. */
function checkedTopics(
  { settings, omitsLeaderless = false }: CaptureDeps,
  image: ClusterImage,
  reports: ReadonlyMap<string, Report>,
): TopicImage[] {
  const topics = [...image.allTopics()].filter(({ name }) => hasUserRecords(name))
  for (const topic of topics) {
    if (!topicSettingsOf(image, settings, topic).isArchiving) continue
    for (const { index, leader, leaderEpoch } of topic.partitions.values()) {
      if (omitsLeaderless && !image.isLive(leader)) continue
      if (reports.get(partitionKey(topic.id, index))?.epoch === leaderEpoch) continue
      throw unavailable(`${topic.name}-${index} has no steady leader`)
    }
  }
  return topics
}
