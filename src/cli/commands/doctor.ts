// `doctor machine | cluster` look for faults and say what to do about each. This file parses flags
// and prints the report. src/cli/doctor gathers the facts and judges them.
import { Command, Option } from 'commander'
import { CHECKS, VERDICTS, type Finding } from '../doctor/finding.ts'
import { CheckFailedError, type Io } from '../io.ts'
import { keyValue } from '../values.ts'
import { collect, withBootstrap, withClient, type ClientFlags } from './common.ts'

interface ReportFlags {
  readonly json?: true
  readonly strict?: true
}

interface MachineFlags extends ReportFlags {
  readonly config?: string
  readonly dataDir?: string
  readonly set: readonly string[]
}

const CHECK_WIDTH = Math.max(...CHECKS.map((check) => check.length))

/** The `doctor` command with its subcommands. */
export function doctorCommand(io: Io): Command {
  return new Command('doctor')
    .description('check this machine or a cluster, and say what to do; exit 3 if a check fails')
    .addCommand(machineCommand(io), { isDefault: true })
    .addCommand(clusterCommand(io))
}

const reportCommand = (name: string): Command =>
  new Command(name).option('--strict', 'also exit 3 on a warning').option('--json', 'print JSON')

function machineCommand(io: Io): Command {
  return reportCommand('machine')
    .description("check this machine's clock, disk, limits and certificates (default)")
    .addOption(new Option('--config <file>', "the broker's settings file").env('STRATALOG_CONFIG'))
    .option('--data-dir <dir>', 'data directory (default: ./data)')
    .option('--set <key=value>', 'override a setting; repeatable', collect, [])
    .action(async (flags: MachineFlags) => {
      const { gatherLocal } = await import('../doctor/machine-facts.ts')
      const { judgeLocal } = await import('../doctor/machine-checks.ts')
      const facts = await gatherLocal({
        environment: process.env,
        settings: Object.fromEntries(flags.set.map((text) => keyValue(text, '--set'))),
        ...(flags.config === undefined ? {} : { configFile: flags.config }),
        ...(flags.dataDir === undefined ? {} : { dataDir: flags.dataDir }),
      })
      io.stopped.throwIfAborted()
      await report(io, judgeLocal(facts), flags)
    })
}

function clusterCommand(io: Io): Command {
  return withBootstrap(reportCommand('cluster'))
    .description("check every broker's machine, the network between them, and the partitions")
    .action(async (flags: ClientFlags & ReportFlags) => {
      const { resolveTarget } = await import('../profile.ts')
      const { gatherCluster } = await import('../doctor/cluster-facts.ts')
      const { judgeCluster } = await import('../doctor/cluster-checks.ts')
      const target = await resolveTarget(flags)
      const { tls } = target.security
      const facts = await withClient(target, io, (client) => gatherCluster(client, tls))
      await report(io, judgeCluster(facts), flags)
    })
}

/** Prints the worst findings last, where a terminal shows them. */
async function report(io: Io, unsorted: readonly Finding[], flags: ReportFlags): Promise<void> {
  const findings = unsorted.toSorted(
    (a, b) =>
      VERDICTS.indexOf(a.verdict) - VERDICTS.indexOf(b.verdict) ||
      CHECKS.indexOf(a.check) - CHECKS.indexOf(b.check),
  )
  const count = (wanted: Finding['verdict']): number =>
    findings.filter(({ verdict }) => verdict === wanted).length
  const passed = count('fail') === 0 && (flags.strict !== true || count('warn') === 0)
  if (flags.json === true) await io.out.write(`${JSON.stringify({ passed, findings }, null, 2)}\n`)
  else await io.out.write(findings.map(formatFinding).join(''))
  if (!passed)
    throw new CheckFailedError(`${count('fail')} failure(s), ${count('warn')} warning(s)`)
}

function formatFinding({ verdict, check, broker, text, advice }: Finding): string {
  const head = `${verdict.padEnd(4)}  ${check.padEnd(CHECK_WIDTH)}  `
  const line = `${head}${broker === null ? '' : `broker ${broker}: `}${text}\n`
  return advice === null ? line : `${line}${' '.repeat(head.length)}${advice}\n`
}
