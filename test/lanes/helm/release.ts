// Takes one release through its life, under load. The Secrets come from the commands of
// docs/deploy/kubernetes.md. `cluster maintenance-check` judges every stop independently of the
// probes.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { Brokers, until } from '../cluster/brokers.ts'
import { Load, QUICK_RETRIES } from '../cluster/load.ts'
import { startDns, succeeds } from '../image/container.ts'
import { buildImage, ok, run } from '../image/image.ts'
import { api, daemon, NAMESPACE, startControlPlane } from './control-plane.ts'
import { Kubelet } from './kubelet.ts'
import { CHART, checkRendering } from './rendering.ts'

const DOMAIN = 'stratalog.streams.svc.cluster.local'
const isFull = process.argv.includes('--full')
const frame = new Brokers(isFull ? 24 : 8)
const { directory } = frame
const caFile = join(directory, 'secure/ca.crt')
const stopped: string[] = []
let kubelet: Kubelet

const password = (): string => readFileSync(join(directory, 'secure/admin/password'), 'utf8').trim()
const shell = (script: string): Promise<string> =>
  run('sh', '-ec', `cd "$0"; PATH=$1:$PATH; ${script}`, directory, resolve('bin'))
const admin = (line: string): Promise<string> =>
  kubelet.exec('stratalog-admin', 'stratalog', ...line.split(' '))
const upgrade = (values: string): Promise<string> =>
  run('helm', 'upgrade', '--install', '--reuse-values', 'stratalog', ...CHART, '--set', values)
const rollout = (): Promise<string> =>
  run('kubectl', 'rollout', 'status', 'statefulset/stratalog', '--timeout=6m')
const evict = (name: string): Promise<unknown> =>
  api('POST', `${NAMESPACE}/pods/${name}/eviction?dryRun=All`, {
    apiVersion: 'policy/v1',
    kind: 'Eviction',
    metadata: { name },
  })
const eventually = (name: string, holds: () => boolean): Promise<void> =>
  until(name, () => (holds() ? [] : [name]))

async function prepareCluster(): Promise<void> {
  await startControlPlane(directory)
  await checkRendering()
  mkdirSync(join(directory, 's3/bucket'), { recursive: true })
  daemon(directory, 'versitygw', [
    '-q',
    '--access=lane',
    '--secret=lane',
    'posix',
    `${directory}/s3`,
  ])
  const page = readFileSync('docs/deploy/kubernetes.md', 'utf8')
  const [, commands = ''] = /```sh secrets\n([^`]+)/.exec(page) ?? []
  await shell(`${commands.replace('secure init', 'secure init --encrypt')}
    kubectl create secret generic bucket --from-literal=AWS_ACCESS_KEY_ID=lane \
      --from-literal=AWS_SECRET_ACCESS_KEY=lane`)
}

async function checkGateway(ca: string): Promise<void> {
  const topic = 'https://stratalog-gateway.streams.svc.cluster.local:8443/v1/topics/greetings'
  const curl = (...args: string[]): Promise<string> => run('curl', '-fsS', '--cacert', ca, ...args)
  const login = `-uadmin:${password()}`
  await until(
    'the gateway',
    succeeds(() => curl(login, topic)),
  )
  await curl(login, '--json', '{"value":"hello"}', `${topic}/records`)
  assert.match(await curl(login, `${topic}/partitions/0/records?offset=0`), /hello/)
  await assert.rejects(curl(topic), /401/)
  assert.doesNotMatch(await kubelet.exec('stratalog-gateway', 'ls', '/etc/stratalog'), /cluster/)
  assert.match(await kubelet.exec('stratalog-gateway', 'cat', '/proc/1/cmdline'), /--key-file/)
}

async function checkMonitoringUser(): Promise<void> {
  await admin('user create prometheus --save-password prometheus.password')
  await admin('acl create --allow-principal prometheus --operation describe --cluster')
  const secret = await kubelet.exec('stratalog-admin', 'cat', 'prometheus.password')
  await run(
    'curl',
    '-fsS',
    '--cacert',
    caFile,
    `-uprometheus:${secret}`,
    `https://${DOMAIN}:9392/metrics`,
  )
  ok("the monitoring user reads the metrics under the PodMonitor's server name")
}

async function upgradeDuringFailure(): Promise<void> {
  await until(
    'an allowed eviction',
    succeeds(() => evict('stratalog-2')),
  )
  kubelet.crash('stratalog-1')
  await until(
    'a refused eviction',
    succeeds(() => assert.rejects(evict('stratalog-2'), /budget/)),
  )
  ok('a failed broker blocks evictions')
  await upgrade('brokers.podAnnotations.round=second')
  await eventually(
    'a deletion',
    () => kubelet.find('stratalog-3')?.pod.metadata.deletionTimestamp !== undefined,
  )
  await pause(8000)
  assert.deepEqual(stopped, [])
  ok('an upgrade stops no broker while another is down')
  await shell('kubectl delete pvc data-stratalog-1 --wait=false; kubectl delete pod stratalog-1')
  await rollout()
  assert.deepEqual(stopped.splice(0), ['3', '2'])
  ok('the upgrade continues once that broker has refilled a new volume')
}

async function growAndShrink(): Promise<void> {
  await upgrade('brokers.count=4')
  await rollout()
  await admin('cluster rebalance --wait')
  assert.deepEqual(stopped, [])
  ok('a fourth broker joins without a restart of the others')
  await assert.rejects(upgrade('brokers.count=3'), /cluster drain 4/)
  await admin('cluster drain 4 --wait')
  await upgrade('brokers.count=3,brokers.drained={4}')
  await eventually('the end of broker 4', () => kubelet.find('stratalog-4') === undefined)
  await admin('cluster remove 4')
  await assert.rejects(upgrade('brokers.count=4'), /Remove 4 from brokers.drained/)
  ok('only a drained broker can be removed')
}

async function reinstall(): Promise<void> {
  const read = async (): Promise<string[]> =>
    (await admin('consume orders --from=start --until-end')).split(/\s+/).sort()
  const before = await read()
  kubelet.beforeSignal = () => Promise.resolve()
  await run('helm', 'uninstall', 'stratalog')
  await eventually('the end of all pods', () => kubelet.pods.size === 0)
  await shell(`stratalog secure init --dir other --broker ${DOMAIN} --san '*.${DOMAIN}' \
      --san stratalog-gateway.streams.svc.cluster.local
    mkdir tls; cp other/ca.crt tls
    openssl x509 -in other/broker-1/broker.pem -out tls/tls.crt
    openssl pkey -in other/broker-1/broker.pem -out tls/tls.key
    kubectl create secret generic tls --from-file=tls`)
  await upgrade('brokers.tlsSecret=tls')
  await rollout()
  assert.deepEqual(await read(), before)
  await checkGateway(join(directory, 'tls/ca.crt'))
  ok('a reinstall with brokers.tlsSecret finds all records')
}

await frame.run(async () => {
  await startDns()
  const [image] = await Promise.all([buildImage(), prepareCluster()])
  kubelet = new Kubelet(frame, image)
  kubelet.beforeSignal = async (name) => {
    const id = name.replace('stratalog-', '')
    stopped.push(id)
    await admin(`cluster maintenance-check ${id} --bootstrap=${name}.${DOMAIN}:9092`)
  }
  void kubelet.run()
  await upgrade('brokers.count=3')
  await rollout()
  assert.equal(new Set((await admin('cluster status')).match(/zone-\w/g)).size, 3)
  ok('three restricted pods form a secured cluster in three zones')

  await admin('topic create greetings')
  await admin(
    'topic create orders --partitions=3 --config=remote.storage.enable=true ' +
      '--config=tier.upload.max.lag.ms=5000',
  )
  const load = new Load(frame, {
    partitions: ['orders-0', 'orders-1', 'orders-2'],
    rate: 20,
    onlyProduces: true,
    settings: {
      ...QUICK_RETRIES,
      'bootstrap.servers': `${DOMAIN}:9092`,
      'socket.connection.setup.timeout.ms': 3000,
      'security.protocol': 'SASL_SSL',
      'ssl.ca.location': caFile,
      'sasl.mechanism': 'SCRAM-SHA-256',
      'sasl.username': 'admin',
      'sasl.password': password(),
    },
  })
  await load.start()
  await assert.rejects(upgrade('brokers.storage.size=200Gi'), /resize the claims/)
  await assert.rejects(upgrade('secret=bucket'), /has no stratalog.yaml/)
  await upgrade('brokers.settings.num\\.partitions=6')
  await rollout()
  assert.deepEqual(stopped.splice(0), ['3', '2', '1'])
  ok('an upgrade moves each broker to a new address, and every stop is safe')
  await checkGateway(caFile)
  ok('the gateway serves authenticated clients over TLS')
  if (isFull) {
    await checkMonitoringUser()
    await upgradeDuringFailure()
    await growAndShrink()
  }
  await load.progress()
  const counts = await load.finish()
  ok('librdkafka saw no error and lost no record')
  assert.notEqual(await shell('find s3 -name "*.enc"'), '')
  ok('encrypted segments reach the bucket')
  if (isFull) await reinstall()
  return counts
})
