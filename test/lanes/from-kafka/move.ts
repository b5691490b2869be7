// Starts Kafka with a secure listener for the link, and runs Move.java against both clusters.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { must } from '../../../src/base/assert.ts'
import { KafkaHome } from '../../bench/kafka/kafka.ts'
import { freePort } from '../../support/ports.ts'
import { run, sweep } from '../../bench/process.ts'
import { STRATALOG } from '../../bench/targets/target.ts'

const [work = '', classpath = '', target = ''] = process.argv.slice(2)
const home = must(await KafkaHome.open(), 'Java and Maven are installed')
const tls = { port: await freePort(), keystore: join(work, 'kafka.pem') }
writeFileSync(join(work, 'password'), 'secret\n', { mode: 0o600 })
try {
  const kafka = await home.start(work, tls, () => ({
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SSL:SASL_SSL,CONTROLLER:PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.ssl.plain.sasl.jaas.config':
      'org.apache.kafka.common.security.plain.PlainLoginModule required user_link="secret";',
    'log.cleaner.backoff.ms': '200',
    'log.retention.ms': '-1',
    'offsets.topic.num.partitions': '3',
    'transaction.state.log.num.partitions': '3',
    'share.coordinator.state.topic.num.partitions': '3',
  }))
  const java = ['java', '-XX:TieredStopAtLevel=1', '-cp', classpath, 'Move']
  const from = [
    ...['--from', `127.0.0.1:${tls.port}`, '--from-tls-ca', join(work, 'ca.pem')],
    ...['--from-user', 'link', '--from-mechanism', 'PLAIN'],
    ...['--from-password-file', join(work, 'password')],
  ]
  console.log(await run([...java, `127.0.0.1:${kafka.port}`, target, STRATALOG, work, ...from]))
} finally {
  sweep()
}
