// The library of the last release begins a program, and is killed with open windows, timers,
// records that wait for a table and records between tasks. Today's library goes on, stops, and goes
// on as a new version. All results must equal those of the last release without an interruption.
import { deepStrictEqual, ok } from 'node:assert'
import { join, resolve } from 'node:path'
import { shuffleTopicOf } from '../../../src/process/runtime/layout.ts'
import { Brokers, internalOf } from '../cluster/brokers.ts'
import { addressOf } from '../cluster/network.ts'
import { retireInherited } from './quotes.ts'
import { Fixture, type Results, type Worker } from './fixture.ts'

interface Scenario {
  readonly mode: 'run' | 'step'
  readonly broker: number
  /** Two new workers start before two old ones stop. */
  readonly overlaps?: true
}

const [NEW_BROKER, OLD_BROKER] = [1, 2]
const SCENARIOS: Record<string, Scenario> = {
  run: { mode: 'run', broker: NEW_BROKER },
  step: { mode: 'step', broker: NEW_BROKER },
  rolling: { mode: 'run', broker: NEW_BROKER, overlaps: true },
  'old-broker': { mode: 'run', broker: OLD_BROKER },
}
const WAITS = /older release.*takes over/
const ADDS = /count\(regrouped\) adds each update/
const brokers = new Brokers(2)
const [OLD, NEW] = [join(brokers.directory, 'release'), resolve('.')]

async function siteOf(name: string, broker: number): Promise<Fixture> {
  const site = new Fixture(name, `http://${addressOf(broker)}:8080`, (text) => brokers.note(text))
  await site.create()
  await site.write(0)
  return site
}

const diskOf = (site: Fixture, disk: number): string =>
  join(brokers.directory, `${site.name}${disk}`)

/** The input arrives while it runs, so no partition may become idle. */
const startOld = (site: Fixture, disk: number): Worker =>
  site.start(OLD, 'run', { idleMs: 3_600_000, stateDir: diskOf(site, disk) })

const warning = (site: Fixture, { messages }: Worker, pattern: RegExp): Promise<void> =>
  site.wait('a warning', () => (messages.some((text) => pattern.test(text)) ? [] : [pattern]))

async function uninterrupted(): Promise<Results> {
  const site = await siteOf('whole', OLD_BROKER)
  const worker = startOld(site, 0)
  for (const part of [1, 2, 3, 4]) {
    await site.rest()
    await site.write(part)
  }
  await site.close()
  await site.complete()
  await worker.stop('SIGTERM')
  const results = await site.results()
  ok(results['quoted']?.[0]?.startsWith('"k0" '), 'The last release sees Avro keys in quotes')
  return results
}

/** Stalls the table, and then two tasks' messages. The other tasks go on sending to them. */
async function congest(site: Fixture, workers: readonly Worker[]): Promise<void> {
  await site.rest(workers.length)
  for (const worker of workers) await worker.stall(`${site.name}-customers`)
  await site.write(1)
  await site.rest()
  for (const worker of workers)
    for (const task of [0, 1]) await worker.stall(shuffleTopicOf(site.name), task)
  await site.write(2)
  await site.read()
  await site.wait('the unfinished work', () => lacking(site))
}

/** Returns the kinds of unfinished work that the processor does not have. */
async function lacking(site: Fixture): Promise<string[]> {
  const [steps, keys] = [await site.underWay(), await site.stateKeys()]
  const sent = ['totals', 'regrouped', 'windows', 'paid', 'billed', 'reminders', 'quoted']
  const stored = [
    ...['billed', 'counted', 'dated'].map((step) => `${step} waiting `),
    ...['reminders event ', 'windows ', 'paid ', 'bills '],
  ]
  return [
    ...sent.filter((step) => !steps.includes(step)),
    ...stored.filter((prefix) => !keys.some((key) => key.startsWith(prefix))),
  ]
}

async function upgraded(name: string, { mode, broker, overlaps }: Scenario): Promise<Results> {
  const site = await siteOf(name, broker)
  const startNew = (disk: number, version = ''): Worker =>
    site.start(NEW, mode, { version, idleMs: 500, stateDir: diskOf(site, disk) })
  const old = (overlaps ? [0, 1] : [0]).map((disk) => startOld(site, disk))
  await congest(site, old)
  const workers = overlaps ? [startNew(2), startNew(3)] : []
  await Promise.all(workers.map((worker) => warning(site, worker, WAITS)))
  // A new worker must find all of its input, or an idle partition would move on without it.
  if (overlaps) await site.write(3)
  await old[1]?.stop('SIGTERM')
  await old[0]?.stop('SIGKILL')
  deepStrictEqual(await lacking(site), [])
  if (!overlaps) {
    await site.write(3)
    workers.push(startNew(0))
  }
  await Promise.all(workers.map((worker) => warning(site, worker, ADDS)))
  await site.rest(mode === 'run' ? workers.length : 0)
  // A stop waits until a joined stream is idle. A step returns instead, so it needs further calls.
  if (mode === 'step')
    await site.wait('the joins', async () => [
      ...(await site.holding()),
      ...(await site.underWay()),
    ])
  await Promise.all(workers.map((worker) => worker.stop('SIGTERM')))

  // The state stays inherited under another version. Only idleness moves partitions 1 and 2.
  await site.write(4)
  await site.close([0])
  const last = startNew(0, '2')
  await warning(site, last, ADDS)
  await site.complete()
  await last.stop('SIGTERM')
  return site.results()
}

await brokers.run(async () => {
  const all = [...Object.keys(SCENARIOS), 'quotes']
  const names = process.argv.length > 2 ? process.argv.slice(2) : all
  for (const name of names) ok(all.includes(name), `There is no scenario '${name}'`)
  const oldLauncher = brokers.unpackRelease()
  brokers.storeOf = (id) => `file://${brokers.directory}/bucket${id}`
  for (const id of brokers.ids)
    brokers.start(
      [id],
      ['--peer', `${id}@${internalOf(id)}`],
      id === OLD_BROKER ? oldLauncher : undefined,
    )
  await brokers.ready()
  const expected = uninterrupted()
  const runOn = async (broker: number): Promise<void> => {
    if (broker === OLD_BROKER) await expected
    for (const [name, scenario] of Object.entries(SCENARIOS)) {
      if (scenario.broker !== broker || !names.includes(name)) continue
      deepStrictEqual({ [name]: await upgraded(name, scenario) }, { [name]: await expected })
      console.log(`ok    ${name}`)
    }
  }
  await Promise.all(brokers.ids.map(runOn))
  if (names.includes('quotes')) await retireInherited(await siteOf('quotes', NEW_BROKER), OLD, NEW)
  return { scenarios: names.length, results: Object.values(await expected).flat().length }
})
