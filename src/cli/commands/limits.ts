// `bench limits` measures the upper bounds that the machine and runtime put on a broker: disk,
// checksum and memory speed. With --serve it runs the bare server instead, a baseline to compare
// the broker with under the same load generator.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { UsageError } from '../../base/errors.ts'
import type { Io } from '../io.ts'
import { printFields } from '../output.ts'
import { addressText } from '../../ports/network.ts'
import { hostPort } from '../../manage/host-port.ts'
import { oneOf, wholeNumber } from '../values.ts'
import { waitForStop } from './common.ts'

const LEVELS = ['memory', 'write', 'fsync'] as const

interface Flags {
  readonly serve?: string
  readonly ackAfter: string
  readonly dataDir?: string
  readonly mib: string
  readonly json?: true
}

/** The `limits` command. */
export function limitsCommand(io: Io): Command {
  return new Command('limits')
    .description('measure disk, checksum and memory speed, or run a baseline server')
    .option('--serve <host:port>', 'run the baseline server (single-batch Produce v7 only)')
    .option('--ack-after <level>', `durability with --serve: ${LEVELS.join(', ')}`, 'write')
    .option('--data-dir <dir>', 'directory on the disk to test (default: a temporary one)')
    .option('--mib <n>', 'MiB to write and read', '512')
    .option('--json', 'print JSON')
    .action(async (_own: Flags, command: Command) => {
      // `bench` also defines --json and consumes it, so include the parent's options.
      const flags = command.optsWithGlobals<Flags>()
      const parent = flags.dataDir ?? tmpdir()
      const directory = await mkdtemp(join(parent, 'stratalog-limits-')).catch((cause: unknown) => {
        const text = `--data-dir takes a directory to write in, not '${parent}'`
        throw new UsageError(text, { cause })
      })
      try {
        if (flags.serve === undefined) await measure(io, directory, flags)
        else await serve(io, directory, flags.serve, flags)
      } finally {
        await rm(directory, { recursive: true, force: true })
      }
    })
}

async function measure(io: Io, directory: string, flags: Flags): Promise<void> {
  const { measureLimits } = await import('../limits/device.ts')
  const mib = wholeNumber(flags.mib, '--mib', { min: 16, max: 65536 })
  await printFields(io, { ...(await measureLimits(directory, mib)) }, flags.json === true)
}

async function serve(io: Io, directory: string, listen: string, flags: Flags): Promise<void> {
  const { startBareServer } = await import('../limits/bare-server.ts')
  const server = await startBareServer({
    directory,
    listen: hostPort(listen, '--serve'),
    ackAfter: oneOf(LEVELS, flags.ackAfter, '--ack-after'),
  })
  const segments = server.direct ? 'direct' : 'buffered'
  await io.out.write(`ready kafka=${addressText(server.address)} segments=${segments}\n`)
  const failure = await Promise.race([server.failed, waitForStop(io.stopped)])
  await server.close()
  if (failure !== null) throw failure
}
