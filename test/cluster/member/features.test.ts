// Tests when whole brokers finalize `stratalog.version`.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import {
  hasLevel,
  HEALING_LEVEL,
  SUPPORTED_FEATURES,
} from '../../../src/cluster/decide/features.ts'
import { SimCluster } from '../../simulator/cluster.ts'

const imageOf = (cluster: SimCluster) => cluster.machine(1).broker.member.image()

test('A single broker finalizes no level until another one joins', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    await cluster.sleep(5000)
    expect(imageOf(cluster).state.features.size).toBe(0)
    await cluster.join()
    await cluster.until(() => hasLevel(imageOf(cluster), HEALING_LEVEL))
  }))

test('A single broker refuses a directory with a level that it does not support', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const machine = cluster.machine(1)
    await machine.broker.member.controller.adoptArchives([])
    await machine.stop()
    const range = must(SUPPORTED_FEATURES[0], 'A feature')
    const { max } = range
    Object.assign(range, { max: HEALING_LEVEL })
    const starting = machine.start().finally(() => Object.assign(range, { max }))
    await expect(starting).rejects.toThrow(/uses stratalog.version 5, .* upgrade this broker/)
    await machine.start()
  }))

test.each([true, false])('A new cluster finalizes the newest level by itself: %s', (isOn) =>
  SimCluster.run({ settings: { 'auto.feature.upgrade.enable': String(isOn) } }, async (cluster) => {
    await cluster.sleep(5000)
    expect(hasLevel(imageOf(cluster), HEALING_LEVEL)).toBe(isOn)
  }),
)
