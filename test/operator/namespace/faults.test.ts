// One resource fails, and the same pass still creates, changes and revokes for all others.
import { expect, test, vi } from 'vitest'
import { ApiError } from '../../../infra/operator/kube.ts'
import { must } from '../../../src/base/assert.ts'
import { DRIVERS } from '../../../src/manage/apply/drivers/all.ts'
import { isDeny } from '../../../src/manage/apply/drivers/rights.ts'
import type { Type } from '../../../src/manage/apply/model.ts'
import { resource, rule } from '../../cli/apply/samples.ts'
import {
  api,
  create,
  DELETES,
  get,
  kube,
  logsIn,
  pass,
  stage,
  useFixture,
  verdict,
} from './fixture.ts'

useFixture()

const SCHEMA = { type: 'avro', schema: '"string"' }
const GROUP = { config: { 'consumer.session.timeout.ms': 50_000 } }
const SAMPLES: [Type, string, (name: string) => object][] = [
  ['topic', 'Topic', (topicName) => ({ topicName })],
  ['schema', 'Schema', (subject) => ({ subject, ...SCHEMA })],
  ['group', 'Group', (groupName) => ({ groupName, ...GROUP })],
  ['quota', 'Quota', (clientId) => ({ clientId, producerByteRate: 5 })],
  ['acl', 'Acl', (name) => ({ principal: name, acls: [rule('a', 'Read')] })],
  ['member', 'Role', (roleName) => ({ roleName, members: ['a'] })],
  ['user', 'User', (userName) => ({ userName })],
]
let round = 0

/** Returns the verdict on the resource with the odd name. */
async function amidOthers(kind: string, specOf: (name: string) => object, odd: string) {
  const [leaver, good] = [`leaver-${++round}`, `good-${round}`]
  const user = await create('User', leaver)
  await pass()
  await kube.delete(user)
  const both = [
    await create(kind, `odd-${round}`, specOf(odd)),
    await create(kind, good, specOf(good)),
  ]
  await pass()
  expect(await verdict(kind, good)).toBe('Ready: In sync')
  expect(await logsIn(leaver)).toBe(false)
  const result = await verdict(kind, `odd-${round}`)
  for (const object of both) await kube.delete(object)
  return result
}

/** Makes each call of a driver throw if it includes an item with `poison` in its name. */
function poison(type: Type, method: 'read' | 'check' | 'write') {
  type Method = (run: unknown, all: Map<string, unknown> | { name: string }[] | null) => unknown
  const driver = DRIVERS[type] as unknown as Record<typeof method, Method>
  const real = driver[method]
  return vi.spyOn(driver, method).mockImplementation((run, all) => {
    const names = Array.isArray(all) ? all.map(({ name }) => name) : [...(all?.keys() ?? [])]
    return names.join().includes('poison') ? Promise.reject(new Error('boom')) : real(run, all)
  })
}

test.each(SAMPLES)('a %s with a strange name stops no other', async (_, kind, specOf) => {
  for (const odd of ['line\n', '..', 'x'.repeat(70_000)])
    expect(await amidOthers(kind, specOf, odd)).toMatch(/^(Ready|Failed)/)
})

test.each(SAMPLES)(
  'a %s whose read, check or write throws fails alone',
  async (type, kind, specOf) => {
    for (const method of ['read', 'check', 'write'] as const) {
      const spy = poison(type, method)
      const result = amidOthers(kind, specOf, `poison-${round}`).finally(() => spy.mockRestore())
      expect(await result).toMatch(/^Failed: .*boom/)
    }
  },
)

test.each(['read', 'write'] as const)('a deletion whose %s throws waits alone', async (method) => {
  const names = [`poisoned-${method}`, `doomed-${method}`] as const
  const topics = await Promise.all(names.map((name) => create('Topic', name, {}, DELETES)))
  await pass()
  for (const topic of topics) await kube.delete(topic)
  const spy = poison('topic', method)
  await pass().finally(() => spy.mockRestore())
  expect(await verdict('Topic', names[0])).toMatch(/^Failed: .*boom/)
  expect(await get('Topic', names[1])).toBeNull()
  await pass()
  expect(await stage.ok('topic list')).not.toMatch(/poisoned|doomed/)
})

test.each([403, 500])('a user whose Secret gets a %i fails alone and is not made', async (code) => {
  const request = api.request.bind(api)
  const spy = vi.spyOn(api, 'request').mockImplementation((...call) => {
    const isOdd = call[1].endsWith('/secrets') && JSON.stringify(call[2]).includes('odd-')
    return isOdd ? Promise.reject(new ApiError(code, 'a webhook')) : request(...call)
  })
  const result = amidOthers('User', (userName) => ({ userName }), 'unmade')
  expect(await result.finally(() => spy.mockRestore())).toBe('Failed: a webhook')
  expect(await stage.ok('user list')).not.toContain('unmade')
})

/** Creates two resources with one deny. The first relies on it, and the second has more rules. */
async function shareDeny(name: string, ...more: object[]): Promise<void> {
  const deny = { ...rule('secret', 'Read'), type: 'deny' }
  await create('Acl', `${name}-a`, { principal: name, acls: [rule('*', 'Read'), deny] })
  await create('Acl', `${name}-b`, { principal: name, acls: [deny, ...more] })
}

test('a refused resource holds up no rule that another declares too', async () => {
  const taken = rule('taken', 'Read')
  const input = [resource('Acl', 'taken', { principal: 'shared', acls: [taken] })]
  await stage.ok('apply - --owner files', { input })
  await shareDeny('shared', taken)
  await pass()
  expect(await verdict('Acl', 'shared-b')).toContain('it belongs to files')
  expect(await verdict('Acl', 'shared-a')).toBe('Ready: In sync')
  expect(await stage.ok('acl list')).toMatch(/User:shared +Deny/)
})

test('a deny that fails holds up the grants of each resource that declares it', async () => {
  const { write } = DRIVERS.acl
  const spy = vi.spyOn(DRIVERS.acl, 'write').mockImplementation(async (run, changes) => {
    if (!changes.some(isDeny)) return write(run, changes)
    for (const change of changes) run.fail(change, 'refused')
  })
  await shareDeny('unlucky')
  await pass().finally(() => spy.mockRestore())
  expect(await stage.ok('acl list')).not.toContain('unlucky')
  expect(await verdict('Acl', 'unlucky-a')).toMatch(/^Failed: .*refused/)
})

test('a subject is deleted with its resource under either of its names', async () => {
  const schema = await create('Schema', 'spelt', { subject: ':.:spelt', ...SCHEMA }, DELETES)
  await pass()
  await kube.delete(schema)
  await pass()
  expect(await stage.ok('export --only schema')).not.toContain('spelt')
})

test.each([
  ['faulty', {}],
  ['paused', { 'strimzi.io/pause-reconciliation': 'true' }],
  ['unmanaged', { 'strimzi.io/managed': 'false' }],
])("a user loses its rules beside a %s namesake of Strimzi's kind", async (name, annotations) => {
  const spec = (...acls: object[]) => ({ authentication: 'external', acls })
  const row = new RegExp(`User:${name} .* (\\w+) +Topic`, 'g')
  const rights = async () => [...(await stage.ok('acl list')).matchAll(row)].map((one) => one[1])
  await create('User', name, spec(rule('a', 'Read', 'Write')))
  await pass()
  await create('KafkaUser', name, {}, { annotations })
  await pass()
  await kube.patch(must(await get('User', name), 'It exists'), { spec: spec(rule('a', 'Read')) })
  await pass()
  expect(await verdict('User', name)).toBe('Ready: In sync')
  expect(await rights()).toEqual(['Read'])
})
