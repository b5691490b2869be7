// The rare states in which an endpoint's event could be stored twice, or be taken for a repeat.
import assert from 'node:assert/strict'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import { offset } from '../../../src/base/units.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { Leader } from '../../../src/replication/leader.ts'
import type { Verdicts } from '../../../src/services/endpoints/broker/methods.ts'
import { partitionOf, recordOf } from '../../../src/services/endpoints/core/record.ts'
import { headKey } from '../../../src/tier/keys.ts'
import { decodeHead } from '../../../src/tier/manifest/head.ts'
import { LostRecords } from '../../../src/tier/repair/skip.ts'
import { trim } from '../../services/links/actions.ts'
import { end, link, regions, reverse, sever, topicIn } from '../../services/links/regions.ts'
import { wrapped } from '../../support/stores.ts'
import { SimCluster, type SimClusterOptions } from '../cluster.ts'
import { Gateways, TOPIC, identityOf, outcomeOf, type Deliver } from '../events/fixture.ts'
import { deleteTopic } from '../holds/requests.ts'
import type { Machine } from '../machine.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'
import { restoreMachine } from '../restored.ts'
import { alter, type Scenarios } from './support.ts'

type Values = Record<string, string>

const DAY_MS = 86_400_000
const WARNING = 'repeated events may be stored again'
const NO_RECORD = 'webhook repeats an event whose record is missing'
const SETTINGS = {
  'store.url': 's3://bucket',
  'log.retention.check.interval.ms': '500',
  'log.cleaner.backoff.ms': '200',
}
const ALONE = { brokers: 1, hasHttp: true, settings: SETTINGS }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const SHORT = { 'retention.ms': '15000', 'segment.ms': '1000' }

/** Makes a scenario on one broker, unless `options` say otherwise. */
const world =
  (
    run: (it: Gateways, cluster: SimCluster) => Promise<void>,
    configs: Values = {},
    { settings, ...options }: Omit<SimClusterOptions, 'settings'> & { settings?: Values } = {},
  ) =>
  (): Promise<void> =>
    SimCluster.run(
      { ...ALONE, ...options, settings: { ...SETTINGS, ...settings } },
      async (cluster) => {
        await cluster.client.createTopic(TOPIC, { configs })
        const gateways = new Gateways(cluster)
        await run(gateways, cluster)
        assert.deepEqual([...gateways.stage.failures, ...cluster.logged('work failed')], [])
      },
    )

const names = (count: number, prefix = 'e'): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${at}`)

/** Asserts that each delivery has this outcome. */
async function expectAll(it: Gateways, outcome: string, ...events: string[]): Promise<void> {
  assert.deepEqual(
    await it.deliver(...events),
    events.map(() => outcome),
  )
}

async function restart(cluster: SimCluster): Promise<void> {
  for (const machine of cluster.machines) machine.kill()
  await cluster.startAll()
}

async function restore(cluster: SimCluster): Promise<void> {
  cluster.machine(1).kill()
  await restoreMachine(cluster)
  await cluster.startAll()
}

const leaderOf = (cluster: SimCluster): number =>
  cluster.running[0]?.broker.member.image().topicByName(TOPIC)?.partitions.get(0)?.leader ?? -1

/** Gives an event straight to the leader of a topic with one partition. */
async function offer({ broker }: Machine, name: string, isFromIntake = false): Promise<Verdicts> {
  const topicId = broker.member.image().topicByName(TOPIC)?.id ?? ''
  const events = [{ identity: identityOf(name), key: null, value: null, headers: [] }]
  const terms = { partition: 0, partitions: 1, isSearch: false, isFromIntake }
  return (await broker.events.service()).leaders.offer({ ...terms, topicId, events })
}

type Fault = 'fail' | 'hang'

interface Faulty {
  readonly deliver: Deliver
  readonly faults: { isIsolated?: boolean; delayMs?: number; list?: Fault; put?: Fault | number }
  /** The gateway's log. */
  readonly lines: string[]
}

/** A gateway that can lose its brokers, or the intake. */
function faulty(it: Gateways): Faulty {
  const [faults, store] = [{} as Faulty['faults'], it.stage.store()]
  const failing = (name: 'list' | 'put', key: string): Promise<never> | undefined => {
    if (typeof faults[name] !== 'string' || !key.startsWith('intake/')) return undefined
    if (faults[name] === 'hang') return new Promise(() => undefined)
    return Promise.reject(new OperatingError('retry', 'The store is busy'))
  }
  const lines: string[] = []
  const deliver = it.standalone({
    log: (_, text) => void lines.push(text),
    async fetch(...call) {
      if (faults.isIsolated) throw new Error('ECONNREFUSED')
      if (faults.delayMs !== undefined) await it.cluster.sleep(faults.delayMs)
      return it.stage.fetch(...call)
    },
    store: {
      ...wrapped(store),
      list: (options) => failing('list', options.prefix) ?? store.list(options),
      async put(...call) {
        if (typeof faults.put === 'number') await it.cluster.sleep(faults.put)
        return failing('put', call[0]) ?? store.put(...call)
      },
    },
  })
  return { deliver, faults, lines }
}

/** Stores `k:0`, and leaves `k:1` in the intake just after the broker has looked there. */
async function leaveOne(it: Gateways): Promise<Faulty> {
  const { deliver, faults, lines } = faulty(it)
  await it.cluster.sleep(31_000)
  await deliver('k:0')
  faults.isIsolated = true
  assert.equal(outcomeOf(await deliver('k:1')), 'intake')
  faults.isIsolated = false
  await it.cluster.sleep(1500)
  assert.equal(it.cluster.bucket.keys('intake/').length, 1)
  return { deliver, faults, lines }
}

/** The scenarios. */
export const EVENT_SCENARIOS: Scenarios = {
  'A repeat under another label is reported, also from the intake': world(async (it, cluster) => {
    await expectAll(it, 'stored', 'a#first')
    await it.grow(5)
    await expectAll(it, 'duplicate', 'a#first', 'a#second')
    const { deliver, faults } = faulty(it)
    await deliver('a#first')
    faults.isIsolated = true
    assert.equal(outcomeOf(await deliver('a#third')), 'intake')
    await it.drained()
    assert.equal(cluster.machine(1).telemetry.metric('stratalog_events_lookalikes_total'), 2)
    assert.match(
      JSON.stringify(cluster.logged('webhook differs from its first delivery')),
      /second.*third/,
    )
  }),

  'Concurrent events share one call, and their copies one record': world(async (it) => {
    const [one, other] = [it.standalone(), it.standalone()]
    await Promise.all([one('warm'), other('warm')])
    const before = it.stage.requests.length
    const copies = [...names(50), ...names(50)].flatMap((event) => [one(event), other(event)])
    const outcomes = (await Promise.all(copies)).map(outcomeOf)
    assert.equal(outcomes.filter((outcome) => outcome === 'stored').length, 50)
    assert.equal(it.stage.requests.length - before, 2)
    assert.deepEqual(await it.events(), ['warm', ...names(50)])
  }),

  'An event is remembered for seven days, also after a restart': world(async (it, cluster) => {
    const machine = cluster.machine(1)
    await expectAll(it, 'stored', 'old')
    machine.clock.jumpWall(7 * DAY_MS)
    await expectAll(it, 'duplicate', 'old')
    await expectAll(it, 'stored', 'young')
    await cluster.sleep(12_000)
    machine.clockOptions = { wallMs: machine.clock.wallMs() }
    await restart(cluster)
    await expectAll(it, 'duplicate', 'old')
    machine.clock.jumpWall(DAY_MS)
    assert.deepEqual(await it.deliver('old', 'old', 'young'), ['stored', 'duplicate', 'duplicate'])
  }),

  'A new leader reads checkpoints, not the bodies of events': world(async (it, cluster) => {
    const events = names(40, 'x'.repeat(20_000))
    await expectAll(it, 'stored', ...events)
    await cluster.sleep(12_000)
    await restart(cluster)
    await expectAll(it, 'duplicate', ...events)
    const read = cluster.machine(1).telemetry.metric('stratalog_bytes_total', { path: 'fetch' })
    assert.ok(read > 0 && read < 20_000, `It has read ${read} bytes`)
  }),

  'A leader lets other work run while it reads a cached log': world(async (_, cluster) => {
    const { broker, clock } = cluster.machine(1)
    const record = { timestampMs: clock.wallMs(), key: null, value: new Uint8Array(600_000) }
    for (let count = 0; count < 4; count++)
      await broker.log.append({ topic: TOPIC, partition: 0 }, buildBatch([record], {}, TOOLS))
    const [read, steps] = [broker.log.read.bind(broker.log), [] as string[]]
    broker.log.read = (...call) => {
      steps.push('read')
      clock.turn(() => steps.push('other'))
      return read(...call)
    }
    await offer(cluster.machine(1), 'a')
    assert.match(steps.join(' '), /^(read other ?){4}/)
  }),

  'An event is remembered beyond the retention of its record': world(async (it, cluster) => {
    await expectAll(it, 'stored', 'a', 'b')
    await cluster.until(async () => (await it.events()).length === 0)
    await restart(cluster)
    await expectAll(it, 'duplicate', 'a', 'b')
    assert.deepEqual(cluster.logged(WARNING), [])
  }, SHORT),

  'An event is remembered after compaction has removed it': world(
    async (it, cluster) => {
      for (const event of ['k:1', 'k:2', 'other:1']) {
        await expectAll(it, 'stored', event)
        await cluster.sleep(12_000)
      }
      await cluster.until(async () => !(await it.events()).includes('k:1'))
      await restart(cluster)
      await expectAll(it, 'duplicate', 'k:1')
    },
    { 'cleanup.policy': 'compact', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' },
  ),

  'An event without a key is stored in a topic that has just become compacted': world(
    async (it, cluster) => {
      await cluster.sleep(3000)
      const ways = [it.standalone(), it.standalone({ brokers: [] })]
      for (const deliver of ways) await deliver('before')
      await alter(cluster, TOPIC, { 'cleanup.policy': 'compact' })
      for (const [at, deliver] of ways.entries()) await deliver(`just ${at}`)
      await cluster.sleep(10_000)
      for (const [at, deliver] of ways.entries()) await deliver(`later ${at}`)
      await it.drained()
      const expected = ['before', 'just 0', 'just 1', 'later 0', 'later 1']
      assert.deepEqual((await it.events()).sort(), expected)
    },
  ),

  'A clean stop saves the last events': world(async (it, cluster) => {
    await expectAll(it, 'stored', 'saved')
    await cluster.sleep(2000)
    await expectAll(it, 'stored', 'last')
    await cluster.machine(1).stop()
    await cluster.startAll()
    await cluster.until(async () => (await it.events()).length === 0)
    await expectAll(it, 'duplicate', 'saved', 'last')
  }, SHORT),

  'Events that expire before their checkpoint cause a warning': world(async (it, cluster) => {
    await expectAll(it, 'stored', 'saved')
    await cluster.sleep(2000)
    await expectAll(it, 'stored', 'unsaved')
    await restart(cluster)
    await cluster.until(async () => (await it.events()).length === 0)
    assert.deepEqual(await it.deliver('saved', 'unsaved'), ['duplicate', 'stored'])
    await cluster.until(() => cluster.logged(WARNING).length > 0)
  }, SHORT),

  'A leader without checkpoints warns of the records that are gone': world(
    async (it, cluster) => {
      await expectAll(it, 'stored', 'expired')
      await cluster.until(async () => (await it.events()).length === 0)
      await cluster.sleep(20_000)
      assert.deepEqual(cluster.logged(WARNING), [])
      await restore(cluster)
      await expectAll(it, 'stored', 'expired')
      assert.match(String(cluster.logged(WARNING)[0]?.fields['why']), /before offset \d+ are gone/)
    },
    { ...TIERED, ...SHORT },
  ),

  'A lost segment refuses events only for a minute': world(async (it, cluster) => {
    for (const event of ['lost', 'archived']) {
      await expectAll(it, 'stored', event)
      await cluster.sleep(10_000)
    }
    await restore(cluster)
    const [first = ''] = cluster.bucket.keys('').filter((key) => key.endsWith('.seg'))
    await it.stage.store().delete([first])
    assert.match(outcomeOf(await it.builtIn()('new')), /^503 Cannot read the earlier events/)
    await cluster.sleep(60_000)
    assert.equal(outcomeOf(await it.builtIn()('new')), 'stored')
    assert.match(String(cluster.logged(WARNING)[0]?.fields['why']), /it is gone/)
    await cluster.sleep(12_000)
    await restart(cluster)
    const restartMs = cluster.nowMs
    await expectAll(it, 'duplicate', 'new')
    assert.ok(cluster.nowMs - restartMs < 10_000)
  }, TIERED),

  'Two short faults of the bucket erase no event': world(async (it, cluster) => {
    await expectAll(it, 'stored', 'archived')
    await cluster.sleep(10_000)
    await restore(cluster)
    cluster.bucket.faults.rates = { before: 1 }
    assert.match(outcomeOf(await it.builtIn()('archived')), /^503/)
    await cluster.sleep(20_000)
    cluster.bucket.faults.rates = {}
    await cluster.sleep(70_000)
    cluster.bucket.faults.rates = { before: 1 }
    await expectAll(it, 'duplicate', 'archived')
  }, TIERED),

  'A full memory forgets the oldest events, and says so': world(
    async (it, cluster) => {
      await Promise.all(names(3000).map(it.builtIn()))
      const { telemetry } = cluster.machine(1)
      assert.ok(telemetry.metric('stratalog_events_memory_bytes') <= 65_536)
      assert.ok(telemetry.metric('stratalog_events_forgotten_total') > 1000)
      assert.match(String(cluster.logged(WARNING)[0]?.fields['why']), /raise events.memory.bytes/)
      assert.deepEqual(await it.deliver('e0', 'e2999'), ['stored', 'duplicate'])
    },
    {},
    { settings: { 'events.memory.bytes': '65536' } },
  ),

  'An event of a truncated tail is stored again': world(
    async (it, cluster) => {
      await expectAll(it, 'stored', 'first')
      const leader = leaderOf(cluster)
      const deliver = it.builtIn(leader)
      cluster.isolate([leader])
      const outcomes = (await Promise.all([deliver('tail'), deliver('tail')])).map(outcomeOf)
      outcomes.push(outcomeOf(await deliver('tail')))
      for (const outcome of outcomes) assert.match(outcome, /^50[34]/)
      cluster.heal()
      await expectAll(it, 'stored', 'tail')
      assert.deepEqual(await it.events(), ['first', 'tail'])
    },
    {},
    { brokers: 3 },
  ),

  'An event whose append has timed out is found once it commits': world(
    async (it, cluster) => {
      await expectAll(it, 'stored', 'first')
      const leader = cluster.machine(leaderOf(cluster))
      const { log } = leader.broker
      const append = log.appendHere.bind(log)
      // The deadline of this append passes before its quorum answers.
      log.appendHere = (...call) => {
        log.appendHere = append
        const appending = append(...call)
        const partition = leader.broker.partitions.byName(TOPIC)?.leaders[0]
        if (partition instanceof Leader) partition.expire(Infinity)
        return appending
      }
      await assert.rejects(offer(leader, 'late'), /may have been appended/)
      assert.deepEqual((await offer(leader, 'late')).places, [{ offset: 1, isDuplicate: true }])
    },
    {},
    { brokers: 3 },
  ),

  'Only a lasting failure to save identities is reported': world(async (it, cluster) => {
    const { log } = cluster.machine(1).broker
    const append = log.append.bind(log)
    const refuseFor = async (ms: number, event: string): Promise<number> => {
      let untilMs = Infinity
      // A new partition of the checkpoints answers like this until its replicas have joined.
      log.append = (...call) => {
        untilMs = Math.min(untilMs, cluster.nowMs + ms)
        if (cluster.nowMs >= untilMs) return append(...call)
        return Promise.reject(new KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS, 'It waits'))
      }
      await expectAll(it, 'stored', event)
      await cluster.sleep(30_000)
      assert.ok(untilMs < cluster.nowMs)
      return cluster.logged('cannot save the identities').length
    }
    const counts = [await refuseFor(3000, 'a'), await refuseFor(3000, 'b')]
    assert.deepEqual([...counts, await refuseFor(8000, 'c')], [0, 0, 1])
  }),

  'A repeat is found after the topic has gained partitions': world(
    async (it, cluster) => {
      const events: string[] = []
      for (const count of [2, 3, 5]) {
        const added = names(8, `${count}`).map((name, at) => (at % 2 ? name : `${name}:keyed`))
        await expectAll(it, 'stored', ...added)
        await it.grow(count)
        await expectAll(it, 'duplicate', ...events, ...added)
        events.push(...added)
      }
      await restart(cluster)
      await expectAll(it, 'duplicate', ...events)
    },
    {},
    { brokers: 3 },
  ),

  'An offline partition refuses only its own events': world(
    async (it, cluster) => {
      await deleteTopic(cluster.client, 1, TOPIC)
      await cluster.sleep(1000)
      await cluster.client.createTopic(TOPIC, { partitions: 3, replicas: 1 })
      const offline = leaderOf(cluster)
      await cluster.machine(offline).stop()
      await cluster.sleep(20_000)
      const outcomes = (await Promise.all(names(12).map(it.builtIn()))).map(outcomeOf)
      const isOffline = (name: string): boolean =>
        partitionOf({ identity: identityOf(name), key: null, value: null, headers: [] }, 3) === 0
      assert.deepEqual(
        outcomes.map((one) => one !== 'stored'),
        names(12).map(isOffline),
      )
      assert.match(JSON.stringify(cluster.logged(WARNING)), /partitions are offline: 0/)
    },
    {},
    { brokers: 3 },
  ),

  'A repeat is found once its offline partition is back': world(
    async (it, cluster) => {
      await deleteTopic(cluster.client, 1, TOPIC)
      await cluster.sleep(1000)
      await cluster.client.createTopic(TOPIC, { replicas: 1 })
      await expectAll(it, 'stored', ...names(12))
      await it.grow(3)
      const machine = cluster.machine(leaderOf(cluster))
      await machine.stop()
      const deliver = it.builtIn()
      await Promise.all(names(12, 'new').map(deliver))
      await machine.start()
      await cluster.sleep(20_000)
      for (const name of names(12)) assert.equal(outcomeOf(await deliver(name)), 'duplicate')
    },
    {},
    { brokers: 3 },
  ),

  'A leader refuses events for fewer partitions than it knows': world(async (it, cluster) => {
    await it.grow(2)
    await assert.rejects(offer(cluster.machine(1), 'a'), /gained partitions/)
  }),

  'A topic that is made anew knows no earlier event': world(async (it, cluster) => {
    const deliver = it.standalone()
    assert.equal(outcomeOf(await deliver('a')), 'stored')
    await cluster.sleep(2000)
    await deleteTopic(cluster.client, 1, TOPIC)
    await cluster.client.createTopic(TOPIC)
    assert.equal(outcomeOf(await deliver('a')), 'stored')
  }),

  'The intake stores repeats once, in order, and names their record': world(async (it, cluster) => {
    const [one, other] = [it.standalone(), it.standalone({ isolated: true })]
    const events = names(12, 'k1:')
    await expectAll(it, 'stored', 'k1:first')
    await cluster.sleep(3000)
    const offline = it.standalone({ brokers: [] })
    await Promise.all([one('k1:first'), other('k1:first'), offline('k1:first')])
    await it.grow(2)
    await cluster.machine(1).stop()
    for (const event of events)
      for (const way of [offline, other, one]) assert.equal(outcomeOf(await way(event)), 'intake')
    await cluster.startAll()
    await it.drained()
    assert.deepEqual(await it.events(), ['k1:first', ...events])
    const store = it.stage.store()
    const named = new Set<string>()
    for (const key of cluster.bucket.keys('receipts/')) {
      const text = new TextDecoder().decode((await store.get(key))?.bytes)
      for (const [place] of text.matchAll(/"partition":\d+,"baseOffset":\d+/g)) named.add(place)
    }
    const places = (await it.rows()).map(
      (at) => `"partition":${at.partition},"baseOffset":${at.offset}`,
    )
    assert.deepEqual([...named].sort(), places.sort())
    assert.ok(places.some((place) => place.startsWith('"partition":1')))
  }),

  'The intake keeps its order while a late copy of an event is uploaded': world(
    async (it, cluster) => {
      await expectAll(it, 'stored', 'first')
      const machine = cluster.machine(1)
      const late = offer(machine, 'a')
      await cluster.sleep(1)
      const drained = ['a', 'b', 'c'].map((name) => offer(machine, name, true))
      const offsets = (await Promise.all([late, ...drained])).map(({ places }) => places[0]?.offset)
      assert.deepEqual(offsets, [1, 1, 2, 3])
    },
    { 'storage.mode': 'bucket' },
  ),

  'An event does not overtake one of its key in the intake': world(async (it, cluster) => {
    const [one, other] = [it.standalone(), it.standalone()]
    await cluster.sleep(3000)
    await other('k:0')
    await cluster.machine(1).stop()
    assert.equal(outcomeOf(await one('k:1')), 'intake')
    await cluster.startAll()
    assert.equal(outcomeOf(await other('k:2')), 'stored')
    assert.deepEqual(await it.events(), ['k:0', 'k:1', 'k:2'])
  }),

  'An event follows its gateway into an intake that no broker has noticed': world(
    async (it, cluster) => {
      let isDown = false
      const deliver = it.standalone({
        fetch: (...call) =>
          isDown ? Promise.reject(new Error('ECONNREFUSED')) : it.stage.fetch(...call),
      })
      await cluster.sleep(30_000)
      const [events, outcomes] = [names(40, 'k:'), [] as string[]]
      for (const event of events) {
        isDown = event === 'k:1'
        outcomes.push(outcomeOf(await deliver(event)))
        await cluster.sleep(200)
      }
      await it.drained()
      assert.deepEqual(await it.events(), events)
      assert.deepEqual([outcomes[1], outcomes.at(-1)], ['intake', 'stored'])
    },
  ),

  "An event follows into the intake after its gateway's restart": world(async (it) => {
    await leaveOne(it)
    await it.standalone()('k:2')
    await it.drained()
    assert.deepEqual(await it.events(), ['k:0', 'k:1', 'k:2'])
  }),

  'An event follows into an intake that cannot be listed': world(async (it) => {
    const { deliver, faults } = await leaveOne(it)
    faults.list = 'fail'
    assert.equal(outcomeOf(await deliver('k:2')), 'intake')
    await it.drained()
    assert.deepEqual(await it.events(), ['k:0', 'k:1', 'k:2'])
  }),

  'The order of a key costs no event while the intake fails': world(async (it, cluster) => {
    const { deliver, faults } = await leaveOne(it)
    for (const fault of ['fail', 'hang'] as const) {
      Object.assign(faults, { list: fault, put: fault })
      const startMs = cluster.nowMs
      assert.partialDeepStrictEqual(await deliver(`k:${fault}`), { mayOvertake: true })
      assert.ok(cluster.nowMs - startMs < 3000, fault)
    }
    // The event goes to the intake before the gateway knows that it is behind.
    Object.assign(faults, { list: 'fail', put: 'fail', delayMs: 1700 })
    assert.partialDeepStrictEqual(await deliver('k:late'), { mayOvertake: true })
  }),

  'An event that overtakes causes a warning, even if the intake responds first': world(
    async (it, cluster) => {
      const { deliver, faults, lines } = await leaveOne(it)
      Object.assign(faults, { put: 1100, delayMs: 300 })
      assert.equal(outcomeOf(await deliver('k:2')), 'intake')
      await cluster.sleep(1000)
      await it.drained()
      assert.deepEqual(await it.events(), ['k:0', 'k:2', 'k:1'])
      assert.match(lines.join(), /overtake/)
    },
  ),

  'Events leave a slow intake after an outage': world(
    async (it, cluster) => {
      const gateways = [it.standalone(), it.standalone(), it.standalone()]
      await cluster.sleep(3000)
      const [endMs, late] = [cluster.nowMs + 45_000, new Set<string>()]
      let overtaking = 0
      const senders = names(16, 'k').map(async (key) => {
        for (let at = 0; cluster.nowMs < endMs; at++) {
          await cluster.sleep(cluster.prng.below(800))
          const result = await pick(cluster.prng, gateways)(`${key}:${at}`)
          overtaking += Number(typeof result !== 'string' && 'mayOvertake' in result)
          if (cluster.nowMs > endMs - 5000) late.add(outcomeOf(result))
        }
      })
      await cluster.sleep(2000)
      cluster.machine(1).kill()
      await cluster.sleep(4000)
      await Promise.all([cluster.startAll(), ...senders])
      assert.deepEqual([...late], ['stored'])
      assert.ok(overtaking > 0 && overtaking < 100, `${overtaking} events may overtake`)
    },
    {},
    { bucket: { requestMs: [100, 300] } },
  ),

  'A silent store delays no event for long': world(async (it, cluster) => {
    await cluster.sleep(3000)
    const { deliver, faults } = faulty(it)
    await deliver('k:0')
    Object.assign(faults, { list: 'hang', put: 'hang' })
    const startMs = cluster.nowMs
    assert.deepEqual(await deliver('k:1'), { partition: 0, offset: 1, isDuplicate: false })
    assert.ok(cluster.nowMs - startMs < 1000)
  }),

  'An event does not follow into the intake of a deleted topic': world(async (it, cluster) => {
    const { deliver } = await leaveOne(it)
    await deleteTopic(cluster.client, 1, TOPIC)
    await cluster.client.createTopic(TOPIC)
    await deliver('k:2')
    await it.drained()
    assert.deepEqual(await it.events(), ['k:2'])
  }),

  'An event goes to the intake before a sender gives up': world(async (it, cluster) => {
    const deliver = it.standalone()
    await cluster.sleep(3000)
    await deliver('first')
    cluster.machine(1).pause()
    for (const event of ['with a cached topic', 'without one']) {
      const startMs = cluster.nowMs
      assert.equal(outcomeOf(await deliver(event)), 'intake')
      assert.ok(cluster.nowMs - startMs < 3000, event)
      await cluster.sleep(4000)
    }
  }),

  "An event goes to the intake if its leader's storage fails": world(async (it, cluster) => {
    const { log } = cluster.machine(1).broker
    const append = log.appendHere.bind(log)
    log.appendHere = () => Promise.reject(new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, 'No disk'))
    assert.equal(outcomeOf(await it.standalone()('a')), 'intake')
    await cluster.sleep(60_000)
    log.appendHere = append
    await it.drained()
    assert.deepEqual(await it.events(), ['a'])
  }),

  'An event reaches the intake of a new gateway, however many brokers hang': world(
    async (it, cluster) => {
      await cluster.sleep(60_000)
      const deliver = it.standalone({
        brokers: names(9, 'http://hung'),
        fetch: (_, { signal }) =>
          new Promise((_, reject) => signal?.addEventListener('abort', () => reject(new Error()))),
      })
      assert.equal(outcomeOf(await deliver('a')), 'intake')
    },
  ),

  'An event that its topic would reject is not acknowledged': world(
    async (it, cluster) => {
      await cluster.sleep(3000)
      for (const deliver of [it.standalone(), it.standalone({ brokers: [] })])
        assert.match(outcomeOf(await deliver('x'.repeat(2000))), /^413/)
      await alter(cluster, TOPIC, { 'confluent.value.schema.validation': 'true' })
      await cluster.sleep(3000)
      assert.match(outcomeOf(await it.standalone()('k:3')), /^4\d\d .*schema/)
      assert.match(outcomeOf(await it.standalone({ brokers: [] })('k:3')), /^503/)
      assert.deepEqual(cluster.bucket.keys('intake/'), [])
    },
    { 'max.message.bytes': '1000' },
  ),

  "A client's copy of an event is a record like any other": world(async (it, cluster) => {
    const value = new TextEncoder().encode('a')
    const copyOf = (event: string, producerId = -1): Uint8Array => {
      const copy = { identity: identityOf(event), key: null, value, headers: [] }
      const sender = producerId < 0 ? {} : { producerId, producerEpoch: 0, baseSequence: 0 }
      return buildBatch([recordOf(copy, 1, cluster.clock.wallMs())], sender, TOOLS)
    }
    await cluster.machine(1).broker.log.append({ topic: TOPIC, partition: 0 }, copyOf('b', 7))
    await expectAll(it, 'stored', 'a', 'b')
    await cluster.sleep(3000)
    const http = it.stage.standalone({ store: it.stage.store() })
    const headers = { 'content-type': 'application/vnd.stratalog.batch' }
    const init = { method: 'POST', headers, body: new Uint8Array(copyOf('a')) }
    await http(`/v1/topics/${TOPIC}/records?partition=0&mode=intake`, init)
    await it.drained()
    assert.deepEqual(await it.events(), ['a', 'a', 'b', 'a'])
  }),

  'A cluster below level 5 refuses events, and says why': world(
    async (it, cluster) => {
      for (const deliver of [it.builtIn(), it.standalone()])
        assert.match(outcomeOf(await deliver('a')), /^503 .*stratalog.version 5/)
      const old = it.standalone({
        fetch: (url, init) => it.stage.fetch(url.replace('/events', '/unknown'), init),
      })
      assert.match(outcomeOf(await old('a')), /^503 .*release without endpoints/)
      assert.deepEqual([await it.events(), cluster.bucket.keys('intake/')], [[], []])
      // A gateway that reaches no broker does not know the level.
      await cluster.sleep(3000)
      const offline = it.standalone({ brokers: [] })
      for (const event of ['b', 'b']) assert.equal(outcomeOf(await offline(event)), 'intake')
      await it.drained()
      assert.deepEqual([await it.events(), cluster.logged(WARNING).length], [['b'], 1])
    },
    {},
    { brokers: 3, settings: { 'auto.feature.upgrade.enable': 'false' } },
  ),

  'A single broker that is held back refuses events, and says why': world(
    async (it) => {
      assert.match(outcomeOf(await it.builtIn()('a')), /^503 .*turn auto.feature.upgrade.enable on/)
      assert.deepEqual(await it.events(), [])
    },
    {},
    { settings: { 'auto.feature.upgrade.enable': 'false' } },
  ),

  'An event that a restore takes back is stored again': world(async (it, cluster) => {
    await expectAll(it, 'stored', 'kept')
    await cluster.sleep(5000)
    cluster.bucket.faults.rates = { before: 1 }
    await expectAll(it, 'stored', 'lost')
    await cluster.sleep(12_000)
    cluster.machine(1).kill()
    cluster.bucket.faults.rates = {}
    await restoreMachine(cluster)
    await cluster.startAll()
    assert.deepEqual(await it.deliver('kept', 'lost'), ['duplicate', 'stored'])
    assert.deepEqual(cluster.logged(WARNING), [])
  }, TIERED),

  'An event whose record an operator has skipped is stored again': world(
    async (it, cluster) => {
      for (const event of ['lost', 'kept', 'last']) {
        await expectAll(it, 'stored', event)
        await cluster.sleep(12_000)
      }
      await restart(cluster)
      cluster.bucket.lose(cluster.bucket.keys('').find((key) => key.endsWith('.seg')) ?? '')
      await expectAll(it, 'duplicate', 'lost', 'kept')
      assert.equal(cluster.logged(NO_RECORD).length, 1)
      const head = cluster.bucket.peek(headKey({ ...topicIn(cluster, TOPIC), partition: 0 }))
      const ports = { ...TOOLS, store: cluster.bucket.connect() }
      const lost = new LostRecords(ports, decodeHead(TOOLS.crypto, head ?? new Uint8Array()))
      for await (const one of lost.find({ from: offset(0), to: offset(3) }, () => undefined))
        await lost.skip(one)
      await cluster.sleep(60_000)
      const copies = await Promise.all(['new', 'lost', 'kept', 'lost'].map(it.builtIn()))
      assert.deepEqual(copies.map(outcomeOf), ['stored', 'stored', 'duplicate', 'duplicate'])
      assert.match(String(cluster.logged(WARNING)[0]?.fields['why']), /first record is lost/)
      await restart(cluster)
      await expectAll(it, 'duplicate', 'lost')
      assert.deepEqual(await it.events(), ['kept', 'last', 'new', 'lost'])
    },
    { ...TIERED, 'local.retention.bytes': '1', 'segment.ms': '1000' },
  ),

  'A repeat of an event whose record is deleted causes a warning': world(async (it, cluster) => {
    await expectAll(it, 'stored', 'a#deleted', 'b#kept')
    await trim(cluster, topicIn(cluster, TOPIC), 1)
    await expectAll(it, 'duplicate', 'a#deleted', 'b#kept')
    assert.deepEqual(
      cluster.logged(NO_RECORD).map(({ fields }) => fields['id']),
      ['a#deleted'],
    )
  }),

  'An event of a lost disk is stored again': () =>
    SimCluster.run({ hasHttp: true }, async (cluster) => {
      const it = new Gateways(cluster)
      const configs = { 'unclean.leader.election.enable': 'true' }
      await cluster.client.createTopic(TOPIC, { replicas: [[3]], configs })
      await expectAll(it, 'stored', 'lost')
      await cluster.sleep(12_000)
      cluster.machine(3).wipe()
      await cluster.startAll()
      await expectAll(it, 'stored', 'lost')
    }),

  'An event that an available topic loses is stored again': () =>
    SimCluster.run({ hasHttp: true }, async (cluster) => {
      const it = new Gateways(cluster)
      const configs = { 'replication.mode': 'available' }
      const topic = await cluster.client.createTopic(TOPIC, { replicas: [[3, 2]], configs })
      await expectAll(it, 'stored', 'kept')
      await cluster.sleep(12_000)
      cluster.machine(2).kill()
      await expectAll(it, 'stored', 'lost')
      await cluster.sleep(20_000)
      cluster.machine(3).kill()
      await cluster.machine(2).start()
      assert.equal(await cluster.client.produce(topic, ['in its place']), 1)
      assert.deepEqual(await it.deliver('kept', 'lost'), ['duplicate', 'stored'])
    }),

  'An event whose offset a reversal gives to another is stored again': () =>
    regions({ hasHttp: true }, async (east, west) => {
      const [old, next] = [new Gateways(east), new Gateways(west)]
      const configs = { 'unclean.leader.election.enable': 'true' }
      await east.client.createTopic(TOPIC, { replicas: [[3]], configs })
      await link(west, east)
      sever(east, west)
      // The loss and the failover skip the same offsets.
      east.machine(3).wipe()
      await east.startAll()
      await end(west, 'failover')
      await expectAll(old, 'stored', 'east')
      await expectAll(next, 'stored', 'west')
      assert.equal((await old.rows())[0]?.offset, (await next.rows())[0]?.offset)
      await east.sleep(12_000)
      east.heal()
      await reverse(east, west)
      await end(east, 'promote')
      assert.deepEqual(await old.deliver('east', 'west'), ['stored', 'duplicate'])
    }),

  'An event follows a link, unless a failover takes it back': () =>
    regions({ brokers: 1, hasHttp: true }, async (east, west) => {
      const [old, next] = [new Gateways(east), new Gateways(west)]
      await east.client.createTopic(TOPIC)
      await expectAll(old, 'stored', 'copied')
      await link(west, east)
      assert.match(outcomeOf(await next.builtIn()('copied')), /^403/)
      sever(east, west)
      await expectAll(old, 'stored', 'stranded')
      await end(west, 'failover')
      assert.deepEqual(await next.deliver('copied', 'west'), ['duplicate', 'stored'])
      await east.sleep(12_000)
      east.heal()
      await reverse(east, west)
      await end(east, 'promote')
      await expectAll(old, 'duplicate', 'copied', 'west')
      await expectAll(old, 'stored', 'stranded')
      // This reversal takes nothing back.
      await reverse(west, east)
      await expectAll(old, 'stored', 'last')
      await end(west, 'promote')
      await expectAll(next, 'duplicate', 'last', 'stranded')
      assert.deepEqual(await next.events(), ['copied', 'west', 'stranded', 'last'])
    }),
}
