// An operator accepts the loss of a pack. test/cli/tier-skip.test.ts runs the command itself.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { ClusterAction } from '../../../src/wire/cluster-admin.ts'
import { Api } from '../../broker/authorization/secured.ts'
import { transact } from '../links/actions.ts'
import { committed } from '../links/regions.ts'
import { TransactionFixture } from '../transactions/producer.ts'
import { simulate } from '../../simulator/simulation.ts'
import { clientNear, packsOf, restart, withFixture } from './support.ts'

test('a skip costs only the lost batches that it names, and an outage is no loss', () =>
  withFixture({}, async (site) => {
    const { cluster, client, topic } = site
    const world = new TransactionFixture(cluster, topic)
    const app = await world.producer(2)
    const keys: string[] = []
    site.beforePut = (key) => void keys.push(key)
    await client.produce(topic, ['a'])
    await app.send(topic, 'lost')
    await transact(app, [topic], 'aborted', false)
    await Promise.all(['damaged', 'b'].map((value) => client.produceTo(1, topic, [value])))
    // A running leader would archive the records from its memory.
    await Promise.all(cluster.running.map((machine) => machine.stop()))
    cluster.bucket.lose(must(keys[1], 'A second pack'))
    cluster.bucket.flip(must(keys[3], 'A fourth pack'), 12)
    await restart(site)
    const ask = async (to: number, skips: boolean) => {
      const losses = { topic: topic.name, index: 0, from: 0, to, skips }
      const body = { action: ClusterAction.FIND_LOSSES, losses }
      const response = await client.call(await client.leaderOf(topic), Api.alterCluster, 0, body)
      return response.errorCode || response.losses?.lost.map(({ from }) => from)
    }
    cluster.bucket.faults.window('outage', cluster.nowMs)
    expect(await ask(9, true)).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
    cluster.bucket.faults.clear()
    expect(await ask(9, false)).toEqual([1, 4])
    expect(await ask(2, true)).toEqual([1])
    await cluster.until(() => cluster.logged('offsets 4 to').length > 0)
    expect(cluster.logged('stratalog tier skip')).not.toEqual([])

    await restart(site)
    expect(await ask(9, true)).toEqual([1, 4])
    await cluster.until(() => packsOf(site).length === 0)
    expect(await ask(9, false)).toEqual([])
    expect(await committed(cluster, topic.name)).toEqual(['0:a', '5:b'])
    for (const id of [1, 2, 3]) {
      client.clientId = clientNear(site, id).clientId
      expect(await world.committed()).toEqual(['a', 'b'])
    }
  }))

// The seed pauses a leader in its upload, until a successor has archived the same records.
test(
  'a deposed leader does not report a collected pack as lost',
  { timeout: 120_000 },
  async () => {
    expect((await simulate(864055419, 'diskless-topics')).violation).toBeNull()
  },
)
