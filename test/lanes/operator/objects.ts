// Runs the operator's writes against a real API server and its controllers, with other writers at
// work. No pod runs, so it takes seconds.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { definitionOf } from '../../../infra/codegen/resources.ts'
import { listObjects } from '../../../infra/operator/cluster/objects.ts'
import { clusterPass } from '../../../infra/operator/cluster/reconcile.ts'
import { STRATALOG, type Stratalog } from '../../../infra/operator/cluster/spec.ts'
import {
  ApiError,
  isOwnedBy,
  jsonOf,
  Kube,
  MANAGER,
  type Settings,
} from '../../../infra/operator/kube.ts'
import { must } from '../../../src/base/assert.ts'
import { untilNone } from '../../support/wait.ts'
import { send, startControlPlane } from '../helm/control-plane.ts'
import { succeeds } from '../image/container.ts'
import { ok, run } from '../image/image.ts'
import { apply, change, CLUSTER, directory, field, frame, get, shell } from './fixture.ts'

/** Texts that one YAML schema or another takes for something else. */
const TEXTS = [
  ...'e123456 1e23456 1e3 . .5 1. 1.10 -0 007 0440 0888 0o7 0x1F 0b1 0x_ _ 1_000 1:30'.split(' '),
  ...'y No off true null ~ .inf .NaN << = 2027-01-01 2027-13-45 9223372036854775807'.split(' '),
  ...['*a', '!b', '{{ c }}', 'a: b', 'a #b', ' a ', 'a\nb', 'a\n\n', '\ta', "'", 'é😀', '---\n'],
]
const VALUES = {
  image: 'stratalog:1',
  store: 's3://bucket',
  external: { enabled: true, host: 'k{id}.example.com', sourceRanges: ['203.0.113.0/24'] },
}
const SERVICE = 'service/stratalog-1-external'
const SET = 'statefulset/stratalog'

let writes = 0

async function request(method: string, path: string, body?: object): Promise<unknown> {
  if (method !== 'GET' && !/status$|events$/.test(path)) writes += 1
  const type = { APPLY: 'apply-patch+yaml', PATCH: 'merge-patch+json' }[method]
  const query = method === 'APPLY' ? `?fieldManager=${MANAGER}&force=true` : ''
  const headers = { 'content-type': `application/${type ?? 'json'}`, 'user-agent': 'stratalog' }
  const response = await send(type ? 'PATCH' : method, path + query, headers, body && jsonOf(body))
  if (!response.ok) throw new ApiError(response.status, await response.text())
  return response.json()
}

const kube = new Kube({ request, watch: () => Promise.resolve() }, 'streams')
const settings = { clusterDomain: 'test', namespace: 'ops', chart: 'infra/helm/stratalog' }
const context = { kube, settings: settings as Settings, demandLead: () => null }
const pass = clusterPass(context, 'stratalog')
const verdict = async (): Promise<string> =>
  (await get(CLUSTER)).status?.conditions?.[0]?.message ?? ''
const declare = (spec: object) => kube.save({ ...STRATALOG, metadata: { name: 'stratalog' }, spec })
const patch = (object: string, spec: object): Promise<string> =>
  run('kubectl', 'patch', object, '--type=merge', '-p', JSON.stringify({ spec }))
const passUntil = (name: string, check: () => unknown): Promise<void> =>
  untilNone(
    name,
    succeeds(async () => void (await pass(), await check())),
  )

/** Runs passes until one writes nothing, and waits only for the pods. */
const rest = (): Promise<void> =>
  passUntil('a pass without writes', async () => {
    const count = writes
    writes = 0
    assert.match(await verdict(), /^Waiting: broker/)
    assert.equal(count, 0)
  })

async function keepText(): Promise<void> {
  const env = TEXTS.map((value, at) => ({ name: `V${at}`, value }))
  const map = Object.fromEntries(env.map(({ name, value }) => [name, value]))
  const twin = { name: 'STRATALOG_LISTENERS', value: '$(STRATALOG_LISTENERS),X://:1' }
  const pod = { name: 'POD_NAME', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }
  const brokers = { env: [twin, pod, ...env], podAnnotations: map, serviceAccountAnnotations: map }
  await declare({ ...VALUES, brokers: { ...brokers, settings: map } })
  await rest()
  const { metadata, spec } = JSON.parse(await field(SET, '.spec.template'))
  const [container] = spec.containers as [{ env: typeof env; args: string[] }]
  assert.deepEqual(container.env.slice(-env.length), env)
  assert.match(
    container.env.find(({ name }) => name === twin.name)?.value ?? '',
    /^SASL_SSL.*9292,X:/,
  )
  const names = container.env.map(({ name }) => name)
  assert(names.indexOf('POD_NAME') < names.indexOf(twin.name), 'It must precede its uses')
  assert.partialDeepStrictEqual(metadata.annotations, map)
  assert.deepEqual(JSON.parse(await field('sa/stratalog', '.metadata.annotations')), map)
  for (const { name, value } of env) assert(container.args.includes(`--set=${name}=${value}`))
  assert.equal(spec.volumes[0].secret.defaultMode, 0o440)
  await change(CLUSTER, { brokers: { settings: { 'log.retention.ms': 2 ** 62 } } })
  await passUntil('the refusal', async () => assert.match(await verdict(), /ion.ms in quotes/))
  await change(CLUSTER, { brokers: null })
  await rest()
  assert.doesNotMatch(await shell(`kubectl get ${SET} sa/stratalog -o yaml`), /e123456/)
  ok('text stays text, a rounded number is refused, and dropped fields go')
}

async function shareFields(): Promise<void> {
  await patch(SERVICE, { externalIPs: ['203.0.113.7'] })
  await pass()
  assert.equal(writes, 0)
  await shell(`kubectl rollout restart ${SET}`)
  const specs = () => field(`${SERVICE} ${SET} service/stratalog pdb/stratalog`, '.items[*].spec')
  const before = await specs()
  await patch(SERVICE, { loadBalancerSourceRanges: null })
  await patch('pdb/stratalog', { maxUnavailable: null, minAvailable: 1 })
  await patch('service/stratalog', { ports: [{ name: 'sasl', port: 1 }] })
  await shell(`kubectl set image ${SET} broker=other:1; kubectl scale ${SET} --replicas=2`)
  await rest()
  assert.equal(await specs(), before)
  ok("other writers' fields stay, and hand edits of the operator's are repaired")

  await change(CLUSTER, { image: 'stratalog:2', monitoring: { enabled: true, secret: 'none' } })
  await passUntil('a new pod', async () => {
    await patch(SERVICE, { publishNotReadyAddresses: false })
    assert.equal(await field('pod/stratalog-1', '.spec.containers[0].image'), 'stratalog:2')
  })
  await change(CLUSTER, { monitoring: null })
  ok('an object that is refused or contested holds up no restart')
}

async function growTemplate(): Promise<void> {
  await shell(`kubectl annotate ${CLUSTER} stratalog.io/renew=1`)
  await rest()
  const pods = () => field('pods stratalog-1 stratalog-2 stratalog-3', '.items[*].metadata.uid')
  await passUntil('all pods', pods)
  const before = await pods()
  await change(CLUSTER, { brokers: { count: 4, storage: { size: '1Ti' } } })
  const size = () => field('pvc/data-stratalog-4', '..requests.storage')
  await passUntil('the new claim', size)
  await rest()
  assert.deepEqual([await size(), await pods()], ['1Ti', before])
  ok('a new broker gets the grown size, and no pod restarts for it')
}

async function inherit(how: string): Promise<void> {
  const cluster = must(await kube.get<Stratalog>(STRATALOG, 'stratalog'), 'The cluster exists')
  await shell(`kubectl delete ${CLUSTER} --cascade=foreground`)
  // Its objects do not block that deletion, so they can go later.
  await untilNone('its objects', async () =>
    [...(await listObjects(context, cluster)).values()].filter((one) => isOwnedBy(one, cluster)),
  )
  await shell('kubectl delete secret --selector owner=helm; kubectl delete pvc --all')
  const values = { ...VALUES, secret: 'stratalog-broker', admin: { secret: 'stratalog-admin' } }
  const dropped = { dropped: 'soon' }
  const brokers = {
    podLabels: dropped,
    serviceAccountAnnotations: dropped,
    env: [{ name: 'dropped' }],
  }
  const file = join(directory, 'values.json')
  writeFileSync(file, JSON.stringify({ ...values, brokers }))
  await run('helm', 'install', 'stratalog', settings.chart, `--values=${file}`, how)
  await patch(SERVICE, { externalIPs: ['203.0.113.7'] })
  await declare(values)
  await rest()
  assert.doesNotMatch(await shell(`kubectl get ${SET} sa/stratalog -o yaml`), /dropped/)
  assert.equal(await field(SERVICE, '.spec.externalIPs[0]'), '203.0.113.7')
  ok(`a field that Helm wrote with ${how} goes when the spec drops it`)
}

await frame.run(async () => {
  await startControlPlane(directory)
  // A pod without a node is deleted at once.
  await shell('kubectl delete nodes,pv --all --wait=false')
  await apply(JSON.stringify(definitionOf('Stratalog')))
  await untilNone(
    'the definition',
    succeeds(() => kube.list(STRATALOG)),
  )
  await keepText()
  await growTemplate()
  await shareFields()
  for (const how of ['--server-side=true', '--server-side=false']) await inherit(how)
  return {}
})
