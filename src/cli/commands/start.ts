// `start` runs a broker until SIGINT or SIGTERM, and prints a `ready` line once it accepts
// requests. This file only parses flags. Defaults and validation are in src/config.
import { Command, Option } from 'commander'
import { UsageError } from '../../base/errors.ts'
import { CORES_MAX } from '../cores/plan.ts'
import { followSupervisor } from '../cores/lifeline.ts'
import type { Io } from '../io.ts'
import type { PeerAddress, RunningBroker, Services, StartOptions } from '../services.ts'
import { addressText } from '../../ports/network.ts'
import { hostPort } from '../../manage/host-port.ts'
import { keyValue, wholeNumber } from '../values.ts'
import { collect, waitForStop } from './common.ts'

interface Flags {
  readonly dataDir?: string
  readonly kafka?: string
  readonly http?: string
  readonly nodeId?: string
  readonly cores?: string
  readonly clusterId?: string
  readonly peer: readonly string[]
  readonly join: readonly string[]
  readonly clusterKeyFile?: string
  readonly supervised?: true
  readonly internal?: string
  readonly rack?: string
  readonly store?: string
  readonly mirror: readonly string[]
  readonly set: readonly string[]
  readonly config?: string
}

/** The `start` command, which runs `startBroker` until SIGINT or SIGTERM. */
export function startCommand(io: Io, startBroker: NonNullable<Services['startBroker']>): Command {
  return new Command('start')
    .description('run a broker (by default on loopback, with data in ./data)')
    .option('--data-dir <dir>', 'data directory (default: ./data)')
    .option('--kafka <host:port>', 'Kafka listen address (default: 127.0.0.1:9092)')
    .option('--http <host:port>', 'HTTP listen address (default: 127.0.0.1:8080)')
    .option('--node-id <n>', 'id of this broker, unique in its cluster')
    .option('--cluster-id <id>', 'refuse to join any other cluster')
    .option('--rack <name>', 'failure domain of this machine')
    .option('--store <url>', 'object store for tiered topics (default: in the data directory)')
    .option('--mirror <name=url>', 'secondary store for tier.stores; repeatable', collect, [])
    .option('--set <key=value>', 'override a setting; repeatable', collect, [])
    .option('--config <file>', "settings file: YAML or Kafka's server.properties")
    .option('--internal <host:port>', 'address for other brokers (default: Kafka port + 100)')
    .option('--peer <id@host:port>', 'found a cluster of these brokers; repeatable', collect, [])
    .option('--join <host:port>', 'join the cluster at this internal address', collect, [])
    .option('--cluster-key-file <file>', "the brokers' shared secret; needed beyond loopback")
    .option('--cores <n>', 'run n broker processes on consecutive ports (default: 1)')
    .addOption(new Option('--supervised').hideHelp())
    .action(async (flags: Flags) => {
      const stopped = flags.supervised ? followSupervisor(io.stopped) : io.stopped
      await runBroker(io, startBroker(startOptions(flags), stopped), stopped)
    })
}

async function runBroker(
  io: Io,
  starting: Promise<RunningBroker>,
  stopped: AbortSignal,
): Promise<void> {
  const broker = await starting.catch((error: unknown) => {
    // A stop during the wait for other brokers is not a failure.
    if (stopped.aborted && error === stopped.reason) return null
    throw error
  })
  if (broker === null) return
  const kafka = addressText(broker.kafka)
  await io.out.write(`ready kafka=${kafka} http=${addressText(broker.http)}\n`)
  const failure = await Promise.race([
    waitForStop(stopped),
    ...(broker.failed === undefined ? [] : [broker.failed]),
  ])
  await broker.close()
  if (failure !== null) throw failure
}

/** Converts the flags to options. Checks only their syntax. */
function startOptions(flags: Flags): StartOptions {
  const peers = items(flags.peer).map(peerAddress)
  const join = items(flags.join).map((text) => hostPort(text, '--join'))
  return {
    settings: Object.fromEntries(flags.set.map((text) => keyValue(text, '--set'))),
    ...(flags.dataDir === undefined ? {} : { dataDir: flags.dataDir }),
    ...(flags.kafka === undefined ? {} : { kafka: hostPort(flags.kafka, '--kafka') }),
    ...(flags.http === undefined ? {} : { http: hostPort(flags.http, '--http') }),
    ...(flags.nodeId === undefined
      ? {}
      : { nodeId: wholeNumber(flags.nodeId, '--node-id', { min: 0, max: 0x7fffffff }) }),
    ...(flags.cores === undefined
      ? {}
      : { cores: wholeNumber(flags.cores, '--cores', { min: 1, max: CORES_MAX }) }),
    ...(flags.clusterId === undefined ? {} : { clusterId: flags.clusterId }),
    ...(peers.length === 0 ? {} : { peers }),
    ...(flags.internal === undefined ? {} : { internal: hostPort(flags.internal, '--internal') }),
    ...(join.length === 0 ? {} : { join }),
    ...(flags.clusterKeyFile === undefined ? {} : { clusterKeyFile: flags.clusterKeyFile }),
    ...(flags.supervised && { isSupervised: true }),
    ...(flags.rack === undefined ? {} : { rack: flags.rack }),
    ...(flags.store === undefined ? {} : { store: flags.store }),
    ...(flags.mirror.length === 0
      ? {}
      : { mirrors: Object.fromEntries(flags.mirror.map((text) => keyValue(text, '--mirror'))) }),
    ...(flags.config === undefined ? {} : { configFile: flags.config }),
  }
}

const items = (lists: readonly string[]): string[] => lists.flatMap((list) => list.split(','))

function peerAddress(text: string): PeerAddress {
  const match = /^(\d{1,10})@(.+)$/.exec(text)
  if (match === null) {
    throw new UsageError(`--peer takes ID@HOST:PORT such as 2@10.0.0.2:9192, not '${text}'`)
  }
  const nodeId = wholeNumber(match[1] ?? '', '--peer', { min: 0, max: 0x7fffffff })
  return { nodeId, ...hostPort(match[2] ?? '', '--peer') }
}
