// The `cluster` command, and its subcommands that move replicas: drain, undrain, replace and
// remove. The cluster carries out a move by itself, so interrupting a command does not stop it.
import { Command } from 'commander'
import type { ClusterImage } from '../../../cluster/image.ts'
import { holdersOf } from '../../../cluster/image.ts'
import { isEligible } from '../../../cluster/placement/placer.ts'
import { ClusterAction } from '../../../wire/cluster-admin.ts'
import { unregisterBroker } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import { clusterMetadata, requestAction } from '../../../manage/client/admin/cluster.ts'
import { check } from '../../../manage/client/retry.ts'
import type { Io } from '../../io.ts'
import { CheckFailedError } from '../../io.ts'
import type { ListingFlags } from '../common.ts'
import { withClient, withListing } from '../common.ts'
import { electCommand } from './elect.ts'
import { lockCommand, unlockCommand } from './lock.ts'
import { moveCommand } from './move.ts'
import { rebalanceCommand } from './rebalance.ts'
import { durabilityCommand, maintenanceCheckCommand, statusCommand } from './reports.ts'
import type { PartitionFilter, WaitFlags } from './shared.ts'
import { awaitMoves, brokerId, countPartitions, printJson, withWait } from './shared.ts'
import { verifyCommand } from './verify.ts'

/** Maximum topics named in one message. */
const NAMES_MAX = 5

type MoveFlags = ListingFlags & WaitFlags

/** The `cluster` command with its subcommands. */
export function clusterCommand(io: Io): Command {
  return new Command('cluster')
    .description('inspect the cluster, and move replicas and leaders between brokers')
    .addCommand(statusCommand(io))
    .addCommand(durabilityCommand(io))
    .addCommand(maintenanceCheckCommand(io))
    .addCommand(verifyCommand(io))
    .addCommand(lockCommand(io))
    .addCommand(unlockCommand(io))
    .addCommand(drainCommand(io))
    .addCommand(undrainCommand(io))
    .addCommand(replaceCommand(io))
    .addCommand(removeCommand(io))
    .addCommand(rebalanceCommand(io))
    .addCommand(moveCommand(io))
    .addCommand(electCommand(io))
}

const printResult = (io: Io, flags: ListingFlags, result: object, text: string): Promise<void> =>
  flags.json === true ? printJson(io, result) : io.out.write(`${text}\n`)

/** The topics with a replica on this broker that no other broker can take. */
function topicsWithoutSpare(image: ClusterImage, broker: number): string[] {
  const eligible = image.brokers().filter(isEligible)
  const names = new Set<string>()
  image.forEachPartition(({ replicas }, { name }) => {
    if (replicas.includes(broker) && eligible.every(({ id }) => replicas.includes(id)))
      names.add(name)
  })
  return [...names].sort()
}

/** Reports on a drain that has started, and waits for it if asked to. */
async function followDrain(
  client: Client,
  io: Io,
  flags: MoveFlags,
  broker: number,
): Promise<void> {
  const isHeld: PartitionFilter = (partition) => holdersOf(partition).includes(broker)
  const { image } = await clusterMetadata(client)
  const blocked = topicsWithoutSpare(image, broker)
  const waits = flags.wait === true && blocked.length === 0
  if (waits) await awaitMoves(client, io, flags, isHeld)
  const replicas = waits ? 0 : countPartitions(image, isHeld)
  const text =
    replicas === 0
      ? `broker ${broker} is drained; once it has stopped, run: stratalog cluster remove ${broker}`
      : `draining broker ${broker}: ${replicas} replica(s) left`
  await printResult(io, flags, { broker, draining: true, replicas, blocked }, text)
  if (blocked.length === 0) return
  const more = blocked.length > NAMES_MAX ? ` and ${blocked.length - NAMES_MAX} more` : ''
  throw new CheckFailedError(
    `Broker ${broker} hands over its leaderships, but no broker can take its replicas of ` +
      `${blocked.slice(0, NAMES_MAX).join(', ')}${more}; add a broker, or lower the replication ` +
      'factor with: stratalog topic alter NAME --replicas N',
  )
}

function drainCommand(io: Io): Command {
  return withWait(withListing(new Command('drain')))
    .description('move all leaders and replicas off a broker; exit 3 if some cannot move')
    .argument('<broker>', 'node id', brokerId)
    .action((broker: number, flags: MoveFlags) =>
      withClient(flags, io, async (client) => {
        await requestAction(client, { action: ClusterAction.DRAIN, brokerId: broker })
        await followDrain(client, io, flags, broker)
      }),
    )
}

function undrainCommand(io: Io): Command {
  return withListing(new Command('undrain'))
    .description('let a broker take leaders and replicas again')
    .argument('<broker>', 'node id', brokerId)
    .action((broker: number, flags: ListingFlags) =>
      withClient(flags, io, async (client) => {
        await requestAction(client, { action: ClusterAction.UNDRAIN, brokerId: broker })
        const text = `broker ${broker} is in service; fill it with: stratalog cluster rebalance`
        await printResult(io, flags, { broker, draining: false }, text)
      }),
    )
}

function replaceCommand(io: Io): Command {
  return withWait(withListing(new Command('replace')))
    .description('drain a running or lost broker onto one other broker')
    .argument('<broker>', 'node id of the broker that leaves', brokerId)
    .argument('<replacement>', 'node id of a live broker', brokerId)
    .action((broker: number, replacementId: number, flags: MoveFlags) =>
      withClient(flags, io, async (client) => {
        await requestAction(client, {
          action: ClusterAction.REPLACE,
          brokerId: broker,
          replacementId,
        })
        await followDrain(client, io, flags, broker)
      }),
    )
}

function removeCommand(io: Io): Command {
  return withListing(new Command('remove'))
    .description('unregister a broker that is drained and stopped')
    .argument('<broker>', 'node id', brokerId)
    .action((broker: number, flags: ListingFlags) =>
      withClient(flags, io, async (client) => {
        const { errorCode, errorMessage } = await client.callAny(unregisterBroker, {
          brokerId: broker,
        })
        check(errorCode, errorMessage ?? `Cannot remove broker ${broker}`)
        await printResult(io, flags, { broker, removed: true }, `removed broker ${broker}`)
      }),
    )
}
