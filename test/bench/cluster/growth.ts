// Measures three brokers with the usual number of partitions, groups, tables, schemas or links, and
// with ten times as many. No cost may grow faster than that. Fixed costs would hide a quadratic
// one, so the large cluster fills in ten steps. The last must cost about as much as the second.
import { setTimeout as sleep } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import { Transport } from '../../../src/client/transport.ts'
import { requestLink, requestLinks } from '../../../src/services/links/commands/requests.ts'
import type { Bench, Row } from '../bench.ts'
import { cpuSeconds, residentMib } from '../process.ts'
import { atMost, formatNumber } from '../report.ts'
import { startOurs, type OurTarget } from '../targets/ours.ts'
import { awaitSuccess, withClient, writeToAll } from './admin.ts'
import { removeCluster, startOurCluster } from './clusters.ts'

const TIMES = 10
const STEP_GROWTH_MAX = 1.5
const CALLS_AT_ONCE = 8
const IDLE_MS = 10_000

/** The cluster under test, and the source of its links. */
interface Fixture {
  readonly port: number
  readonly sourcePort: number
  readonly http: (method: string, path: string, body?: unknown) => Promise<unknown>
  readonly sourceHttp: Fixture['http']
}

interface Kind {
  readonly name: string
  /** The usual number of calls of `add`, and how many things each makes. */
  readonly usual: number
  readonly each?: number
  prepare?(site: Fixture): Promise<unknown>
  /** Makes a thing, and uses it once. */
  add(site: Fixture, n: number): Promise<unknown>
  /** Resolves once the thing serves. */
  use(site: Fixture, n: number): Promise<unknown>
}

const httpOf = ({ httpPort }: OurTarget): Fixture['http'] => {
  const transport = new Transport({ url: `http://127.0.0.1:${httpPort}` })
  const headers = { 'content-type': 'application/json' }
  return (method, path, body) =>
    transport.json(path, {
      method,
      headers,
      ...(body !== undefined && { body: JSON.stringify(body) }),
    })
}

const writeTopic = ({ port }: Fixture, n: number): Promise<void> =>
  withClient(port, (client) => writeToAll(client, `t-${n}`, 50))

/** A link serves once it has a cut of the last seconds. */
const awaitCut = ({ port }: Fixture, n: number): Promise<void> =>
  withClient(port, (client) =>
    awaitSuccess('a cut', async () => {
      const [link] = await requestLinks(client, { action: 'status', name: `l-${n}` })
      return (link?.cutAgeSeconds ?? Infinity) < 5 || sleep(200).then(() => false)
    }),
  )

const KINDS: readonly Kind[] = [
  {
    name: 'partitions',
    usual: 20,
    each: 50,
    add: (site, n) =>
      site.http('PUT', `/v1/topics/t-${n}`, { partitions: 50 }).then(() => writeTopic(site, n)),
    use: writeTopic,
  },
  {
    name: 'groups',
    usual: 1000,
    prepare: ({ http }) => http('PUT', '/v1/topics/t', { partitions: 1 }),
    add: ({ http }, n) =>
      http('PUT', `/v1/groups/g-${n}/offsets`, [{ topic: 't', partition: 0, offset: 0 }]),
    use: ({ http }, n) => http('GET', `/v1/groups/g-${n}/offsets?topic=t`),
  },
  {
    name: 'tables',
    usual: 20,
    add: ({ http }, n) =>
      http('PUT', `/v1/tables/t-${n}`, {}).then(() => http('PUT', `/v1/tables/t-${n}/keys/k`, n)),
    use: ({ http }, n) => http('GET', `/v1/tables/t-${n}/keys/k`),
  },
  {
    name: 'schemas',
    usual: 1000,
    add({ http }, n) {
      const fields = Array.from({ length: 20 }, (_, at) => ({ name: `f${at}`, type: 'string' }))
      const schema = JSON.stringify({ type: 'record', name: `R${n}`, fields })
      return http('POST', `/subjects/s-${n}/versions`, { schema })
    },
    use: ({ http }, n) => http('GET', `/subjects/s-${n}/versions/latest`),
  },
  {
    name: 'links',
    usual: 3,
    async add(site, n) {
      await site.sourceHttp('POST', `/v1/topics/t-${n}/records`, { value: n })
      const options = { from: [`127.0.0.1:${site.sourcePort}`], topics: [`t-${n}`] }
      const request = { action: 'create', name: `l-${n}`, options } as const
      await withClient(site.port, (client) => requestLink(client, request))
      await awaitCut(site, n)
    },
    use: awaitCut,
  },
]

/** Calls `call` for `[from, to)`, several at a time. */
async function each(
  from: number,
  to: number,
  call: (n: number) => Promise<unknown>,
): Promise<void> {
  let next = from
  const work = async (): Promise<void> => {
    while (next < to) await call(next++)
  }
  await Promise.all(Array.from({ length: CALLS_AT_ONCE }, work))
}

const totalOf = (brokers: readonly OurTarget[], of: (pid: number) => number | null): number =>
  brokers.reduce((sum, { pid }) => sum + (of(pid) ?? NaN), 0)

/** Returns the costs of `steps` times the usual size, and the CPU seconds of each step. */
async function measure(bench: Bench, kind: Kind, steps: number) {
  const usual = Math.ceil(kind.usual / (bench.plan.isQuick ? 20 : 1))
  const source = await startOurs({ parent: bench.plan.parent })
  const first = await startOurCluster(bench)
  const siteOf = ([broker]: readonly OurTarget[]): Fixture => ({
    port: must(broker, 'broker').port,
    http: httpOf(must(broker, 'broker')),
    sourcePort: source.port,
    sourceHttp: httpOf(source),
  })
  const site = siteOf(first)
  await kind.prepare?.(site)
  const cpuOf = async (work: () => Promise<void>): Promise<number> => {
    const before = totalOf(first, cpuSeconds)
    await work()
    return totalOf(first, cpuSeconds) - before
  }
  const stepSeconds: number[] = []
  const startMs = performance.now()
  for (let from = 0; from < steps * usual; from += usual)
    stepSeconds.push(await cpuOf(() => each(from, from + usual, (n) => kind.add(site, n))))
  const fillMs = performance.now() - startMs
  const idleMs = bench.plan.isQuick ? 1000 : IDLE_MS
  await sleep(idleMs)
  const idleSeconds = await cpuOf(() => sleep(idleMs))
  const mib = totalOf(first, residentMib)
  await Promise.all(first.map((broker) => broker.stop({ kill: true })))
  const killedMs = performance.now()
  const second = await Promise.all(first.map((broker) => broker.again()))
  const restarted = siteOf(second)
  await each(0, steps * usual, (n) => kind.use(restarted, n))
  const costs = {
    'seconds to fill': fillMs / 1000,
    'CPU seconds to fill': stepSeconds.reduce((sum, one) => sum + one),
    MiB: mib,
    'idle CPU ms a second': (idleSeconds * 1e6) / idleMs,
    'seconds until all serve after SIGKILL': (performance.now() - killedMs) / 1000,
  }
  const figures = Object.entries(costs).map(([what, cost]) => `${formatNumber(cost)} ${what}`)
  bench.say(`  ${steps * usual * (kind.each ?? 1)} ${kind.name}: ${figures.join(', ')}`)
  if (steps > 1)
    bench.say(`  CPU seconds of each step: ${stepSeconds.map(formatNumber).join(', ')}`)
  await removeCluster([...second, ...first, source])
  return { costs: Object.entries(costs), stepSeconds }
}

/** One row for each kind. */
export const growthRows: readonly Row[] = KINDS.map((kind) => ({
  name: `growth-${kind.name}`,
  title: `${kind.usual * (kind.each ?? 1)} ${kind.name} on three brokers, and ten times as many`,
  async run(bench) {
    const small = await measure(bench, kind, 1)
    const { costs, stepSeconds } = await measure(bench, kind, TIMES)
    const checks = costs.map(([what, cost], at) =>
      atMost(what, cost / (small.costs[at]?.[1] ?? NaN), TIMES, 'x'),
    )
    const stepGrowth = (stepSeconds.at(-1) ?? NaN) / (stepSeconds[1] ?? NaN)
    return {
      figures: {},
      checks: [...checks, atMost('last step', stepGrowth, STEP_GROWTH_MAX, 'x')],
    }
  },
}))
