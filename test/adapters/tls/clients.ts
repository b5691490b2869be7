// Lets one kind of client call each loopback port in its arguments, for runtimes.test.ts. The
// servers judge the outcome. All credentials are dummies, and every endpoint is explicit.
import { readFileSync } from 'node:fs'
import * as tls from 'node:tls'
import { openKms } from '../../../adapters/kms/open.ts'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { dial } from '../../../src/manage/client/dial.ts'
import { createClock } from '../../../src/platform/clock.ts'

const KEYS = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret', AZURE_STORAGE_KEY: 'a2V5' }
const ARN = 'arn:aws:kms:eu-west-1:111122223333:key/k'
const ca = (): string => readFileSync(process.env['NODE_EXTRA_CA_CERTS'] ?? '', 'utf8')
const ignore = (): void => undefined

const store = (url: string) => async (port: string) => {
  const opened = await openObjectStore(`${url}endpoint=https://localhost:${port}`, KEYS)
  opened.put('key', new Uint8Array(1)).catch(ignore)
}

const CLIENTS: Record<string, (port: string) => unknown> = {
  s3: store('s3://bucket?pathStyle=true&'),
  azure: store('az://account/container?'),
  gcs: store('gs://bucket?'),
  kms: (port) => {
    const uri = `aws-kms://${ARN}?endpoint=https://localhost:${port}`
    openKms(KEYS).encrypt(uri, new Uint8Array(32)).catch(ignore)
  },
  // An SDK fetches credentials with an agent of its own.
  sts: async (port) => {
    const { serverCredentials } = await import('../../../adapters/kms/server-credentials.ts')
    process.env['AWS_ENDPOINT_URL_STS'] = `https://localhost:${port}`
    await serverCredentials({}).aws('eu-west-1').catch(ignore)
  },
  redis: async (port) => {
    const { openRedis } = await import('../../../adapters/cache/redis.ts')
    // Deno matches a forgery only against such a list.
    if ('Deno' in globalThis) tls.setDefaultCACertificates([ca()])
    await new Promise((log) => {
      openRedis(`rediss://user:secret@localhost:${port}`, { clock: createClock(), log })
    })
  },
  cli: (port) =>
    dial(
      { host: 'localhost', port: Number(port) },
      { ca: ca() },
      new AbortController().signal,
    ).then((socket) => socket.on('error', ignore).write('secret'), ignore),
}

const [kind = '', ...ports] = process.argv.slice(2)
process.stdin.on('end', () => process.exit()).resume()
for (const port of ports) await CLIENTS[kind]?.(port)
