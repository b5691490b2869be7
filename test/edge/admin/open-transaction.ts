// Opens a transaction through a broker's own producer, and leaves it open.
import type { Broker } from '../../../src/broker/broker.ts'
import type { Session } from '../../../src/services/transactions/broker/methods.ts'
import { build, plainRecords } from '../../record/support.ts'

/** Writes one record to each of `partitions` of the topic `orders`, in a new transaction. */
export async function leaveOpen(
  broker: Broker,
  producer: string | Session,
  partitions: readonly number[],
): Promise<Session> {
  const client = await broker.transactions.client()
  const session = typeof producer === 'string' ? await client.init(producer, 600_000) : producer
  const batch = () => build(plainRecords(1), { ...session, baseSequence: 0, transactional: true })
  for (const partition of partitions)
    await client.append(session, { topic: 'orders', partition }, batch())
  return session
}
