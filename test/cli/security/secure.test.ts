// Tests the folder that the `secure` commands create and maintain.
import { execFile } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { parse } from 'yaml'
import { startBroker } from '../../../src/main.ts'
import { freeBasePort } from '../../support/ports.ts'
import { SecureFixture } from './fixture.ts'

let stage: SecureFixture
beforeEach(() => void (stage = new SecureFixture()))
afterEach(() => stage.close())

const certificate = (name: string): X509Certificate =>
  new X509Certificate(stage.read(`secure/${name}`))
const entries = (): string[] => readdirSync(stage.folder, { recursive: true, encoding: 'utf8' })
const filesWith = (text: string): string[] =>
  entries()
    .filter(
      (name) =>
        statSync(stage.path(name)).isFile() && readFileSync(stage.path(name)).includes(text),
    )
    .sort()

test('secrets are private, unprinted, and only in the folders that need them', async () => {
  const printed = await stage.init('--encrypt')
  await stage.ok('secure client app --dir ~/secure')
  await stage.ok('secure add-broker 127.0.0.1 --dir ~/secure')
  await stage.ok('secure renew --dir ~/secure')
  expect(entries().filter((name) => (statSync(stage.path(name)).mode & 0o077) !== 0)).toEqual([])
  const password = stage.read('secure/admin/password').trim()
  expect(printed).not.toContain(password)
  expect(filesWith(password)).toEqual(['secure/admin/java.properties', 'secure/admin/password'])
  for (const name of ['secure/authority/broker-ca.key', 'secure/broker-1/broker.pem']) {
    expect(filesWith(stage.read(name))).toEqual([name])
  }
})

test('nothing is overwritten, and a refusal leaves no files', async () => {
  await stage.init()
  await stage.ok('secure client app --dir ~/secure')
  const state = (): string[] => [...entries(), stage.read('secure/ca.crt')]
  const before = state()
  expect(await stage.fails('secure init --dir ~/secure')).toContain('never overwritten')
  expect(await stage.fails('secure init --dir ~/secure/ca.crt')).toContain('never overwritten')
  expect(await stage.fails('secure client app --dir ~/secure')).toContain('renew --client app')
  expect(await stage.fails('secure renew --client ap --dir ~/secure')).toContain('secure client ap')
  expect(state()).toEqual(before)
})

test.each([
  ['init --broker 0.0.0.0', 'that clients dial'],
  ['init --broker 192.0.2.300', 'that clients dial'],
  ['init --broker a.example,', 'that clients dial'],
  ['init --san bücher.example', 'that clients dial'],
  ['init --san *.example', 'that clients dial'],
  ['init --broker *.a.example', 'that clients dial'],
  ['init --broker a.example,localhost', 'loopback'],
  ['init --broker a.example:9092,a.example:9192', 'choose another port'],
  ['init --broker localhost:9092,127.0.0.1:9092', 'choose another port'],
  ['init --broker a.example:65500', 'choose another port'],
  ['init --admin a;User:b', 'ASCII letters'],
  ['init --admin ANONYMOUS', 'reserved'],
  ['init --days 0', 'from 1 to 3650'],
  ['init --store bucket', 'store.url'],
  ['client ../admin', 'ASCII letters'],
  ['renew', 'set --dir'],
])('secure %s is refused', async (line, message) => {
  expect(await stage.fails(`secure ${line} --dir ~/secure`)).toContain(message)
  expect(entries()).toEqual([])
})

test('a damaged authority issues nothing', async () => {
  await stage.init()
  stage.write('secure/authority/broker-ca.key', stage.read('secure/authority/client-ca.key'))
  expect(await stage.fails('secure renew --dir ~/secure')).toContain('is not the key of')
  stage.write('secure/authority/brokers.json', '[{}]')
  expect(await stage.fails('secure renew --dir ~/secure')).toContain('is damaged')
})

test('certificates name their hosts, and clients have their own CA', async () => {
  await stage.ok('secure init --dir ~/secure --broker A.example,[2001:db8::1]:9000 --san 192.0.2.1')
  await stage.ok('secure client app --dir ~/secure')
  expect(certificate('broker-1/broker.pem').subjectAltName).toBe(
    'DNS:a.example, IP Address:192.0.2.1',
  )
  expect(certificate('broker-2/broker.pem').checkIP('2001:db8::1')).toBeDefined()
  const client = certificate('clients/app/client.pem')
  expect(client.ca).toBe(false)
  expect(client.verify(certificate('broker-1/client-ca.crt').publicKey)).toBe(true)
  expect(client.verify(certificate('ca.crt').publicKey)).toBe(false)
})

test('a wildcard name survives a renewal', async () => {
  await stage.ok('secure init --dir ~/secure --broker a.example --san *.a.example')
  await stage.ok('secure renew --dir ~/secure')
  expect(certificate('broker-1/broker.pem').checkHost('b.a.example')).toBe('*.a.example')
})

test.each(['deno', 'bun'])(
  '%s issues and uses certificates too',
  async (runtime) => {
    await stage.init()
    await stage.start()
    const launch = (...args: string[]): Promise<unknown> =>
      promisify(execFile)('bin/stratalog', args, {
        env: { ...process.env, STRATALOG_RUNTIME: runtime },
      })
    await launch('secure', 'client', 'admin', '--dir', stage.path('secure'))
    await launch('user', 'list', '--profile', stage.path('secure/clients/admin/profile.yaml'))
  },
  60_000,
)

test("a new broker inherits the operator's settings, but not another's identity", async () => {
  await stage.ok('secure init --dir ~/secure --broker a.example,b.example')
  rmSync(stage.path('secure/broker-1'), { recursive: true })
  appendFileSync(
    stage.path('secure/broker-2/stratalog.yaml'),
    'num.partitions: 7\nbroker.rack: b\n',
  )
  await stage.ok('secure add-broker c.example --dir ~/secure')
  const text = stage.read('secure/broker-3/stratalog.yaml')
  expect(parse(text)).toMatchObject({
    'node.id': 3,
    'num.partitions': 7,
    'cluster.join': 'a.example:9192,b.example:9192',
    'advertised.listeners': 'SASL_SSL://c.example:9092,SSL://c.example:9292',
  })
  expect(text).not.toMatch(/cluster.peers|broker.rack/)
})

const yamlOf = (name: string): unknown => parse(stage.read(`secure/${name}.yaml`))

test('profiles and settings follow added, moved and removed brokers', async () => {
  await stage.ok('secure init --dir ~/secure --broker a.example --san lb.example')
  await stage.ok('secure client app --dir ~/secure')
  appendFileSync(stage.path('secure/broker-1/stratalog.yaml'), '# ours\nnum.partitions: 7\n')
  // Each host is one letter, in the order of the ids.
  for (const [line, hosts, peers, join] of [
    ['add-broker b.example', 'ab', '1@a,2@b', 'a'],
    ['add-broker c.example', 'abc', '1@a,2@b,3@c', 'a,c'],
    ['move-broker 1 x.example', 'xbc', '1@x,2@b,3@c', 'x,c'],
    ['remove-broker 3', 'xb', '1@x,2@b', 'x'],
    ['renew', 'xb', '1@x,2@b', 'x'],
    ['add-broker d.example', 'xbd', '1@x,2@b,4@d', 'x,d'],
  ] as const) {
    const printed = await stage.ok(`secure ${line} --dir ~/secure`)
    expect(printed.includes('admin/profile.yaml'), line).toBe(line !== 'renew')
    expect(printed, line).not.toContain('broker-3/broker.pem')
    const at = (list: string, port: number) => list.replaceAll(/[a-z]/g, `$&.example:${port}`)
    const bootstrap = (port: number) => hosts.split('').map((host) => at(host, port))
    expect(yamlOf('admin/profile')).toMatchObject({ bootstrap: bootstrap(9092), user: 'admin' })
    expect(yamlOf('clients/app/profile')).toMatchObject({ bootstrap: bootstrap(9292) })
    expect(yamlOf('broker-1/stratalog')).toMatchObject({ 'cluster.peers': at(peers, 9192) })
    expect(yamlOf('broker-2/stratalog')).toMatchObject({ 'cluster.join': at(join, 9192) })
  }
  expect(stage.read('secure/broker-1/stratalog.yaml')).toContain('# ours\nnum.partitions: 7')
  expect(certificate('broker-1/broker.pem').subjectAltName).toBe('DNS:x.example, DNS:lb.example')
  expect(await stage.fails('secure remove-broker 3 --dir ~/secure')).toContain('are 1, 2, 4')
  expect(await stage.fails('secure move-broker 1 b.example:9092 --dir ~/secure')).toContain('port')
})

test("renew follows the operator's addresses, and leaves a load balancer's profile", async () => {
  await stage.ok('secure init --dir ~/secure --broker a.example,b.example')
  await stage.ok('secure client app --dir ~/secure')
  stage.write('secure/clients/app/profile.yaml', 'bootstrap: lb.example:443\n')
  const path = 'secure/broker-2/stratalog.yaml'
  stage.write(path, stage.read(path).replaceAll('b.example', 'y.example'))
  await stage.ok('secure renew --dir ~/secure')
  expect(certificate('broker-2/broker.pem').checkHost('y.example')).toBeDefined()
  const bootstrap = ['a.example:9092', 'y.example:9092']
  expect(yamlOf('admin/profile')).toMatchObject({ bootstrap })
  const peers = '1@a.example:9192,2@y.example:9192'
  expect(yamlOf('broker-1/stratalog')).toMatchObject({ 'cluster.peers': peers })
  expect(yamlOf('clients/app/profile')).toEqual({ bootstrap: 'lb.example:443' })
})

test('a broker of a secure cluster moves to another host with its records', async () => {
  await stage.init()
  await stage.start()
  await stage.ok(`secure add-broker 127.0.0.1:${await freeBasePort()} --dir ~/secure`)
  const configFile = stage.path('secure/broker-2/stratalog.yaml')
  const start = () => startBroker({ configFile, dataDir: stage.path('data-2'), logLevel: 'silent' })
  let second = await start()
  try {
    await stage.ok('topic create t --replicas 2')
    await stage.ok('produce t', { input: ['before\n'] })
    await second.close()
    await stage.ok(`secure move-broker 2 localhost:${await freeBasePort()} --dir ~/secure`)
    second = await start()
    expect(second.internal.host).toBe('localhost')
    // Both replicas must acknowledge this record.
    await stage.ok('produce t', { input: ['after\n'] })
    const moved = `--bootstrap localhost:${second.kafka.port}`
    expect(await stage.ok(`consume t --until-end ${moved}`)).toBe('before\nafter\n')
  } finally {
    await second.close()
  }
}, 90_000)

test('moved folders work alone, and encryption leaves no plain record on disk', async () => {
  await stage.init('--encrypted-only')
  expect(stage.read('secure/broker-1/encryption.key')).toMatch(/^\S{43,}\nencrypted-only\n$/)
  for (const name of ['broker-1', 'admin'])
    renameSync(stage.path(`secure/${name}`), stage.path(name))
  rmSync(stage.path('secure'), { recursive: true })
  await stage.start({}, 'broker-1')
  const profile = '--profile ~/admin/profile.yaml'
  await stage.ok(`topic create t ${profile}`)
  await stage.ok(`produce t ${profile}`, { input: ['confidential\n'] })
  await stage.ok(`user revoke leaver ${profile}`)
  await stage.start({}, 'broker-1')
  expect(await stage.ok(`consume t --until-end ${profile}`)).toBe('confidential\n')
  expect(filesWith('confidential')).toEqual([])
  expect(JSON.parse(stage.read('data/meta.json'))).toMatchObject({ format: 5, isEncrypted: true })
})

test('a running broker serves a renewed certificate on all four ports', async () => {
  await stage.init('--days 1')
  await stage.start()
  await stage.ok('secure renew --dir ~/secure')
  const { validTo } = certificate('broker-1/broker.pem')
  expect(Date.parse(validTo) - Date.now()).toBeGreaterThan(364 * 86_400_000)
  const served = async (offset: number): Promise<string> => {
    const socket = connect(stage.port + offset, '127.0.0.1', { ca: stage.read('secure/ca.crt') })
    await once(socket, 'secureConnect')
    const expiry = socket.getPeerCertificate().valid_to
    socket.destroy()
    return expiry
  }
  for (const offset of [0, 200, 300, 100]) {
    await expect.poll(() => served(offset), { timeout: 20_000, interval: 250 }).toBe(validTo)
  }
}, 60_000)

test('secure credential resets a lost password', async () => {
  await stage.init()
  await stage.start()
  await stage.ok('user list')
  stage.write('secure/admin/password', 'a new password\n')
  expect(await stage.fails('user list')).toContain('wrong user name or password')
  const lines = await stage.ok('secure credential admin --password-file ~/secure/admin/password')
  appendFileSync(stage.path('secure/broker-1/credentials'), lines)
  await stage.start()
  await stage.ok('user list')
})

test("secure gateway issues and renews a server's certificate that cannot pass for a broker", async () => {
  await stage.init()
  const line = 'secure gateway log.example.com 192.0.2.7 --dir ~/secure'
  expect(await stage.ok(`${line} --days 1`)).toContain(`https://127.0.0.1:${stage.port + 300}`)
  await stage.ok(line)
  const issued = certificate('gateways/log.example.com/gateway.pem')
  expect(issued.verify(certificate('ca.crt').publicKey)).toBe(true)
  expect(issued.subjectAltName).toBe('DNS:log.example.com, IP Address:192.0.2.7')
  expect(issued.keyUsage).toEqual(['1.3.6.1.5.5.7.3.1'])
  expect(Date.parse(issued.validTo) - Date.now()).toBeGreaterThan(364 * 86_400_000)
  expect(await stage.fails('secure gateway ../x --dir ~/secure')).toContain('that clients dial')
})
