// The rows of groups, one for each type. A member speaks its type's protocol, reads one record and
// stays in the group. The brokers' sessions are long enough for it to send no heartbeats meanwhile.
import { deepStrictEqual, strictEqual } from 'node:assert'
import { must } from '../../../src/base/assert.ts'
import { errorName } from '../../../src/base/error-codes.ts'
import { operation } from '../../../src/kafka-connection/dialer.ts'
import type { Client } from '../../../src/manage/client/client.ts'
import type { BrokerConnection } from '../../../src/kafka-connection/connection.ts'
import { check, isRetriableCode } from '../../../src/manage/client/retry.ts'
import type { Input } from '../../../src/wire/schema.ts'
import type { Pair } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import { Thread } from '../../services/groups/streams/thread.ts'
import { topologyOf } from '../../services/groups/streams/topologies.ts'
import type { Service } from '../table.ts'
import { TIERED, patiently, type User } from '../user.ts'

/** The longest session of a member. */
export const SESSION_MS = 1_800_000
const LEAVE = -1

/** Sends one request in this version. */
export const ask = <Q, R>(
  broker: BrokerConnection,
  [{ request, response }, version]: readonly [Pair<Q, R>, number],
  body: Input<Q>,
): Promise<R> => broker.call(operation(request, response, version), body)

/** A member. Each method returns an error code. */
interface Member {
  readonly id: { memberId: string; epoch: number }
  /** Joins if the epoch is 0, and leaves if it is LEAVE. */
  beat(coordinator: BrokerConnection): Promise<number>
}

type NewMember = (groupId: string, topic: string, memberId: string) => Member

const classicMember: NewMember = (groupId, topic) => {
  const id = { memberId: '', epoch: 0 }
  const metadata = Buffer.from([
    0,
    0,
    0,
    0,
    0,
    1,
    0,
    topic.length,
    ...Buffer.from(topic),
    0,
    0,
    0,
    0,
  ])
  const beat = async (broker: BrokerConnection): Promise<number> => {
    const own = { groupId, memberId: id.memberId, generationId: id.epoch }
    if (id.epoch === LEAVE) return (await ask(broker, [Api.leaveGroup, 2], own)).errorCode
    if (id.epoch > 0) return (await ask(broker, [Api.heartbeat, 2], own)).errorCode
    const { errorCode, memberId, generationId } = await ask(broker, [Api.joinGroup, 3], {
      ...own,
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: 500,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata }],
    })
    if (errorCode !== 0) return errorCode
    Object.assign(id, { memberId, epoch: generationId })
    const assignments = [{ memberId, assignment: new Uint8Array(0) }]
    const body = { groupId, memberId, generationId, assignments }
    return (await ask(broker, [Api.syncGroup, 2], body)).errorCode
  }
  return { id, beat }
}

/** A member of one of the types with a heartbeat of their own. */
function beating(
  memberId: string,
  send: (
    broker: BrokerConnection,
    epoch: number,
  ) => Promise<{ errorCode: number; memberEpoch: number }>,
): Member {
  const id = { memberId, epoch: 0 }
  const beat = async (broker: BrokerConnection): Promise<number> => {
    const { errorCode, memberEpoch } = await send(broker, id.epoch)
    if (errorCode === 0) id.epoch = memberEpoch
    return errorCode
  }
  return { id, beat }
}

const consumerMember: NewMember = (groupId, topic, memberId) =>
  beating(memberId, (broker, memberEpoch) => {
    const joins = { subscribedTopicNames: [topic], rebalanceTimeoutMs: 5000, topicPartitions: [] }
    const body = { groupId, memberId, memberEpoch, ...(memberEpoch === 0 && joins) }
    return ask(broker, [Api.consumerGroupHeartbeat, 1], body)
  })

const shareMember: NewMember = (groupId, topic, memberId) =>
  beating(memberId, (broker, memberEpoch) => {
    const subscribedTopicNames = memberEpoch === 0 ? [topic] : null
    const body = { groupId, memberId, memberEpoch, subscribedTopicNames }
    return ask(broker, [Api.shareGroupHeartbeat, 1], body)
  })

const streamsMember: NewMember = (groupId, topic, memberId) => {
  const thread = new Thread(memberId, {}, topologyOf({ sourceTopics: [topic] }))
  return beating(memberId, async (broker, memberEpoch) => {
    // Like Kafka 4.3's clients, it reports no task offsets. The last release refuses them.
    const body = thread.request({ groupId, memberEpoch, taskOffsets: null, taskEndOffsets: null })
    const response = await ask(broker, [Api.streamsGroupHeartbeat, 0], body)
    thread.receive(response)
    thread.apply()
    return response
  })
}

/** Moves a member past the record at `offset`. */
type Consume = (client: Client, name: string, member: Member, offset: number) => Promise<void>

const commit: Consume = async (client, name, { id }, offset) => {
  const { topics } = await ask(await client.coordinatorOf(name), [Api.offsetCommit, 9], {
    groupId: name,
    memberId: id.memberId,
    generationIdOrMemberEpoch: id.epoch,
    topics: [{ name, partitions: [{ partitionIndex: 0, committedOffset: offset + 1 }] }],
  })
  check(must(topics[0]?.partitions[0], 'A partition').errorCode, 'Cannot commit')
}

const acknowledge: Consume = async (client, name, { id }, offset) => {
  const { topicId } = must((await client.metadata([name])).topics[0], 'A topic')
  const leader = await client.leaderOf(name, 0)
  const own = { groupId: name, memberId: id.memberId }
  const fetched = await ask(leader, [Api.shareFetch, 2], {
    ...own,
    ...{ shareSessionEpoch: 0, maxWaitMs: 3000, maxRecords: 1, batchSize: 1, shareAcquireMode: 1 },
    topics: [{ topicId, partitions: [{ partitionIndex: 0 }] }],
  })
  const [acquired] = fetched.responses[0]?.partitions[0]?.acquiredRecords ?? []
  strictEqual(acquired?.firstOffset, offset, JSON.stringify(fetched))
  const acknowledgementBatches = [
    { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [1] },
  ]
  const { responses } = await ask(leader, [Api.shareAcknowledge, 2], {
    ...own,
    shareSessionEpoch: LEAVE,
    topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
  })
  check(must(responses[0]?.partitions[0], 'A partition').errorCode, 'Cannot acknowledge')
}

/** Returns the offset of a group in partition 0, or null. */
export async function offsetOf(user: User, group: string): Promise<number | null> {
  const { code, out, err } = await user.run(`group describe ${group} --json`)
  if (code !== 0 && /no group|not exist/.test(err)) return null
  strictEqual(code, 0, err)
  const { partitions } = JSON.parse(out) as {
    partitions: { partition: number; committed: number | null }[]
  }
  return partitions.find(({ partition }) => partition === 0)?.committed ?? null
}

/** The group and its topic have the same name. */
function groupRow(name: string, newMember: NewMember, consume: Consume, setting: string): Service {
  let member: Member | null = null
  const beat = (user: User, own: Member): Promise<string> =>
    user.kafka(async (client) => {
      const code = await own.beat(await client.coordinatorOf(name))
      if (isRetriableCode(code)) check(code, 'Cannot send a heartbeat')
      user.heard.push(`A member of ${name} gets ${errorName(code)}`)
      return errorName(code)
    })
  const leave = async (user: User): Promise<void> => {
    if (member !== null) await beat(user, Object.assign(member, (member.id.epoch = LEAVE)))
    member = null
  }
  const work = async (user: User): Promise<void> => {
    await leave(user)
    await user.log.produce(name, [{ value: 'a' }, { value: 'b' }], { partition: 0 })
    const from = (await offsetOf(user, name)) ?? 0
    const { offset } = must(
      (await user.records(name)).find((one) => one.offset >= from),
      'A record',
    )
    const own = (member = newMember(name, name, `m${Date.now()}`))
    user.clients.set(name, () => leave(user))
    await patiently(async () => {
      strictEqual(await beat(user, own), 'NONE')
      await user.kafka((client) => consume(client, name, own, offset))
    })
    await patiently(async () => deepStrictEqual(await offsetOf(user, name), offset + 1))
  }
  return {
    keeps: 'Offsets, settings and members',
    topics: [name],
    async fill(user) {
      await user.log.createTopic(name, { partitions: 1, settings: TIERED })
      await user.ok(`group alter ${name} --config ${setting}`)
      await work(user)
    },
    read: async (user) => ({
      offset: await offsetOf(user, name),
      settings: await user.json(`group settings ${name}`),
      isMember: member === null || (await beat(user, member)) === 'NONE',
    }),
    work,
  }
}

const INTERVAL = 'heartbeat.interval.ms=6000'

/** The rows. */
export const classic = (): Service =>
  groupRow('classic', classicMember, commit, `consumer.${INTERVAL}`)
export const consumer = (): Service =>
  groupRow('consumer', consumerMember, commit, `consumer.${INTERVAL}`)
export const streams = (): Service =>
  groupRow('streams', streamsMember, commit, `streams.${INTERVAL}`)
export const share = (): Service =>
  groupRow('share', shareMember, acknowledge, 'share.auto.offset.reset=earliest')
