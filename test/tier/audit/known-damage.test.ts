// The verdict on a cluster tells of lost archives and of failing locks, and notices their repair.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { LOCKED_SETTINGS } from '../../../src/cluster/decide/keeping.ts'
import { kindOf } from '../../../src/tier/kinds.ts'
import { produce } from '../../services/links/actions.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { alter } from '../../simulator/directed/support.ts'

const SCRUB_MS = 600_000
const settings = { 'store.url': 's3://bucket', 'tier.scrub.interval.ms': String(SCRUB_MS) }
const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

const withMail = (run: (cluster: SimCluster) => Promise<void>) =>
  SimCluster.run({ brokers: 1, settings, bucket: { isVersioned: true } }, async (cluster) => {
    await cluster.client.createTopic('mail', { configs })
    for (const value of ['a', 'b']) {
      await produce(cluster, 'mail', [value])
      await cluster.sleep(5000)
    }
    await run(cluster)
  })

const verdictOf = (cluster: SimCluster) => cluster.machine(1).broker.probes.verdict()
const kindsOf = async (cluster: SimCluster): Promise<string[]> =>
  (await verdictOf(cluster)).problems.map(({ kind }) => kind)
const firstKey = ({ bucket }: SimCluster, kind: string): string =>
  must(
    bucket.keys().find((key) => kindOf(key) === kind),
    'A key',
  )

test.each([
  ['head', 'lose'],
  ['segment', 'lose'],
  ['segment', 'flip'],
] as const)('The cluster is degraded from the scrub to the repair of a %s (%s)', (kind, harm) =>
  withMail(async (cluster) => {
    const key = firstKey(cluster, kind)
    const bytes = new Uint8Array(must(cluster.bucket.peek(key), 'Its bytes'))
    cluster.bucket[harm](key)
    await cluster.sleep(SCRUB_MS + 60_000)
    expect(await verdictOf(cluster)).toMatchObject({
      isHealthy: false,
      problems: [{ kind: 'damaged-archive', advice: expect.stringContaining(key) as string }],
    })
    await cluster.bucket.connect().put(key, bytes)
    await cluster.sleep(30_000)
    expect((await verdictOf(cluster)).problems).toEqual([])
  }),
)

test.each([{ 'remote.storage.enable': 'false' }, { 'remote.log.copy.disable': 'true' }])(
  'An archive that gets no more segments is still scrubbed (%o)',
  (stop) =>
    withMail(async (cluster) => {
      await alter(cluster, 'mail', stop)
      cluster.bucket.lose(firstKey(cluster, 'segment'))
      await cluster.sleep(SCRUB_MS + 60_000)
      expect(await kindsOf(cluster)).toEqual(['damaged-archive'])
    }),
)

test.each(['lose', 'flip'] as const)('The next leader knows the damage at once (%s)', (harm) =>
  withMail(async (cluster) => {
    const key = firstKey(cluster, 'segment')
    const bytes = new Uint8Array(must(cluster.bucket.peek(key), 'Its bytes'))
    cluster.bucket[harm](key)
    await cluster.sleep(SCRUB_MS + 60_000)
    const restarted = async (): Promise<string[]> => {
      await cluster.machine(1).stop()
      await cluster.machine(1).start()
      await cluster.sleep(10_000)
      return kindsOf(cluster)
    }
    expect(await restarted()).toEqual(['damaged-archive'])
    await cluster.bucket.connect().put(key, bytes)
    expect(await restarted()).toEqual([])
    expect(cluster.bucket.keys().filter((one) => one.endsWith('/damage'))).toEqual([])
  }),
)

test('A move to a cold class does not count as a repair', () =>
  withMail(async (cluster) => {
    const key = firstKey(cluster, 'segment')
    cluster.bucket.flip(key)
    await cluster.sleep(SCRUB_MS + 60_000)
    // On S3, a move is a copy.
    const store = cluster.bucket.connect()
    await store.put(key, new Uint8Array(must(cluster.bucket.peek(key), 'Its bytes')))
    await store.keep?.(key, { kind: 'move', storageClass: 'DEEP_ARCHIVE' })
    await cluster.sleep(60_000)
    expect(await kindsOf(cluster)).toEqual(['damaged-archive'])
  }))

test('The verdict warns of a segment without its lock', () =>
  withMail(async (cluster) => {
    cluster.bucket.keepingOf(firstKey(cluster, 'segment')).apply = () => {
      throw new OperatingError('refused', 'No right')
    }
    const lock = { 'tier.lock.mode': 'compliance', 'retention.ms': '86400000' }
    await alter(cluster, 'mail', { ...Object.fromEntries(LOCKED_SETTINGS), ...lock })
    await cluster.sleep(10_000)
    expect((await verdictOf(cluster)).problems).toMatchObject([
      { kind: 'archiving', advice: expect.stringContaining('not locked') as string },
    ])
  }))
