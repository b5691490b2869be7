// Applies the purge rule of replicas (replication/core/purge.ts) to mirrors of a Stratalog source.
//
// A purge beyond a mirror's end may have cancelled a record that the mirror has. It cannot if the
// source had compacted that far before the copy began. The role stores that offset before the first
// fetch, and a leader of the source that has compacted less lowers it.
import { roleOf, type Link } from '../../../../cluster/links/state.ts'
import type { Compaction } from '../../ports/source.ts'
import type { LinkDeps } from '../context.ts'
import type { SourceCluster } from '../source/cluster.ts'
import { commitAll, orNull } from '../tasks.ts'
import type { Mirror } from './mirror.ts'

/** One revision of a link, with its client of the source. */
export interface Copying {
  readonly deps: LinkDeps
  readonly link: Link
  readonly source: SourceCluster
}

/** Asks a broker of the source. It omits the partitions that it leads no more. */
export async function compactionOf(
  { source }: Copying,
  brokerId: number,
  mirrors: readonly Mirror[],
): Promise<Map<Mirror, Compaction>> {
  if (mirrors.length === 0) return new Map()
  const partitions = mirrors.map(({ role, leader, sourceEpoch: epoch }) => {
    return { topicId: role.sourceId, partition: leader.index, epoch }
  })
  const all = await source.ask<(Compaction | null)[]>(
    { action: 'compaction', partitions },
    await source.at(source.brokers.get(brokerId)),
  )
  return new Map(mirrors.flatMap((mirror, at) => (all[at] ? [[mirror, all[at]]] : [])))
}

/** Stores the offsets before the first fetch from a leader. Returns the mirrors that must wait. */
export async function storeCleaned(
  owner: Copying,
  brokerId: number,
  mirrors: readonly Mirror[],
): Promise<Mirror[]> {
  const { deps, link } = owner
  const unfinished = mirrors.filter((one) => one.isEmpty || one.position < one.cleanedTo)
  const found = await compactionOf(owner, brokerId, unfinished)
  const isDue = (mirror: Mirror): boolean => {
    const cleanedTo = found.get(mirror)?.cleanedTo ?? -1
    return mirror.isEmpty ? cleanedTo !== mirror.cleanedTo : cleanedTo < mirror.cleanedTo
  }
  // The successor of a deposed leader may have records.
  const due: Mirror[] = []
  for (const mirror of found.keys())
    if (isDue(mirror) && (await mirror.leader.confirmEpoch())) due.push(mirror)
  const image = deps.member.image()
  const topics = [...Map.groupBy(due, ({ leader }) => leader.topicId)].flatMap(([id, own]) => {
    const [name, before] = [image.topicById(id)?.name, roleOf(image, id)]
    if (name === undefined || before === undefined) return []
    const cleaned = { ...before.cleaned }
    for (const mirror of own) cleaned[mirror.leader.index] = found.get(mirror)?.cleanedTo ?? 0
    return { name, id, before, role: { ...before, cleaned } }
  })
  const { name, revision } = link
  if (topics.length > 0) await orNull(commitAll(deps, { name, revision, topics }))
  return unfinished.filter(isDue)
}
