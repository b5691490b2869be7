// `consume TOPIC` writes records to standard output, by default as raw values. With --group it
// starts at the committed offsets and commits on exit. It never joins the group, so it causes no
// rebalance.
import { Command } from 'commander'
import { UsageError } from '../../base/errors.ts'
import { findGroup } from '../../services/groups/commands/describe.ts'
import type { RegistryClient } from '../../services/schemas/commands/lookup.ts'
import type { Client } from '../../manage/client/client.ts'
import { fetchRecords, type Fetched } from '../../manage/client/records/fetcher.ts'
import {
  committedOffsets,
  commitOnExit,
  explainOffline,
  resolvePosition,
  type Position,
} from '../../manage/client/records/offsets.ts'
import type { IsolationName } from '../../manage/client/records/offsets.ts'
import type { Io } from '../io.ts'
import { startProgress } from '../output.ts'
import { resolveTarget } from '../profile.ts'
import { FORMATS, RecordPrinter } from '../records/record-printer.ts'
import type { Services } from '../services.ts'
import { StallMonitor } from '../records/stall-monitor.ts'
import { oneOf, position, wholeNumber } from '../values.ts'
import { urlOption, withBootstrap, withClient } from './common.ts'
import type { ClientFlags } from './common.ts'

interface Flags extends ClientFlags {
  readonly from?: string
  readonly count?: string
  readonly partition?: string
  readonly group?: string
  readonly format: string
  readonly keySeparator: string
  readonly newline: boolean
  readonly untilEnd?: true
  readonly isolation: string
  readonly decode?: true
}

interface Plan {
  readonly topic: string
  readonly from: Position | null
  readonly count: number
  readonly partition: number | null
  readonly group: string | null
  readonly untilEnd: boolean
  readonly isolation: IsolationName
}

/** The `consume` command. */
export function consumeCommand(io: Io, recordTools: NonNullable<Services['recordTools']>): Command {
  return withBootstrap(new Command('consume'))
    .description('write the records of a topic to standard output')
    .argument('<topic>')
    .option('--from <position>', 'start, end, an offset, an ISO time, or -15m (default: start)')
    .option('--count <n>', 'exit after n records')
    .option('--until-end', 'exit at the current end of the topic')
    .option('--partition <n>', 'read only this partition')
    .option('--group <name>', 'resume from the offsets of this group and commit on exit')
    .option('--format <format>', FORMATS.join(', '), 'raw')
    .option('--key-separator <text>', 'with --format kv: separator between key and value', '\t')
    .option('--no-newline', 'with --format raw: omit the newline after each value')
    .option(
      '--isolation <name>',
      'uncommitted, or committed to hide open and aborted transactions',
      'uncommitted',
    )
    .option('--decode', 'print JSON for keys and values that name a schema of the registry')
    .addOption(urlOption())
    .action(async (topic: string, flags: Flags) => {
      const plan = parsePlan(topic, flags)
      const printer = new RecordPrinter(io.out, {
        format: oneOf(FORMATS, flags.format, '--format'),
        newline: flags.newline,
        keySeparator: flags.keySeparator,
      })
      const services = await recordTools()
      const registry =
        flags.decode &&
        new (await import('../../services/schemas/commands/lookup.ts')).RegistryClient(flags, io)
      if (registry) registry.hidesHeaders = flags.format !== 'json'
      const positions = new Map<number, number>()
      const target = await resolveTarget(flags)
      const notice = new StallMonitor(io, {
        ...target,
        topic,
        isolation: plan.isolation,
        positions: () => positions,
      })
      const reading = withClient(
        target,
        io,
        async (client) => {
          if (registry) await registry.pairWith(client)
          const starts = await startOffsets(client, plan)
          const ends = plan.untilEnd ? await endOffsets(client, plan, starts) : new Map()
          const options = { topic, starts, ends, isolation: plan.isolation }
          for (const [partition, start] of starts) positions.set(partition, start)
          const progress = startProgress(io, 'consumed')
          const reached = new Map<number, number>()
          const parts = fetchRecords(client, services, options)
          try {
            const onFetched = ({ partition, next }: Fetched): void => {
              positions.set(partition, next)
              notice.onFetched()
            }
            const output = {
              printer,
              registry,
              topic,
              progress,
              reached,
              onFetched,
              onWritten: () => notice.onWritten(),
            }
            if (plan.count > 0) await print(parts, plan.count, output)
          } catch (error) {
            await explainOffline(client, topic, error)
          } finally {
            progress.clear()
            await printer.flush()
          }
          if (plan.group !== null) {
            const offsets = [...reached].map(([partition, offset]) => ({
              topic,
              partition,
              offset,
            }))
            await commitOnExit(client, plan.group, offsets)
          }
        },
        { handlesStop: true },
      )
      await reading.finally(() => notice.close())
    })
}

function parsePlan(topic: string, flags: Flags): Plan {
  const { from, count, partition, group } = flags
  return {
    topic,
    from: from === undefined ? null : position(from, '--from', Date.now()),
    count:
      count === undefined
        ? Infinity
        : wholeNumber(count, '--count', { min: 0, max: Number.MAX_SAFE_INTEGER }),
    partition:
      partition === undefined
        ? null
        : wholeNumber(partition, '--partition', { min: 0, max: 0x7fffffff }),
    group: group ?? null,
    untilEnd: flags.untilEnd === true,
    // Kafka and the gateway spell the levels with the prefix.
    isolation: oneOf(
      ['uncommitted', 'committed'],
      flags.isolation.replace(/^read_/, ''),
      '--isolation',
    ),
  }
}

async function startOffsets(client: Client, plan: Plan): Promise<Map<number, number>> {
  const { topic, from, partition: only } = plan
  const { leaders } = await client.layout(topic)
  if (only !== null && only >= leaders.length) {
    const last = String(leaders.length - 1)
    throw new UsageError(`${topic} has partitions 0 to ${last}, not ${String(only)}`)
  }
  if (from?.kind === 'offset' && only === null && leaders.length > 1) {
    throw new UsageError(`--from OFFSET needs --partition: ${topic} has several partitions`)
  }
  if (plan.group !== null && (await findGroup(client, plan.group, ['share'])) !== null) {
    throw new UsageError(`${plan.group} is a share group, which has no offsets to commit`)
  }
  const committed = new Map<number, number>()
  if (plan.group !== null && from === null) {
    for (const at of await committedOffsets(client, plan.group, plan.isolation)) {
      if (at.topic === topic) committed.set(at.partition, at.offset)
    }
  }
  const partitions = only === null ? leaders.map((_, index) => index) : [only]
  const starts = partitions.map(async (partition): Promise<[number, number]> => {
    const known = committed.get(partition)
    if (known !== undefined) return [partition, known]
    const place = { topic, partition }
    const at = from ?? { kind: 'start' }
    return [partition, await resolvePosition(client, place, at, plan.isolation)]
  })
  return new Map(await Promise.all(starts))
}

async function endOffsets(
  client: Client,
  plan: Plan,
  starts: ReadonlyMap<number, number>,
): Promise<Map<number, number>> {
  const ends = [...starts.keys()].map(async (partition): Promise<[number, number]> => {
    const place = { topic: plan.topic, partition }
    return [partition, await resolvePosition(client, place, { kind: 'end' }, plan.isolation)]
  })
  return new Map(await Promise.all(ends))
}

/** Prints up to `count` records and tracks the next offset of each partition. */
async function print(
  parts: ReturnType<typeof fetchRecords>,
  count: number,
  output: {
    readonly printer: RecordPrinter
    readonly registry: RegistryClient | undefined
    readonly topic: string
    readonly progress: ReturnType<typeof startProgress>
    readonly reached: Map<number, number>
    readonly onFetched: (part: Fetched) => void
    readonly onWritten: () => void
  },
): Promise<void> {
  const { printer, registry, progress, reached, onFetched, onWritten } = output
  let remaining = count
  for await (const part of parts) {
    onFetched(part)
    for (const record of part.records) {
      const decoded = registry?.decode(record, output.topic, part) ?? record
      const wait = printer.print(
        decoded instanceof Promise ? await decoded : decoded,
        part.partition,
      )
      if (wait !== undefined) await wait
      remaining -= 1
      if (remaining > 0) continue
      reached.set(part.partition, record.offset + 1)
      return
    }
    reached.set(part.partition, part.next)
    await printer.flush()
    progress.show(printer.records, printer.bytes)
    onWritten()
  }
}
