// Tests the controller with 100 brokers and 100,000 partitions. Limits are CPU time, about five
// times the usual figure: they catch quadratic work, and a slow machine passes. Set SCALE_LOG=1 to
// print the figures.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { imageDelta } from '../../../src/cluster/image-delta.ts'
import { imbalance, topic } from '../support.ts'
import { rig } from './fixture.ts'

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void

const below = (name: string, value: number, limit: number): void => {
  if (process.env['SCALE_LOG'] === '1') process.stdout.write(`${name}: ${value.toFixed(3)}\n`)
  expect.soft(value, name).toBeLessThan(limit)
}

const cpuMs = async (work: () => unknown): Promise<number> => {
  const before = process.cpuUsage()
  await work()
  return process.cpuUsage(before).user / 1000
}

const topics = (count: number, partitions: number) =>
  Array.from({ length: count }, (_, n) => topic(`t${n}`, { partitions }))

const hundredBrokers = async (racks: number) => {
  const r = rig(0)
  for (let id = 1; id <= 100; id++)
    await r.start(id, { rack: racks === 0 ? null : `r${id % racks}` })
  return r
}

const expectBalanced = (r: ReturnType<typeof rig>): void => {
  const all = r.all()
  below(
    'replica imbalance',
    imbalance(
      all.flatMap(({ replicas }) => replicas),
      100,
    ),
    0.1,
  )
  below(
    'leader imbalance',
    imbalance(
      all.map(({ leader }) => leader),
      100,
    ),
    0.1,
  )
  const copysets = new Set(all.map(({ copyset }) => copyset.toSorted().join())).size
  below('copysets', copysets, 100)
  // A scatter width of 4 takes two permutations of about 33 copysets each.
  expect(copysets).toBeGreaterThan(60)
}

it('10,000 one-partition topics take less than 50 MiB', async () => {
  const r = rig(3)
  gc()
  const before = process.memoryUsage().heapUsed
  await r.controller.createTopics(topics(10_000, 1), false)
  gc()
  below('heap MiB', (process.memoryUsage().heapUsed - before) / 2 ** 20, 50)
  expect(r.all()).toHaveLength(10_000)
}, 60_000)

it.each([
  [0, 1],
  [3, 1],
  [7, 12],
])(
  'small topics are balanced with %i racks and %i partition(s) each',
  async (racks, partitions) => {
    const r = await hundredBrokers(racks)
    await r.controller.createTopics(topics(3000 / partitions, partitions), false)
    expectBalanced(r)
  },
  60_000,
)

it('100,000 partitions are balanced, fail over in one commit and reconcile for free', async () => {
  const r = await hundredBrokers(3)
  for (const one of topics(10, 10_000)) await r.controller.createTopics([one], false)
  expectBalanced(r)
  const before = r.image()
  below('fence ms', await cpuMs(() => r.fence(7)), 1000)
  expect(r.image().version).toBe(before.version + 1)
  expect(imageDelta(before, r.image()).partitions).toHaveLength(1000)
  below('replace ms', await cpuMs(() => r.reconcile([7])), 2000)
  expect(r.all().some(({ replicas }) => replicas.includes(7))).toBe(false)
  below('full reconcile ms', await cpuMs(() => r.reconcile([7])), 1500)
  const idle = async (): Promise<void> => {
    for (let second = 0; second < 200; second++) await r.reconcile([7], second * 1000)
  }
  below('idle reconcile ms', (await cpuMs(idle)) / 200, 2)
  await r.unfence(7)
  below('rebalance ms', await cpuMs(() => r.controller.rebalance(true)), 15_000)
}, 120_000)
