// Tests when whole brokers finalize `stratalog.version`.
import { expect, test } from 'vitest'
import { hasLevel, HEALING_LEVEL } from '../../../src/cluster/decide/features.ts'
import { SimCluster } from '../../simulator/cluster.ts'

const imageOf = (cluster: SimCluster) => cluster.machine(1).broker.member.image()

test('A single broker finalizes no level until another one joins', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    await cluster.sleep(5000)
    expect(imageOf(cluster).state.features.size).toBe(0)
    await cluster.join()
    await cluster.until(() => hasLevel(imageOf(cluster), HEALING_LEVEL))
  }))

test.each([true, false])('A new cluster finalizes the newest level by itself: %s', (isOn) =>
  SimCluster.run({ settings: { 'auto.feature.upgrade.enable': String(isOn) } }, async (cluster) => {
    await cluster.sleep(5000)
    expect(hasLevel(imageOf(cluster), HEALING_LEVEL)).toBe(isOn)
  }),
)
