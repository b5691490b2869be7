// Each drill from Stratalog goes away and comes home, with a kill during its reversal. Both
// clusters must then match their files. The drills from Kafka each end that source in another way.
import { execFileSync } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { KafkaHome, type KafkaTarget } from '../../bench/kafka/kafka.ts'
import { runCli } from '../../support/cli.ts'
import { freePort } from '../../support/ports.ts'
import { PATIENT, openRegion, type Region } from './region.ts'

const LONG = { timeout: 600_000 }
const SEEDS = Array.from({ length: Number(process.env['DRILLS']) }, (_, at) => at + 1)
const TOPICS = ['orders', 'invoices', 'ledger']

const put = (region: Region, topic: string, line: string): Promise<string> =>
  region.ok(`produce ${topic} --key-separator =`, { input: [`${line}\n`] })

test.for(SEEDS)('Drill %i comes home as it has left', LONG, async (seed) => {
  const prng = new Prng(seed)
  const [east, west] = await Promise.all([openRegion(), openRegion()])
  await east.ok('topic create orders --partitions 1 --config retention.ms=3600000')
  await east.ok('topic create accounts --partitions 1 --config cleanup.policy=compact')
  await east.ok('acl grant User:billing --topic orders --operation read')
  await west.ok('topic create local --partitions 1')
  await west.ok('acl grant User:western --topic orders --operation read')
  west.write('trusted', east.read('secure/ca.crt') + west.read('secure/ca.crt'))
  const access = '--from-tls-ca ~/trusted --from-user link --from-password-file ~/password'
  await west.ok(`link create dr --from 127.0.0.1:${east.port} ${access} --acls --deletions`)
  await west.caughtUp()
  await west.ok('topic alter orders --config retention.ms=-1')
  for (const region of [east, west]) region.write('before.yaml', await region.ok('export'))
  await east.ok('topic create erased --partitions 1')
  await east.ok('acl grant User:leaver --topic orders --operation read')
  for (const topic of ['orders', 'accounts']) await put(east, topic, 'a=first')
  await expect.poll(() => west.ok('acl list'), PATIENT).toContain('leaver')
  await west.caughtUp()

  const isLost = seed % 3 !== 0
  if (isLost) await east.kill()
  await west.ok(`link ${isLost ? 'failover' : 'promote'} dr --yes`)
  if (isLost) await east.launch()
  for (const topic of isLost ? ['orders', 'accounts'] : []) await put(east, topic, 'a=stray')
  for (const topic of ['orders', 'accounts']) await put(west, topic, 'b=second')
  await west.ok('acl delete --principal User:leaver --force')
  await west.ok('topic delete erased')

  const reversing = west.run('link reverse dr --yes')
  await pause(prng.below(1500))
  const victim = prng.chance(0.5) ? east : west
  await victim.kill()
  await victim.launch()
  await reversing
  await west.ok('link reverse dr --yes')
  await east.caughtUp()
  await east.ok('link promote dr --yes')
  await east.ok('link reverse dr --yes')
  await west.caughtUp()

  for (const topic of ['orders', 'accounts']) {
    expect([await east.values(topic), await west.values(topic)]).toEqual([
      'first second',
      'first second',
    ])
    if (!isLost) continue
    expect(await east.values(`${topic}.unmirrored-1`)).toBe('stray')
    await east.ok(`topic delete ${topic}.unmirrored-1`)
  }
  await put(west, 'local', 'a=mine')
  for (const region of [east, west]) {
    await expect.poll(() => region.ok('export'), PATIENT).toBe(region.read('before.yaml'))
    await region.ok('apply --check ~/before.yaml')
  }
})

/** Runs a command against Kafka's plain listener. */
async function atKafka({ port }: KafkaTarget, line: string, input: string[] = []): Promise<void> {
  const { code, err } = await runCli([...line.split(' '), '--bootstrap', `127.0.0.1:${port}`], {
    input,
  })
  expect(code, err).toBe(0)
}

const problemsIn = async (west: Region): Promise<string[]> =>
  (await west.status()).topics
    .map(({ name, problem }) => `${name} ${problem?.kind ?? 'runs'}`)
    .sort()

/** Each returns the topics that the target must then have, writable. */
const ENDINGS: Record<string, (kafka: KafkaTarget, west: Region) => Promise<readonly string[]>> = {
  async 'is formatted anew with its old id'(kafka, west) {
    await kafka.remove()
    const empty = await kafka.formatAnew()
    onTestFinished(() => empty.remove())
    await atKafka(empty, 'topic create orders --partitions 1')
    await expect.poll(async () => (await west.status()).problem?.kind, PATIENT).toBe('replaced')
    await pause(35_000)
    await west.ok('link failover dr --yes')
    return TOPICS
  },
  async 'is killed'(kafka, west) {
    process.kill(kafka.pid, 'SIGKILL')
    await west.ok('link failover dr --yes')
    return TOPICS
  },
  async 'is left by a promotion'(_, west) {
    await west.ok('link promote dr --yes')
    return TOPICS
  },
  async 'deletes a topic'(kafka, west) {
    await atKafka(kafka, 'topic delete ledger')
    await west.ok('link promote dr --yes')
    expect(await west.ok('topic list')).not.toContain('ledger')
    return ['orders', 'invoices']
  },
  async 'deletes most topics'(kafka, west) {
    for (const topic of ['invoices', 'ledger']) await atKafka(kafka, `topic delete ${topic}`)
    await pause(35_000)
    expect(await problemsIn(west)).toEqual(['invoices vanished', 'ledger vanished', 'orders runs'])
    await west.ok('link failover dr --yes')
    return TOPICS
  },
}

test.for(Object.entries(ENDINGS).slice(0, Number(process.env['KAFKA_DRILLS'])))(
  'The mirrors go on after Kafka %s',
  LONG,
  async ([, ending]) => {
    const home = must(await KafkaHome.open(), 'Java and Maven are installed')
    const west = await openRegion()
    const subject = ['-subj', '/CN=kafka', '-addext', 'subjectAltName=IP:127.0.0.1']
    const files = ['-keyout', west.path('key.pem'), '-out', west.path('ca.pem')]
    execFileSync(
      'openssl',
      ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...subject, ...files],
      { stdio: 'ignore' },
    )
    west.write('kafka.pem', west.read('key.pem') + west.read('ca.pem'))
    west.write('secret', 'secret')
    const tls = { port: await freePort(), keystore: west.path('kafka.pem') }
    const kafka = await home.start(west.folder, tls, () => ({
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SSL:SASL_SSL,CONTROLLER:PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN',
      'listener.name.ssl.plain.sasl.jaas.config':
        'org.apache.kafka.common.security.plain.PlainLoginModule required user_link="secret";',
    }))
    onTestFinished(() => kafka.remove())
    for (const topic of TOPICS) {
      await atKafka(kafka, `topic create ${topic} --partitions 1`)
      await atKafka(kafka, `produce ${topic}`, ['first\n'])
    }
    const access =
      '--from-tls-ca ~/ca.pem --from-user link --from-mechanism PLAIN --from-password-file ~/secret'
    await west.ok(`link create dr --from 127.0.0.1:${tls.port} ${access} --deletions`)
    await west.caughtUp()
    for (const topic of await ending(kafka, west)) {
      await put(west, topic, 'b=second')
      expect(await west.values(topic)).toBe('first second')
    }
  },
)
