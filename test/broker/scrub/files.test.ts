// The scrubber finds damage to every kind of file under a running broker, and invents none.
import { afterEach, describe, expect, test, vi } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { Api } from '../authorization/secured.ts'
import { CLEAN, MANUAL, fill, scrub, scrubAll, valueAt } from './support.ts'

type Files = Machine['files']
type Harm = (files: Files, path: string) => void

const HARMS: Readonly<Record<string, Harm>> = {
  flipped: (files, path) => files.flip(path, files.usedBytes(path) - 2),
  'flipped at the start': (files, path) => files.flip(path, 14),
  truncated: (files, path) => files.truncate(path, files.usedBytes(path) - 5),
  deleted: (files, path) => files.remove(path),
}

afterEach(() => vi.unstubAllEnvs())

describe.each(['plain', 'encrypted'])('On a %s disk', (kind) => {
  const run = (brokers: number, scenario: (cluster: SimCluster) => Promise<void>) => {
    if (kind === 'encrypted') vi.stubEnv('STRATALOG_TEST_ENCRYPTED', '1')
    return SimCluster.run({ brokers, settings: MANUAL }, scenario)
  }

  test.each(Object.entries(HARMS))('a follower finds segments and sidecars %s', (_, harm) =>
    run(2, async (cluster) => {
      const create = (name: string) => cluster.client.createTopic(name, { replicas: [[1, 2]] })
      const topics = [await create('a'), await create('b'), await create('c')]
      for (const topic of topics) await fill(cluster, topic, 10)
      const follower = cluster.machine(2)
      await follower.stop()
      await follower.start()
      await cluster.sleep(1000)
      expect(await scrubAll(cluster)).toEqual(CLEAN)
      const { files } = follower
      const [a = '', b = '', c = ''] = topics.map(({ topicId }) => topicId)
      const paths = [files.list(a, '.seg')[0] ?? '', files.last(b, '.seg'), files.last(c, '.tail')]
      for (const path of paths) harm(files, path)
      const { findings } = await scrub(cluster, 2)
      expect(findings.map(({ path }) => path).sort()).toEqual(
        paths.map((path) => path.replace('.tail', '.seg')).sort(),
      )
      expect(follower.telemetry.metric('stratalog_damage_found_total')).toBe(3)
    }),
  )

  test.each(Object.entries(HARMS))('a lone broker rewrites its other files when %s', (_, harm) =>
    run(1, async (cluster) => {
      const machine = cluster.machine(1)
      const { files } = machine
      const topic = await cluster.client.createTopic('orders')
      await fill(cluster, topic, 5)
      await machine.broker.store?.get({ topicId: topic.topicId, index: 0 })?.purgeOffset.raise(1)
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 2 }] }]
      await cluster.client.call(1, Api.deleteRecords, 2, { topics, timeoutMs: 1000 })
      expect(await scrubAll(cluster)).toEqual(CLEAN)
      const { slot = 0 } = machine.broker.store?.journal.current ?? {}
      const patterns = [`0${slot}.wal`, 'log-start', 'purge-offset', '.snap', '/log-0', /state$/]
      patterns.push('journal/ledger', 'replicas.json', /^meta\.json$/)
      if (kind === 'encrypted') patterns.push('keys.json')
      for (const pattern of patterns) {
        const [path = ''] = files.list(pattern)
        harm(files, path)
        const { findings } = await scrub(cluster, 1)
        expect(findings).toMatchObject([{ path, state: 'repaired' }])
      }
      expect(machine.telemetry.metric('stratalog_damage_repaired_total')).toBe(patterns.length)
      await fill(cluster, await cluster.client.createTopic('later'), 1)
      expect(await scrubAll(cluster)).toEqual(CLEAN)
      machine.powerCut()
      await machine.start()
      cluster.client.disconnect()
      const values = (await cluster.client.readAll(topic)).map(({ value }) => value)
      expect(values).toEqual([2, 3, 4].map(valueAt))
      expect(machine.broker.member.image().topicByName('later')).toBeDefined()
      expect(cluster.logs.filter(({ level }) => level === 'error')).toEqual([])
    }),
  )
})

test('Journal files without frames are replaced when they are deleted', () =>
  SimCluster.run({ brokers: 1, settings: MANUAL }, async (cluster) => {
    const machine = cluster.machine(1)
    const topic = await cluster.client.createTopic('orders')
    await fill(cluster, topic, 2)
    for (let round = 0; round < 2; round++) {
      for (const path of machine.files.list(/^journal\/\d+\.wal/)) machine.files.remove(path)
      const { findings } = await scrub(cluster, 1)
      expect(new Set(findings.map(({ state }) => state))).toEqual(new Set(['repaired']))
    }
    await fill(cluster, topic, 4, 2)
    machine.kill()
    await machine.start()
    expect(await cluster.client.readAll(topic)).toHaveLength(4)
  }))

test('A scrub reads the disk although the write cache has the records', () =>
  SimCluster.run({ brokers: 1, settings: MANUAL }, async (cluster) => {
    const { files } = cluster.machine(1)
    const topic = await cluster.client.createTopic('orders')
    await cluster.client.createTopic('other')
    await fill(cluster, topic, 3)
    await scrub(cluster, 1)
    const path = files.last(topic.topicId, '.seg')
    // The leader epoch of the last batch, which no CRC covers.
    files.flip(
      path,
      files.positionOf(path, valueAt(2).slice(0, 64)) - files.positionOf(path, 'value-0') + 13,
    )
    expect(await cluster.client.readAll(topic)).toHaveLength(3)
    expect((await scrub(cluster, 1, 'other')).findings).toEqual([])
    expect((await scrub(cluster, 1, 'orders')).findings).toMatchObject([{ topic: 'orders', path }])
  }))

test('The background scrub keeps its rate, and a verification does not wait for it', () => {
  const settings = { 'log.scrub.bytes.per.second': '100000', 'log.segment.bytes': '100000' }
  return SimCluster.run({ brokers: 1, settings }, async (cluster) => {
    const machine = cluster.machine(1)
    const topic = await cluster.client.createTopic('orders')
    for (let i = 0; i < 20; i++) await cluster.client.produce(topic, ['x'.repeat(90_000)])
    await machine.stop()
    const path = machine.files.list('.seg').at(-3) ?? ''
    machine.files.flip(path, 500)
    await machine.start()
    await cluster.sleep(20_000)
    const bytesRead = machine.telemetry.metric('stratalog_scrub_read_bytes_total')
    expect(bytesRead).toBeGreaterThan(200_000)
    expect(bytesRead).toBeLessThan(1_100_000)
    expect(cluster.logged('a segment is damaged')).toEqual([])
    await cluster.until(() => cluster.logged('a segment is damaged').length > 0)
    const startMs = cluster.nowMs
    expect((await scrub(cluster, 1)).findings).toMatchObject([{ path }])
    expect(cluster.nowMs - startMs).toBeLessThan(2000)
  })
})

test('A broker limits verifications, and drops those that no command polls', () =>
  SimCluster.run({ brokers: 1, settings: MANUAL }, async (cluster) => {
    const call = (request = {}) => cluster.client.call(1, Api.verifyReplicas, 0, request)
    const unknown = await call({ topic: 'none' })
    expect(unknown.errorCode).toBe(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    const [first] = [await call(), await call(), await call(), await call()]
    expect((await call()).errorCode).toBe(ErrorCode.POLICY_VIOLATION)
    await cluster.sleep(31_000)
    expect((await call({ scrubId: first.scrubId })).errorCode).toBe(ErrorCode.INVALID_REQUEST)
    expect((await call()).errorCode).toBe(ErrorCode.NONE)
  }))
