// Tests the last stable offset through failovers, deletions, losses and damage.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { offset } from '../../../src/base/units.ts'
import { SectionKind, sectionOf } from '../../../src/log/segment/segment-format.ts'
import { isControl } from '../../../src/record/header.ts'
import { Api, fetchBody } from '../../broker/requests.ts'
import { succeeded } from '../../simulator/client.ts'
import { decodeBatches, encodeBatch } from '../../simulator/records.ts'
import { scenario, type ScenarioOptions } from '../scenario.ts'
import { damageOf, healed, logOf, pathOf, restart } from '../segment-damage.ts'
import { Model, SETTINGS } from './model.ts'

const plain = (options: ScenarioOptions, steps: (model: Model) => Promise<void>) =>
  scenario({ settings: SETTINGS, ...options }, (it) => steps(new Model(it)))

async function listOffset({ it }: Model, timestamp: number, isolationLevel = 1): Promise<number> {
  const topics = [{ name: it.topic.name, partitions: [{ partitionIndex: 0, timestamp }] }]
  const body = { replicaId: -1, isolationLevel, topics }
  const response = await it.cluster.client.call(it.metadata.leader, Api.listOffsets, 7, body)
  return succeeded(response.topics[0]?.partitions[0]).offset
}

test(
  '[T13] Fetch and ListOffsets end at the oldest open transaction',
  plain({}, async (model) => {
    const { cluster } = model.it
    await model.write(-1)
    await cluster.sleep(10)
    const laterMs = cluster.clock.wallMs()
    await model.write(1)
    await model.write(2)
    await model.end(2, 'committed')
    await cluster.sleep(10)
    await model.write(-1)
    const lookups = (level: number) =>
      Promise.all([-1, laterMs, -3].map((time) => listOffset(model, time, level)))
    expect(await lookups(1)).toEqual([1, -1, 0])
    expect(await lookups(0)).toEqual([5, 1, 4])
    expect(await model.fetch(1, 1)).toMatchObject({ lastStableOffset: 1, records: [], next: 1 })
    await model.checkAll()
    await model.end(1, 'aborted')
    expect(await listOffset(model, -1)).toBe(6)
    await model.checkAll()
    expect(logOf(model.it, 2).state.producers.parts.open.spans).toEqual([])
  }),
)

test(
  '[F11] Each marker takes one offset, and a fetch returns it at both isolation levels',
  plain({}, async (model) => {
    const { cluster, topic, metadata } = model.it
    await model.write(1)
    await model.end(1, 'committed')
    await model.write(1)
    await model.end(1, 'aborted')
    for (const isolationLevel of [0, 1]) {
      const body = { ...fetchBody(topic, 0), isolationLevel }
      const { responses } = await cluster.client.call(metadata.leader, Api.fetch, 16, body)
      const { records, highWatermark } = succeeded(responses[0]?.partitions[0])
      const markers = decodeBatches(records, 0, isControl).records
      expect(markers.map((marker) => marker.offset)).toEqual([1, 3])
      expect(highWatermark).toBe(4)
    }
  }),
)

test(
  'A marker decides nothing until it is committed, and a truncation reopens its transaction',
  plain({}, async (model) => {
    const { cluster, topic } = model.it
    await model.write(1)
    await model.fill(2)
    const leader = await model.leader()
    cluster.isolate([1])
    expect(model.appendMarker(leader, 1, true).code).toBe(0)
    await cluster.sleep(50)
    expect(await model.fetch(1, 0)).toMatchObject({ lastStableOffset: 0, records: [] })
    await cluster.until(async () => (await cluster.client.leaderOf(topic)) !== 1)
    cluster.heal()
    await model.it.caughtUp(1)
    await model.checkAll()
    await model.end(1, 'aborted')
    await model.checkAll()
  }),
)

test(
  'A deletion inside an open transaction moves the last stable offset and exposes nothing',
  plain({}, async (model) => {
    const leader = await model.leader()
    const records = ['a', 'b', 'c'].map((value) => ({ key: value, value }))
    const producer = { producerId: 1, producerEpoch: 0, transactional: true }
    leader.appendOwn(encodeBatch(records, model.it.cluster.clock.wallMs(), producer))
    await model.write(-1)
    await leader.deleteRecords(offset(1))
    expect(await listOffset(model, -1)).toBe(1)
    expect(await model.fetch(1, 1)).toMatchObject({ lastStableOffset: 1, records: [], next: 1 })
    await model.end(1, 'aborted')
    await model.checkAll()
  }),
)

test(
  'An unclean election aborts the open transactions and fences their producers',
  plain({ configs: { 'unclean.leader.election.enable': 'true' }, brokers: 5 }, async (model) => {
    const { cluster } = model.it
    await model.write(1)
    await model.write(-1)
    await model.it.caughtUp(3)
    await cluster.machine(3).stop()
    await model.end(1, 'aborted')
    for (const id of [1, 2]) cluster.machine(id).kill()
    await cluster.machine(3).start()
    await model.check(3)
    const { log } = await model.leader()
    expect(log.state.producers.describe()).toMatchObject([{ producerEpoch: 1 }])
    await model.write(1)
    await model.end(1, 'committed')
    await cluster.startAll()
    await model.checkAll()
  }),
)

/** The last sealed segment of broker 1 ends transaction 1, continues 2 and begins 3. */
async function aroundLastSealed(model: Model): Promise<string> {
  await model.write(-1)
  await model.write(1)
  await model.write(2)
  logOf(model.it, 1).roll()
  await model.end(1, 'aborted')
  await model.write(3)
  logOf(model.it, 1).roll()
  await model.end(2, 'aborted')
  await model.write(1)
  await model.end(1, 'committed')
  await model.it.cluster.sleep(1000)
  return pathOf(model.it, 1, 1)
}

test(
  'A repair restores the transactions that a lost segment hid from the later ones',
  plain({}, async (model) => {
    const { it } = model
    const path = await aroundLastSealed(model)
    const machine = it.cluster.machine(1)
    await machine.stop()
    for (const one of [path, ...machine.files.list(it.topic.topicId, /\.tail$/)])
      machine.files.remove(one)
    await machine.start()
    await it.caughtUp(1)
    await healed(it, 1)
    await model.check(1)
    await model.end(3, 'aborted')
    await restart(it, [1], () => undefined)
    await it.caughtUp(1)
    await model.check(1)
  }),
)

test(
  'Records whose markers are in a lost segment are refused, and the others are served',
  plain({ brokers: 1, replicas: [1] }, async (model) => {
    const { it } = model
    const path = await aroundLastSealed(model)
    await model.end(3, 'aborted')
    await it.cluster.machine(1).stop()
    it.cluster.machine(1).files.remove(path)
    await it.cluster.machine(1).start()
    await model.leader()
    await it.cluster.until(() => damageOf(it, 1)[0]?.state === 'unrepairable')
    expect((await model.fetch(1, 0, 1)).records).toHaveLength(1)
    expect((await model.fetch(1, 1, 1)).errorCode).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
    await (await model.leader()).deleteRecords(offset(5))
    await model.check(1)
  }),
)

/** Stops the sole broker, and damages the producers of a segment. Returns its path. */
async function damageProducers(model: Model): Promise<string> {
  const { it } = model
  const machine = it.cluster.machine(1)
  await model.write(1)
  logOf(it, 1).roll()
  await model.write(-1)
  logOf(it, 1).roll()
  await model.end(1, 'aborted')
  await it.cluster.sleep(1000)
  const { path, sealed } = must(logOf(it, 1).segments[1], 'It exists')
  const section = sectionOf(must(sealed, 'It is sealed').footer, SectionKind.producers)
  await machine.stop()
  machine.files.flip(path, must(section, 'It exists').position)
  // A damaged batch holds the repair up.
  machine.files.flip(path, 80)
  for (const tail of machine.files.list(it.topic.topicId, /\.tail$/)) machine.files.remove(tail)
  return path
}

test(
  'Damaged producer state keeps its transactions in doubt through restarts, until a repair',
  plain({ brokers: 1, replicas: [1] }, async (model) => {
    const { it } = model
    const machine = it.cluster.machine(1)
    const path = await damageProducers(model)
    for (let start = 0; start < 3; start++) {
      await machine.start()
      await model.leader()
      expect((await model.fetch(1, 0, 1)).errorCode).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
      await model.fill(1)
      await machine.stop()
    }
    machine.files.flip(path, 80)
    await machine.start()
    await model.leader()
    await healed(it, 1)
    await machine.stop()
    await machine.start()
    await model.check(1)
    expect(machine.files.list(it.topic.topicId, /\.doubt$/)).toEqual([])
  }),
)

test(
  'A doubt that finds the disk full still outlasts a restart',
  plain({ brokers: 1, replicas: [1] }, async (model) => {
    const machine = model.it.cluster.machine(1)
    await damageProducers(model)
    for (let i = 0; i < 5; i++) machine.disk.faults.failNth('open', 1, 'ENOSPC', '.doubt')
    await machine.start()
    await model.leader()
    await model.fill(1)
    await machine.stop()
    await machine.start()
    await model.leader()
    expect((await model.fetch(1, 0, 1)).errorCode).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
  }),
)

test(
  'An open without room for a doubt holds up neither retention nor the deletion of its topic',
  plain({ brokers: 1, replicas: [1] }, async (model) => {
    const { cluster, topic } = model.it
    const machine = cluster.machine(1)
    const configs = { 'retention.ms': '15000' }
    const other = await cluster.client.createTopic('other', { replicas: [[1]], configs })
    await cluster.client.produce(other, ['expires'])
    await damageProducers(model)
    for (let i = 0; i < 10_000; i++) machine.disk.faults.failNth('open', 1, 'ENOSPC', '.doubt')
    await machine.start()
    const logStart = () => machine.broker.partitions.get(other.topicId, 0)?.log.logStart
    await cluster.until(() => logStart() === 0)
    await cluster.until(() => logStart() === 1, 30_000)
    await machine.broker.member.controller.deleteTopics([{ name: topic.name, topicId: null }])
    await cluster.sleep(5000)
    expect(machine.files.list(topic.topicId)).toEqual([])
  }),
)
