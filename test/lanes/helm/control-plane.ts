// Starts Kubernetes' control plane on the lane's private network, with nodes and volumes to
// schedule on. The namespace enforces the restricted Pod Security Standard.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { untilNone } from '../../support/wait.ts'
import { addressOf, CLIENTS } from '../cluster/network.ts'
import { succeeds } from '../image/container.ts'
import { exported, run } from '../image/image.ts'

/** The address of the API server and the bucket. */
export const SERVER_HOST: string = addressOf(CLIENTS)
/** The source of the kubelet's probes, which no NetworkPolicy blocks. */
export const NODE_ADDRESS = '192.0.2.9'
/** The API path of the release's namespace. */
export const NAMESPACE = 'namespaces/streams'
/** Whether to use the older StatefulSet controller, and to apply the chart as Helm 3 does. */
export const isStock: boolean = process.argv.includes('--stock')

const SERVER = `https://${SERVER_HOST}:6443`
const TOKEN = randomUUID()
/** Most nodes share a zone, so only a constraint spreads the brokers. */
const ZONES = ['a', 'a', 'a', 'a', 'b', 'c']
const CONTROLLERS =
  'deployment,replicaset,disruption,garbagecollector,serviceaccount,endpoint,' +
  'persistentvolume-binder,pvc-protection,root-ca-cert-publisher'

/** Sends a request as an administrator. */
export const send = (
  method: string,
  path: string,
  headers: object,
  body?: string,
): Promise<Response> =>
  fetch(new URL(path, `${SERVER}/api/v1/`), {
    method,
    headers: { authorization: `Bearer ${TOKEN}`, ...headers },
    body: body ?? null,
  })

/** Calls the API as an administrator. A relative path is in the core group. Throws on failure. */
export async function api<T>(method: string, path: string, body?: object): Promise<T> {
  const type = method === 'PATCH' ? 'merge-patch+json' : 'json'
  const headers = { 'content-type': `application/${type}` }
  const response = await send(method, path, headers, body && JSON.stringify(body))
  if (!response.ok) throw new Error(await response.text())
  return (await response.json()) as T
}

/** Starts a server that ends with the lane, and logs to `directory`. */
export function daemon(directory: string, program: string, args: readonly string[]): void {
  const log = openSync(join(directory, `${program}.log`), 'a')
  spawn(program, args, { cwd: exported('WORK'), stdio: ['ignore', log, log] }).on('exit', () => {
    throw new Error(`${program} has exited`)
  })
}

/** Resolves once Helm can install. */
export async function startControlPlane(
  directory: string,
  serverFlags: readonly string[] = [],
): Promise<void> {
  await run('ip', 'address', 'add', `${NODE_ADDRESS}/24`, 'dev', 'eth0')
  const name = 'lane'
  const config = {
    clusters: [{ name, cluster: { server: SERVER, 'certificate-authority': 'api.crt' } }],
    users: [{ name, user: { token: TOKEN } }],
    contexts: [{ name, context: { cluster: name, user: name, namespace: 'streams' } }],
    'current-context': name,
  }
  writeFileSync(exported('KUBECONFIG'), JSON.stringify(config), { mode: 0o600 })
  writeFileSync(join(exported('WORK'), 'tokens'), `${TOKEN},lane,lane,system:masters\n`)
  daemon(directory, 'etcd', ['--data-dir=/run/etcd'])
  daemon(directory, 'kube-apiserver', [
    ...['--etcd-servers=http://127.0.0.1:2379', `--advertise-address=${SERVER_HOST}`],
    ...['--tls-cert-file=api.crt', '--tls-private-key-file=api.key', '--token-auth-file=tokens'],
    ...['--service-account-key-file=api.key', '--service-account-signing-key-file=api.key'],
    ...[`--service-account-issuer=${SERVER}`, '--service-cluster-ip-range=198.51.100.0/24'],
    ...['--authorization-mode=RBAC', '--disable-admission-plugins=TaintNodesByCondition'],
    ...(isStock ? [] : ['--feature-gates=MaxUnavailableStatefulSet=true']),
    ...serverFlags,
  ])
  await untilNone(
    'the API server',
    succeeds(async () => assert((await fetch(`${SERVER}/readyz`)).ok)),
  )
  const client = ['--kubeconfig=kubeconfig', '--leader-elect=false', '--secure-port=0']
  daemon(directory, 'kube-scheduler', client)
  daemon(directory, 'kube-controller-manager', [
    ...client,
    `--controllers=${CONTROLLERS}${isStock ? ',statefulset' : ''}`,
    '--root-ca-file=api.crt',
  ])
  if (!isStock) daemon(directory, 'statefulset', [])
  await api('POST', 'namespaces', {
    metadata: { name: 'streams', labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } },
  })
  for (const [index, zone] of ZONES.entries()) await addNode(`node-${index}`, `zone-${zone}`)
}

/** Adds a node, and a volume that any node can use. */
export async function addNode(name: string, zone: string): Promise<void> {
  const labels = { 'kubernetes.io/hostname': name, 'topology.kubernetes.io/zone': zone }
  const capacity = { cpu: '8', memory: '32Gi', pods: '20' }
  await api('POST', 'nodes', { metadata: { name, labels }, status: { capacity } })
  await api('POST', 'persistentvolumes', {
    metadata: { generateName: 'volume-' },
    spec: {
      capacity: { storage: '100Gi' },
      accessModes: ['ReadWriteOnce'],
      hostPath: { path: '/unused' },
    },
  })
}
