// Records which cluster wrote each range of a topic's offsets, because the schema ids of a record
// belong to that cluster's registry. A mirror has the eras of its source. A promotion, a failover
// or a restore ends the open era, and begins one of this cluster.
//
// The topic `_schemas` has eras too. They name the clusters whose ids this registry holds.
import { DECIMAL_SETTING, SYNCED_SETTING, endsAfter } from '../../services/schemas/ports/origins.ts'
import type { Era, Origins } from '../../services/schemas/ports/origins.ts'
import type { ClusterImage } from '../image.ts'
import { SCHEMAS_TOPIC } from '../topic-name.ts'
import { isCopy, roleOf, sharersOf, type Role } from './state.ts'

type Writers = NonNullable<Role['writers']>

/** Ends all eras by `ends` at the latest, and opens one of `clusterId`. */
export const continued = (
  eras: readonly Era[],
  ends: readonly number[],
  clusterId: string,
): Era[] => [
  ...eras.map((era) => ({
    ...era,
    ends: ends.map((end, at) => (endsAfter(era, at, end) ? end : (era.ends?.[at] ?? 0))),
  })),
  { clusterIds: [clusterId] },
]

/** The eras of a topic that has `role` in the cluster `clusterId`. */
export function erasOf(role: Role | null | undefined, clusterId: string): readonly Era[] {
  if (!role) return [{ clusterIds: [clusterId] }]
  const eras =
    role.writers?.generation === role.generation
      ? role.writers.eras
      : unrecordedEras(role, clusterId)
  if (role.shares === undefined) return eras
  // The rows of a shared table keep no origin, so any of its clusters may have written each.
  return eras.map((era) => ({
    ...era,
    clusterIds: [...new Set([...era.clusterIds, ...sharersOf(role)])],
  }))
}

/**
 * An older broker records only the last move of a topic. A stand-in with the link's name takes the
 * place of the earlier writers. `_schemas` has the same one if it has moved with the topic.
 */
function unrecordedEras(role: Role, clusterId: string): Era[] {
  const { generation, parting, state } = role
  const source = role.origins.at(-1) ?? clusterId
  const [former, current] = isCopy(role) ? [clusterId, source] : [source, clusterId]
  const standIn = `link.${role.link}`
  if (generation === 0) return [{ clusterIds: [current] }]
  if (parting === undefined) return [{ clusterIds: [standIn, current] }]
  // The parting of a frozen topic belongs to its next move.
  const isFirst = generation === 1 && state !== 'frozen'
  const clusterIds = isFirst ? [former] : [standIn, source]
  return continued([{ clusterIds }], parting.nexts, current)
}

/** The writers of a mirror, whose source has `role` in the cluster `clusterId`. */
export const mirroredWriters = (role: Role | undefined, clusterId: string): Writers => ({
  generation: role?.generation ?? 0,
  eras: erasOf(role, clusterId),
})

/** Carries a topic's eras from its `former` role into `role`, if it freezes or is released. */
export function withWriters(clusterId: string, former: Role | null, role: Role): Role {
  const { state, generation, parting } = role
  const eras = erasOf(former, clusterId)
  if (state === 'frozen') return { ...role, writers: { generation, eras } }
  if (state !== 'writable' || former?.state !== 'frozen' || parting === undefined) return role
  return { ...role, writers: { generation, eras: continued(eras, parting.nexts, clusterId) } }
}

const clustersOf = (eras: readonly Era[]): string[] => [
  ...new Set(eras.flatMap(({ clusterIds }) => clusterIds)),
]

/** The writers of a new topic that gets the records of these tails of a topic with `role`. */
export function savedWriters(
  clusterId: string,
  role: Role,
  tails: readonly Readonly<Record<'partition' | 'from' | 'records', number>>[],
): Writers {
  const eras = erasOf(role, clusterId).filter((era) =>
    tails.some(({ partition, from }) => endsAfter(era, partition, from)),
  )
  const end = tails.reduce((sum, { records }) => sum + records, 0)
  return { generation: 0, eras: continued([{ clusterIds: clustersOf(eras) }], [end], clusterId) }
}

/** The writers of a new topic that gets so many records of each era, one era after the other. */
export function orderedWriters(
  clusterId: string,
  parts: readonly { readonly era: Era; readonly records: number }[],
): Writers {
  let end = 0
  const eras = parts.map(({ era, records }) => ({ ...era, ends: [(end += records)] }))
  return { generation: 0, eras: continued(eras, [end], clusterId) }
}

function erasIn(image: ClusterImage, name: string): readonly Era[] {
  const role = roleOf(image, image.topicByName(name)?.id ?? '')
  const [, savedFrom] = /^(.+)\/\d+$/.exec(role?.sourceId ?? '') ?? []
  if (role?.writers !== undefined || savedFrom === undefined || !/\.cut-\d+$/.test(name))
    return erasOf(role, image.clusterId)
  // An older broker has saved these records at a failover. Their topic may be gone.
  const original = roleOf(image, savedFrom)
  return [{ clusterIds: original ? clustersOf(erasOf(original, image.clusterId)) : ['unknown'] }]
}

/** Tells the readers of a topic which of its records they may decode by id. */
export function originsOf(image: ClusterImage, name: string): Origins {
  const synced = image
    .topicByName(SCHEMAS_TOPIC)
    ?.configs.get(SYNCED_SETTING)
    ?.match(/[^\s,]+/g)
  const known = [image.clusterId, ...clustersOf(erasIn(image, SCHEMAS_TOPIC)), ...(synced ?? [])]
  const decimalForm = image.topicByName(name)?.configs.get(DECIMAL_SETTING)?.trim().toLowerCase()
  return { eras: erasIn(image, name), known: [...new Set(known)], decimalForm }
}
