// Takes one release through its life, under load. The Secrets come from the commands of
// docs/deploy/kubernetes.md. `cluster maintenance-check` judges every stop independently of the
// probes.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseAllDocuments } from 'yaml'
import { must } from '../../../src/base/assert.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers } from '../cluster/brokers.ts'
import { Load, QUICK_RETRIES } from '../cluster/load.ts'
import { addressOf, separate } from '../cluster/network.ts'
import { startDns, succeeds } from '../image/container.ts'
import { buildImage, exported, ok, run } from '../image/image.ts'
import {
  addNode,
  api,
  daemon,
  isStock,
  NAMESPACE,
  SERVER_HOST,
  startControlPlane,
} from './control-plane.ts'
import { Kubelet, type RunningPod } from './kubelet.ts'
import { CHART, checkRendering, render } from './rendering.ts'

const DOMAIN = 'stratalog.streams.svc.cluster.local'
const BROKERS = ['stratalog-1', 'stratalog-2', 'stratalog-3']
const isFull = process.argv.includes('--full')
const frame = new Brokers(isFull ? 88 : 40)
const { directory } = frame
const caFile = join(directory, 'secure/ca.crt')
const stopped: string[] = []
let kubelet: Kubelet

const password = (): string => readFileSync(join(directory, 'secure/admin/password'), 'utf8').trim()
const shell = (script: string): Promise<string> =>
  run('sh', '-ec', `cd "$0"; PATH=$1:$PATH; ${script}`, directory, resolve('bin'))
const admin = (line: string): Promise<string> =>
  kubelet.exec('stratalog-admin', 'stratalog', ...line.split(' '))
const helm = (...flags: string[]): Promise<string> =>
  run('helm', 'upgrade', '--install', 'stratalog', ...flags)
const upgrade = (values: string): Promise<string> =>
  helm(...CHART, '--reuse-values', '--set', values)
const rollout = (object = 'deploy/stratalog-rollout'): Promise<string> =>
  run('kubectl', 'rollout', 'status', object, '--timeout=15m')
const podOf = (name: string): RunningPod => must(kubelet.find(name), 'The pod exists')
const deleted = (): string[] =>
  BROKERS.filter((name) => podOf(name).pod.metadata.deletionTimestamp !== undefined)
const evict = (name: string): Promise<unknown> =>
  api('POST', `${NAMESPACE}/pods/${name}/eviction?dryRun=All`, {
    apiVersion: 'policy/v1',
    kind: 'Eviction',
    metadata: { name },
  })
const untilHolds = (name: string, holds: () => boolean): Promise<void> =>
  untilNone(name, () => (holds() ? [] : [name]))

async function prepareCluster(): Promise<void> {
  await startControlPlane(directory)
  await checkRendering()
  for (const name of ['bucket', 'cold']) mkdirSync(join(directory, 's3', name), { recursive: true })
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
  await createTlsSecret('outside', `--san '*.streams.svc.cluster.local' --san ${SERVER_HOST}`)
}

/** Creates a folder and a Secret with a certificate of a new CA. */
const createTlsSecret = (name: string, flags: string): Promise<string> =>
  shell(`stratalog secure init --dir ${name}-ca --broker ${DOMAIN} ${flags}
    mkdir ${name}; cp ${name}-ca/ca.crt ${name}
    openssl x509 -in ${name}-ca/broker-1/broker.pem -out ${name}/tls.crt
    openssl pkey -in ${name}-ca/broker-1/broker.pem -out ${name}/tls.key
    kubectl create secret generic ${name} --from-file=${name}`)

async function uninstall(): Promise<void> {
  const { beforeSignal } = kubelet
  kubelet.beforeSignal = () => Promise.resolve()
  await run('helm', 'uninstall', 'stratalog')
  await untilHolds('the end of all pods', () => kubelet.pods.size === 0)
  kubelet.beforeSignal = beforeSignal
}

/** Runs an upgrade, and waits for a line in the log of its rollout. */
async function awaitLog(pattern: RegExp, action: () => Promise<unknown>): Promise<void> {
  const previous = kubelet.find('stratalog-rollout')
  await action()
  await untilHolds(`the rollout's line ${pattern.source}`, () => {
    const running = kubelet.find('stratalog-rollout')
    if (running === previous || running?.container === undefined) return false
    return pattern.test(readFileSync(join(directory, `${running.pod.metadata.name}.log`), 'utf8'))
  })
}

async function repairInstall(): Promise<void> {
  await upgrade('image=stratalog:wrong')
  await untilHolds('three pending pods', () => BROKERS.every((name) => kubelet.find(name)))
  await helm(...CHART, '--wait', '--timeout=15m')
  assert(BROKERS.every((name) => podOf(name).isReady))
  assert.equal(new Set((await admin('cluster status')).match(/zone-\w/g)).size, 3)
  ok('an upgrade repairs a wrong tag, and three restricted pods form a cluster in three zones')
}

/** Without a controller no pod is ready, so Kubernetes 1.37 would delete them all. */
async function upgradeWithoutController(): Promise<void> {
  const hosts = BROKERS.map((name) => podOf(name).host)
  const repairs = [1, 2].map((at) => separate(hosts.slice(0, at), hosts.slice(at)))
  await untilHolds('three unready pods', () => BROKERS.every((name) => !podOf(name).isReady))
  await upgrade('brokers.settings.num\\.partitions=6')
  await assert.rejects(upgrade('external.enabled=true'), /--reset-then-reuse-values/)
  await pause(2000)
  assert.deepEqual(deleted(), [])
  await awaitLog(/Waiting: /, () =>
    helm(...CHART, '--reset-then-reuse-values', '--values=test/lanes/helm/outside.yaml'),
  )
  assert.deepEqual(deleted(), [])
  ok('an upgrade from the released chart deletes no pod while there is no controller')
  for (const repair of repairs) repair()
  await rollout()
  assert.deepEqual(stopped.splice(0).sort(), ['1', '2', '3'])
  ok('the upgrade then moves each broker to a new address, and every stop is safe')
}

const isOpen = (name: string, port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host: addressOf(podOf(name).host), port, timeout: 1000 })
    for (const event of ['connect', 'timeout']) {
      socket.on(event, () => resolve(socket.destroy() && event === 'connect'))
    }
  })

/** Writes to each partition from outside, and reads the records back. */
async function roundTrip(topic: string, flags: string): Promise<void> {
  const mirrored = '--config=remote.storage.enable=true --config=tier.stores=main,cold'
  await admin(`topic create ${topic} --partitions=3 ${mirrored}`)
  const read = await shell(`for n in 0 1 2; do
      echo $n | stratalog produce ${topic} --partition $n ${flags} >&2
    done
    stratalog consume ${topic} --from=start --until-end ${flags}`)
  assert.deepEqual(read.split('\n').sort(), ['0', '1', '2'])
}

async function checkOutside(): Promise<void> {
  assert.equal(await isOpen('stratalog-1', 9192), false)
  assert.equal(await isOpen('stratalog-gateway', 9492), false)
  await helm(...CHART, '--reuse-values', '--set-json=networkPolicy.clients=[]')
  await rollout()
  assert.deepEqual(stopped, [])
  const ports = [9092, 9292, 9392, 9094].map((port) => isOpen('stratalog-1', port))
  assert.deepEqual(await Promise.all(ports), [false, false, false, true])
  assert.equal(await isOpen('stratalog-gateway', 8443), false)
  ok('the NetworkPolicy admits only the listed sources')

  const address = 'stratalog-2-external.streams.svc.cluster.local:9094'
  const flags = `--bootstrap ${address} --tls-ca outside/ca.crt --user admin --password-file`
  await roundTrip('outside', `${flags} secure/admin/password`)
  await assert.rejects(
    shell(`stratalog topic list ${flags} outside-ca/admin/password`),
    /password|authenticat/i,
  )
  ok('a client with a password reaches every broker through the external listener')
}

/** Runs the guide's commands. The stand-in for the kubelet serves no `kubectl exec`. */
async function restore(): Promise<void> {
  const first = (): Promise<string> => admin('consume orders --partition=0 --from=start --count=1')
  const before = await first()
  for (const zone of 'abc') await addNode(`spare-${zone}`, `zone-${zone}`)
  kubelet.beforeSignal = () => Promise.resolve()
  const page = readFileSync('docs/deploy/kubernetes.md', 'utf8')
  const commands = must(/```sh restore\n([^`]+)/.exec(page)?.[1], 'The guide has the commands')
  for (const line of commands.trim().split('\n')) {
    const [, inPod] = line.split(' -- stratalog ')
    const own = line.replace('values.yaml', 'test/lanes/helm/values.yaml')
    await (inPod === undefined ? run('sh', '-c', own) : admin(inPod))
  }
  assert.match(readFileSync(join(directory, 'stratalog-1.log'), 'utf8'), /restored the cluster/)
  assert.equal(await first(), before)
  assert.match(await admin('topic list'), /orders +3 +3/)
  ok("the guide's commands restore the cluster onto blank volumes")
}

async function checkGateway(ca: string): Promise<void> {
  const topic = 'https://stratalog-gateway.streams.svc.cluster.local:8443/v1/topics/greetings'
  const curl = (...args: string[]): Promise<string> => run('curl', '-fsS', '--cacert', ca, ...args)
  const login = `-uadmin:${password()}`
  await untilNone(
    'the gateway',
    succeeds(() => curl(login, topic)),
  )
  await curl(login, '--json', '{"value":"hello"}', `${topic}/records`)
  assert.match(await curl(login, `${topic}/partitions/0/records?offset=0`), /hello/)
  await assert.rejects(curl(topic), /401/)
  assert.doesNotMatch(await kubelet.exec('stratalog-gateway', 'ls', '/etc/stratalog'), /cluster/)
  const commandLine = await kubelet.exec('stratalog-gateway', 'cat', '/proc/1/cmdline')
  assert.match(commandLine, /--key-file.*--mirror=cold=/)
}

/** Evaluates the chart's own alert in Prometheus, which scrapes as the PodMonitor does. */
async function checkMonitoring(): Promise<void> {
  await admin('user create prometheus --save-password prometheus.password')
  await admin('acl create --allow-principal prometheus --operation describe --cluster')
  const secret = await kubelet.exec('stratalog-admin', 'cat', 'prometheus.password')
  const targets = BROKERS.map((name) => `${addressOf(podOf(name).host)}:9392`)
  const job = {
    job_name: 'stratalog',
    scrape_interval: '2s',
    scheme: 'https',
    tls_config: { ca_file: caFile, server_name: DOMAIN },
    basic_auth: { username: 'prometheus', password: secret },
    static_configs: [{ targets, labels: { cluster_name: 'streams/stratalog' } }],
  }
  writeFileSync(join(exported('WORK'), 'prometheus.yml'), JSON.stringify({ scrape_configs: [job] }))
  daemon(directory, 'prometheus', ['--web.listen-address=127.0.0.1:9090'])
  const query = async (expr: string): Promise<string[]> => {
    const url = `http://127.0.0.1:9090/api/v1/query?query=${encodeURIComponent(expr)}`
    const { data } = (await (await fetch(url)).json()) as {
      data: { result: { value: string[] }[] }
    }
    return data.result.flatMap(({ value }) => value.slice(1))
  }
  const alert = async (...flags: string[]): Promise<string[]> => {
    const manifests = await render('--set=monitoring.enabled=true,monitoring.secret=a', ...flags)
    const rule = parseAllDocuments(manifests).findLast(
      (one) => one.get('kind') === 'PrometheusRule',
    )
    return query(rule?.toJS().spec.groups[0].rules[0].expr)
  }
  await untilNone(
    'three scrapes',
    succeeds(async () => assert.deepEqual(await query('sum(up)'), ['3'])),
  )
  assert.deepEqual(await alert(), [])
  assert.deepEqual(await alert('--set=brokers.count=4'), ['3'])
  assert.deepEqual(await alert('--namespace=other'), ['0'])
  ok("Prometheus scrapes the brokers, and the chart's alert finds those that never started")
}

async function repairUpgrades(): Promise<void> {
  await upgrade('image=stratalog:wrong')
  await pause(8000)
  assert.deepEqual([...deleted(), ...stopped], [])
  ok('an upgrade to a wrong tag stops no broker')
  kubelet.allowsCrashes = true
  await awaitLog(/stratalog-3 is down/, () => upgrade('brokers.settings.num\\.partitions=none'))
  await untilHolds('a crash', () => kubelet.find('stratalog-3')?.isSignalled === true)
  await pause(8000)
  assert.deepEqual(stopped.splice(0), ['3'])
  await upgrade('brokers.settings.num\\.partitions=3')
  await rollout()
  kubelet.allowsCrashes = false
  assert.deepEqual(stopped.splice(0), ['2', '1'])
  ok('a bad setting stops one broker, and the next upgrade repairs it')
}

async function upgradeDuringFailure(): Promise<void> {
  await untilNone(
    'an allowed eviction',
    succeeds(() => evict('stratalog-2')),
  )
  kubelet.crash('stratalog-1')
  await untilNone(
    'a refused eviction',
    succeeds(() => assert.rejects(evict('stratalog-2'), /budget/)),
  )
  ok('a failed broker blocks evictions')
  await shell('kubectl delete pvc data-stratalog-1 --wait=false')
  await upgrade('brokers.podAnnotations.round=second')
  await rollout()
  assert.deepEqual(stopped.splice(0), ['3', '2'])
  ok('an upgrade replaces the failed broker first, and waits until it has refilled a new volume')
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
  await untilHolds('the end of broker 4', () => kubelet.find('stratalog-4') === undefined)
  assert.deepEqual(stopped.splice(0), ['4'])
  await admin('cluster remove 4')
  await assert.rejects(upgrade('brokers.count=4'), /Remove 4 from brokers.drained/)
  ok('only a drained broker can be removed')
}

async function reinstall(): Promise<void> {
  const read = async (): Promise<string[]> =>
    (await admin('consume orders --from=start --until-end')).split(/\s+/).sort()
  const before = await read()
  await uninstall()
  await createTlsSecret(
    'tls',
    `--san '*.${DOMAIN}' --san stratalog-gateway.streams.svc.cluster.local`,
  )
  await helm(
    ...CHART,
    '--values=test/lanes/helm/outside.yaml',
    `--set=brokers.tlsSecret=tls,external.host=${SERVER_HOST}`,
    '--set=external.type=NodePort,external.port=30001,external.protocol=SSL',
  )
  await rollout()
  assert.deepEqual(await read(), before)
  await checkGateway(join(directory, 'tls/ca.crt'))
  ok('a reinstall with brokers.tlsSecret finds all records')

  // These rules stand in for kube-proxy.
  await shell(`for id in 1 2 3; do
      get() { kubectl get "$1" stratalog-$id-external -o "jsonpath={$2}"; }
      host=$(get endpoints .subsets[0].addresses[0].ip)
      iptables -t nat -A OUTPUT -p tcp --dport "$(get service .spec.ports[0].nodePort)" -j DNAT \\
        --to "$host:$(get endpoints .subsets[0].ports[0].port)"
    done
    stratalog secure client billing`)
  await admin('acl create --allow-principal billing --operation all --topic ports')
  const flags = `--bootstrap ${SERVER_HOST}:30002 --tls-ca outside/ca.crt`
  await roundTrip('ports', `${flags} --tls-cert secure/clients/billing/client.pem`)
  await assert.rejects(shell(`stratalog topic list ${flags}`), /certificate/)
  ok('a client with a certificate reaches every broker through its node port')
}

await frame.run(async () => {
  await startDns()
  const [image] = await Promise.all([buildImage(), prepareCluster()])
  kubelet = new Kubelet(frame, image)
  kubelet.beforeSignal = async (name) => {
    const id = name.replace('stratalog-', '')
    stopped.push(id)
    assert.deepEqual(
      deleted().filter((one) => one !== name),
      [],
    )
    await admin(`cluster maintenance-check ${id} --bootstrap=${name}.${DOMAIN}:9092`)
  }
  void kubelet.run()
  await repairInstall()
  await uninstall()
  const released = join(exported('WORK'), 'infra/helm/stratalog')
  await helm(released, ...CHART.slice(1), `--server-side=${!isStock}`)
  await rollout('statefulset/stratalog')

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
  await upgradeWithoutController()
  await checkGateway(caFile)
  ok('the gateway serves authenticated clients over TLS')
  await checkMonitoring()
  if (isFull) {
    await repairUpgrades()
    await upgradeDuringFailure()
    await growAndShrink()
  }
  await load.progress()
  const counts = await load.finish()
  ok('librdkafka saw no error and lost no record')
  assert.notEqual(await shell('find s3 -name "*.enc"'), '')
  ok('encrypted segments reach the bucket')
  await checkOutside()
  if (isFull) await reinstall()
  await restore()
  return counts
})
