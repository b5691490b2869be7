// Tests when whole brokers finalize `stratalog.version`.
import { expect, test } from 'vitest'
import { epochRequests } from '../../../src/broker/partitions/epoch-requests.ts'
import { lastGapEndOf } from '../../../src/cluster/decide/gaps.ts'
import { must } from '../../../src/base/assert.ts'
import {
  hasLevel,
  HEALING_LEVEL,
  HISTORY_LEVEL,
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

test.each([true, false])(
  'A single broker takes level 5 at its first use, if it may: %s',
  (isOn) => {
    const settings = { 'auto.feature.upgrade.enable': String(isOn) }
    return SimCluster.run({ brokers: 1, settings }, async (cluster) => {
      // `user delete` sends this too.
      const change = { action: 'disconnect', subject: 'User:ada' } as const
      const rules = { decoyKey: 'key', superUsers: [], mechanisms: [] }
      const using = cluster.machine(1).broker.member.controller.alterAccess(change, rules)
      if (isOn) await using
      else
        await expect(using).rejects.toThrow(
          'Cannot enforce this yet: turn auto.feature.upgrade.enable on',
        )
      expect(hasLevel(imageOf(cluster), HISTORY_LEVEL)).toBe(isOn)
    })
  },
)

test.each([true, false])('A single broker records an offset gap, if it may: %s', (isOn) => {
  const values = { 'auto.feature.upgrade.enable': String(isOn) }
  return SimCluster.run({ brokers: 1, settings: values }, async (cluster) => {
    const { topicId } = await cluster.client.createTopic('orders')
    const { member, settings } = cluster.machine(1).broker
    const ports = { clock: cluster.clock, telemetry: { log: () => undefined }, settings }
    const epoch = member.image().partition(topicId, 0)?.leaderEpoch ?? -1
    await epochRequests(ports, member).recordGap({ topicId, index: 0 }, epoch, 7)
    expect(lastGapEndOf(member.image(), topicId, 0) > 0).toBe(isOn)
  })
})
