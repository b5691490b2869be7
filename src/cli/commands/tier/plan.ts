// `tier plan` estimates the monthly cost of an archive and compares object stores. It works offline
// from a dated table of list prices.
import { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import { planCost, type CostRow } from '../../../tier/cost/cost.ts'
import { PRICES, type StoreId } from '../../../tier/cost/prices.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus, type Row } from '../../output.ts'
import { byteCount, duration, wholeNumber } from '../../values.ts'

interface PlanFlags {
  readonly rate: string
  readonly retention: string
  readonly store: string
  readonly segment: string
  readonly reads: string
  readonly egress: string
  readonly partitions: string
  readonly lag: string
  readonly json?: true
}

const SCHEMES: Readonly<Record<string, StoreId>> = { gs: 'gcs', az: 'azure' }

/** The `tier plan` command. */
export function planCommand(io: Io): Command {
  return new Command('plan')
    .description('estimate the monthly cost of an archive')
    .requiredOption('--rate <bytes/s>', 'total produce rate, such as 10MB/s')
    .requiredOption('--retention <time>', 'retention time, such as 30d or 1y')
    .option('--store <name>', `${Object.keys(PRICES).join(', ')} or a URL`, 's3')
    .option('--segment <bytes>', 'segment size (segment.bytes)', '1GiB')
    .option('--lag <time>', 'maximum upload delay (tier.upload.max.lag.ms)', '10m')
    .option('--partitions <n>', 'partitions that share the rate', '1')
    .option('--reads <times>', 'how often a byte is read from the store', '0')
    .option('--egress <share>', 'fraction of reads that leaves the region, 0 to 1', '1')
    .option('--json', 'print JSON')
    .action(async (flags: PlanFlags) => {
      const { chosen, others } = planCost({
        bytesPerSecond: byteCount(flags.rate, '--rate'),
        retentionMs: duration(flags.retention, '--retention'),
        segmentBytes: byteCount(flags.segment, '--segment'),
        uploadLagMs: duration(flags.lag, '--lag'),
        partitions: wholeNumber(flags.partitions, '--partitions', { min: 1, max: 1_000_000 }),
        readFraction: parseNumber(flags.reads, '--reads', 1e6),
        egressFraction: parseNumber(flags.egress, '--egress', 1),
        store: parseStore(flags.store),
      })
      const json = flags.json === true
      await printRows(io, [chosen, ...others].map(json ? exact : rounded), { json, empty: '' })
      const { asOf } = PRICES[chosen.store]
      await printStatus(
        io,
        json,
        `US dollars a month once the retention is full; list prices of ${asOf}`,
      )
    })
}

function parseStore(text: string): StoreId {
  const name = text.split(':', 1)[0] ?? ''
  const id = SCHEMES[name] ?? name
  if (Object.hasOwn(PRICES, id)) return id as StoreId
  throw new UsageError(`--store takes one of ${Object.keys(PRICES).join(', ')}, not '${text}'`)
}

function parseNumber(text: string, name: string, max: number): number {
  const value = Number(text)
  if (!/^\d+(\.\d+)?$/.test(text) || value > max) {
    throw new UsageError(`${name} takes a number from 0 to ${max}, not '${text}'`)
  }
  return value
}

const exact = (row: CostRow): Row => ({ ...row })

const rounded = (row: CostRow): Row => ({
  store: row.store,
  'stored GB': Math.round(row.storedBytes / 1e9),
  'puts/month': Math.round(row.putRequests),
  'gets/month': Math.round(row.getRequests),
  storage: dollars(row.storage),
  puts: dollars(row.puts),
  gets: dollars(row.gets),
  egress: dollars(row.egress),
  total: dollars(row.total),
})

/** Formats an amount with two decimals. */
export const dollars = (amount: number): string => amount.toFixed(2)
