// A producer without idempotence that sends several batches at once and repeats none. It may
// refresh its metadata between two of them, and so change brokers. No sequence number protects
// their order, so it shows whether the brokers keep it.
import { asError } from '../../../src/base/errors.ts'
import { Violation } from '../../support/violation.ts'
import { succeeded } from '../client.ts'
import { pick } from '../plan.ts'
import { encodeBatch } from '../records.ts'
import { mayLose, type Partition, type Run } from '../run.ts'
import { newRecord } from '../workload/producer.ts'
import { Route, blindClient } from '../workload/route.ts'

const IN_FLIGHT_MAX = 6

/** Starts the producer. */
export function addPipeliner(run: Run, partition: Partition): void {
  const { cluster, prng, history } = run
  const { topic, index } = partition
  const name = `pipeliner of ${partition.name}`
  const route = new Route(run, partition)
  // A request for metadata must not wait behind the batches.
  const client = Object.assign(blindClient(run), { clientId: route.client.clientId })
  const write = async (broker: number): Promise<number> => {
    // A batch with an unknown outcome may arrive late, so each has its own client in the history.
    const record = newRecord(run, `${name} ${history.operations.length}`, partition)
    const batch = encodeBatch([record], cluster.clock.wallMs())
    const response = await client.produceTo(broker, topic, batch, { partition: index })
    record.send.ok({ offset: succeeded(response).baseOffset })
    return response.baseOffset
  }
  const step = async (): Promise<void> => {
    let broker = await route.leader()
    const writes: Promise<number | Error>[] = []
    for (let left = prng.between(2, IN_FLIGHT_MAX); left > 0; left--) {
      writes.push(write(broker).catch(asError))
      await cluster.sleep(prng.float() * pick(prng, [1, 10, 50]))
      if (prng.chance(0.3)) broker = await route.refresh().catch(() => broker)
    }
    const results = await Promise.all(writes)
    const offsets = results.filter((result) => typeof result === 'number')
    if (offsets.some((offset, i) => offset <= (offsets[i - 1] ?? -1)) && !mayLose(topic))
      throw new Violation(`INV-91: the batches of ${name} got the offsets ${offsets.join()}`)
    for (const result of results) if (result instanceof Error) throw result
  }
  run.spawn(
    name,
    route.repeat(name, step).finally(() => client.disconnect()),
  )
}
