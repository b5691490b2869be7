// The last release leaves a link in each state, each with a topic of its name. The west is upgraded
// first, and then the east. Every link must go on after each step, and then come home with all
// records and without a right that was revoked.
import { deepStrictEqual } from 'node:assert'
import { Client } from '../../../src/manage/client/client.ts'
import { requestLink } from '../../../src/services/links/commands/requests.ts'
import type { LinkRequest, LinkStatus } from '../../../src/services/links/ports/links.ts'
import { Client as RawClient, batchOf } from '../../broker/fixture.ts'
import { produce } from '../../broker/requests.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers, internalOf, kafkaOf } from '../cluster/brokers.ts'
import { addressOf } from '../cluster/network.ts'

const [EAST, WEST] = [1, 2]
const NAMES = ['active', 'paused', 'deleted', 'promoted', 'failed', 'reversed', 'promoting']
const brokers = new Brokers(2)
const written = new Map(NAMES.map((name): [string, string[]] => [name, []]))

async function order(
  id: number,
  name: string,
  request: Omit<LinkRequest, 'name'>,
): Promise<LinkStatus> {
  const address = { host: addressOf(id), port: 9092 }
  const client = await Client.connect(address, AbortSignal.timeout(60_000))
  return requestLink(client, { ...request, name }).finally(() => client.close())
}

const watch = (id: number, name: string, holds: (status: LinkStatus) => boolean): Promise<void> =>
  untilNone(`the link ${name}`, async () => {
    const status = await order(id, name, { action: 'status' })
    return holds(status) ? [] : [JSON.stringify(status)]
  })

function caughtUp(id: number, name: string): Promise<void> {
  const sinceMs = Date.now() + 1000
  return watch(id, name, ({ cutAgeSeconds: age, problem, topics }) => {
    const isSound = problem === null && topics.every((topic) => topic.problem === null)
    return isSound && age !== null && Date.now() - 1000 * age > sinceMs
  })
}

async function write(id: number, name: string): Promise<void> {
  const values = written.get(name) ?? []
  const value = `v${values.length}`
  const client = await RawClient.connect({ host: addressOf(id), port: 9092 })
  const { errorCode } = await produce(client, { name, topicId: '' }, batchOf([value]), {
    version: 9,
  })
  await client.close()
  deepStrictEqual(errorCode, 0, `A write to ${name} in ${id}`)
  values.push(value)
}

const link = (name: string): Promise<LinkStatus> => {
  const options = { from: [kafkaOf(EAST)], topics: [name], acls: name === 'reversed' }
  return order(WEST, name, { action: 'create', options })
}

async function take(id: number, name: string, action: 'promote' | 'failover'): Promise<void> {
  await caughtUp(id, name)
  await order(id, name, { action })
  await watch(id, name, ({ state }) => state === 'promoted' || state === 'failed-over')
}

async function reverse(source: number, name: string): Promise<void> {
  await order(source, name, { action: 'reverse', here: [kafkaOf(source)] })
  await caughtUp(EAST + WEST - source, name)
}

async function start(id: number, launcher?: string): Promise<void> {
  await brokers.stop([id], 'SIGTERM')
  brokers.start([id], ['--peer', `${id}@${internalOf(id)}`], launcher)
  await brokers.ready([id])
}

const each = (names: readonly string[], work: (name: string) => Promise<unknown>) =>
  Promise.all(names.map(work))

async function prepare(): Promise<void> {
  await each(NAMES, (name) => brokers.createTopic(name, { partitions: 1, replicas: 1 }))
  await each(NAMES, (name) => write(EAST, name))
  await brokers.cli(['acl', 'grant', 'User:leaver', '--topic', 'reversed', '--operation', 'read'])
  await each(NAMES, (name) => link(name).then(() => caughtUp(WEST, name)))
  await order(WEST, 'paused', { action: 'pause' })
  await order(WEST, 'deleted', { action: 'delete' })
  await each(['promoted', 'reversed'], (name) => take(WEST, name, 'promote'))
  await take(WEST, 'failed', 'failover')
  await reverse(WEST, 'reversed')
  // The promotion cannot end while its source is paused.
  await order(WEST, 'promoting', { action: 'promote' })
  brokers.signal([EAST], 'SIGSTOP')
  await watch(WEST, 'promoting', ({ state }) => state === 'promoting')
}

async function goOn(): Promise<void> {
  await each(['active', 'paused', 'deleted'], (name) => write(EAST, name))
  await each(['promoted', 'failed', 'reversed', 'promoting'], (name) => write(WEST, name))
  await Promise.all([caughtUp(WEST, 'active'), caughtUp(EAST, 'reversed')])
}

await brokers.run(async () => {
  const oldLauncher = brokers.unpackRelease()
  brokers.settings.push('authorizer.class.name=StandardAuthorizer', 'super.users=User:ANONYMOUS')
  brokers.storeOf = (id) => `file://${brokers.directory}/bucket${id}`
  await Promise.all([EAST, WEST].map((id) => start(id, oldLauncher)))
  await prepare()
  await start(WEST)
  brokers.signal([EAST], 'SIGCONT')
  await watch(WEST, 'promoting', ({ state }) => state === 'promoted')
  await goOn()
  await reverse(WEST, 'promoting')
  await start(EAST)
  await goOn()
  await brokers.cli(['acl', 'delete', '--principal', 'User:leaver', '--force'], WEST)
  await order(WEST, 'paused', { action: 'resume' })
  await link('deleted')
  await each(['promoted', 'failed'], (name) => reverse(WEST, name))
  await each(['promoted', 'failed', 'reversed', 'promoting'], (name) =>
    take(EAST, name, 'promote').then(() => reverse(EAST, name)),
  )
  await each(NAMES, (name) => write(EAST, name).then(() => caughtUp(WEST, name)))
  for (const id of [EAST, WEST]) {
    for (const [name, values] of written) {
      const found = await brokers.cli(['consume', name, '--until-end'], id)
      deepStrictEqual(found.trim().split('\n'), values, `${name} in ${id}: ${found}`)
    }
    deepStrictEqual((await brokers.cli(['acl', 'list'], id)).includes('leaver'), false)
  }
  return { links: NAMES.length }
})
