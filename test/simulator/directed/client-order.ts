// INV-130: no write of a client overtakes one that it has awaited, and that waits in the intake.
import { deepStrictEqual, ok, rejects } from 'node:assert'
import { Producer, connect, type ConnectOptions, type Log } from '../../../src/client/client.ts'
import { HttpFixture } from '../../edge/cluster/fixture.ts'
import { withVirtualGlobals } from '../../sim/globals.ts'
import { SimCluster } from '../cluster.ts'
import type { Scenarios } from './support.ts'

const URL = 'http://gateway'
/** Longer than the interval of the drain. */
const DRAIN_MS = 15_000

interface Scene {
  readonly cluster: SimCluster
  readonly options: Required<Pick<ConnectOptions, 'url' | 'fetch'>>
  /** Sends the writes of `work` to the intake, like a gateway that has lost its brokers. */
  stored(work: () => Promise<unknown>): Promise<void>
  /** The values in a partition of `t`, once the intake is drained. */
  values(partition?: number): Promise<string[]>
}

/** Requests alternate between two gateways, and the second one's clock is behind. */
const run = (brokers: number, scenario: (scene: Scene) => Promise<void>): Promise<void> =>
  withVirtualGlobals((adopt) =>
    SimCluster.run({ brokers, hasHttp: true }, async (cluster) => {
      adopt(cluster.clock, cluster.prng.fork())
      const stage = new HttpFixture(cluster)
      const behind = new Proxy(cluster.clock, {
        get: (clock, name: 'wallMs') =>
          name === 'wallMs' ? () => clock.wallMs() - 800 : clock[name as 'after'].bind(clock),
      })
      const gateways = [cluster.clock, behind].map((clock) =>
        stage.standalone({ store: stage.store(), clock }),
      )
      let [isStoring, writes] = [false, 0]
      const fetch: ConnectOptions['fetch'] = async (url, init) => {
        const isWrite = init.method === 'POST'
        const forced = isWrite && isStoring && !url.includes('mode=') ? '&mode=intake' : ''
        const gateway = gateways[isWrite ? writes++ % 2 : 0]
        return (await gateway?.(url.slice(URL.length) + forced, init)) ?? Response.error()
      }
      const options = { url: URL, fetch }
      await scenario({
        cluster,
        options,
        async stored(work) {
          isStoring = true
          await work()
          isStoring = false
          ok(cluster.bucket.keys('intake/').length > 0)
        },
        async values(partition = 0) {
          await cluster.sleep(DRAIN_MS)
          const values: string[] = []
          for (let page = { nextOffset: 0, end: 1 }; page.nextOffset < page.end;) {
            const next = await connect(options).read('t', partition, { offset: page.nextOffset })
            values.push(...next.records.map((record) => record.text()))
            page = next
          }
          return values
        },
      })
    }),
  )

/** The scenarios by title. */
export const CLIENT_ORDER: Scenarios = {
  'No method of the client overtakes another': () =>
    run(1, async ({ cluster, options, stored, values }) => {
      const [log, producer] = [connect(options), new Producer(options)]
      const table = log.table<number>('t')
      await table.define({ partitions: 1, conflicts: 'last-write-wins' })
      await cluster.sleep(DRAIN_MS)
      const key = 'key'
      const storable = [
        (value: number) => log.produce('t', [{ key, value }]),
        (value: number) => producer.send('t', { key, value, timestamp: cluster.clock.wallMs() }),
        (value: number) => table.put(key, value),
      ]
      const direct = [
        (value: number) => log.transact({ records: { t: [{ key, value }] } }),
        (value: number) => table.swap(key, 'present', value),
        (value: number) => table.update(key, (last = 0) => last + 1).then(() => value),
      ]
      const sent: string[] = []
      for (const first of storable) {
        for (const second of [...storable, ...direct]) {
          await stored(() => first(sent.push(`${sent.length + 1}`)))
          await second(sent.push(`${sent.length + 1}`))
          deepStrictEqual(await values(), sent, 'INV-130')
        }
      }
    }),

  // A sequence gap defers one request, while the drain goes on with the later ones.
  'The client waits for one pending receipt among many': () =>
    run(1, async ({ cluster, options, stored, values }) => {
      let numbering: Record<string, string> | undefined
      // Clients with different `fetch` functions know nothing of each other's receipts.
      const connectNew = (): Log =>
        connect({
          url: URL,
          fetch(url, init) {
            return options.fetch(url, { ...init, headers: numbering ?? init.headers ?? {} })
          },
        })
      const [log, bystander] = [connectNew(), connectNew()]
      const sendNumbered = async (from: Log, sequence: number): Promise<void> => {
        const producer = {
          'producer-id': '7',
          'producer-epoch': '0',
          'producer-seq': `${sequence}`,
        }
        numbering = { 'content-type': 'application/json', ...producer }
        await from.produce('t', [{ partition: 1, value: `number ${sequence}` }])
        numbering = undefined
      }
      const sendOther = () => log.produce('t', [{ partition: 0, value: 'other' }])
      await cluster.client.createTopic('t', { replicas: [[1], [1]] })
      await sendNumbered(bystander, 0)
      await stored(async () => {
        await sendOther()
        await sendNumbered(log, 2)
        await Promise.all(Array.from({ length: 200 }, sendOther))
      })
      await cluster.sleep(DRAIN_MS)
      deepStrictEqual((await values(0)).length, 201)
      const transact = () => log.transact({ records: { t: [{ partition: 1, value: 'last' }] } })
      await rejects(transact(), { status: 503 }, 'INV-130')
      await sendNumbered(bystander, 1)
      await transact()
      deepStrictEqual(await values(1), ['number 0', 'number 1', 'number 2', 'last'], 'INV-130')
    }),
}
