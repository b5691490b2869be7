// The row of Kafka's transactions. Each writes to two topics. One is committed, one is aborted, and
// one stays open. An earlier instance of the producer is fenced.
import { deepStrictEqual, strictEqual } from 'node:assert'
import { must } from '../../../src/base/assert.ts'
import { errorName } from '../../../src/base/error-codes.ts'
import type { BrokerConnection } from '../../../src/kafka-connection/connection.ts'
import { check, isRetriableCode, leaderCode } from '../../../src/manage/client/retry.ts'
import { Api, produceBody } from '../../broker/requests.ts'
import { encodeBatch } from '../../simulator/records.ts'
import type { Service } from '../table.ts'
import { TIERED, patiently, type User } from '../user.ts'
import { ask } from './groups.ts'

const TOPICS = ['debits', 'credits']
const transactionalId = 'teller'

/** An instance of the producer. It runs one transaction. */
interface Session {
  readonly producerId: number
  readonly producerEpoch: number
}

/** Returns the coordinator's final response. */
const coordinate = <R extends { readonly errorCode: number }>(
  user: User,
  send: (broker: BrokerConnection) => Promise<R>,
): Promise<R> =>
  user.kafka(async (client) => {
    const response = await send(await client.coordinatorOf(transactionalId, 'transaction'))
    if (isRetriableCode(response.errorCode)) check(response.errorCode, 'The coordinator is busy')
    user.heard.push(`The producer gets ${errorName(response.errorCode)}`)
    return response
  })

async function begin(user: User, value: string): Promise<Session> {
  const init = { transactionalId, transactionTimeoutMs: 900_000 }
  const started = await coordinate(user, (broker) => ask(broker, [Api.initProducerId, 4], init))
  check(started.errorCode, 'Cannot start the producer')
  const session = { producerId: started.producerId, producerEpoch: started.producerEpoch }
  const options = { ...session, baseSequence: 0, transactional: true }
  const batch = encodeBatch([{ key: 'k', value }], Date.now(), options)
  for (const name of TOPICS) {
    await user.kafka(async (client) => {
      const body = { ...produceBody({ name, topicId: '' }, batch), transactionalId }
      const { responses } = await ask(await client.leaderOf(name, 0), [Api.produce, 12], body)
      const { errorCode } = must(responses[0]?.partitionResponses[0], 'A partition')
      check(leaderCode(errorCode), `Cannot write to ${name}`)
    })
  }
  return session
}

/** The answers to an old epoch, and to any epoch once the transactional id is forgotten. */
const REFUSALS = ['PRODUCER_FENCED', 'INVALID_PRODUCER_ID_MAPPING']

async function end(user: User, session: Session, committed: boolean): Promise<string> {
  const body = { transactionalId, ...session, committed }
  const { errorCode } = await coordinate(user, (broker) => ask(broker, [Api.endTxn, 5], body))
  return errorName(errorCode)
}

/** The row. */
export function transactions(): Service {
  let fenced: Session | null = null
  let open: Session | null = null
  const committed = async (user: User): Promise<string[][]> => [
    await user.values('debits'),
    await user.values('credits'),
  ]
  const work = async (user: User): Promise<void> => {
    const before = await committed(user)
    const added = open !== null && (await end(user, open, true)) === 'NONE' ? ['open'] : []
    strictEqual(await end(user, await begin(user, 'committed'), true), 'NONE')
    fenced = await begin(user, 'fenced')
    open = null
    strictEqual(await end(user, await begin(user, 'aborted'), false), 'NONE')
    const expected = before.map((values) => [...values, ...added, 'committed'])
    await patiently(async () => deepStrictEqual(await committed(user), expected))
  }
  return {
    keeps: 'Commits and aborts as a whole, open transactions, and fences',
    topics: TOPICS,
    async fill(user) {
      for (const name of TOPICS)
        await user.log.createTopic(name, { partitions: 1, settings: TIERED })
      await work(user)
    },
    async begin(user) {
      const own = (open = await begin(user, 'open'))
      user.clients.set(transactionalId, async () => {
        open = null
        await end(user, own, false)
      })
    },
    async read(user) {
      const { out } = await user.run(`txn describe ${transactionalId} --json`)
      return {
        committed: await committed(user),
        isOpen: open === null || out.includes('Ongoing'),
        isFenced: fenced === null || REFUSALS.includes(await end(user, fenced, true)),
      }
    },
    work,
  }
}
