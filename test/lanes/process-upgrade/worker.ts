// One program for the library of any release. Its argument is a `Launch` in JSON. It sends its
// warnings to the parent, which may answer with a part of the URLs whose responses must hang.
import { setTimeout as pause } from 'node:timers/promises'
import type * as Library from '../../../src/process/process.ts'

/** How to start a worker. */
export interface Launch {
  /** The checkout whose library it uses. */
  readonly root: string
  readonly mode: 'run' | 'step'
  readonly options: Library.ProcessorOptions
}

const { root, mode, options } = JSON.parse(process.argv[2] ?? '') as Launch
const { processor } = (await import(`${root}/src/process/process.ts`)) as typeof Library
const stalled: string[] = []
process.on('message', (part: string) => {
  stalled.push(part)
  process.send?.(`stalls ${part}`)
})

/** The check follows the response, so that it also catches a long poll that began earlier. */
async function stalling(url: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(url, init)
  if (stalled.some((part) => url.includes(part)))
    await pause(3_600_000, null, { signal: init?.signal ?? undefined })
  return response
}

const app = processor({ ...options, fetch: stalling, onWarning: (text) => process.send?.(text) })
const topic = (suffix: string): string => `${options.name}-${suffix}`
// A record without a key only moves the time.
const from = (suffix: string): Library.Stream<number> =>
  app.from<number>(topic(suffix)).filter(({ key }) => key !== null)
const [clicks, orders, payments] = [from('clicks'), from('orders'), from('payments')]
const windows = { type: 'tumbling', sizeMs: 25_000, emit: 'final' } as const

const totals = clicks.count('totals')
totals.to(topic('totals'))
totals
  .groupBy(({ value }) => `g${value % 7}`)
  .count('regrouped')
  .to(topic('regrouped'))
clicks.window(windows).count('windows').to(topic('windows'))
orders.join('paid', payments, { type: 'left', withinMs: 1000 }).to(topic('paid'))
const billed = orders.joinTable('billed', app.table(topic('customers')), { type: 'left' })
billed.to(topic('billed'))
billed.window(windows).count('bills').to(topic('bills'))
// These tables pass a stateful step, or are a stream, and so make the join wait in other ways.
const changes = app.table(topic('customers')).count('changes')
orders.joinTable('counted', changes, { type: 'left' }).to(topic('counted'))
orders.joinTable('dated', app.from(topic('customers')), { type: 'left' }).to(topic('dated'))
orders
  .process<number, string>('reminders', {
    onRecord({ value, timestamp }, key) {
      key.setTimer(`order ${value}`, timestamp + 30_000)
      if (value % 48 === 0) key.setTimer(`wall ${value}`, key.now + 2000, 'wall')
    },
    onTimer({ name, clock }, key) {
      if (clock === 'event') key.state = (key.state ?? 0) + 1
      key.emit(clock === 'event' ? `${name} is number ${key.state}` : name)
    },
  })
  .to(topic('reminders'))
app.from(topic('avro'), { format: 'registry' }).count('quoted').to(topic('quoted'))

const stop = new AbortController()
process.on('SIGTERM', () => stop.abort())
if (mode === 'run') await app.run({ signal: stop.signal })
while (!stop.signal.aborted) {
  await app.step({ budgetMs: 20_000 })
  await pause(200)
}
process.exit(0)
