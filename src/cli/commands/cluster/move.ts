// `cluster move` gives one partition other brokers or another leader. It uses Kafka's APIs for
// reassignments and elections, so it works with every release. It also refuses the targets for
// which Kafka's API would start a move that cannot end.
import { Command, Option } from 'commander'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, UsageError } from '../../../base/errors.ts'
import type { ClusterImage, PartitionImage } from '../../../cluster/image.ts'
import { sameMembers } from '../../../cluster/image.ts'
import { isMoving } from '../../../cluster/placement/balance.ts'
import { totalOverlap } from '../../../cluster/placement/copysets.ts'
import { isEligible } from '../../../cluster/placement/placer.ts'
import { alterPartitionReassignments } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import { clusterMetadata } from '../../../manage/client/admin/cluster.ts'
import { check } from '../../../manage/client/retry.ts'
import type { Io } from '../../io.ts'
import { wholeNumber } from '../../values.ts'
import type { ListingFlags } from '../common.ts'
import { withClient, withListing } from '../common.ts'
import { electPreferred } from './elect.ts'
import type { WaitFlags } from './shared.ts'
import { awaitMoves, printJson, withWait } from './shared.ts'

interface MoveFlags extends ListingFlags, WaitFlags {
  readonly to?: readonly number[]
  readonly from?: readonly number[]
  readonly cancel?: true
}

function brokerIds(text: string, flag: string): number[] {
  const ids = text.split(',').map((id) => wholeNumber(id, flag, { min: 0, max: 0x7fffffff }))
  if (new Set(ids).size < ids.length) throw new UsageError(`${flag} names a broker twice: ${text}`)
  return ids
}

/** The replicas that the flags ask for. Throws UsageError. */
function wantedReplicas(
  name: string,
  { replicas, previousReplicas }: PartitionImage,
  { from, to }: MoveFlags,
): readonly number[] {
  if (to === undefined) {
    if (previousReplicas === null) throw new UsageError(`${name} has no move to cancel`)
    return previousReplicas
  }
  const has = `${name} has its replicas on ${replicas.join(',')}`
  if (from === undefined) {
    if (to.length === replicas.length) return to
    throw new UsageError(
      `${has}, so --to needs ${replicas.length} broker(s). Add --from to replace only some, ` +
        "or change their number with 'stratalog topic alter NAME --replicas N'",
    )
  }
  if (from.length !== to.length) throw new UsageError('--from and --to need equally many brokers')
  const absent = from.find((id) => !replicas.includes(id))
  if (absent !== undefined) throw new UsageError(`${has}, and none on broker ${absent}`)
  const next = replicas.map((id) => to[from.indexOf(id)] ?? id)
  if (new Set(next).size < next.length)
    throw new UsageError(`${has}, and a broker cannot hold two of them`)
  return next
}

function checkTarget(image: ClusterImage, id: number): void {
  const broker = image.broker(id)
  if (broker === undefined) {
    const ids = image.brokers().map((one) => one.id)
    throw new UsageError(`Broker ${id} is not registered; the brokers are ${ids.join(', ')}`)
  }
  if (isEligible(broker)) return
  const reason = broker.fenced ? 'is down; start it first' : 'is draining; undrain it first'
  throw new KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, `Broker ${id} ${reason}`)
}

async function move(
  client: Client,
  io: Io,
  { topic, indexText }: { readonly topic: string; readonly indexText: string },
  flags: MoveFlags,
): Promise<void> {
  const { image } = await clusterMetadata(client)
  const partitions = image.topicByName(topic)?.partitions
  const range = { min: 0, max: (partitions?.size ?? Infinity) - 1 }
  const partition = partitions?.get(wholeNumber(indexText, '<partition>', range))
  if (partition === undefined)
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `There is no topic ${topic}`)
  const { index, replicas: from, copyset } = partition
  const name = `${topic}-${index}`
  const to = wantedReplicas(name, partition, flags)
  const cancels = flags.cancel === true
  const isNew = (id: number, at: number): boolean =>
    at === 0 ? id !== from[0] : !from.includes(id)
  for (const id of cancels ? [] : to.filter(isNew)) checkTarget(image, id)
  const response = await client.callAny(alterPartitionReassignments, {
    topics: [
      { name: topic, partitions: [{ partitionIndex: index, replicas: cancels ? null : to }] },
    ],
  })
  for (const result of [response, ...response.responses.flatMap((one) => one.partitions)])
    check(result.errorCode, `Cannot move ${name}`, result.errorMessage)
  const shared = (ids: readonly number[]): number =>
    totalOverlap(ids.flatMap((id) => image.broker(id) ?? []))
  if (!cancels && shared(to) > shared(from))
    await io.err.write(`warning: more replicas of ${name} now share a host or rack\n`)
  await awaitMoves(
    client,
    io,
    flags,
    (one, of) => of.name === topic && one.index === index && isMoving(one),
  )
  // A broker can take over only once it has the log. Otherwise the controller elects it later.
  const isCopied = flags.wait === true || sameMembers(to, copyset)
  if (isCopied && !cancels && isEligible(image.broker(to[0] ?? -1))) {
    for (const { code, message } of await electPreferred(client, { topic, partitions: [index] }))
      check(code, `Cannot make broker ${to[0]} the leader of ${name}`, message)
  }
  if (flags.json === true) return printJson(io, { topic, partition: index, from, to })
  await io.out.write(`${name} ${isCopied ? 'is on' : 'is moving to'} ${to.join(',')}\n`)
}

/** The `cluster move` command. */
export function moveCommand(io: Io): Command {
  const brokers = (flag: string, help: string): Option =>
    new Option(`${flag} <brokers>`, help).argParser((text) => brokerIds(text, flag))
  return withWait(withListing(new Command('move')))
    .description('move one partition to other brokers, or to another leader')
    .argument('<topic>', 'topic name')
    .argument('<partition>', 'partition number')
    .addOption(brokers('--to', 'node ids of all replicas, leader first, such as 4,2,3'))
    .addOption(brokers('--from', 'replace only these node ids, with those of --to'))
    .addOption(new Option('--cancel', 'undo a move that has not ended').conflicts(['from', 'to']))
    .action((topic: string, indexText: string, flags: MoveFlags) => {
      if (flags.to === undefined && flags.cancel !== true)
        throw new UsageError('Name the new brokers with --to, or give --cancel')
      return withClient(flags, io, (client) => move(client, io, { topic, indexText }, flags))
    })
}
