// Restores compacted topics to times that compaction has passed.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { BadDay } from '../../simulator/restore/bad-day.ts'
import { COMPACTED, DEADLINE, NEVER, world, type Fixture } from './fixture.ts'

const TOPICS = ['invoices', 'ledger']
const PADDING = Array.from({ length: 50 }, () => 'x'.repeat(500))
const PASSED = /^Compaction has passed.*: invoices, ledger$/

const pastKeys = ({ cluster }: Fixture): string[] =>
  cluster.bucket.keys('').filter((key) => key.includes('/past/'))

/** Bills ten orders in each round, and returns the time after each. */
async function rounds(it: Fixture, count: number, first = 0): Promise<number[]> {
  const timesMs: number[] = []
  for (let round = first; round < first + count; round++) {
    // An archive is replaced once compaction can halve it.
    for (const topic of TOPICS) await it.produce(topic, PADDING)
    await it.bill(10 * round, 10 * (round + 1), TOPICS)
    await it.produce('notes', ['k'])
    await it.cluster.sleep(3000)
    timesMs.push(it.cluster.clock.wallMs())
    await it.cluster.sleep(100)
  }
  return timesMs
}

async function begin(it: Fixture, configs: Record<string, string> = COMPACTED): Promise<number[]> {
  await it.create({ invoices: configs, ledger: configs, notes: COMPACTED })
  return rounds(it, 5)
}

/** Checks that the group and both topics are at `count` orders. */
async function expectBilled(it: Fixture, count: number): Promise<void> {
  expect(it.warnings.filter((text) => text.startsWith('Compaction'))).toEqual([])
  expect(await it.billed()).toBe(count)
  for (const topic of TOPICS) expect((await it.read(topic)).at(-1), topic).toBe(`${count - 1}`)
}

test.each([0, 1, 2, 3])('Compacted topics return to the end of round %i, and go on', (round) =>
  world(round === 1 ? 3 : 1, async (it) => {
    const atMs = (await begin(it))[round]
    expect(pastKeys(it).filter((key) => key.endsWith('/head')).length).toBeGreaterThan(8)
    const { leftOut } = await it.restore({ atMs })
    await expectBilled(it, 10 * (round + 1))
    expect(await it.read('notes')).not.toEqual([])
    expect(leftOut.map(({ topic }) => topic)).toEqual(expect.arrayContaining(TOPICS))
    expect((await it.leftOut('invoices')).at(-1)).toBe('49')
    const [laterMs] = await rounds(it, 3, 10)
    await it.restore({ atMs: laterMs })
    await expectBilled(it, 110)
  })(),
)

test(
  'A compacted topic returns to a time under an earlier leader',
  world(3, async (it) => {
    const [, atMs] = await begin(it)
    const topic = { name: 'invoices', topicId: must(it.ids.get('invoices'), 'A topic') }
    await it.cluster.machine(await it.cluster.client.leaderOf(topic, 0)).stop()
    await it.cluster.sleep(5000)
    await rounds(it, 2, 5)
    await it.restore({ atMs })
    await expectBilled(it, 20)
  }),
)

test(
  'A second restore goes further back, but brings back nothing that the first has left out',
  world(1, async (it) => {
    const [earlyMs, atMs, , lateMs] = await begin(it)
    await it.restore({ atMs })
    await rounds(it, 3, 10)
    const { leftOut } = await it.restore({ atMs: lateMs, isDryRun: true })
    // A round has 70 offsets. The new life starts after a gap.
    for (const { from } of leftOut.filter(({ topic }) => TOPICS.includes(topic)))
      expect(from <= 140 || from > 1e9, `${from}`).toBe(true)
    await it.restore({ atMs: earlyMs })
    await expectBilled(it, 10)
  }),
)

test(
  'A past archive serves a cut that has stalled',
  world(1, async (it) => {
    await it.create({ invoices: COMPACTED, ledger: NEVER })
    await it.bill(0, 160, TOPICS)
    await it.restore()
    expect(it.warnings.join()).not.toContain('Compaction')
    expect([await it.billed(), await it.read('invoices')]).toEqual([0, []])
  }),
)

test.each([
  ['a deadline for deleted values', { ...COMPACTED, ...DEADLINE }],
  ['retention', { ...COMPACTED, 'cleanup.policy': 'compact,delete' }],
])('A topic with %s keeps no past, and the restore refuses before it acts', (_, configs) =>
  world(1, async (it) => {
    const [atMs] = await begin(it, configs)
    expect(pastKeys(it).filter((key) => !key.includes(it.ids.get('notes') ?? ''))).toEqual([])
    await it.restore({ atMs, isDryRun: true })
    const keys = it.cluster.bucket.keys('')
    await expect(it.restore({ atMs })).rejects.toThrow('--allow-later-writes')
    expect(it.warnings).toContainEqual(expect.stringMatching(PASSED))
    expect(it.cluster.bucket.keys('')).toEqual(keys)
    await it.restore({ atMs, allowsLaterWrites: true })
    expect(it.warnings).toContainEqual(expect.stringMatching(PASSED))
  })(),
)

test.each(['/seg/', '/head'])('A past archive that has lost a %s is not used', (part) =>
  world(1, async (it) => {
    const [atMs] = await begin(it)
    await it.restore({ atMs, isDryRun: true })
    expect(it.warnings.join()).not.toContain('Compaction')
    await it.cluster.bucket.connect().delete(pastKeys(it).filter((key) => key.includes(part)))
    await expect(it.restore({ atMs })).rejects.toThrow('--allow-later-writes')
  })(),
)

test(
  'Past archives leave the bucket after the restore window, also of an idle topic',
  world(
    1,
    async (it) => {
      await begin(it)
      const kept = pastKeys(it)
      expect(kept).not.toEqual([])
      await it.cluster.sleep(60_000)
      expect(pastKeys(it)).toEqual(expect.arrayContaining(kept))
      await it.cluster.sleep(180_000)
      expect(pastKeys(it)).toEqual([])
    },
    { 'tier.restore.window.ms': '120000', 'tier.scrub.interval.ms': '60000' },
  ),
)

test.each([1, 2, 3])(
  'An interrupted return to a past archive ends the same, with seed %i',
  (seed) =>
    world(1, async (it) => {
      const { cluster } = it
      const [, atMs] = await begin(it)
      for (const machine of cluster.running) machine.wipe()
      const machine = cluster.addMachine()
      it.warnings = [
        ...(await new BadDay(cluster, new Prng(seed), machine).restore({ atMs })).warnings,
      ]
      await machine.start()
      await cluster.sleep(3000)
      await expectBilled(it, 20)
    })(),
)
