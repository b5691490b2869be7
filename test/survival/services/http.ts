// The rows of what only HTTP offers: idempotent writes, the intake and Durable Streams.
import { deepStrictEqual, ok, strictEqual } from 'node:assert'
import type { Service, View } from '../table.ts'
import { TIERED, patiently, type Answer, type User } from '../user.ts'

/** Whether a repeated request was taken for one. */
const isDuplicate = ({ text }: Answer): boolean => text.includes('"duplicate":true')

/** Each kind of request writes to a topic of its name. */
const REQUESTS: Record<string, (user: User, id: string) => Promise<Answer>> = {
  keyed: (user, id) =>
    user.send('POST /v1/topics/keyed/records?partition=0', [{ value: id }], {
      'idempotency-key': id,
    }),
  hashed: (user, id) =>
    user.send('POST /v1/topics/hashed/records', [{ key: 'ada', value: id }], {
      'idempotency-key': id,
    }),
  numbered: (user, id) => numbered(user, id, 1),
  atomic: (user, id) =>
    user.send(
      'POST /v1/transactions',
      { records: { atomic: [{ partition: 0, value: id }] } },
      { 'idempotency-key': id },
    ),
}

const numbered = (user: User, id: string, epoch: number): Promise<Answer> =>
  user.send('POST /v1/topics/numbered/records?partition=0', [{ value: id }], {
    'producer-id': id,
    'producer-epoch': String(epoch),
    'producer-seq': '0',
  })

const countOf = async (user: User, topic: string, value: string): Promise<number> =>
  (await user.values(topic)).filter((one) => one === value).length

async function writeOnce(user: User, id: string): Promise<void> {
  for (const [topic, send] of Object.entries(REQUESTS)) {
    strictEqual((await send(user, id)).status, 200)
    ok(isDuplicate(await send(user, id)), `A retry to ${topic} is a duplicate`)
    await patiently(async () => strictEqual(await countOf(user, topic, id), 1))
  }
}

/** Requests with an idempotency key or a producer's numbers. Reading repeats earlier ones. */
export function idempotence(): Service {
  let hasBegun = false
  return {
    keeps:
      'Idempotency keys of records and of transactions, and the numbers and fences of producers',
    topics: Object.keys(REQUESTS),
    async fill(user) {
      for (const name of Object.keys(REQUESTS))
        await user.log.createTopic(name, { partitions: 1, settings: TIERED })
      await writeOnce(user, 'first')
    },
    async begin(user) {
      hasBegun = true
      for (const send of Object.values(REQUESTS)) await send(user, 'last')
    },
    async read(user) {
      const view: Record<string, unknown> = {}
      view['isFenced'] = (await numbered(user, 'first', 0)).status === 403
      for (const [topic, send] of Object.entries(REQUESTS))
        view[topic] = isDuplicate(await send(user, 'first'))
      // The event may lose the last requests. Either way, a retry leaves one record.
      for (const send of hasBegun ? Object.values(REQUESTS) : []) await send(user, 'last')
      for (const topic of ['keyed', 'numbered'])
        view[`last ${topic}`] = hasBegun ? await countOf(user, topic, 'last') : 1
      return view
    },
    work: (user) => writeOnce(user, `next${Date.now()}`),
  }
}

/** Records and puts that get a 202 during the event. The table has no archive. */
export function intake(): Service {
  let accepted: readonly string[] | null = null
  const send = async (user: User, value: string, context = ''): Promise<string[]> => {
    const [record, put] = [
      await user.call<{ receipt: string }>('POST /v1/topics/inbox/records?mode=intake', [
        { value },
      ]),
      await user.call<{ receipt: string }>(
        `PUT /v1/tables/notes/keys/${value}?mode=intake`,
        value,
        {
          ...(context !== '' && { 'stratalog-context': context }),
        },
      ),
    ]
    return [record.receipt, put.receipt]
  }
  /** Waits for the receipts, and tells what has become of the record and of the put. */
  const fateOf = async (user: User, value: string, receipts: readonly string[]): Promise<View> => {
    const states = await patiently(async () => {
      const found: unknown[] = []
      for (const receipt of receipts) {
        const { text } = await user.send(`GET /v1/receipts/${receipt}`)
        found.push((JSON.parse(text) as { state?: string }).state ?? 'unknown')
        user.heard.push(`A receipt is ${text}`)
      }
      ok(!found.includes('pending'), `The receipts of ${value} are ${found.join()}`)
      return found
    })
    const records = await countOf(user, 'inbox', value)
    const { values = [] } = (await user.log.table('notes').get(value)) ?? {}
    return { receipts: states, records, isPut: values.join() === value }
  }
  const KEPT = { receipts: ['committed', 'committed'], records: 1, isPut: true }
  let context = ''
  return {
    keeps: 'Each record and put that got a 202, exactly once, and its receipt',
    topics: ['inbox', 'notes'],
    async fill(user) {
      await user.log.createTopic('inbox', { partitions: 1, settings: TIERED })
      await user.log.table('notes').define({ partitions: 1, conflicts: 'siblings' })
    },
    async begin({ log }) {
      await log.table('notes').merge('meanwhile', () => 'old')
      context = (await log.table('notes').get('meanwhile'))?.context ?? ''
    },
    async meanwhile(user) {
      accepted = await send(user, 'meanwhile', context)
    },
    async read(user) {
      return accepted === null ? KEPT : fateOf(user, 'meanwhile', accepted)
    },
    async work(user) {
      const value = `next${Date.now()}`
      deepStrictEqual(await fateOf(user, value, await send(user, value)), KEPT)
    },
  }
}

const streamOf = async (user: User, name: string): Promise<unknown> => {
  const { status, text, headers } = await user.send(`GET /v1/stream/${name}?offset=-1`)
  return status === 200 ? { text, isClosed: headers.has('stream-closed') } : status
}

async function append(user: User): Promise<void> {
  await user.call('PUT /v1/stream/chat')
  const before = await user.call<unknown[]>('GET /v1/stream/chat?offset=-1')
  const { headers } = await user.send('HEAD /v1/stream/chat')
  const producer = { 'producer-id': `p${Date.now()}`, 'producer-epoch': '0', 'producer-seq': '0' }
  for (const status of [200, 204])
    strictEqual((await user.send('POST /v1/stream/chat', [before.length], producer)).status, status)
  const offset = headers.get('stream-next-offset')
  deepStrictEqual(await user.call(`GET /v1/stream/chat?offset=${offset}`), [before.length])
}

/** An open stream and a closed one. */
export const durableStreams = (): Service => ({
  keeps: 'Messages, offsets and the closing of a stream',
  topics: ['stream.chat', 'stream.done'],
  async fill(user) {
    for (const name of ['chat', 'done']) {
      await user.call(`PUT /v1/stream/${name}`, ['hello'])
      await user.ok(`topic alter stream.${name} --config remote.storage.enable=true`)
    }
    await user.call('POST /v1/stream/done', ['bye'], { 'stream-closed': 'true' })
    await append(user)
  },
  read: async (user) => ({
    open: await streamOf(user, 'chat'),
    closed: await streamOf(user, 'done'),
  }),
  work: append,
})
