// Copies of a bucket, next to copies of the disks.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { GONE_PREFIX, topicPrefix } from '../../../src/tier/keys.ts'
import { Api } from '../../broker/requests.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { TIERED, coldCopy, withLine } from './lines.ts'
import { PROMPT, type Fixture } from './support.ts'

/** The error that `topic describe` shows. */
async function tierErrorOf({ client, topic }: Fixture): Promise<string | null> {
  const resources = [{ resourceType: 2, resourceName: topic.name, configurationKeys: null }]
  const { results } = await client.call(1, Api.describeConfigs, 4, { resources })
  return results[0]?.configs.find(({ name }) => name === 'tier.error')?.value ?? null
}

test.each([TIERED, PROMPT])('A backup adopts a later copy of the bucket: %j', (configs) =>
  withLine({ configs }, async (line, site) => {
    await line.write(3000)
    const backup = await coldCopy(line)
    await line.writeAll()
    await site.cluster.sleep(15_000)
    const copy = site.cluster.neighbour('other').bucket
    await line.mirrorTo(copy)
    backup.cluster.machine(1).bucket = copy
    await backup.start([line])
    await backup.check()
    expect((await backup.adopt()).filter(({ code }) => code !== ErrorCode.NONE)).toEqual([])
    await backup.writeAll()
    await backup.check([...line.acked, ...backup.acked])
  }),
)

test.each(['cold', 'hot'])(
  'A %s backup that was tested on a copy does not take the bucket from its idle original',
  (kind) =>
    withLine({ configs: PROMPT }, async (line, site) => {
      const { cluster, topic } = site
      await line.write(2000)
      await cluster.sleep(60_000)
      const copy = cluster.neighbour('other').bucket
      await line.mirrorTo(copy)
      const backup = kind === 'cold' ? await coldCopy(line) : line.fork()
      backup.cluster.machine(1).bucket = copy
      await backup.start([line])
      await backup.writeAll()
      await backup.write(60_000)
      await backup.stop()
      backup.cluster.machine(1).bucket = cluster.bucket
      await backup.start([line])
      await cluster.sleep(15_000)
      expect(await backup.send(topic)).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
      expect(await line.send(topic)).toBe(ErrorCode.NONE)
      await line.check()
    }),
)

test('A repeated tier mirror keeps the snapshot that the cluster has written after its move', () =>
  withLine({ configs: TIERED }, async (line, site) => {
    const { cluster, client } = site
    const next = cluster.neighbour('other').bucket
    await line.write(3000)
    await cluster.sleep(10_000)
    await line.stop()
    await line.mirrorTo(next)
    cluster.machine(1).bucket = next
    await line.start()
    await client.createTopic('later', { replicas: 1, configs: TIERED })
    await line.writeAll()
    await cluster.sleep(30_000)
    const { faults } = await line.mirrorTo(next)
    expect(faults).toEqual(['clicks-0 has gone on in the target, and stays as it is'])
    await restoreMachine(cluster, cluster.machine(1), next.connect())
    await line.start()
    expect(cluster.machine(1).broker.member.image().topicNames()).toContain('later')
  }))

test.each([false, true])('A move warns unless the copy is complete: %s', (isComplete) =>
  withLine({}, async (line, site) => {
    const { cluster } = site
    const next = cluster.neighbour('other').bucket
    await line.writeAll()
    await line.mirrorTo(next)
    await line.writeAll()
    await line.stop()
    if (isComplete) await line.mirrorTo(next)
    cluster.machine(1).bucket = next
    await line.start()
    await line.writeAll()
    expect(cluster.logged('outdated copy')).toHaveLength(isComplete ? 0 : 1)
    await cluster.sleep(30_000)
    const error = await tierErrorOf(site)
    expect(error).toEqual(isComplete ? null : expect.stringMatching(/packs\/.* is missing/))
    await line.mirrorTo(next)
    await line.check()
    await cluster.until(async () => (await tierErrorOf(site)) === null)
  }),
)

test('A move erases a topic that was deleted between two copies', () =>
  withLine(
    { configs: TIERED, settings: { 'tier.delete.grace.ms': '1000' } },
    async (line, site) => {
      const { cluster, client, topic } = site
      const next = cluster.neighbour('other').bucket
      await line.writeAll()
      await cluster.sleep(5000)
      await line.mirrorTo(next)
      await client.call(1, Api.deleteTopics, 5, { topicNames: [topic.name], timeoutMs: 5000 })
      await cluster.sleep(30_000)
      await line.stop()
      expect(cluster.bucket.keys(GONE_PREFIX)).toEqual([])
      await line.mirrorTo(next)
      expect(next.keys(topicPrefix(topic.topicId))).not.toEqual([])
      cluster.machine(1).bucket = next
      await line.start()
      await cluster.until(() => next.keys(topicPrefix(topic.topicId)).length === 0)
    },
  ))

test('A former follower refuses a copy that lacks the archive of collected packs', () =>
  withLine({ brokers: 3, replicas: [[1, 2, 3]], configs: PROMPT }, async (line, site) => {
    const { cluster } = site
    const next = cluster.neighbour('other').bucket
    await line.write(3000)
    await cluster.sleep(10_000)
    await line.mirrorTo(next)
    await line.writeAll()
    await cluster.sleep(20_000)
    for (const id of [3, 2, 1]) await cluster.machine(id).stop()
    for (const machine of cluster.machines) machine.bucket = next
    await Promise.all([2, 3].map((id) => cluster.machine(id).start()))
    await cluster.sleep(30_000)
    expect(cluster.logged('the copy is older than the archive')).not.toEqual([])
    expect((await line.mirrorTo(next)).faults).toEqual([])
    await cluster.sleep(60_000)
    await line.writeAll()
    await line.check()
  }))
