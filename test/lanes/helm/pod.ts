// Resolves the variables and volumes of a pod as the kubelet does, for the fields that the chart
// uses. A missing Secret, key or field throws.
import { chmodSync, chownSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { must } from '../../../src/base/assert.ts'
import { api, NAMESPACE, SERVER_HOST } from './control-plane.ts'

type Strings = Record<string, string>

interface Files {
  readonly name?: string
  readonly secretName?: string
  readonly optional?: boolean
  readonly defaultMode?: number
  readonly items?: { key: string; path: string }[]
}

interface Source {
  readonly secret?: Files
  readonly configMap?: Files
  readonly serviceAccountToken?: { path: string }
}

interface Volume extends Source {
  readonly name: string
  readonly projected?: { sources: Source[]; defaultMode: number }
  readonly persistentVolumeClaim?: { claimName: string }
}

/** An HTTP probe. */
export interface Probe {
  readonly httpGet: { scheme: string; port: string; path: string }
}

/** A container of a pod. */
export interface PodContainer {
  readonly name: string
  readonly image: string
  readonly command: string[]
  readonly args?: string[]
  readonly securityContext: { readOnlyRootFilesystem: boolean }
  readonly workingDir?: string
  readonly env?: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
  readonly envFrom?: { secretRef: Files }[]
  readonly ports?: { name: string; containerPort: number }[]
  readonly volumeMounts: { name: string; mountPath: string; readOnly?: true }[]
  readonly startupProbe?: Probe
  readonly livenessProbe?: Probe
  readonly readinessProbe?: Probe
  readonly lifecycle?: { preStop: { exec?: { command: string[] } } }
}

/** A pod as the API server returns it. */
export interface Pod {
  readonly metadata: { name: string; uid: string; labels: Strings; deletionTimestamp?: string }
  readonly spec: {
    readonly nodeName?: string
    readonly serviceAccountName: string
    readonly terminationGracePeriodSeconds: number
    readonly securityContext: { runAsUser?: number; runAsGroup?: number; fsGroup?: number }
    readonly initContainers?: PodContainer[]
    readonly containers: [PodContainer]
    readonly volumes: Volume[]
  }
}

/** The id of a pod that names none. Like OpenShift's, it is unknown to the image. */
export const ASSIGNED_ID = 54321

/** Replaces each `$(NAME)` that is defined. */
export const expand = (text: string, env: Strings): string =>
  text.replaceAll(/\$\((\w+)\)/g, (whole, name: string) => env[name] ?? whole)

async function filesOf(pod: Pod, source: Source): Promise<(readonly [string, string])[]> {
  const { secret, configMap, serviceAccountToken } = source
  if (serviceAccountToken) {
    const path = `${NAMESPACE}/serviceaccounts/${pod.spec.serviceAccountName}/token`
    const { status } = await api<{ status: { token: string } }>('POST', path, {})
    return [[serviceAccountToken.path, status.token]]
  }
  const files = secret ?? configMap
  if (files === undefined) return []
  const object = `${secret ? 'secrets' : 'configmaps'}/${files.secretName ?? files.name}`
  const { data } = await api<{ data: Strings }>('GET', `${NAMESPACE}/${object}`)
  return (files.items ?? Object.keys(data).map((key) => ({ key, path: key })))
    .filter(({ key }) => key in data || files.optional !== true)
    .map(({ key, path }) => [path, (secret ? atob : String)(must(data[key], 'The key exists'))])
}

/** Returns the environment of a container. */
export async function environmentOf(pod: Pod, container: PodContainer): Promise<Strings> {
  const env: Strings = { KUBERNETES_SERVICE_HOST: SERVER_HOST, KUBERNETES_SERVICE_PORT: '6443' }
  // Container runtimes always set it.
  env['HOME'] = '/'
  const fields = new Map([
    ['metadata.name', pod.metadata.name],
    ['spec.nodeName', pod.spec.nodeName],
  ])
  for (const [key, value] of Object.entries(pod.metadata.labels))
    fields.set(`metadata.labels['${key}']`, value)
  for (const { secretRef: secret } of container.envFrom ?? [])
    Object.assign(env, Object.fromEntries(await filesOf(pod, { secret })))
  for (const { name, value = '', valueFrom } of container.env ?? []) {
    env[name] = valueFrom
      ? must(fields.get(valueFrom.fieldRef.fieldPath), 'The field exists')
      : expand(value, env)
  }
  return env
}

/** Returns the folder of each volume. Root owns the files, so access depends on fsGroup. */
export async function createVolumes(pod: Pod, directory: string): Promise<Strings> {
  const { fsGroup = ASSIGNED_ID } = pod.spec.securityContext
  const folders: Strings = {}
  for (const volume of pod.spec.volumes) {
    const claim = volume.persistentVolumeClaim?.claimName
    const path = `${NAMESPACE}/persistentvolumeclaims/${claim}`
    const owner = claim
      ? (await api<{ spec: { volumeName: string } }>('GET', path)).spec.volumeName
      : pod.metadata.uid
    const folder = join(directory, 'volumes', owner, volume.name)
    mkdirSync(folder, { recursive: true })
    chownSync(folder, 0, fsGroup)
    chmodSync(folder, 0o2770)
    const mode = (volume.projected ?? volume.secret ?? volume.configMap)?.defaultMode
    for (const source of volume.projected?.sources ?? [volume]) {
      for (const [path, text] of await filesOf(pod, source))
        writeFileSync(join(folder, path), text, { mode })
    }
    folders[volume.name] = folder
  }
  return folders
}
