// Runs the pass over resources with Kubernetes in memory and a real broker as the cluster `log`.
// All other clusters are unreachable.
import { afterAll, beforeAll, expect, vi } from 'vitest'
import { needSecret, SECRET } from '../../../infra/operator/cluster/keys.ts'
import { Session } from '../../../infra/operator/cluster/session.ts'
import { core, Kube, secretData, secretText, type Settings } from '../../../infra/operator/kube.ts'
import { resourcesPass } from '../../../infra/operator/resources/reconcile.ts'
import type { Reported } from '../../../infra/operator/status.ts'
import { API_VERSION, STRIMZI_GROUP } from '../../../src/manage/apply/kinds.ts'
import type { Cluster } from '../../../src/manage/apply/model.ts'
import { Client } from '../../../src/manage/client/client.ts'
import type { Io } from '../../../src/cli/io.ts'
import { resolveTarget } from '../../../src/cli/profile.ts'
import { withRegistry } from '../../../src/cli/http.ts'
import { SecureFixture } from '../../cli/security/fixture.ts'
import { MemoryApi } from '../memory-api.ts'

export const stage = new SecureFixture()
export const api = new MemoryApi()
export const kube = new Kube(api, 'own')
export const demandLead = vi.fn<() => void>()
const settings = { strimzi: 'v1', name: 'operator', namespace: 'ops' } as Settings
/** Each pass is that of a new process. */
export const pass = (more: Partial<Settings> = {}) =>
  resourcesPass({ kube, settings: { ...settings, ...more }, demandLead })()
export const POLICY = 'stratalog.io/deletion-policy'
export const DELETES = { annotations: { [POLICY]: 'Delete' } }

export const inCluster = (name: string) => ({ labels: { 'stratalog.io/cluster': name } })
export function named(kind: string, name: string) {
  const own = kind.startsWith('Kafka') ? `${STRIMZI_GROUP}/v1` : API_VERSION
  return { apiVersion: kind === 'Secret' ? 'v1' : own, kind, metadata: { name } }
}
export const get = (kind: string, name: string) => kube.get<Reported>(named(kind, name), name)
export const create = (kind: string, name: string, spec = {}, metadata = {}) =>
  kube.save({
    ...named(kind, name),
    spec,
    metadata: { name, generation: 1, ...inCluster('log'), ...metadata },
  })

/** Returns the messages of all warning events. */
export async function warnings(): Promise<string> {
  const events = await kube.list<Reported & { type: string; message: string }>(core('Event'))
  return events.flatMap(({ type, message }) => (type === 'Warning' ? message : [])).join('\n')
}

export async function verdict(kind: string, name: string): Promise<string> {
  const condition = (await get(kind, name))?.status?.conditions?.[0]
  return `${condition?.reason}: ${condition?.message}`
}

/** Returns the cluster's state after a pass, and proves that the next pass writes nothing. */
export async function settled(): Promise<string> {
  await pass()
  const { writes } = api
  const before = new Set(api.objects.values())
  await pass()
  expect([...api.objects.values()].filter((one) => !before.has(one))).toEqual([])
  expect(api.writes).toBe(writes)
  return stage.ok('export')
}

/** Whether the password in a user's Secret logs in. */
export async function logsIn(name: string): Promise<boolean> {
  stage.write(name, secretText(await needSecret(kube, name), 'password'))
  return (await stage.run(`topic list --user ${name} --password-file ~/${name}`)).code === 0
}

/** Registers the hooks of a test file. */
export function useFixture(): void {
  vi.setConfig({ testTimeout: 300_000, hookTimeout: 120_000 })
  let client: Client
  beforeAll(async () => {
    await stage.init()
    await stage.start()
    const flags = { profile: stage.path('secure/admin/profile.yaml') }
    const target = await resolveTarget(flags)
    const stopped = new AbortController().signal
    client = await Client.connect(target.bootstrap, stopped, target.security)
    const http: Cluster['http'] = (work) => withRegistry(flags, { stopped } as Io, work)
    vi.spyOn(console, 'log').mockReturnValue()
    vi.spyOn(Session.prototype, 'use').mockImplementation((_, { metadata }, work) =>
      metadata.name === 'log'
        ? work({ client, target, http, user: 'admin', ca: 'ca' })
        : Promise.reject(new Error('unreachable')),
    )
    const files = ['client-ca.crt', 'client-ca.key'].map(
      (name) => [name, stage.read(`secure/authority/${name}`)] as const,
    )
    const data = secretData(Object.fromEntries(files))
    await kube.save({ ...SECRET, metadata: { name: 'log-authority' }, data })
    await create('Stratalog', 'log')
    await create('Stratalog', 'other')
  })
  afterAll(async () => {
    client.close()
    await stage.close()
  })
}
