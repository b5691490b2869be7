// Tests the minimal admin APIs over the wire in every version. The expected codes are those of a
// single Apache Kafka 4.3.1 broker without an authorizer, quotas or transactions.
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { UnservedError } from '../../src/base/errors.ts'
import type * as m48 from '../../src/wire/messages/48-describe-client-quotas.ts'
import type * as m49 from '../../src/wire/messages/49-alter-client-quotas.ts'
import type * as m50 from '../../src/wire/messages/50-describe-user-scram-credentials.ts'
import { createTelemetry } from '../../src/platform/telemetry.ts'
import type { Input } from '../../src/wire/schema.ts'
import { batchOf, Client, BrokerFixture, openBroker, versionsOf } from './fixture.ts'
import type { Pair } from './fixture.ts'
import type { TopicRef } from './requests.ts'
import { Api, createTopic, newProducer, produce } from './requests.ts'

let lab: BrokerFixture
let client: Client
let topic: TopicRef
let self: number
beforeAll(async () => {
  lab = await BrokerFixture.memory()
  client = await lab.client()
  topic = await createTopic(client, { name: 'known', partitions: 2 })
  self = (await client.call(Api.describeCluster, 0, {})).controllerId
})
afterAll(() => lab.close())

/** Calls an API in every version and returns the responses. */
const inAll = async <Q, R>(api: Pair<Q, R>, body: Input<Q>): Promise<readonly R[]> => {
  const answers: R[] = []
  for (const version of versionsOf(api)) answers.push(await client.call(api, version, body))
  return answers
}

describe('without an authorizer', () => {
  const acl = {
    resourceType: 2,
    resourceName: 'x',
    principal: 'User:a',
    host: '*',
    operation: 3,
    permissionType: 3,
  }
  const filter = { resourceTypeFilter: 1, operation: 1, permissionType: 1 }
  const SECURITY_DISABLED = 54

  test('ACLs cannot be described or changed [A8]', async () => {
    for (const one of await inAll(Api.describeAcls, filter)) {
      expect(one).toMatchObject({ errorCode: SECURITY_DISABLED, resources: [] })
    }
    const creations = [acl, acl]
    for (const one of await inAll(Api.createAcls, { creations })) {
      expect(one.results.map(({ errorCode }) => errorCode)).toEqual([54, 54])
    }
    const filters = [filter, filter]
    for (const one of await inAll(Api.deleteAcls, { filters })) {
      expect(one.filterResults.map(({ errorCode }) => errorCode)).toEqual([54, 54])
    }
  })

  test('delegation tokens are refused [A8]', async () => {
    const hmac = new Uint8Array(4)
    const answers = [
      ...(await inAll(Api.createDelegationToken, {})),
      ...(await inAll(Api.renewDelegationToken, { hmac })),
      ...(await inAll(Api.expireDelegationToken, {
        hmac,
      })),
      ...(await inAll(Api.describeDelegationToken, {})),
    ]
    expect(answers).toHaveLength(10)
    expect(new Set(answers.map(({ errorCode }) => errorCode))).toEqual(new Set([64]))
  })

  test('no user has SCRAM credentials', async () => {
    const ask = async (users: m50.DescribeUserScramCredentialsRequest['users']) => {
      const answer = must((await inAll(Api.describeUserScramCredentials, { users }))[0], 'answer')
      return [answer.errorCode, answer.results.map(({ user, errorCode }) => [user, errorCode])]
    }
    expect(await ask(null)).toEqual([0, []])
    expect(await ask([])).toEqual([0, []])
    const named = ['a', 'b', 'a'].map((name) => ({ name }))
    expect(await ask(named)).toEqual([0, [['a', 92], ['b', 91]]]) // prettier-ignore
  })
})

describe('with one broker', () => {
  test('ElectLeaders finds nothing to elect [A9]', async () => {
    const api = Api.electLeaders
    const topicPartitions = [
      { topic: 'known', partitions: [0, 1, 7] },
      { topic: 'absent', partitions: [0] },
    ]
    for (const electionType of [0, 1]) {
      for (const one of await inAll(api, { electionType, topicPartitions })) {
        const codes = one.replicaElectionResults.map(({ partitionResult }) =>
          partitionResult.map(({ errorCode }) => errorCode),
        )
        expect([one.errorCode, codes]).toEqual([0, [[84, 84, 3], [3]]])
      }
    }
    for (const one of await inAll(api, { topicPartitions: null })) {
      const results = one.replicaElectionResults.flatMap(({ partitionResult }) => partitionResult)
      expect([one.errorCode, results]).toEqual([0, []])
    }
    const odd = await inAll(api, { electionType: 5, topicPartitions })
    // Version 0 has no type.
    expect(odd.map(({ errorCode }) => errorCode)).toEqual([0, 42, 42])
  })

  const moves: [string, string, number, readonly number[] | null, number][] = [
    ['to where it is', 'known', 0, [1], 0],
    ['nowhere, to call a move off', 'known', 0, null, 85],
    ['to a broker that is not there', 'known', 0, [77], 39],
    ['to no broker', 'known', 0, [], 39],
    ['to one broker twice', 'known', 0, [1, 1], 39],
    ['that does not exist', 'known', 9, [1], 3],
    ['of a topic that does not exist', 'absent', 0, null, 3],
  ]
  test.each(moves)('AlterPartitionReassignments moves a partition %s [A9]', async (...move) => {
    const [, name, partitionIndex, wanted, code] = move
    const replicas = wanted?.map((id) => (id === 1 ? self : id)) ?? null
    const answers = await inAll(Api.alterPartitionReassignments, {
      topics: [{ name, partitions: [{ partitionIndex, replicas }] }],
    })
    for (const { errorCode, responses } of answers) {
      expect([errorCode, responses[0]?.partitions[0]?.errorCode]).toEqual([0, code])
    }
  })

  test('ListPartitionReassignments reports none [A9]', async () => {
    const named = [{ name: 'known', partitionIndexes: [0, 9] }]
    for (const topics of [null, [], named]) {
      const answers = await inAll(Api.listPartitionReassignments, { topics })
      expect(answers[0]).toMatchObject({ errorCode: 0, topics: [] })
    }
  })

  test('AlterReplicaLogDirs knows one directory', async () => {
    const { results } = await client.call(Api.describeLogDirs, 4, { topics: null })
    const logDir = must(results[0], 'directory').logDir
    for (const [path, codes] of [
      [logDir, [0, 3]],
      ['/elsewhere', [57, 57]],
    ] as const) {
      const dirs = [{ path, topics: [{ name: 'known', partitions: [0, 9, 0] }] }]
      const api = Api.alterReplicaLogDirs
      for (const answer of await inAll(api, { dirs })) {
        const errorCodes = answer.results[0]?.partitions.map(({ errorCode }) => errorCode)
        expect(errorCodes).toEqual(codes)
      }
    }
  })

  test('DescribeQuorum reports one caught-up voter', async () => {
    const body = { topics: [{ topicName: '__cluster_metadata', partitions: [0, 1] }] }
    const topics = body.topics.map(({ topicName, partitions }) => ({
      topicName,
      partitions: partitions.map((partitionIndex) => ({ partitionIndex })),
    }))
    const api = Api.describeQuorum
    for (const [version, answer] of (await inAll(api, { topics })).entries()) {
      const [metadata, other] = answer.topics[0]?.partitions ?? []
      const { highWatermark, currentVoters, leaderId, leaderEpoch } = must(metadata, 'partition')
      expect(leaderId).toBe(self)
      expect(leaderEpoch).toBeGreaterThan(0)
      expect(highWatermark).toBeGreaterThan(0)
      expect(currentVoters).toMatchObject([{ replicaId: self, logEndOffset: highWatermark }])
      expect(other?.errorCode).toBe(3)
      const { host, port } = lab.broker.kafka
      const listeners = [{ name: 'PLAINTEXT', host, port }]
      expect(answer.nodes).toEqual(version < 2 ? [] : [{ nodeId: self, listeners }])
    }
  })
})

describe('client quotas', () => {
  type Component = Input<m48.ComponentData>
  const exact = { entityType: 'user', matchType: 0, match: 'a' }
  const filters: [string, readonly Component[], number][] = [
    ['none', [], 0],
    ['one user', [exact], 0],
    ['any client id', [{ entityType: 'client-id', matchType: 2, match: null }], 0],
    ['the default of addresses', [{ entityType: 'ip', matchType: 1, match: null }], 0],
    ['a type that is not known', [{ ...exact, entityType: 'colour' }], 35],
    ['a type without a name', [{ ...exact, entityType: '' }], 42],
    ['a match that is not known', [{ ...exact, matchType: 9 }], 42],
    ['an exact match of nothing', [{ ...exact, match: null }], 42],
    ['any match of a name', [{ ...exact, matchType: 2 }], 42],
    ['the same type twice', [exact, exact], 42],
    ['addresses and users', [exact, { ...exact, entityType: 'ip' }], 42],
  ]
  test.each(filters)('DescribeClientQuotas with filter: %s', async (_, components, code) => {
    const answers = await inAll(Api.describeClientQuotas, {
      components,
    })
    for (const { errorCode, entries } of answers) {
      expect([errorCode, entries]).toEqual([code, code === 0 ? [] : null])
    }
  })

  const user = { entityType: 'user', entityName: 'a' }
  const set = { key: 'producer_byte_rate', value: 1000, remove: false }
  const unset = { ...set, remove: true }
  const changes: [string, readonly Input<m49.AlterClientQuotasRequestEntryData>[], number[]][] = [
    ['removes what is not there', [{ entity: [user], ops: [unset] }], [0]],
    ['refuses a key that is not enforced', [{ entity: [user], ops: [{ ...set, key: 'x' }] }], [42]],
    ['refuses a type that is not known', [{ entity: [{ ...user, entityType: 'x' }] }], [42]],
    ['refuses an entity without parts', [{ entity: [], ops: [unset] }], [42]],
    ['refuses an empty name', [{ entity: [{ ...user, entityName: '' }] }], [42]],
    ['answers a doubled entity once', [{ entity: [user] }, { entity: [user] }], [42]],
  ]
  test.each(changes)('AlterClientQuotas %s', async (_, entries, codes) => {
    const answers = await inAll(Api.alterClientQuotas, {
      entries,
    })
    for (const answer of answers) {
      expect(answer.entries.map(({ errorCode }) => errorCode)).toEqual(codes)
    }
  })
})

test('UpdateFeatures refuses a feature that the broker lacks', async () => {
  const api = Api.updateFeatures
  const featureUpdates = [{ feature: 'metadata.version', maxVersionLevel: 1 }]
  const refused = await inAll(api, { featureUpdates })
  expect(refused.map(({ errorCode }) => errorCode)).toEqual([95, 95, 95])
  const none = await inAll(api, { featureUpdates: [] })
  expect(none.map(({ errorCode }) => errorCode)).toEqual([0, 0, 0])
})

test('DescribeProducers reports the producers of a partition', async () => {
  const producerId = await newProducer(client)
  const numbered = { producerId, producerEpoch: 0, baseSequence: 0 }
  await produce(client, topic, batchOf(['a', 'b'], { ...numbered, timestampMs: 5000 }))
  const topics = [
    { name: 'known', partitionIndexes: [0, 1, 9] },
    { name: 'no name', partitionIndexes: [0] },
  ]
  const [answer] = await inAll(Api.describeProducers, {
    topics,
  })
  const [known, odd] = must(answer, 'answer').topics
  expect(known?.partitions.map(({ errorCode }) => errorCode)).toEqual([0, 0, 3])
  expect(odd?.partitions[0]?.errorCode).toBe(17)
  expect(known?.partitions.map(({ activeProducers }) => activeProducers)).toEqual([
    [
      {
        producerId,
        producerEpoch: 0,
        lastSequence: 1,
        lastTimestamp: 5000,
        coordinatorEpoch: -1,
        currentTxnStartOffset: -1,
      },
    ],
    [],
    [],
  ])
})

describe('without transactions', () => {
  test('DescribeTransactions finds none', async () => {
    const [answer] = await inAll(Api.describeTransactions, { transactionalIds: ['a', ''] })
    expect(answer?.transactionStates.map(({ errorCode }) => errorCode)).toEqual([105, 42])
  })

  test('ListTransactions lists none, and names states that are not known', async () => {
    const api = Api.listTransactions
    const stateFilters = ['Ongoing', 'Nope', 'ongoing', 'Nope']
    for (const one of await inAll(api, { stateFilters })) {
      expect(one).toMatchObject({
        errorCode: 0,
        unknownStateFilters: ['Nope', 'ongoing'],
        transactionStates: [],
      })
    }
    const bad = await inAll(api, { transactionalIdPattern: '(' })
    expect(bad.map(({ errorCode }) => errorCode)).toEqual([0, 0, 128])
    for (const transactionalIdPattern of ['my\\-app.*', '(?i)app', '(?P<name>a)(?s:.)', '\\pL+']) {
      const good = await inAll(api, { transactionalIdPattern })
      expect(good.map(({ errorCode }) => errorCode)).toEqual([0, 0, 0])
    }
  })
})

test('an unsupported request closes the connection and is logged once [W6]', async () => {
  const telemetry = createTelemetry({ level: 'silent', processMetrics: false })
  const log = vi.spyOn(telemetry, 'log')
  const broker = await openBroker({ telemetry })
  const asks: readonly (readonly [number, number])[] = [
    [83, 9],
    [7, 0],
    [999, 0],
    [3, 99],
    [0, 99],
    [1, 99],
  ]
  for (let round = 0; round < 3; round++) {
    for (const [key, version] of asks) {
      const asking = await Client.connect(broker.address)
      const frame = new Uint8Array(18)
      const view = new DataView(frame.buffer)
      view.setInt32(0, 14)
      view.setInt16(4, key)
      view.setInt16(6, version)
      asking.write(frame)
      await asking.closed
    }
  }
  await broker.close()
  const warnings = log.mock.calls.filter(([level]) => level === 'warn')
  const reasons = warnings.map(([, , fields]) => fields?.['reason'])
  expect(reasons).toEqual([
    'InitializeShareGroupState, version 9, is not served',
    'The API with key 7, version 0, is not served',
    'The API with key 999, version 0, is not served',
    'Metadata, version 99, is not served',
    'Produce, version 99, is not served',
    'Fetch, version 99, is not served',
  ])
  expect(new UnservedError(null, 7, 0).message).toBe(reasons[1])
})
