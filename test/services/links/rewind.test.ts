// Tests rewinds of logs and archives on simulated brokers.
import { describe, expect, test } from 'vitest'
import { offset } from '../../../src/base/units.ts'
import { EVICTED, LOCAL, Fixture, TIERED } from './rewind-fixture.ts'

describe.each([
  ['a local topic', LOCAL, 3],
  ['a tiered topic', TIERED, 3],
  ['an evicted topic', EVICTED, 3],
  ['a single broker', EVICTED, 1],
])('a rewind of %s', (_, configs, brokers) => {
  test('reopens the transaction whose commit it takes back', () =>
    Fixture.run(configs, { brokers }, async (stage, c) => {
      await stage.write(2)
      await stage.write(8, 7)
      await stage.finish(7, 'commit')
      await stage.write(30)
      await c.sleep(6000)
      await stage.check()
      expect((await stage.leader()).log.localStart > 10).toBe(configs === EVICTED)
      await stage.rewind(10)
      await stage.check()
      await stage.resume()
      if (configs !== LOCAL) await stage.checkArchives()
      for (const machine of c.machines) machine.powerCut()
      await c.startAll()
      await stage.check()
      const read = await c.client.fetchFrom(await c.client.leaderOf(stage.topic), stage.topic, 2, {
        isolationLevel: 1,
        maxWaitMs: 2000,
      })
      expect(read.abortedTransactions).toMatchObject([{ producerId: 7, firstOffset: 2 }])
    }))

  test('lowers the log start', () =>
    Fixture.run(configs, { brokers }, async (stage, c) => {
      await stage.write(30)
      await (await stage.leader()).deleteRecords(offset((stage.start = 20)))
      await c.sleep(4000)
      await stage.rewind(5)
      await stage.check()
      await stage.write(30)
      if (configs !== LOCAL) await stage.checkArchives()
      await stage.check()
    }))
})
