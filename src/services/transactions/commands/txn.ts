// `txn list | describe | abort` show who holds back read_committed consumers, and end it. A live
// transaction is aborted by its coordinator, in all its partitions. Only a hanging one gets a
// marker from here.
import { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import type { Client } from '../../../manage/client/client.ts'
import type { TopicPartition } from '../../../manage/client/records/offsets.ts'
import { withBootstrap, withClient, withListing } from '../../../cli/commands/common.ts'
import type { ClientFlags, ListingFlags } from '../../../cli/commands/common.ts'
import { CheckFailedError, type Io } from '../../../cli/io.ts'
import { printFields, printRows, printStatus, type Row } from '../../../cli/output.ts'
import { commandLine } from '../../../manage/shell.ts'
import { wholeNumber } from '../../../cli/values.ts'
import type { TransactionState } from '../../../wire/messages/65-describe-transactions.ts'
import * as transactions from './requests.ts'
import type { Blocker } from './requests.ts'

interface PlaceFlags {
  readonly topic?: string
  readonly partition?: string
}

interface ListFlags extends ListingFlags, PlaceFlags {
  readonly all?: true
  readonly hanging?: true
}

interface AbortFlags extends ClientFlags, PlaceFlags {
  readonly producer?: string
  readonly force?: true
}

/** The `txn` command with its subcommands. */
export function txnCommand(io: Io): Command {
  return new Command('txn')
    .description('list, describe and abort transactions')
    .addCommand(listCommand(io))
    .addCommand(describeCommand(io))
    .addCommand(abortCommand(io))
}

const isOpen = ({ transactionState }: TransactionState): boolean =>
  transactions.OPEN_STATES.includes(transactionState)

const openMs = (one: TransactionState): number | null =>
  isOpen(one) ? Math.max(0, Date.now() - one.transactionStartTimeMs) : null

const transactionRow = (one: TransactionState): Row => ({
  id: one.transactionalId,
  state: one.transactionState,
  producer: one.producerId,
  epoch: one.producerEpoch,
  openMs: openMs(one),
  timeoutMs: one.transactionTimeoutMs,
})

const blockerRow = ({ owner, isHanging, ...open }: Blocker): Row => ({
  topic: open.topic,
  partition: open.partition,
  from: open.currentTxnStartOffset,
  producer: open.producerId,
  epoch: open.producerEpoch,
  id: owner?.transactionalId ?? null,
  state: isHanging ? 'hanging' : open.isMirrored ? 'mirrored' : (owner?.transactionState ?? null),
  openMs: owner === null || isHanging ? null : openMs(owner),
})

/** Returns the partitions that the flags select. Without a topic these are all partitions. */
async function placesOf(client: Client, flags: PlaceFlags): Promise<TopicPartition[]> {
  const { topic, partition } = flags
  if (topic === undefined) {
    return (await client.metadata(null)).topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex }) => ({ topic: name ?? '', partition: partitionIndex })),
    )
  }
  if (partition !== undefined) {
    return [
      { topic, partition: wholeNumber(partition, '--partition', { min: 0, max: 0x7fffffff }) },
    ]
  }
  return (await client.layout(topic)).leaders.map((_, index) => ({ topic, partition: index }))
}

function listCommand(io: Io): Command {
  return withListing(new Command('list'))
    .description('list open transactions, or those that hold back the readers of a topic')
    .option('--topic <name>', "list by partition; the first of each blocks the partition's readers")
    .option('--partition <n>', 'with --topic: only this partition')
    .option('--hanging', 'search the partitions for transactions that no coordinator will end')
    .option('--all', 'also list the transactional ids without an open transaction')
    .action(async (flags: ListFlags) => {
      const json = flags.json === true
      const isByPartition = flags.topic !== undefined || flags.hanging === true
      if (flags.partition !== undefined && flags.topic === undefined) {
        throw new UsageError('--partition needs --topic')
      }
      if (isByPartition && flags.all) throw new UsageError('--all excludes --topic and --hanging')
      const empty = `no transaction is ${flags.hanging ? 'hanging' : 'open'}`
      await withClient(flags, io, async (client) => {
        if (!isByPartition) {
          const stateFilters = flags.all ? [] : transactions.OPEN_STATES
          const found = await transactions.findTransactions(client, { stateFilters })
          const rows = found.map((one) => ({
            ...transactionRow(one),
            coordinator: one.coordinator,
          }))
          return printRows(io, rows, { json, empty })
        }
        const blockers = await transactions.findBlockers(client, await placesOf(client, flags))
        const hanging = blockers.filter(({ isHanging }) => isHanging)
        await printRows(io, (flags.hanging ? hanging : blockers).map(blockerRow), { json, empty })
        for (const { topic, partition, producerId } of hanging) {
          const advice =
            `stratalog txn abort --topic ${topic} ` +
            `--partition ${partition} --producer ${producerId}`
          await printStatus(io, json, `end the hanging transaction with: ${advice}`)
        }
      })
    })
}

function describeCommand(io: Io): Command {
  return withListing(new Command('describe'))
    .description('show the state and the partitions of a transactional id')
    .argument('<id>')
    .action(async (id: string, flags: ListingFlags) => {
      const found = await withClient(flags, io, (client) =>
        transactions.describeTransaction(client, id),
      )
      // The coordinator lists them in the order in which the producer's requests arrived.
      const topics = found.topics.toSorted((a, b) => a.topic.localeCompare(b.topic))
      const partitions = topics.flatMap(({ topic, partitions: indexes }) =>
        indexes.toSorted((a, b) => a - b).map((index) => `${topic}-${index}`),
      )
      await printFields(io, { ...transactionRow(found), partitions }, flags.json === true)
    })
}

function abortCommand(io: Io): Command {
  return withBootstrap(new Command('abort'))
    .description('abort an open transaction and fence its producer')
    .argument('[id]', 'transactional id')
    .option('--topic <name>', 'instead of an id: a topic in which the transaction is open')
    .option('--partition <n>', 'with --topic: the partition')
    .option('--producer <id>', 'with --topic: the producer id')
    .option('--force', 'with --topic: abort although no transactional id was found')
    .action(async (id: string | undefined, flags: AbortFlags) => {
      const given = [flags.topic, flags.partition, flags.producer].filter(
        (one) => one !== undefined,
      )
      if (given.length !== (id === undefined ? 3 : 0)) {
        throw new UsageError('Name a transactional id, or --topic, --partition and --producer')
      }
      const outcome = await withClient(flags, io, async (client) =>
        id === undefined
          ? abortInPartition(client, flags)
          : abortLive(client, await transactions.describeTransaction(client, id)),
      )
      await printStatus(io, false, outcome)
    })
}

async function abortLive(client: Client, transaction: TransactionState): Promise<string> {
  const id = commandLine(transaction.transactionalId)
  if (!isOpen(transaction)) return `${id} has no open transaction`
  if (transaction.transactionState === 'PrepareCommit') {
    const text = `${id} has committed. It ends once all its partitions accept writes`
    throw new CheckFailedError(`${text}; see 'stratalog cluster status'`)
  }
  await transactions.fence(client, transaction)
  return `fenced the producer of ${id}; what it had not committed is aborted`
}

async function abortInPartition(client: Client, flags: AbortFlags): Promise<string> {
  const range = { min: 0, max: Number.MAX_SAFE_INTEGER }
  const producerId = wholeNumber(flags.producer ?? '', '--producer', range)
  const blockers = await transactions.findBlockers(client, await placesOf(client, flags))
  const found = blockers.find((one) => one.producerId === producerId)
  const place = `${flags.topic ?? ''}-${flags.partition ?? ''}`
  if (found === undefined) return `producer ${producerId} has no open transaction in ${place}`
  if (found.isMirrored)
    throw new CheckFailedError(`${place} is a mirror: end the transaction at its source`)
  if (found.owner !== null && !found.isHanging) return abortLive(client, found.owner)
  if (found.owner === null && flags.force !== true) {
    throw new CheckFailedError(
      `Cannot find the transactional id of producer ${producerId}: its coordinator may be down, ` +
        'or you may not describe the id. An abort here could tear a live transaction. ' +
        'To abort anyway, add --force',
    )
  }
  await transactions.abortHanging(client, found)
  return `aborted the hanging transaction of producer ${producerId} in ${place}`
}
