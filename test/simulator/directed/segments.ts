// Damaged segments that must neither be served nor spread, and that the brokers repair.
import assert from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import * as header from '../../../src/record/header.ts'
import { COPY_BATCHES } from '../../../src/replication/repair/copies.ts'
import { scenario } from '../../replication/scenario.ts'
import { damageOf, elect, fill, flip, healed, logOf } from '../../replication/segment-damage.ts'
import {
  offsetsOn,
  pathOf,
  range,
  restart,
  settings,
  valueOf,
} from '../../replication/segment-damage.ts'
import type { Scenarios } from './support.ts'

/** The scenarios. */
export const SEGMENT_SCENARIOS: Scenarios = {
  'A flipped offset fails its read': scenario({ settings }, async (it) => {
    await fill(it)
    await restart(it, [1], () => flip(it, 1, 14, 7))
    assert.equal(await offsetsOn(it, 1), null)
    assert.deepEqual(await healed(it, 1), range(35))
  }),

  'A new leader that cannot copy past damage lets a longer log lead': scenario(
    { settings, replicas: [3, 2, 1] },
    async (it, cluster) => {
      await fill(it, 5)
      await cluster.machine(2).stop()
      const values = await fill(it, 35, 5)
      // Broker 3 has the newest log, so every seal with it chooses that log.
      must(it.replica(1), 'It is open').receive = () => undefined
      void it.codeOfProduce(3, ['only on 3']).catch(() => undefined)
      await cluster.sleep(300)
      await Promise.all([1, 3].map((id) => cluster.machine(id).stop()))
      flip(it, 3, 14)
      await Promise.all([2, 3].map((id) => cluster.machine(id).start()))
      await cluster.sleep(5000)
      it.replica(3)?.monitor?.resign()
      await cluster.until(() => it.replica(2)?.core.state.lead?.chosen?.from === 3)
      // The purge rule can refuse every copy for a repair. Here the method is unknown instead.
      const { peers } = cluster.machine(3).broker.member
      const call = peers.call.bind(peers)
      peers.call = (method, ...rest) =>
        call(method.key === COPY_BATCHES.key ? { ...method, key: 99 } : method, ...rest)
      // By now the watchdog's next seal is far off, and it might hear broker 3 first again.
      await cluster.sleep(40_000)
      await cluster.machine(1).start()
      await cluster.sleep(5000)
      assert.equal(it.replica(it.metadata.leader)?.core.state.lead?.stage, 'open')
      await it.produce('next')
      await it.caughtUp(2)
      const acknowledged = (await it.values()).filter((value) => value !== 'only on 3')
      assert.deepEqual(acknowledged, [...values, 'next'])
    },
  ),

  'A lagging follower waits for a damaged batch until its source returns': scenario(
    { settings },
    async (it, cluster) => {
      await fill(it, 5)
      await cluster.machine(3).stop()
      const values = await fill(it, 35, 5)
      await cluster.machine(2).stop()
      await cluster.machine(1).stop()
      flip(it, 1, 14, 7)
      await Promise.all([cluster.machine(1).start(), cluster.machine(3).start()])
      await cluster.sleep(30_000)
      assert.deepEqual([logOf(it, 1).nextOffset, logOf(it, 3).nextOffset], [35, 14])
      assert.equal(damageOf(it, 1)[0]?.state, 'unrepairable')
      await cluster.machine(2).start()
      await it.caughtUp(3)
      for (const id of [1, 3]) assert.deepEqual(await healed(it, id), range(35))
      assert.deepEqual(await it.values(), values)
    },
  ),

  'Three replicas with different damaged batches in one segment lose none': scenario(
    { settings },
    async (it) => {
      const values = await fill(it)
      // Each batch is intact on one replica only.
      await restart(it, [1, 2, 3], () => {
        for (const record of range(20, 10)) {
          flip(it, 1 + (record % 3), record, record % 2 === 0 ? 7 : 15)
          flip(it, 1 + ((record + 1) % 3), record)
        }
      })
      for (const id of [1, 2, 3]) assert.deepEqual(await healed(it, id), range(35))
      assert.deepEqual(await it.values(), values)
    },
  ),

  'A follower refuses an unproven jump and keeps its link': scenario(
    { settings },
    async (it, cluster) => {
      await fill(it, 3)
      const follower = must(it.replica(3), 'It is open')
      const link = follower.host.channels.to(1)
      const receive = follower.receive.bind(follower)
      const faults = [7, 500]
      // A broker of the previous release sends such batches from its disk.
      follower.receive = (from, message) => {
        if (message.kind !== 'append') return receive(from, message)
        const [batch] = message.parts
        const at = batch !== undefined && batch.length > 0 ? faults.shift() : undefined
        if (batch === undefined || at === undefined) return receive(from, message)
        batch[at] = must(batch[at], 'It is in the batch') ^ 8
        receive(from, { ...message, to: header.uncheckedNextOffset(batch, 0) })
      }
      await fill(it, 6, 3)
      await it.caughtUp(3)
      assert.deepEqual([await offsetsOn(it, 3), faults], [range(6), []])
      assert.equal(follower.host.channels.to(1), link)
      assert.equal(cluster.logged('a replicated batch was refused').length, 1)
    },
  ),

  'An offset that is flipped into a compaction hole is noticed': scenario(
    {
      configs: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
      settings: (id) => ({
        ...settings,
        'log.cleaner.backoff.ms': '1000',
        'log.cleaner.enable': String(id === 1),
      }),
    },
    async (it, cluster) => {
      for (const i of range(21)) await it.produce(valueOf(i >> 1))
      await cluster.sleep(10_000)
      const kept = await offsetsOn(it, 1)
      // Offset 3 becomes 2, which is a legal place for it. The sources are not compacted.
      await restart(it, [1], () => flip(it, 1, 1, 7))
      assert.equal(await offsetsOn(it, 1), null)
      await healed(it, 1)
      await cluster.sleep(10_000)
      assert.deepEqual(await offsetsOn(it, 1), kept)
    },
  ),

  'A damaged leader hands over and returns only after its repair': scenario(
    { settings },
    async (it, cluster) => {
      await fill(it)
      const log = logOf(it, 1)
      // No repair starts while another one seems to run.
      log.repairing = { abort: () => Promise.resolve() }
      log.reportDamage(must(log.segments[0], 'It exists'), 'scrub', 'test')
      await cluster.until(() => it.metadata.leader !== 1, 1000)
      await elect(it)
      const { leaderEpoch } = it.metadata
      await cluster.sleep(10_000)
      assert.equal(it.metadata.leaderEpoch, leaderEpoch)
      log.repairing = null
      await cluster.until(() => it.metadata.leader === 1)
    },
  ),

  'A missing segment costs a replica none of its others': scenario(
    { settings },
    async (it, cluster) => {
      await fill(it)
      await restart(it, [2], () => cluster.machine(2).files.remove(pathOf(it, 2, 1)))
      assert.deepEqual(await healed(it, 2), range(35))
      assert.deepEqual(cluster.logged('has lost records'), [])
    },
  ),
}
