// The overrides of internal topics that an earlier version created.
import { expect, test } from 'vitest'
import { encodeEntry } from '../../../src/cluster/records.ts'
import { OFFSETS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { rig } from './fixture.ts'

/** A cluster with weak defaults, whose offsets topic has only `configs` as its overrides. */
async function withOldOffsets(configs: Record<string, string>): Promise<ReturnType<typeof rig>> {
  const it = rig(3, { 'default.replication.mode': 'available', 'default.ack.after': 'memory' })
  await it.place([1, 2, 3], configs)
  const topic = it.image().topicByName('t')
  const topicId = '00000000-0000-4000-8000-00000000ffff'
  await it.log.propose(
    encodeEntry([
      { kind: 'topic', topicId, name: OFFSETS_TOPIC },
      ...Array.from(topic?.configs ?? [], ([name, value]) => {
        return { kind: 'config', owner: 'topic', ownerId: topicId, name, value } as const
      }),
      { kind: 'partition', topicId, ...it.partition() },
    ]),
  )
  expect(it.partition(OFFSETS_TOPIC).quorum.write).toBe(1)
  return it
}

const ackAfterOf = ({ settings, image }: ReturnType<typeof rig>): string =>
  settings.topic(image().topicByName(OFFSETS_TOPIC)?.configs ?? new Map()).ackAfter

test.each(['reconcile', 'register'])('%s makes an existing offsets topic durable', async (how) => {
  const it = await withOldOffsets({})
  await (how === 'reconcile' ? it.reconcile() : it.register(3))
  expect(it.partition(OFFSETS_TOPIC).quorum).toEqual({ write: 2, seal: 2 })
  expect(ackAfterOf(it)).toBe('fsync')
  expect(it.partition().quorum.write).toBe(1)
})

test('an offsets topic that retention could empty becomes compacted', async () => {
  const it = await withOldOffsets({ 'cleanup.policy': 'delete' })
  await it.reconcile()
  expect(it.image().topicByName(OFFSETS_TOPIC)?.configs.get('cleanup.policy')).toBe('compact')
})

test('existing dead jobs of a diskless topic become tiered and durable', async () => {
  const it = await withOldOffsets({ 'ack.after': 'memory' })
  const [name, topicId] = ['__dead_jobs.0', '00000000-0000-4000-8000-00000000fffe']
  const config = { kind: 'config', owner: 'topic' } as const
  const ownerId = it.image().topicByName('t')?.id ?? ''
  await it.log.propose(
    encodeEntry([
      { ...config, ownerId, name: 'storage.mode', value: 'bucket' },
      { kind: 'topic', topicId, name },
      { ...config, ownerId: topicId, name: 'queue.topic', value: 't' },
      { ...config, ownerId: topicId, name: 'ack.after', value: 'memory' },
      { kind: 'partition', topicId, ...it.partition() },
    ]),
  )
  await it.reconcile()
  const values = it.settings.topic(it.image().topicByName(name)?.configs ?? new Map())
  expect(values).toMatchObject({ isArchiving: true, ackAfter: 'fsync' })
  expect(it.partition(name).quorum).toEqual({ write: 2, seal: 2 })
})

test('the values that an administrator has set on the topic stay', async () => {
  const it = await withOldOffsets({ 'replication.mode': 'available', 'write.caching': 'true' })
  await it.reconcile()
  expect(it.partition(OFFSETS_TOPIC).quorum.write).toBe(1)
  expect(ackAfterOf(it)).toBe('memory')
})
