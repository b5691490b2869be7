// Judges the availability and the durability of a cluster's records. The functions are pure.
import type { Diagnostics } from '../../wire/diagnostics.ts'
import type { Survey } from '../client/cluster.ts'
import { partitionHealth, type PartitionHealth } from '../commands/cluster/health.ts'
import { bytesText, namesText, verdictsOf, type Finding } from './finding.ts'

const DETAILS = "'stratalog cluster status' has the details."
const REMEDIES: Readonly<Record<PartitionHealth['state'], string | null>> = {
  healthy: null,
  moving: null,
  'under-replicated': 'Stop no broker until the missing replicas have caught up.',
  'read-only': 'Writes wait for more replicas. Start their brokers.',
  sealing: 'A failover is in progress. If it lasts, start the stopped brokers.',
  offline: "Start their brokers, or read the leader's log.",
}

/** Judges the partitions and their archives. */
export function judgeData(survey: Survey, brokers: readonly Diagnostics[]): Finding[] {
  const health = partitionHealth(survey)
  return [...judgePartitions(health), ...judgeArchive(brokers), ...judgeRisk(survey, health)]
}

function judgePartitions(health: readonly PartitionHealth[]): Finding[] {
  const { ok, fail } = verdictsOf('partitions')
  const groups = [...Map.groupBy(health, ({ state }) => state)]
  const problems = groups.flatMap(([state, members]) => {
    const remedy = REMEDIES[state]
    if (remedy === null) return []
    const names = namesText(members.map((one) => `${one.topic.name}-${one.partition.index}`))
    return fail(`${members.length} ${state}: ${names}`, `${remedy} ${DETAILS}`)
  })
  if (problems.length > 0) return problems
  return [ok(groups.map(([state, members]) => `${members.length} ${state}`).join(', ') || 'none')]
}

function judgeArchive(brokers: readonly Diagnostics[]): Finding[] {
  const { ok, warn, fail } = verdictsOf('archive')
  const failing = brokers.flatMap(({ unarchivableTopics }) => unarchivableTopics)
  const local = brokers.flatMap(({ locallyArchivedTopics }) => locallyArchivedTopics)
  if (failing.length > 0) {
    const advice = "'stratalog topic describe' shows the cause. 'tier doctor' tests the bucket."
    return [fail(`uploads fail for ${namesText(failing)}, so the disks fill`, advice)]
  }
  if (local.length > 0) {
    const text = `the archive of ${namesText(local)} is inside the data directory`
    return [warn(text, 'It is lost with the disk. Move it to a bucket; see docs/tier.md.')]
  }
  return brokers.length === 0 ? [] : [ok('no upload is failing')]
}

/** Bytes are at risk if the archive lacks them and their in-sync replicas share one machine. */
function judgeRisk({ image }: Survey, health: readonly PartitionHealth[]): Finding[] {
  const { ok, skip, warn } = verdictsOf('bytes-at-risk')
  const isConfined = (ids: readonly number[]): boolean =>
    new Set(ids.map((id) => image.broker(id)?.host)).size <= 1
  const bytesOf = ({ report }: PartitionHealth): number => report?.unarchivedBytes ?? 0
  const sizeOf = (some: readonly PartitionHealth[]): string =>
    bytesText(some.reduce((sum, one) => sum + bytesOf(one), 0))
  const exposed = health
    .filter((one) => bytesOf(one) > 0 && isConfined(one.inSync))
    .sort((a, b) => bytesOf(b) - bytesOf(a))
  const byAdvice = Map.groupBy(exposed, ({ partition }) => {
    if (!isConfined(partition.replicas)) return 'Start the brokers of the other replicas.'
    return isConfined([...image.state.brokers.keys()])
      ? 'Add brokers on other machines, or set remote.storage.enable=true with a bucket.'
      : "Add replicas with 'stratalog topic alter TOPIC --replicas 3'."
  })
  const findings = [...byAdvice].map(([advice, some]) => {
    const topics = namesText(some.map(({ topic }) => topic.name))
    return warn(`${sizeOf(some)} of ${topics} are in sync on only one machine`, advice)
  })
  const unknown = health.filter(({ state }) => state === 'offline').length
  if (unknown > 0) {
    findings.push(skip(`${unknown} offline partition(s) are not counted`, 'Correct those first.'))
  }
  if (findings.length > 0) return findings
  return [ok(`none; the ${sizeOf(health)} outside the archive are on several machines`)]
}
