// `npm run cluster` runs three brokers and a gateway on loopback, and shows their status. The keys
// 1 to 3 kill or restart a broker. The data lives in a temporary directory that is deleted at exit.
// Without a terminal, the status is printed whenever it changes and keys come from standard input.
// `--regions` adds broker 4, a second cluster that copies the first through the link `dr`.
import { mkdtempSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { startGateway } from '../../edge/entry/server.ts'
import { asError } from '../../src/base/errors.ts'
import { Client } from '../../src/manage/client/client.ts'
import { waitForStop } from '../../src/cli/commands/common.ts'
import { startChild, type Child } from '../../src/cli/cores/child.ts'
import { freePorts } from '../../test/support/ports.ts'
import { requestLink } from '../../src/services/links/commands/requests.ts'
import type { MetadataResponse } from '../../src/wire/messages/03-metadata.ts'
import { statusLines, type BrokerRow } from './cluster-status.ts'

const HOST = '127.0.0.1'
const REFRESH_MS = 250
/** The gateway's port, then each broker's Kafka, HTTP and internal port. */
const PORTS = [8080, 9092, 8081, 9192, 9093, 8082, 9193, 9094, 8083, 9194, 9095, 8084, 9195]
const FREE_PORTS = '--free-ports'
const REGIONS = '--regions'

interface Member extends BrokerRow {
  readonly internal: number
  child: Child | null
}

const flags = process.argv.slice(2)
if (flags.some((flag) => flag !== FREE_PORTS && flag !== REGIONS)) {
  process.stderr.write(`Usage: npm run cluster -- [${FREE_PORTS}] [${REGIONS}]\n`)
  process.exit(2)
}
const [gatewayPort = 0, ...ports] = flags.includes(FREE_PORTS)
  ? await freePorts(PORTS.length)
  : PORTS
const memberOf = (id: number): Member => {
  const [kafka = 0, http = 0, internal = 0] = ports.splice(0, 3)
  return { id, kafka, http, internal, state: 'down', pid: null, child: null }
}
const members = [1, 2, 3].map(memberOf)
const standby = flags.includes(REGIONS) ? memberOf(4) : null
const all = standby ? [...members, standby] : members
const folder = mkdtempSync(join(tmpdir(), 'stratalog-cluster-'))
const store = pathToFileURL(join(folder, 'store')).href
const logPath = join(folder, 'cluster.log')
const log = openSync(logPath, 'a')
const stop = new AbortController()

/** Starts a broker and resolves with whether it became ready. */
async function start(member: Member): Promise<boolean> {
  const { id, kafka, http } = member
  const [peers, bucket] = member === standby ? [[member], `${store}-2`] : [members, store]
  const args = [
    ...['start', '--supervised', '--node-id', String(id), '--store', bucket],
    ...['--data-dir', join(folder, `broker-${id}`), '--set', `host.label=broker-${id}`],
    ...['--kafka', `${HOST}:${kafka}`, '--http', `${HOST}:${http}`],
    ...peers.flatMap((peer) => ['--peer', `${peer.id}@${HOST}:${peer.internal}`]),
    ...['--set', `default.replication.factor=${peers.length}`, '--set', 'num.partitions=3'],
  ]
  const child = startChild(args, log)
  Object.assign(member, { child, state: 'starting', pid: child.process.pid ?? null })
  void child.ended.then(() => Object.assign(member, { child: null, state: 'down', pid: null }))
  const isReady = await child.ready
  if (member.child === child && isReady) member.state = 'up'
  return isReady
}

function onKey(key: string): void {
  const member = all.find(({ id }) => String(id) === key)
  // In raw mode, Ctrl-C arrives as a key.
  if (key === 'q' || key === '\x03') stop.abort()
  else if (member?.child) member.child.process.kill('SIGKILL')
  else if (member !== undefined && !stop.signal.aborted) void start(member)
}

/** Returns the metadata of the first running broker that responds within a second, or null. */
async function readMetadata(): Promise<MetadataResponse | null> {
  for (const { kafka } of members.filter(({ state }) => state === 'up')) {
    const timeout = AbortSignal.timeout(1000)
    const reading = Client.connect({ host: HOST, port: kafka }, timeout)
      .then((client) => client.metadata(null).finally(() => client.close()))
      .catch(() => null)
    const metadata = await Promise.race([reading, waitForStop(timeout)])
    if (metadata !== null) return metadata
  }
  return null
}

/** Describes the second region and its link. */
async function linkLine({ id, kafka, state }: Member): Promise<string> {
  const timeout = AbortSignal.timeout(1000)
  const reading = Client.connect({ host: HOST, port: kafka }, timeout)
    .then((client) =>
      requestLink(client, { action: 'status', name: 'dr' }).finally(() => client.close()),
    )
    .catch(() => null)
  const link = await Promise.race([reading, waitForStop(timeout)])
  const lag = typeof link?.lagRecords === 'number' && `${link.lagRecords} records behind`
  const facts = [
    `broker ${id} is ${state}`,
    link && `link dr is ${link.state}`,
    link?.problem?.kind ?? lag,
  ]
  return `\nSecond region: ${facts.filter(Boolean).join(', ')}`
}

async function showStatus(): Promise<void> {
  const at = flags.includes(FREE_PORTS) ? ` --bootstrap ${HOST}:${members[0]?.kafka}` : ''
  const help = [
    `Kafka    ${members.map(({ kafka }) => `${HOST}:${kafka}`).join()}`,
    `Gateway  http://${HOST}:${gatewayPort}`,
    `Log      ${logPath}`,
    `Try      echo hello | bin/stratalog produce demo${at}`,
    ...(standby
      ? [
          `Region 2 ${HOST}:${standby.kafka}, http://${HOST}:${standby.http}/#/links`,
          `Try      bin/stratalog link failover dr --bootstrap ${HOST}:${standby.kafka}`,
        ]
      : []),
    `Keys     1 to ${all.length} kill or restart that broker; q quits and deletes the data`,
  ].join('\n')
  const { isTTY } = process.stdout
  if (!isTTY) process.stdout.write(`${help}\n`)
  let shown = ''
  while (!stop.signal.aborted) {
    const lines = statusLines(members, await readMetadata())
    const status = (standby ? [...lines, await linkLine(standby)] : lines).join('\n')
    const screen = `${isTTY ? `\x1b[H\x1b[J${help}\n` : ''}\n${status}\n`
    if (screen !== shown) process.stdout.write(screen)
    shown = screen
    await sleep(REFRESH_MS)
  }
}

async function run(): Promise<void> {
  process.stdout.write(`Starting ${all.length} brokers and a gateway\n`)
  const starts = all.map(async (member) => {
    if (!(await start(member))) throw new Error(`Broker ${member.id} did not start`)
  })
  await Promise.all(starts)
  const note = (...parts: unknown[]): void => void writeSync(log, `${JSON.stringify(parts)}\n`)
  await startGateway({
    http: { host: HOST, port: gatewayPort },
    store,
    auth: null,
    cache: null,
    environment: {},
    brokers: members.map(({ http }) => `http://${HOST}:${http}`),
    log: note,
    failed: (error, method, path) => note(method, path, String(error)),
  })
  const bootstrap = members.map(({ kafka }) => `${HOST}:${kafka}`).join()
  const creation = startChild(['topic', 'create', 'demo', '--bootstrap', bootstrap], log)
  if ((await creation.ended) !== 0) throw new Error('Cannot create the topic demo')
  if (standby) {
    const ends = ['--from', bootstrap, '--bootstrap', `${HOST}:${standby.kafka}`]
    const linking = startChild(['link', 'create', 'dr', ...ends], log)
    if ((await linking.ended) !== 0) throw new Error('Cannot create the link dr')
  }
  if (process.stdin.isTTY) process.stdin.setRawMode(true)
  process.stdin.on('data', (keys) => {
    for (const key of String(keys)) onKey(key)
  })
  await showStatus()
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop.abort())
process.stdout.on('error', () => stop.abort())
try {
  await Promise.race([run(), waitForStop(stop.signal)])
} catch (error) {
  const advice = `If a port is taken, run: npm run cluster -- ${FREE_PORTS}`
  process.stderr.write(`${readFileSync(logPath, 'utf8')}${asError(error).message}\n${advice}\n`)
  process.exitCode = 1
}
const children = all.flatMap(({ child }) => child ?? [])
for (const child of children) child.process.kill('SIGKILL')
await Promise.all(children.map(({ ended }) => ended))
rmSync(folder, { recursive: true, force: true })
process.exit()
