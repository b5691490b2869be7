// Writes to a shared table in two or three clusters, under kills, partitions, clock skew and
// compaction. The checker knows only what the clients have sent and seen:
//
//   Diverged   the clusters end with different values
//   Revived    a value remains although it was replaced, deleted, expired or aborted
//   Lost       an acknowledged value is gone although no write could have replaced it
//   Looping    the logs grow without writes
import { KafkaError, OperatingError } from '../../../../src/base/errors.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { pick } from '../../../simulator/plan.ts'
import { encodeBatch } from '../../../simulator/records.ts'
import { bytes, put, text } from '../../tables/broker/support.ts'
import { Producer } from '../../transactions/producer.ts'
import { brokerOf, regions, sever } from '../regions.ts'
import { create, merged, offer, tableIn, valuesIn } from './fixture.ts'

const ROUNDS = 4
const WRITES = 30
/** The largest difference between two clocks. */
const SKEW_MS = 3000
const TTL_MS = 3000

interface Write {
  readonly key: string
  readonly id: string
  readonly kind: 'put' | 'delete' | 'brief'
  readonly isProduced: boolean
  /** The values that its client has read before. */
  readonly seen: readonly string[]
  readonly startMs: number
  /** Infinity unless it was acknowledged. */
  endMs: number
}

async function write(cluster: SimCluster, key: string, history: Write[]): Promise<void> {
  const { prng, client, clock } = cluster
  const table = tableIn(cluster)
  const entry = await table.entry(key)
  const seen = entry?.values.map((value) => text(value.bytes)) ?? []
  const isProduced = key.startsWith('mixed') && prng.chance(0.5)
  const kind =
    entry && prng.chance(0.4) ? 'delete' : !isProduced && prng.chance(0.15) ? 'brief' : 'put'
  const id = `v${history.length}`
  const one: Write = { key, id, kind, isProduced, seen, startMs: cluster.nowMs, endMs: Infinity }
  const context = entry?.context ?? undefined
  history.push(one)
  if (isProduced) {
    const batch = encodeBatch([{ key, value: id, isTombstone: kind === 'delete' }], clock.wallMs())
    await client.produce(table.topic, batch, table.partitionOf(key))
  } else if (kind === 'delete') await table.write([{ kind, key: bytes(key), context }])
  else await table.write([put(key, id, { context, ttlMs: kind === 'brief' ? TTL_MS : undefined })])
  one.endMs = cluster.nowMs
}

function check(writes: readonly Write[], values: readonly string[], hasSiblings: boolean): void {
  const fail = (verdict: string, id: string): never => {
    throw new Error(`${verdict}: ${id} in [${values.join()}] after ${JSON.stringify(writes)}`)
  }
  const isBefore = (a: Write, b: Write): boolean => a.endMs + SKEW_MS < b.startMs
  const isTimed = writes.some(({ isProduced }) => isProduced)
  for (const one of writes) {
    const others = writes.filter((other) => other !== one)
    const isKept = values.includes(one.id)
    // A producer's record drops the key's history, so only a clear lead in time counts then.
    const replaces = (other: Write): boolean =>
      other.endMs < Infinity &&
      ((!isTimed && other.seen.includes(one.id)) ||
        (!hasSiblings && !isTimed && isBefore(one, other)) ||
        ((other.isProduced || !hasSiblings) &&
          writes.every((any) => any === other || isBefore(any, other))))
    const mayReplace = (other: Write): boolean =>
      other.seen.includes(one.id) ||
      (hasSiblings && other.kind === 'brief') ||
      ((other.isProduced || !hasSiblings) && !isBefore(other, one))
    if (isKept && (others.some(replaces) || (one.kind === 'brief' && !hasSiblings)))
      fail('Revived', one.id)
    if (!isKept && one.kind === 'put' && one.endMs < Infinity && !others.some(mayReplace))
      fail('Lost', one.id)
  }
}

async function runRound(
  clusters: readonly SimCluster[],
  first: SimCluster,
  round: number,
  history: Write[],
): Promise<void> {
  const { prng } = first
  const lonely = pick(prng, clusters)
  if (round % 2 === 1) for (const other of clusters) if (other !== lonely) sever(lonely, other)
  const writing = clusters.map(async (cluster) => {
    for (let count = 0; count < WRITES; count++) {
      // Keys go out of use, so that no later write hides a wrong result.
      const key = `${pick(prng, ['plain', 'mixed'])}${4 * round + prng.below(8)}`
      const attempt = async (): Promise<void> => {
        if (cluster.running.length > 0) await write(cluster, key, history)
      }
      await Promise.race([attempt().catch(ignoreOutage), cluster.sleep(2000)])
      await cluster.sleep(prng.below(600))
    }
  })
  await first.sleep(prng.below(9000))
  const victim = pick(prng, pick(prng, clusters).machines)
  victim[pick(prng, ['kill', 'powerCut'] as const)]()
  await first.sleep(prng.below(3000))
  await victim.start()
  await Promise.all(writing)
  if (round % 2 === 1) await first.sleep(15_000)
  first.heal()
  await first.sleep(prng.below(8000))
}

function ignoreOutage(error: unknown): void {
  if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
}

async function endsOf(clusters: readonly SimCluster[]): Promise<string> {
  const asking = clusters.flatMap((cluster) =>
    [0, 1].map((partition) =>
      cluster.client.retry(() => brokerOf(cluster).log.bounds({ topic: 'table', partition })),
    ),
  )
  return (await Promise.all(asking)).map(({ end }) => end).join()
}

/** Throws the checker's verdict. The seed also selects the mode, and a pair, a line or a mesh. */
export function simulate(seed: number): Promise<void> {
  const [hasSiblings, pairs] = [seed % 2 === 0, 1 + (seed % 3)]
  const options = {
    seed,
    brokers: pairs === 1 ? 3 : 1,
    settings: { 'log.cleaner.backoff.ms': '500' },
  }
  return regions(options, async (east, west) => {
    const clusters = [east, west, ...(pairs > 1 ? [await east.region('north')] : [])]
    for (const [at, { machines }] of clusters.entries())
      for (const { clock, id } of machines) clock.jumpWall(((at + id) % 2) * (SKEW_MS - 500))
    const table = await create(east, hasSiblings ? 'siblings' : 'last-write-wins')
    for (const [at, one] of clusters.slice(0, pairs).entries()) {
      await offer(one, clusters[at + 1] ?? east, 'next')
      await offer(clusters[at + 1] ?? east, one, 'previous')
    }
    await merged(...clusters)
    const producer = new Producer(east, 'app', 2)
    await producer.init()
    await producer.send(table.topic, 'aborted', [table.partitionOf('k')])
    await producer.end(false)
    const history: Write[] = []
    for (let round = 0; round < ROUNDS; round++) await runRound(clusters, east, round, history)
    await merged(...clusters, ...clusters)
    await east.sleep(TTL_MS + SKEW_MS)
    const ends = await endsOf(clusters)
    await east.sleep(10_000)
    if (ends !== (await endsOf(clusters))) throw new Error(`Looping: the ends were ${ends}`)
    if ((await valuesIn(west, 'k')).length > 0) throw new Error('Revived: an aborted value')
    if (history.filter(({ endMs }) => endMs < Infinity).length < ROUNDS * WRITES)
      throw new Error('Too few writes have succeeded')
    for (const [key, writes] of Map.groupBy(history, (one) => one.key)) {
      const all = await Promise.all(clusters.map((cluster) => valuesIn(cluster, key)))
      if (new Set(all.map(String)).size > 1)
        throw new Error(`Diverged: ${key} is ${JSON.stringify(all)}`)
      check(writes, all[0] ?? [], hasSiblings)
    }
  })
}
