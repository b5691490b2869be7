// Exchanges between replicas that stall although their link stays open.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import type { Message } from '../../src/replication/core/messages.ts'
import { scenario, type Scenario } from './scenario.ts'

const STALLED = 'replication has stalled'

/** Makes a replica ignore the messages of one kind until `restore` is called. */
function ignore(it: Scenario, broker: number, kind: Message['kind']) {
  const replica = must(it.replica(broker), 'The replica is open')
  const receive = replica.receive.bind(replica)
  const ignored = { count: 0, restore: () => void (replica.receive = receive) }
  replica.receive = (from, message) => {
    if (message.kind === kind) ignored.count++
    else receive(from, message)
  }
  return ignored
}

test.each([
  ['begin', 3],
  ['at', 2],
  ['ack', 2],
] as const)('A stream recovers and is logged after a lost %s', (kind, broker) =>
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    const ignored = ignore(it, broker, kind)
    cluster.machine(1).kill()
    await cluster.sleep(1000)
    expect([it.metadata.leader, ignored.count > 0]).toEqual([2, true])
    ignored.restore()
    await cluster.until(() => it.replica(2)?.view.isOpen === true, 6000)
    await cluster.until(() => cluster.logged(STALLED).length > 0, 3000)
    expect(cluster.logged(STALLED)).toMatchObject([{ host: 'b2', fields: { broker: 3 } }])
    await it.produce('b')
    expect(await it.values()).toEqual(['a', 'b'])
  })(),
)

test.each([
  ['promised', 2],
  ['copy', 3],
  ['begin', 2],
  ['append', 2],
] as const)('A takeover recovers after a lost %s', (kind, broker) =>
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    const lag = ignore(it, 2, 'append')
    await it.produce('b')
    lag.restore()
    const ignored = ignore(it, broker, kind)
    cluster.machine(1).kill()
    await cluster.sleep(1000)
    expect([it.metadata.leader, ignored.count > 0]).toEqual([2, true])
    ignored.restore()
    await cluster.until(() => it.replica(2)?.view.isOpen === true, 6000)
    expect(await it.values()).toEqual(['a', 'b'])
  })(),
)

test(
  'A follower that the write quorum does not need recovers from a lost reset',
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    const behind = ignore(it, 1, 'behind')
    cluster.machine(3).wipe()
    await cluster.machine(3).start()
    await cluster.until(() => behind.count > 0)
    const reset = ignore(it, 3, 'reset')
    behind.restore()
    await cluster.until(() => reset.count > 0, 10_000)
    reset.restore()
    await it.caughtUp(3)
    expect(cluster.logged(STALLED)).toMatchObject([{ host: 'b1', fields: { awaits: 'at' } }])
  }),
)

test(
  'A lasting stall is retried with backoff and logged once a minute',
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    const begin = ignore(it, 3, 'begin')
    ignore(it, 3, 'append')
    await it.produce('b')
    await cluster.sleep(100_000)
    expect([begin.count, cluster.logged(STALLED).length]).toEqual([4, 2])
  }),
)

test(
  'A broker that is down or hangs is not reported as a stall',
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    for (const fault of ['pause', 'kill'] as const) {
      cluster.machine(3)[fault]()
      await it.produce('b')
      await cluster.sleep(20_000)
      cluster.machine(3).resume()
      await cluster.sleep(5000)
    }
    expect(cluster.logged(STALLED)).toEqual([])
  }),
)

test('A stalled leader names the replicas that hold back the commit, and not itself', () =>
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    const leader = must(it.replica(1), 'The replica is open')
    const acks = ignore(it, 1, 'ack')
    const writes = [it.produce('b')]
    await cluster.until(() => leader.blockage !== null, 10_000)
    const { end } = leader.core.log
    writes.push(it.produce('c'))
    const reasons = new Set<string | null>()
    for (let steps = 0; steps < 200; steps++) {
      reasons.add(leader.blockage)
      await cluster.sleep(0.05)
    }
    expect(leader.core.log.end).toBeGreaterThan(end)
    expect([...reasons]).toEqual(['too few replicas acknowledge; check broker 2 and 3'])
    acks.restore()
    await Promise.allSettled(writes)
  })())
