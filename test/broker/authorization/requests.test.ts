// Authorization beyond single requests: mixed resources, changes of rights, sessions and settings.
import { expect, test } from 'vitest'
import { BROKER_SETTINGS } from '../../../src/config/broker-settings.ts'
import { SECURITY_TABLES } from '../../../src/config/security/tables.ts'
import { Operation } from '../../../src/security/acl/acl.ts'
import { ZERO_UUID } from '../../../src/wire/schema.ts'
import { acl } from '../../security/acl/support.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { fetchBody, produceBody } from '../requests.ts'
import { Api, assign, errorCodes, grant, revoke, SECRET, secured } from './secured.ts'
import { commit, TABLE } from './table.ts'

const { ALL, WRITE, CREATE, DESCRIBE, ALTER_CONFIGS } = Operation
const CLUSTER = { resourceType: 4, resourceName: 'kafka-cluster' }
const ALL_GROUPS = acl({ resourceType: 3, resourceName: '*', operation: ALL })
const batch = () => encodeBatch([{ key: 'k', value: 'v' }], 0)

test(
  'A refused topic fails alone in a request for several',
  secured(async ({ admin, login }) => {
    const [secret, orders] = [await admin.createTopic('secret'), await admin.createTopic('orders')]
    const both = [secret, orders]
    await grant(admin, [acl({ operation: ALL }), ALL_GROUPS])
    const alice = await login('alice')
    await admin.produce(secret, ['hidden'])
    const topicData = both.flatMap((topic) => produceBody(topic, batch()).topicData)
    const produced = await alice.call(1, Api.produce, 9, { acks: -1, timeoutMs: 1000, topicData })
    expect(produced.responses.map(errorCodes)).toEqual([[29], []])
    expect(await admin.readAll(secret)).toHaveLength(1)

    const topics = both.flatMap((topic) => fetchBody(topic, 0).topics)
    expect((await alice.call(1, Api.fetch, 12, { topics })).responses).toMatchObject([
      { topic: 'orders', partitions: [{ errorCode: 0, highWatermark: 1 }] },
      {
        topic: 'secret',
        partitions: [{ errorCode: 29, highWatermark: -1, records: { length: 0 } }],
      },
    ])

    await alice.retry(() => alice.coordinatorOf('g'))
    const offsets = both.flatMap((topic) => commit({ ...topic, groupId: 'g' }, 1).topics)
    const committed = await alice.call(1, Api.offsetCommit, 9, { groupId: 'g', topics: offsets })
    expect(committed.topics.map(errorCodes)).toEqual([[29], []])
    const stored = await admin.call(1, Api.offsetFetch, 7, { groupId: 'g', topics: null })
    expect(stored.topics).toMatchObject([{ name: 'orders' }])

    const configs = [{ name: 'retention.ms', value: '99999999' }]
    const resources = both.map(({ name }) => ({ resourceType: 2, resourceName: name, configs }))
    const grown = both.map(({ name }) => ({ name, count: 2, assignments: null }))
    const created = ['other', 'orders'].map((name) => ({
      name,
      numPartitions: 1,
      replicationFactor: 1,
    }))
    const results = [
      (await alice.call(1, Api.alterConfigs, 2, { resources })).responses,
      (await alice.call(1, Api.createPartitions, 3, { topics: grown })).results,
      (await alice.call(1, Api.deleteTopics, 5, { topicNames: ['secret', 'orders'] })).responses,
      (await alice.call(1, Api.createTopics, 7, { topics: created })).topics,
    ]
    for (const list of results)
      expect(list.map(({ errorCode }) => errorCode).sort()).toEqual([0, 29])
  }),
)

test(
  'A refusal by name is the same whether or not the topic exists',
  secured(async ({ admin, login }) => {
    await grant(admin, [ALL_GROUPS])
    await admin.retry(() => admin.coordinatorOf('g'))
    const alice = await login('alice')
    const names = { name: 'secret', fresh: 'secret', groupId: 'g', topicId: ZERO_UUID }
    const fixture = { ...names, tokenId: '', hmac: new Uint8Array() }
    const { apiKeys } = await admin.call(1, Api.apiVersions, 0, {})
    const probe = async (): Promise<unknown[]> => {
      const responses = []
      for (const row of TABLE.filter(({ needs }) => needs.includes('Topic.'))) {
        const { minVersion = 0, maxVersion = 0 } =
          apiKeys.find(({ apiKey }) => apiKey === row.key) ?? {}
        for (let version = row.from ?? minVersion; version <= (row.to ?? maxVersion); version++) {
          responses.push(row.title, await row.send(alice, version, fixture))
        }
      }
      return responses
    }
    const before = await probe()
    await admin.produce(await admin.createTopic('secret'), ['hidden'])
    expect(await probe()).toEqual(before)
  }),
)

test(
  'A page cursor skips hidden topics',
  secured(async ({ admin, login }) => {
    for (const name of ['a', 'hidden', 'orders']) await admin.createTopic(name)
    await grant(admin, [acl(), acl({ resourceName: 'a' })])
    const alice = await login('alice')
    const page = await alice.call(1, Api.describeTopicPartitions, 0, { responsePartitionLimit: 1 })
    expect(page).toMatchObject({ topics: [{ name: 'a' }], nextCursor: { topicName: 'orders' } })
  }),
)

test(
  'Produce follows grants and roles on an open connection',
  secured(async ({ admin, login, cluster }) => {
    const orders = await admin.createTopic('orders')
    const alice = await login('alice')
    const code = async () => (await alice.produceTo(1, orders, ['v'])).errorCode
    await grant(admin, [acl({ principal: 'Role:writers', operation: WRITE })])
    expect(await code()).toBe(29)
    await assign(admin, 'writers', 'User:alice')
    expect([await code(), await code()]).toEqual([0, 0])
    await assign(admin, 'writers', 'User:alice', false)
    expect(await code()).toBe(29)
    const unacknowledged = alice.produceTo(1, orders, ['v'], { acks: 0 })
    await expect(unacknowledged).rejects.toThrow('the connection closed')
    expect(await admin.readAll(orders)).toHaveLength(2)
    expect(cluster.logged('access denied').map(({ fields }) => fields['fix'])).toEqual([
      'stratalog acl grant User:alice --operation Write --topic orders',
    ])
  }),
)

test(
  'A waiting fetch gets no record that was written after a revocation',
  secured(async ({ admin, login, cluster }) => {
    const orders = await admin.createTopic('orders')
    await grant(admin, [acl()])
    const waiting = (await login('alice')).fetchFrom(1, orders, 0, { maxWaitMs: 5000 })
    await cluster.sleep(500)
    await revoke(admin, [acl()])
    await admin.produce(orders, ['late'])
    expect(await waiting).toMatchObject({ errorCode: 29, records: [] })
  }),
)

test(
  'A fetch session serves only its principal and follows its rights',
  secured(async ({ admin, login }) => {
    const orders = await admin.createTopic('orders')
    await grant(admin, [acl()])
    const [alice, bob] = [await login('alice'), await login('bob')]
    const { sessionId } = await alice.call(
      1,
      Api.fetch,
      12,
      fetchBody(orders, 0, { sessionEpoch: 0 }),
    )
    const next = (sessionEpoch: number, client = alice) =>
      client.call(1, Api.fetch, 12, { sessionId, sessionEpoch })
    expect(await next(1, bob)).toMatchObject({ errorCode: 70, responses: [] })
    await next(-1, bob)
    expect(errorCodes(await next(1))).toEqual([])
    await revoke(admin, [acl()])
    expect(errorCodes(await next(2))).toEqual([29])
  }),
)

test(
  'A refused FindCoordinator does not create the offsets topic',
  secured(async ({ login, cluster }) => {
    await expect((await login('alice')).coordinatorOf('g')).rejects.toThrow('GROUP_AUTHORIZATION')
    await cluster.sleep(1000)
    expect(cluster.machine(1).broker.member.image().topicNames()).toEqual([])
  }),
)

test(
  'Responses list only the authorized operations and settings',
  secured(async ({ admin, login }) => {
    const group = acl({ resourceType: 3, resourceName: 'g' })
    await grant(admin, [acl(), group, acl({ ...CLUSTER, operation: CREATE })])
    const alice = await login('alice')
    const topics = [{ name: 'orders', numPartitions: 1, replicationFactor: 1 }]
    expect((await alice.call(1, Api.createTopics, 7, { topics })).topics).toMatchObject([
      { errorCode: 0, topicConfigErrorCode: 29, configs: [], numPartitions: -1 },
    ])
    const readAndDescribe = 0b1_0000_1000
    const described = { topics: [{ topicAuthorizedOperations: readAndDescribe }] }
    const flags = {
      includeTopicAuthorizedOperations: true,
      includeClusterAuthorizedOperations: true,
    }
    expect(await alice.call(1, Api.metadata, 10, { topics, ...flags })).toMatchObject({
      ...described,
      clusterAuthorizedOperations: 0,
    })
    expect(await alice.call(1, Api.describeTopicPartitions, 0, {})).toMatchObject(described)
    await alice.retry(() => alice.coordinatorOf('g'))
    const { groups } = await alice.call(1, Api.describeGroups, 5, {
      groups: ['g'],
      includeAuthorizedOperations: true,
    })
    expect(groups[0]?.authorizedOperations).toBe(readAndDescribe)
    await grant(admin, [acl({ ...CLUSTER, operation: DESCRIBE })])
    const { clusterAuthorizedOperations } = await alice.call(1, Api.describeCluster, 2, flags)
    expect(clusterAuthorizedOperations).toBe(0b1_0010_0000)
  }),
)

test(
  'The right to alter settings gives no other right and reveals no secret',
  secured(async ({ admin, login }) => {
    await admin.createTopic('orders')
    const operation = ALTER_CONFIGS
    await grant(admin, [
      acl({ operation }),
      acl({ ...CLUSTER, operation }),
      acl({ ...CLUSTER, operation: DESCRIBE }),
    ])
    const alice = await login('alice')
    const guarded = [
      ...SECURITY_TABLES.flatMap(({ settings }) => settings),
      ...BROKER_SETTINGS.filter(
        ({ name, type }) =>
          type === 'password' ||
          /listen|\.file$|^(store|http|cluster|internal|network)\./.test(name),
      ),
    ]
    expect(guarded.filter(({ dynamic }) => dynamic === true)).toEqual([])
    const targets = [
      { resourceType: 4, resourceName: '1' },
      { resourceType: 4, resourceName: '' },
      { resourceType: 2, resourceName: 'orders' },
    ]
    const attempts = {
      'super.users': 'User:alice',
      'authorizer.class.name': '',
      'allow.everyone.if.no.acl.found': 'true',
      'listener.name.sasl_plaintext.sasl.enabled.mechanisms': 'OAUTHBEARER',
      'delegation.token.secret.key': 'x'.repeat(40),
      'store.mirrors': 'copy=memory:',
    }
    const responses: unknown[] = []
    for (const [name, value] of Object.entries(attempts)) {
      for (const configOperation of [0, 2]) {
        const resources = targets.map((target) => ({
          ...target,
          configs: [{ name, value, configOperation }],
        }))
        const response = await alice.call(1, Api.incrementalAlterConfigs, 1, { resources })
        expect(errorCodes(response), name).toHaveLength(targets.length)
        responses.push(response)
      }
    }
    const described = await alice.call(1, Api.describeConfigs, 4, {
      resources: targets,
      includeSynonyms: true,
    })
    const secret = described.results[0]?.configs.find(
      ({ name }) => name === 'delegation.token.secret.key',
    )
    expect(secret).toMatchObject({ isSensitive: true, value: null })
    expect(JSON.stringify([responses, described])).not.toContain(SECRET)
    const { metadata } = await alice.call(1, Api.describeReplicas, 0, { includeMetadata: true })
    expect(Buffer.from(metadata).toString()).toContain('orders')
    expect(Buffer.from(metadata).toString()).not.toMatch(/scram/i)
  }),
)
