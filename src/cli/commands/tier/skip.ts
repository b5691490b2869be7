// `tier skip` lets consumers skip archived records that are lost. The requested offsets must match
// the lost ones exactly, and `--dry-run` lists them. Finding a gap between the archive and the
// local log requires `--bootstrap`, because only the broker knows its local start offset. So do the
// lost packs of a diskless topic.
import { Command } from 'commander'
import { BarredError, OperatingError, UsageError } from '../../../base/errors.ts'
import { offset } from '../../../base/units.ts'
import { mayHavePlaceholders } from '../../../cluster/decide/storage-mode.ts'
import { gatewayFactsOf } from '../../../cluster/gateway-routing.ts'
import { checkUnheld } from '../../../services/holds/commands/bucket.ts'
import { auditHead } from '../../../tier/audit/audit-head.ts'
import {
  LostRecords,
  checkRequestedRanges,
  rangeText,
  type DamagedSegment,
} from '../../../tier/repair/skip.ts'
import { offlineText } from '../../../tier/offline.ts'
import type { OffsetRange } from '../../../tier/repair/survey.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus, startProgress } from '../../output.ts'
import type { Services } from '../../services.ts'
import { commandLine } from '../../../manage/shell.ts'
import { wholeNumber } from '../../values.ts'
import { localStart, resolvePosition } from '../../../manage/client/records/offsets.ts'
import { archiveEnd, type Manifest } from '../../../tier/manifest/manifest.ts'
import { runAllInOrder } from '../../../tier/failure-backoff.ts'
import { connectionArguments } from '../../profile.ts'
import type { ClientFlags } from '../../profile.ts'
import { collect, withBootstrap, withClient } from '../common.ts'
import {
  KEY_FILE_OPTION,
  keyFileWords,
  manifestsOf,
  newestImage,
  withTier,
  type OpenTools,
  type StoreFlags,
} from './archives.ts'
import { lostInPacks, skipInPacks } from '../../../services/diskless/commands/lost-packs.ts'

interface SkipFlags extends StoreFlags, ClientFlags {
  readonly partition: string
  readonly offsets: readonly string[]
  readonly dryRun?: true
  readonly ignoreHolds?: true
}

/** Lost offsets, and the action that skips them. */
interface Loss {
  readonly ranges: readonly OffsetRange[]
  /** Says which segments were not examined. */
  readonly offline?: string
  readonly skip: () => Promise<void>
}

const KEEP_COPY = 'The damaged objects would be deleted: copy them, and then pass --ignore-holds'
const OTHER_STORES =
  'a skip also deletes these records from the other stores, so first thaw and check them there'
const ALL = { from: offset(0), to: offset(Number.MAX_SAFE_INTEGER) }

/** The `tier skip` command. */
export function skipCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return withBootstrap(new Command('skip'), { readsEnvironment: false })
    .description('let consumers skip lost archived records; safe while a broker runs')
    .argument('<topic>')
    .requiredOption('--store <url>', 'file:///dir, s3://bucket/prefix, gs://… or az://…')
    .option(...KEY_FILE_OPTION)
    .requiredOption('--partition <n>', 'the partition with the lost records')
    .option('--offsets <first-last>', 'lost offsets to skip, inclusive; repeatable', collect, [])
    .option('--dry-run', 'list the lost offsets without changing anything')
    .option('--ignore-holds', 'give up the damaged objects of a topic under a hold')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nWith --bootstrap or --profile, it also finds lost packs and a gap before the local log.',
    )
    .action(async (topic: string, flags: SkipFlags) => {
      const index = wholeNumber(flags.partition, '--partition', { min: 0, max: 0x7fffffff })
      const requested = flags.offsets.map(parseRange)
      const isDryRun = flags.dryRun === true
      if (requested.length === 0 && !isDryRun) {
        throw new UsageError('tier skip requires --offsets; use --dry-run to list the lost ones')
      }
      await withTier(services, flags, async (tools) => {
        if (!isDryRun && flags.ignoreHolds !== true) await checkUnheld(tools, topic, KEEP_COPY)
        const place = { topic, index }
        const image = await newestImage(tools)
        const isPacked = image !== null && mayHavePlaceholders(image, image.topicByName(topic))
        const manifests = await manifestsOf(tools, flags, isPacked ? undefined : topic)
        const manifest = manifests.find((one) => one.topicName === topic && one.partition === index)
        const asksLeader = isPacked && hasBroker(flags)
        const advice = isPacked && !asksLeader ? '; add --bootstrap to check its packs' : ''
        if (manifest === undefined && !asksLeader) {
          const text = `${topic}-${index} is not archived in ${flags.store}${advice}`
          throw new OperatingError('absent', text)
        }
        const losses = [
          ...(manifest ? await archivedLosses(io, flags, tools, manifest) : []),
          ...(asksLeader ? [await packedLoss(io, flags, place)] : []),
        ]
        const lost = losses.flatMap(({ ranges }) => ranges).sort((a, b) => a.from - b.from)
        if (!isDryRun) {
          checkRequestedRanges(requested, lost)
          // Each range is attempted even if an earlier one fails.
          await runAllInOrder(losses.map(({ skip }) => skip))
        }
        const rows = lost.map(({ from, to }) => ({ first: from, last: to - 1, offsets: to - from }))
        const checked = asksLeader ? 'archived or packed' : 'archived'
        const offline = losses.find((loss) => loss.offline !== undefined)?.offline
        if (offline !== undefined) await io.err.write(`warning: ${offline}\n`)
        const which = offline === undefined ? checked : `other ${checked}`
        const empty = `every ${which} record of ${topic}-${index} can be read${advice}`
        await printRows(io, rows, { json: flags.json === true, empty })
        if (lost.length === 0) return
        const { stores = [] } = (image && gatewayFactsOf(image)) ?? {}
        if (isDryRun && stores.length > 1) await io.err.write(`warning: ${OTHER_STORES}\n`)
        const skip = suggestedCommand(topic, flags, lost)
        const message = isDryRun
          ? `these records are lost; to let consumers skip them: ${skip}`
          : 'consumers now skip these offsets'
        await printStatus(io, flags.json === true, message)
      })
    })
}

const hasBroker = (flags: SkipFlags): boolean => (flags.bootstrap ?? flags.profile) !== undefined

async function packedLoss(
  io: Io,
  flags: SkipFlags,
  place: { readonly topic: string; readonly index: number },
): Promise<Loss> {
  const query = { ...place, ...ALL, skips: false }
  const ranges = await withClient(flags, io, (client) => lostInPacks(client, query))
  return { ranges, skip: () => withClient(flags, io, (one) => skipInPacks(one, place, ranges)) }
}

async function archivedLosses(
  io: Io,
  flags: SkipFlags,
  tools: OpenTools,
  manifest: Manifest,
): Promise<Loss[]> {
  const records = new LostRecords(tools, manifest)
  const damaged = await findDamaged(io, records, flags.offsets.map(parseRange))
  const gaps = await gapAfterArchive(io, flags, tools, manifest)
  const offline = records.offline && offlineText(manifest, records.offline)
  if (offline !== null && flags.dryRun !== true)
    throw new BarredError('offline', `Cannot skip records that are not lost: ${offline}`)
  return [
    ...(offline === null ? [] : [{ ranges: [], offline, skip: () => Promise.resolve() }]),
    ...gaps.map((range) => ({ ranges: [range], skip: () => records.appendGap(range) })),
    ...damaged.map((one) => ({ ranges: one.survey.lost, skip: () => records.skip(one) })),
  ]
}

/**
 * Finds the damaged segments in the requested ranges, or in the whole archive if there are none.
 */
async function findDamaged(
  io: Io,
  records: LostRecords,
  requested: readonly OffsetRange[],
): Promise<DamagedSegment[]> {
  const progress = startProgress(io, 'read', 'segments')
  const found = new Map<string, DamagedSegment>()
  let segments = 0
  let bytes = 0
  for (const range of requested.length === 0 ? [ALL] : requested) {
    const damaged = records.find(range, (entry) => {
      segments++
      bytes += entry.objectBytes
      progress.show(segments, bytes)
    })
    for await (const segment of damaged) found.set(segment.entry.nonce, segment)
  }
  progress.clear()
  return [...found.values()]
}

/** Returns the gap, if any, between the end of the archive and the leader's local start offset. */
async function gapAfterArchive(
  io: Io,
  flags: SkipFlags,
  tools: OpenTools,
  manifest: Manifest,
): Promise<readonly OffsetRange[]> {
  if (!hasBroker(flags)) return []
  const place = { topic: manifest.topicName, partition: manifest.partition }
  const [start, local] = await withClient(flags, io, (client) =>
    Promise.all([resolvePosition(client, place, { kind: 'start' }), localStart(client, place)]),
  )
  const from = archiveEnd(manifest)
  // The leader may have archived and evicted further segments since the manifest was read.
  const latest = await auditHead(tools, manifest)
  if (latest !== null && !('fault' in latest) && archiveEnd(latest) > from) return []
  return start < local && from < local ? [{ from, to: offset(local) }] : []
}

function parseRange(text: string): OffsetRange {
  const [, first = '', last = first] = /^(\d{1,16})(?:-(\d{1,16}))?$/.exec(text) ?? []
  const from = Number(first)
  const to = Number(last) + 1
  if (first === '' || from >= to || !Number.isSafeInteger(to)) {
    throw new UsageError(`--offsets takes an inclusive range such as 100-199; not '${text}'`)
  }
  return { from: offset(from), to: offset(to) }
}

const suggestedCommand = (topic: string, flags: SkipFlags, lost: readonly OffsetRange[]): string =>
  commandLine(
    ...['stratalog', 'tier', 'skip', topic, '--partition', flags.partition],
    ...lost.flatMap((range) => ['--offsets', rangeText(range)]),
    ...['--store', flags.store, ...keyFileWords(flags)],
    ...connectionArguments(flags),
  )
