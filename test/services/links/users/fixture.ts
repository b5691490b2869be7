// Real brokers, each a cluster of its own, and command lines against them.
import { openSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import { startChild } from '../../../../src/cli/cores/child.ts'
import { startBroker, type RunningBroker } from '../../../../src/main.ts'
import { runCli, type Outcome, type RunOptions } from '../../../support/cli.ts'
import type { SecureFixture } from '../../../cli/security/fixture.ts'
import { newFolder, removeFolder } from '../../../support/folders.ts'

/** The options of a wait for a link. */
export const PATIENT = { timeout: 40_000, interval: 100 }
const ANY_PORT = { host: '127.0.0.1', port: 0 }

/** Command lines against one cluster. */
export interface Terminal {
  run(line: string, options?: RunOptions): Promise<Outcome>
  ok(line: string, options?: RunOptions): Promise<string>
}

/** A cluster of one broker. */
export interface Fixture extends Terminal {
  readonly address: string
  readonly url: string
  stop(): Promise<void>
  start(): Promise<void>
}

/** Returns the terminal for a Kafka address. */
function terminalOf(address: string): Terminal {
  const run: Terminal['run'] = (line, options) =>
    runCli([...line.split(' '), '--bootstrap', address], options)
  return {
    run,
    async ok(line, options) {
      const { code, out, err } = await run(line, options)
      expect(code, `${line}: ${err}`).toBe(0)
      return out
    },
  }
}

/** Starts a cluster for the current test. */
export async function site(more: { readonly store?: string } = {}): Promise<Fixture> {
  const dataDir = newFolder('site')
  const settings = { 'journal.file.bytes': String(2 ** 22), 'disk.reserve.bytes': '0' }
  const start = (kafka = ANY_PORT, http = ANY_PORT): Promise<RunningBroker> =>
    startBroker({ dataDir, kafka, http, settings, logLevel: 'silent', ...more })
  let broker = await start()
  onTestFinished(async () => {
    await broker.close()
    removeFolder(dataDir)
  })
  const address = `127.0.0.1:${broker.kafka.port}`
  return {
    ...terminalOf(address),
    address,
    url: `http://127.0.0.1:${broker.http?.port}`,
    stop: () => broker.close(),
    async start() {
      broker = await start(broker.kafka, broker.http ?? ANY_PORT)
    },
  }
}

/** Waits until a cluster has exactly these lines in a topic. */
export const holds = (at: Terminal, topic: string, lines: string): Promise<void> =>
  expect.poll(async () => (await at.run(`consume ${topic} --until-end`)).out, PATIENT).toBe(lines)

/** Returns two clusters. The link `dr` of the second has copied the topic `orders`. */
export async function linked(): Promise<readonly [Fixture, Fixture]> {
  const [east, west] = [await site(), await site()]
  await east.ok('topic create orders --partitions 1')
  await east.ok('produce orders', { input: ['a\n'] })
  expect(await west.ok(`link create dr --from ${east.address}`)).toMatch(/orders +mirror +1/)
  await holds(west, 'orders', 'a\n')
  return [east, west]
}

/** Starts a fixture's broker as a process, which logs to the file `log`. Returns its stop. */
export async function launch(stage: SecureFixture): Promise<() => Promise<void>> {
  const config = stage.path('secure/broker-1/stratalog.yaml')
  const args = ['start', '--supervised', '--config', config, '--data-dir', stage.path('data')]
  const child = startChild(args, openSync(stage.path('log'), 'a'))
  expect(await child.ready, stage.read('log')).toBe(true)
  return async () => {
    child.stop()
    await child.ended
  }
}
