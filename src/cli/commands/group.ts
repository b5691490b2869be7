// `group list | describe | reset | delete` manage consumer groups. A reset requires an empty group,
// because active members would overwrite the new offsets.
import { Command } from 'commander'
import type { Client } from '../client/client.ts'
import { allGroups, deleteGroup, describeGroup, groupPartitions } from '../client/groups.ts'
import { committedOffsets, commitOffsets, resolvePosition } from '../client/offsets.ts'
import type { PartitionOffset } from '../client/offsets.ts'
import type { Io } from '../io.ts'
import { printFields, printRows, printStatus } from '../output.ts'
import type { Row } from '../output.ts'
import { position, wholeNumber } from '../values.ts'
import type { Position } from '../values.ts'
import { withBootstrap, withClient, withListing } from './common.ts'
import type { ClientFlags, ListingFlags } from './common.ts'

/** The `group` command with its subcommands. */
export function groupCommand(io: Io): Command {
  return new Command('group')
    .description('list, describe, reset and delete consumer groups')
    .addCommand(listCommand(io))
    .addCommand(describeCommand(io))
    .addCommand(resetCommand(io))
    .addCommand(deleteCommand(io))
}

function listCommand(io: Io): Command {
  return withListing(new Command('list'))
    .description('list consumer groups')
    .action(async (flags: ListingFlags) => {
      const groups = await withClient(flags, io, allGroups)
      const rows = groups.map(({ groupId, groupState, groupType, protocolType, coordinator }) => ({
        group: groupId,
        state: groupState,
        type: groupType === '' ? 'classic' : groupType,
        protocol: protocolType,
        coordinator,
      }))
      await printRows(io, rows, { json: flags.json === true, empty: 'there are no groups' })
    })
}

function describeCommand(io: Io): Command {
  return withListing(new Command('describe'))
    .description('show the offsets, lag and members of a group')
    .argument('<group>')
    .action(async (name: string, flags: ListingFlags) => {
      await withClient(flags, io, async (client) => {
        const group = await describeGroup(client, name)
        const partitions = await groupPartitions(client, group)
        const summary = {
          group: name,
          state: group.groupState,
          protocol: group.protocolData,
          members: group.members.length,
          lag: partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0),
        }
        if (flags.json === true) {
          await io.out.write(`${JSON.stringify({ ...summary, partitions }, null, 2)}\n`)
          return
        }
        await printFields(io, summary, false)
        await io.out.write('\n')
        const rows = partitions.map((row): Row => ({ ...row }))
        await printRows(io, rows, { json: false, empty: 'the group has committed nothing' })
      })
    })
}

interface ResetFlags extends ClientFlags {
  readonly topic: string
  readonly partition?: string
  readonly to: string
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
    .option('--dry-run', 'show the new offsets without committing them')
    .action(async (group: string, flags: ResetFlags) => {
      const to = position(flags.to, '--to', Date.now())
      const only =
        flags.partition === undefined
          ? null
          : wholeNumber(flags.partition, '--partition', { min: 0, max: 0x7fffffff })
      await withClient(flags, io, async (client) => {
        const before = await committedOffsets(client, group)
        const after = await newOffsets(client, { topic: flags.topic, only }, to)
        if (flags.dryRun !== true) await commitOffsets(client, group, after)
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
      return { topic, partition, offset: Math.min(Math.max(wanted, start), end) }
    }),
  )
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
