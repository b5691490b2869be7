// `queue dead | retry | drop` manage the jobs that a queue has given up. They use HTTP, because
// Kafka's protocol has no such requests.
import { Command } from 'commander'
import { withHttp, withUrl } from '../../../cli/http.ts'
import type { ListingFlags } from '../../../cli/commands/common.ts'
import type { Io } from '../../../cli/io.ts'
import { printRows, type Row } from '../../../cli/output.ts'
import { wholeNumber } from '../../../cli/values.ts'
import { StratalogError } from '../../../client/error.ts'
import type { DeadJobJson, DeadJobs } from '../../../client/queue/record.ts'
import { Transport, pathOf, query } from '../../../client/transport.ts'

const PAGE_MAX = 1000
/** The characters of a value or an error that a table shows. */
const CELL_LENGTH_MAX = 60

/** The `queue` command with its subcommands. */
export function queueCommand(io: Io): Command {
  return new Command('queue')
    .description('list, retry and drop the dead jobs of a queue')
    .addCommand(deadCommand(io))
    .addCommand(changeCommand(io, 'retry', 'send all dead jobs back to the queue', 'sent back'))
    .addCommand(changeCommand(io, 'drop', 'delete all dead jobs of the queue', 'dropped'))
}

const ofQueue = (name: string): Command =>
  withUrl(new Command(name)).argument('<topic>').argument('<group>')

const deadPath = (topic: string, group: string): string =>
  `${pathOf(topic)}/queues/${encodeURIComponent(group)}/dead`

const jobsText = (count: number): string => `${count} dead job${count === 1 ? '' : 's'}`

/** A job's text must not reach the terminal as control characters. */
const cell = (text: string): string => text.slice(0, CELL_LENGTH_MAX).replaceAll(/\p{Cc}/gu, ' ')

function rowOf({ partition, offset, deliveries, reason, error, value, ...job }: DeadJobJson): Row {
  const failed = new Date(job.failedAt).toISOString()
  const text = typeof value === 'string' ? value : value === null ? '' : '(binary)'
  const shown = job.hasRecord ? cell(text) : '(lost)'
  return { partition, offset, failed, deliveries, reason, error: cell(error), value: shown }
}

/** A misspelt name must not pass for a queue without dead jobs. */
async function checkNames(
  io: Io,
  transport: Transport,
  topic: string,
  group: string,
): Promise<void> {
  const path = `/v1/admin/groups/${encodeURIComponent(group)}`
  try {
    const found = await transport.json<{ topics: readonly { topic: string }[] }>(path, {
      retriesMax: 0,
      signal: io.stopped,
    })
    if (found.topics.some((one) => one.topic === topic)) return
  } catch (error) {
    if (!(error instanceof StratalogError)) throw error
    if (error.kafkaError !== 'GROUP_ID_NOT_FOUND') return
  }
  await io.err.write(`No group ${group} reads ${topic}: check both names\n`)
}

function deadCommand(io: Io): Command {
  return ofQueue('dead')
    .description('list the jobs that the queue has given up, oldest first')
    .option('--limit <n>', 'maximum number of jobs', '100')
    .action(
      async (topic: string, group: string, flags: ListingFlags & { readonly limit: string }) => {
        const limit = wholeNumber(flags.limit, '--limit', { min: 1, max: 1_000_000 })
        const jobs: DeadJobJson[] = []
        const { count, retrying } = await withHttp(flags, io, async (options) => {
          const transport = new Transport(options)
          for (let from = 0; ;) {
            const path =
              deadPath(topic, group) +
              query({ from, limit: Math.min(limit - jobs.length, PAGE_MAX) })
            const page = await transport.json<DeadJobs<DeadJobJson>>(path, { signal: io.stopped })
            if (page.count + page.retrying === 0) await checkNames(io, transport, topic, group)
            jobs.push(...page.jobs)
            if (page.next === null || jobs.length === limit) return page
            from = page.next
          }
        })
        if (flags.json === true) {
          return io.out.write(`${JSON.stringify({ count, retrying, jobs }, null, 2)}\n`)
        }
        await io.out.write(`${jobsText(count)}, ${retrying} being retried\n`)
        if (jobs.length > 0) await printRows(io, jobs.map(rowOf), { json: false, empty: '' })
      },
    )
}

function changeCommand(io: Io, verb: string, description: string, done: string): Command {
  return ofQueue(verb)
    .description(description)
    .action(async (topic: string, group: string, flags: ListingFlags) => {
      const request = { method: 'POST', signal: io.stopped }
      const result = await withHttp(flags, io, async (options) => {
        const transport = new Transport(options)
        const path = `${deadPath(topic, group)}/${verb}`
        const changed = await transport.json<{ count: number }>(path, request)
        if (changed.count === 0) await checkNames(io, transport, topic, group)
        return changed
      })
      const text =
        flags.json === true ? JSON.stringify(result) : `${done} ${jobsText(result.count)}`
      await io.out.write(`${text}\n`)
    })
}
