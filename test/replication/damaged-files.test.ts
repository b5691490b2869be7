// Damage to any one file of one broker costs no record. In each case brokers 1 and 2 hold records
// that broker 3 lacks. Broker 2 is damaged and restarts together with 3, while 1 is still down.
import { describe, expect, test } from 'vitest'
import { scrub } from '../broker/scrub/support.ts'
import { must } from '../../src/base/assert.ts'
import { TIP_PATH, decodeTip } from '../../src/log/journal/journal-tip.ts'
import type { SimCluster } from '../simulator/cluster.ts'
import type { Machine } from '../simulator/machine.ts'
import { scenario, type Scenario } from './scenario.ts'

type Files = Machine['files']
type Harm = (files: Files, path: string, stale: Uint8Array | undefined) => void
type Stop = 'stop' | 'kill' | 'powerCut'

const HARMS: Readonly<Record<string, Harm>> = {
  'a flipped first byte': (files, path) => files.flip(path, 0),
  'a flipped middle byte': (files, path) => files.flip(path, files.usedBytes(path) >> 1),
  'a flipped last byte': (files, path) => files.flip(path, files.usedBytes(path) - 2),
  'a truncation': (files, path) => files.truncate(path, files.usedBytes(path) >> 1),
  'a zeroed end': (files, path) => files.zero(path, Math.max(0, files.usedBytes(path) - 400)),
  'a deletion': (files, path) => files.remove(path),
  'a stale copy': (files, path, stale) => files.write(path, stale ?? new Uint8Array(0)),
}

const journalWith = (files: Files, text: string): string =>
  files
    .list(/^journal\/\d+\.wal$/)
    .findLast((path) => Buffer.from(files.read(path)).includes(text)) ??
  files
    .list(/^journal\/\d+\.wal$/)
    .toSorted((a, b) => files.usedBytes(b) - files.usedBytes(a))[0] ??
  ''

const FILES: Readonly<Record<string, (files: Files) => string>> = {
  'the active segment': (files) => files.last('.seg'),
  'its sidecar': (files) => files.last('.tail'),
  'the journal': (files) => journalWith(files, 'late-9'),
  'the tip': () => 'journal.tip',
  'the ledger': () => 'journal/ledger',
  'meta.json': () => 'meta.json',
  'replicas.json': () => 'replicas.json',
  'the Raft log': (files) => files.last('raft/log-'),
  'the Raft snapshot': (files) => files.last('.snap'),
  'the Raft state': () => 'raft/state',
}

const named = (prefix: string): string[] => Array.from({ length: 10 }, (_, i) => `${prefix}-${i}`)

/** Writes to all brokers, then to 1 and 2, which end by `how`. Returns broker 2's old files. */
async function prepare(it: Scenario, how: Stop): Promise<Map<string, Uint8Array>> {
  const { cluster } = it
  const victim = cluster.machine(2)
  for (const value of named('early')) await it.produce(value)
  await victim.stop()
  await victim.start()
  await it.caughtUp(2)
  await cluster.sleep(3000)
  const stale = new Map(victim.files.list().map((path) => [path, victim.files.read(path)]))
  await cluster.machine(3).stop()
  for (const value of named('late')) await it.produce(value)
  await Promise.all([victim[how](), cluster.machine(1)[how]()])
  return stale
}

async function restartAndCheck(it: Scenario, cluster: SimCluster): Promise<void> {
  const starts = [cluster.machine(2).start(), cluster.machine(3).start()]
  await cluster.sleep(8000)
  await Promise.all([...starts, cluster.machine(1).start()])
  const startedMs = cluster.nowMs
  expect(await it.produce('next')).toBe(20)
  for (const id of [1, 2, 3]) await it.caughtUp(id)
  expect(cluster.nowMs - startedMs).toBeLessThan(30_000)
  await cluster.machine(1).stop()
  expect(await it.values()).toEqual([...named('early'), ...named('late'), 'next'])
  expect(cluster.logged('may be lost')).toEqual([])
}

describe.each(['stop', 'kill'] as const)('after a %s, the cluster keeps every record', (how) => {
  for (const [file, pathOf] of Object.entries(FILES)) {
    for (const [name, harm] of Object.entries(HARMS)) {
      test(
        `despite ${name} in ${file}`,
        scenario({}, async (it, cluster) => {
          const stale = await prepare(it, how)
          const { files } = cluster.machine(2)
          const path = pathOf(files)
          harm(files, path, stale.get(path))
          await restartAndCheck(it, cluster)
        }),
      )
    }
  }
})

describe('with commits that skip the journal, the cluster keeps every record', () => {
  const harmed = (how: Stop, harm: (files: Files, stale: Map<string, Uint8Array>) => void) =>
    scenario({ largeCommitBytes: 1 }, async (it, cluster) => {
      const stale = await prepare(it, how)
      const { files } = cluster.machine(2)
      expect(Buffer.from(files.read(files.last('.seg'))).includes('late-9')).toBe(true)
      harm(files, stale)
      await restartAndCheck(it, cluster)
    })
  for (const [name, harm] of Object.entries(HARMS)) {
    test(
      `after a kill, despite ${name} in the segment`,
      harmed('kill', (files, stale) => {
        harm(files, files.last('.seg'), stale.get(files.last('.seg')))
      }),
    )
  }
  test.each(['late-8', 'late-9'])('after a power cut, despite damage to %s', (text) =>
    harmed('powerCut', (files) => {
      files.flip(files.last('.seg'), files.positionOf(files.last('.seg'), text))
    })(),
  )
})

test.each([
  ['its payload', 0],
  ['its header', -100],
  ['the end of its header', -68],
])('the last synced frame is not taken for a torn write after a power cut: %s', (_, shift) =>
  scenario({}, async (it, cluster) => {
    await prepare(it, 'powerCut')
    const { files } = cluster.machine(2)
    const path = journalWith(files, 'late-9')
    files.flip(path, files.positionOf(path, 'late-9') + shift)
    await restartAndCheck(it, cluster)
  })(),
)

test.each([
  { brokers: 3, replicas: [1, 2, 3], pauseMs: 0 },
  { brokers: 1, replicas: [1], pauseMs: 25 },
])('the tip covers a burst of unsynced writes on $brokers broker(s)', ({ pauseMs, ...options }) =>
  scenario({ ...options, configs: { 'ack.after': 'write' } }, async (it, cluster) => {
    const machine = cluster.machine(1)
    const { journal } = must(machine.broker.store, 'The broker has a store')
    const clients = Array.from({ length: 8 }, (_, i) => cluster.newClient(`client-${i}`))
    await Promise.all(
      clients.map(async (client) => {
        for (let i = 0; i < 30; i++) await client.produce(it.topic, ['value'])
      }),
    )
    if (pauseMs > 0) await cluster.sleep(pauseMs)
    expect(decodeTip(machine.files.read(TIP_PATH))?.written).toBe(journal.position)
  })(),
)

test(
  'a wrong epoch in the last batch of a segment does not win a seal',
  scenario({}, async (it, cluster) => {
    await it.produce('first')
    await it.caughtUp(2)
    await cluster.machine(2).stop()
    await it.produce('second')
    await Promise.all([cluster.machine(1).stop(), cluster.machine(3).stop()])
    const { files } = cluster.machine(2)
    files.remove(files.last('.tail'))
    files.flip(files.last('.seg'), 15, 6)
    await cluster.startAll()
    expect(await it.values()).toEqual(['first', 'second'])
    await it.caughtUp(2)
  }),
)

test(
  'a committed metadata entry is not taken for a torn write after a power cut',
  scenario({}, async (_, cluster) => {
    await cluster.machine(3).stop()
    const { files } = cluster.machine(2)
    await cluster.sleep(3000)
    const state = files.read('raft/state')
    await cluster.client.createTopic('the-last-entry', { replicas: [[1, 2]] })
    for (const id of [1, 2]) cluster.machine(id).powerCut()
    // The power cut has taken the unsynced hint, and the damage hits the entry.
    files.write('raft/state', state)
    const path = files.last('raft/log-')
    files.truncate(path, files.positionOf(path, 'the-last-entry'))
    const starts = [cluster.machine(2).start(), cluster.machine(3).start()]
    await cluster.sleep(10_000)
    await Promise.all([...starts, cluster.machine(1).start()])
    for (const { broker } of cluster.machines)
      expect(broker.member.image().topicByName('the-last-entry')).toBeDefined()
  }),
)

test(
  'brokers with torn tails in journal and metadata log restart by themselves',
  scenario({}, async (it, cluster) => {
    await it.produce('kept')
    for (const id of [1, 2, 3]) await it.caughtUp(id)
    await cluster.sleep(2000)
    for (const machine of cluster.machines) machine.powerCut()
    for (const { files } of cluster.machines) {
      const path = files.last('raft/log-')
      files.write(path, Buffer.concat([files.read(path), Buffer.from('torn')]))
      files.remove('journal.tip')
    }
    await cluster.startAll()
    expect(cluster.logged('replicas may be incomplete')).toHaveLength(3)
    expect(await it.produce('next')).toBe(1)
    expect(await it.values()).toEqual(['kept', 'next'])
  }),
)

test.each([
  ['kill', {}],
  ['powerCut', {}],
  ['kill', { largeCommitBytes: 1 }],
  ['powerCut', { largeCommitBytes: 1 }],
] as const)('two brokers with intact files continue after a %s with %j', (how, options) =>
  scenario(options, async (it, cluster) => {
    await prepare(it, how)
    await Promise.all([cluster.machine(2).start(), cluster.machine(3).start()])
    expect(await it.produce('next')).toBe(20)
  })(),
)

describe('a member with a sole replica', () => {
  const withSole = async (it: Scenario): Promise<Machine> => {
    const sole = await it.cluster.client.createTopic('sole', { replicas: [[2]] })
    for (const value of named('sole')) await it.cluster.client.produce(sole, [value])
    it.cluster.machine(2).kill()
    return it.cluster.machine(2)
  }

  test(
    'refuses to discard its journal until the operator accepts the loss',
    scenario({}, async (it, cluster) => {
      const machine = await withSole(it)
      const path = journalWith(machine.files, 'sole-3')
      machine.files.flip(path, machine.files.positionOf(path, 'sole-3'))
      const damaged = machine.files.read(path)
      await expect(machine.start()).rejects.toThrow('--set recovery.accept.loss=true')
      expect(machine.files.read(path)).toEqual(damaged)
      machine.settings['recovery.accept.loss'] = 'true'
      await machine.start()
      const sole = {
        name: 'sole',
        topicId: machine.broker.member.image().topicByName('sole')?.id ?? '',
      }
      expect(await cluster.client.produce(sole, ['next'])).toBe(2_000_000_000)
      expect(machine.files.list('damaged/')).not.toEqual([])
    }),
  )

  test(
    'keeps serving it after its metadata log is copied again',
    scenario({}, async (it, cluster) => {
      const machine = await withSole(it)
      machine.files.flip(machine.files.last('raft/log-'), 200)
      await machine.start()
      const sole = {
        name: 'sole',
        topicId: machine.broker.member.image().topicByName('sole')?.id ?? '',
      }
      expect(await cluster.client.produce(sole, ['next'])).toBe(10)
    }),
  )
})

test(
  'a member replaces a metadata log that was copied from another broker',
  scenario({}, async (it, cluster) => {
    await it.produce('kept')
    const [victim, donor] = [cluster.machine(2), cluster.machine(3)]
    await victim.stop()
    victim.files.removeDirectory('raft')
    for (const path of donor.files.list('raft/')) victim.files.write(path, donor.files.read(path))
    await victim.start()
    await it.caughtUp(2)
    await donor.stop()
    expect(await it.produce('next')).toBe(1)
  }),
)

test(
  'the only voter stops on a damaged metadata log, changes nothing and names the remedy',
  scenario({ brokers: 2, replicas: [1, 2] }, async (_, cluster) => {
    const machine = cluster.machine(1)
    await machine.stop()
    const path = machine.files.last('raft/log-')
    machine.files.flip(path, 200)
    const damaged = machine.files.read(path)
    await expect(machine.start()).rejects.toThrow('with an empty directory and --join')
    expect(machine.files.read(path)).toEqual(damaged)
  }),
)

describe('a lone broker', () => {
  const lone = (how: Stop, harm: (files: Files) => void, check: (it: Scenario) => Promise<void>) =>
    scenario({ brokers: 1, replicas: [1] }, async (it, cluster) => {
      for (const value of named('late')) await it.produce(value)
      await cluster.machine(1)[how]()
      harm(cluster.machine(1).files)
      await check(it)
    })
  const skipsOffsets = async (it: Scenario): Promise<void> => {
    await it.cluster.startAll()
    expect(await it.produce('next')).toBeGreaterThanOrEqual(1_000_000_000)
    const { telemetry } = it.cluster.machine(1)
    expect(telemetry.counter('stratalog_damage_unrepairable_total', '').value).toBeGreaterThan(0)
    expect(it.cluster.logged('acknowledged records may be lost')).toHaveLength(1)
    await it.cluster.machine(1).stop()
    await it.cluster.startAll()
    expect((await it.values()).at(-1)).toBe('next')
    expect(it.cluster.logged('acknowledged records may be lost')).toHaveLength(1)
  }
  const losesNothing = async (it: Scenario): Promise<void> => {
    await it.cluster.startAll()
    expect(await it.produce('next')).toBe(10)
    expect(await it.values()).toEqual([...named('late'), 'next'])
  }

  for (const name of ['a truncation', 'a deletion', 'a stale copy']) {
    const harm = (path: (files: Files) => string) => (files: Files) =>
      HARMS[name]?.(files, path(files), undefined)
    const segment = harm((files) => files.last('.seg'))
    const journal = harm((files) => journalWith(files, 'late-9'))
    test(`reuses no offset after ${name} of its segment`, lone('stop', segment, skipsOffsets))
    test(`reuses no offset after ${name} of its journal`, lone('kill', journal, skipsOffsets))
  }

  const flipLast = (files: Files): void => {
    const path = journalWith(files, 'late-9')
    files.flip(path, files.positionOf(path, 'late-9'))
  }
  test('reuses no offset after damage to its last frame', lone('kill', flipLast, skipsOffsets))

  test(
    'skips beyond an earlier gap when a partition directory is deleted twice',
    lone('kill', flipLast, async (it) => {
      await skipsOffsets(it)
      const machine = it.cluster.machine(1)
      await machine.stop()
      for (const path of machine.files.list(it.topic.topicId)) machine.files.remove(path)
      await machine.start()
      expect(await it.produce('again')).toBeGreaterThan(3_000_000_000)
    }),
  )

  for (const path of [
    'meta.json',
    'meta.json.copy',
    'journal/ledger',
    'ledger.copy',
    'journal.tip',
  ]) {
    const flip = (files: Files): void => files.flip(path, 30)
    test(`loses nothing with a damaged ${path}`, lone('kill', flip, losesNothing))
    test(
      `loses nothing without ${path}`,
      lone('kill', (files) => files.remove(path), losesNothing),
    )
  }

  test(
    'reports a partition that does not open as offline while nobody uses it',
    lone(
      'stop',
      (files) => {
        const path = files.last('.seg')
        files.remove(files.last('.tail'))
        files.flip(path, files.positionOf(path, 'late-3'))
      },
      async ({ cluster }) => {
        await cluster.startAll()
        await scrub(cluster, 1)
        await cluster.sleep(30_000)
        const { broker, telemetry } = cluster.machine(1)
        await broker.probes.refreshGauges()
        expect(telemetry.metric('stratalog_partitions_offline')).toBe(1)
      },
    ),
  )

  test(
    'keeps its topics if the metadata log is gone',
    lone(
      'stop',
      (files) => files.list('raft/').forEach((path) => files.remove(path)),
      async ({ cluster }) => {
        await expect(cluster.startAll()).rejects.toThrow('stratalog tier restore')
        expect(cluster.machine(1).files.list('.seg')).not.toEqual([])
      },
    ),
  )
})
