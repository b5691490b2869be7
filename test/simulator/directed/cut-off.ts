// Brokers that clients reach and their peers do not.
import assert from 'node:assert/strict'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Api, fetchBody, type TopicRef } from '../../broker/requests.ts'
import { world } from '../../services/transactions/producer.ts'
import type { SimCluster } from '../cluster.ts'
import type { Scenarios } from './support.ts'

const { NOT_COORDINATOR, NOT_LEADER_OR_FOLLOWER } = ErrorCode
/** The time in which a broker must notice the cut. */
export const NOTICE_MS = 5000

/** The leader that a broker names, and whether it keeps the connection for a further request. */
async function ask(cluster: SimCluster, id: number, { name }: TopicRef) {
  const client = cluster.newClient('client')
  const { topics } = await client.call(id, Api.metadata, 12, { topics: [{ name }] })
  const further = client.call(id, Api.fetch, 12, { maxWaitMs: 0, topics: [] })
  const isKept = await further.then(
    () => true,
    () => false,
  )
  return { leader: topics[0]?.partitions[0]?.leaderId, isKept }
}

async function fetchAt(cluster: SimCluster, id: number, topic: TopicRef, at: number, rackId = '') {
  const body = { ...fetchBody(topic, at), rackId }
  const { responses } = await cluster.newClient('client').call(id, Api.fetch, 16, body)
  return responses[0]?.partitions[0]
}

export const CUT_OFF: Scenarios = {
  'A cut-off broker names no leader in its own place, and ends the connection': world(
    {},
    async ({ topic }, cluster) => {
      const foreign = await cluster.client.createTopic('foreign', { replicas: [[2, 3]] })
      const single = await cluster.client.createTopic('single', { replicas: [[1]] })
      for (const one of [topic, single]) await cluster.client.produce(one, ['a'])
      cluster.isolate([1])
      await cluster.sleep(NOTICE_MS)
      assert.deepEqual(await ask(cluster, 1, topic), { leader: -1, isKept: false })
      assert.deepEqual(await ask(cluster, 1, foreign), { leader: 2, isKept: false })
      assert.equal((await ask(cluster, 1, single)).leader, 1)
      cluster.heal()
      await cluster.sleep(NOTICE_MS)
      const { leader = -1, isKept } = await ask(cluster, 1, topic)
      assert.ok(leader > 0 && isKept)
    },
  ),

  'A broker whose links are reset as it is cut off does not take its peers for dead': world(
    {},
    async ({ topic }, cluster) => {
      await cluster.client.produce(topic, ['a'])
      cluster.isolate([1])
      for (const id of [2, 3])
        cluster.network.reset(cluster.machine(1).host, cluster.machine(id).host)
      await cluster.sleep(NOTICE_MS)
      assert.deepEqual(await ask(cluster, 1, topic), { leader: -1, isKept: false })
    },
  ),

  'A broker repeats a request to catch up that its link has lost': world({}, async (_, cluster) => {
    const [controller] = cluster.running.filter(({ broker }) => broker.member.isController)
    const [other] = cluster.running.filter((machine) => machine !== controller)
    assert.ok(controller && other)
    cluster.network.cut(controller.host, other.host, true)
    let isDone = false
    const catchingUp = other.broker.log.fresh.catchUp().then(() => (isDone = true))
    await cluster.sleep(100)
    cluster.network.reset(controller.host, other.host)
    cluster.heal()
    await cluster.sleep(1000)
    assert.ok(isDone, 'The broker still waits')
    await catchingUp
  }),

  'A cut-off broker sends its consumers away once they have read its records': world(
    {},
    async ({ topic }, cluster) => {
      const followed = await cluster.client.createTopic('followed', { replicas: [[2, 1, 3]] })
      for (const one of [topic, followed]) await cluster.client.produce(one, ['a'])
      await cluster.sleep(1000)
      assert.equal((await fetchAt(cluster, 1, followed, 1, 'near'))?.errorCode, 0)
      cluster.isolate([1])
      await cluster.sleep(NOTICE_MS)
      assert.equal((await fetchAt(cluster, 1, topic, 0))?.errorCode, 0)
      const atEnd = await fetchAt(cluster, 1, topic, 1)
      assert.equal(atEnd?.errorCode, NOT_LEADER_OR_FOLLOWER)
      assert.equal(atEnd.currentLeader.leaderId, -1)
      const fromFollower = await fetchAt(cluster, 1, followed, 1, 'near')
      assert.equal(fromFollower?.errorCode, NOT_LEADER_OR_FOLLOWER)
    },
  ),

  'A cut-off coordinator sends its members away, also those that wait for a rebalance': world(
    {},
    async (_, cluster) => {
      const { client } = cluster
      const id = await client.retry(() => client.coordinatorOf('g'))
      const protocols = [{ name: 'range', metadata: new Uint8Array(0) }]
      const timeouts = { sessionTimeoutMs: 45_000, rebalanceTimeoutMs: 300_000 }
      const group = { groupId: 'g', memberId: '', protocolType: 'x', protocols, ...timeouts }
      const { memberId, generationId } = await client.call(id, Api.joinGroup, 3, group)
      const member = { groupId: 'g', memberId, generationId }
      await client.call(id, Api.syncGroup, 2, { ...member, assignments: [] })
      const joining = cluster.newClient('client').call(id, Api.joinGroup, 3, group)
      cluster.isolate([id])
      await cluster.sleep(NOTICE_MS)
      assert.equal((await client.call(id, Api.heartbeat, 2, member)).errorCode, NOT_COORDINATOR)
      assert.equal((await joining).errorCode, NOT_COORDINATOR)
      const found = await client.call(id, Api.findCoordinator, 3, { key: 'g', keyType: 0 })
      assert.equal(found.errorCode, ErrorCode.COORDINATOR_NOT_AVAILABLE)
    },
  ),

  'The survivor of two dead brokers keeps its consumers': world({}, async ({ topic }, cluster) => {
    await cluster.client.produce(topic, ['a'])
    for (const id of [2, 3]) cluster.machine(id).kill()
    await cluster.sleep(2 * NOTICE_MS)
    assert.deepEqual(await ask(cluster, 1, topic), { leader: 1, isKept: true })
    assert.equal((await fetchAt(cluster, 1, topic, 1))?.errorCode, 0)
  }),
}
