import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { demandClaims, keepCustody } from '../../infra/operator/cluster/custody.ts'
import { ensureKeys } from '../../infra/operator/cluster/keys.ts'
import { observeMembers } from '../../infra/operator/cluster/members.ts'
import { clusterPass } from '../../infra/operator/cluster/reconcile.ts'
import { STRATALOG, type Stratalog } from '../../infra/operator/cluster/spec.ts'
import { core, Kube, referenceTo } from '../../infra/operator/kube.ts'
import type { KubeObject, Settings } from '../../infra/operator/kube.ts'
import { withTenure } from '../../infra/operator/tenure.ts'
import { must } from '../../src/base/assert.ts'
import { MemoryApi } from './memory-api.ts'

vi.setConfig({ testTimeout: 120_000 })
beforeEach(() => void vi.spyOn(console, 'log').mockReturnValue())
afterEach(() => vi.restoreAllMocks())

const CLAIM = core('PersistentVolumeClaim')
const DECLARED = { ...STRATALOG, metadata: { name: 'log' }, spec: { store: 's3://b' } }

function stage() {
  const api = new MemoryApi()
  const kube = new Kube(api, 'own')
  const context = { kube, settings: { clusterDomain: 'test' } as Settings, demandLead: () => null }
  const cluster = async () => must(await kube.get<Stratalog>(STRATALOG, 'log'), 'It exists')
  const members = async () => observeMembers(kube, await cluster())
  const stored = async () => [...(await kube.list(core('Secret'))), ...(await kube.list(CLAIM))]
  const pass = clusterPass(context, 'log')
  const verdict = async () => (await pass(), (await cluster()).status?.conditions?.[0]?.message)
  return { api, kube, context, cluster, members, stored, pass, verdict }
}

/** A cluster whose claims have the owner that release 0.3.0 gave them, after one pass. */
async function running(spec: object = {}) {
  const own = stage()
  const { kube } = own
  const cluster = await kube.save({
    ...DECLARED,
    spec: { ...DECLARED.spec, deletionPolicy: 'Delete', ...spec },
  })
  await ensureKeys(own.context, cluster, true)
  const owned = (name: string) => ({ name, ownerReferences: [referenceTo(cluster)] })
  const set = await kube.save({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: owned('log'),
  })
  for (const id of [1, 2, 3])
    await kube.save({ ...CLAIM, metadata: owned(`data-log-${id}`), spec: {}, status: {} })
  const members = (await own.members()).map((one) => ({ ...one, state: 'ready' as const }))
  await keepCustody(own.context, cluster, set, members)
  return { ...own, set }
}

async function restored(objects: readonly KubeObject[]) {
  const own = stage()
  // The uids follow the writes.
  own.api.writes = 1000
  for (const object of objects) {
    const { uid: _, resourceVersion: __, ...metadata } = object.metadata
    await own.kube.save({ ...object, metadata })
  }
  return own
}

test.each([
  ['the backup', {}],
  ['the backup', { restore: 1 }],
  ['git', {}],
  ['git', { restore: 1 }],
])('a resource from %s with %j waits for all Secrets and claims', async (source, spec) => {
  const original = await running(spec)
  const resource =
    source === 'git'
      ? { ...DECLARED, spec: { ...DECLARED.spec, ...spec } }
      : await original.cluster()
  const [authority, ...needed] = await original.stored()
  const all = [...needed, must(authority, 'It exists')]
  // A resource from git in an empty namespace is a new cluster.
  for (let mask = source === 'git' ? 1 : 0; mask < 2 ** all.length; mask++) {
    const back = all.filter((_, at) => mask & (1 << at))
    const { kube, cluster, members, stored, verdict } = await restored([resource, ...back])
    const before = await stored()
    if (needed.every((one) => back.includes(one)))
      await demandClaims(kube, await cluster(), await members())
    else expect(await verdict()).toMatch(/restore (it|them|log-broker)/i)
    expect(await stored()).toEqual(before)
  }
})

test('kept keys start empty brokers only for a restore, or with the advised annotation', async () => {
  const secrets = (await (await running()).stored()).slice(0, 3)
  const { kube, cluster, verdict } = await restored([DECLARED, ...secrets])
  const [, key = '', value] = /(\S+)=(\S+)'$/.exec((await verdict()) ?? '') ?? []
  const restoring = { ...DECLARED.spec, restore: 1 }
  await demandClaims(kube, { ...(await cluster()), spec: restoring }, [])
  await kube.patch(await cluster(), {}, { annotations: { [key]: value } })
  await demandClaims(kube, await cluster(), [])
  const keyless = await restored([{ ...DECLARED, spec: restoring }])
  expect(await keyless.verdict()).toMatch(/Secret .* is missing/)
})

test("a resource from git waits for the claims of keys that are not the operator's", async () => {
  const { kube: first } = await running()
  const annotations = { 'stratalog.io/created-for': null }
  for (const one of await first.list(core('Secret'))) await first.patch(one, {}, { annotations })
  const { kube, cluster } = await restored([DECLARED, ...(await first.list(core('Secret')))])
  await expect(demandClaims(kube, await cluster(), [])).rejects.toThrow('lacks the claims')
})

test('the keys record the restore that has served, and not a mistyped one', async () => {
  const { kube, context, cluster, members, set } = await running()
  for (const [restore, state] of [
    [2, 'down'],
    [1, 'ready'],
  ] as const) {
    await kube.patch(await cluster(), { spec: { restore } })
    const all = (await members()).map((one) => ({ ...one, state }))
    await keepCustody(context, await cluster(), set, all)
  }
  const next = { ...DECLARED, spec: { ...DECLARED.spec, restore: 2 } }
  const copy = await restored([next, ...(await kube.list(core('Secret')))])
  await expect(demandClaims(copy.kube, await copy.cluster(), [])).resolves.toBeUndefined()
})

test('a claim without its volume is lost, unless it has just been restored', async () => {
  const original = await running()
  for (const claim of await original.kube.list(CLAIM))
    await original.kube.patch(claim, { status: { phase: 'Lost' } })
  const copy = await restored([await original.cluster(), ...(await original.stored())])
  expect((await original.members())[0]?.volume).toBe('lost')
  expect((await copy.members())[0]?.volume).toBe('awaited')
})

test.each([
  ['Delete', 0],
  ['Retain', 3],
  ['--cascade=orphan', 3],
  ['a copy that never started', 3],
])('a deletion with %s leaves %i claims, with no pass since the change', async (how, count) => {
  const original = await running()
  const backup = [await original.cluster(), ...(await original.stored())]
  const { kube, cluster, pass } = how.includes('copy') ? await restored(backup) : original
  if (how === 'Retain') await kube.patch(await cluster(), { spec: { deletionPolicy: how } })
  if (how.includes('orphan')) await kube.patch(original.set, {}, { ownerReferences: null })
  await kube.delete(await cluster())
  await pass()
  const owners = (await kube.list(CLAIM)).map(({ metadata }) => metadata.ownerReferences)
  expect(owners).toEqual(Array.from({ length: count }, () => []))
  expect(await kube.list(STRATALOG)).toEqual([])
})

test('a pending file system restarts only a pod that is older than the resize', async () => {
  const { kube, members } = await running()
  const lastTransitionTime = '2027-01-02T00:00:00Z'
  const conditions = [{ type: 'FileSystemResizePending', status: 'True', lastTransitionTime }]
  for (const [at, claim] of (await kube.list(CLAIM)).entries()) {
    const creationTimestamp = `2027-01-0${at === 1 ? 3 : 1}T00:00:00Z`
    const metadata = { name: `log-${at + 1}`, labels: {}, creationTimestamp }
    await kube.save({ ...core('Pod'), metadata, status: {} })
    if (at < 2) await kube.patch(claim, { status: { conditions } })
  }
  expect((await members()).map(({ isOutdated }) => isOutdated)).toEqual([true, false, false])
})

test('one of two installations serves a namespace, and the other names the handover', async () => {
  const { kube, context, cluster } = await restored([DECLARED])
  const served: string[] = []
  const passes = ['a', 'b'].map((name) => {
    const settings = { ...context.settings, namespace: 'ops', name }
    return withTenure({ ...context, settings }, () => Promise.resolve(served.push(name)))
  })
  const race = () => Promise.allSettled(passes.map((pass) => pass()))
  for (let round = 0; round < 3; round++) await race()
  const events = await kube.list<KubeObject & { message: string }>(core('Event'))
  expect(events).toMatchObject([{ type: 'Warning' }])
  const [, key = '', value] = /(\S+)=(\S+)'$/.exec(events[0]?.message ?? '') ?? []
  await kube.patch(await cluster(), {}, { annotations: { [key]: value } })
  await race()
  expect(served.join('')).toBe('aaab')
})
