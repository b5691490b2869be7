// Tests the Metadata responses that follow the death of a broker.
import { expect, test } from 'vitest'
import { scenario } from '../replication/scenario.ts'
import type { SimCluster } from '../simulator/cluster.ts'
import { Api } from './requests.ts'

async function askBroker2({ client }: SimCluster): Promise<{ listed: number[]; leader: unknown }> {
  const { brokers, topics } = await client.call(2, Api.metadata, 12, {
    topics: [{ name: 'orders' }],
  })
  return { listed: brokers.map(({ nodeId }) => nodeId), leader: topics[0]?.partitions[0]?.leaderId }
}

test(
  'Metadata waits for the new leader and lists the dead broker for two more seconds',
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    cluster.machine(3).pause()
    cluster.machine(1).kill()
    const killedMs = cluster.nowMs
    await cluster.sleep(20)
    const response = askBroker2(cluster)
    await cluster.sleep(20)
    cluster.machine(3).resume()
    expect((await response).leader).toBeOneOf([2, 3])
    expect((await response).listed).toEqual([1, 2, 3])
    expect(cluster.nowMs - killedMs).toBeLessThan(400)
    await cluster.sleep(2000)
    expect((await askBroker2(cluster)).listed).toEqual([2, 3])
  }),
)

test(
  'Metadata waits only half a second if there is no controller',
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    for (const id of [1, 3]) cluster.machine(id).kill()
    const killedMs = cluster.nowMs
    await cluster.sleep(20)
    for (let count = 0; count < 3; count++) expect((await askBroker2(cluster)).leader).toBe(1)
    expect(cluster.nowMs - killedMs).toBeGreaterThan(500)
    expect(cluster.nowMs - killedMs).toBeLessThan(600)
  }),
)

test.each(['dies without a controller', 'hangs'])(
  'A leader that %s is listed for two seconds after it is fenced',
  (fault) =>
    scenario({}, async (it, cluster) => {
      await it.produce('a')
      if (fault === 'hangs') cluster.machine(1).pause()
      else {
        for (const id of [1, 3]) cluster.machine(id).kill()
        await cluster.sleep(10_000)
        await cluster.machine(3).start()
      }
      await cluster.until(() => !cluster.machine(2).broker.member.image().isLive(1))
      expect((await askBroker2(cluster)).listed).toContain(1)
      await cluster.sleep(2000)
      expect((await askBroker2(cluster)).listed).toEqual([2, 3])
      if (fault === 'hangs') cluster.machine(1).resume()
    })(),
)
