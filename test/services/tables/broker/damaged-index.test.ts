// A scrub finds damage in the index file of a lone broker, and the index is built again.
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { VerifyReplicasResponse } from '../../../../src/wire/verify.ts'
import { Api } from '../../../broker/authorization/secured.ts'
import { BrokerFixture } from '../../../broker/fixture.ts'
import { until } from '../../../support/wait.ts'

/** A page of SQLite, and its checksum. */
const PAGE_BYTES = 4100

test('a scrub finds a changed term in the file of an index, and rebuilds it', async () => {
  const lab = await BrokerFixture.disk({ 'log.scrub.bytes.per.second': '0' }, 'silent')
  const urlOf = (path: string) => `http://127.0.0.1:${lab.broker.http.port}/v1/tables/carts${path}`
  const send = (path: string, body: unknown): Promise<Response> => {
    const headers = { 'content-type': 'application/json' }
    const init = { method: 'PUT', headers, body: JSON.stringify(body) }
    return fetch(urlOf(path), init)
  }
  try {
    expect((await send('', { partitions: 1, indexes: { n: '$' } })).ok).toBe(true)
    expect((await send('/keys/a', 'needle')).ok).toBe(true)
    let client = await lab.client()
    const verify = async () => {
      const poll = (scrubId: number) =>
        client.call(Api.verifyReplicas, 0, { scrubId, topic: 'carts' })
      const first = await poll(-1)
      return first.isDone
        ? first
        : until(
            () => poll(first.scrubId),
            ({ isDone }) => isDone,
          )
    }
    const verified = () =>
      until(verify, ({ omissions, findings }) => omissions.length + findings.length === 0)
    // A scrub waits for the index, and a stop writes the index to its file.
    await verified()
    client = await lab.restart()
    expect((await fetch(urlOf('/keys/a'))).ok).toBe(true)
    await verified()
    const names = readdirSync(lab.directory ?? '', { recursive: true, encoding: 'utf8' })
    const path = join(lab.directory ?? '', names.find((name) => name.endsWith('.db')) ?? '')
    const file = readFileSync(path)
    expect(file.includes('\x05needle')).toBe(true)
    file.write('N', file.lastIndexOf('\x05needle') + 1)
    writeFileSync(path, file, { flag: 'r+' })
    const findings = [{ state: 'repairing', reason: expect.stringContaining('SQLite') }]
    expect(await verify()).toMatchObject({ findings, omissions: [] })
    const after = await until(verify, ({ omissions }) => omissions.length === 0)
    expect(after.findings).toEqual([])
  } finally {
    await lab.close()
  }
}, 120_000)

test('a scrub finds an older page in the index of a lone broker', async () => {
  const lab = await BrokerFixture.disk({ 'log.scrub.bytes.per.second': '0' }, 'silent')
  const call = async (method: string, path: string, json?: unknown): Promise<unknown> => {
    const url = `http://127.0.0.1:${lab.broker.http.port}/v1/tables/carts${path}`
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(url, { method, headers, body: JSON.stringify(json) })
    return response.ok ? response.json() : null
  }
  const value = () => until(() => call('GET', '/keys/a'), Boolean)
  const verify = async () => {
    const client = await lab.client()
    const poll = (scrubId: number) =>
      client.call(Api.verifyReplicas, 0, { scrubId, topic: 'carts' })
    const { scrubId } = await poll(-1)
    return until(
      () => poll(scrubId),
      ({ isDone }) => isDone,
    )
  }
  /** Returns the index's file, as a stop writes it. */
  const put = async (text: string): Promise<[string, Buffer]> => {
    await call('PUT', '/keys/a', text)
    await value()
    await lab.restart()
    const names = readdirSync(lab.directory ?? '', { recursive: true, encoding: 'utf8' })
    const path = join(lab.directory ?? '', names.find((name) => name.endsWith('.db')) ?? '')
    return [path, readFileSync(path)]
  }
  try {
    await call('PUT', '', { partitions: 1 })
    const [[, old], [path, file]] = [await put('before'), await put('after')]
    await value()
    expect(await verify()).toMatchObject({ findings: [], omissions: [] })
    const start = old.indexOf('"before"') - (old.indexOf('"before"') % PAGE_BYTES)
    old.copy(file, start, start, start + PAGE_BYTES)
    writeFileSync(path, file, { flag: 'r+' })
    const findings = [{ state: 'repairing', reason: expect.stringContaining('older than its log') }]
    expect(await verify()).toMatchObject({ findings, omissions: [] })
    expect(await value()).toBe('after')
  } finally {
    await lab.close()
  }
}, 120_000)

/** Runs a scenario on a lone broker, with a way to call its tables and to verify all its files. */
async function withLoneBroker(
  scenario: (
    lab: BrokerFixture,
    put: (path: string, body: string) => Promise<number>,
    verify: () => Promise<VerifyReplicasResponse>,
  ) => Promise<void>,
): Promise<void> {
  const lab = await BrokerFixture.disk({ 'log.scrub.bytes.per.second': '0' }, 'silent')
  const put = async (path: string, body: string): Promise<number> => {
    const url = `http://127.0.0.1:${lab.broker.http.port}/v1/tables/${path}`
    return (await fetch(url, { method: 'PUT', body })).status
  }
  const verify = async (): Promise<VerifyReplicasResponse> => {
    const client = await lab.client()
    const poll = (scrubId: number) => client.call(Api.verifyReplicas, 0, { scrubId, topic: null })
    const { scrubId } = await poll(-1)
    return until(
      () => poll(scrubId),
      ({ isDone }) => isDone,
    )
  }
  await scenario(lab, put, verify).finally(() => lab.close())
}

test(
  'a scrub goes on after a table whose only log is damaged',
  () =>
    withLoneBroker(async (lab, put, verify) => {
      const value = 'needle'.padEnd(600_000)
      const settings = { 'segment.bytes': '1048576', 'min.compaction.lag.ms': '3600000' }
      for (const table of ['carts', 'users']) {
        await put(table, JSON.stringify({ partitions: 1, settings }))
        for (const key of 'abc') expect(await put(`${table}/keys/${key}`, value)).toBe(200)
      }
      await lab.restart()
      const names = readdirSync(lab.directory ?? '', { recursive: true, encoding: 'utf8' })
      for (const name of names.filter((one) => /^topics.*\/0+\.seg$/.test(one))) {
        const path = join(lab.directory ?? '', name)
        const file = readFileSync(path)
        file.write('N', file.indexOf('needle'))
        writeFileSync(path, file, { flag: 'r+' })
      }
      await lab.restart()
      const { findings, replicas, replicasDone } = await verify()
      expect(findings.map(({ topic }) => topic).sort()).toEqual(['carts', 'users'])
      expect(replicasDone).toBe(replicas)
    }),
  120_000,
)

test(
  'a scrub compares values that are too large to be read together',
  () =>
    withLoneBroker(async (_, put, verify) => {
      const settings = { 'max.message.bytes': '10000000' }
      await put('files', JSON.stringify({ partitions: 1, settings }))
      // Each of the small versions makes the scrub read the large one.
      for (const size of [...Array<number>(16).fill(1), 9_000_000])
        expect(await put('files/keys/a', 'x'.repeat(size))).toBe(200)
      expect(await verify()).toMatchObject({ findings: [], omissions: [] })
    }),
  120_000,
)
