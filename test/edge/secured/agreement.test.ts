// Installs random ACLs and roles, and compares each decision over the Kafka protocol with that of a
// broker's HTTP listener, a gateway and a Worker. AGREEMENT_ROUNDS sets the number of rule sets.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { REFRESH_MS } from '../../../edge/policy/policy-cache.ts'
import { Prng } from '../../../src/base/prng.ts'
import type { Acl } from '../../../src/security/acl/acl.ts'
import { batchOf, type Client } from '../../broker/fixture.ts'
import { Api, fetch as fetchRecords, listOffset, produce } from '../../broker/requests.ts'
import { ADMIN, basic, key, openFixture, statusOf } from './fixture.ts'
import type { Credentials, Door, Fixture } from './fixture.ts'

const ROUNDS = Number(process.env['AGREEMENT_ROUNDS'] ?? 1)
const USERS = ['ann', 'bob', 'cat', 'dan']
const ROLES = ['red', 'blue']
/** The names of topics and of groups. */
const NAMES = ['a', 'ab', 'b']
const NO_ID = '00000000-0000-0000-0000-000000000000'

type Decisions = Record<string, boolean>

async function installRules(stage: Fixture, random: Prng): Promise<void> {
  const pick = <T>(...values: T[]): T => values[random.below(values.length)] as T
  const principals = [
    ...[...USERS, '*'].map((name) => `User:${name}`),
    ...ROLES.map((name) => `Role:${name}`),
  ]
  const rules = Array.from({ length: 10 + random.below(30) }, (): Acl => {
    const resourceType = pick(2, 2, 2, 2, 3, 3, 4)
    const resourceName = resourceType === 4 ? 'kafka-cluster' : pick(...NAMES, '*')
    return {
      resourceType,
      resourceName,
      principal: pick(...principals),
      patternType: NAMES.includes(resourceName) ? pick(3, 4) : 3,
      host: pick('*', '*', '127.0.0.1', '192.0.2.1'),
      operation: pick(2, 2, 3, 3, 4, 5, 6, 7, 8, 10, 11),
      permission: pick(2, 3, 3, 3),
    }
  })
  await stage.revoke(null)
  await stage.add(...rules)
  for (const user of USERS)
    for (const role of ROLES) await stage.setRole(role, user, pick(true, false))
}

async function overKafka(client: Client, name: string): Promise<Decisions> {
  const topic = { name, topicId: NO_ID }
  const passes = (result?: { errorCode: number }): boolean => {
    expect([0, 29, 30, 36]).toContain(result?.errorCode)
    return result?.errorCode !== 29 && result?.errorCode !== 30
  }
  const listed = await client.call(Api.metadata, 12, { topics: null })
  const isListed = listed.topics.some((one) => one.name === name)
  const configs = await client.call(Api.describeConfigs, 4, {
    resources: [{ resourceType: 2, resourceName: name, configurationKeys: [] }],
  })
  const committed = await client.call(Api.offsetCommit, 8, {
    groupId: name,
    topics: [{ name, partitions: [{ partitionIndex: 0, committedOffset: 0 }] }],
  })
  const offsets = await client.call(Api.offsetFetch, 7, {
    groupId: name,
    topics: [{ name, partitionIndexes: [0] }],
  })
  const created = await client.call(Api.createTopics, 7, {
    topics: [{ name, numPartitions: 1, replicationFactor: 1 }],
  })
  const deletion = { topicNames: [name], timeoutMs: 5_000 }
  return {
    list: isListed,
    settings: isListed && passes(configs.results[0]),
    commit: passes(committed.topics[0]?.partitions[0]),
    offsets: passes(offsets) && passes(offsets.topics[0]?.partitions[0]),
    create: passes(created.topics[0]),
    write: passes(await produce(client, topic, batchOf(['v']), { version: 9 })),
    read: passes(await fetchRecords(client, topic, 0, { version: 12 })),
    bounds: passes(await listOffset(client, topic, -1)),
    delete: passes((await client.call(Api.deleteTopics, 5, deletion)).responses[0]),
  }
}

async function overHttp(door: Door, as: Credentials, name: string): Promise<Decisions> {
  const passes = async (request: string, body?: unknown): Promise<boolean> => {
    const status = await statusOf(door(as, request, body))
    expect([200, 204, 403, 409], request).toContain(status)
    return status !== 403
  }
  const [topic, offsets] = [`/v1/topics/${name}`, `/v1/groups/${name}/offsets`]
  const all = (await (await door(as, 'GET /v1/topics')).json()) as {
    name: string
    settings: object
  }[]
  const listed = all.find((one) => one.name === name)
  return {
    list: listed !== undefined,
    settings: 'retention.ms' in (listed?.settings ?? {}),
    commit: await passes(`PUT ${offsets}`, [{ topic: name, partition: 0, offset: 0 }]),
    offsets: await passes(`GET ${offsets}?topic=${name}`),
    create: await passes(`PUT ${topic}`),
    write: await passes(`POST ${topic}/records`, { value: 'v' }),
    read: await passes(`GET ${topic}/partitions/0/records?offset=0`),
    bounds: await passes(`GET ${topic}/partitions/0`),
    delete: await passes(`DELETE ${topic}`),
  }
}

it.each(ROUNDS > 1 ? [false, true] : [false])(
  'HTTP decides as Kafka does, with allow.everyone.if.no.acl.found=%s',
  async (allowsIfNoAcl) => {
    const keys = Object.fromEntries(USERS.map((user) => [user, []]))
    const settings = { 'allow.everyone.if.no.acl.found': String(allowsIfNoAcl) }
    const stage = await openFixture({ users: USERS, keys, settings })
    onTestFinished(() => stage.close())
    const doors = { broker: stage.builtIn, gateway: stage.gateway(), worker: await stage.worker() }
    const create = (name: string): Promise<number> =>
      statusOf(
        stage.builtIn(ADMIN, `PUT /v1/topics/${name}`, { settings: { 'retention.ms': 1e9 } }),
      )
    for (const name of NAMES) await create(name)
    await overHttp(stage.builtIn, ADMIN, 'a').then(() => create('a'))
    const seen = new Set<string>()
    for (let round = 1; round <= ROUNDS; round++) {
      const random = new Prng(round + (allowsIfNoAcl ? 1e6 : 1))
      await installRules(stage, random)
      // A Worker's clock cannot be advanced.
      if (round > 1) await pause(REFRESH_MS)
      for (const user of USERS) {
        const client = await stage.kafka(user)
        for (const name of NAMES) {
          const wanted = await overKafka(client, name)
          for (const entry of Object.entries(wanted)) seen.add(entry.join())
          for (const [place, door] of Object.entries(doors)) {
            await create(name)
            const as = random.below(2) === 0 ? basic(user) : key(user)
            expect(await overHttp(door, as, name), `${round} ${place} ${user} ${name}`).toEqual(
              wanted,
            )
          }
          await create(name)
        }
      }
    }
    expect(seen.size, 'each operation was both allowed and refused').toBe(18)
  },
  60_000 * (ROUNDS + 1),
)
