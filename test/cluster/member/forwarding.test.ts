// Controller calls through other brokers, and how brokers catch up with their results.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import type { ControllerApi } from '../../../src/cluster/controller-api.ts'
import type { ImageDelta } from '../../../src/cluster/image-delta.ts'
import { encodeValues } from '../../../src/cluster/member/forward/plain-data.ts'
import { FORWARD } from '../../../src/cluster/member/methods.ts'
import { anonymousIdentity } from '../../../src/security/identity.ts'
import { Api } from '../../broker/requests.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { controllerOf, create, followerOf, memberOf, settled } from './support.ts'

const QUORUM = {
  topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
}
const NEW_TOPIC = { name: 'new', partitions: 2, replicas: 1, assignments: [], configs: [] }

test('a change responds once all live brokers have it, or after 250 ms', () =>
  SimCluster.run({ brokers: 4 }, async (cluster) => {
    const slow = cluster.machine(4)
    slow.pause()
    void cluster.sleep(100).then(() => slow.resume())
    await create(followerOf(cluster), 'first')
    expect(memberOf(slow).image().topicNames()).toEqual(['first'])
    slow.pause()
    const startMs = cluster.nowMs
    await create(followerOf(cluster), 'second')
    expect(cluster.nowMs - startMs).toBeLessThan(300)
  }))

test.each<[string, (api: ControllerApi) => Promise<unknown>]>([
  ['createTopics', (api) => api.createTopics([NEW_TOPIC], false)],
  ['deleteTopics', (api) => api.deleteTopics([{ name: 'old', topicId: null }])],
  [
    'createPartitions',
    (api) => api.createPartitions([{ name: 'old', count: 3, assignments: null }], false),
  ],
])('%s succeeds if the controller dies between commit and response', (_, change) =>
  SimCluster.run({}, async (cluster) => {
    const [controller, via] = [controllerOf(cluster), followerOf(cluster)]
    await create(via, 'old')
    await cluster.sleep(2000)
    memberOf(controller).subscribe(() => controller.clock.turn(() => controller.kill()))
    expect(await change(memberOf(via).controller)).toMatchObject([{ code: 0 }])
    expect(controller.state).toBe('down')
    expect(await change(memberOf(via).controller)).not.toMatchObject([{ code: 0 }])
  }),
)

test('a repeated call whose author is revoked meanwhile has an unknown outcome', () =>
  SimCluster.run({}, async (cluster) => {
    const [controller, via] = [controllerOf(cluster), followerOf(cluster)]
    await cluster.sleep(2000)
    const ann = { ...anonymousIdentity({ host: '', listener: '' }), principal: 'User:ann' }
    const api = memberOf(via).controllerFor({ identity: { ...ann, mechanism: 'mTLS' } })
    const rules = { decoyKey: '', superUsers: [], mechanisms: [] }
    memberOf(controller).subscribe(() => controller.clock.turn(() => controller.kill()))
    await expect(
      api.alterAccess({ action: 'revoke', subject: ann.principal }, rules),
    ).rejects.toMatchObject({ code: ErrorCode.REQUEST_TIMED_OUT })
    await expect(api.createTopics([NEW_TOPIC], false)).rejects.toThrow(/^Log in again/)
  }))

test('the controller runs a repeated call once, and rejects the method of a newer version', () =>
  SimCluster.run({}, async (cluster) => {
    const via = followerOf(cluster)
    const { peers, identity, controllerId } = memberOf(via)
    const limits = { deadlineMs: via.clock.monotonicMs() + 1000 }
    const call = (id: string, method = 'allocateProducerIds') =>
      peers.call(FORWARD, controllerId, { id, method, body: encodeValues([identity]) }, limits)
    const first = await call('a')
    expect(await call('a')).toEqual(first)
    expect(await call('b')).not.toEqual(first)
    await expect(call('c', 'future')).rejects.toThrow('upgrade all brokers')
  }))

test.each(['controller', 'follower'])(
  'a %s without a quorum responds with error codes, says why and can stop',
  (role) =>
    SimCluster.run({}, async (cluster) => {
      const survivor = role === 'controller' ? controllerOf(cluster) : followerOf(cluster)
      for (const machine of cluster.machines) if (machine !== survivor) machine.powerCut()
      const { client } = cluster
      client.requestTimeoutMs = 10_000
      const topics = [{ name: 'orders', numPartitions: 1, replicationFactor: 1 }]
      expect(
        (await client.call(survivor.id, Api.createTopics, 5, { topics, timeoutMs: 30_000 })).topics,
      ).toMatchObject([
        {
          errorCode: ErrorCode.REQUEST_TIMED_OUT,
          errorMessage: 'The cluster has no controller: start a majority of brokers 1, 2, 3',
        },
      ])
      expect(
        (await client.call(survivor.id, Api.initProducerId, 1, { transactionalId: null }))
          .errorCode,
      ).not.toBe(0)
      const described = await client.call(survivor.id, Api.describeQuorum, 2, QUORUM)
      expect(described.topics[0]?.partitions).toMatchObject([
        { errorCode: ErrorCode.REQUEST_TIMED_OUT, leaderId: -1 },
      ])
      expect(cluster.logged('start a majority of the voters')).toHaveLength(1)
      const pending = create(survivor, 'late').catch((error: unknown) => error)
      const startMs = cluster.nowMs
      await survivor.stop()
      expect(cluster.nowMs - startMs).toBeLessThan(4000)
      expect(await pending).toMatchObject({ code: ErrorCode.NOT_CONTROLLER })
    }),
)

test('DescribeQuorum on a follower shows voters, observers and lag', () =>
  SimCluster.run({ brokers: 4 }, async (cluster) => {
    cluster.machine(4).kill()
    await cluster.sleep(5000)
    const { topics } = await cluster.client.call(
      followerOf(cluster).id,
      Api.describeQuorum,
      2,
      QUORUM,
    )
    const {
      leaderId,
      highWatermark = 0,
      currentVoters = [],
      observers = [],
    } = topics[0]?.partitions[0] ?? {}
    expect(leaderId).toBe(controllerOf(cluster).id)
    expect(currentVoters).toMatchObject(
      [1, 2, 3].map((replicaId) => ({ replicaId, logEndOffset: highWatermark })),
    )
    expect(observers).toMatchObject([{ replicaId: 4 }])
    expect(observers[0]?.logEndOffset).toBeLessThan(highWatermark)
    expect(observers[0]?.lastFetchTimestamp).toBeLessThan(cluster.clock.wallMs() - 4500)
  }))

test('a restarted follower keeps the records of a topic that its stored commit index lacks', () =>
  SimCluster.run({}, async (cluster) => {
    const machine = followerOf(cluster)
    const topic = await cluster.client.createTopic('orders', { replicas: [[machine.id]] })
    await cluster.client.produce(topic, ['a'])
    const before = await cluster.client.describe(topic)
    machine.kill()
    cluster.network.latencyMs = [30, 30]
    await machine.start()
    expect(await cluster.client.readAll(topic)).toMatchObject([{ value: 'a' }])
    expect((await cluster.client.describe(topic)).leaderEpoch).toBeGreaterThan(before.leaderEpoch)
  }))

test('an installed snapshot reaches subscribers and deletes removed topics', () =>
  SimCluster.run(
    { settings: { 'metadata.log.max.record.bytes.between.snapshots': '1' } },
    async (cluster) => {
      const [controller, machine] = [controllerOf(cluster), followerOf(cluster)]
      const topic = await cluster.client.createTopic('old', { replicas: [[machine.id]] })
      await cluster.client.produce(topic, ['a'])
      const hasFiles = (): boolean =>
        machine.disk.paths().some((path) => /^topics\/.*\.seg$/.test(path))
      await machine.stop()
      await machine.start()
      expect(hasFiles()).toBe(true)
      const deltas: ImageDelta[] = []
      memberOf(machine).subscribe((delta) => deltas.push(delta))
      cluster.isolate([machine.id])
      cluster.network.reset(machine.host, controller.host)
      await memberOf(controller).controller.deleteTopics([{ name: 'old', topicId: null }])
      await create(controller, 'new')
      cluster.heal()
      await cluster.until(() => !hasFiles())
      await settled(cluster, [1, 2, 3])
      expect(deltas[0]).toMatchObject({
        removedTopics: [{ name: 'old' }],
        partitions: [{ index: 0 }],
      })
    },
  ))
