// An older leader would ignore max.decompressed.message.bytes, so the setting needs a level.
import { expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import { alter } from '../../simulator/directed/support.ts'

test('neither a topic nor the cluster limits records during an upgrade', () =>
  SimCluster.run({ settings: { 'auto.feature.upgrade.enable': 'false' } }, async (cluster) => {
    await cluster.client.createTopic('orders')
    for (const topic of ['orders', '']) {
      const altering = alter(cluster, topic, { 'max.decompressed.message.bytes': '1000' })
      await expect(altering).rejects.toThrow('Cannot set')
    }
  }))
