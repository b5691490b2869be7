// The transactional clients of the gateways.
import { pick, sample } from '../../plan.ts'
import type { Partition, Run } from '../../run.ts'
import { unpadded } from '../consumer.ts'
import { Gateways } from '../gateways.ts'
import { Route } from '../route.ts'

const WRITER = 'http writer'

/** The timeout of the transactions that brokers run for gateways. */
export const HTTP_TIMEOUT_MS = 10_000

/** Follows a partition with the default isolation, which must be `read_committed`. */
export function followOverHttp(run: Run, partition: Partition): void {
  const { topic, index, name, trim } = partition
  const client = `http reader of ${name}`
  const gateways = new Gateways(run)
  let position = -1
  const step = async (): Promise<void> => {
    const from = Math.max(position, trim.requested)
    const poll = run.history.invoke(client, name, {
      kind: 'poll',
      ...(from > position && { from }),
    })
    const query = `offset=${from}&limit=${run.prng.between(1, 200)}`
    const path = `/v1/topics/${topic.name}/partitions/${index}/records?${query}`
    const { records = [], nextOffset = from } = await gateways.request(path)
    poll.ok({ records: unpadded(records) })
    position = nextOffset
    if (records.length === 0) return
    run.count('committed read over http')
    if (run.prng.chance(0.7)) await step()
  }
  run.spawn(client, new Route(run, partition).repeat(client, step))
}

/** Writes a record to each of two topics in one request, and retries it with its key. */
export function transactOverHttp(run: Run): void {
  const { history, prng } = run
  const gateways = new Gateways(run)
  const begin = () => {
    const transaction = `${WRITER}.${history.operations.length}`
    const action = { kind: 'send', value: transaction, transaction } as const
    const chosen = sample(prng, run.partitions, 2)
    const sends = new Map(
      chosen.map(({ topic, name }) => [topic.name, history.invoke(WRITER, name, action)]),
    )
    const end = history.invoke(WRITER, WRITER, { kind: 'end', transaction, isCommit: true })
    return { transaction, sends, end }
  }
  let pending: ReturnType<typeof begin> | null = null
  const step = async (): Promise<void> => {
    const { transaction, sends, end } = (pending ??= begin())
    const records = [{ key: transaction, value: transaction, partition: 0 }]
    const { partitions = [] } = await gateways.request('/v1/transactions', {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': transaction },
      body: JSON.stringify({
        records: Object.fromEntries([...sends.keys()].map((topic) => [topic, records])),
      }),
    })
    for (const [topic, send] of sends)
      send.ok({ offset: partitions.find((one) => one.topic === topic)?.baseOffset ?? -1 })
    end.ok()
    pending = null
    run.count('transaction over http')
    if (prng.chance(0.8)) await step()
  }
  run.spawn(WRITER, new Route(run, pick(prng, run.partitions)).repeat(WRITER, step))
}
