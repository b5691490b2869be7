// A restore of a cluster without transactions. A group copies one topic to another and commits
// afterwards. Some records have stray timestamps, and the broker's clock may jump.
// INV-102: the restored group has skipped no input, and an earlier time has exactly its records.
import { Prng } from '../../../src/base/prng.ts'
import { Api } from '../../broker/requests.ts'
import { Violation } from '../../support/violation.ts'
import { succeeded } from '../client.ts'
import { SimCluster } from '../cluster.ts'
import { pick } from '../plan.ts'
import { encodeBatch } from '../records.ts'
import { earlyProblems } from './checks.ts'
import { readLogs } from './contents.ts'
import { call, persist, type RestoreFixture } from './fixture.ts'

/** The store's time of a moment is late by its rounding, the upload and a quiet interval. */
const CLOCK_MARGIN_MS = 4500

/** Loses the disk at a random time. Throws a Violation. */
export function simulateCopier(
  seed: number,
  siteOf: (cluster: SimCluster) => RestoreFixture,
): Promise<void> {
  const prng = new Prng(seed).fork()
  const isTimed = prng.chance(0.5)
  const settings = {
    'store.url': 's3://bucket',
    'tier.check.interval.ms': '250',
    'tier.snapshot.interval.ms': pick(prng, ['500', '3000']),
  }
  return SimCluster.run(
    { seed, brokers: 1, settings, bucket: { emptyPages: 0.2 } },
    async (cluster) => {
      const { client, clock } = cluster
      const site = siteOf(cluster)
      const create = (name: string) => {
        const mode = pick(prng, ['disk', 'bucket'])
        const lag = isTimed && mode === 'disk' ? '1000' : pick(prng, ['1000', '4000', '600000'])
        const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': lag }
        return client.createTopic(name, { configs: { ...configs, 'storage.mode': mode } })
      }
      const [input, output] = [await create('input'), await create('output')]
      const [count, jumpAt] = [20 + prng.below(20), prng.below(30)]
      const written = []
      for (let n = 0; n < count; n++) {
        if (n === jumpAt) cluster.machine(1).clock.jumpWall(pick(prng, [-1_800_000, 1_800_000]))
        const [key, startedMs] = [`${n}`, clock.wallMs()]
        const strayMs = prng.chance(0.3) ? pick(prng, [-600_000, 600_000]) : 0
        const batch = encodeBatch([{ key, value: key }], startedMs + strayMs)
        const offset = await client.produce(input, batch)
        const record = { topic: 'input', partition: 0, offset, key, value: key }
        written.push({ ...record, startedMs, acknowledgedMs: clock.wallMs() })
        await client.produce(output, [key])
        const partitions = [{ partitionIndex: 0, committedOffset: n + 1 }]
        const member = { groupId: 'copier', memberId: '', generationIdOrMemberEpoch: -1 }
        await client.retry(async () => {
          const body = { ...member, topics: [{ name: 'input', partitions }] }
          const coordinator = await client.coordinatorOf('copier')
          const { topics } = await client.call(coordinator, Api.offsetCommit, 7, body)
          succeeded(topics[0]?.partitions[0])
        })
        await cluster.sleep(200 + prng.below(500))
      }
      if (isTimed) await cluster.sleep(7000)
      cluster.machine(1).wipe()
      const atMs = isTimed ? pick(prng, written.slice(5)).acknowledgedMs + 50 : undefined
      const { warnings } = await site.restore(atMs)
      const logs = await persist(site, () =>
        readLogs(site.http, ['input', 'output'], new Map(), [0]),
      )
      if (atMs !== undefined) {
        const marginMs = jumpAt < count ? CLOCK_MARGIN_MS : 0
        const early = written.filter(({ acknowledgedMs }) => acknowledgedMs < atMs - marginMs)
        const [lost] = earlyProblems(logs, new Map([['input', written]]), early, warnings)
        const late = written[(logs.get('input')?.length ?? 0) - 1]?.startedMs ?? 0
        if (lost !== undefined) throw new Violation(`INV-102: ${lost}`)
        if (late > atMs) throw new Violation(`INV-102: a record is ${late - atMs} ms too late`)
      }
      const [position] = await persist(site, () =>
        call<{ offset: number }[]>(site.http, 'GET groups/copier/offsets'),
      )
      const passed = (logs.get('input') ?? []).filter(
        ({ offset }) => offset < (position?.offset ?? 0),
      )
      const copied = logs.get('output')?.length ?? 0
      if (passed.length > copied)
        throw new Violation(
          `INV-102: a group has passed ${passed.length} records and copied ${copied}`,
        )
    },
  )
}
