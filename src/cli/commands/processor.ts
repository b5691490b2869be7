// `processor list | describe | skip | reset | delete` manage the programs of `stratalog/process`.
import { Command } from 'commander'
import { OperatingError, UsageError } from '../../base/errors.ts'
import { Processors, type ProcessorStatus } from '../../process/admin.ts'
import { ProcessorError } from '../../process/process.ts'
import { withHttp, withUrl } from '../http.ts'
import type { Io } from '../io.ts'
import { printFields, printRows, printStatus } from '../output.ts'
import { position } from '../values.ts'
import type { ListingFlags } from './common.ts'

/** The `processor` command with its subcommands. */
export function processorCommand(io: Io): Command {
  const command = new Command('processor').description(
    'inspect, repair, reset and delete stream processors',
  )
  for (const create of [listCommand, describeCommand, skipCommand, resetCommand, deleteCommand])
    command.addCommand(create(io))
  return command
}

const withProcessors = <Result>(
  flags: ListingFlags,
  io: Io,
  work: (processors: Processors) => Promise<Result>,
): Promise<Result> =>
  withHttp(flags, io, (options) =>
    work(new Processors(options)).catch((error: unknown) => {
      if (!(error instanceof ProcessorError)) throw error
      const isLogin = (error.cause as { status?: number } | undefined)?.status === 401
      throw isLogin ? error.cause : new OperatingError('refused', error.message, error)
    }),
  )

function listCommand(io: Io): Command {
  return withUrl(new Command('list'))
    .description('list processors with their state and lag')
    .action(async (flags: ListingFlags) => {
      const all = await withProcessors(flags, io, (processors) => processors.list())
      const rows = all.map(({ name, state, workers, tasks, lag, counts }) => {
        const { late, deadLetters } = counts
        return { name, state, workers: workers.length, tasks: tasks.length, lag, late, deadLetters }
      })
      await printRows(io, rows, { json: flags.json === true, empty: 'there are no processors' })
    })
}

function describeCommand(io: Io): Command {
  return withUrl(new Command('describe'))
    .description("print a processor's steps, times, inputs, tasks and errors")
    .argument('<name>')
    .action(async (name: string, flags: ListingFlags) => {
      const status = await withProcessors(flags, io, (processors) => processors.describe(name))
      if (flags.json === true) await io.out.write(`${JSON.stringify(status, null, 2)}\n`)
      else await printProcessor(io, status)
    })
}

async function printProcessor(io: Io, status: ProcessorStatus): Promise<void> {
  const { name, state, version, workers, lag, counts, steps, times, inputs, tasks } = status
  const fields = { name, state, ...(version && { version }), workers: workers.length, lag }
  await printFields(io, { ...fields, ...counts }, false)
  const tables = [
    steps.map(({ label, inputs: before, detail = null }) => {
      return { step: label, after: before.map((at) => steps[at]?.label ?? ''), state: detail }
    }),
    Object.entries(times).map(([step, { time, heldBy, stillMs, late, unmatched }]) => {
      const dateOf = (ms: number): string => new Date(ms).toISOString()
      const waitsSince = stillMs === 0 ? null : dateOf(stillMs)
      return { step, time: time < 0 ? null : dateOf(time), heldBy, waitsSince, late, unmatched }
    }),
    inputs.map((input) => ({ ...input })),
    tasks.map(({ task, phase, worker, queued, ...rest }) => {
      return { task, phase, worker, lag: rest.lag, queued }
    }),
    tasks.flatMap(({ task, error }) => (error ? { task, error: error.message } : [])),
  ]
  for (const rows of tables.filter(({ length }) => length > 0)) {
    await io.out.write('\n')
    await printRows(io, rows, { json: false, empty: '' })
  }
}

function skipCommand(io: Io): Command {
  return withUrl(new Command('skip'))
    .description('move the records at which tasks fail or hang to NAME.processor.skipped')
    .argument('<name>')
    .action(async (name: string, flags: ListingFlags) => {
      const records = await withProcessors(flags, io, (processors) => processors.skip(name))
      await printStatus(io, flags.json === true, `its next worker skips ${records.join(', ')}`)
    })
}

function resetCommand(io: Io): Command {
  return withUrl(new Command('reset'))
    .description("delete a stopped processor's state, so that it starts over; its outputs stay")
    .argument('<name>')
    .option('--to <position>', 'where its streams start: start, end, a date or -5m', 'start')
    .action(async (name: string, flags: ListingFlags & { readonly to: string }) => {
      const to = position(flags.to, '--to', Date.now())
      if (to.kind === 'offset') throw new UsageError('--to takes start, end, a date or -5m')
      const start = to.kind === 'time' ? to.timeMs : to.kind
      const notes = await withProcessors(flags, io, (processors) => processors.reset(name, start))
      await printStatus(io, flags.json === true, `reset processor ${name}`)
      for (const note of notes) await io.err.write(`warning: ${note}\n`)
    })
}

function deleteCommand(io: Io): Command {
  return withUrl(new Command('delete'))
    .description("delete a stopped processor's state, topics and group; its outputs stay")
    .argument('<name>')
    .action(async (name: string, flags: ListingFlags) => {
      await withProcessors(flags, io, (processors) => processors.delete(name))
      await printStatus(io, flags.json === true, `deleted processor ${name}`)
    })
}
