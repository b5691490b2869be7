// Copies of disks and their bucket. test/simulator/histories draws these stories at random.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { doubtsIn } from '../../../src/cluster/decide/storage-mode.ts'
import {
  decodeMark,
  encodeMark,
  isRecorded,
  withSuccessor,
} from '../../../src/tier/bucket/history-mark.ts'
import { earlierSpan } from '../../../src/services/diskless/core/era-listing.ts'
import { withDoubt } from '../../../src/services/diskless/core/proof.ts'
import { INTAKE_PREFIX, intakeKey } from '../../../src/tier/intake/intake-keys.ts'
import { HISTORY_KEY } from '../../../src/tier/keys.ts'
import { Api } from '../../broker/requests.ts'
import type { Line } from '../../simulator/histories/line.ts'
import { TOOLS } from '../../simulator/records.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { wrapped } from '../../support/stores.ts'
import { TIERED, coldCopy, withLine } from './lines.ts'
import { PROMPT, packsOf, valuesOf } from './support.ts'

/** Stops the original for a copy, lets it write on, and starts the copy in its place. */
async function backupOf(line: Line): Promise<Line> {
  await line.write(2000)
  const copy = await coldCopy(line)
  await line.writeAll()
  await line.write(3000)
  await line.stop()
  await copy.start([line])
  return copy
}

describe('A broker that starts from a backup', () => {
  test.each([1, 3])(
    'changes nothing in the bucket and says what to do, with %i of them',
    (brokers) =>
      withLine(
        { brokers, replicas: brokers, configs: PROMPT },
        async (line, { cluster, topic }) => {
          const copy = await backupOf(line)
          const changed: string[] = []
          cluster.bucket.state.watcher = ({ key }) => void changed.push(key)
          expect(await copy.send(topic)).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
          const untiered = await copy.cluster.client.createTopic('untiered')
          expect(await copy.cluster.client.produce(untiered, ['a'])).toBe(0)
          await copy.cluster.sleep(70_000)
          await copy.check()
          expect(changed.filter((key) => !key.startsWith('brokers/'))).toEqual([])
          expect(copy.cluster.logged('stratalog tier adopt')).not.toEqual([])
          const { problems } = await copy.cluster.machine(1).broker.probes.verdict()
          expect(JSON.stringify(problems)).toContain('ahead of this disk')
        },
      ),
  )

  test.each([1, 2, 3, 4, 5])('takes no record while its brokers start, with seed %i', (seed) =>
    withLine({ seed, brokers: 3, replicas: [[2, 3, 1]], configs: TIERED }, async (line, site) => {
      const { cluster, topic } = site
      const copy = await coldCopy(line)
      await line.writeAll()
      await cluster.sleep(5000)
      await line.stop()
      for (const machine of copy.cluster.machines)
        machine.wrapStore = (store) => ({
          ...wrapped(store),
          get: (...call) => cluster.sleep(50).then(() => store.get(...call)),
        })
      const starting = copy.start([line])
      for (let i = 0; i < 200; i++) {
        if (copy.cluster.running.length > 0) await copy.send(topic)
        await cluster.sleep(20)
      }
      await starting
      expect(copy.acked).toEqual([])
    }),
  )

  test('leaves the intake to the original', () =>
    withLine({}, async (line, { cluster, topic }) => {
      const copy = await backupOf(line)
      const key = intakeKey({ ...topic, madeMs: 1, count: 1, nonce: '0'.repeat(32) })
      await cluster.bucket.connect().put(key, new Uint8Array(1))
      await copy.cluster.sleep(30_000)
      expect(cluster.bucket.keys(INTAKE_PREFIX)).toEqual([key])
      copy.kill()
      await line.start()
      await cluster.until(() => cluster.bucket.keys(INTAKE_PREFIX).length === 0)
    }))

  test('goes on with the records of both after tier adopt, and can be restored', () =>
    withLine({}, async (line, { cluster, topic }) => {
      const copy = await backupOf(line)
      const planned = await copy.adopt(true)
      expect(planned.map(({ message }) => message).join()).toMatch(/clicks-0 takes offsets \d+ to/)
      expect(await copy.send(topic)).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
      expect(await copy.adopt()).toEqual(planned)
      await copy.writeAll()
      await copy.check([...line.acked, ...copy.acked])
      expect(await copy.adopt()).toEqual([])
      await line.start([copy])
      expect(await line.send(topic)).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
      line.kill()
      await copy.stop()
      await restoreMachine(cluster)
      await line.start()
      await line.check([...line.acked, ...copy.acked])
    }))

  test('takes records again with an empty bucket', () =>
    withLine({}, async (line, { cluster }) => {
      const copy = await backupOf(line)
      await copy.stop()
      copy.cluster.machine(1).bucket = cluster.neighbour('other').bucket
      await copy.start()
      await copy.writeAll()
    }))

  test('keeps the records that it took while the store was down, and refuses an adoption', () =>
    withLine(
      {
        configs: { ...TIERED, 'local.retention.ms': '1' },
      },
      async (line, { cluster }) => {
        await line.stop()
        const copy = line.fork()
        await line.start()
        await line.write(8000)
        await cluster.sleep(3000)
        await line.stop()
        cluster.bucket.faults.window('outage', cluster.nowMs)
        await copy.start()
        expect(await copy.write(3000)).toBeGreaterThan(0)
        cluster.bucket.faults.clear()
        await cluster.sleep(90_000)
        await copy.check()
        const conflicts = (await copy.adopt()).filter(({ code }) => code !== ErrorCode.NONE)
        expect(conflicts).toMatchObject([
          { message: expect.stringContaining('has other records') as string },
        ])
        await cluster.sleep(90_000)
        await copy.check()
      },
    ))
})

describe('The mark', () => {
  test('stays the same in an idle cluster, and is replaced if it is lost or damaged', () =>
    withLine({ brokers: 3, replicas: 3, configs: PROMPT }, async (line, { cluster }) => {
      await line.writeAll()
      await cluster.sleep(200_000)
      const changed: string[] = []
      cluster.bucket.state.watcher = ({ key }) => void changed.push(key)
      await cluster.sleep(200_000)
      expect(changed).toEqual([])
      for (const harm of ['flip', 'lose'] as const) {
        cluster.bucket[harm](HISTORY_KEY)
        await cluster.sleep(3000)
        decodeMark(TOOLS.crypto, must(cluster.bucket.peek(HISTORY_KEY), 'A new mark'))
        expect(await line.write(1)).toBe(1)
      }
    }))

  test('admits a broker that has crashed within a second, while its cluster runs', () =>
    withLine({ brokers: 3, replicas: 3 }, async (_, { cluster }) => {
      for (const machine of cluster.machines) {
        machine.kill()
        await cluster.sleep(3000)
        await machine.start()
        await cluster.until(() => machine.broker.stores[0]?.claimed === true, 1000)
      }
    }))

  test('has a fixed encoding', () => {
    const mark = {
      life: 'l',
      chain: 'c',
      token: 't',
      sequence: 300,
      isChallenged: true,
      isFinal: true,
    }
    const bytes = encodeMark(TOOLS.crypto, mark)
    expect(Buffer.from(bytes.subarray(0, -4)).toString('hex')).toBe(
      '535448490001000000000019016c01630174ac0203',
    )
    expect(decodeMark(TOOLS.crypto, bytes)).toEqual(mark)
  })

  test('of a sibling is foreign at any sequence, however many writes have failed here', () => {
    const current = { sequence: 7, token: 'parent' }
    let known = [current]
    for (let failed = 0; failed < 200; failed++) known = withSuccessor(known, current, `${failed}`)
    expect(known.length).toBeLessThan(100)
    const recorded = (token: string): boolean[] =>
      [2, 7, 8].map((sequence) => isRecorded(known, { token, sequence }))
    expect(recorded('parent')).toEqual([true, true, false])
    expect(recorded('sibling')).toEqual([false, false, false])
  })
})

describe('The collector', () => {
  test('deletes the packs that a crash has left in doubt once the restore window has passed', () =>
    withLine(
      { configs: PROMPT, settings: { 'tier.restore.window.ms': '120000' } },
      async (line, site) => {
        const copy = line.fork()
        await line.writeAll()
        line.kill()
        await copy.start()
        await copy.cluster.sleep(100_000)
        expect(packsOf(site)).toHaveLength(1)
        await copy.cluster.until(() => packsOf(site).length === 0, 100_000)
      },
    ))

  test('deletes the packs of an earlier life that the restore has archived, or whose topic is deleted', () =>
    withLine({}, async (line, site) => {
      const { cluster, client, topic } = site
      await client.produce(topic, ['ordered'])
      await cluster.sleep(25_000)
      await client.produce(topic, ['unordered'])
      await restoreMachine(cluster)
      await line.start()
      expect(await valuesOf(site)).toEqual(['ordered'])
      await cluster.sleep(20_000)
      expect(packsOf(site)).toHaveLength(1)
      await client.call(1, Api.deleteTopics, 5, { topicNames: [topic.name], timeoutMs: 5000 })
      await cluster.until(() => packsOf(site).length === 0, 5000)
    }))

  test('lists ten eras at a time, also after a restart, and still finds a late upload', () =>
    withLine({ configs: PROMPT }, async (line, site) => {
      const { cluster } = site
      await line.writeAll()
      const [late = ''] = packsOf(site)
      await line.write(40_000)
      await line.stop()
      const prefixes = new Set<string>()
      cluster.bucket.faults.plan(({ operation, key }) => {
        if (operation === 'list' && /^(packs|order)\//.test(key)) prefixes.add(key)
        return null
      })
      await line.start()
      await cluster.bucket.connect().put(late, new Uint8Array(1))
      await cluster.until(() => packsOf(site).length === 0)
      expect(prefixes.size).toBeGreaterThan(2)
      expect([...prefixes].filter((prefix) => !/\/\d{9}$/.test(prefix))).toEqual([])
    }))

  test('searches every earlier span', () => {
    const draws = Array.from({ length: 1000 }, (_, at) => earlierSpan(20, at / 1000)).flat()
    expect([...new Set(draws)].sort((a, b) => a - b)).toEqual([...Array(20).keys()])
  })

  test('keeps a doubt while a clock is ahead, and ends it after its objects', () =>
    withLine(
      { configs: PROMPT, settings: { 'tier.restore.window.ms': '300000' } },
      async (line, site) => {
        const copy = line.fork()
        const machine = copy.cluster.machine(1)
        await line.writeAll()
        line.kill()
        const [pack] = packsOf(site)
        await copy.start()
        await copy.write(20_000)
        copy.kill()
        await copy.start()
        machine.clock.jumpWall(30 * 86_400_000)
        await copy.write(30_000)
        expect(packsOf(site)).toContain(pack)
        const isOver = (): boolean => doubtsIn(machine.broker.member.image()).length === 0
        await copy.cluster.until(isOver, 500_000)
        expect(packsOf(site)).toEqual([])
      },
    ))

  test('joins doubts that touch', () => {
    const far = { from: 20, to: 21, atMs: 10 }
    expect(withDoubt([{ from: 5, to: 9, atMs: 10 }, far], { from: 10, to: 12, atMs: 30 })).toEqual([
      far,
      { from: 5, to: 12, atMs: 30 },
    ])
  })
})
