// Some settings trade records for speed or availability. The broker says when that has cost any.
import { expect, test } from 'vitest'
import { TIP_PATH } from '../../src/log/journal/journal-tip.ts'
import { scenario, type Scenario } from './scenario.ts'

const LONE = { brokers: 1, replicas: [1] }
const REUSE = 'acknowledged records may be lost, and their offsets used again'

const logged = ({ cluster }: Scenario, name: string) =>
  cluster.logs.filter(({ event }) => event === name).map(({ fields }) => fields)

test.each([
  ['memory', 'kill', true],
  ['write', 'powerCut', true],
  ['write', 'kill', false],
  ['memory', 'stop', false],
  ['fsync', 'powerCut', false],
] as const)('A lone broker with ack.after=%s warns after a %s: %s', (level, end, warns) =>
  scenario({ ...LONE, configs: { 'ack.after': level } }, async (it, cluster) => {
    await it.produce('a')
    await cluster.machine(1)[end]()
    await cluster.machine(1).start()
    expect(logged(it, REUSE)).toMatchObject(warns ? [{ topics: ['orders'] }] : [])
  })(),
)

test.each([
  ['powerCut', ['warn']],
  ['kill', ['info']],
  ['stop', []],
] as const)('After a %s, a broker says that its disk could be a snapshot: %j', (end, levels) =>
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    await cluster.machine(1)[end]()
    await cluster.machine(1).start()
    const lines = cluster.logs.filter(({ event }) => event === 'the last stop was not clean')
    expect(lines.map(({ level }) => level)).toEqual(levels)
  })(),
)

test(
  'A lone broker warns if it drops a last write that may be damaged instead of torn',
  scenario(LONE, async (it, cluster) => {
    const machine = cluster.machine(1)
    await it.produce('first')
    await cluster.sleep(2000)
    const tip = machine.files.read(TIP_PATH)
    await it.produce('the last value')
    machine.powerCut()
    // The tip is synced only once a second.
    machine.files.write(TIP_PATH, tip)
    for (const path of machine.files.list('journal', /\.wal$/)) {
      const at = Buffer.from(machine.files.read(path)).indexOf('the last value')
      if (at >= 0) machine.files.flip(path, at)
    }
    await machine.start()
    expect(await it.values()).toEqual(['first'])
    expect(logged(it, REUSE)).toMatchObject([{ topics: ['orders'] }])
  }),
)

test(
  'A replica of an available topic reports the acknowledged records that it gives up',
  scenario({ configs: { 'replication.mode': 'available' } }, async (it, cluster) => {
    await it.produce('kept')
    await cluster.sleep(500)
    for (const id of [2, 3]) cluster.machine(id).kill()
    expect(await it.codeOfProduce(1, ['lost'])).toBe(0)
    cluster.machine(1).kill()
    await Promise.all([2, 3].map((id) => cluster.machine(id).start()))
    await it.produce('later')
    await cluster.machine(1).start()
    await it.caughtUp(1)
    expect(await it.values()).toEqual(['kept', 'later'])
    expect(logged(it, 'a replica discards acknowledged records')).toMatchObject([
      { from: 1, to: 2 },
    ])
  }),
)
