// Usage: matrix.ts FOLDER RUNTIME...
// On each runtime, a broker archives to all three clouds and serves the records from there, and a
// gateway does the same once the broker is dead. Then three brokers and a gateway run with TLS and
// encryption, hold a table, and lose a leader.
import assert from 'node:assert/strict'
import { execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Producer, connect, type ConnectOptions } from '../../../src/client/client.ts'
import { trustingFetch } from '../../../src/platform/http/trusting-fetch.ts'
import { startStoreServer } from '../../stores/server.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { freeBasePort } from '../../support/ports.ts'
import { until } from '../../support/wait.ts'

const WAIT_MS = 60_000
const PATIENCE = { limitMs: WAIT_MS, everyMs: 100 }
const LOCAL = ['--http', '127.0.0.1:0']
const TIERED = {
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '1000',
  'segment.bytes': String(1 << 20),
  'local.retention.bytes': '1',
}
const EAGER = ['tier.check.interval.ms=200', 'log.retention.check.interval.ms=200'].flatMap(
  (setting) => ['--set', setting],
)
/** Several blocks, so that the store thread uses shared memory. */
const VALUES = Array.from(
  { length: 30 },
  () => `confidential ${randomBytes(40_000).toString('hex')}`,
)

const [folder = '', ...runtimes] = process.argv.slice(2)
const children = new Set<ChildProcess>()
process.once('SIGTERM', () => process.exit(1))
process.once('exit', () => children.forEach((child) => child.kill('SIGKILL')))
const servers = await Promise.all(
  (['fake-s3', 'azurite', 'fake-gcs-server'] as const).map(startStoreServer),
)
const credentials = Object.fromEntries(
  servers.flatMap(({ environment }) => Object.entries(environment)),
)

/** The URL of a prefix in a cloud's bucket. */
const storeUrl = (cloud: number, prefix: string): string =>
  (servers[cloud % servers.length]?.url ?? '').replace('?', `/${prefix}?`)

/** Starts a broker or a gateway, and returns its HTTP address. */
async function start(runtime: string, words: readonly string[]) {
  const env = { ...process.env, ...credentials, STRATALOG_RUNTIME: runtime }
  const child = spawn(LAUNCHER, words, { env, cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] })
  children.add(child)
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (bytes: Uint8Array) => (output += String(bytes)))
  const address = (): string => /^ready .*http=(\S+)/m.exec(output)?.[1] ?? ''
  await until(() => address() !== '' || child.exitCode !== null, Boolean, PATIENCE)
  assert.notEqual(address(), '', output)
  return { child, address: address() }
}

async function kill(child: ChildProcess): Promise<void> {
  children.delete(child)
  if (child.kill('SIGKILL')) await once(child, 'exit')
}

async function write(options: ConnectOptions, topic: string): Promise<void> {
  const producer = new Producer(options)
  for (const value of VALUES) void producer.send(topic, { value })
  await producer.flush()
}

async function expectRecords(
  options: ConnectOptions,
  topic: string,
  expected = VALUES,
): Promise<void> {
  const values: string[] = []
  for (let offset = 0, end = 1; offset < end;) {
    const page = await connect(options).read(topic, 0, { offset })
    values.push(...page.records.map((record) => record.text()))
    ;({ nextOffset: offset, end } = page)
  }
  assert(values.join() === expected.join(), `${topic} has other records: ${values.length}`)
}

/** Waits until a broker has its first records only in the bucket, or a gateway has all there. */
const untilArchived = (
  { url, fetch: send = fetch }: ConnectOptions,
  topic: string,
): Promise<boolean> =>
  until(
    async () => {
      const response = await send(`${url}/v1/topics/${topic}/partitions/0`, {})
      const bounds = (await response.json()) as {
        end: number
        localStart?: number
        isArchiveEnd?: true
      }
      return bounds.isArchiveEnd ? bounds.end === VALUES.length : bounds.localStart !== undefined
    },
    Boolean,
    PATIENCE,
  )

/** Each runtime has another cloud as its main store, and the other two as mirrors. */
async function clouds(runtime: string, turn: number): Promise<void> {
  const urlOf = (index: number): string => storeUrl(turn + index, runtime)
  const names = ['main', 'second', 'third']
  const stores = names.flatMap((name, index) =>
    index === 0 ? ['--store', urlOf(0)] : ['--mirror', `${name}=${urlOf(index)}`],
  )
  const startBroker = () =>
    start(runtime, [
      'start',
      '--data-dir',
      runtime,
      '--kafka',
      '127.0.0.1:0',
      ...LOCAL,
      ...stores,
      ...EAGER,
    ])
  const [broker, gateway] = await Promise.all([
    startBroker(),
    start(runtime, ['gateway', ...LOCAL, ...stores]),
  ])
  const direct = { url: `http://${broker.address}` }
  const cold = { url: `http://${gateway.address}` }
  for (const name of names) {
    await connect(direct).createTopic(name, {
      partitions: 1,
      settings: { ...TIERED, 'tier.stores': name },
    })
    await write(direct, name)
  }
  for (const name of names) {
    await untilArchived(direct, name)
    await untilArchived(cold, name)
    await expectRecords(direct, name)
  }
  await kill(broker.child)
  for (const [index, name] of names.entries()) {
    await expectRecords(cold, name)
    console.log(`ok    ${runtime}: a broker and a gateway on ${urlOf(index).split(':')[0]}`)
  }
  const accepted = await connect(cold).produce('main', [{ value: 'late' }])
  await startBroker()
  assert.equal(
    (await accepted.committed(AbortSignal.timeout(WAIT_MS)))[0]?.baseOffset,
    VALUES.length,
  )
  console.log(`ok    ${runtime}: the intake on ${urlOf(0).split(':')[0]}`)
}

async function secureCluster(runtime: string, turn: number): Promise<void> {
  const dir = join(folder, `secure-${runtime}`)
  const store = storeUrl(turn, `secure-${runtime}`)
  const port = await freeBasePort()
  const addresses = [0, 1, 2].map((index) => `127.0.0.1:${port + index}`).join()
  const env = { ...process.env, STRATALOG_RUNTIME: runtime }
  for (const words of [
    ['init', '--broker', addresses, '--store', store, '--encrypt'],
    ['gateway', '127.0.0.1'],
  ]) {
    execFileSync(LAUNCHER, ['secure', ...words, '--dir', dir], { env })
  }
  // Deno cannot verify client certificates, so its brokers authenticate with the cluster key alone.
  for (const id of runtime === 'deno' ? [1, 2, 3] : []) {
    const path = join(dir, `broker-${id}/stratalog.yaml`)
    const mutual = /^(internal\.tls\.|listener\.name\.\w+\.ssl\.|ssl\.truststore\.).*$/gm
    writeFileSync(path, readFileSync(path, 'utf8').replace(mutual, ''))
  }
  const brokers = await Promise.all(
    [1, 2, 3].map((id) =>
      start(runtime, [
        ...['start', '--config', join(dir, `broker-${id}/stratalog.yaml`), ...EAGER],
        ...['--data-dir', join(dir, `data/${id}`), '--set', 'http.trusted.gateways=User:admin'],
      ]),
    ),
  )
  const gateway = await start(runtime, [
    ...[
      'gateway',
      ...LOCAL,
      '--brokers',
      brokers.map(({ address }) => `https://${address}`).join(),
    ],
    ...[
      '--tls-ca',
      join(dir, 'ca.crt'),
      '--https-cert',
      join(dir, 'gateways/127.0.0.1/gateway.pem'),
    ],
    ...['--user', 'admin', '--password-file', join(dir, 'admin/password')],
    ...['--store', store, '--key-file', join(dir, 'broker-1/encryption.key')],
  ])
  const trusting = trustingFetch(readFileSync(join(dir, 'ca.crt'), 'utf8'))
  const password = readFileSync(join(dir, 'admin/password'), 'utf8').trim()
  const send = (url: string, init: RequestInit): Promise<Response> => {
    const headers = new Headers(init.headers)
    headers.set('authorization', `Basic ${btoa(`admin:${password}`)}`)
    return trusting.fetch(url, { ...init, headers })
  }
  const options = { url: `https://${gateway.address}`, fetch: send }
  try {
    await connect(options).createTopic('cold', { partitions: 1, replicas: 3, settings: TIERED })
    await connect(options).createTopic('hot', { partitions: 1, replicas: 3 })
    for (const topic of ['cold', 'hot']) await write(options, topic)
    const table = connect(options).table('table')
    await table.define({ partitions: 1, replicas: 3, indexes: { term: '$' } })
    await table.put('confidential key', 'confidential term')
    await untilArchived(options, 'cold')
    const described = await send(`${options.url}/v1/topics/hot`, {})
    const { placement } = (await described.json()) as { placement: [{ leader: number }] }
    const leader = brokers[placement[0].leader - 1]
    assert(leader !== undefined)
    await kill(leader.child)
    await (
      await connect(options).produce('hot', [{ value: 'after' }])
    ).committed(AbortSignal.timeout(WAIT_MS))
    await expectRecords(options, 'hot', [...VALUES, 'after'])
    await expectRecords(options, 'cold')
    await until(
      async () => {
        return (await table.count({ term: 'confidential term' }).catch(() => 0)) === 1
      },
      Boolean,
      PATIENCE,
    )
  } finally {
    trusting.close()
  }
  await Promise.all([...children].map(kill))
  const files = readdirSync(join(dir, 'data'), { recursive: true, withFileTypes: true })
  for (const file of files.filter((entry) => entry.isFile())) {
    assert(!readFileSync(join(file.parentPath, file.name)).includes('confidential'), file.name)
  }
  console.log(`ok    ${runtime}: a cluster with TLS and encryption survives its leader`)
}

for (const [turn, runtime] of runtimes.entries()) {
  for (const scenario of [clouds, secureCluster]) {
    await scenario(runtime, turn).catch((error: unknown) => {
      console.log(`FAIL  ${runtime}: ${scenario.name}:`, error)
    })
    await Promise.all([...children].map(kill))
  }
}
await Promise.all(servers.map((server) => server.stop()))
