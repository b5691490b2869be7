// The set-up of the operator's lane, and the helpers that its scenes share.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { definitionOf } from '../../../infra/codegen/resources.ts'
import type { Reported } from '../../../infra/operator/status.ts'
import { STRIMZI_GROUP } from '../../../src/manage/apply/kinds.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers } from '../cluster/brokers.ts'
import { addNode, api, daemon, NAMESPACE, startControlPlane } from '../helm/control-plane.ts'
import { Kubelet } from '../helm/kubelet.ts'
import { startDns, succeeds } from '../image/container.ts'
import { build, buildah, buildImage, exported, run } from '../image/image.ts'

/** A roll under kills takes six minutes on half a core. */
const WAIT_MS_MAX = 720_000
const RELEASED = join(exported('WORK'), 'released')

export const DOMAIN = 'stratalog.streams.svc.cluster.local'
export const ACCOUNT = 'system:serviceaccount:streams:operator'
export const CLUSTER = 'stratalogs/stratalog'
export const STRIMZI = process.env['LANE_STRIMZI']
export const isFull = process.argv.includes('--full')
export const isSkipped = (name: string): boolean =>
  new RegExp(process.env['LANE_SKIP'] ?? '^$').test(name)
export const startsReleased = isFull && !isSkipped('a new operator')
export const frame = new Brokers(isFull ? 88 : 16)
export const { directory } = frame

export const shell = (script: string): Promise<string> =>
  run('sh', '-ec', `cd "$0"; PATH=$1:$PATH; ${script}`, directory, resolve('bin'))
/** Runs the command line, logged in as the super user. */
export const admin = (line: string): Promise<string> =>
  shell(`stratalog ${line} --profile stratalog-admin/profile.yaml`)
export const untilPasses = (name: string, check: () => unknown): Promise<void> =>
  untilNone(
    name,
    succeeds(async () => await check()),
    { limitMs: WAIT_MS_MAX },
  )

export const pathOf = (name: string, namespace = NAMESPACE): string =>
  `/apis/${name.startsWith('kafka') ? STRIMZI_GROUP : 'stratalog.io'}/v1/${namespace}/${name}`
export const get = (name: string): Promise<Reported> => api('GET', pathOf(name))
export const change = (name: string, spec: object): Promise<unknown> =>
  api('PATCH', pathOf(name), { spec })

export const field = (object: string, path: string): Promise<string> =>
  shell(`kubectl get ${object} -o 'jsonpath={${path}}'`)

export async function apply(...texts: string[]): Promise<void> {
  writeFileSync(join(directory, 'next.yaml'), texts.join(''))
  await shell('kubectl apply -f next.yaml')
}

/** Waits for the operator's verdict on the present spec. */
export const awaitVerdict = (name: string, pattern = /^Ready/): Promise<void> =>
  untilPasses(`${name} to be ${pattern.source}`, async () => {
    const { metadata, status } = await get(name)
    assert.equal(status?.['observedGeneration'], metadata.generation)
    assert.match(`${status?.conditions?.[0]?.reason}: ${status?.conditions?.[0]?.message}`, pattern)
  })

/** Writes a Secret to the folder of its name. */
export async function download(name: string): Promise<void> {
  const { data = {} } = await api<Reported>('GET', `${NAMESPACE}/secrets/${name}`)
  mkdirSync(join(directory, name), { recursive: true })
  for (const [key, text] of Object.entries(data))
    writeFileSync(join(directory, name, key), atob(text))
}

export const read = (path: string): string => readFileSync(join(directory, path), 'utf8')

/** Kills the operator at random moments of `work`, and returns how often. */
export async function underKills(kubelet: Kubelet, work: () => Promise<void>): Promise<number> {
  const done = work().then(() => true)
  let kills = 0
  // The pauses grow, so that the operator also makes progress on a slow machine.
  while (!(await Promise.race([done, pause((1 + Math.random() * 20 * 2 ** kills) * 1000)]))) {
    if (kubelet.find('operator')?.isReady !== true) continue
    kubelet.crash('operator')
    kills += 1
  }
  return kills
}

async function buildImages(): Promise<Kubelet> {
  const image = await buildImage()
  const kubelet = new Kubelet(frame, image)
  const publish = async (tag: string, name: string): Promise<void> => {
    const root = await buildah('mount', await buildah('from', '--pull-never', tag))
    const { config } = JSON.parse(await buildah('inspect', '--type=image', tag)).OCIv1
    kubelet.images.set(name, { ...config, root })
  }
  const helm = await buildah('from', 'scratch')
  await buildah('copy', helm, await shell('command -v helm'), '/usr/bin/helm')
  await buildah('commit', '--rm', helm, 'helm')
  const buildOperator = async (tree: string, context: string, name: string): Promise<void> => {
    await buildah(
      ...['build', '--isolation=chroot', '--pull-never', '--tag=operator'],
      ...['--build-arg=BASE=localhost/stratalog', '--build-arg=HELM=localhost/helm'],
      ...[`--file=${tree}/infra/operator/Dockerfile`, join(context, 'context')],
    )
    await publish('operator', name)
  }
  await buildOperator('.', exported('WORK'), 'operator:local')
  if (startsReleased) {
    await build(dirname(exported('LANE_OLDER')))
    await publish('stratalog', 'stratalog:released')
    await buildOperator(RELEASED, RELEASED, 'operator:released')
  }
  return kubelet
}

async function prepareKubernetes(): Promise<void> {
  const verbs = ['create', 'update', 'patch', 'delete']
  const rules = [{ level: 'Metadata', users: [ACCOUNT], verbs, omitStages: ['RequestReceived'] }]
  const policy = join(directory, 'audit.json')
  writeFileSync(policy, JSON.stringify({ apiVersion: 'audit.k8s.io/v1', kind: 'Policy', rules }))
  await startControlPlane(directory, [
    `--audit-policy-file=${policy}`,
    `--audit-log-path=${join(directory, 'writes.log')}`,
  ])
  for (const [at, zone] of ['b', 'b', 'b', 'c', 'c', 'c'].entries())
    await addNode(`spare-${at}`, `zone-${zone}`)
  await api('POST', '/apis/storage.k8s.io/v1/storageclasses', {
    metadata: {
      name: 'disk',
      annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' },
    },
    provisioner: 'kubernetes.io/no-provisioner',
    allowVolumeExpansion: true,
  })
  for (const { metadata } of (await api<{ items: Reported[] }>('GET', 'persistentvolumes')).items)
    await api('PATCH', `persistentvolumes/${metadata.name}`, { spec: { storageClassName: 'disk' } })
  mkdirSync(join(directory, 's3/bucket'), { recursive: true })
  daemon(directory, 'versitygw', [
    '-q',
    '--access=lane',
    '--secret=lane',
    'posix',
    `${directory}/s3`,
  ])
  await api('POST', `${NAMESPACE}/secrets`, {
    metadata: { name: 'bucket' },
    stringData: { AWS_ACCESS_KEY_ID: 'lane', AWS_SECRET_ACCESS_KEY: 'lane' },
  })
  for (const kind of ['KafkaTopic', 'KafkaUser'] as const) {
    if (STRIMZI === undefined) await apply(JSON.stringify(definitionOf(kind, STRIMZI_GROUP)))
    else
      await shell(
        `kubectl apply -f ${STRIMZI}/install/cluster-operator/*-${kind.toLowerCase()}.yaml`,
      )
  }
}

/** Installs the operator, or changes its values. The short form uses `kubectl apply`. */
export async function installOperator(values: string, isReleased = false): Promise<void> {
  const chart = [
    'operator',
    join(isReleased ? RELEASED : '.', 'infra/helm/operator'),
    `--set=image=operator:${isReleased ? 'released' : 'local'},strimzi=v1,${values}`,
  ]
  if (isFull) await run('helm', 'upgrade', '--install', ...chart)
  else {
    await apply(await run('helm', 'template', '--include-crds', ...chart))
    await untilPasses('the definitions', () =>
      shell('kubectl wait crd --all --for=condition=Established'),
    )
  }
}

/** Starts Kubernetes, and an operator that is limited to the lane's namespace. */
export async function startFixture(): Promise<Kubelet> {
  await startDns()
  const [kubelet] = await Promise.all([buildImages(), prepareKubernetes()])
  kubelet.restarts = (name) => name.startsWith('operator')
  void kubelet.run()
  await installOperator('replicas=1,namespaces={streams}', startsReleased)
  return kubelet
}
