// The overrides of internal topics that an earlier version created.
import { expect, test } from 'vitest'
import { encodeEntry } from '../../../src/cluster/records.ts'
import { OFFSETS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { rig } from './rig.ts'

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

test('the values that an administrator has set on the topic stay', async () => {
  const it = await withOldOffsets({ 'replication.mode': 'available', 'write.caching': 'true' })
  await it.reconcile()
  expect(it.partition(OFFSETS_TOPIC).quorum.write).toBe(1)
  expect(ackAfterOf(it)).toBe('memory')
})
