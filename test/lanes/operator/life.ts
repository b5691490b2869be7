// Takes the cluster of docs/deploy/operator.md through its life, under load.
// `cluster maintenance-check` judges every stop independently of the operator.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import type { KubeObject } from '../../../infra/operator/kube.ts'
import { must } from '../../../src/base/assert.ts'
import { resource } from '../../cli/apply/samples.ts'
import { Load, QUICK_RETRIES } from '../cluster/load.ts'
import { api, NAMESPACE, SERVER_HOST } from '../helm/control-plane.ts'
import type { Kubelet } from '../helm/kubelet.ts'
import { ok, run } from '../image/image.ts'
import * as resources from './resources.ts'
import {
  admin,
  apply,
  awaitVerdict,
  change,
  CLUSTER,
  directory,
  DOMAIN,
  download,
} from './fixture.ts'
import { untilPasses, frame, get, installOperator, isFull, pathOf, read, shell } from './fixture.ts'
import { field, isSkipped, startsReleased, startFixture, STRIMZI, underKills } from './fixture.ts'

const [, example = ''] =
  /```yaml cluster\n([^`]+)/.exec(readFileSync('docs/deploy/operator.md', 'utf8')) ?? []
const envFrom = [{ secretRef: { name: 'bucket' } }]
const VALUES = {
  image: 'stratalog:local',
  store: `s3://bucket?endpoint=http://${SERVER_HOST}:7070&region=us-east-1&pathStyle=true`,
  ...(isFull && { podSecurityContext: { runAsUser: 4711, runAsGroup: 4712, fsGroup: 4712 } }),
  brokers: {
    envFrom,
    settings: {
      'cache.bytes': 67108864,
      'tier.snapshot.interval.ms': 10_000,
      'broker.session.timeout.ms': 10_000,
      'offsets.topic.num.partitions': 3,
    },
  },
}
const stopped: string[] = []
let kubelet: Kubelet
let isEnding = false

const declare = (spec: object): Promise<void> =>
  apply(stringify({ ...parse(example), spec: { ...VALUES, ...spec } }))
const podOf = (id: number) => must(kubelet.find(`stratalog-${id}`), 'The pod exists').pod
const claims = async (): Promise<string> =>
  (await field('pvc', '.items[*].metadata.name')).replaceAll(/\D/g, '')
const level = async (): Promise<unknown> => (await get(CLUSTER)).status?.['featureLevel']

async function holdersOf(topic: string): Promise<number[]> {
  const { partitions } = JSON.parse(await admin(`topic describe ${topic} --json`)) as {
    partitions: { replicas: number[] }[]
  }
  return partitions.flatMap(({ replicas }) => replicas)
}

/** A rebalance evens out brokers, and may leave one without a part of a given topic. */
async function holders(): Promise<string> {
  const ids: number[] = []
  for (const { name } of JSON.parse(await admin('topic list --json')) as { name: string }[])
    ids.push(...(await holdersOf(name)))
  return [...new Set(ids)].sort().join('')
}

/** Waits until exactly these brokers have stopped, each once, and the cluster is ready. */
async function settle(ids: string): Promise<void> {
  await untilPasses(`the stop of ${ids}`, () => assert(stopped.length >= ids.length))
  await untilPasses('all pods', () => {
    const brokers = [...kubelet.pods.values()].filter(({ pod }) => /g-\d$/.test(pod.metadata.name))
    assert(
      brokers.length >= 3 &&
        brokers.every((one) => one.isReady && !one.pod.metadata.deletionTimestamp),
    )
  })
  await awaitVerdict(CLUSTER)
  assert.equal(stopped.splice(0).sort().join(''), ids)
}

async function scene(name: string, work: () => Promise<void>): Promise<void> {
  if (isSkipped(name)) return
  frame.note(name)
  ok(`${name}; ${await underKills(kubelet, work)} kills`)
}

async function startLoad(topic: string): Promise<Load> {
  const load = new Load(frame, {
    partitions: [0, 1, 2, 3, 4, 5].map((index) => `${topic}-${index}`),
    rate: 5,
    onlyProduces: true,
    settings: {
      ...QUICK_RETRIES,
      'bootstrap.servers': `${DOMAIN}:9092`,
      'socket.connection.setup.timeout.ms': 10_000,
      'security.protocol': 'SASL_SSL',
      'ssl.ca.location': join(directory, 'stratalog-admin/ca.crt'),
      'sasl.mechanism': 'SCRAM-SHA-256',
      'sasl.username': 'admin',
      'sasl.password': read('stratalog-admin/password').trim(),
    },
  })
  await load.start()
  return load
}

const servedSerial = (id: number): Promise<string> =>
  shell(
    `openssl s_client -connect stratalog-${id}.${DOMAIN}:9392 </dev/null |
      openssl x509 -noout -serial`,
  )

async function renew(): Promise<void> {
  const before = await servedSerial(1)
  await shell(`kubectl annotate ${CLUSTER} stratalog.io/renew=1`)
  await settle('123')
  for (const id of [1, 2, 3])
    await untilPasses('the certificate', async () =>
      assert.notEqual(await servedSerial(id), before),
    )
}

/** The spec drops a field while it is paused, so only the new operator can remove it. */
async function upgradeOperator(): Promise<void> {
  await shell(`kubectl annotate ${CLUSTER} stratalog.io/paused=true`)
  await change(CLUSTER, { brokers: { podLabels: null } })
  await awaitVerdict(CLUSTER, /^Paused/)
  assert.match(await field('pvc', '..ownerReferences'), /Stratalog/)
  await run('kubectl', 'apply', '-f', 'infra/helm/operator/crds')
  await installOperator('replicas=1,namespaces={streams}')
  await untilPasses('the new operator', async () =>
    assert.equal(await field('pvc', '..ownerReferences'), ''),
  )
  await shell(`kubectl annotate ${CLUSTER} stratalog.io/paused-`)
  await settle('123')
  assert.equal(await field('pods', '..labels.dropped'), '')
  await shell(`openssl s_client -connect ${DOMAIN}:9092 -CAfile stratalog-admin/ca.crt \\
    -verify_hostname stratalog.streams -verify_return_error </dev/null`)
}

async function upgrade(): Promise<void> {
  await admin('topic create single --replicas 1')
  await change(CLUSTER, { image: VALUES.image })
  await awaitVerdict(CLUSTER, /^Waiting.*single-0: no complete copy/)
  assert.equal(await field('pdb stratalog', '.spec.maxUnavailable'), '0')
  assert.deepEqual(stopped, [])
  await apply(resource('Topic', 'single', { replicas: 3 }))
  await settle('123')
  assert.equal(await level(), 4)
  await change(CLUSTER, { featureLevel: 5 })
  await settle('')
  assert.equal(await level(), 5)
}

async function grow(): Promise<void> {
  await change(CLUSTER, { brokers: { count: 5 } })
  await settle('')
  assert.equal(await holders(), '12345')
}

async function shrink(): Promise<void> {
  await change(CLUSTER, { brokers: { count: 3 } })
  await settle('45')
  assert.deepEqual([await holders(), await claims()], ['123', '123'])
  await assert.rejects(admin('cluster maintenance-check 4'), /not registered/)
}

async function drainNodes(): Promise<void> {
  const nodes = [1, 2].map((id) => podOf(id).spec.nodeName)
  const flags =
    '--delete-emptydir-data --timeout=12m --pod-selector=app.kubernetes.io/name=stratalog'
  await Promise.all(nodes.map((node) => shell(`kubectl drain ${node} ${flags}`)))
  await settle('12')
  assert([1, 2].every((id) => !nodes.includes(podOf(id).spec.nodeName)))
  await shell(`kubectl uncordon ${nodes.join(' ')}`)
}

async function loseNode(): Promise<void> {
  const volume = (): Promise<string> => field('pvc data-stratalog-2', '.spec.volumeName')
  const [before, node] = [await volume(), podOf(2).spec.nodeName]
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: [node] }]
  const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } }
  await api('PATCH', `persistentvolumes/${before}`, { spec: { nodeAffinity } })
  kubelet.crash('stratalog-2')
  await shell(`kubectl delete node ${node}; kubectl delete pod stratalog-2 --wait=false`)
  await awaitVerdict(CLUSTER, /^Waiting.*broker 2 .*nodes are available/)
  assert.equal(await volume(), before)
  // Skips the minutes in which the node may come back.
  const [condition] = JSON.parse(await field('pod stratalog-2', '.status.conditions'))
  const conditions = [{ ...condition, lastTransitionTime: '2020-01-01T00:00:00Z' }]
  await api('PATCH', `${NAMESPACE}/pods/stratalog-2/status`, { status: { conditions } })
  await settle('')
  assert.notEqual(await volume(), before)
}

async function deleteClaim(): Promise<void> {
  await change(CLUSTER, { allowDowntime: true })
  await admin('topic create lone --partitions 1 --replicas 1')
  await shell('echo kept | stratalog produce lone --profile stratalog-admin/profile.yaml')
  const [id] = await holdersOf('lone')
  await shell(`kubectl delete pvc data-stratalog-${id} --wait=false`)
  await awaitVerdict(CLUSTER, /^Waiting.*only complete copy of lone-0/)
  assert.equal(await field('pdb stratalog', '.spec.maxUnavailable'), '0')
  await change(CLUSTER, { allowDowntime: false })
  await apply(resource('Topic', 'lone', { replicas: 3 }))
  await settle(`${id}`)
  assert.match(await admin('consume lone --from=start --until-end'), /kept/)
}

async function growVolumes(): Promise<void> {
  await change(CLUSTER, { brokers: { storage: { size: '1Ti' } } })
  await awaitVerdict(CLUSTER, /is growing/)
  assert.equal(await field('pvc', '..requests.storage'), '1Ti 1Ti 1Ti')
  // Stands in for the storage driver. It grows the file system of broker 2 only at a mount.
  const report = (id: number, status: object) =>
    api('PATCH', `${NAMESPACE}/persistentvolumeclaims/data-stratalog-${id}/status`, { status })
  const pending = { type: 'FileSystemResizePending', status: 'True' }
  await report(2, { conditions: [{ ...pending, lastTransitionTime: new Date() }] })
  await untilPasses('the restart', () => assert.deepEqual(stopped, ['2']))
  await awaitVerdict(CLUSTER, /is growing/)
  for (const id of [1, 2, 3]) await report(id, { capacity: { storage: '1Ti' }, conditions: null })
  await settle('2')
  for (const volume of (await field('pvc', '..volumeName')).split(' '))
    await api('PATCH', `persistentvolumes/${volume}`, { spec: { capacity: { storage: '1Ti' } } })
}

async function repairMistakes(): Promise<void> {
  await change(CLUSTER, { store: 's3://other' })
  await awaitVerdict(CLUSTER, /spec.store cannot change/)
  await change(CLUSTER, { store: VALUES.store, image: 'stratalog' })
  await awaitVerdict(CLUSTER, /^Failed: Set image/)
  await change(CLUSTER, { image: 'stratalog:wrong' })
  await awaitVerdict(CLUSTER, /broker 3 is down/)
  await change(CLUSTER, { image: VALUES.image })
  await settle('3')
  await shell('kubectl delete secret stratalog-admin; kubectl delete pdb stratalog')
  await awaitVerdict(CLUSTER, /stratalog-admin is missing/)
  await shell('kubectl create secret generic stratalog-admin --from-file=stratalog-admin')
  await settle('')
  await shell('kubectl get pdb stratalog')
}

/** The Secret has the form that cert-manager gives it. */
async function useOwnCertificate(): Promise<void> {
  await change(CLUSTER, {
    brokers: { tlsSecret: 'issued' },
    gateway: { enabled: true, count: 1, envFrom },
    networkPolicy: { enabled: true, clients: [{ ipBlock: { cidr: `${SERVER_HOST}/32` } }] },
  })
  await awaitVerdict(CLUSTER, /issued is missing/)
  await download('stratalog-authority')
  await shell(`mkdir issued; cp stratalog-admin/ca.crt issued
    openssl req -newkey rsa:2048 -nodes -subj /CN=issued -set_serial 7 -days 9 \\
      -CA issued/ca.crt -CAkey stratalog-authority/broker-ca.key \\
      -addext basicConstraints=CA:FALSE \\
      -addext 'subjectAltName=DNS:${DOMAIN},DNS:*.${DOMAIN}' \\
      -keyout issued/tls.key -out issued/tls.crt
    kubectl create secret generic issued --from-file=issued`)
  await settle('123')
  assert.equal(await servedSerial(3), 'serial=07')
  await shell('kubectl rollout status deploy/stratalog-gateway --timeout=5m')
}

async function handOver(): Promise<void> {
  await installOperator('replicas=2')
  await shell('kubectl rollout status deploy/operator --timeout=5m')
  await apply(resource('Topic', 'before'))
  await awaitVerdict('topics/before')
  await shell(`kubectl delete pod ${await field('lease operator', '.spec.holderIdentity')}`)
  await apply(resource('Topic', 'after'))
  await awaitVerdict('topics/after')
  const names = [...kubelet.pods.values()].map(({ pod }) => pod.metadata.name)
  const leaders = names.filter(
    (name) => name.startsWith('operator') && read(`${name}.log`).includes(' leads'),
  )
  assert.equal(leaders.length, 1)
  const labels = { 'stratalog.io/cluster': 'stratalog' }
  await apply(resource('Topic', 'intruder', {}, { namespace: 'default', labels }))
  await untilPasses('the refusal', async () => {
    const object = await api('GET', pathOf('topics/intruder', 'namespaces/default'))
    assert.match(JSON.stringify(object), /a Stratalog in this namespace/)
  })
  assert.doesNotMatch(await admin('topic list'), /intruder/)
  ok('one of two operators for all namespaces leads, and no resource reaches across namespaces')
}

async function deleteCluster(): Promise<void> {
  isEnding = true
  await shell(`kubectl delete ${CLUSTER} --cascade=foreground --timeout=5m`)
  await untilPasses('the end of all pods', () => assert(kubelet.find('stratalog') === undefined))
  isEnding = false
}

const records = async (): Promise<string[]> =>
  (await admin('consume orders --from=start --until-end')).split(/\s+/).sort()

/** The objects come back in the worst order, with new uids and their old owners. */
async function restoreBackup(): Promise<void> {
  const before = await records()
  const secrets = ['admin', 'broker', 'authority'].map((name) => `secret/stratalog-${name}`)
  const volumes = (await field('pvc', '..volumeName')).split(' ')
  const rest = [...secrets, ...[1, 2, 3].map((id) => `pvc/data-stratalog-${id}`)].join(' ')
  const backup: KubeObject[] = JSON.parse(await field(`${CLUSTER} ${rest}`, '.items'))
  await change(CLUSTER, { deletionPolicy: 'Retain' })
  await deleteCluster()
  assert.equal(await claims(), '123')
  await shell(`kubectl delete ${rest}`)
  const waits = [
    /admin is missing/,
    /broker is missing/,
    /claims \S+1/,
    /claims \S+1/,
    /claims \S+2/,
    /claims \S+3/,
    /restore the volume/,
  ]
  for (const [at, object] of backup.entries()) {
    const metadata = { ...object.metadata, uid: undefined, resourceVersion: undefined }
    await apply(JSON.stringify({ ...object, metadata }))
    await awaitVerdict(CLUSTER, waits[at])
  }
  for (const volume of volumes)
    await api('PATCH', `persistentvolumes/${volume}`, { spec: { claimRef: null } })
  await settle('')
  assert.deepEqual(await records(), before)
}

async function adopt(): Promise<void> {
  const before = await records()
  await change(CLUSTER, { deletionPolicy: 'Retain' })
  await deleteCluster()
  const values = { ...VALUES, secret: 'stratalog-broker', admin: { secret: 'stratalog-admin' } }
  const file = join(directory, 'values.yaml')
  writeFileSync(file, stringify(values))
  await run('helm', 'install', 'stratalog', 'infra/helm/stratalog', '--wait', `--values=${file}`)
  assert.deepEqual(await records(), before)
  ok('the records outlive the resource, and a Helm release continues with them')

  await admin('topic create adopted --partitions 6')
  const load = await startLoad('adopted')
  await declare(values)
  await settle('')
  await assert.rejects(shell('kubectl get deploy stratalog-rollout'), /NotFound/)
  ok('the operator adopts the release without a restart')
  await shell('kubectl annotate pvc data-stratalog-1 stratalog.io/replace=true')
  await settle('1')
  await load.progress()
  await load.finish()
  await change(CLUSTER, { deletionPolicy: 'Delete' })
  await settle('')
  await deleteCluster()
  await untilPasses('the end of the claims', async () => assert.equal(await claims(), ''))
  ok('it replaces a volume on request, and deletes all only if the resource says so')
}

async function fillBucket(): Promise<void> {
  const tiered = '--config=remote.storage.enable=true --config=tier.upload.max.lag.ms=1000'
  await admin(`topic create archived --partitions 1 ${tiered}`)
  await shell('echo kept | stratalog produce archived --profile stratalog-admin/profile.yaml')
}

async function restoreBucket(): Promise<void> {
  await declare({})
  await awaitVerdict(CLUSTER, /lacks the claims.*spec.restore/)
  await change(CLUSTER, { restore: 1 })
  await settle('')
  assert.equal(await admin('consume archived --from=start --until-end'), 'kept')
  assert.equal((await holdersOf('archived')).length, 3)
}

await frame.run(async () => {
  kubelet = await startFixture()
  kubelet.beforeSignal = async (name) => {
    if (isEnding) return
    const id = name.replace('stratalog-', '')
    for (const other of [1, 2, 3].filter((one) => one !== Number(id)))
      assert.equal(podOf(other).metadata.deletionTimestamp, undefined)
    // On a busy machine, a running broker can miss the three seconds that the check gives it.
    const check = () => admin(`cluster maintenance-check ${id} --bootstrap=${name}.${DOMAIN}:9092`)
    await check().catch(check).catch(check).catch(check)
    stopped.push(id)
  }
  await scene('the resource gives a secure cluster in three zones', async () => {
    const brokers = { ...VALUES.brokers, podLabels: { dropped: 'soon' } }
    const released = { image: 'stratalog:released', deletionPolicy: 'Delete', brokers }
    const present = { platformUser: true, deletionPolicy: 'Delete' }
    await declare(startsReleased ? released : present)
    await settle('')
    await download('stratalog-admin')
    await untilPasses('a healthy cluster', async () =>
      assert.equal(new Set((await admin('cluster status')).match(/zone-\w/g)).size, 3),
    )
  })
  await apply(resource('Topic', 'orders', { partitions: 6 }))
  await awaitVerdict('topics/orders')
  if (isFull) await fillBucket()
  const load = await startLoad('orders')
  if (startsReleased)
    await scene('a new operator takes over, and adds the short names', upgradeOperator)
  if (!isSkipped('users')) {
    await resources.applyResources()
    await resources.refuseMistakes()
  }
  if (!isFull) await scene('a new certificate restarts each broker once', renew)
  if (isFull) {
    await scene('growth to five moves data, and restarts no broker', grow)
    await scene('shrinking to three drains, and leaves nothing behind', shrink)
    if (startsReleased)
      await scene(
        'an upgrade waits for the check, and keeps the feature level until asked',
        upgrade,
      )
    await scene('two node drains take turns', drainNodes)
    await scene('a broker whose node and disk are gone is replaced', loseNode)
    await scene('a claim that is deleted by hand stays while it has the only copy', deleteClaim)
    await scene('volumes grow', growVolumes)
    await scene('a wrong spec stops at most one broker, and is repaired', repairMistakes)
    await scene("another issuer's certificate, gateways and a policy", useOwnCertificate)
  }
  await load.progress()
  const counts = await load.finish()
  ok('librdkafka saw no error and lost no record')
  if (isFull && !isSkipped('users')) await resources.rotatePassword()
  if (!isSkipped('idle')) await resources.checkIdle(kubelet, isFull ? 70 : 12)
  if (isFull) await handOver()
  if (isFull || STRIMZI) await resources.applyExamples()
  const at = process.argv.indexOf('--topics')
  if (at > 0) {
    await resources.createTopics(Number(process.argv[at + 1]))
    await resources.checkIdle(kubelet, 70)
  }
  if (isFull) await scene('a backup comes back in the worst order', restoreBackup)
  if (isFull) await adopt()
  if (isFull) await scene('spec.restore brings the cluster back from its bucket', restoreBucket)
  return counts
})
