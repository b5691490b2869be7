// `topic lock` locks a topic's archive in its buckets. A lock cannot be undone, so every command
// that adds one, or makes one longer or stricter, first shows the cost and asks.
import { Command, Option } from 'commander'
import { ErrorCode } from '../../base/error-codes.ts'
import { UsageError, KafkaError } from '../../base/errors.ts'
import { LOCKED_SETTINGS } from '../../cluster/decide/keeping.ts'
import { lockCost } from '../../manage/apply/drivers/keeping.ts'
import { alterSettings, topicSettings } from '../../manage/client/admin/topics.ts'
import type { Client } from '../../manage/client/client.ts'
import type { LockMode } from '../../ports/keeping.ts'
import { confirm, type Io } from '../io.ts'
import { printStatus } from '../output.ts'
import { duration } from '../values.ts'
import { withBootstrap, withClient, type ClientFlags } from './common.ts'

const [MODE, RETENTION] = ['tier.lock.mode', 'retention.ms']

type Settings = readonly (readonly [string, string])[]

/** The flag of the commands that can add a lock. */
export interface ConsentFlags {
  readonly yes?: true
}

/** Creates `--yes`. */
export const yesOption = (): Option => new Option('--yes', 'lock without asking')

interface LockFlags extends ClientFlags, ConsentFlags {
  readonly mode?: LockMode
  readonly retention: string
}

/** A law counts calendar years, so a lock includes their leap days. */
function retentionOf(text: string): number {
  const ms = duration(text, '--retention')
  const leapDays = text.endsWith('y') ? Math.ceil(Number.parseFloat(text) / 4) : 0
  return Math.round(ms) + leapDays * 86_400_000
}

/** Creates `topic lock`. */
export function lockCommand(io: Io): Command {
  const modes = new Option(
    '--mode <mode>',
    "a cloud right lifts governance locks (default: the topic's, or compliance)",
  )
  return withBootstrap(new Command('lock'))
    .description('lock each archived segment in the bucket until its retention ends')
    .argument('<name>')
    .requiredOption('--retention <duration>', 'how long the topic keeps a record, such as 10y')
    .addOption(modes.choices(['compliance', 'governance']))
    .addOption(yesOption())
    .action(async (name: string, flags: LockFlags) => {
      const retentionMs = retentionOf(flags.retention)
      await withClient(flags, io, async (client) => {
        const before = await topicSettings(client, name)
        const valueOf = (key: string): string => before.find((one) => one.name === key)?.value ?? ''
        if (valueOf('cleanup.policy').includes('compact'))
          throw new UsageError(`Cannot lock ${name}: compaction replaces its segments`)
        const deletes = valueOf('cleanup.policy').includes('delete')
        const keptMs = deletes ? Number(valueOf(RETENTION)) : -1
        if (keptMs < 0 || keptMs > retentionMs) {
          const policy = deletes ? '' : ' and cleanup.policy=delete'
          throw new UsageError(
            `Cannot lock ${name}: --retention would delete records that it keeps now; if that is ` +
              `your intent, first set ${RETENTION}=${retentionMs}${policy}`,
          )
        }
        const own: Settings = [
          [MODE, flags.mode ?? (/governance/i.test(valueOf(MODE)) ? 'governance' : 'compliance')],
          [RETENTION, String(retentionMs)],
        ]
        // A local retention that follows the total one would now keep all years on the disk.
        const local = [RETENTION, 'retention.bytes']
          .filter((key) => Number(valueOf(`local.${key}`)) === -2 && Number(valueOf(key)) >= 0)
          .map((key) => [`local.${key}`, valueOf(key)] as const)
        const set = [...LOCKED_SETTINGS, ...own, ...local]
        await askForLock(client, io, flags, { name, set })
        await alterSettings(client, 'topic', name, { set, unset: [] })
      })
      const progress = `'stratalog topic describe ${name}' shows any failure`
      await printStatus(
        io,
        false,
        `locked topic ${name}; brokers now lock its segments, and ${progress}`,
      )
    })
}

/** The change itself reports a missing topic or right. After any other failure it could succeed. */
function noneIfRefused(error: unknown): [] {
  const codes: number[] = [
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  ]
  if (error instanceof KafkaError && codes.includes(error.code)) return []
  throw error
}

/** Throws unless the user accepts the lock that new settings add. A new topic has no `name`. */
export async function askForLock(
  client: Client,
  io: Io,
  { yes }: ConsentFlags,
  { name, set }: { readonly name?: string; readonly set: Settings },
): Promise<void> {
  if (!set.some(([key]) => [MODE, RETENTION, 'tier.stores'].includes(key))) return
  const known = name === undefined ? [] : await topicSettings(client, name).catch(noneIfRefused)
  const before = Object.fromEntries(known.map((one) => [one.name, one.value ?? '']))
  const cost = await lockCost(client, before, { ...before, ...Object.fromEntries(set) })
  if (cost === null) return
  if (yes) await io.err.write(`warning: ${cost}\n`)
  else await confirm(io, cost.replace(/^a/, 'A'))
}
