// Registers the `tier` commands and implements `ls`. They access the bucket
// at `--store URL` directly and need no broker. Credentials come from the environment.
import { Command } from 'commander'
import type { ClusterImage } from '../../../cluster/image.ts'
import { presentId } from '../../../cluster/successors.ts'
import type { Manifest } from '../../../tier/manifest/manifest.ts'
import { summaryOf, totalsOf, type ArchiveTotals } from '../../../tier/manifest/summary.ts'
import type { Io } from '../../io.ts'
import { printRows, type Row } from '../../output.ts'
import type { Services } from '../../services.ts'
import { pricesOf } from '../../../tier/cost/prices.ts'
import { storageCost } from '../../../tier/cost/cost.ts'
import { manifestsOf, newestImage, withStore, withTier, type StoreFlags } from './archives.ts'
import { adoptCommand } from './adopt.ts'
import { doctorCommand } from './doctor.ts'
import { exportCommand } from './export.ts'
import { mirrorCommand } from './mirror.ts'
import { dollars, planCommand } from './plan.ts'
import { recoverCommand } from './recover.ts'
import { restoreCommand } from '../../../services/restore/commands/restore.ts'
import { skipCommand } from './skip.ts'
import { thawCommand } from './thaw.ts'
import { verifyCommand } from './verify.ts'

/** The `tier` command with its subcommands. */
export function tierCommand(io: Io, tier: NonNullable<Services['tier']>): Command {
  return new Command('tier')
    .description('inspect, verify and restore from an object store')
    .addCommand(lsCommand(io, tier))
    .addCommand(verifyCommand(io, tier))
    .addCommand(restoreCommand(io, tier))
    .addCommand(exportCommand(io, tier))
    .addCommand(thawCommand(io, tier))
    .addCommand(mirrorCommand(io, tier))
    .addCommand(adoptCommand(io))
    .addCommand(skipCommand(io, tier))
    .addCommand(recoverCommand(io, tier))
    .addCommand(planCommand(io))
    .addCommand(doctorCommand(io, tier))
}

const timeText = (ms: number | null): string | null =>
  ms === null || ms < 0 ? null : new Date(ms).toISOString()

interface LsFlags extends StoreFlags {
  readonly scan?: true
  readonly cost?: true
}

function lsCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return withStore(new Command('ls'))
    .description('list archived topics, or the partitions of one topic')
    .argument('[topic]')
    .option('--scan', 'find partitions by listing all keys instead of reading the snapshot')
    .option('--cost', 'show the monthly storage cost at list prices')
    .action(async (topic: string | undefined, flags: LsFlags) => {
      const manifests = await withTier(services, flags, async (tools) =>
        labelled(await manifestsOf(tools, flags, topic), flags.scan && (await newestImage(tools))),
      )
      const rows = topic === undefined ? topicRows(manifests) : manifests.map(partitionRow)
      const prices = pricesOf(flags.store)
      const priced = rows.map((row) => ({
        ...row,
        [`$/month (${prices.id}, ${prices.asOf})`]: dollars(
          storageCost(Number(row['bytes']), prices),
        ),
      }))
      await printRows(io, flags.cost === true ? priced : rows, {
        json: flags.json === true,
        empty: 'nothing is archived',
      })
    })
}

/** A topic that a restore has brought back empty keeps its name, but not its former archive. */
const labelled = (manifests: Manifest[], image?: ClusterImage | null): Manifest[] =>
  manifests.map((one) =>
    image && presentId(image, one.topicId) !== one.topicId
      ? { ...one, topicName: `${one.topicName} (before a restore)` }
      : one,
  )

function totalsRow({ segments, records, dataBytes, fromMs, toMs }: ArchiveTotals): Row {
  return { segments, records, bytes: dataBytes, from: timeText(fromMs), to: timeText(toMs) }
}

function partitionRow(manifest: Manifest): Row {
  const { topicName: topic, partition, writerEpoch: epoch } = manifest
  const { start, end, ...totals } = summaryOf(manifest)
  return { topic, partition, start, end, ...totalsRow(totals), epoch }
}

const topicRows = (manifests: readonly Manifest[]): Row[] =>
  Array.from(
    Map.groupBy(manifests, ({ topicName }) => topicName),
    ([topic, own]) => ({
      topic,
      partitions: own.length,
      ...totalsRow(totalsOf(own.map(summaryOf))),
    }),
  )
