// Tests two brokers with mutual TLS on every listener, through KafkaJS.
import { randomBytes } from 'node:crypto'
import net from 'node:net'
import { Kafka, Partitioners, logLevel } from 'kafkajs'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { startBroker } from '../../../src/main.ts'
import { Client } from '../../broker/fixture.ts'
import { limit } from '../../broker/resources/support.ts'
import { freePort } from '../../support/ports.ts'
import { Folder, HOST, authority, issue } from './support.ts'

const ca = await issue('ca', null)
const own = await issue('broker', ca)
const folder = new Folder()
afterAll(() => folder.remove())

const [pair, trusted] = [
  folder.write('own.pem', own.key + own.cert),
  folder.write('ca.pem', ca.cert),
]
const settings = {
  listeners: `SSL://${HOST}:0,SASL_SSL://${HOST}:0`,
  'advertised.listeners': 'SSL://localhost:0',
  'ssl.keystore.location': pair,
  'ssl.truststore.location': trusted,
  'ssl.client.auth': 'required',
  'ssl.principal.mapping.rules': 'RULE:^CN=app-(.*)$/$1/L',
  'authorizer.class.name': 'StandardAuthorizer',
  'super.users': 'User:admin',
  'offsets.topic.num.partitions': '1',
  'internal.tls.cert.file': pair,
  'internal.tls.key.file': pair,
  'internal.tls.ca.file': trusted,
}

test('the CA of clients alone cannot authenticate brokers', async () => {
  await expect(startBroker({ memory: true, settings })).rejects.toThrow('could act as brokers')
})

test('an anchor that may descend from the CA of brokers needs a cluster key', async () => {
  const root = await authority('root', null)
  const [brokers, apps] = [await authority('brokers', root), await authority('apps', root)]
  const start = (internal: string, clients: string) => {
    const stores = {
      'internal.tls.ca.file': folder.write('internal.pem', internal),
      'ssl.truststore.location': folder.write('clients.pem', clients),
    }
    return startBroker({ memory: true, logLevel: 'silent', settings: { ...settings, ...stores } })
  }
  for (const [internal, clients] of [
    [root, apps],
    [root, await authority('team', apps)],
    [brokers, root],
  ] as const) {
    await expect(start(internal.cert, clients.cert)).rejects.toThrow('could act as brokers')
  }
  await (await start(brokers.cert, apps.cert)).close()
})

test('a certificate gives the principal, and records pass through TLS intact', async () => {
  const clusterKeyFile = folder.write('key', randomBytes(16).toString('hex'))
  const options = { memory: true, logLevel: 'silent', settings, clusterKeyFile } as const
  const first = await startBroker(options)
  onTestFinished(() => first.close())
  const second = await startBroker({ ...options, nodeId: 2, join: [first.internal] })
  onTestFinished(() => second.close())
  const clientOf = async (name: string, retries = 0): Promise<Kafka> =>
    new Kafka({
      brokers: [`${HOST}:${second.kafka.port}`],
      logLevel: logLevel.NOTHING,
      retry: { retries },
      connectionTimeout: 10_000,
      ssl: { ...(await issue(name, ca)), ca: ca.cert },
    })
  const kafka = await clientOf('app-ADMIN', 8)
  const [admin, bob] = [kafka.admin(), (await clientOf('app-bob')).admin()]
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 50 })
  for (const client of [admin, bob, producer, consumer]) {
    await client.connect()
    onTestFinished(() => client.disconnect())
  }
  expect((await admin.describeCluster()).brokers).toMatchObject(
    [first, second].map((broker) => ({ host: 'localhost', port: broker.kafka.port })),
  )
  const values = [1, 16_300, 16_400, 70_000, 900_000, 900_000, 5].map((size) => randomBytes(size))
  for (const value of values)
    await producer.send({ topic: 't', messages: [{ value, partition: 0 }] })
  const received: (Buffer | null)[] = []
  await consumer.subscribe({ topic: 't', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void received.push(message.value) })
  await expect.poll(() => received.length, { timeout: 30_000 }).toBe(values.length)
  expect(values.every((value, at) => received[at]?.equals(value))).toBe(true)
  expect(await bob.listTopics()).toEqual([])
  await expect((await clientOf('unmapped')).admin().connect()).rejects.toThrow()
})

test('the quota of an address closes a connection before the handshake', async () => {
  const port = await freePort()
  const broker = await startBroker({
    memory: true,
    settings: {
      listeners: `PLAINTEXT://${HOST}:0,SSL://${HOST}:${port}`,
      'ssl.keystore.location': pair,
      'quota.window.num': '1',
    },
  })
  onTestFinished(() => broker.close())
  const client = await Client.connect(broker.kafka)
  onTestFinished(() => client.close())
  expect(await limit(client, HOST, 1)).toBe(0)
  const sockets = [0, 1].map(() => net.connect(port, HOST).resume())
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()))
  await expect.poll(() => sockets.filter(({ closed }) => closed).length).toBe(1)
})
