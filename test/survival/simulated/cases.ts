// Sequences that one pass through the table does not reach: two events in a row, or an event at a
// moment that would lose the records of every row.
import { deepStrictEqual, match, ok, rejects, strictEqual } from 'node:assert'
import { must } from '../../../src/base/assert.ts'
import { Producer, Queue, UnknownOutcomeError } from '../../../src/client/client.ts'
import { listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { listOf } from '../../edge/support.ts'
import { TIERED, patiently, sleep, type User } from '../user.ts'
import { ARCHIVE_MS, healthy, moveBucket, rebuild } from './events.ts'
import type { Region, SimFixture } from './fixture.ts'

const APPLY = 'apply - --owner team'

const fileOf = (kind: string, spec: object): string =>
  JSON.stringify({ apiVersion: 'stratalog.io/v1', kind, metadata: { name: 'guests' }, spec })

const rightsTo = (...names: string[]): string =>
  fileOf('Acl', {
    principal: 'User:eve',
    acls: names.map((name) => ({ resource: { type: 'topic', name }, operations: ['Read'] })),
  })

const wipe = ({ cluster }: Region): void => cluster.machines.forEach((one) => one.wipe())

async function restore(east: Region, user: User, flags = ''): Promise<void> {
  await sleep(ARCHIVE_MS)
  wipe(east)
  await rebuild(east, user, flags)
}

const queueOf = (user: User, own?: typeof fetch): Queue =>
  new Queue({ ...user.access.gateway, ...(own && { fetch: own }), topic: 'jobs', group: 'g' })

async function settle(user: User, how: 'reject' | 'acknowledge'): Promise<void> {
  const queue = queueOf(user)
  await queue[how](must((await queue.receive({ waitMs: 20_000 }))[0], 'A job comes'))
}

async function kill(user: User, value: string): Promise<void> {
  await user.log.produce('jobs', [{ value }])
  await settle(user, 'reject')
}

/** The cases by name. Each throws if the product is wrong. */
export const CASES: Readonly<Record<string, (site: SimFixture, user: User) => Promise<void>>> = {
  async 'a deleted group repeats no job that was sent back'(_, user) {
    const settings = { ...TIERED, 'retention.ms': '60000', 'segment.ms': '10000' }
    await user.log.createTopic('jobs', { partitions: 1, settings })
    await kill(user, 'pay')
    await queueOf(user).retryDead()
    await settle(user, 'acknowledge')
    for (let round = 0; round < 15; round++) await queueOf(user).receive({ waitMs: 20_000 })
    await user.ok('group delete g')
    for (let round = 0; round < 3; round++)
      deepStrictEqual(await queueOf(user).receive({ waitMs: 10_000 }), [])
  },

  async 'a drop whose response is lost is not repeated'(_, user) {
    await user.log.createTopic('jobs', { partitions: 1 })
    await kill(user, 'first')
    let isLost = false
    const lossy: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      if (isLost) return response
      isLost = true
      await kill(user, 'later')
      throw new TypeError('fetch failed')
    }
    await rejects(queueOf(user, lossy).dropDead(), UnknownOutcomeError)
    strictEqual((await queueOf(user).deadJobs()).count, 1)
  },

  async 'a put follows a waiting record, whatever its timestamp'({ east: { cluster } }, user) {
    const table = user.log.table('latest')
    const settings = { 'message.timestamp.type': 'LogAppendTime' }
    await table.define({ partitions: 1, conflicts: 'last-write-wins', settings })
    await sleep(ARCHIVE_MS)
    cluster.machines.forEach((one) => one.kill())
    await user.log.produce('latest', [{ key: 'k', value: '"first"' }])
    await Promise.all([table.put('k', 'second'), sleep(8000).then(() => cluster.startAll())])
    await sleep(30_000)
    strictEqual((await table.get('k'))?.value, 'second')
  },

  async 'a 202 is kept although a restore loses the batch before it'({ east }, user) {
    const settings = { ...TIERED, 'tier.upload.max.lag.ms': '5000' }
    await user.log.createTopic('orders', { partitions: 1, settings })
    const producer = new Producer(user.access.gateway)
    await producer.send('orders', { value: 'archived' })
    await sleep(ARCHIVE_MS)
    await producer.send('orders', { value: 'lost' })
    wipe(east)
    for (const value of ['a', 'b']) ok((await producer.send('orders', { value })).receipt)
    await rebuild(east, user)
    await sleep(30_000)
    deepStrictEqual(await user.values('orders'), ['archived', 'a', 'b'])
  },

  async 'contexts and receipts outlast two restores'({ east }, user) {
    const carts = user.log.table('carts')
    await carts.define({ partitions: 1, conflicts: 'siblings' })
    await restore(east, user)
    await patiently(() => carts.put('ada', 'tea'))
    const headers = { 'stratalog-context': (await carts.get('ada'))?.context ?? '' }
    const put = (value: string): Promise<{ receipt: string }> =>
      user.call('PUT /v1/tables/carts/keys/ada?mode=intake', value, headers)
    await sleep(ARCHIVE_MS)
    wipe(east)
    const before = await put('jam')
    await rebuild(east, user)
    await sleep(20_000)
    for (const { receipt } of [before, await put('milk')])
      await patiently(async () => strictEqual((await user.log.receipt(receipt)).state, 'committed'))
  },

  async 'a gateway notices a move, and its 202 follows'({ east }, user) {
    await user.log.createTopic('orders', { partitions: 1, settings: TIERED })
    await sleep(ARCHIVE_MS)
    const path = 'POST /v1/topics/orders/records?mode=intake'
    await Promise.all(east.cluster.machines.map((one) => one.stop()))
    await user.call(path, [{ value: 'copied' }])
    const bucket = await moveBucket(east, user)
    await user.call(path, [{ value: 'forgotten' }])
    await east.cluster.startAll()
    await healthy(user)
    await sleep(20_000)
    await rejects(user.call(path, [{ value: 'refused' }]), /have moved away from the store/)
    // The drain has deleted the first copy, which must not come again.
    await user.run('tier mirror --store s3://bucket --to s3://other')
    ok((await listOf(listAll(bucket.connect(), 'intake/'))).length <= 1)
    await sleep(30_000)
    deepStrictEqual(await user.values('orders'), ['copied', 'forgotten'])
  },

  async 'the record of applied files stays compacted, and out of the bucket'({ east }, user) {
    process.env['GUESTS'] = 'correct horse battery'
    await user.ok(APPLY, fileOf('User', { password: { env: 'GUESTS' } }))
    const { err } = await user.run('topic alter __stratalog_apply --config cleanup.policy=delete')
    match(err, /need cleanup.policy=compact/)
    match((await user.values('__stratalog_apply')).join(), /"fingerprint"/)
    await sleep(ARCHIVE_MS)
    const { bucket } = east.cluster
    for await (const { key } of listAll(bucket.connect(), ''))
      ok(!Buffer.from(bucket.peek(key) ?? []).includes('"fingerprint"'), `${key} has a hash`)
  },

  async 'a tiered record of applied files stays with the ACLs'({ east }, user) {
    await user.log.createTopic('news', { partitions: 1, settings: TIERED })
    await user.log.produce('news', [{ value: 'a' }])
    await user.ok(APPLY, rightsTo('news'))
    const configs = Object.entries(TIERED).map((pair) => ` --config ${pair.join('=')}`)
    await user.ok(`topic alter __stratalog_apply${configs.join('')}`)
    await sleep(ARCHIVE_MS)
    const time = new Date(Date.now()).toISOString()
    await sleep(5000)
    await user.ok(APPLY, rightsTo('news', 'payroll'))
    await restore(east, user, ` --at ${time}`)
    match(await user.ok(APPLY, rightsTo('news')), /- acl .*payroll/)
  },
}
