// `topic create | list | describe | alter | delete` manage topics. They use only the Kafka
// protocol, so they work with any Kafka broker. The exceptions are `alter --replicas`, `cost` and
// the commands of services.
import { Command } from 'commander'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, UsageError } from '../../base/errors.ts'
import { Transport } from '../../client/transport.ts'
import type { TopicCost } from '../../ports/admin/topics.ts'
import {
  holdCommand,
  holdText,
  listHolds,
  releaseCommand,
} from '../../services/holds/commands/hold.ts'
import { HOLD_STATUS } from '../../services/holds/ports/holds.ts'
import { ICEBERG_STATUS, rebuildCommand } from '../../services/iceberg/commands/rebuild.ts'
import { ClusterAction } from '../../wire/cluster-admin.ts'
import type { Client } from '../../manage/client/client.ts'
import { requestAction } from '../../manage/client/admin/cluster.ts'
import { withHttp, withUrl } from '../http.ts'
import { resolvePosition } from '../../manage/client/records/offsets.ts'
import { isRetriable } from '../../manage/client/retry.ts'
import {
  addPartitions,
  createTopic,
  deleteTopic,
  describeTopic,
  listTopics,
  TIER_OFFLINE,
  TIER_WARNING,
  topicSettings,
} from '../../manage/client/admin/topics.ts'
import type { TopicSetting } from '../../manage/client/admin/topics.ts'
import type { Io } from '../io.ts'
import { megabytes, printFields, printRows, printStatus } from '../output.ts'
import type { Row } from '../output.ts'
import { keyValue, wholeNumber } from '../values.ts'
import type { WaitFlags } from './cluster/shared.ts'
import { awaitMoves, withWait } from './cluster/shared.ts'
import { collect, withBootstrap, withClient, withListing } from './common.ts'
import type { ClientFlags, ListingFlags } from './common.ts'
import { changeSettings, warnOfNoEffect } from './settings.ts'
import { printModes } from './tier/plan.ts'
import { askForLock, lockCommand, yesOption, type ConsentFlags } from './topic-lock.ts'

const PARTITIONS_MAX = 1_000_000
/** The pseudo-setting in which DescribeConfigs reports why archiving fails. */
const ARCHIVING_ERROR = 'tier.error'
const LINK_STATUS = 'link.status'
const REPLICAS_MAX = 0x7fff
/** The settings that can lose acknowledged records, and when they do. */
const LOSSY_SETTINGS: ReadonlyMap<string, string> = new Map([
  ['replication.mode=available', 'a leader fails'],
  ['unclean.leader.election.enable=true', 'most replicas are down'],
])

/** The `topic` command with its subcommands. */
export function topicCommand(io: Io): Command {
  return new Command('topic')
    .description('create, list, describe, alter and delete topics')
    .addCommand(createCommand(io))
    .addCommand(listCommand(io))
    .addCommand(describeCommand(io))
    .addCommand(alterCommand(io))
    .addCommand(deleteCommand(io))
    .addCommand(lockCommand(io))
    .addCommand(holdCommand(io))
    .addCommand(releaseCommand(io))
    .addCommand(costCommand(io))
    .addCommand(rebuildCommand(io))
}

interface CreateFlags extends ClientFlags, ConsentFlags {
  readonly partitions?: string
  readonly replicas?: string
  readonly config: readonly string[]
}

function createCommand(io: Io): Command {
  return withBootstrap(new Command('create'))
    .description('create a topic')
    .argument('<name>')
    .option('--partitions <n>', 'number of partitions (default: set by the broker)')
    .option('--replicas <n>', 'replication factor (default: set by the broker)')
    .option('--config <key=value>', 'a setting such as retention.ms=60000; repeatable', collect, [])
    .addOption(yesOption())
    .action(async (name: string, flags: CreateFlags) => {
      const { partitions, replicas } = flags
      const topic = {
        name,
        settings: flags.config.map((text) => keyValue(text, '--config')),
        ...(partitions === undefined ? {} : { partitions: partitionCount(partitions) }),
        ...(replicas === undefined ? {} : { replicas: replicaCount(replicas) }),
      }
      await withClient(flags, io, async (client) => {
        await askForLock(client, io, flags, { set: topic.settings })
        await createTopic(client, topic)
        if (topic.settings.some(([key]) => key.startsWith('tier.')))
          await warnOfTier(io, await topicSettings(client, name).catch(() => null))
      })
      await warnOfLoss(io, topic.settings)
      await warnOfNoEffect(io, { kind: 'topic', name }, topic.settings)
      await printStatus(io, false, `created topic ${name}`)
    })
}

function listCommand(io: Io): Command {
  return withListing(new Command('list'))
    .description('list topics')
    .option('--internal', 'include internal topics')
    .action(async (flags: ListingFlags & { readonly internal?: true }) => {
      const topics = await withClient(flags, io, listTopics)
      const rows = topics
        .filter(({ isInternal }) => flags.internal === true || !isInternal)
        .map(({ name, partitions, topicId }) => ({
          name,
          partitions: partitions.length,
          replicas: partitions[0]?.replicaNodes.length ?? 0,
          id: topicId,
        }))
      const empty = 'there are no topics; create one with: stratalog topic create NAME'
      await printRows(io, rows, { json: flags.json === true, empty })
    })
}

function describeCommand(io: Io): Command {
  return withListing(new Command('describe'))
    .description("print a topic's partitions and settings")
    .argument('<name>')
    .option('--all', 'include settings with default values')
    .action(async (name: string, flags: ListingFlags & { readonly all?: true }) => {
      await withClient(flags, io, async (client) => {
        const partitions = await partitionRows(client, name)
        const all = await visibleSettings(client, name)
        const archivingError =
          all?.find((setting) => setting.name === ARCHIVING_ERROR)?.value ?? null
        const icebergStatus = all?.find((setting) => setting.name === ICEBERG_STATUS)?.value
        const offline = all?.find((setting) => setting.name === TIER_OFFLINE)?.value
        const costWarning = await warnOfTier(io, all)
        const linkStatus = all?.find((setting) => setting.name === LINK_STATUS)?.value
        const isHeld = all?.some((setting) => setting.name === HOLD_STATUS) === true
        const holds = isHeld ? await listHolds(client, name) : undefined
        const settings = (all ?? [])
          .filter(
            (setting) =>
              ![
                ARCHIVING_ERROR,
                ICEBERG_STATUS,
                LINK_STATUS,
                HOLD_STATUS,
                TIER_OFFLINE,
                TIER_WARNING,
              ].includes(setting.name),
          )
          .filter(({ source }) => flags.all === true || source !== 'default')
          .map((setting): Row => ({ ...setting }))
        if (flags.json === true) {
          const description = {
            name,
            partitions,
            settings: all && settings,
            archivingError,
            offline,
            costWarning,
            icebergStatus,
            linkStatus,
            holds,
          }
          await io.out.write(`${JSON.stringify(description, null, 2)}\n`)
          return
        }
        await printRows(io, partitions, { json: false, empty: 'no partitions' })
        if (archivingError !== null) await io.out.write(`\narchive error: ${archivingError}\n`)
        if (holds) await io.out.write(`\n${holds.map(holdText).join('\n')}\n`)
        if (offline) await io.out.write(`\na reader waits: ${offline}\n`)
        if (linkStatus) await io.out.write(`\n${linkStatus}\n`)
        if (icebergStatus) await io.out.write(`\nIceberg table: ${icebergStatus}\n`)
        await io.out.write('\n')
        const empty =
          all === null
            ? 'the settings need DescribeConfigs on the topic'
            : 'all settings are at their defaults'
        await printRows(io, settings, { json: false, empty })
      })
    })
}

/** Returns null if the client lacks DescribeConfigs, as most consumers do. */
async function visibleSettings(client: Client, name: string): Promise<TopicSetting[] | null> {
  try {
    return await topicSettings(client, name)
  } catch (error) {
    const isDenied =
      error instanceof KafkaError && error.code === ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if (isDenied) return null
    throw error
  }
}

async function partitionRows(client: Client, name: string): Promise<Row[]> {
  const topic = await describeTopic(client, name)
  return Promise.all(
    topic.partitions.map(async ({ partitionIndex: partition, ...rest }) => {
      const hasLeader = rest.leaderId >= 0
      const place = { topic: name, partition }
      // One unavailable partition must not hide the others.
      const offset = async (kind: 'start' | 'end'): Promise<number | null> => {
        try {
          return hasLeader ? await resolvePosition(client, place, { kind }) : null
        } catch (error) {
          if (isRetriable(error) && !client.stopped.aborted) return null
          throw error
        }
      }
      const [start, end] = await Promise.all([offset('start'), offset('end')])
      return {
        partition,
        leader: rest.leaderId,
        epoch: rest.leaderEpoch,
        replicas: rest.replicaNodes,
        isr: rest.isrNodes,
        start,
        end,
      }
    }),
  )
}

interface AlterFlags extends ClientFlags, ConsentFlags, WaitFlags {
  readonly replicas?: string
  readonly partitions?: string
  readonly config: readonly string[]
  readonly unset: readonly string[]
}

const KEYS_MOVE =
  'note: keys now go to other partitions, and so can the retry of an HTTP request that names none\n'

function alterCommand(io: Io): Command {
  return withWait(withBootstrap(new Command('alter')))
    .description('change the settings or replication factor of a topic, or add partitions')
    .argument('<name>')
    .option('--partitions <n>', 'increase the partition count to n')
    .option('--replicas <n>', 'change the replication factor while the topic is in use')
    .option('--config <key=value>', 'override a setting; repeatable', collect, [])
    .option('--unset <key>', 'reset a setting to its default; repeatable', collect, [])
    .addOption(yesOption())
    .action(async (name: string, flags: AlterFlags) => {
      const set = flags.config.map((text) => keyValue(text, '--config'))
      const count = flags.partitions === undefined ? null : partitionCount(flags.partitions)
      const settings = set.length + flags.unset.length
      const factor = flags.replicas === undefined ? null : replicaCount(flags.replicas)
      if (settings === 0 && count === null && factor === null) {
        throw new UsageError(
          'topic alter changes nothing; give --config, --unset, --partitions or --replicas',
        )
      }
      await withClient(flags, io, async (client) => {
        await askForLock(client, io, flags, { name, set })
        const resize = async (replicationFactor: number): Promise<void> => {
          await requestAction(client, {
            action: ClusterAction.SET_REPLICATION_FACTOR,
            topic: name,
            replicationFactor,
          })
        }
        // Quorum settings must fit the replicas at every step, so grow first and shrink last.
        const grows =
          factor !== null &&
          (await describeTopic(client, name)).partitions.every(
            ({ replicaNodes }) => replicaNodes.length < factor,
          )
        if (grows) await resize(factor)
        if (settings > 0) {
          await changeSettings(client, io, { kind: 'topic', name }, { set, unset: flags.unset })
          await warnOfTier(io, await topicSettings(client, name).catch(() => null))
        }
        await warnOfLoss(io, set)
        if (factor !== null && !grows) await resize(factor)
        if (count !== null) await addPartitions(client, name, count)
        if (count !== null) await io.err.write(KEYS_MOVE)
        await awaitMoves(
          client,
          io,
          flags,
          ({ previousReplicas }, topic) => topic.name === name && previousReplicas !== null,
        )
      })
      await printStatus(io, false, `altered topic ${name}`)
    })
}

function deleteCommand(io: Io): Command {
  return withBootstrap(new Command('delete'))
    .description('delete topics with their records, offsets, dead jobs and Iceberg tables')
    .argument('<name...>')
    .action(async (names: readonly string[], flags: ClientFlags) => {
      await withClient(flags, io, async (client) => {
        for (const name of names) {
          await deleteTopic(client, name)
          await printStatus(io, false, `deleted topic ${name}`)
        }
      })
    })
}

function costCommand(io: Io): Command {
  return withUrl(new Command('cost'))
    .description("compare the monthly cost of the storage modes for a topic's traffic")
    .argument('<name>')
    .action(async (name: string, flags: ListingFlags) => {
      const path = `/v1/admin/topics/${encodeURIComponent(name)}/cost`
      const cost = await withHttp(flags, io, (options) =>
        new Transport(options).json<TopicCost>(path, { signal: io.stopped }),
      )
      if (flags.json === true) return io.out.write(`${JSON.stringify(cost, null, 2)}\n`)
      const { mode, produceRate, batchRate, zones, prices } = cost
      const traffic = `${megabytes(produceRate)}/s in ${batchRate.toFixed(1)} batches/s`
      await printFields(io, { 'storage.mode': mode, traffic, zones, prices }, false)
      await printModes(io, cost.modes)
      for (const warning of cost.warnings) await io.err.write(`warning: ${warning}\n`)
    })
}

function partitionCount(text: string): number {
  return wholeNumber(text, '--partitions', { min: 1, max: PARTITIONS_MAX })
}

function replicaCount(text: string): number {
  return wholeNumber(text, '--replicas', { min: 1, max: REPLICAS_MAX })
}

/** Prints and returns the brokers' warning of the topic's stores or its cold class. */
async function warnOfTier(io: Io, settings: TopicSetting[] | null): Promise<string | undefined> {
  const warning = settings?.find(({ name }) => name === TIER_WARNING)?.value ?? undefined
  if (warning !== undefined) await io.err.write(`warning: ${warning}\n`)
  return warning
}

async function warnOfLoss(io: Io, settings: readonly (readonly [string, string])[]): Promise<void> {
  for (const [name, value] of settings) {
    const setting = `${name}=${value.trim().toLowerCase()}`
    const when = LOSSY_SETTINGS.get(setting)
    if (when === undefined) continue
    await io.err.write(`warning: ${setting} can lose acknowledged records when ${when}\n`)
  }
}
