// An administrator who changes topics and placement while faults strike. A task may be refused or
// time out. It then may or may not take effect, and the checks allow for both.
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import type { ControllerApi } from '../../../src/cluster/controller-api.ts'
import { ACK_AFTER } from '../../../src/config/topic-settings.ts'
import type { Input } from '../../../src/wire/schema.ts'
import type { Pair } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import { succeeded } from '../client.ts'
import { internalAddressOf } from '../cluster.ts'
import { boot } from '../faults/boot.ts'
import { pick, sample } from '../plan.ts'
import type { TaskName } from '../plan.ts'
import type { Partition, Run, Topic } from '../run.ts'
import { addTopic, usePartition } from './topics.ts'

const BROKERS_MAX = 7
const PARTITIONS_MAX = 3
const TOPIC_RESOURCE = 2
const timeoutMs = 5000

/** Calls the controller through a random broker, as the `cluster` commands do. */
export async function viaController<T>(
  { cluster, prng }: Run,
  call: (controller: ControllerApi) => Promise<T>,
): Promise<T> {
  if (cluster.running.length === 0) throw new OperatingError('retry', 'No broker runs')
  const timeout = cluster.sleep(timeoutMs).then(() => {
    throw new OperatingError('retry', 'The broker did not respond')
  })
  return Promise.race([call(pick(prng, cluster.running).broker.member.controller), timeout])
}

/** Swallows the errors that an administrator has to expect. */
export function ignoreRefusal(error: unknown): void {
  if (error instanceof OperatingError) return
  if (!(error instanceof KafkaError) || error.code === ErrorCode.UNKNOWN_SERVER_ERROR) throw error
}

/** Starts a new broker that joins the cluster. */
export function addBroker(run: Run): void {
  const addresses = run.cluster.machines.map(({ id }) => internalAddressOf(id))
  boot(run, run.cluster.addMachine({ 'cluster.join': addresses.join(',') }))
}

const call = <Q, R>(
  { cluster: { client } }: Run,
  api: Pair<Q, R>,
  version: number,
  body: Input<Q>,
): Promise<R> => client.call(client.anyBroker(), api, version, body)

/** Sends one request that changes a setting of a topic. */
export async function setConfig(
  run: Run,
  topic: Topic,
  name: string,
  value: string,
): Promise<void> {
  run.note('setting', { topic: topic.name, name, value })
  const configs = [{ name, value, configOperation: 0 }]
  const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: topic.name, configs }]
  succeeded((await call(run, Api.incrementalAlterConfigs, 1, { resources })).responses[0])
}

/** A single replica would put every disk fault beyond the atlas. */
const drawFactor = ({ prng, cluster }: Run): number =>
  Math.min(cluster.machines.length, pick(prng, [2, 3, 3, 3, 4, 5]))

const TASKS: Record<TaskName, (run: Run, partition: Partition) => Promise<unknown>> = {
  async reassign(run, { topic: { name }, index }) {
    const ids = sample(run.prng, run.cluster.machines, drawFactor(run)).map(({ id }) => id)
    const partitions = [{ partitionIndex: index, replicas: run.prng.chance(0.1) ? null : ids }]
    const response = await call(run, Api.alterPartitionReassignments, 0, {
      timeoutMs,
      topics: [{ name, partitions }],
    })
    succeeded(succeeded(response).responses[0]?.partitions[0])
  },
  setFactor(run) {
    const [{ name }, factor] = [pick(run.prng, run.topics), drawFactor(run)]
    return viaController(run, (controller) => controller.setReplicationFactor(name, factor))
  },
  async elect(run) {
    succeeded(
      await call(run, Api.electLeaders, 2, { electionType: 0, topicPartitions: null, timeoutMs }),
    )
  },
  drain(run) {
    const draining = run.image.brokers().find((broker) => broker.draining)
    const { id } = draining ?? pick(run.prng, run.cluster.machines)
    return viaController(run, (controller) => controller.drainBroker(id, draining === undefined))
  },
  rebalance: (run) => viaController(run, (controller) => controller.rebalance(false)),
  async join(run) {
    const limit = Math.min(BROKERS_MAX, Math.max(run.plan.brokers, 3) + 1)
    if (run.cluster.machines.length >= limit) throw new OperatingError('refused', 'Enough brokers')
    addBroker(run)
  },
  async configure(run, { topic }) {
    const level = pick(run.prng, ACK_AFTER)
    const isAvailable = topic.plan.mode === 'available'
    const [name, value] = pick<[string, string]>(run.prng, [
      ['ack.after', level],
      ['replication.mode', isAvailable ? 'available' : pick(run.prng, ['majority', 'strong'])],
      ['min.insync.replicas', pick(run.prng, ['1', '2'])],
      ['segment.ms', pick(run.prng, ['5000', '600000'])],
    ])
    if (name === 'ack.after' && ACK_AFTER.indexOf(level) > ACK_AFTER.indexOf(topic.ackAfter))
      topic.ackAfter = level
    await setConfig(run, topic, name, value)
  },
  switchPolicy(run, { topic }) {
    const policy = pick(run.prng, ['compact', 'compact', 'compact,delete', 'delete'])
    return setConfig(run, topic, 'cleanup.policy', policy)
  },
  async switchMode(run, { topic }) {
    if (topic.plan.storageMode === undefined) throw new OperatingError('refused', 'It is plain')
    for (let left = run.prng.between(1, 3); left > 0; left--) {
      const mode = run.image.topicById(topic.topicId)?.configs.get('storage.mode')
      await run.burst()
      await setConfig(run, topic, 'storage.mode', mode === 'bucket' ? 'disk' : 'bucket')
    }
  },
  async deleteRecords(run, { topic, index, name, trim, acknowledgedEnd }) {
    const { client } = run.cluster
    const offset = Math.max(0, acknowledgedEnd - pick(run.prng, [0, 1, 10, 50, 100]))
    const { leaderId } = await client.describe(topic, index)
    if (topic.plan.storage === 'compacted') throw new OperatingError('refused', 'It is compacted')
    trim.requested = Math.max(trim.requested, offset)
    run.history.invoke('admin', name, { kind: 'trim', offset })
    run.note('trim', { name, offset })
    const topics = [{ name: topic.name, partitions: [{ partitionIndex: index, offset }] }]
    const response = await client.call(leaderId, Api.deleteRecords, 2, { timeoutMs, topics })
    succeeded(response.topics[0]?.partitions[0])
    trim.confirmed = Math.max(trim.confirmed, offset)
  },
  async recreateTopic(run, { topic }) {
    // The first topic stays, so that one history covers the whole run.
    if (topic !== run.topics[0]) {
      topic.isDeleted = true
      run.partitions = run.partitions.filter((partition) => partition.topic !== topic)
      await call(run, Api.deleteTopics, 5, { topicNames: [topic.name], timeoutMs })
    }
    if (run.partitions.length < PARTITIONS_MAX)
      await addTopic(run, `t${Math.floor(run.cluster.nowMs)}`, pick(run.prng, run.plan.topics))
  },
  async addPartition(run, { topic }) {
    if (run.partitions.length >= PARTITIONS_MAX)
      throw new OperatingError('refused', 'Enough partitions')
    const index = run.partitions.filter((partition) => partition.topic === topic).length
    const topics = [{ name: topic.name, count: index + 1, assignments: null }]
    succeeded((await call(run, Api.createPartitions, 3, { topics, timeoutMs })).results[0])
    usePartition(run, topic, index)
  },
}

/** Performs random tasks during the safety phase, often just before a fault. */
export async function administer(run: Run): Promise<void> {
  const { prng, plan } = run
  while (run.phase === 'safety' && plan.tasks.length > 0) {
    const name = pick(prng, plan.tasks)
    await TASKS[name](run, pick(prng, run.partitions)).then(() => run.note(name), ignoreRefusal)
    await run.cluster.sleep(
      prng.float() * plan.pace * plan.sessionMs * pick(prng, [0.001, 0.5, 0.5]),
    )
    await run.next('burst', prng.float() * 3 * plan.sessionMs)
  }
}
