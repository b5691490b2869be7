// `bench` measures produce and consume throughput from one client on a temporary topic. The client
// is a single JavaScript process. If it shares a machine with the broker, the results reflect both.
import { randomBytes } from 'node:crypto'
import { Command } from 'commander'
import { KiB, MiB } from '../../base/units.ts'
import { CODECS } from '../../ports/compression.ts'
import type { Client } from '../../manage/client/client.ts'
import { fetchRecords } from '../../manage/client/records/fetcher.ts'
import { Producer } from '../../manage/client/records/producer.ts'
import { createTopic, deleteTopic } from '../../manage/client/admin/topics.ts'
import type { RecordTools } from '../../record/section.ts'
import type { Io } from '../io.ts'
import { megabytes, printFields, startProgress } from '../output.ts'
import type { Services } from '../services.ts'
import { oneOf, wholeNumber } from '../values.ts'
import { withClient, withListing } from './common.ts'
import { limitsCommand } from './limits.ts'
import type { ListingFlags } from './common.ts'

const ACKS = { all: -1, '1': 1 } as const
const PAYLOAD_BYTES = 4 * MiB

interface Flags extends ListingFlags {
  readonly records: string
  readonly recordBytes: string
  readonly batchBytes: string
  readonly partitions: string
  readonly compression: string
  readonly acks: string
}

interface Plan {
  readonly topic: string
  readonly records: number
  readonly recordBytes: number
  readonly batchBytes: number
  readonly partitions: number
  readonly codec: (typeof CODECS)[number]
  readonly acks: -1 | 1
}

/** The `bench` command. */
export function benchCommand(io: Io, recordTools: NonNullable<Services['recordTools']>): Command {
  return withListing(new Command('bench'))
    .description('measure produce and consume throughput on a temporary topic')
    .option('--records <n>', 'number of records', '1000000')
    .option('--record-bytes <n>', 'size of each value', '100')
    .option('--batch-bytes <n>', 'maximum batch size', '16384')
    .option('--partitions <n>', 'number of partitions', '1')
    .option('--compression <codec>', CODECS.join(', '), 'none')
    .option('--acks <all|1>', 'wait for the write quorum (all) or the leader (1)', 'all')
    .addCommand(limitsCommand(io))
    .action(async (flags: Flags) => {
      const plan = parsePlan(flags)
      const tools = await recordTools()
      await withClient(flags, io, async (client) => {
        await createTopic(client, { name: plan.topic, partitions: plan.partitions, settings: [] })
        try {
          const results = await measure(io, client, tools, plan)
          await printFields(io, results, flags.json === true)
        } finally {
          await deleteTopic(client, plan.topic)
        }
      })
    })
}

function parsePlan(flags: Flags): Plan {
  return {
    topic: `stratalog-bench-${randomBytes(4).toString('hex')}`,
    records: wholeNumber(flags.records, '--records', { min: 1, max: 1e10 }),
    recordBytes: wholeNumber(flags.recordBytes, '--record-bytes', { min: 1, max: MiB }),
    batchBytes: wholeNumber(flags.batchBytes, '--batch-bytes', { min: KiB, max: 16 * MiB }),
    partitions: wholeNumber(flags.partitions, '--partitions', { min: 1, max: 10_000 }),
    codec: oneOf(CODECS, flags.compression, '--compression'),
    acks: ACKS[oneOf(['all', '1'], flags.acks, '--acks')],
  }
}

async function measure(
  io: Io,
  client: Client,
  tools: RecordTools,
  plan: Plan,
): Promise<Record<string, string | number>> {
  const bytes = plan.records * plan.recordBytes
  const ackMs: number[] = []
  const produceMs = await timed(() => produceAll(io, client, tools, plan, ackMs))
  const consumeMs = await timed(() => consumeAll(io, client, tools, plan))
  ackMs.sort((a, b) => a - b)
  const percentile = (fraction: number): number => {
    const index = Math.min(ackMs.length - 1, Math.floor(ackMs.length * fraction))
    return Math.round((ackMs[index] ?? 0) * 100) / 100
  }
  const rate = (ms: number): number => Math.round(plan.records / (ms / 1000))
  return {
    records: plan.records,
    recordBytes: plan.recordBytes,
    batchBytes: plan.batchBytes,
    partitions: plan.partitions,
    acks: plan.acks === -1 ? 'all' : '1',
    compression: plan.codec,
    produceRecordsPerSecond: rate(produceMs),
    produceRate: `${megabytes(bytes / (produceMs / 1000))}/s`,
    ackP50Ms: percentile(0.5),
    ackP99Ms: percentile(0.99),
    ackP999Ms: percentile(0.999),
    consumeRecordsPerSecond: rate(consumeMs),
    consumeRate: `${megabytes(bytes / (consumeMs / 1000))}/s`,
  }
}

async function timed(work: () => Promise<void>): Promise<number> {
  const started = performance.now()
  await work()
  return performance.now() - started
}

async function produceAll(
  io: Io,
  client: Client,
  tools: RecordTools,
  plan: Plan,
  ackMs: number[],
): Promise<void> {
  const progress = startProgress(io, 'produced')
  const producer = await Producer.open(client, tools, {
    topic: plan.topic,
    acks: plan.acks,
    codec: plan.codec,
    idempotent: plan.acks === -1,
    batchBytes: plan.batchBytes,
    onAck: (ms) => ackMs.push(ms),
  })
  // Slices of one random block give distinct values cheaply.
  const payload = new Uint8Array(randomBytes(PAYLOAD_BYTES))
  let from = 0
  for (let record = 0; record < plan.records; record++) {
    if (from + plan.recordBytes > payload.length) from = record % 64
    const value = payload.subarray(from, from + plan.recordBytes)
    from += plan.recordBytes
    const wait = producer.append({ timestampMs: Date.now(), key: null, value })
    if (wait !== undefined) await wait
    if (record % 1024 === 0) progress.show(record, record * plan.recordBytes)
    if (io.stopped.aborted) break
  }
  await producer.flush()
  progress.clear()
}

async function consumeAll(io: Io, client: Client, tools: RecordTools, plan: Plan): Promise<void> {
  const progress = startProgress(io, 'consumed')
  const starts = new Map(Array.from({ length: plan.partitions }, (_, index) => [index, 0]))
  const options = { topic: plan.topic, starts, ends: new Map(), isolation: 'uncommitted' } as const
  let records = 0
  for await (const part of fetchRecords(client, tools, options)) {
    for (const _record of part.records) records += 1
    progress.show(records, records * plan.recordBytes)
    if (records >= plan.records) break
  }
  progress.clear()
}
