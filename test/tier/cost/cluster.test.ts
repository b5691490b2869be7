// A cluster reports the classes that its store lists, and logs a cold class that does not pay.
import { expect, test } from 'vitest'
import type { ClassList } from '../../../src/ports/admin/cluster.ts'
import { HttpFixture, post } from '../../edge/cluster/fixture.ts'
import { jsonOf } from '../../edge/support.ts'

const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const DAY_MS = 86_400_000

test('the classes are those of the last scrub, whoever has moved the objects', () =>
  HttpFixture.run(
    async (stage, cluster) => {
      const { bucket } = cluster
      const http = stage.standalone()
      const list = async () => (await jsonOf<ClassList>(await http('/v1/admin/classes'))).classes
      const segments = () => bucket.keys().filter((key) => key.endsWith('.seg'))
      for (const partition of [0, 1, 2]) await jsonOf(await post(http, partition, 'v'))
      await cluster.sleep(5000)
      const size = bucket.state.objects.get(segments()[0] ?? '')?.bytes.length ?? NaN
      expect(await list()).toMatchObject([{ bytes: 3 * size, unlistedBytes: 3 * size }])
      for (const key of segments().slice(1)) bucket.keepingOf(key).setClass('GLACIER_IR')
      await cluster.until(async () => (await list()).every((one) => one.unlistedBytes === 0))
      expect(await list()).toMatchObject([
        { store: 'main', storageClass: 'standard', bytes: size },
        // The class bills 128 KiB for each.
        { storageClass: 'GLACIER_IR', bytes: 2 * size, dollars: 0.004 / 4096 },
      ])
    },
    TIERED,
    { 'tier.scrub.interval.ms': '15000' },
  ))

test('each broker logs a warning once', () =>
  HttpFixture.run(async (_, cluster) => {
    const cold = (days: number) => ({
      configs: { ...TIERED, 'tier.cold.after.ms': '0', 'retention.ms': String(days * DAY_MS) },
    })
    await cluster.client.createTopic('short', cold(5))
    await cluster.client.createTopic('long', cold(500))
    await cluster.sleep(2000)
    const lines = cluster.logged('costs more than it saves').map((line) => JSON.stringify(line))
    expect(lines).toEqual(Array(3).fill(expect.stringMatching(/short.*GLACIER_IR.*bills 90 days/)))
  }))

test('each broker logs a store that gets no copy once', () =>
  HttpFixture.run(async (_, cluster) => {
    await cluster.client.createTopic('idle', { configs: { 'tier.stores': 'main' } })
    await cluster.client.createTopic('used', { configs: { ...TIERED, 'tier.stores': 'main' } })
    await cluster.sleep(2000)
    const lines = cluster.logged('a topic has fewer copies').map((line) => JSON.stringify(line))
    expect(lines).toEqual(Array(3).fill(expect.stringMatching(/idle.*not tiered/)))
  }))
