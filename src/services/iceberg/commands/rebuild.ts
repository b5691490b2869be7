// `topic rebuild-iceberg` raises the topic's `iceberg.rebuild.id`, and then watches the broker that
// writes the table. The brokers do the work, so the command may end before it.
import { Command } from 'commander'
import { OperatingError, UsageError } from '../../../base/errors.ts'
import type { Client } from '../../../manage/client/client.ts'
import { isRetriable, pause } from '../../../manage/client/retry.ts'
import { alterSettings, writerSettings } from '../../../manage/client/admin/topics.ts'
import { withBootstrap, withClient, type ClientFlags } from '../../../cli/commands/common.ts'
import type { Io } from '../../../cli/io.ts'
import { printStatus } from '../../../cli/output.ts'

/** The pseudo-setting in which DescribeConfigs reports on a topic's Iceberg table. */
export const ICEBERG_STATUS = 'iceberg.status'
const REBUILD_ID = 'iceberg.rebuild.id'
const LOSSY_ID = 'iceberg.rebuild.lossy.id'
const POLL_MS = 1000

interface Flags extends ClientFlags {
  readonly wait: boolean
  readonly acceptLoss?: true
}

interface State {
  readonly id: number
  readonly lossyId: number
  /** Null unless a rebuild is under way. */
  readonly progress: string | null
}

/** The `topic rebuild-iceberg` command. */
export function rebuildCommand(io: Io): Command {
  return withBootstrap(new Command('rebuild-iceberg'))
    .description("rebuild a topic's Iceberg table from the log, while readers go on")
    .argument('<name>')
    .option('--no-wait', 'return once the rebuild has been requested')
    .option('--accept-loss', 'go on if rows are lost or change')
    .action(async (name: string, flags: Flags) => {
      await withClient(flags, io, async (client) => {
        const before = await stateOf(client, name)
        // The time exceeds the ids of earlier rebuilds, even if the setting was removed since.
        const id = before.progress === null ? Math.max(Date.now(), before.id + 1) : before.id
        const names = flags.acceptLoss ? [REBUILD_ID, LOSSY_ID] : [REBUILD_ID]
        const set = names.map((setting): [string, string] => [setting, String(id)])
        await alterSettings(client, 'topic', name, { set, unset: [] })
        if (flags.wait) await watch(client, io, name, id, flags)
      })
      const done = flags.wait ? 'rebuilt' : 'rebuilding'
      await printStatus(io, false, `${done} the Iceberg table of ${name}`)
    })
}

async function stateOf(client: Client, name: string): Promise<State> {
  const settings = await writerSettings(client, name)
  const valueOf = (key: string): string => settings.find((one) => one.name === key)?.value ?? ''
  if (valueOf('iceberg.enable').trim().toLowerCase() !== 'true') {
    throw new UsageError(`The topic ${name} has no Iceberg table; set iceberg.enable=true`)
  }
  const [status, error] = [valueOf(ICEBERG_STATUS), valueOf('tier.error')]
  const progress = status.startsWith('rebuilding') ? status + (error && ` (${error})`) : null
  return { id: Number(valueOf(REBUILD_ID)), lossyId: Number(valueOf(LOSSY_ID)), progress }
}

async function watch(
  client: Client,
  io: Io,
  name: string,
  id: number,
  flags: Flags,
): Promise<void> {
  for (let shown = '', hasBegun = false, waitMs = 0; ; waitMs = POLL_MS) {
    await pause(waitMs, io.stopped)
    io.stopped.throwIfAborted()
    const state = await stateOf(client, name).catch((error: unknown) => {
      if (isRetriable(error)) return null
      throw error
    })
    // A broker may not know of the request yet.
    if (state === null || (state.id < id && (!hasBegun || state.id > 0))) continue
    if (state.id < id) throw new UsageError(`The rebuild was cancelled: ${REBUILD_ID} is unset`)
    if (state.progress === null) return
    if (state.progress.startsWith('rebuilding: stopped')) {
      if (flags.acceptLoss || state.lossyId === id) continue
      const text = state.progress.replace('rebuilding:', `The rebuild of ${name} has`)
      throw new OperatingError('refused', text)
    }
    if (state.progress !== shown) await io.err.write(`${state.progress}\n`)
    shown = state.progress
    hasBegun = true
  }
}
