// The sides that dial must follow a change of their CAs, and end the connections of a removed one.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:https'
import * as net from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text as readAll } from 'node:stream/consumers'
import { connect } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { KeyedCertificate } from '../../../src/manage/secure/certificates.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { ServerCertificates } from '../../../src/platform/tls/certificates.ts'
import { internalNetwork } from '../../../src/platform/tls/networks.ts'
import { Folder, HOST, issue } from './support.ts'

vi.setConfig({ testTimeout: 60_000 })
const [old, next] = [await issue('old', null), await issue('next', null)]
const ignore = (): void => undefined

async function listen(server: net.Server): Promise<number> {
  onTestFinished(() => void server.close())
  await once(server.listen(0, HOST), 'listening')
  return (server.address() as net.AddressInfo).port
}

async function serve(ca: KeyedCertificate) {
  const server = createServer(await issue('server', ca), ({ url }, response) =>
    url === '/stream' ? response.write('more') : response.end('ok'),
  )
  onTestFinished(() => server.closeAllConnections())
  const port = await listen(server)
  return { server, port, url: `https://${HOST}:${port}/` }
}

function truststore(): (text: string) => string {
  const folder = new Folder()
  onTestFinished(() => folder.remove())
  return (text) => folder.write('ca.crt', text)
}

test.each([['node'], ['deno', 'run', '-A'], ['bun']])(
  'a gateway on %s follows --tls-ca',
  async (runtime, ...flags) => {
    const [first, second, trust] = [await serve(old), await serve(next), truststore()]
    const command = join(import.meta.dirname, '../../../node_modules/.bin', runtime)
    const script = join(import.meta.dirname, 'follower.ts')
    const child = spawn(command, [...flags, script, trust(old.cert)])
    onTestFinished(() => void child.kill('SIGKILL'))
    child.stderr.pipe(process.stderr)
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
    const line = async (): Promise<unknown> => (await lines.next()).value
    const get = (url: string): Promise<unknown> => (child.stdin.write(`${url}\n`), line())
    const both = async () => [await get(first.url), await get(second.url)]
    child.stdin.write(`${first.url}stream\n`)
    const [{ socket }] = (await once(first.server, 'request')) as [{ socket: net.Socket }]
    expect(await both()).toEqual(['ok', 'failed'])
    for (const [text, logged] of [
      [old.cert + next.cert, 'certificate reloaded'],
      [old.cert + next.cert.slice(0, 99), 'certificate not reloaded'],
    ] as const) {
      trust(text)
      expect([await line(), ...(await both()), socket.closed]).toEqual([logged, 'ok', 'ok', false])
    }
    trust(next.cert)
    expect([await line(), ...(await both())]).toEqual(['certificate reloaded', 'failed', 'ok'])
    expect(await line()).toBe('failed')
    await vi.waitUntil(() => socket.closed, 30_000)
    child.stdin.end()
    expect(await once(child, 'exit')).toEqual([0, null])
  },
)

test('a gateway that fails to start stops watching --tls-ca, and exits', async () => {
  const line = `gateway --http ${HOST}:0 --brokers ${(await serve(old)).url} --cache bad --tls-ca`
  const command = join(import.meta.dirname, '../../../bin/stratalog')
  const child = spawn(command, [...line.split(' '), truststore()(old.cert)])
  onTestFinished(() => void child.kill('SIGKILL'))
  const [error] = await Promise.all([readAll(child.stderr), once(child, 'exit')])
  expect(error).toContain('Cannot use --cache')
})

test('a broker ends what it has dialed, and a handshake that spans the removal', async () => {
  const [trust, own, rejected] = [truststore(), await issue('own', next), vi.fn()]
  const certificates = new ServerCertificates({ log: ignore, gauge: ignore }, createClock())
  onTestFinished(() => certificates.close())
  const keystore = { setting: 'own', text: own.cert + own.key }
  const path = trust(old.cert + next.cert)
  const clients = { truststore: { setting: 'ca', path }, isRequired: true }
  const options = { listener: 'internal', keystore, clients, handshakeMs: 60_000 }
  const network = internalNetwork(await certificates.open(options, { rejected }))
  const ended: string[] = []
  const handler = (name: string) => () => ({
    onBytes: ignore,
    onDrain: ignore,
    onClose: () => void ended.push(name),
  })
  for (const [name, ca] of Object.entries({ next, old }))
    await network.connect({ host: HOST, port: (await serve(ca)).port }, handler(name))
  const listener = await network.listen({ host: HOST, port: 0 }, handler('accepted'))
  onTestFinished(() => listener.close())
  const socket = net.connect(listener.port, HOST)
  onTestFinished(() => void socket.destroy())
  await once(socket, 'connect')

  trust(next.cert)
  await vi.waitUntil(() => ended.length > 0, 30_000)
  connect({ socket, ca: next.cert, ...(await issue('late', old)) }).on('error', ignore)
  await vi.waitFor(() => expect(String(rejected.mock.lastCall)).toContain('not trusted'), 30_000)
  expect(ended).toEqual(['old'])
})
