// Registers the `tier` commands and implements `ls` and `verify`. They access the bucket
// at `--store URL` directly and need no broker. Credentials come from the environment.
import { Command } from 'commander'
import { OperatingError } from '../../../base/errors.ts'
import { auditPartition, type AuditFinding } from '../../../tier/audit/audit-partition.ts'
import { isHarmful, formatFindings } from '../../../tier/audit/report.ts'
import type { Manifest } from '../../../tier/manifest/manifest.ts'
import { summaryOf, totalsOf, type ArchiveTotals } from '../../../tier/manifest/summary.ts'
import type { Io } from '../../io.ts'
import { megabytes, printRows, printStatus, startProgress, type Row } from '../../output.ts'
import type { Services } from '../../services.ts'
import { pricesOf } from '../../../tier/cost/prices.ts'
import { storageCost } from '../../../tier/cost/cost.ts'
import {
  archives,
  manifestsOf,
  withReadProgress,
  withStore,
  withTier,
  type StoreFlags,
} from './archives.ts'
import { doctorCommand } from './doctor.ts'
import { exportCommand } from './export.ts'
import { mirrorCommand } from './mirror.ts'
import { dollars, planCommand } from './plan.ts'
import { recoverCommand } from './recover.ts'
import { restoreCommand } from './restore.ts'
import { skipCommand } from './skip.ts'

/** The `tier` command with its subcommands. */
export function tierCommand(io: Io, tier: NonNullable<Services['tier']>): Command {
  return new Command('tier')
    .description('inspect, verify and restore from an object store')
    .addCommand(lsCommand(io, tier))
    .addCommand(verifyCommand(io, tier))
    .addCommand(restoreCommand(io, tier))
    .addCommand(exportCommand(io, tier))
    .addCommand(mirrorCommand(io, tier))
    .addCommand(skipCommand(io, tier))
    .addCommand(recoverCommand(io, tier))
    .addCommand(planCommand(io))
    .addCommand(doctorCommand(io, tier))
}

const isFinding = (result: Manifest | AuditFinding): result is AuditFinding => 'fault' in result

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
      const manifests = await withTier(services, flags, (tools) => manifestsOf(tools, flags, topic))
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

interface VerifyFlags extends LsFlags {
  readonly names?: true
}

function verifyCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return withStore(new Command('verify'))
    .description('verify the archive; fails if any data is missing or corrupt')
    .argument('[topic]')
    .option('--names', 'check only existence and sizes, without reading segments')
    .option('--scan', 'find partitions by listing all keys instead of reading the snapshot')
    .action(async (topic: string | undefined, flags: VerifyFlags) => {
      const findings: AuditFinding[] = []
      const names = new Map<string, string>()
      let segments = 0
      let bytes = 0
      let records = 0
      await withTier(services, flags, async (tools) => {
        const progress = startProgress(io, 'verified')
        let read = 0
        const store = withReadProgress(tools.store, (count) => {
          read += count
          progress.show(records, read)
        })
        const ports = { ...tools, store }
        const depth = flags.names === true ? 'names' : 'bytes'
        for await (const result of archives(ports, { scan: flags.scan === true })) {
          if (isFinding(result)) {
            findings.push(result)
            continue
          }
          if (topic !== undefined && result.topicName !== topic) continue
          names.set(result.topicId, result.topicName)
          const audit = auditPartition(ports, result, {
            depth,
            segment: (entry) => {
              segments++
              bytes += entry.objectBytes
              records += entry.recordCount
            },
          })
          for await (const finding of audit) findings.push(finding)
        }
        progress.clear()
      })
      const topicName = (id: string): string | undefined => names.get(id)
      await printFindings(io, flags, findings, topicName, { segments, bytes, records })
      const bad = findings.filter(isHarmful).length
      if (bad > 0) {
        const places = bad === 1 ? 'one place' : `${bad} places`
        throw new OperatingError('corrupt', `${flags.store} is damaged in ${places}`)
      }
    })
}

async function printFindings(
  io: Io,
  flags: StoreFlags,
  findings: readonly AuditFinding[],
  topicName: (topicId: string) => string | undefined,
  totals: { readonly segments: number; readonly bytes: number; readonly records: number },
): Promise<void> {
  if (flags.json === true) {
    await io.out.write(`${JSON.stringify({ ...totals, findings }, null, 2)}\n`)
    return
  }
  for (const line of formatFindings(findings, topicName)) await io.out.write(`${line}\n`)
  const { segments, bytes, records } = totals
  const summary = `${segments} segments, ${records} records, ${megabytes(bytes)}`
  await printStatus(io, false, `verified ${summary}: ${findings.filter(isHarmful).length} findings`)
}
