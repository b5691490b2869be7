// A restore of a cluster without transactions. A group copies one topic to another and commits
// afterwards. INV-102: the restored group has skipped no input.
import { Prng } from '../../../src/base/prng.ts'
import { Api } from '../../broker/requests.ts'
import { succeeded } from '../client.ts'
import { SimCluster } from '../cluster.ts'
import { pick } from '../plan.ts'
import { readLogs } from './contents.ts'
import { Violation, call, persist, type RestoreSite } from './site.ts'

/** Loses the disk at a random time. Throws a Violation. */
export function simulateCopier(
  seed: number,
  siteOf: (cluster: SimCluster) => RestoreSite,
): Promise<void> {
  const prng = new Prng(seed)
  const settings = {
    'tier.check.interval.ms': '250',
    'tier.snapshot.interval.ms': pick(prng, ['500', '3000']),
  }
  return SimCluster.run({ seed, brokers: 1, settings }, async (cluster) => {
    const { client } = cluster
    const site = siteOf(cluster)
    const create = (name: string) => {
      const lag = pick(prng, ['1000', '4000', '600000'])
      const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': lag }
      return client.createTopic(name, { configs })
    }
    const [input, output] = [await create('input'), await create('output')]
    for (let n = 0, count = 10 + prng.below(20); n < count; n++) {
      for (const topic of [input, output]) await client.produce(topic, [`${n}`])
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
    cluster.machine(1).wipe()
    await site.restore(undefined)
    const logs = await persist(site, () => readLogs(site.http, ['input', 'output'], new Map(), [0]))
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
  })
}
