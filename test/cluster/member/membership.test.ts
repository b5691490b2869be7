// Founding, joining, restarting and replacing brokers, and the mistakes that operators make there.
import { describe, expect, test } from 'vitest'
import { parseMeta } from '../../../src/broker/data-directory.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { controllerOf, create, followerOf, memberOf, settled } from './support.ts'

const formatOf = ({ disk }: Machine): number =>
  parseMeta(JSON.parse(new TextDecoder().decode(disk.peek('meta.json')))).format

function unset(machine: Machine, ...names: string[]): void {
  machine.settings = Object.fromEntries(
    Object.entries(machine.settings).filter(([name]) => !names.includes(name)),
  )
}

/** Proves that the vote of `machine` counts, by committing while another voter is dead. */
async function expectVote(cluster: SimCluster, machine: Machine): Promise<void> {
  await cluster.sleep(2000)
  await settled(cluster, [1, 2, 3])
  cluster.machine(1 + (machine.id % 3)).kill()
  expect(await create(machine, 'proof')).toBe(0)
}

describe('founding', () => {
  test('waits for every listed broker and says so', () =>
    SimCluster.run({ start: false }, async (cluster) => {
      const starts = [1, 2].map((id) => cluster.machine(id).start())
      await cluster.sleep(10_000)
      expect(cluster.running).toEqual([])
      expect(cluster.logged('a new cluster needs all of them')).toHaveLength(2)
      const startMs = cluster.nowMs
      await Promise.all([...starts, cluster.machine(3).start()])
      expect(cluster.nowMs - startMs).toBeLessThan(1500)
      expect(cluster.machines.map(formatOf)).toEqual([3, 3, 3])
    }))

  test('accepts lists without the own id, and a cluster id on one broker', () => {
    const settings = (id: number) => (id === 2 ? { 'cluster.id': 'chosen' } : {})
    return SimCluster.run({ start: false, settings }, async (cluster) => {
      for (const { id, settings } of cluster.machines) {
        settings['cluster.peers'] = [1, 2, 3]
          .filter((other) => other !== id)
          .map((other) => `${other}@b${other}:9093`)
          .join()
      }
      await cluster.startAll()
      expect(cluster.machines.map(({ broker }) => broker.clusterId)).toEqual([
        'chosen',
        'chosen',
        'chosen',
      ])
    })
  })

  test('does not happen with different lists', () =>
    SimCluster.run({ start: false }, async (cluster) => {
      cluster.machine(1).settings['cluster.peers'] = '1@b1:9093,2@b2:9093'
      void cluster.startAll()
      await cluster.until(() => cluster.logged('Broker 2 waits for brokers 1, 2, 3').length > 0)
      expect(cluster.logged('founded')).toEqual([])
    }))

  test('is not repeated by two founders with empty disks, and a forced quorum recovers', () =>
    SimCluster.run({}, async (cluster) => {
      const survivor = cluster.machine(3)
      await create(survivor, 'orders')
      cluster.isolate([3])
      for (const id of [1, 2]) cluster.machine(id).wipe()
      const started = cluster.startAll()
      await cluster.sleep(10_000)
      cluster.heal()
      await cluster.sleep(10_000)
      expect(cluster.running).toEqual([survivor])
      expect(memberOf(survivor).controllerId).toBe(-1)
      const line = cluster.logged('no controller').find(({ host }) => host === survivor.host)
      const [name = '', term = ''] =
        String(line?.fields['advice']).split(' ').at(-1)?.split('=') ?? []
      survivor.settings[name] = term
      await survivor.stop()
      await Promise.all([survivor.start(), started])
      await survivor.stop()
      await survivor.start()
      expect(cluster.logged('forcing a quorum')).toHaveLength(1)
      expect(cluster.logged('founded')).toHaveLength(1)
      expect(memberOf(cluster.machine(1)).image().topicNames()).toEqual(['orders'])
      await expectVote(cluster, cluster.machine(2))
    }))
})

describe('joining', () => {
  test('grows a lone broker from one voter to three', () =>
    SimCluster.run({ brokers: 1 }, async (cluster) => {
      const first = cluster.machine(1)
      await create(first, 'orders')
      expect(formatOf(first)).toBe(1)
      const second = await cluster.join(1)
      await cluster.sleep(3000)
      await settled(cluster, [1])
      expect(formatOf(first)).toBe(3)
      expect(memberOf(second).image().broker(1)?.internal).toEqual({ host: 'b1', port: 9093 })
      await expectVote(cluster, await cluster.join(2))
    }))

  test('moves votes to distinct hosts', () =>
    SimCluster.run(
      { settings: (id) => ({ 'host.label': `host-${Math.max(3, id)}` }) },
      async (cluster) => {
        await Promise.all([cluster.join(), cluster.join()])
        await settled(cluster, [controllerOf(cluster).id, 4, 5])
      },
    ))

  test('logs an unreachable address, and leaves a directory that can still start alone', () =>
    SimCluster.run({ brokers: 0 }, async (cluster) => {
      const machine = cluster.addMachine({ 'cluster.join': 'nobody:9093' })
      void machine.start()
      await cluster.until(() => cluster.logged('give --join the internal address').length > 0)
      await machine.stop()
      unset(machine, 'cluster.join')
      await machine.start()
      expect(formatOf(machine)).toBe(1)
    }))

  test('with a wrong advertised address is explained and changes nothing', () =>
    SimCluster.run({ brokers: 1 }, async (cluster) => {
      void cluster.join(1, { 'internal.advertised': 'b2:1' })
      await cluster.until(() => cluster.logged('cannot reach broker 2 at b2:1').length > 0)
      expect(formatOf(cluster.machine(1))).toBe(1)
    }))

  test('is refused to a duplicate, a copy, a stranger and a wrong key', () =>
    SimCluster.run({}, async (cluster) => {
      const stranger = cluster.addMachine()
      await stranger.start()
      await stranger.stop()
      cluster.logs.length = 0
      stranger.settings['cluster.join'] = 'b1:9093'
      await expect(stranger.start()).rejects.toThrow('belongs to cluster')
      for (const via of [1, 2, 3])
        await expect(cluster.join(via, { 'node.id': '2' })).rejects.toThrow('--node-id')
      const copy = cluster.addMachine({ 'node.id': '3' })
      copy.disk = cluster.machine(3).disk.copy()
      await expect(copy.start()).rejects.toThrow('in use by the broker at b3:9093')
      const wrong = cluster.addMachine({ 'cluster.join': 'b1:9093' })
      wrong.brokerOptions = { clusterKey: new Uint8Array(32) }
      await expect(wrong.start()).rejects.toThrow('--cluster-key-file')
      await cluster.sleep(3000)
      expect([...cluster.logged('elected'), ...cluster.logged('fenced')]).toEqual([])
      await settled(cluster, [1, 2, 3])
    }))

  test('under the id of a paused broker stops that broker when it resumes', () =>
    SimCluster.run({}, async (cluster) => {
      const old = cluster.machine(3)
      old.pause()
      const replacement = await cluster.join(1, { 'node.id': '3' })
      old.resume()
      await cluster.until(() => old.state === 'down')
      expect(old.failure?.message).toContain('--node-id')
      expect(await create(replacement, 'orders')).toBe(0)
    }))
})

describe('a restart', () => {
  test('needs no flags and survives changed addresses', () =>
    SimCluster.run({ brokers: 4 }, async (cluster) => {
      await Promise.all(cluster.machines.map((machine) => machine.stop()))
      for (const machine of cluster.machines) unset(machine, 'cluster.peers', 'internal.listen')
      for (const id of [1, 2, 4]) cluster.machine(id).settings['internal.listen'] = `b${id}:7000`
      await cluster.startAll()
      await expectVote(cluster, cluster.machine(2))
    }))

  test('without the key does not expose the stored address', () =>
    SimCluster.run({}, async (cluster) => {
      const machine = cluster.machine(1)
      await machine.stop()
      unset(machine, 'cluster.peers', 'internal.listen', 'cluster.key.file')
      machine.brokerOptions = { clusterKey: null }
      await expect(machine.start()).rejects.toThrow('must authenticate its peers')
    }))

  test('that is aborted while it waits keeps the directory clean', () =>
    SimCluster.run({}, async (cluster) => {
      for (const machine of cluster.machines) await machine.stop()
      const machine = cluster.machine(1)
      void machine.start()
      await cluster.until(() => cluster.logged('start a majority of the voters').length > 0)
      await machine.stop()
      expect(
        parseMeta(JSON.parse(new TextDecoder().decode(machine.disk.peek('meta.json')))).clean,
      ).toBe(true)
    }))

  test.each([1, 2])('of broker %i with an empty disk rejoins and gets its vote back', (id) =>
    SimCluster.run({}, async (cluster) => {
      cluster.machine(id).wipe()
      await cluster.startAll()
      expect(cluster.logged('founded')).toHaveLength(1)
      await expectVote(cluster, cluster.machine(id))
    }),
  )

  test.each(['the last process', 'an earlier process'])(
    'with a disk copied from %s is detected',
    (age) =>
      SimCluster.run({}, async (cluster) => {
        const machine = followerOf(cluster)
        const backup = machine.disk.copy()
        await create(machine, 'orders')
        await machine.stop()
        if (age === 'an earlier process') {
          await machine.start()
          for (const each of cluster.machines) await each.stop()
        }
        machine.disk = backup
        await cluster.startAll().catch(() => machine.start())
        expect(cluster.logged('older copy')).not.toEqual([])
        expect(memberOf(machine).image().topicNames()).toEqual(['orders'])
        await expectVote(cluster, machine)
      }),
  )

  test('with a disk from before the cluster grew is stopped', () =>
    SimCluster.run({ brokers: 1 }, async (cluster) => {
      const first = cluster.machine(1)
      const backup = first.disk.copy()
      await Promise.all([cluster.join(), cluster.join()])
      await settled(cluster, [1, 2, 3])
      first.kill()
      first.disk = backup
      await first.start().catch(() => undefined)
      await cluster.until(() => first.state === 'down', 1000)
      expect(first.failure?.message).toContain('empty directory and --join')
      await settled(cluster, [1, 2, 3])
    }))
})

describe('a vote', () => {
  test('moves after the replacement delay, and only if there is a spare broker', () =>
    SimCluster.run(
      { brokers: 4, settings: { 'broker.replacement.delay.ms': '10000' } },
      async (cluster) => {
        cluster.machine(1).powerCut()
        await cluster.sleep(9000)
        expect(memberOf(controllerOf(cluster)).voters).toEqual([1, 2, 3])
        await settled(cluster, [2, 3, 4])
        cluster.machine(2).powerCut()
        await cluster.sleep(20_000)
        await settled(cluster, [2, 3, 4])
      },
    ))

  test('leaves a removed broker, which cannot return with its data', () =>
    SimCluster.run({}, async (cluster) => {
      const removed = cluster.machine(3)
      await removed.stop()
      const controller = controllerOf(cluster)
      await memberOf(controller).controller.removeBroker(3)
      await settled(cluster, [controller.id])
      await expect(removed.start()).rejects.toThrow('was removed from the cluster')
      await cluster.until(
        async () => (await memberOf(controller).describeQuorum()).replicas.length === 2,
      )
      removed.wipe()
      await removed.start()
      await expectVote(cluster, removed)
    }))

  test('leaves a draining sole voter', () =>
    SimCluster.run({ brokers: 2 }, async (cluster) => {
      await memberOf(cluster.machine(2)).controller.drainBroker(1, true)
      await settled(cluster, [2])
    }))
})
