// Tests the cluster options of `startBroker` and its listeners, on real loopback sockets.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { errorOf } from '../../edge/upstream/responses.ts'
import { Client } from '../../src/manage/client/client.ts'
import { freePorts } from '../support/ports.ts'
import type { HostPort, RunningBroker, StartBrokerOptions } from '../../src/main.ts'
import { startBroker } from '../../src/main.ts'
import { runCli } from '../support/cli.ts'
import { newFolder, removeFolder } from '../support/folders.ts'

const at = (port = 0): HostPort => ({ host: '127.0.0.1', port })

async function start(options: StartBrokerOptions): Promise<RunningBroker> {
  const broker = await startBroker({ memory: true, logLevel: 'silent', ...options })
  onTestFinished(() => broker.close())
  return broker
}

function keyFile(text: string): string {
  const folder = newFolder('key')
  onTestFinished(() => removeFolder(folder))
  writeFileSync(join(folder, 'key'), text)
  return join(folder, 'key')
}

async function brokersAt(address: HostPort): Promise<unknown> {
  const client = await Client.connect(address, new AbortController().signal)
  client.close()
  return client.brokers
}

test('A broker joins only with the same key, whatever its line ending', async () => {
  const first = await start({ clusterKeyFile: keyFile('0123456789abcdef\r\n') })
  const joinWith = (key: string): Promise<RunningBroker> =>
    start({ nodeId: 2, join: [first.internal], clusterKeyFile: keyFile(key) })
  await expect(joinWith('short')).rejects.toThrow('shorter than 16 bytes')
  await expect(joinWith('fedcba9876543210')).rejects.toThrow('same --cluster-key-file')
  const second = await joinWith('0123456789abcdef')
  expect(await brokersAt(second.kafka)).toMatchObject([first.kafka, second.kafka])
})

test('A taken internal port moves a lone broker, and stops a joining one', async () => {
  const { internal } = await start({})
  const settings = { 'internal.listen': `127.0.0.1:${internal.port}` }
  expect((await start({ settings })).internal.port).not.toBe(internal.port)
  await expect(start({ settings, nodeId: 2, join: [internal] })).rejects.toThrow('--internal')
})

test('Each listener advertises its own address', async () => {
  const [port] = await freePorts(1)
  const { kafka } = await start({
    settings: {
      listeners: `A://127.0.0.1:0,B://127.0.0.1:${port},TAKEN://127.0.0.1:${port}`,
      'advertised.listeners': `B://localhost:${port}`,
    },
  })
  expect(await brokersAt(kafka)).toMatchObject([kafka])
  expect(await brokersAt(at(port))).toMatchObject([{ host: 'localhost', port }])
})

test('A start that waits for its peers is healthy, not ready, and stops with code 0', async () => {
  const [http, own, other] = await freePorts(3)
  const stop = new AbortController()
  const running = runCli(['start', '--http', `:${http}`, '--peer', `1@:${own},2@:${other}`], {
    stopped: stop.signal,
    services: { startBroker: (options, signal) => start({ ...options, signal }) },
  })
  const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${http}${path}`)
  await expect.poll(() => get('/healthz'), { timeout: 10_000 }).toHaveProperty('status', 200)
  expect(await get('/readyz')).toHaveProperty('status', 503)
  // A gateway must be able to tell that the request was not applied.
  const response = await get('/v1/topics')
  const { status, headers } = response
  const body = new Uint8Array(await response.arrayBuffer())
  expect(errorOf({ status, headers, body }, true)).toHaveProperty('kind', 'retry')
  stop.abort()
  expect(await running).toMatchObject({ code: 0, out: '', err: '' })
  await expect(get('/healthz')).rejects.toThrow()
})
