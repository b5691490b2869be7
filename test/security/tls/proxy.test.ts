// Tests the variables of docs/guides/security/identity-providers.md: each runtime must reach an
// issuer and a KMS with a private CA through a proxy. All servers are on loopback.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import * as http from 'node:http'
import * as https from 'node:https'
import * as net from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { promisify } from 'node:util'
import { afterAll, expect, test } from 'vitest'
import { Folder, HOST, issue } from './support.ts'

const ca = await issue('ca', null)
const folder = new Folder()
const caFile = folder.write('ca.pem', ca.cert)
const portOf = (server: net.Server): number => (server.address() as net.AddressInfo).port

const REPLY = { KeyId: 'arn:aws:kms:eu-west-1:111122223333:key/k', CiphertextBlob: 'AAAA' }
const tunnelPorts = new Set<number | undefined>()
const seen: string[] = []
const service = https.createServer(await issue('service', ca), ({ method, socket }, response) => {
  seen.push(`${method} ${tunnelPorts.has(socket.remotePort) ? 'proxied' : 'direct'}`)
  response.end(JSON.stringify(REPLY))
})
const proxy = http.createServer().on('connect', (_, client: net.Socket) => {
  const tunnel = net.connect(portOf(service), HOST, () => {
    tunnelPorts.add(tunnel.localPort)
    client.write('HTTP/1.1 200 OK\r\n\r\n')
    pipeline(client, tunnel, client, () => undefined)
  })
})
await Promise.all([service, proxy].map((server) => once(server.listen(0, HOST), 'listening')))

afterAll(() => {
  for (const server of [service, proxy]) server.close().closeAllConnections()
  folder.remove()
})

test.each([
  ['node', [], { NODE_USE_ENV_PROXY: '1' }, 'NODE_EXTRA_CA_CERTS'],
  ['deno', ['run', '-A'], {}, 'DENO_CERT'],
  ['bun', [], {}, 'NODE_EXTRA_CA_CERTS'],
])(
  '%s uses the proxy and the CA',
  async (runtime, flags, switches, caVariable) => {
    const command = join(import.meta.dirname, '../../../node_modules/.bin', runtime)
    const script = join(import.meta.dirname, 'outbound.ts')
    const run = async (variables: Record<string, string>): Promise<string> => {
      const { PATH, HOME } = process.env
      const env = { PATH, HOME, HTTPS_PROXY: `http://${HOST}:${portOf(proxy)}`, ...variables }
      const args = [...flags, script, `https://localhost:${portOf(service)}`]
      const { stdout } = await promisify(execFile)(command, args, { env: { ...env, ...switches } })
      return [stdout.trim(), ...seen.splice(0)].join()
    }
    expect(await run({})).toBe('failed skipped')
    expect(await run({ [caVariable]: caFile })).toBe('ok ok,GET proxied,POST proxied')
  },
  60_000,
)
