// The operator replaces both CAs of three real brokers and a gateway, under two producers. The test
// plays Kubernetes: it copies the Secrets to the processes, and tells when their roll is over.
import { readdirSync } from 'node:fs'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { REPLACE_CA } from '../../infra/operator/cluster/ca.ts'
import { decide } from '../../infra/operator/cluster/decide.ts'
import { needSecret, replacementOf, SECRET } from '../../infra/operator/cluster/keys.ts'
import { clusterPass } from '../../infra/operator/cluster/reconcile.ts'
import { STRATALOG } from '../../infra/operator/cluster/spec.ts'
import { Kube, secretData, secretText, type Settings } from '../../infra/operator/kube.ts'
import { resourcesPass } from '../../infra/operator/resources/reconcile.ts'
import type { Reported } from '../../infra/operator/status.ts'
import { Client } from '../../src/manage/client/client.ts'
import { APP, BROKERS, GATEWAY, PATIENT, CaFixture } from '../cli/security/ca/fixture.ts'
import { MemoryApi } from './memory-api.ts'

vi.mock('../../infra/operator/cluster/decide.ts')
vi.setConfig({ testTimeout: 300_000, hookTimeout: 120_000 })
const site = new CaFixture()
const { stage } = site
const api = new MemoryApi()
const kube = new Kube(api, 'own')
const settings = { clusterDomain: 'test', strimzi: '' } as Settings
const context = { kube, settings, demandLead: () => null }
const [pass, applyUsers] = [clusterPass(context, 'log'), resourcesPass(context)]
const cluster = { ...STRATALOG, metadata: { name: 'log' } }
const gateways = { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'log-gateway' } }
const MOUNTED = ['ca.crt', 'client-ca.crt', 'broker.pem']

const secret = (name: string, key: string): string =>
  secretText(api.objects.get(kube.path(SECRET, name)) ?? null, key)
const status = () => (api.objects.get(kube.path(cluster, 'log')) as Reported).status
const ask = (step: string) => kube.patch(cluster, {}, { annotations: { [REPLACE_CA]: step } })
const rollGateways = (updatedReplicas: number) =>
  kube.patch(gateways, { status: { replicas: 1, updatedReplicas } })

/** Runs passes that die right after each write, and returns the message at which they rest. */
async function settled(): Promise<string | undefined> {
  for (let round = 0; round < 6; round++) {
    const { writes } = api
    api.around = () => api.writes > writes && Promise.reject(new Error('killed'))
    await pass().catch(() => null)
  }
  api.around = () => null
  await pass()
  const { writes } = api
  await pass()
  expect(api.writes).toBe(writes)
  return status()?.conditions?.[0]?.message
}

async function mount(...brokers: string[]): Promise<void> {
  for (const name of brokers)
    for (const key of MOUNTED) stage.write(`live/${name}/${key}`, secret('log-broker', key))
  stage.write(`live/${GATEWAY}/ca.crt`, secret('log-broker', 'ca.crt'))
  stage.write(`live/${GATEWAY}/gateway.pem`, secret('log-broker', 'broker.pem'))
  stage.write('live/admin/ca.crt', secret('log-admin', 'ca.crt'))
  await site.progress()
}

beforeAll(async () => {
  await site.start()
  vi.spyOn(console, 'log').mockReturnValue()
  // Stands in for the cluster's DNS.
  const connect = Client.connect.bind(Client)
  vi.spyOn(Client, 'connect').mockImplementation((_, ...rest) =>
    connect([{ host: '127.0.0.1', port: stage.port }], ...rest),
  )
  const isCurrent = (name: string): boolean =>
    MOUNTED.every((key) => stage.read(`live/${name}/${key}`) === secret('log-broker', key))
  vi.mocked(decide).mockImplementation(() => (BROKERS.every(isCurrent) ? null : 'a roll'))
  for (const folder of ['authority', 'admin', 'broker-1']) {
    // kubectl skips subfolders too.
    const files = readdirSync(stage.path(`secure/${folder}`), { withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ name }) => [name, stage.read(`secure/${folder}/${name}`)] as const)
    const metadata = { name: `log-${folder.replace('-1', '')}` }
    await kube.save({ ...SECRET, metadata, data: secretData(Object.fromEntries(files)) })
  }
  await kube.save({ ...cluster, spec: { store: '' } })
  await kube.save(gateways)
  const spec = { authentication: 'certificate' }
  const metadata = { name: 'app', annotations: { 'stratalog.io/super-user': 'true' } }
  await kube.save({ ...STRATALOG, kind: 'User', metadata, spec })
  // A revoked user keeps its old Secret, and must hold up no step.
  const thief = { ...STRATALOG, kind: 'User', metadata: { name: 'thief' } }
  await kube.save({ ...thief, spec })
  await applyUsers()
  await kube.patch(thief, { spec: { revoked: true } })
  await settled()
  await mount(...BROKERS)
})
afterAll(async () => {
  await kube.delete(cluster)
  await Promise.all([pass(), applyUsers()])
  await site.close()
})

test('each step waits for brokers, gateways and users, and the old CAs end', async () => {
  const old = site.hold(`old/${APP}/client.pem`)
  for (const [step, wrong] of [
    ['trust', 'issue'],
    ['issue', 'retire'],
    ['retire', 'trust'],
  ] as const) {
    await ask(wrong)
    expect(await settled()).toContain(`the next step is '${step}'`)
    expect(old.filter(({ closed }) => closed)).toEqual([])
    await ask(step)
    await rollGateways(0)
    expect(await settled()).toBe('Waiting: a roll')
    await mount('broker-1')
    await mount('broker-2', 'broker-3')
    expect(await settled()).toContain('a gateway lacks')
    await rollGateways(1)
    expect(await settled()).toContain('User/app lacks')
    expect(status()?.['replaceCa']).not.toBe(step)
    await applyUsers()
    expect(await settled()).toContain('up to date')
    expect(status()?.['replaceCa']).toBe(step)
    stage.write(`live/${APP}/ca.crt`, secret('app', 'ca.crt'))
    stage.write(`live/${APP}/client.pem`, secret('app', 'user.crt') + secret('app', 'user.key'))
    await site.progress()
  }
  await vi.waitUntil(() => old.every(({ closed }) => closed), PATIENT)
  await site.expectOldRefused()
  await site.checkRecords()
})

test("with a tlsSecret only the clients' CA is replaced, and an early step waits", async () => {
  const [pem, ca] = [secret('log-broker', 'broker.pem'), secret('log-broker', 'ca.crt')]
  const data = secretData({ 'tls.crt': pem, 'tls.key': pem, 'ca.crt': ca })
  await kube.save({ ...SECRET, metadata: { name: 'issued' }, data })
  await kube.patch(cluster, { spec: { brokers: { tlsSecret: 'issued' } } })
  for (const step of ['trust', 'issue']) {
    await ask(step)
    expect(await settled()).toBe('Waiting: a roll')
  }
  const record = replacementOf(await needSecret(kube, 'log-authority'))
  expect([record?.step, Object.keys(record?.cas ?? {})]).toEqual(['trust', ['client']])
})
