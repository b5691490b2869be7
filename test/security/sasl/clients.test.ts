// Real clients against a real broker, whose token issuer is a server of this test.
import { once } from 'node:events'
import * as fs from 'node:fs'
import { createServer } from 'node:http'
import * as net from 'node:net'
import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel, type SASLOptions } from 'kafkajs'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { startBroker } from '../../../src/main.ts'
import { readUrl } from '../../../src/platform/read-url.ts'
import { saslClient } from '../../../src/security/sasl/client.ts'
import { Client } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import { CLAIMS, signer } from './issuer.ts'
import { PORTS, linesOf } from './support.ts'

const [user, password] = ['zoë,=', 'pässword']
const key = signer('one')
const jwks = JSON.stringify({ keys: [key.jwk] })
const directory = fs.mkdtempSync(`${tmpdir()}/stratalog-`)
fs.writeFileSync(`${directory}/users`, await linesOf(user, password))
fs.writeFileSync(`${directory}/jwks`, jwks)
const issuer = createServer(({ url }, response) => {
  if (url === '/moved') response.writeHead(302, { location: '/' })
  response.end(url === '/large' ? ' '.repeat(2 << 20) : jwks)
}).listen(0, '127.0.0.1')
await once(issuer, 'listening')
const issuerUrl = `http://127.0.0.1:${(issuer.address() as net.AddressInfo).port}`

const start = (settings: Record<string, string>) =>
  startBroker({
    memory: true,
    logLevel: 'error',
    settings: {
      listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
      'sasl.initial.credentials.file': `${directory}/users`,
      'sasl.oauthbearer.jwks.endpoint.url': issuerUrl,
      'sasl.oauthbearer.expected.issuer': CLAIMS.iss,
      'sasl.oauthbearer.expected.audience': CLAIMS.aud,
      'connection.failed.authentication.delay.ms': '1',
      'authorizer.class.name': 'StandardAuthorizer',
      'super.users': `User:${user}`,
      'super.users.from.provider': 'true',
      ...settings,
    },
  })
const broker = await start({})

afterAll(async () => {
  await broker.close()
  issuer.close().closeAllConnections()
  fs.rmSync(directory, { recursive: true })
})

function kafka(sasl: SASLOptions, { port } = broker.kafka): Kafka {
  const options = {
    logLevel: logLevel.NOTHING,
    retry: { retries: 0 },
    reauthenticationThreshold: 200,
  }
  return new Kafka({ brokers: [`127.0.0.1:${port}`], sasl, ...options })
}

const bearer = (value: string): SASLOptions => ({
  mechanism: 'oauthbearer',
  oauthBearerProvider: async () => ({ value }),
})

test.each(['plain', 'scram-sha-256', 'scram-sha-512', 'oauthbearer'] as const)(
  'KafkaJS produces with %s and reports invalid credentials',
  async (mechanism) => {
    const client = (isValid: boolean) =>
      kafka(
        mechanism === 'oauthbearer'
          ? bearer((isValid ? key : signer('one')).token({ sub: user }))
          : { mechanism, username: user, password: isValid ? password : 'wrong' },
      )
    const [admin, producer] = [client(true).admin(), client(true).producer()]
    await admin.createTopics({ topics: [{ topic: mechanism }] })
    await producer.connect()
    await producer.send({ topic: mechanism, messages: [{ value: 'x'.repeat(600_000) }] })
    expect(await admin.fetchTopicOffsets(mechanism)).toMatchObject([{ high: '1' }])
    await Promise.all([admin.disconnect(), producer.disconnect()])
    await expect(client(false).admin().connect()).rejects.toThrow('invalid credentials')
  },
)

test('KafkaJS re-authenticates with keys from a file', async () => {
  const own = await start({
    'sasl.oauthbearer.jwks.endpoint.url': `file://${directory}/jwks`,
    'listener.name.sasl_plaintext.oauthbearer.connections.max.reauth.ms': '1500',
  })
  onTestFinished(() => own.close())
  let logins = 0
  const oauthBearerProvider = async () => ({ value: key.token({ jti: logins++ }) })
  const admin = kafka({ mechanism: 'oauthbearer', oauthBearerProvider }, own.kafka).admin()
  await admin.listTopics()
  await admin.listTopics()
  const before = logins
  await sleep(1600)
  await admin.listTopics()
  expect(logins).toBeGreaterThan(before)
  await admin.disconnect()
})

test.each(['PLAIN', 'SCRAM-SHA-512'] as const)(
  'Raw %s messages follow handshake v0 [Z1]',
  async (mechanism) => {
    const encoder = await Client.connect(broker.kafka)
    await encoder.close()
    async function attempt(secret: string): Promise<void> {
      const socket = net.connect(broker.kafka.port, broker.kafka.host)
      onTestFinished(() => void socket.destroy())
      const chunks: AsyncIterator<Buffer> = socket[Symbol.asyncIterator]()
      const send = async (frame: Uint8Array): Promise<Uint8Array> => {
        socket.write(frame)
        const chunk = await chunks.next()
        if (chunk.done === true) throw new Error('closed')
        return chunk.value.subarray(4)
      }
      await send(encoder.frame(Api.saslHandshake, 0, { mechanism }))
      const client = saslClient({ mechanism, user, password: secret }, PORTS)
      for (let message: Uint8Array | null = client.first(); message !== null;) {
        message = await client.next(await send(Uint8Array.of(0, 0, 0, message.length, ...message)))
      }
      await send(encoder.frame(Api.metadata, 1, { topics: [] }))
    }
    await attempt(password)
    await expect(attempt('wrong')).rejects.toThrow('closed')
  },
)

test('readUrl() refuses redirects, large documents and missing files', async () => {
  const read = (url: string) => readUrl(url, new AbortController().signal)
  await expect(read(`${issuerUrl}/moved`)).rejects.toThrow('HTTP status 302')
  await expect(read(`${issuerUrl}/large`)).rejects.toThrow('exceeds 1 MiB')
  await expect(read(`file://${directory}/absent`)).rejects.toThrow(/^Cannot read the URL: ENOENT$/)
})

test.each([
  ['sasl.enabled.mechanisms', 'GSSAPI', 'must list some of PLAIN'],
  ['sasl.oauthbearer.expected.audience', '', 'set sasl.oauthbearer.expected.audience'],
  ['sasl.oauthbearer.jwks.endpoint.url', 'keys.json', 'must be an https:'],
  ['sasl.initial.credentials.file', `${directory}/absent`, 'there is no such file'],
  ['delegation.token.secret.key', 'short', 'shorter than 16 characters'],
])('An invalid %s stops the start', async (name, value, message) => {
  await expect(start({ [name]: value })).rejects.toThrow(message)
})
