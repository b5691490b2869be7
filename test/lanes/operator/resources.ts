// The scenes for topics, users and the other resources of `apply`.
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import type { Reported } from '../../../infra/operator/status.ts'
import { GUIDE, resource, rule } from '../../cli/apply/samples.ts'
import { api } from '../helm/control-plane.ts'
import type { Kubelet } from '../helm/kubelet.ts'
import { ok } from '../image/image.ts'
import {
  ACCOUNT,
  admin,
  apply,
  awaitVerdict,
  change,
  DOMAIN,
  download,
  untilPasses,
} from './fixture.ts'
import { get, pathOf, read, shell, STRIMZI } from './fixture.ts'

const MEMORY_MIB_MAX = 150

const strimzi = (kind: 'KafkaTopic' | 'KafkaUser', name: string, spec: object): string =>
  resource(kind, name, spec, { labels: { 'strimzi.io/cluster': 'stratalog' } }).replace('beta2', '')
const write = (topic: string, login: string): Promise<string> =>
  shell(`echo x | stratalog produce ${topic} ${login}`)
const withPassword = (user: string): string =>
  `--bootstrap ${DOMAIN}:9092 --tls-ca ${user}/ca.crt ` +
  `--user ${user} --password-file ${user}/password`
const withCertificate = (user: string): string =>
  `--bootstrap ${DOMAIN}:9292 --tls-ca ${user}/ca.crt ` +
  `--tls-cert ${user}/user.crt --tls-key ${user}/user.key`
const awaitAll = (): Promise<string> =>
  shell('kubectl wait --for=condition=Ready --timeout=5m -f next.yaml')

export async function applyResources(): Promise<void> {
  const authorization = { type: 'simple', acls: [rule('Clicks_V2', 'Write')] }
  await shell('kubectl create secret generic vault --from-literal=billing=first')
  await apply(
    GUIDE.replace('env: BILLING_PASSWORD', 'secretKeyRef: { name: vault, key: billing }'),
    strimzi('KafkaTopic', 'clicks', { topicName: 'Clicks_V2', config: { 'retention.ms': '-1' } }),
    strimzi('KafkaUser', 'ann', { authentication: { type: 'scram-sha-512' }, authorization }),
    strimzi('KafkaUser', 'bob', { authentication: { type: 'tls' }, authorization }),
  )
  await awaitAll()
  await Promise.all(['ann', 'bob', 'vault'].map(download))
  for (const login of [withPassword('ann'), withCertificate('bob')]) {
    await untilPasses('the rights', () => write('Clicks_V2', login))
    await assert.rejects(write('orders', login), /AUTHORIZATION/)
  }
  await admin("apply next.yaml --check --secrets . --owner lane --take-from 'the resource *'")
  assert.match(await shell('kubectl get topics'), /orders +stratalog +6 +True/)
  ok('every kind applies, and the Secret of each user has exactly its rights')
}

export async function refuseMistakes(): Promise<void> {
  const foreign = { secretKeyRef: { name: '../../default/secrets/other', key: 'password' } }
  await apply(
    resource('User', 'foreign', { password: foreign }),
    resource('User', 'variable', { password: { env: 'POD_NAME' } }),
    resource('User', 'admin'),
    resource('User', 'stratalog-admin'),
    resource('Topic', 'twin', { topicName: 'orders' }),
    resource('Topic', 'offsets', { topicName: '__consumer_offsets' }),
    resource('Topic', 'kept'),
    resource('Topic', 'doomed', {}, { annotations: { 'stratalog.io/deletion-policy': 'Delete' } }),
  )
  await change('topics/orders', { partitions: 2 })
  await awaitVerdict('topics/orders', /^Failed: spec.partitions/)
  await awaitVerdict('users/foreign', /in this namespace/)
  await awaitVerdict('users/variable', /use secretKeyRef/)
  await awaitVerdict('users/admin', /the cluster itself/)
  await awaitVerdict('users/stratalog-admin', /not this user's/)
  await awaitVerdict('topics/twin', /already declares/)
  await awaitVerdict('topics/offsets', /is internal/)
  await awaitVerdict('topics/doomed')
  assert.equal((await get('topics/kept')).metadata.finalizers, undefined)
  await untilPasses('the event', async () =>
    assert.match(await shell('kubectl events --for topic/orders'), /Warning +Failed/),
  )
  for (const right of ['get secrets -n default', 'list secrets', 'create rolebindings'])
    await assert.rejects(shell(`kubectl auth can-i ${right} --as ${ACCOUNT}`), { stdout: 'no\n' })
  ok('a wrong resource is refused alone, and the operator has no rights in other namespaces')

  await admin('acl grant bob --operation all --topic drifted')
  await shell('kubectl delete kafkauser ann; kubectl delete --timeout=5m -f next.yaml')
  await untilPasses('the deletions', async () => {
    const all = await admin('export --only topic,user,acl')
    assert.deepEqual(all.match(/\b(ann|doomed|drifted|kept)\b/g), ['kept'])
  })
  ok('a deleted user loses its rights, drift is undone, and a topic goes only if it says so')
}

/** No watch reports a Secret, so this also proves the periodic pass. */
export async function rotatePassword(): Promise<void> {
  await shell(`kubectl patch secret vault -p '{"stringData":{"billing":"second"}}'`)
  await untilPasses('the new password', async () => {
    await download('billing')
    assert.equal(read('billing/password'), 'second')
    await shell(`stratalog topic list ${withPassword('billing')}`)
  })
  ok('a new password in a Secret reaches the cluster')
}

/** `apply` takes the files as they are. The operator needs this cluster's name in the label. */
async function applyOriginals(): Promise<void> {
  for (const file of (
    await shell(`grep -rlE '^kind: Kafka(User|Topic)$' ${STRIMZI}/examples`)
  ).split('\n')) {
    const names = await shell(`sed -n 's/.*strimzi.io.cluster: //p' ${file} | sort -u`)
    await admin('topic delete my-topic').catch(() => null)
    for (const name of names.split('\n')) await admin(`apply ${file} --cluster ${name}`)
  }
  for (const file of ['topic.yaml', 'user.yaml']) {
    await apply(
      await shell(`sed s/my-cluster/stratalog/ ${STRIMZI}/examples/security/tls-auth/${file}`),
    )
    await awaitAll()
  }
}

/** The user has the shape of Strimzi's example: it reads a topic in one group, and writes to it. */
export async function applyExamples(): Promise<void> {
  const acls = [
    ['topic', 'my-topic', 'Describe', 'Read'],
    ['group', 'my-group', 'Read'],
    ['topic', 'my-topic', 'Create', 'Describe', 'Write'],
  ].map(([type, name, ...operations]) => {
    return { resource: { type, name, patternType: 'literal' }, operations, host: '*' }
  })
  const user = { authentication: { type: 'tls' }, authorization: { type: 'simple', acls } }
  if (STRIMZI !== undefined) await applyOriginals()
  else await apply(strimzi('KafkaTopic', 'my-topic', {}), strimzi('KafkaUser', 'my-user', user))
  await awaitAll()
  await download('my-user')
  const login = withCertificate('my-user')
  const asUser = (line: string) => shell(`stratalog ${line} ${login}`)
  const consume = 'consume --from start --until-end'
  await untilPasses('the rights', () => write('my-topic', login))
  assert.match(await asUser(`${consume} my-topic --group my-group`), /x/)
  await assert.rejects(write('orders', login), /AUTHORIZATION/)
  for (const line of [
    `${consume} orders`,
    `${consume} my-topic --group other`,
    'topic create other',
    'topic delete my-topic',
    'acl list',
  ])
    await assert.rejects(asUser(line), /AUTHORIZATION/, line)
  ok("Strimzi's example user may use only its topic and its group")
}

export async function createTopics(count: number): Promise<void> {
  const startMs = performance.now()
  const names = Array.from({ length: count }, (_, at) => `bulk-${at}`).values()
  const create = async (): Promise<void> => {
    const head = { apiVersion: 'stratalog.io/v1', kind: 'Topic' }
    for (const name of names) await api('POST', pathOf('topics'), { ...head, metadata: { name } })
  }
  await Promise.all(Array.from({ length: 16 }, create))
  await untilPasses('all topics', async () => {
    await pause(3000)
    const { items } = await api<{ items: Reported[] }>('GET', pathOf('topics'))
    const bulk = items.filter(({ metadata }) => metadata.name.startsWith('bulk'))
    assert(bulk.every(({ status }) => status?.conditions?.[0]?.status === 'True'))
  })
  ok(`${count} resources are ready after ${Math.round((performance.now() - startMs) / 1000)} s`)
}

/** A busy machine can make a broker lag, which is news. One quiet period is therefore enough. */
export async function checkIdle(kubelet: Kubelet, seconds: number): Promise<void> {
  const writes = async (): Promise<unknown[]> => [
    read('writes.log').length,
    await admin('consume __stratalog_apply --from start --until-end'),
  ]
  await untilPasses('a period without writes', async () => {
    const before = await writes()
    // This wakes the pass over the resources.
    await shell(`kubectl label topic orders --overwrite poked=${Date.now()}`)
    await pause(seconds * 1000)
    assert.deepEqual(await writes(), before)
  })
  // The periodic pass would hide a watch that never works.
  const log = read(`${kubelet.find('operator')?.pod.metadata.name}.log`)
  assert.doesNotMatch(log, /watch of .*(InternalError|Too large|Forbidden)/)
  const status = await kubelet.exec('operator', 'cat', '/proc/1/status')
  const mebibytes = Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024)
  assert(mebibytes <= MEMORY_MIB_MAX, `The operator takes ${mebibytes} MiB`)
  ok(`the idle operator writes nothing for ${seconds} s, and takes ${mebibytes} MiB`)
}
