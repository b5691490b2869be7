// Registers the `tier` commands and implements `ls`, `verify` and `restore`. They access the bucket
// at `--store URL` directly and need no broker. Credentials come from the environment.
import { Command } from 'commander'
import { OperatingError } from '../../../base/errors.ts'
import { auditPartition, type AuditFinding } from '../../../tier/audit/audit-partition.ts'
import { isHarmful, formatFindings } from '../../../tier/audit/report.ts'
import {
  archiveBase,
  archiveEnd,
  archiveSize,
  type Manifest,
} from '../../../tier/manifest/manifest.ts'
import type { Io } from '../../io.ts'
import {
  megabytes,
  printFields,
  printRows,
  printStatus,
  startProgress,
  type Row,
} from '../../output.ts'
import type { Services } from '../../services.ts'
import { wholeNumber } from '../../values.ts'
import { PRICES, type StoreId } from '../../../tier/cost/prices.ts'
import { storageCost } from '../../../tier/cost/cost.ts'
import { commandLine } from '../../shell.ts'
import {
  KEY_FILE_OPTION,
  archives,
  manifestsOf,
  readArchiveOwner,
  withReadProgress,
  withTier,
  type StoreFlags,
} from './archives.ts'
import { doctorCommand } from './doctor.ts'
import { mirrorCommand } from './mirror.ts'
import { dollars, planCommand } from './plan.ts'
import { recoverCommand } from './recover.ts'
import { skipCommand } from './skip.ts'

/** The `tier` command with its subcommands. */
export function tierCommand(io: Io, tier: NonNullable<Services['tier']>): Command {
  return new Command('tier')
    .description('inspect, verify and restore from an object store')
    .addCommand(lsCommand(io, tier))
    .addCommand(verifyCommand(io, tier))
    .addCommand(restoreCommand(io, tier))
    .addCommand(mirrorCommand(io, tier))
    .addCommand(skipCommand(io, tier))
    .addCommand(recoverCommand(io, tier))
    .addCommand(planCommand(io))
    .addCommand(doctorCommand(io, tier))
}

const withStore = (command: Command): Command =>
  command
    .requiredOption('--store <url>', 'file:///dir, s3://bucket/prefix, gs://… or az://…')
    .option(...KEY_FILE_OPTION)
    .option('--json', 'print JSON')

const isFinding = (result: Manifest | AuditFinding): result is AuditFinding => 'fault' in result

/** Formats a timestamp. Returns null for -1 and for Infinity, the minimum of no timestamps. */
const timeText = (ms: number): string | null =>
  ms < 0 || ms === Infinity ? null : new Date(ms).toISOString()

interface LsFlags extends StoreFlags {
  readonly scan?: true
  readonly cost?: true
}

/** Maps URL schemes to price lists. Other schemes use S3 prices. */
const PRICE_LIST_BY_SCHEME: Readonly<Record<string, StoreId>> = { s3: 's3', gs: 'gcs', az: 'azure' }

function lsCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return withStore(new Command('ls'))
    .description('list archived topics, or the partitions of one topic')
    .argument('[topic]')
    .option('--scan', 'find partitions by listing all keys instead of reading the snapshot')
    .option('--cost', 'show the monthly storage cost at list prices')
    .action(async (topic: string | undefined, flags: LsFlags) => {
      const manifests = await withTier(services, flags, (tools) => manifestsOf(tools, flags, topic))
      const rows = topic === undefined ? topicRows(manifests) : manifests.map(partitionRow)
      const prices = PRICES[PRICE_LIST_BY_SCHEME[flags.store.split(':', 1)[0] ?? ''] ?? 's3']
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

/** Returns the timestamp range of a manifest's segments. An unknown bound is -1. */
function timeRange({ pages, entries }: Manifest): { readonly from: number; readonly to: number } {
  let from = Infinity
  let to = -1
  for (const { minTimestamp, maxTimestamp } of [...pages, ...entries]) {
    if (minTimestamp >= 0) from = Math.min(from, minTimestamp)
    to = Math.max(to, maxTimestamp)
  }
  return { from: from === Infinity ? -1 : from, to }
}

function partitionRow(manifest: Manifest): Row {
  const { segments, dataBytes, records } = archiveSize(manifest)
  const { from, to } = timeRange(manifest)
  return {
    topic: manifest.topicName,
    partition: manifest.partition,
    start: Math.max(manifest.logStart, archiveBase(manifest)),
    end: archiveEnd(manifest),
    segments,
    records,
    bytes: dataBytes,
    from: timeText(from),
    to: timeText(to),
    epoch: manifest.writerEpoch,
  }
}

function topicRows(manifests: readonly Manifest[]): Row[] {
  const byTopic = new Map<string, Manifest[]>()
  for (const manifest of manifests) {
    byTopic.set(manifest.topicName, [...(byTopic.get(manifest.topicName) ?? []), manifest])
  }
  return [...byTopic].map(([topic, partitions]) => {
    const sum = (of: (size: ReturnType<typeof archiveSize>) => number): number =>
      partitions.reduce((total, manifest) => total + of(archiveSize(manifest)), 0)
    const spans = partitions.map(timeRange).filter(({ to }) => to >= 0)
    return {
      topic,
      partitions: partitions.length,
      segments: sum(({ segments }) => segments),
      records: sum(({ records }) => records),
      bytes: sum(({ dataBytes }) => dataBytes),
      from: timeText(spans.reduce((least, { from }) => Math.min(least, from), Infinity) || -1),
      to: timeText(spans.reduce((most, { to }) => Math.max(most, to), -1)),
    }
  })
}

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

interface RestoreFlags extends StoreFlags {
  readonly dataDir: string
  readonly nodeId: string
}

function restoreCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return withStore(new Command('restore'))
    .description('build the data directory of a new broker from an archive')
    .requiredOption('--data-dir <dir>', 'a new or empty directory')
    .option('--node-id <n>', 'id of the broker that will use it', '1')
    .action(async (flags: RestoreFlags) => {
      const nodeId = wholeNumber(flags.nodeId, '--node-id', { min: 0, max: 0x7fffffff })
      await withTier(services, flags, async ({ restore, store, keyring }) => {
        await readArchiveOwner(store)
        const into = { dataDir: flags.dataDir, nodeId, keyring }
        const restored = await restore(store, into, (text) => {
          void io.err.write(`${text}\n`)
        })
        const { snapshotMs, ...rest } = restored
        const summary = { ...rest, snapshot: timeText(snapshotMs) }
        await printFields(io, summary, flags.json === true)
        const { dataDir, store: url } = flags
        const options = ['--data-dir', dataDir, '--store', url]
        if (flags.keyFile !== undefined)
          options.push('--set', `encryption.key.file=${flags.keyFile}`)
        if (nodeId !== 1) options.push('--node-id', String(nodeId))
        const start = commandLine('stratalog', 'start', ...options)
        await printStatus(io, flags.json === true, `start it with: ${start}`)
      })
    })
}
