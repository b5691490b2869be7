// Arguments, output and waiting for the commands that inspect or move replicas.
import { Option } from 'commander'
import type { Command } from 'commander'
import type { ClusterImage, PartitionImage, TopicImage } from '../../../cluster/image.ts'
import type { Client } from '../../../manage/client/client.ts'
import { clusterMetadata } from '../../../manage/client/admin/cluster.ts'
import { pause, retrying } from '../../../manage/client/retry.ts'
import { isInternalTopic } from '../../../cluster/topic-name.ts'
import type { Io } from '../../io.ts'
import { CheckFailedError } from '../../io.ts'
import type { Row } from '../../output.ts'
import { printRows } from '../../output.ts'
import { duration, wholeNumber } from '../../values.ts'

const ROWS_MAX = 20
const POLL_MS_MIN = 50
const POLL_MS_MAX = 2000
const PROGRESS_MS = 10_000

/** Parses a node id. */
export const brokerId = (text: string): number =>
  wholeNumber(text, '<broker>', { min: 0, max: 0x7fffffff })

/** Prints a command's result as JSON. */
export const printJson = (io: Io, result: object): Promise<void> =>
  io.out.write(`${JSON.stringify(result, null, 2)}\n`)

/** Prints a line break and up to `rowsMax` rows, or nothing. The key `inSync` becomes IN-SYNC. */
export async function printTable(
  io: Io,
  rows: readonly Row[],
  rowsMax: number = ROWS_MAX,
): Promise<void> {
  if (rows.length === 0) return
  const titled = (row: Row): Row =>
    Object.fromEntries(
      Object.entries(row).map(([key, cell]) => [key.replaceAll(/[A-Z]/g, '-$&'), cell]),
    )
  await io.out.write('\n')
  await printRows(io, rows.slice(0, rowsMax).map(titled), { json: false, empty: '' })
  if (rows.length > rowsMax)
    await io.out.write(`and ${rows.length - rowsMax} more; --json prints all\n`)
}

/**
 * Merges the rows of each internal topic that agree in `keys`, so that 50 partitions of
 * `__consumer_offsets` do not hide the user's. Other lists are united, and other cells that differ
 * become `various`.
 */
export function collapseInternal(rows: readonly Row[], keys: readonly string[]): Row[] {
  const groups = new Map<unknown, Row[]>()
  for (const row of rows) {
    const isInternal = isInternalTopic(String(row['topic']))
    const key = isInternal ? JSON.stringify(['topic', ...keys].map((name) => row[name])) : row
    const group = groups.get(key) ?? []
    groups.set(key, group)
    group.push(row)
  }
  return [...groups.values()].map((group): Row => {
    const [first = {}] = group
    if (group.length === 1) return first
    const merged = Object.entries(first).map(([name, cell]): [string, Row[string]] => {
      const cells = new Set(group.flatMap((row) => row[name] ?? []))
      if (Array.isArray(cell)) return [name, [...cells].map(Number).sort((a, b) => a - b)]
      return [name, cells.size > 1 ? 'various' : ([...cells][0] ?? null)]
    })
    return { ...Object.fromEntries(merged), partition: `${group.length} partitions` }
  })
}

/** Flags of the commands that start moves. */
export interface WaitFlags {
  readonly wait?: true
  /** In milliseconds. */
  readonly timeout?: number
}

/** Adds `--wait` and `--timeout`. */
export function withWait(command: Command): Command {
  return command
    .option('--wait', 'wait until the replicas have moved')
    .addOption(
      new Option('--timeout <duration>', 'wait at most this long, such as 10m, then exit 3')
        .argParser((text) => duration(text, '--timeout'))
        .implies({ wait: true }),
    )
}

/** Selects partitions. */
export type PartitionFilter = (partition: PartitionImage, topic: TopicImage) => boolean

/** Counts the partitions that `filter` selects. */
export function countPartitions(image: ClusterImage, filter: PartitionFilter): number {
  let count = 0
  image.forEachPartition((partition, topic) => {
    if (filter(partition, topic)) count += 1
  })
  return count
}

/** With `--wait`, polls until no partition is pending. Reports progress on stderr. */
export async function awaitMoves(
  client: Client,
  io: Io,
  flags: WaitFlags,
  isPending: PartitionFilter,
): Promise<void> {
  if (flags.wait !== true) return
  let shownMs = performance.now()
  const deadlineMs = shownMs + (flags.timeout ?? Infinity)
  for (let pollMs = POLL_MS_MIN; ; pollMs = Math.min(POLL_MS_MAX, pollMs * 1.5)) {
    const { image } = await retrying(io.stopped, () => clusterMetadata(client))
    const pending = countPartitions(image, isPending)
    if (pending === 0) return
    const text = `${pending} partition(s) are still moving; see 'stratalog cluster status'`
    const nowMs = performance.now()
    if (nowMs >= deadlineMs) throw new CheckFailedError(text)
    if (nowMs - shownMs >= PROGRESS_MS) {
      shownMs = nowMs
      await io.err.write(`${text}\n`)
    }
    await pause(Math.min(pollMs, deadlineMs - nowMs), io.stopped)
  }
}
