// Checks that a client's records keep their order when they pass through the intake.
import { describe, expect, it } from 'vitest'
import { Producer, connect, type ConnectOptions } from '../../src/client/client.ts'
import { numbers, openOutage } from './outage.ts'

type Send = (value: string) => Promise<{ readonly receipt: string | null }>

const CLIENTS: Record<string, (options: ConnectOptions) => Send> = {
  'Log.produce()': (options) => {
    const log = connect(options)
    return (value) => log.produce('t', [{ value }])
  },
  'Producer.send()': (options) => {
    const producer = new Producer({ ...options, lingerMs: 0 })
    return (value) => producer.send('t', { value })
  },
}

describe.each(Object.entries(CLIENTS))('%s', (_, open) => {
  it.each([
    ['in the middle', 2],
    ['from the first record on', 0],
  ])('keeps the order through an outage %s, and returns to the brokers', async (_, first) => {
    const outage = await openOutage()
    const send = open(outage.options)
    let count = 0
    const next = async (): Promise<boolean> => (await send(`${count++}`)).receipt !== null
    while (count < first) expect(await next()).toBe(false)
    outage.isDown = true
    for (let i = 0; i < 4; i++) expect(await next()).toBe(true)
    outage.isDown = false
    for (let i = 0; i < 3; i++) expect(await next()).toBe(true)
    // The client keeps writing, so its newest record is still undrained at every check.
    await outage.drain()
    const draining = setInterval(() => void outage.drain(), 400)
    try {
      while (await next()) await new Promise((resolve) => setTimeout(resolve, 10))
    } finally {
      clearInterval(draining)
    }
    expect(await outage.stored()).toEqual(numbers(count))
  })

  it('lets records overtake the intake if order is turned off', async () => {
    const outage = await openOutage()
    const send = open({ ...outage.options, ordered: false })
    outage.isDown = true
    await send('0')
    outage.isDown = false
    await send('1')
    await outage.drain()
    expect(await outage.stored()).toEqual(['1', '0'])
  })
})

it("a Producer's pipelined batch does not overtake produce()", async () => {
  const outage = await openOutage()
  const producer = new Producer({ ...outage.options, lingerMs: 0 })
  await producer.send('t', { value: '0' })
  const [isSent, mayReturn] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  outage.around = async (_, send) => {
    outage.around = (_, next) => next()
    const response = await send()
    isSent.resolve()
    return mayReturn.promise.then(() => response)
  }
  void producer.send('t', { value: '1' })
  await isSent.promise
  outage.isDown = true
  await connect(outage.options).produce('t', [{ value: '2' }])
  outage.isDown = false
  void producer.send('t', { value: '3' })
  const flushed = producer.flush()
  mayReturn.resolve()
  await flushed
  await outage.drain()
  expect(await outage.stored()).toEqual(numbers(4))
})

it.each([
  ['after=x&mode=intake', "'after' must be a receipt"],
  ['mode=intake&intake=false', 'not both'],
  ['intake=no', "'intake' must be one of"],
])('a gateway rejects %s', async (query, detail) => {
  const { options } = await openOutage()
  const url = `${options.url}/v1/topics/t/records?${query}`
  const response = await options.fetch?.(url, { method: 'POST', body: 'a' })
  expect([response?.status, await response?.text()]).toEqual([400, expect.stringContaining(detail)])
})
