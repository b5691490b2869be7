// Transactional producers of Kafka's protocol with bad manners. A transaction is whole if its
// commit has succeeded, absent if no commit was sent, and otherwise one of the two.
import assert from 'node:assert/strict'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../../src/cluster/decide/features.ts'
import { Producer, TransactionFixture as Reader } from '../../../services/transactions/producer.ts'
import { succeeded } from '../../client.ts'
import { abortByHand } from '../../directed/partial-aborts.ts'
import { pick, sample } from '../../plan.ts'
import { report } from '../../restore/drill.ts'
import { PARTITIONS } from '../../restore/layout.ts'
import type { Book, Write } from '../book.ts'
import type { Feature, Fixture } from '../fixture.ts'

const NAME = 'sales'
const TIMEOUT_MS = 3000

/** Until a new cluster has this level, a marker by hand may tear a transaction, and logs that. */
const isProtected = ({ cluster }: Fixture): boolean =>
  cluster.running.every(({ broker }) => hasLevel(broker.member.image(), CONSISTENCY_LEVEL))

/** One application. It starts a new producer after any error. */
function application(world: Fixture, book: Book, id: string): () => Promise<void> {
  const { cluster, prng } = world
  let kept: Producer | null = null
  /** The records of an aborted transaction, which the next one sends again. */
  let again: { write: Write; partitions: number[] } | null = null
  const start = async (): Promise<Producer> => {
    const producer = new Producer(cluster, id, prng.between(1, 3))
    succeeded({ errorCode: await producer.init(TIMEOUT_MS) })
    return producer
  }
  const transact = async (producer: Producer): Promise<void> => {
    const topic = world.ref(NAME)
    const partitions = again?.partitions ?? sample(prng, PARTITIONS, prng.between(1, 4))
    const write = again?.write ?? book.begin(partitions.length, 'refused')
    again = null
    const sequences = new Map(producer.sequences)
    if (world.does('reuses sequence', 0.05)) {
      // The client takes a stored batch for failed.
      await producer.send(topic, book.begin().ids.join(), partitions.slice(0, 1))
      producer.sequences = new Map(sequences)
    }
    for (const [at, value] of write.ids.entries()) {
      await producer.send(topic, value, partitions.slice(at, at + 1))
      if (world.does('pauses', 0.03)) await cluster.sleep(prng.below(2 * TIMEOUT_MS))
      if (world.does('is replaced', 0.02)) await start()
    }
    if (world.does('aborts by hand', 0.1) && isProtected(world)) {
      const errorCode = await abortByHand({ cluster, topic }, producer, pick(prng, partitions))
      succeeded({ errorCode: errorCode ?? -1 })
    }
    const reuses = producer.version === 1 && world.does('reuses after abort', 0.15)
    const commits = !reuses && !world.does('aborts', 0.15)
    if (commits) write.fate = 'unknown'
    succeeded({ errorCode: await producer.end(commits) })
    if (commits) book.promise(write)
    if (reuses) producer.sequences = sequences
    if (!commits && prng.chance(0.5)) again = { write, partitions }
  }
  return async () => {
    const producer = kept ?? (await start())
    kept = null
    await transact(producer)
    kept = producer
  }
}

/** Starts the feature. */
export async function transactions(world: Fixture): Promise<Feature> {
  // The producer's records are from 1970.
  const isTiered = await world.create(`topics/${NAME}`, { 'retention.ms': '-1' })
  world.topics.push({ name: NAME, isTiered })
  const book = world.book(NAME)
  const check = async (): Promise<void> => {
    const reader = new Reader(world.cluster, world.ref(NAME))
    const values: string[] = []
    for (const partition of PARTITIONS) values.push(...(await reader.committed(partition)))
    const overHttp = (await world.read(NAME)).map(({ value }) => value)
    assert.deepEqual(overHttp, values, 'Different reads: HTTP and Kafka disagree')
    report([...book.problems(values)], 'Found in the transactions.')
    world.count('checked transactional records', values.length)
  }
  return {
    steps: ['one', 'two'].map((id) => application(world, book, id)),
    check,
    restored({ cutMs, lostMs }) {
      book.excuse(isTiered ? (cutMs ?? 0) : -Infinity, lostMs)
      return check()
    },
  }
}
