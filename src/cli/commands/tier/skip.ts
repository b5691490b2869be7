// `tier skip`: lets consumers go on behind archived records that are lost. It skips exactly the
// offsets that it is told, and refuses unless those and no others are lost. `--dry-run` tells them.
// Offsets between the archive's end and what a broker has on its disk only that broker knows of.
import { Command } from 'commander'
import { OperatingError, UsageError } from '../../../base/errors.ts'
import { offset } from '../../../base/units.ts'
import {
  LostRecords,
  checkAsked,
  rangeText,
  type DamagedSegment,
} from '../../../tier/repair/skip.ts'
import type { OffsetRange } from '../../../tier/repair/survey.ts'
import type { Io } from '../../io.ts'
import { printRows, say, startProgress } from '../../output.ts'
import type { Services } from '../../services.ts'
import { commandLine } from '../../shell.ts'
import { wholeNumber } from '../../values.ts'
import { localStart, resolvePosition } from '../../client/offsets.ts'
import { archiveEnd, type Manifest } from '../../../tier/manifest/manifest.ts'
import { allInTurn } from '../../../tier/troubles.ts'
import { collect, withClient } from '../common.ts'
import { manifestsOf, withTier, type StoreFlags } from './archives.ts'

interface SkipFlags extends StoreFlags {
  readonly partition: string
  readonly offsets: readonly string[]
  readonly dryRun?: true
  readonly bootstrap?: string
}

const ALL = { from: offset(0), to: offset(Number.MAX_SAFE_INTEGER) }

/** The `tier skip` command. */
export function skipCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return new Command('skip')
    .description('let consumers go on behind archived records that are lost; a broker may run')
    .argument('<topic>')
    .requiredOption('--store <url>', 'file:///dir, s3://bucket/prefix, gs://… or az://…')
    .requiredOption('--partition <n>', 'the partition with the lost records')
    .option(
      '--offsets <first-last>',
      'lost offsets to skip, both included; repeatable',
      collect,
      [],
    )
    .option('--bootstrap <host:port>', 'a broker, for offsets it has neither archived nor on disk')
    .option('--dry-run', 'say which offsets are lost, and change nothing')
    .option('--json', 'print JSON')
    .action(async (topic: string, flags: SkipFlags) => {
      const index = wholeNumber(flags.partition, '--partition', { least: 0, most: 0x7fffffff })
      const asked = flags.offsets.map(rangeOf)
      const isDry = flags.dryRun === true
      if (asked.length === 0 && !isDry) {
        throw new UsageError('tier skip takes --offsets; --dry-run tells which are lost')
      }
      await withTier(services, flags, async (tools) => {
        const manifests = await manifestsOf(tools, flags, topic)
        const manifest = manifests.find(({ partition }) => partition === index)
        if (manifest === undefined) {
          throw new OperatingError('absent', `${topic}-${index} is not archived in ${flags.store}`)
        }
        const records = new LostRecords(tools, manifest)
        const damaged = await find(io, records, asked)
        const behind = await missingBehind(io, flags, manifest)
        const lost = [...damaged.flatMap(({ survey }) => survey.lost), ...behind]
        if (!isDry) {
          checkAsked(asked, lost)
          // Each is done by itself: one that fails leaves the others to be skipped.
          await allInTurn([
            ...behind.map((range) => () => records.skipBehind(range)),
            ...damaged.map((one) => () => records.skip(one)),
          ])
        }
        const rows = lost.map(({ from, to }) => ({ first: from, last: to - 1, offsets: to - from }))
        const empty = `every archived record of ${topic}-${index} can be read`
        await printRows(io, rows, { json: flags.json === true, empty })
        if (lost.length === 0) return
        const skip = lineOf(topic, flags, lost)
        const sentence = isDry
          ? `these records are lost; to let consumers go on behind them: ${skip}`
          : 'consumers go on behind these offsets'
        await say(io, flags.json === true, sentence)
      })
    })
}

/** Every damaged segment that has one of the offsets; of the whole archive where none are asked. */
async function find(
  io: Io,
  records: LostRecords,
  asked: readonly OffsetRange[],
): Promise<DamagedSegment[]> {
  const progress = startProgress(io, 'read', 'segments')
  const found = new Map<string, DamagedSegment>()
  let segments = 0
  let bytes = 0
  for (const range of asked.length === 0 ? [ALL] : asked) {
    const damaged = records.find(range, (entry) => {
      segments++
      bytes += entry.objectBytes
      progress.show(segments, bytes)
    })
    for await (const one of damaged) found.set(one.entry.nonce, one)
  }
  progress.clear()
  return [...found.values()]
}

/** Offsets that the archive does not reach to, and that are not on the leader's disk any more. */
async function missingBehind(
  io: Io,
  { bootstrap }: SkipFlags,
  manifest: Manifest,
): Promise<readonly OffsetRange[]> {
  if (bootstrap === undefined) return []
  const place = { topic: manifest.topicName, partition: manifest.partition }
  const [start, local] = await withClient({ bootstrap }, io, (client) =>
    Promise.all([resolvePosition(client, place, { kind: 'start' }), localStart(client, place)]),
  )
  const from = archiveEnd(manifest)
  return start < local && from < local ? [{ from, to: offset(local) }] : []
}

function rangeOf(text: string): OffsetRange {
  const [, first = '', last = first] = /^(\d{1,16})(?:-(\d{1,16}))?$/.exec(text) ?? []
  const from = Number(first)
  const to = Number(last) + 1
  if (first === '' || from >= to || !Number.isSafeInteger(to)) {
    throw new UsageError(`--offsets takes the first and the last, such as 100-199; not '${text}'`)
  }
  return { from: offset(from), to: offset(to) }
}

const lineOf = (topic: string, flags: SkipFlags, lost: readonly OffsetRange[]): string =>
  commandLine(
    ...['stratalog', 'tier', 'skip', topic, '--partition', flags.partition],
    ...lost.flatMap((range) => ['--offsets', rangeText(range)]),
    ...['--store', flags.store],
    ...(flags.bootstrap === undefined ? [] : ['--bootstrap', flags.bootstrap]),
  )
