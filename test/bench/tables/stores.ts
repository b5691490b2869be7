// Runs three members of Stratalog, etcd or NATS on loopback, and the load generator. Each syncs a
// write on two members before it acknowledges. Go builds the generator and the peers from go.mod.
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Bench } from '../bench.ts'
import { IDS, removeCluster, startOurCluster } from '../cluster/clusters.ts'
import { freePorts } from '../../support/ports.ts'
import { cpuSeconds, makeDirectory, removeDirectory } from '../process.ts'
import { run, startListening, type Running } from '../process.ts'
import type { StoreFigures, StoreName } from '../report.ts'
import { makeTopic } from '../targets/ours.ts'

/** The name of the table in clients.go. */
export const TABLE = 'bench'
/** The settings that make a topic a table. */
export const TABLE_SETTINGS = { 'cleanup.policy': 'compact', 'table.enable': 'true' }
const PACKAGES = {
  load: '.',
  etcd: 'go.etcd.io/etcd/server/v3',
  nats: 'github.com/nats-io/nats-server/v2',
}

/** A running cluster. */
export interface Store {
  readonly name: StoreName
  /** The ports for clients. */
  readonly ports: readonly number[]
  readonly pids: readonly number[]
  remove(): Promise<void>
}

/** The flags of main.go. */
export interface StoreLoad {
  readonly mode: 'put' | 'get' | 'batch' | 'fill'
  readonly seconds?: number
  readonly keys?: number
  readonly clients?: number
  readonly batch?: number
  readonly ordered?: boolean
}

const programs = new Map<string, Promise<string | null>>()

/** Builds a program unless it is up to date. Returns its path, or null if Go cannot build it. */
export function programOf(bench: Bench, name: keyof typeof PACKAGES): Promise<string | null> {
  const path = join(tmpdir(), 'stratalog-bench-tables', name)
  const build = ['go', 'build', '-mod=readonly', '-buildvcs=false', '-o', path, PACKAGES[name]]
  const program =
    programs.get(name) ??
    run(build, import.meta.dirname).then(
      () => path,
      (error: unknown) => (bench.say(`  ${name} is left out: ${String(error)}`), null),
    )
  programs.set(name, program)
  return program
}

/** Creates the table. Like a cluster of etcd and a bucket of NATS, it has one log by default. */
export function makeTable(port: number, settings: Record<string, string> = {}): Promise<void> {
  const table = { ...TABLE_SETTINGS, ...settings }
  const partitions = Number(process.env['TABLE_PARTITIONS'] ?? 1)
  return makeTopic(port, { name: TABLE, partitions, ackAfter: 'fsync' }, table)
}

async function startOurs(bench: Bench): Promise<Store> {
  const brokers = await startOurCluster(bench, { 'default.replication.factor': '3' })
  await makeTable(brokers[0]?.port ?? 0)
  return {
    name: 'ours',
    ports: brokers.map(({ httpPort }) => httpPort),
    pids: brokers.map(({ pid }) => pid),
    remove: () => removeCluster(brokers),
  }
}

interface Member {
  readonly name: string
  readonly client: string
  readonly peer: string
  readonly directory: string
}

/** The arguments of a member. */
const ARGUMENTS = {
  etcd: ({ name, client, peer, directory }: Member, all: readonly Member[]): string[] => [
    ...['--name', name, '--data-dir', directory],
    ...['--listen-client-urls', `http://${client}`, '--advertise-client-urls', `http://${client}`],
    ...['--listen-peer-urls', `http://${peer}`, '--initial-advertise-peer-urls', `http://${peer}`],
    ...['--initial-cluster', all.map((one) => `${one.name}=http://${one.peer}`).join()],
    // etcd would log each request that takes more than 100 ms.
    ...['--log-level', 'error'],
  ],
  nats: ({ name, client, peer, directory }: Member, all: readonly Member[]): string[] => {
    const config = {
      server_name: name,
      listen: client,
      jetstream: { store_dir: directory, sync_interval: 'always' },
      cluster: { name: 'bench', listen: peer, routes: all.map((one) => `nats://${one.peer}`) },
    }
    writeFileSync(`${directory}.conf`, JSON.stringify(config, null, 2))
    return ['--config', `${directory}.conf`]
  },
}

/** Starts a cluster. Returns null if its program is missing. */
export async function startStore(bench: Bench, name: StoreName): Promise<Store | null> {
  if (name === 'ours') return startOurs(bench)
  const program = await programOf(bench, name)
  if (program === null) return null
  const parent = makeDirectory(bench.plan.parent)
  const peers = await freePorts(2 * IDS.length)
  const ports = peers.splice(0, IDS.length)
  const members = IDS.map((id, at) => ({
    name: `member${id}`,
    client: `127.0.0.1:${ports[at]}`,
    peer: `127.0.0.1:${peers[at]}`,
    directory: join(parent, `member${id}`),
  }))
  const running: Running[] = await Promise.all(
    members.map((member, at) =>
      startListening([program, ...ARGUMENTS[name](member, members)], ports[at] ?? 0),
    ),
  )
  const remove = async (): Promise<void> => {
    await Promise.all(running.map((member) => member.stop({ kill: true })))
    removeDirectory(parent)
  }
  return { name, ports, pids: running.map(({ pid }) => pid), remove }
}

async function leads({ name, ports }: Store, port: number): Promise<boolean> {
  const url = `http://127.0.0.1:${port}`
  if (name === 'etcd')
    return /^etcd_server_is_leader 1$/m.test(await (await fetch(`${url}/metrics`)).text())
  const response = await fetch(`${url}/v1/topics/${TABLE}`)
  const { placement } = (await response.json()) as { placement: { leader: number }[] }
  return placement[0]?.leader === IDS[ports.indexOf(port)]
}

/** Returns Stratalog or etcd with only the port of its leader. */
export async function atLeader(store: Store): Promise<Store> {
  for (const port of store.ports) if (await leads(store, port)) return { ...store, ports: [port] }
  throw new Error(`${store.name} has no leader`)
}

/** Runs a load. An operation is one key, and the p99 is that of whole requests. */
export async function loadStore(
  program: string,
  { name, ports, pids }: Omit<Store, 'remove'>,
  load: StoreLoad,
): Promise<StoreFigures> {
  const members = ports.map((port) => `127.0.0.1:${port}`).join()
  const flags = Object.entries({ system: name, members, ...load })
  const serverCpu = (): number => pids.reduce((sum, pid) => sum + (cpuSeconds(pid) ?? NaN), 0)
  const before = serverCpu()
  const output = await run([program, ...flags.map(([flag, value]) => `-${flag}=${value}`)])
  const result = JSON.parse(output) as Record<
    'operations' | 'seconds' | 'cpuSeconds' | 'p99Us',
    number
  >
  return {
    perSecond: result.operations / result.seconds,
    p99Ms: result.p99Us / 1000,
    serverCpuUs: ((serverCpu() - before) * 1e6) / result.operations,
    clientCpuUs: (result.cpuSeconds * 1e6) / result.operations,
  }
}
