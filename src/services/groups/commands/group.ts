// The `group` commands manage classic, consumer, share and streams groups alike. They use only the
// Kafka protocol. A reset requires an empty group, because active members would overwrite the new
// offsets.
import { Command, Option } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import type { Client } from '../../../manage/client/client.ts'
import { resolvePosition, type Position } from '../../../manage/client/records/offsets.ts'
import type { PartitionOffset } from '../../../manage/client/records/offsets.ts'
import { groupSettings } from '../../../manage/client/admin/topics.ts'
import { collect, withBootstrap, withClient, withListing } from '../../../cli/commands/common.ts'
import type { ClientFlags, ListingFlags } from '../../../cli/commands/common.ts'
import { changeSettings } from '../../../cli/commands/settings.ts'
import type { Io } from '../../../cli/io.ts'
import { printFields, printRows, printStatus } from '../../../cli/output.ts'
import type { Cell, Row } from '../../../cli/output.ts'
import { keyValue, position, wholeNumber } from '../../../cli/values.ts'
import type { Member } from '../core/description.ts'
import { resetOffset } from '../core/progress.ts'
import { GROUP_TYPES, type GroupType } from '../ports/admin.ts'
import { allGroups, deleteGroup } from './admin.ts'
import { describeGroup, findGroup } from './describe.ts'
import {
  deletePositions,
  groupPartitions,
  movePositions,
  positionsOf,
  type Named,
} from './positions.ts'

/** The `group` command with its subcommands. */
export function groupCommand(io: Io): Command {
  return new Command('group')
    .description('list, describe, configure, reset and delete groups')
    .addCommand(listCommand(io))
    .addCommand(describeCommand(io))
    .addCommand(settingsCommand(io))
    .addCommand(alterCommand(io))
    .addCommand(resetCommand(io))
    .addCommand(deleteOffsetsCommand(io))
    .addCommand(deleteCommand(io))
}

interface ListFlags extends ListingFlags {
  readonly type?: GroupType
  readonly state?: string
}

function listCommand(io: Io): Command {
  return withListing(new Command('list'))
    .description('list groups of all types')
    .addOption(new Option('--type <type>', 'list only this type').choices(GROUP_TYPES))
    .option('--state <state>', 'list only this state, such as stable or empty')
    .action(async (flags: ListFlags) => {
      const groups = await withClient(flags, io, allGroups)
      // Older brokers cannot filter, and report no type.
      const rows = groups
        .map(({ groupId, groupState, groupType, protocolType, coordinator }) => ({
          group: groupId,
          state: groupState,
          type: groupType.toLowerCase() || 'classic',
          protocol: protocolType,
          coordinator,
        }))
        .filter(({ type }) => type === (flags.type ?? type))
        .filter(({ state }) => state.toLowerCase() === (flags.state ?? state).toLowerCase())
      const empty = groups.length > 0 ? 'no group matches' : 'there are no groups'
      await printRows(io, rows, { json: flags.json === true, empty })
    })
}

function describeCommand(io: Io): Command {
  return withListing(new Command('describe'))
    .description('show the offsets, lag, members and assignments of a group')
    .argument('<group>')
    .action(async (name: string, flags: ListingFlags) => {
      await withClient(flags, io, async (client) => {
        const group = await describeGroup(client, name)
        const partitions = await groupPartitions(client, group)
        const { groupEpoch: epoch, assignmentEpoch } = group
        const summary = {
          group: name,
          type: group.type,
          state: group.groupState,
          protocol: group.assignorName,
          ...(epoch !== null && { epoch, assignmentEpoch }),
          members: group.members.length,
          lag: partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0),
        }
        if (flags.json === true) {
          const assignments = group.members.map((member) => memberRow(member, (list) => list))
          await io.out.write(
            `${JSON.stringify({ ...summary, partitions, assignments }, null, 2)}\n`,
          )
          return
        }
        await printFields(io, summary, false)
        await io.out.write('\n')
        const rows = partitions.map((row): Row => ({ ...row }))
        await printRows(io, rows, { json: false, empty: 'the group has committed nothing' })
        if (group.members.length === 0) return
        await io.out.write('\n')
        const members = group.members.map((member) => memberRow(member, (list) => list.join(' ')))
        await printRows(io, members, { json: false, empty: '' })
      })
    })
}

const memberRow = (member: Member, format: (entries: readonly string[]) => Cell): Row => ({
  member: member.memberId,
  instance: member.instanceId,
  client: member.clientId,
  host: member.clientHost,
  ...(member.memberEpoch !== null && { epoch: member.memberEpoch }),
  assignment: format(member.assignment),
  ...(member.target !== null && { target: format(member.target) }),
})

function settingsCommand(io: Io): Command {
  return withListing(new Command('settings'))
    .description("print a group's settings")
    .argument('<group>')
    .option('--all', 'include settings that the group does not override')
    .action(async (name: string, flags: ListingFlags & { readonly all?: true }) => {
      const settings = await withClient(flags, io, (client) => groupSettings(client, name))
      const rows = settings
        .filter(({ source }) => flags.all === true || source === 'group')
        .map((setting): Row => ({ ...setting }))
      const empty = 'all settings are at their defaults'
      await printRows(io, rows, { json: flags.json === true, empty })
    })
}

interface AlterFlags extends ClientFlags {
  readonly config: readonly string[]
  readonly unset: readonly string[]
}

function alterCommand(io: Io): Command {
  return withBootstrap(new Command('alter'))
    .description('change the settings of a group, also before it exists')
    .argument('<group>')
    .option('--config <key=value>', 'override a setting; repeatable', collect, [])
    .option('--unset <key>', 'reset a setting to its default; repeatable', collect, [])
    .action(async (name: string, { config, unset, ...flags }: AlterFlags) => {
      const set = config.map((text) => keyValue(text, '--config'))
      if (set.length + unset.length === 0) {
        throw new UsageError('group alter changes nothing; give --config or --unset')
      }
      await withClient(flags, io, (client) =>
        changeSettings(client, io, { kind: 'group', name }, { set, unset }),
      )
      await printStatus(io, false, `altered group ${name}`)
    })
}

/** Tells share groups from the other types, which all commit offsets. */
const named = async (client: Client, groupId: string): Promise<Named> =>
  (await findGroup(client, groupId, ['share'])) ?? { groupId, type: 'classic' }

interface ResetFlags extends ClientFlags {
  readonly topic: string
  readonly partition?: string
  readonly to: string
  readonly share?: true
  readonly dryRun?: true
  readonly json?: true
}

function resetCommand(io: Io): Command {
  return withListing(new Command('reset'))
    .description('reset the offsets of a group that has no members')
    .argument('<group>')
    .requiredOption('--topic <name>', 'topic to reset')
    .option('--partition <n>', 'reset only this partition')
    .requiredOption('--to <position>', 'start, end, an offset, an ISO time, or -15m')
    .option('--share', 'create a share group if the group does not exist')
    .option('--dry-run', 'show the new offsets without committing them')
    .action(async (groupId: string, flags: ResetFlags) => {
      const to = position(flags.to, '--to', Date.now())
      const only =
        flags.partition === undefined
          ? null
          : wholeNumber(flags.partition, '--partition', { min: 0, max: 0x7fffffff })
      await withClient(flags, io, async (client) => {
        const group: Named = flags.share ? { groupId, type: 'share' } : await named(client, groupId)
        const before = await positionsOf(client, group)
        const after = await newOffsets(client, { topic: flags.topic, only }, to)
        if (flags.dryRun !== true) await movePositions(client, group, after)
        const old = new Map(
          before
            .filter(({ topic }) => topic === flags.topic)
            .map((at) => [at.partition, at.offset]),
        )
        const rows = after.map(({ topic, partition, offset }) => ({
          topic,
          partition,
          before: old.get(partition) ?? null,
          after: offset,
        }))
        await printRows(io, rows, { json: flags.json === true, empty: 'nothing to reset' })
      })
    })
}

/** Resolves the offsets to commit and clamps them to the range of each partition. */
async function newOffsets(
  client: Client,
  scope: { readonly topic: string; readonly only: number | null },
  to: Position,
): Promise<PartitionOffset[]> {
  const { topic, only } = scope
  const { leaders } = await client.layout(topic)
  const partitions = only === null ? leaders.map((_, partition) => partition) : [only]
  return Promise.all(
    partitions.map(async (partition) => {
      const place = { topic, partition }
      const [start, end, wanted] = await Promise.all([
        resolvePosition(client, place, { kind: 'start' }),
        resolvePosition(client, place, { kind: 'end' }),
        resolvePosition(client, place, to),
      ])
      return { topic, partition, offset: resetOffset(wanted, { start, end }) }
    }),
  )
}

function deleteOffsetsCommand(io: Io): Command {
  return withBootstrap(new Command('delete-offsets'))
    .description("delete a group's offsets in a topic that no member reads")
    .argument('<group>')
    .requiredOption('--topic <name>', 'topic whose offsets are deleted')
    .action(async (name: string, { topic, ...flags }: ClientFlags & { readonly topic: string }) => {
      await withClient(flags, io, async (client) =>
        deletePositions(client, await named(client, name), topic),
      )
      await printStatus(io, false, `deleted the offsets of group ${name} in ${topic}`)
    })
}

function deleteCommand(io: Io): Command {
  return withBootstrap(new Command('delete'))
    .description('delete groups without members, and their offsets')
    .argument('<group...>')
    .action(async (groups: readonly string[], flags: ClientFlags) => {
      await withClient(flags, io, async (client) => {
        for (const group of groups) {
          await deleteGroup(client, group)
          await printStatus(io, false, `deleted group ${group}`)
        }
      })
    })
}
