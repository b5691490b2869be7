// Observes a cluster with the code of `cluster maintenance-check`, and changes its feature levels.
import { operation } from '../../../src/kafka-connection/dialer.ts'
import type { Client } from '../../../src/manage/client/client.ts'
import { clusterMetadata, surveyCluster } from '../../../src/manage/client/admin/cluster.ts'
import { check } from '../../../src/manage/client/retry.ts'
import { alterSettings, brokerSettings } from '../../../src/manage/client/admin/topics.ts'
import { finalizeFeatures, hasNeverJoined } from '../../../src/cluster/decide/features.ts'
import type { PartitionHealth } from '../../../src/cluster/health/partition-health.ts'
import {
  brokersBehind,
  judge,
  stopRisks,
  type Verdict,
} from '../../../src/cluster/health/verdict.ts'
import { holdersOf, type ClusterImage } from '../../../src/cluster/image.ts'
import { LOCK_TOPIC } from '../../../src/cluster/topic-name.ts'
import { STRATALOG_FEATURE } from '../../../src/base/version.ts'
import {
  updateFeaturesRequest,
  updateFeaturesResponse,
} from '../../../src/wire/messages/57-update-features.ts'
import { outlasts, type Health, type Member, type Registration } from './decide.ts'

const AUTOMATIC = 'auto.feature.upgrade.enable'

const nameOf = ({ topic, partition }: PartitionHealth): string => `${topic.name}-${partition.index}`

function stopRiskOf(verdict: Verdict, id: number, allowsDowntime: boolean): string | null {
  if (verdict.survey.image.topicByName(LOCK_TOPIC)) return "'stratalog cluster lock' is held"
  const behind = brokersBehind(verdict).filter((other) => other !== id)
  if (behind.length > 0) return `broker ${behind.join(', ')} must catch up first`
  const { quorum, partitions } = stopRisks(verdict, [id])
  const [first] = partitions
  if (quorum !== null || first === undefined || allowsDowntime) return quorum
  return `${nameOf(first.health)}: ${first.risk}; add replicas, or set spec.allowDowntime`
}

/** Returns the levels that all brokers support and that are not in force yet. */
const upgradesOf = (image: ClusterImage): Map<string, number> =>
  new Map(
    finalizeFeatures(image).flatMap((one) =>
      one.kind === 'feature' ? [[one.name, one.level]] : [],
    ),
  )

/** Throws if the cluster has no controller. */
export async function observeHealth(
  client: Client,
  allowsDowntime: boolean,
  members: readonly Member[] = [],
  hostOfPod?: (id: number) => string,
): Promise<Health> {
  const settings = await brokerSettings(client)
  const survey = await surveyCluster(client)
  const { image, quorum } = survey
  if (quorum === null) throw new Error('the cluster has no controller')
  const verdict = judge(survey)
  const brokers = new Map<number, Registration>()
  for (const { id, fenced, draining, internal } of image.brokers()) {
    const held = verdict.partitions.filter(({ partition }) => holdersOf(partition).includes(id))
    const sole = held.find(
      ({ copies }) => !copies.some((other) => outlasts(members, { id, other })),
    )
    brokers.set(id, {
      isForeign: hostOfPod !== undefined && internal?.host !== hostOfPod(id),
      isFenced: fenced,
      isDraining: draining,
      isVoter: quorum.voters.includes(id),
      replicas: held.length,
      stopRisk: stopRiskOf(verdict, id, allowsDowntime),
      soleCopy: sole === undefined ? null : nameOf(sole),
    })
  }
  let widest = { name: '', replicas: 0 }
  let moves = 0
  image.forEachPartition(({ replicas, previousReplicas }, { name }) => {
    if (replicas.length > widest.replicas) widest = { name, replicas: replicas.length }
    if (previousReplicas !== null) moves += 1
  })
  const level = image.state.features.get(STRATALOG_FEATURE) ?? 0
  const levelMax = upgradesOf(image).get(STRATALOG_FEATURE) ?? level
  // An administrator's own choice stands. A lone broker raises its level only when it must.
  const isChosen = settings.find(({ name }) => name === AUTOMATIC)?.source !== 'default'
  const holdsLevel = isChosen || hasNeverJoined(image)
  const worst = verdict.problems.find(({ severity }) => severity === 'fail')
  const problem = worst && `${worst.text}. ${worst.advice}`
  return { brokers, problem, moves, widest, level, levelMax, holdsLevel }
}

async function finalize(client: Client, levels: ReadonlyMap<string, number>): Promise<void> {
  const response = await client.callAny(operation(updateFeaturesRequest, updateFeaturesResponse), {
    featureUpdates: [...levels].map(([feature, maxVersionLevel]) => ({ feature, maxVersionLevel })),
  })
  check(response.errorCode, 'Cannot raise the feature level', response.errorMessage)
}

/** Keeps an upgrade reversible. The setting is dynamic, so no broker restarts for it. */
export async function holdLevel(client: Client): Promise<void> {
  // A new cluster takes the levels of its release only some seconds after it has begun to serve.
  const due = upgradesOf((await clusterMetadata(client)).image)
  if (due.size > 0) await finalize(client, due)
  await alterSettings(client, 'broker', '', { set: [[AUTOMATIC, 'false']], unset: [] })
}

/** Kafka's own features follow once the level is the highest. */
export async function raiseLevel(client: Client, level: number): Promise<void> {
  const all = upgradesOf((await clusterMetadata(client)).image)
  const isHighest = all.get(STRATALOG_FEATURE) === level
  await finalize(client, isHighest ? all : new Map([[STRATALOG_FEATURE, level]]))
}
