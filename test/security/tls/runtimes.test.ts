// Tests the TLS listeners of each runtime with Node's TLS client. The server is echo-server.ts.
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as net from 'node:net'
import { join } from 'node:path'
import { duplexPair } from 'node:stream'
import { text } from 'node:stream/consumers'
import * as tls from 'node:tls'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket } from 'ws'
import type { KeyedCertificate } from '../../../src/manage/secure/certificates.ts'
import { DAY_MS, Folder, HOST, authority, exchange, forgedVersion1, issue } from './support.ts'

const ca = await issue('ca', null)
const otherCa = await issue('other-ca', null)
const server = await issue('server', ca)
const alice = await issue('alice', ca)
const foreign = await issue('foreign', otherCa)
const INVALID = [
  ['foreign', foreign, 'is not trusted'],
  ['forged', await issue('alice', await issue('ca', null)), 'is not trusted'],
  ['self-signed', await issue('alice', null), 'certificate is not'],
  [
    'client-issued',
    await issue('admin', alice).then((it) => ({ ...it, cert: it.cert + alice.cert })),
    'certificate is not',
  ],
  ['expired', await issue('old', ca, { notAfterMs: Date.now() - DAY_MS }), 'has expired'],
  ['future', await issue('new', ca, { notBeforeMs: Date.now() + DAY_MS }), 'not valid yet'],
] as const
const VERSIONS = ['TLSv1.2', 'TLSv1.3'] as const
const NAMES = ['REQUIRED', 'REQUESTED', 'OLD', 'NEW', 'HASTY']
const MUTUAL = [
  'listener.name.http.ssl.client.auth=requested',
  'listener.name.required.ssl.client.auth=required',
  'listener.name.requested.ssl.client.auth=requested',
]
const GET = 'GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n'

describe.each([['node'], ['deno', 'run', '-A'], ['bun']])('TLS on %s', (runtime, ...flags) => {
  const isMutual = runtime !== 'deno'
  const ALICE = isMutual ? 'CN=alice' : 'anonymous'
  let folder: Folder
  let child: ChildProcessWithoutNullStreams
  let ports: Record<string, number> = {}
  let log = ''
  const command = join(import.meta.dirname, '../../../node_modules/.bin', runtime)
  const run = (file: string, args: readonly string[]): ChildProcessWithoutNullStreams =>
    spawn(command, [...flags, join(import.meta.dirname, file), ...args])
  const start = (...settings: string[]): ChildProcessWithoutNullStreams =>
    run('echo-server.ts', [
      `listeners=${NAMES.map((name) => `${name}://${HOST}:0`).join()}`,
      `listener.security.protocol.map=${NAMES.map((name) => `${name}:SSL`).join()}`,
      `ssl.keystore.location=${folder.path}/server.pem`,
      `ssl.truststore.location=${folder.path}/ca.pem`,
      ...settings,
    ])
  const plain = (name: string): net.Socket => net.connect(ports[name] ?? 0, HOST)
  const connect = (name: string, options: tls.ConnectionOptions = {}): tls.TLSSocket =>
    tls.connect({ host: HOST, port: ports[name], ca: ca.cert, ...options })
  const who = async (name: string, options?: tls.ConnectionOptions): Promise<string> =>
    String(await exchange(connect(name, options), '?'))
  const logged = async (expected: string | RegExp): Promise<void> => {
    await vi.waitFor(() => expect(log).toMatch(expected), { timeout: 30_000, interval: 5 })
    log = ''
  }

  beforeAll(async () => {
    folder = new Folder()
    folder.write('server.pem', server.key + server.cert + otherCa.cert)
    folder.write('ca.pem', ca.cert)
    child = start(
      'http.tls.enable=true',
      ...(isMutual ? MUTUAL : []),
      'listener.name.old.ssl.enabled.protocols=TLSv1.1,TLSv1.2',
      'listener.name.new.ssl.enabled.protocols=TLSv1.3',
      'listener.name.hasty.connection.authentication.timeout.ms=100',
    )
    child.stderr.pipe(process.stderr)
    ;[ports] = JSON.parse(String(await once(child.stdout, 'data'))) as [typeof ports]
    child.stdout.on('data', (chunk) => (log += String(chunk)))
  }, 60_000)

  afterAll(() => {
    child.kill('SIGKILL')
    folder.remove()
  })

  test.runIf(isMutual).each(VERSIONS)(
    'ssl.client.auth decides who connects over %s',
    async (maxVersion) => {
      expect(await who('REQUIRED', { ...alice, maxVersion })).toBe('CN=alice')
      expect(await who('REQUESTED', { ...alice, maxVersion })).toBe('CN=alice')
      expect(await who('REQUESTED', { maxVersion })).toBe('anonymous')
      expect(await who('REQUIRED', { maxVersion })).toBe('')
      await logged(/127\.0\.0\.1.*sent no certificate/)
    },
  )

  test.runIf(isMutual).each(INVALID)(
    'a certificate that is %s is rejected',
    async (_, client, reason) => {
      for (const name of ['REQUIRED', 'REQUESTED']) {
        for (const maxVersion of VERSIONS) {
          expect(await who(name, { ...client, maxVersion })).toBe('')
          await logged(reason)
        }
      }
    },
  )

  test
    .runIf(runtime === 'node')
    .each([
      { maxVersion: 'TLSv1.2' },
      { ciphers: 'TLS_AES_128_GCM_SHA256' },
      { ciphers: 'TLS_AES_256_GCM_SHA384' },
      { ciphers: 'TLS_CHACHA20_POLY1305_SHA256' },
    ] as const)('a rejected client gets an alert with %j', async (options) => {
    const expired = INVALID[4][1]
    for (const name of ['REQUIRED', 'REQUESTED', 'http']) {
      for (const [client, alert, reason] of [
        [foreign, 'ALERT_UNKNOWN_CA', 'is not trusted'],
        [expired, 'ALERT_CERTIFICATE_EXPIRED', 'has expired'],
      ] as const) {
        const socket = connect(name, { ...client, ...options }).resume()
        await expect(once(socket, 'close')).rejects.toMatchObject({
          code: expect.stringContaining(alert) as unknown,
        })
        socket.destroy()
        await logged(reason)
      }
    }
  })

  test.runIf(isMutual)(
    'every certificate of a truststore is an anchor',
    async () => {
      const root = await authority('root', null)
      const issuing = await authority('issuing', root)
      const member = await issue('member', issuing)
      const pinned = await issue('pinned', root)
      const below = await authority('below', issuing)
      const withChain = (
        own: KeyedCertificate,
        ...chain: KeyedCertificate[]
      ): KeyedCertificate => ({
        key: own.key,
        cert: [own, ...chain].map(({ cert }) => cert).join(''),
      })
      const other = start(
        'ssl.client.auth=required',
        `ssl.truststore.location=${folder.write('anchors.pem', issuing.cert + pinned.cert)}`,
      )
      onTestFinished(() => void other.kill('SIGKILL'))
      const [{ REQUIRED: port }] = JSON.parse(String(await once(other.stdout, 'data'))) as [
        typeof ports,
      ]
      for (const [client, name] of [
        [member, 'CN=member'],
        [withChain(member, issuing, root), 'CN=member'],
        [withChain(await issue('deep', below), below), 'CN=deep'],
        [pinned, 'CN=pinned'],
        [withChain(await issue('outsider', root), root), ''],
        [await issue('pinned', root), ''],
        [withChain(await issue('admin', pinned), pinned), ''],
        [await issue('member', await authority('issuing', root)), ''],
      ] as const) {
        expect(await who('', { ...client, port })).toBe(name)
      }
    },
    60_000,
  )

  test('the client accepts an issuing CA as its anchor', async () => {
    const issuing = await authority('issuing', await authority('root', null))
    const own = await issue('server', issuing)
    const listener = tls.createServer(own, (socket) => socket.end('hello')).listen(0, HOST)
    onTestFinished(() => void listener.close())
    await once(listener, 'listening')
    const { port } = listener.address() as net.AddressInfo
    const client = run('dial.ts', [JSON.stringify({ ca: ca.cert + issuing.cert }), String(port)])
    expect(await text(client.stdout)).toBe('hello\n')
  }, 60_000)

  test.runIf(isMutual).each(VERSIONS)(
    'a %s session does not skip verification',
    async (maxVersion) => {
      for (const [client, name] of [
        [foreign, ''],
        [alice, 'CN=alice'],
      ] as const) {
        let session: Buffer | undefined
        const first = connect('REQUESTED', { ...client, maxVersion })
        await exchange(
          first.on('session', (ticket) => (session = ticket)),
          '?',
        )
        expect(await who('REQUESTED', { ...client, maxVersion, session })).toBe(name)
        expect(await who('REQUIRED', { maxVersion, session })).toBe('')
        expect(await who('REQUESTED', { maxVersion, session })).toBe('anonymous')
      }
    },
  )

  test('only enabled versions and strong suites connect', async () => {
    expect(await who('OLD', alice)).toBe('anonymous')
    expect(await who('NEW')).toBe('anonymous')
    expect(await who('OLD', { minVersion: 'TLSv1.3' })).toBe('')
    expect(await who('NEW', { maxVersion: 'TLSv1.2' })).toBe('')
    await logged('ssl.enabled.protocols')
    expect(await who('OLD', { ciphers: 'ECDHE-ECDSA-AES128-SHA' })).toBe('')
    const legacy = {
      minVersion: 'TLSv1',
      maxVersion: 'TLSv1.1',
      ciphers: 'ALL@SECLEVEL=0',
    } as const
    expect(await who('OLD', legacy)).toBe('')
  })

  test.runIf(runtime !== 'node')('ssl.cipher.suites is refused', async () => {
    const refused = start('ssl.cipher.suites=TLS_AES_256_GCM_SHA384')
    refused.stdin.end()
    expect(await text(refused.stderr)).toMatch('cannot enforce ssl.cipher.suites')
  })

  test.runIf(!isMutual)('ssl.client.auth is refused', async () => {
    const refused = start('ssl.client.auth=requested')
    refused.stdin.end()
    expect(await text(refused.stderr)).toMatch('Deno cannot verify client certificates')
  })

  test('the client verifies the server and presents its certificate', async () => {
    const expired = await issue('server', ca, { notAfterMs: Date.now() - DAY_MS })
    const misnamed = await issue('server', ca, { hosts: ['example.test'] })
    const options = { ca: ca.cert, requestCert: true }
    const servers = [server, foreign, await forgedVersion1(ca), expired, misnamed].map((own) =>
      tls.createServer({ ...own, ...options }, (socket) => socket.end('hello')).listen(0, HOST),
    )
    await Promise.all(servers.map((each) => once(each, 'listening')))
    const dialed = servers.map((each) => String((each.address() as net.AddressInfo).port))
    const client = run('dial.ts', [JSON.stringify({ ...alice, ca: ca.cert }), ...dialed])
    const lines = await text(client.stdout)
    for (const each of servers) each.close()
    expect(lines).toMatch(
      /^hello\n(refused.*not trusted.*\n){2}.*has expired.*\n.*not name this host/,
    )
  })

  test('a renegotiation fails', async () => {
    const socket = connect('OLD')
    await once(socket, 'secureConnect')
    const outcome = await new Promise((resolve) => {
      socket.on('error', resolve).on('close', resolve).resume().renegotiate({}, resolve)
    })
    socket.destroy()
    expect(outcome).not.toBeNull()
  })

  test.each(['NEW', 'http'])('a damaged record closes the connection to %s', async (name) => {
    const raw = plain(name).on('error', () => undefined)
    const [socket, peer] = duplexPair()
    raw.pipe(peer).pipe(raw)
    const secure = connect(name, { socket }).on('error', () => undefined)
    secure.write(GET.replace('close', 'keep-alive'))
    await once(secure, 'data')
    // The client does not see the alert, so only the server can close.
    raw
      .unpipe()
      .resume()
      .write(`\x17\x03\x03\x00\x20${'x'.repeat(32)}`)
    await expect.poll(() => raw.destroyed, { timeout: 2500 }).toBe(true)
  })

  test('bytes arrive intact under backpressure', async () => {
    const bytes = randomBytes(6_000_000)
    expect((await exchange(connect('NEW'), bytes, bytes.length)).equals(bytes)).toBe(true)
  })

  test('a client that hangs up during the handshake causes no warning', async () => {
    await once(plain('REQUESTED').end('\x16\x03\x01\x01').resume(), 'close')
    await logged(/hung up.*"info"/)
  })

  test('plaintext, distrustful and stalled clients are closed and logged', async () => {
    await once(plain('REQUESTED').end().resume(), 'close')
    await exchange(plain('NEW'), '\0\0\0\x0a\0\x12\0\0')
    await logged(/^(?![^]*REQUESTED)[^]*security\.protocol/)
    expect(String(await exchange(plain('http'), GET))).toMatch(/^HTTP\/1.1 400[^]*https:/)
    expect(await who('NEW', { ca: otherCa.cert })).toBe('')
    await logged("trusts the server's CA")
    for (const sent of ['', '\x16\x03\x01\x01']) {
      await exchange(plain('HASTY'), sent)
      await logged('in time')
    }
  })

  test('stalled handshakes make room for a new client', async () => {
    const stalled = Array.from({ length: 6 }, () => plain('http').on('error', () => undefined))
    await logged('Too many TLS handshakes')
    expect(String(await exchange(connect('http'), GET))).toMatch('anonymous')
    for (const socket of stalled) socket.destroy()
  })

  test('HTTPS serves requests and streams, and times out headers', async () => {
    expect(String(await exchange(connect('http', alice), GET))).toMatch(ALICE)
    if (isMutual) expect(await exchange(connect('http', foreign), GET)).toHaveLength(0)
    const post = 'POST /p HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 2\r\n\r\nab'
    expect(String(await exchange(connect('http'), post))).toMatch('https://h/p ab')
    const stream = connect('http').on('data', (chunk) => (log += String(chunk)))
    stream.on('error', () => undefined).write(GET.replace('/', '/stream'))
    await logged('\r\n\r\n9\r\nanonymous\r\n')
    expect(String(await exchange(connect('http'), 'GET / HT'))).toMatch(/^$|408/)
  })

  test('HTTPS keeps a connection open between requests', async () => {
    const socket = connect('http').on('data', (chunk) => (log += String(chunk)))
    for (let i = 0; i < 3; i++) {
      socket.write(GET.replace('close', 'keep-alive'))
      await logged('anonymous')
    }
    socket.destroy()
  })

  test('HTTPS serves WebSockets', async () => {
    const socket = new WebSocket(`wss://${HOST}:${ports['http']}/`, { ca: ca.cert, ...alice })
    expect(String((await once(socket, 'message'))[0])).toBe(ALICE)
  })

  test('new files apply to new connections, and end only those of a removed CA', async () => {
    const established = connect('REQUESTED')
    const certified = connect('REQUIRED', alice)
      .on('error', () => undefined)
      .resume()
    onTestFinished(() => void certified.destroy())
    await Promise.all([established, certified].map((socket) => once(socket, 'secureConnect')))
    const renewed = await issue('server', otherCa)
    folder.write('server.pem', renewed.cert + renewed.key)
    folder.write('ca.pem', otherCa.cert)
    await logged(/(reloaded[^]*){6}/)
    const trusting = { ...foreign, ca: otherCa.cert }
    const name = isMutual ? 'CN=foreign' : 'anonymous'
    expect(await who('REQUIRED', trusting)).toBe(name)
    if (isMutual) expect(await who('REQUIRED', { ...trusting, ...alice })).toBe('')
    expect(String(await exchange(connect('http', trusting), GET))).toMatch(name)
    expect(String(await exchange(established, '?'))).toBe('anonymous')
    await expect.poll(() => certified.closed).toBe(isMutual)
  })

  test('the process ends once its listeners are closed', async () => {
    child.stdin.end()
    expect(await once(child, 'exit')).toEqual([0, null])
  })
})
