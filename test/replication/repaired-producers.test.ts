// Recovery can miss the producers of a damaged trailer, and later trailers then lack them too.
// After the repair a retry is stored once, whatever has happened to the log in between.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { MiB, offset } from '../../src/base/units.ts'
import { SectionKind, sectionOf } from '../../src/log/segment/segment-format.ts'
import type { Segment } from '../../src/log/segment/segment.ts'
import { encodeBatch } from '../simulator/records.ts'
import { runRetryHistory } from './retry-history.ts'
import { scenario, type Scenario } from './scenario.ts'
import { logOf, offsetsOn, pathOf } from './segment-damage.ts'
import { Model } from './transactions/model.ts'

const LONE = { brokers: 1, replicas: [1] }
const TIERED = {
  configs: {
    'remote.storage.enable': 'true',
    'tier.upload.max.lag.ms': '10000',
    'local.retention.bytes': '1',
  },
  settings: { 'log.retention.check.interval.ms': '500', 'journal.file.bytes': String(16 * MiB) },
}

/** Returns the function that sends the first batch of a producer, with the same bytes each time. */
function senderOf({ cluster, topic }: Scenario): (producerId: number) => Promise<number> {
  const createdMs = cluster.clock.wallMs()
  return (producerId) => {
    const producer = { producerId, producerEpoch: 0, baseSequence: 0 }
    return cluster.client.produce(
      topic,
      encodeBatch([{ key: 'k', value: 'v' }], createdMs, producer),
    )
  }
}

/** The path and position of a section of a trailer. */
function spotOf(segment?: Segment, kind: SectionKind = SectionKind.producers): [string, number] {
  const { path, sealed } = must(segment, 'The segment exists')
  return [path, must(sectionOf(must(sealed, 'It is sealed').footer, kind), 'It exists').position]
}

/** Ends a broker, and damages the producers of its first segment. */
async function damage(it: Scenario, broker: number, end: 'stop' | 'kill'): Promise<void> {
  const machine = it.cluster.machine(broker)
  const spot = spotOf(logOf(it, broker).segments[0])
  await machine[end]()
  machine.files.flip(...spot)
}

function slowRepairs({ cluster }: Scenario, broker: number): void {
  const { disk } = cluster.machine(broker)
  const open = disk.open.bind(disk)
  disk.open = async (path, options) => {
    if (path.endsWith('.cleaned')) await cluster.sleep(4000)
    return open(path, options)
  }
}

/** Leaves producer 8 only in the archive, and 9 in the only sealed segment of `broker`. */
async function archive(it: Scenario, broker: number) {
  const send = senderOf(it)
  await send(8)
  await it.cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 1)
  await send(9)
  await it.cluster.until(() => logOf(it, broker).localStart === 1)
  return send
}

/** Broker 2 comes back with a damaged trailer, and must seal the next segment to catch up. */
async function catchUp(it: Scenario): Promise<void> {
  const end = logOf(it, 1).nextOffset
  await damage(it, 2, 'stop')
  await it.produce('missed')
  await it.cluster.until(() => logOf(it, 1).localStart === end)
  await it.cluster.machine(2).start()
  await it.caughtUp(2)
  await it.cluster.sleep(10_000)
}

test(
  'A restart keeps the repaired producers if a transaction was open at the damage',
  scenario(LONE, async (it, cluster) => {
    const send = senderOf(it)
    const machine = cluster.machine(1)
    await send(8)
    const producer = { producerId: 9, producerEpoch: 0, baseSequence: 0, transactional: true }
    const open = encodeBatch([{ key: 'k', value: 'v' }], cluster.clock.wallMs(), producer)
    must(it.replica(1)?.leader, 'It leads').appendOwn(open)
    logOf(it, 1).roll()
    await it.produce('next')
    await cluster.sleep(1000)
    await damage(it, 1, 'kill')
    await machine.start()
    expect(await send(8)).toBe(0)
    await machine.stop()
    await machine.start()
    expect(await send(8)).toBe(0)
  }),
)

test.each([1, 2, 3])('A restart keeps the producers that a follower has repaired: %i', (seed) =>
  scenario({ ...TIERED, seed }, async (it, cluster) => {
    const send = await archive(it, 2)
    await catchUp(it)
    await cluster.machine(2).stop()
    await cluster.machine(2).start()
    await it.caughtUp(2)
    await it.moveTo([2])
    expect([await send(8), await send(9)]).toEqual([0, 1])
  })(),
)

test.each([false, true])(
  'A power cut right after a repair keeps its producers. With a truncation between: %s',
  (truncates) =>
    scenario({ ...LONE, settings: TIERED.settings }, async (it, cluster) => {
      const send = senderOf(it)
      const machine = cluster.machine(1)
      await send(8)
      logOf(it, 1).roll()
      await cluster.sleep(1000)
      // The repair cannot write its file, so the log goes on without the producers.
      const free = machine.disk.faults.fill(pathOf(it, 1, 0).replace('.seg', '.cleaned'))
      await damage(it, 1, 'stop')
      await machine.start()
      await it.produce('sealed')
      logOf(it, 1).roll()
      for (let i = 0; i < 2; i++) await it.produce('x'.repeat(400_000))
      await logOf(it, 1).persist()
      free()
      await cluster.until(() => cluster.logged('a segment was repaired').length > 0)
      if (truncates) await logOf(it, 1).truncate(offset(3), logOf(it, 1).epoch)
      machine.powerCut()
      await machine.start()
      expect(await send(8)).toBe(0)
    })(),
)

test(
  'A follower evicts no segment whose producers a slow repair has yet to restore',
  scenario(TIERED, async (it, cluster) => {
    const send = await archive(it, 2)
    slowRepairs(it, 2)
    await catchUp(it)
    await cluster.until(() => logOf(it, 2).localStart === logOf(it, 1).localStart)
    await it.moveTo([2])
    expect([await send(8), await send(9)]).toEqual([0, 1])
  }),
)

test.each([50, 100, 150, 200])('A stop %i ms into a repair keeps the archived producers', (ms) =>
  scenario({ ...LONE, ...TIERED, bucket: { requestMs: [80, 120] } }, async (it, cluster) => {
    const machine = cluster.machine(1)
    const send = await archive(it, 1)
    await damage(it, 1, 'stop')
    await machine.start()
    await cluster.until(() => cluster.logged('a segment is damaged').length > 0)
    await cluster.sleep(ms)
    await machine.stop()
    await machine.start()
    expect(await send(8)).toBe(0)
    expect(cluster.logged('may store a retry twice')).toEqual([])
  })(),
)

test.each([9, 3])('Retries stay known through the random history %i', runRetryHistory)

test.each([1, 2])(
  'The repair of %i old files rewrites no others for an expired producer',
  (count) => {
    const settings = { ...TIERED.settings, 'producer.id.expiration.ms': '5000' }
    return scenario({ settings }, async (it, cluster) => {
      const machine = cluster.machine(2)
      const send = senderOf(it)
      for (let i = 0; i < 8; i++) {
        await (i === 1 ? send(8) : it.produce('x'.repeat(1000)))
        await cluster.sleep(200)
        logOf(it, 2).roll()
        await cluster.until(() => logOf(it, 2).state.producers.size === 0)
      }
      const [spot, next] = [spotOf(logOf(it, 2).segments[1]), pathOf(it, 2, 2)]
      await machine.stop()
      if (count === 1) machine.files.remove(spot[0])
      else for (const [path, at] of [spot, [next, 500] as const]) machine.files.flip(path, at)
      const written = new Set<string>()
      machine.disk.faults.plan(({ kind, path }) => {
        if (kind === 'write' && path.endsWith('.cleaned')) written.add(path)
        return null
      })
      await machine.start()
      await it.caughtUp(2)
      await offsetsOn(it, 2)
      await cluster.until(() => cluster.logged('a segment was repaired').length === count)
      expect(written.size).toBe(count)
    })()
  },
)

test(
  'Two damaged trailers lose no archived producer',
  scenario({ ...LONE, ...TIERED }, async (it, cluster) => {
    const machine = cluster.machine(1)
    const send = await archive(it, 1)
    await it.produce('next')
    logOf(it, 1).roll()
    await cluster.sleep(100)
    const [first, second] = logOf(it, 1).segments
    const spots = [spotOf(first, SectionKind.lineage), spotOf(first), spotOf(second)]
    await machine.stop()
    for (const spot of spots) machine.files.flip(...spot)
    await machine.start()
    expect(await send(8)).toBe(0)
  }),
)

test.each([
  ['file', true],
  ['footer', true],
  ['file', false],
  ['footer', false],
])(
  'The archived producers outlive the %s of the first segment. With later records: %s',
  (part, hasLater) =>
    scenario({ ...LONE, ...TIERED }, async (it, cluster) => {
      const machine = cluster.machine(1)
      const send = await archive(it, 1)
      if (hasLater) await it.produce('next')
      const path = pathOf(it, 1, 0)
      machine.kill()
      if (part === 'file') machine.files.remove(path)
      else machine.files.flip(path, machine.files.read(path).length - 20)
      // The first start ends before its repair.
      await machine.start()
      machine.kill()
      await machine.start()
      expect([await send(8), await send(9)]).toEqual([0, 1])
    })(),
)

/** Restarts a broker so that its journal and its stop file have none of the records so far. */
async function emptyJournal(it: Scenario, broker: number): Promise<void> {
  await logOf(it, broker).persist()
  await it.cluster.machine(broker).stop()
  await it.cluster.machine(broker).start()
}

/** Writes a record, and waits until `broker` has evicted all others. */
async function evictOthers(it: Scenario, broker: number): Promise<void> {
  const at = await it.produce('next')
  await it.cluster.until(() => logOf(it, broker).localStart === at)
}

test.each([
  ['an evicted segment too', 2, false],
  ['it, after a truncation', 1, true],
])('The archived producers outlive a first file if the journal has %s', (_, count, truncates) =>
  scenario({ ...LONE, ...TIERED }, async (it, cluster) => {
    const machine = cluster.machine(1)
    const send = await archive(it, 1)
    const log = logOf(it, 1)
    // Like a truncation, a spell of commits that skip the journal begins a generation.
    if (truncates) log.host.ledger.update(log.identity, { generation: 1 })
    await emptyJournal(it, 1)
    for (let i = 0; i < count; i++) await evictOthers(it, 1)
    const path = pathOf(it, 1, 0)
    machine.kill()
    machine.files.remove(path)
    await machine.start()
    expect([await send(8), await send(9)]).toEqual([0, 1])
  })(),
)

test.each([false, true])(
  'A lost trailer is noticed inside a transaction. Sole segment: %s',
  (isSole) =>
    scenario({ ...LONE, ...TIERED }, async (it, cluster) => {
      const machine = cluster.machine(1)
      const send = await archive(it, 1)
      const log = logOf(it, 1)
      log.host.ledger.update(log.identity, { generation: 1 })
      await emptyJournal(it, 1)
      const model = new Model(it)
      await model.write(7)
      logOf(it, 1).roll()
      await model.end(7, 'aborted')
      await cluster.until(() => logOf(it, 1).localStart === 3)
      if (!isSole) await it.produce('next')
      const { path, dataLength } = must(logOf(it, 1).segments[0], 'It exists')
      machine.kill()
      machine.files.truncate(path, dataLength)
      await machine.start()
      expect([await send(8), await send(9)]).toEqual([0, 1])
    })(),
)

test.each([
  ['no seed', false, true],
  ['the unmarked seed of an older release', true, true],
  ['such a seed and a later segment', true, false],
])('A first segment that may have lost its trailer warns, with %s', (_, isSeeded, isSole) =>
  scenario({ ...LONE, ...TIERED }, async (it, cluster) => {
    const machine = cluster.machine(1)
    await archive(it, 1)
    const first = logOf(it, 1)
    first.host.ledger.update(first.identity, { generation: 1 })
    await emptyJournal(it, 1)
    const model = new Model(it)
    await (isSeeded ? model.write(7) : it.produce('plain'))
    logOf(it, 1).roll()
    await (isSeeded ? model.end(7, 'aborted') : it.produce('plain'))
    await cluster.until(() => logOf(it, 1).localStart === 3)
    if (!isSole) await it.produce('next')
    const { host, identity, segments } = logOf(it, 1)
    const { seed: marked } = host.ledger.get(identity)
    const seed = marked && { ...marked, producers: marked.producers.subarray(0, -1) }
    host.ledger.update(identity, { seed })
    await host.ledger.save()
    const { path, dataLength } = must(segments[0], 'It exists')
    machine.kill()
    machine.files.truncate(path, dataLength)
    await machine.start()
    await cluster.until(() => it.replica(1)?.leader?.isOpen === true)
    expect(cluster.logged('may store a retry twice')).toHaveLength(1)
  })(),
)

/** Stops broker 2, and damages its only segment. No journal has the records. */
async function loseRecords(it: Scenario, harm: string): Promise<void> {
  const machine = it.cluster.machine(2)
  await it.produce('kept')
  await it.produce('lost')
  await it.cluster.until(() => logOf(it, 2).localStart === 2)
  const { path, dataLength } = must(logOf(it, 2).segments[0], 'It exists')
  await machine.stop()
  if (harm === 'missing') machine.files.remove(path)
  else machine.files.truncate(path, dataLength - 10)
}

test.each(['missing', 'cut short'])(
  'A follower whose only segment is %s gets the archived producers from its leader',
  (harm) =>
    scenario({ ...TIERED, bucket: { requestMs: [80, 120] } }, async (it, cluster) => {
      const send = await archive(it, 2)
      await loseRecords(it, harm)
      await cluster.machine(2).start()
      await it.caughtUp(2)
      await it.moveTo([2])
      expect([await send(8), await send(9)]).toEqual([0, 1])
      expect(cluster.logged('may store a retry twice')).toEqual([])
    })(),
)

test(
  'A follower without its only segment and without the bucket catches up, and warns',
  scenario(TIERED, async (it, cluster) => {
    await archive(it, 2)
    await loseRecords(it, 'missing')
    cluster.bucket.faults.window('outage', cluster.nowMs)
    await cluster.machine(2).start()
    await it.caughtUp(2)
    expect(cluster.logged('may store a retry twice')).toHaveLength(1)
  }),
)

test.each(['kill', 'powerCut'] as const)(
  'A new replica that starts inside a transaction is not damaged by a %s before its first seal',
  (end) =>
    scenario({ ...TIERED, replicas: [1] }, async (it, cluster) => {
      const model = new Model(it)
      await model.write(7)
      logOf(it, 1).roll()
      await model.end(7, 'aborted')
      await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 1)
      await it.moveTo([1, 2])
      await it.caughtUp(2)
      const log = logOf(it, 2)
      expect([log.logStart, log.localStart, log.segments.length]).toEqual([0, 1, 1])
      log.active.seal = () => new Promise(() => undefined)
      logOf(it, 1).roll()
      await model.write(7)
      await it.caughtUp(2)
      cluster.machine(2)[end]()
      await cluster.machine(2).start()
      await it.caughtUp(2)
      await model.end(7, 'committed')
      await model.checkAll()
      expect(cluster.logged('a segment is damaged')).toEqual([])
      expect(cluster.logged('may store a retry twice')).toEqual([])
    })(),
)

test(
  'A repair that fails warns that the log goes on without its producers',
  scenario({ ...LONE, ...TIERED }, async (it, cluster) => {
    await archive(it, 1)
    cluster.machine(1).disk.faults.fill(pathOf(it, 1, 0).replace('.seg', '.cleaned'))
    await damage(it, 1, 'stop')
    await cluster.machine(1).start()
    await cluster.sleep(5000)
    expect(cluster.logged('may store a retry twice')).toHaveLength(1)
  }),
)

test(
  'A stop ends a repair that waits for a full journal',
  scenario({ ...LONE, settings: TIERED.settings }, async (it, cluster) => {
    const machine = cluster.machine(1)
    await senderOf(it)(8)
    logOf(it, 1).roll()
    await cluster.sleep(1000)
    await damage(it, 1, 'stop')
    slowRepairs(it, 1)
    await machine.start()
    await cluster.until(() => it.replica(1)?.leader?.isOpen === true)
    machine.disk.faults.fill('journal/')
    cluster.client.produceTo(1, it.topic, ['waits']).catch(() => undefined)
    await cluster.sleep(10_000)
    await expect(machine.stop()).rejects.toThrow('journal is full')
  }),
)
