// `tier restore` builds the data directory of a new broker from a bucket. It prints the cut to
// which it returns and the records that it leaves out. `--dry-run` only prints them.
import { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import { lazy } from '../../../flow/lazy.ts'
import type { Restored } from '../broker/restore.ts'
import type { Io } from '../../../cli/io.ts'
import { printFields, printRows, printStatus } from '../../../cli/output.ts'
import type { Services } from '../../../cli/services.ts'
import { commandLine } from '../../../manage/shell.ts'
import { parseTime, position, wholeNumber } from '../../../cli/values.ts'
import {
  keyFileWords,
  readArchiveOwner,
  withStore,
  withTier,
  type StoreFlags,
} from '../../../cli/commands/tier/archives.ts'

interface RestoreFlags extends StoreFlags {
  readonly dataDir?: string
  readonly nodeId: string
  readonly at?: string
  readonly latest?: true
  readonly trustBefore?: string
  readonly allowLaterWrites?: true
  readonly acceptLoss?: true
  readonly dryRun?: true
}

const guardCode = lazy(() => import('../broker/rescue/guard.ts'))

const timeText = (ms: number | null): string | null =>
  ms === null ? null : new Date(ms).toISOString()

/** The `tier restore` command. */
export function restoreCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return withStore(new Command('restore'))
    .description('build the data directory of a new broker from an archive')
    .option(
      '--data-dir <dir>',
      'a new or empty directory, or that of an interrupted restore; required without --dry-run',
    )
    .option('--node-id <n>', 'id of the broker that will use it', '1')
    .option('--at <time>', 'return to an earlier time: 2026-01-31T12:00:00Z, or -15m')
    .option('--allow-later-writes', 'with --at, accept compacted topics that cannot go back so far')
    .option('--latest', 'keep all archived records, even if that tears transactions')
    .option(
      '--trust-before <time>',
      'after an attack, bring back locked topics and delete all later objects; implies --latest',
    )
    .option('--accept-loss', 'go on although the store lacks archives, heads or offline segments')
    .option('--dry-run', 'print the cut and the records that it leaves out, and change nothing')
    .action(async (flags: RestoreFlags) => {
      const nodeId = wholeNumber(flags.nodeId, '--node-id', { min: 0, max: 0x7fffffff })
      const { dataDir = '', latest: isLatest, dryRun: isDryRun } = flags
      if (dataDir === '' && !isDryRun) {
        throw new UsageError("required option '--data-dir <dir>' not specified")
      }
      const time = {
        atMs: timeOf(flags),
        atText: flags.at,
        allowsLaterWrites: flags.allowLaterWrites,
      }
      const target = { dataDir, nodeId, ...time, isLatest, isDryRun, acceptsLoss: flags.acceptLoss }
      const trustedBeforeMs = attackTimeOf(flags)
      await withTier(services, flags, async ({ restore, store, keyring, openStore }) => {
        const attack =
          trustedBeforeMs === undefined
            ? undefined
            : { trustedBeforeMs, raw: await openStore(flags.store), keyring }
        if (attack === undefined)
          await readArchiveOwner(store).catch(async (error) =>
            (await guardCode()).explain(store, error),
          )
        const restored = await restore(store, { ...target, keyring, attack }, (text) => {
          void io.err.write(`${text}\n`)
        }).finally(() => attack?.raw.close())
        await print(io, flags, restored)
        const options = ['--data-dir', dataDir, '--store', flags.store]
        if (flags.keyFile !== undefined)
          options.push('--set', `encryption.key.file=${flags.keyFile}`)
        if (nodeId !== 1) options.push('--node-id', String(nodeId))
        const start = `start it with: ${commandLine('stratalog', 'start', ...options)}`
        await printStatus(
          io,
          flags.json === true,
          isDryRun ? 'dry run: nothing was changed' : start,
        )
      })
    })
}

function timeOf({ at, latest }: RestoreFlags): number | undefined {
  if (at === undefined) return undefined
  if (latest) throw new UsageError('Give either --at or --latest')
  return pastTime('--at', at, '2026-01-31T12:00:00Z, or -15m')
}

/** A relative time would move into the attack when the command is repeated. */
function attackTimeOf({ at, trustBefore }: RestoreFlags): number | undefined {
  if (trustBefore === undefined) return undefined
  if (at !== undefined) throw new UsageError('Give either --at or --trust-before')
  if (trustBefore.startsWith('-')) throw new UsageError('--trust-before takes no relative time')
  return pastTime('--trust-before', trustBefore, '2026-01-31T12:00:00Z')
}

/** A time without a zone would mean another moment on each machine, so it is refused. */
function pastTime(flag: string, text: string, examples: string): number {
  const nowMs = Date.now()
  const isTime = /^-\d+[smhd]$|^\d{4}-\d\d-\d\d[T ].*(Z|UTC|[+-]\d\d(:?\d\d)?)$/i.test(text)
  const parsed =
    isTime && (text.startsWith('-') || parseTime(text) >= 0) ? position(text, flag, nowMs) : null
  if (parsed?.kind !== 'time')
    throw new UsageError(`${flag} takes a time with a zone, such as ${examples}; not '${text}'`)
  if (parsed.timeMs > nowMs) throw new UsageError(`${flag} ${text} is in the future`)
  return parsed.timeMs
}

async function print(io: Io, flags: RestoreFlags, restored: Restored): Promise<void> {
  const { snapshotMs, cutMs, completeMs, leftOut, behindTopics, forgetsKeys, ...more } = restored
  const { rewindsGroups, ...rest } = more
  const summary = { ...rest, snapshot: timeText(snapshotMs), cut: timeText(cutMs) }
  const complete = timeText(completeMs)
  if (forgetsKeys === true) {
    await io.err.write(
      'warning: the keys of HTTP transactions are forgotten; a resent one is applied again\n',
    )
  }
  if (flags.json === true) {
    return io.out.write(
      `${JSON.stringify({ ...summary, behindTopics, complete, leftOut }, null, 2)}\n`,
    )
  }
  await printFields(io, summary, false)
  if (behindTopics.length > 0) {
    const advice = complete === null ? '' : ` With --at ${complete} none is.`
    await io.out.write(
      'The newest records of these topics were not archived, and are lost: ' +
        `${behindTopics.join(', ')}\n` +
        (rewindsGroups === true && complete !== null
          ? `Groups return to ${complete} at the earliest, so they write such records again.\n`
          : `A group that wrote such records is ahead of its output.${advice}\n`),
    )
  }
  if (flags.at !== undefined)
    await io.out.write('Settings, ACLs and schemas stay as in the newest snapshot.\n')
  if (cutMs !== null && rest.groupRecords > 0) {
    await io.out.write(
      'Stop all consumers before you start the broker. One that keeps running may keep its ' +
        'position, and skip the records since the cut.\n',
    )
  }
  const [first] = leftOut
  if (first === undefined) return
  await io.out.write('These archived records lie beyond the cut. They stay in the bucket:\n')
  await printRows(
    io,
    leftOut.map((row) => ({ ...row })),
    { json: false, empty: '' },
  )
  const words = ['tier', 'export', first.topic, '--store', flags.store, ...keyFileWords(flags)]
  if (flags.dryRun) return
  await io.out.write(
    'A cache or CDN in front of a gateway may still serve them: purge it.\n' +
      `export them with: ${commandLine('stratalog', ...words)}\n`,
  )
}
