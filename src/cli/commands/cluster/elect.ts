// `cluster elect` returns leadership to preferred leaders. With `--accept-loss` it instead
// continues the partitions that wait for lost replicas. It observes them twice, so that an ordinary
// failover is not mistaken for a stuck one.
import { Command, Option } from 'commander'
import { ErrorCode } from '../../../base/error-codes.ts'
import { UsageError } from '../../../base/errors.ts'
import type { PartitionName } from '../../../cluster/decide/moves/assignments.ts'
import type { StuckPartition } from '../../../cluster/decide/elections.ts'
import { lacksQuorum } from '../../../cluster/decide/elections.ts'
import type { Outcome } from '../../../cluster/decision.ts'
import { OK } from '../../../cluster/decision.ts'
import type { PartitionHealth } from '../../../cluster/health/partition-health.ts'
import { partitionHealth } from '../../../cluster/health/partition-health.ts'
import { ClusterAction } from '../../../wire/cluster-admin.ts'
import { electLeaders } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import { requestAction, surveyCluster } from '../../../manage/client/admin/cluster.ts'
import { check, pause } from '../../../manage/client/retry.ts'
import type { Io } from '../../io.ts'
import { CheckFailedError } from '../../io.ts'
import { printRows } from '../../output.ts'
import { wholeNumber } from '../../values.ts'
import type { ListingFlags } from '../common.ts'
import { withClient, withListing } from '../common.ts'
import { collapseInternal } from './shared.ts'

const HANDOVER_MS = 30_000
const STUCK_MS = 1000

interface ElectFlags extends ListingFlags {
  readonly partition?: string
  readonly acceptLoss?: true
  readonly all?: true
}

/** Partitions of one topic, or null for the whole cluster. */
type Scope = { readonly topic: string; readonly partitions: readonly number[] } | null

type Election = PartitionName & Outcome

async function scopeOf(
  client: Client,
  topic: string | undefined,
  { partition }: ElectFlags,
): Promise<Scope> {
  if (topic === undefined) return null
  const { leaders } = await client.layout(topic)
  if (partition === undefined) return { topic, partitions: [...leaders.keys()] }
  return {
    topic,
    partitions: [wholeNumber(partition, '--partition', { min: 0, max: leaders.length - 1 })],
  }
}

/** Hands partitions to their preferred leaders, and returns those that needed it. */
export async function electPreferred(client: Client, scope: Scope): Promise<Election[]> {
  const response = await client.callAny(electLeaders, {
    topicPartitions: scope === null ? null : [scope],
    timeoutMs: HANDOVER_MS,
  })
  check(response.errorCode, "Cannot elect leaders; see 'stratalog cluster status'")
  return response.replicaElectionResults.flatMap(({ topic, partitionResult }) =>
    partitionResult
      .filter(({ errorCode }) => errorCode !== ErrorCode.ELECTION_NOT_NEEDED)
      .map(({ partitionId: index, errorCode: code, errorMessage: message }) => ({
        topic,
        index,
        code,
        message,
      })),
  )
}

/** A leader that has its seal quorum is only copying records and needs no help. */
function cannotSeal({ state, partition, down, notWhole }: PartitionHealth): boolean {
  const { copyset, quorum } = partition.unsettled ?? partition
  const whole = copyset.filter((id) => !down.includes(id) && !notWhole.includes(id))
  return state === 'sealing' && whole.length < quorum.seal
}

async function stuckPartitions(client: Client, scope: Scope): Promise<StuckPartition[]> {
  const survey = await surveyCluster(client)
  return partitionHealth(survey)
    .filter(
      (health) =>
        cannotSeal(health) ||
        (health.state !== 'under-replicated' && lacksQuorum(survey.image, health.partition)),
    )
    .map(({ topic, partition }) => ({
      topic: topic.name,
      index: partition.index,
      epoch: partition.leaderEpoch,
    }))
    .filter(
      ({ topic, index }) =>
        scope === null || (topic === scope.topic && scope.partitions.includes(index)),
    )
}

async function acceptLoss(client: Client, scope: Scope): Promise<Election[]> {
  const earlier = new Set((await stuckPartitions(client, scope)).map((one) => JSON.stringify(one)))
  if (earlier.size === 0) return []
  await pause(STUCK_MS, client.stopped)
  const partitions = (await stuckPartitions(client, scope)).filter((one) =>
    earlier.has(JSON.stringify(one)),
  )
  const { outcomes } = await requestAction(client, {
    action: ClusterAction.ACCEPT_LOSS,
    partitions,
  })
  return partitions.map((partition, at) => ({ ...partition, ...(outcomes[at] ?? OK) }))
}

/** The `cluster elect` command. */
export function electCommand(io: Io): Command {
  return withListing(new Command('elect'))
    .description('return leadership to the preferred leaders; exit 3 if an election fails')
    .argument('[topic]', 'default: all topics')
    .option('--partition <n>', 'only this partition of the topic')
    .option('--accept-loss', 'continue stuck partitions; acknowledged records may be lost')
    .addOption(new Option('--all', 'confirm --accept-loss for all topics').conflicts('partition'))
    .action(async (name: string | undefined, flags: ElectFlags) => {
      const acceptsLoss = flags.acceptLoss === true
      if (name === undefined && flags.partition !== undefined)
        throw new UsageError('--partition needs a topic')
      if (acceptsLoss && (name === undefined) !== (flags.all === true)) {
        throw new UsageError(
          '--accept-loss can lose acknowledged records; give either a topic or --all',
        )
      }
      const elect = acceptsLoss ? acceptLoss : electPreferred
      const elections = await withClient(flags, io, async (client) =>
        elect(client, await scopeOf(client, name, flags)),
      )
      const rows = elections.map(({ topic, index, code, message }) => ({
        topic,
        partition: index,
        elected: code === ErrorCode.NONE,
        error: message,
      }))
      const empty = acceptsLoss ? 'no partition is stuck' : 'the preferred leaders already lead'
      const isWhole = flags.json === true || name !== undefined
      const shown = isWhole ? rows : collapseInternal(rows, ['elected', 'error'])
      await printRows(io, shown, { json: flags.json === true, empty })
      const failed = rows.filter(({ elected }) => !elected).length
      if (failed > 0) throw new CheckFailedError(`${failed} election(s) failed`)
    })
}
