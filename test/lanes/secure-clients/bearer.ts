// Runs Java and librdkafka with the OAUTHBEARER settings of
// docs/guides/security/identity-providers.md. They fetch their tokens from an issuer on loopback,
// in the shapes of Okta and of Cognito.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { startBroker } from '../../../src/main.ts'
import { CLAIMS, signer } from '../../security/sasl/issuer.ts'
import { linesOf } from '../../security/sasl/support.ts'

const TEXT = { type: 'string' } as const
const { folder, jars, python } = parseArgs({
  options: { folder: TEXT, jars: TEXT, python: TEXT, go: { type: 'boolean' } },
}).values
const source = (name: string): string => join(import.meta.dirname, name)
const page = readFileSync(source('../../../docs/guides/security/identity-providers.md'), 'utf8')
const run = (...[command = '', ...args]: string[]): Promise<unknown> =>
  promisify(execFile)(command, args, { timeout: 90_000 })

function write(name: string, text: string): string {
  const path = join(must(folder, 'The lane needs --folder'), name)
  writeFileSync(path, text)
  return path
}

const SHAPES: Readonly<Record<string, object>> = {
  '/okta': { sub: 'shop', scp: ['logs'] },
  '/cognito': { sub: 'shop', aud: undefined, client_id: 'shop', scope: 'logs/use' },
  '/foreign': { sub: 'shop', aud: 'another-api', client_id: 'shop' },
}
const key = signer('one', 2048)
const issuer = createServer(({ url = '', headers }, response) => {
  response.setHeader('content-type', 'application/json')
  if (url === '/keys') return void response.end(JSON.stringify({ keys: [key.jwk] }))
  if (headers.authorization !== `Basic ${btoa('shop:SECRET')}`) response.statusCode = 401
  response.end(JSON.stringify({ access_token: key.token(SHAPES[url]), token_type: 'Bearer' }))
}).listen(0, '127.0.0.1')
await once(issuer, 'listening')
const origin = `http://127.0.0.1:${(issuer.address() as AddressInfo).port}`

const password = write('bearer-admin', 'admin-password')
const broker = await startBroker({
  memory: true,
  logLevel: 'error',
  settings: {
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'SCRAM-SHA-256,OAUTHBEARER',
    'sasl.initial.credentials.file': write(
      'bearer-users',
      await linesOf('admin', 'admin-password'),
    ),
    'sasl.oauthbearer.jwks.endpoint.url': `${origin}/keys`,
    'sasl.oauthbearer.expected.issuer': CLAIMS.iss,
    'sasl.oauthbearer.expected.audience': `${CLAIMS.aud},shop`,
    'authorizer.class.name': 'StandardAuthorizer',
    'super.users': 'User:admin',
  },
})
const bootstrap = `127.0.0.1:${broker.kafka.port}`

function settingsOf(client: string, path: string): string {
  const [snippet] = new RegExp(`# ${client}\n[^\`]+`).exec(page) ?? assert.fail(client)
  const own = snippet.replace(/^#.*\n/, '').replace('https://id.example.com/token', origin + path)
  const shared = `bootstrap.servers=${bootstrap}\nsecurity.protocol=SASL_PLAINTEXT\n`
  return write('bearer.properties', shared + own)
}

const java = (path: string): Promise<unknown> =>
  run(
    ...['java', '-Xmx256m', '-XX:TieredStopAtLevel=1', '-cp', `${jars}/*`],
    `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${origin}${path}`,
    ...[source('Client.java'), settingsOf('Java', path)],
  )

async function check(name: string, work: () => Promise<unknown>) {
  await work().then(
    () => console.log(`ok    ${name}`),
    (error: unknown) => console.log(`FAIL  ${name}\n${String(error)}`),
  )
}

try {
  for (const line of [
    'topic create orders',
    'acl create --allow-principal shop --producer --consumer --topic orders --group *',
  ]) {
    const login = ['--bootstrap', bootstrap, '--user', 'admin', '--password-file', password]
    await run(source('../../../bin/stratalog'), ...line.split(' '), ...login)
  }
  for (const path of ['/okta', '/cognito']) {
    await check(`Java, OAUTHBEARER from ${path}`, () => java(path))
    await check(`librdkafka, OAUTHBEARER from ${path}`, () =>
      run(
        must(python, 'The lane needs --python'),
        source('client.py'),
        'librdkafka',
        settingsOf('librdkafka', path),
      ),
    )
  }
  await check('Java fails at once with the token of another API', () =>
    assert.rejects(java('/foreign'), /SaslAuthenticationException/),
  )
} finally {
  await broker.close()
  issuer.close().closeAllConnections()
}
