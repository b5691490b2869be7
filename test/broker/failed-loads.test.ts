// Code that could not be loaded for lack of a file descriptor must be loaded at its next use.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { operation } from '../../src/kafka-connection/dialer.ts'
import { Client } from '../../src/manage/client/client.ts'
import * as m44 from '../../src/wire/messages/44-incremental-alter-configs.ts'
import * as m68 from '../../src/wire/messages/68-consumer-group-heartbeat.ts'
import * as m71 from '../../src/wire/messages/71-get-telemetry-subscriptions.ts'
import { startFakeS3Server } from '../stores/fake-s3.ts'
import { startProcess, type BrokerProcess } from '../support/broker-process.ts'
import { testFolder } from '../support/scratch.ts'

const FILES = 1024
const STANDARD_STREAMS = 3
const PATIENCE = { timeout: 30_000 }

let broker: BrokerProcess
let client: Client

function limit(files: number): void {
  execFileSync('prlimit', ['--pid', String(broker.child.pid), `--nofile=${files}:`])
}

/** Leaves the broker no free descriptor from the start of `use` until it has missed `file`. */
async function withoutDescriptors(file: string, use: () => Promise<unknown>): Promise<void> {
  limit(STANDARD_STREAMS)
  let reply: unknown
  const using = use().then((value) => (reply = value), String)
  const said = (): string => `${broker.said()}${JSON.stringify(reply)}`
  await expect.poll(said, PATIENCE).toMatch(new RegExp(`EMFILE.*${file}`))
  limit(FILES)
  await using
}

async function send(method: string, path: string, body: object): Promise<string> {
  const headers = { 'content-type': 'application/json' }
  const url = `http://${broker.http}/v1/${path}`
  return (await fetch(url, { method, headers, body: JSON.stringify(body) })).text()
}

describe.runIf(process.platform === 'linux')('After a shortage of descriptors', () => {
  beforeEach(async () => {
    const env = { STRATALOG_RUNTIME: 'node' }
    broker = await startProcess(join(testFolder(), 'data'), { files: FILES, env })
    const [host = '', port] = broker.bootstrap.split(':')
    client = await Client.connect({ host, port: Number(port) }, new AbortController().signal)
  })

  afterEach(async () => {
    client.close()
    await broker.end('SIGKILL')
  })

  test('a consumer group gets a response', async () => {
    const api = operation(m68.consumerGroupHeartbeatRequest, m68.consumerGroupHeartbeatResponse)
    const beat = (): Promise<object> => client.callAny(api, { groupId: 'readers' })
    await withoutDescriptors('consumer-groups', beat)
    expect(await beat()).toMatchObject({ errorCode: ErrorCode.INVALID_REQUEST })
  })

  test('a client gets its subscription to metrics', async () => {
    const alter = operation(m44.incrementalAlterConfigsRequest, m44.incrementalAlterConfigsResponse)
    const configs = [{ name: 'metrics', configOperation: 0, value: '*' }]
    await client.callAny(alter, { resources: [{ resourceType: 16, resourceName: 'all', configs }] })
    const { getTelemetrySubscriptionsRequest: request } = m71
    const api = operation(request, m71.getTelemetrySubscriptionsResponse)
    const ask = (): Promise<object> => client.callAny(api, {})
    await withoutDescriptors('receiver', ask)
    expect(await ask()).toMatchObject({ errorCode: ErrorCode.NONE })
  })

  test('a push delivers', async () => {
    let received = 0
    const server = createServer((_, response) => void response.end(String(++received)))
    onTestFinished(() => void server.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const secrets = [`whsec_${btoa('s'.repeat(32))}`]
    await send('PUT', 'topics/orders', { partitions: 1 })
    await send('PUT', 'admin/pushes/billing', { topic: 'orders', url, secrets })
    const trial = (): Promise<string> => send('POST', 'admin/pushes/billing/test', {})
    await withoutDescriptors('outbound/client', trial)
    await trial()
    expect(received).toBe(1)
  })
})

test.runIf(process.platform === 'linux').for(['node', 'deno'])(
  'A broker on %s survives its first diskless write to a cloud without a descriptor',
  async (runtime) => {
    const server = await startFakeS3Server()
    onTestFinished(() => server.stop())
    const env = { ...server.environment, STRATALOG_RUNTIME: runtime }
    const flags = ['--store', server.url]
    broker = await startProcess(join(testFolder(), 'data'), { files: FILES, env, flags })
    onTestFinished(async () => void (await broker.end('SIGKILL')))
    for (const topic of ['plain', 'logs']) await send('PUT', `topics/${topic}`, { partitions: 1 })
    await send('POST', 'admin/topics/logs/settings', { settings: { 'storage.mode': 'bucket' } })
    const write = (topic = 'logs'): Promise<string> =>
      send('POST', `topics/${topic}/records`, { value: 'a' }).catch(String)
    await write('plain')
    await sleep(2_000)
    limit(STANDARD_STREAMS)
    const writing = write()
    await sleep(2_000)
    expect(broker.child.exitCode, broker.said()).toBeNull()
    limit(FILES)
    await writing
    await expect.poll(() => write(), PATIENCE).toContain('baseOffset')
  },
)
