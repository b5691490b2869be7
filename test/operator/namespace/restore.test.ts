// A namespace is deleted, and comes back from a backup.
import { beforeAll, expect, test } from 'vitest'
import { core, Kube, type KubeObject } from '../../../infra/operator/kube.ts'
import type { Reported } from '../../../infra/operator/status.ts'
import { rule } from '../../cli/apply/samples.ts'
import { api, create, DELETES, get, kube, logsIn, named, pass } from './fixture.ts'
import { settled, stage, useFixture, verdict } from './fixture.ts'

useFixture()

const PARTS = ['Stratalog', 'Secret', 'User', 'others']
const partOf = ({ kind }: KubeObject): string => PARTS.find((x) => kind.endsWith(x)) ?? 'others'
const ordersOf = (all: string[]): string[][] =>
  all.length === 0
    ? [[]]
    : all.flatMap((one, at) => ordersOf(all.toSpliced(at, 1)).map((rest) => [one, ...rest]))
/** Events have no kind here. */
const everything = (): Reported[] => [...api.objects.values()].filter(({ kind }) => kind)
const missing = async () => (await get('Stratalog', 'log'))?.status?.['missing']

async function state(): Promise<string[]> {
  await stage.ok('topic list --user ann --password-file ~/ann')
  return [await stage.ok('export'), await stage.ok('user revoked')]
}

function lose(): Reported[] {
  const backup = everything()
  api.objects.clear()
  return backup
}

/** Fails if the operator has made the object in the meantime. */
async function restore(objects: readonly Reported[], isWhole = false): Promise<void> {
  for (const { status, ...object } of objects) {
    const { uid: _, resourceVersion: __, ownerReferences, ...rest } = object.metadata
    const metadata = { ...rest, ...(isWhole && ownerReferences && { ownerReferences }) }
    await kube.save({ ...object, metadata, ...(isWhole && { status }) })
  }
}

beforeAll(async () => {
  const acls = [rule('orders', 'Write')]
  const authorization = { type: 'simple', acls }
  await create('Topic', 'orders', {}, DELETES)
  await create('User', 'ann', { acls, quotas: { producerByteRate: 1000 } })
  await create('KafkaUser', 'bob', { authentication: { type: 'tls' }, authorization })
  await create('User', 'cy', { authentication: 'external' })
  await create('Acl', 'more', { principal: 'ann', acls: [rule('more', 'Read')] })
  await create('Role', 'staff', { members: ['ann'], acls })
  await create('Quota', 'slow', { user: 'cy', consumerByteRate: 5 })
  await create('Group', 'billing', { config: { 'consumer.session.timeout.ms': 50_000 } })
  await settled()
  expect(await logsIn('ann')).toBe(true)
})

test.each(ordersOf(PARTS))('a restore of %s, %s, %s, %s changes nothing', async (...order) => {
  const before = await state()
  // Some tools drop the status and the owner references, and others keep the old ones.
  for (const isWhole of [false, true]) {
    const backup = lose()
    for (const part of order) {
      await restore(
        backup.filter((one) => partOf(one) === part),
        isWhole,
      )
      await pass()
      if (await get('Stratalog', 'log')) expect(await state()).toEqual(before)
    }
    expect(await missing()).toBeUndefined()
    for (const { kind, metadata, data } of backup) {
      if (kind === 'Secret') expect((await get(kind, metadata.name))?.data).toEqual(data)
      else if (kind !== 'Stratalog') expect(await verdict(kind, metadata.name)).toMatch(/^Ready/)
    }
  }
})

test('a user who is back, even with a mistake, is revoked by a deletion', async () => {
  const user = await create('User', 'leaver')
  await settled()
  const backup = lose()
  await restore(backup.filter((one) => partOf(one) !== 'others'))
  await kube.patch(named('User', 'leaver'), { spec: { acls: 'wrong' } })
  await settled()
  expect(await logsIn('leaver')).toBe(true)
  await kube.delete(user)
  await settled()
  expect(await logsIn('leaver')).toBe(false)
  await restore(backup.filter((one) => partOf(one) === 'others'))
})

test('a user who is deleted during the upgrade of the operator is revoked', async () => {
  const user = await create('User', 'late')
  await settled()
  const { uid = '' } = (await get('Stratalog', 'log'))?.metadata ?? {}
  const annotations = { 'stratalog.io/created-for': uid }
  await kube.save({ ...core('Secret'), metadata: { name: 'log-admin', annotations } })
  await kube.patch(named('Stratalog', 'log'), { status: null })
  await kube.delete(user)
  await settled()
  expect(await logsIn('late')).toBe(false)
})

test('a refused twin that comes back first does not get the user', async () => {
  await create('User', 'twin', { userName: 'ann' })
  await settled()
  const [before, backup] = [await state(), lose()]
  for (const isAnn of [false, true]) {
    await restore(backup.filter(({ metadata }) => (metadata.name === 'ann') === isAnn))
    await settled()
    expect(await state()).toEqual(before)
    expect(await verdict('User', 'twin')).toMatch(/^Failed/)
  }
  await kube.delete(named('User', 'twin'))
})

test('what never comes back is reported, until a person ends that one wait', async () => {
  await create('User', 'bare')
  for (const gone of ['first-gone', 'second-gone']) {
    await create('User', gone)
    await settled()
    const lost = [`Secret/bare`, `Secret/${gone}`, `User/${gone}`]
    await restore(lose().filter((one) => !lost.includes(`${one.kind}/${one.metadata.name}`)))
    expect(await settled()).toContain(gone)
    expect(await missing()).toEqual(lost)
    expect(await verdict('User', 'bare')).toMatch(/^Failed: The Secret bare is missing/)
    const events = JSON.stringify(await kube.list(core('Event')))
    const [, key = '', value] =
      /kubectl annotate [^"]* stratalog\/log (.*?)=(.*?)"/.exec(events) ?? []
    await kube.patch(named('Stratalog', 'log'), {}, { annotations: { [key]: value } })
    expect(await settled()).not.toContain(gone)
    expect(await missing()).toBeUndefined()
    expect(await logsIn('bare')).toBe(true)
  }
})

test("a namespace's deletion changes nothing, and the operator's binding goes last", async () => {
  const name = 'stratalog-operator:ops:operator:finalizers'
  await kube.save({
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'RoleBinding',
    metadata: { name },
  })
  await create('KafkaTopic', 'moved', {}, { finalizers: ['strimzi.io/topic-operator'] })
  await settled()
  const [before, backup] = [await state(), everything()]
  const metadata = { name: 'own', finalizers: ['kubernetes'], deletionTimestamp: 'now' }
  await new Kube(api, '').save({ ...core('Namespace'), metadata })
  const left = () => everything().filter(({ kind }) => !/Stratalog|Namespace/.test(kind))
  for (const object of left()) await kube.delete(object)
  for (const kinds of [['RoleBinding', 'Topic'], ['RoleBinding'], []]) {
    expect(
      left()
        .map(({ kind }) => kind)
        .sort(),
    ).toEqual(kinds)
    await pass()
  }
  expect(await state()).toEqual(before)
  lose()
  await restore(backup)
})

test("the finalizers of others stay, and so does Strimzi's for its own cluster", async () => {
  const finalizers = ['strimzi.io/topic-operator', 'example.com/backup']
  await kube.delete(await create('KafkaTopic', 'ours', {}, { finalizers }))
  await kube.delete(await create('KafkaTopic', 'theirs', {}, { finalizers, labels: {} }))
  await settled()
  expect((await get('KafkaTopic', 'ours'))?.metadata.finalizers).toEqual(finalizers.slice(1))
  expect((await get('KafkaTopic', 'theirs'))?.metadata.finalizers).toEqual(finalizers)
})

test('access that a bucket brings back without its owners stays, and is reported', async () => {
  await create('User', 'lost', { authentication: 'certificate', acls: [rule('lost', 'Read')] })
  await settled()
  const [before, backup] = [await state(), lose()]
  const isLate = ({ kind, metadata }: Reported): boolean =>
    kind === 'Acl' || (kind === 'Secret' && /bob|bare/.test(metadata.name))
  await stage.ok('topic delete __stratalog_apply')
  await restore(backup.filter((one) => !isLate(one) && one.metadata.name !== 'lost'))
  await kube.patch(named('Stratalog', 'log'), { spec: { restore: 1 } })
  for (const late of [[], backup.filter(isLate)]) {
    await restore(late)
    await settled()
    expect(await verdict('User', 'ann')).toMatch(late.length > 0 ? /^Ready/ : /more.* stays/)
    expect(await state()).toEqual(before)
  }
  expect(await missing()).toEqual(['Access/User:lost', 'Secret/lost'])
})
