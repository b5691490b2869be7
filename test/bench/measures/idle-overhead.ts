// Measures produce with 10,000 idle connections or partitions. Runs with and without them alternate
// on one broker, so machine noise affects both alike.
import { connect, type Socket } from 'node:net'
import { startSystem } from '../bench.ts'
import type { Bench, Row } from '../bench.ts'
import { medianFigures } from '../report.ts'
import type { Figures } from '../report.ts'
import type { Target } from '../targets/target.ts'
import { produceOnce } from './produce.ts'
import type { ProduceRow } from './produce.ts'

const CONNECTIONS = 10_000
const PARTITIONS = 10_000
/** Limits concurrent connects so that the listen backlog does not affect the result. */
const OPENED_AT_ONCE = 200
const LOSS_MAX = 0.2

/** Opens `count` idle connections. */
async function openIdle(port: number, count: number): Promise<Socket[]> {
  const sockets: Socket[] = []
  while (sockets.length < count) {
    const most = Math.min(OPENED_AT_ONCE, count - sockets.length)
    sockets.push(...(await Promise.all(Array.from({ length: most }, () => openOne(port)))))
  }
  return sockets
}

function openOne(port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, '127.0.0.1', () => resolve(socket))
    socket.on('error', reject)
  })
}

/** Runs a row with 10,000 idle connections. */
export const withIdleConnections = (row: ProduceRow): Row => ({
  name: `connections-${row.name}`,
  title: `${row.title} beside 10,000 idle connections`,
  run: (bench) =>
    compare(bench, row, async (target) => {
      const sockets = await openIdle(target.port, bench.plan.isQuick ? 1000 : CONNECTIONS)
      const figures = await produceOnce(bench, target, row)
      for (const socket of sockets) socket.destroy()
      return figures
    }),
})

/** Runs a row with 10,000 idle partitions. */
export const withIdlePartitions = (row: ProduceRow): Row => ({
  name: `partitions-${row.name}`,
  title: `${row.title} beside 10,000 partitions`,
  run: (bench) =>
    compare(bench, row, async (target) => {
      const partitions = bench.plan.isQuick ? 1000 : PARTITIONS
      await target.makeTopic({ name: 'bench-idle', partitions, ackAfter: row.ackAfter })
      const figures = await produceOnce(bench, target, row)
      await target.dropTopic('bench-idle')
      return figures
    }),
})

async function compare(
  bench: Bench,
  row: ProduceRow,
  beside: (target: Target) => Promise<Figures>,
): ReturnType<Row['run']> {
  const settings = { 'max.connections': String(CONNECTIONS * 2) }
  const target = await startSystem(bench, 'ours', { ackAfter: row.ackAfter, settings })
  if (target === null) return { figures: {}, checks: [], skipped: 'no broker' }
  const alone: Figures[] = []
  const accompanied: Figures[] = []
  for (let round = 0; round < bench.plan.rounds; round++) {
    alone.push(await produceOnce(bench, target, row))
    accompanied.push(await beside(target))
  }
  await target.remove()
  const ours = medianFigures(accompanied)
  const value = ours.perSecond / medianFigures(alone).perSecond
  const check = { what: 'of alone', bound: 'least', limit: 1 - LOSS_MAX, unit: '%' } as const
  return { figures: { ours }, checks: [{ ...check, value }] }
}
